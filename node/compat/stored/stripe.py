"""The settings for the Stripe stand-in, `fake-stripe`, and what a browser or a bank does at it."""

import hmac
import json
import urllib.parse
from dataclasses import dataclass
from typing import Any

from cluster import request

from stored.stand_in import Provider, require_status

PROVIDER = Provider("fake-stripe", port=18910, proxy_port=18911, arguments=("--country", "KR"))
WEBHOOK_SECRET = "whsec_simulated"
SETTINGS = {
    "auth.url": "http://127.0.0.1:18010",
    "payments.provider": "stripe",
    "payments.stripe_url": PROVIDER.url,
    "payments.stripe_secret_key": "sk_test_simulated",
    "payments.stripe_webhook_secret": WEBHOOK_SECRET,
    "payments.stripe_site": "compat",
    # Otherwise the node asks Stripe for these, and reports others while it is down.
    "payments.stripe_currencies": "KRW",
    "payments.stripe_payout_countries": "KR",
}


def _lots(charge: Any) -> str:
    """The scenario's charges have one lot each, listed as `auction:offer:…`. The payment of a debt has none."""
    return str(charge["metadata"].get("rushroom_lots_0", ""))


@dataclass(frozen=True)
class Controls:
    """Acts at the stand-in as a browser or a bank does. `url` is its own, or that of the proxy."""

    url: str

    def submit_page(self, page_url: str, card: str = "success") -> None:
        """Completes a hosted page: a card setup, a payment or an onboarding."""
        url, form = self.url + urllib.parse.urlsplit(page_url).path, "application/x-www-form-urlencoded"
        require_status(303, request(url, "POST", f"card={card}".encode(), {"Content-Type": form}))

    def perform(self, action: str, **fields: object) -> None:
        """Does what a bank, a seller or the operator does at Stripe without the site."""
        require_status(200, request(f"{self.url}/control/actions", "POST", {"action": action, **fields}))

    def charges(self, auction: str) -> list[Any]:
        """Returns the successful charges for a lot, with their refunds and transfers."""
        charges = request(f"{self.url}/control/books").json()["charges"]
        return [charge for charge in charges if _lots(charge).startswith(f"{auction}:")]

    def balance_transfers(self) -> list[int]:
        """Returns the amounts of the transfers that belong to no charge."""
        return [each["amount"] for each in request(f"{self.url}/control/books").json()["balance_transfers"]]

    def transferred(self) -> int:
        """Returns the sum of all transfers, before their reversals."""
        charges = request(f"{self.url}/control/books").json()["charges"]
        return sum(self.balance_transfers() + [each["amount"] for charge in charges for each in charge["transfers"]])

    def balance(self) -> int:
        """Returns the platform's balance in the scenario's only currency."""
        (balance,) = request(f"{self.url}/control/books").json()["balance"].values()
        return int(balance)

    def set_chargeback(self, auction: str, status: str, node_url: str, now_s: float) -> None:
        """Changes the dispute of a lot's charge, and tells the node."""
        (charge,) = self.charges(auction)
        change = {"payment_intent": charge["payment_intent"], "status": status}
        require_status(200, request(f"{self.url}/control/disputes", "POST", change))
        kind = "charge.dispute.closed" if status in ("won", "lost") else "charge.dispute.created"
        self.send_payment_event(auction, kind, node_url, now_s)

    def send_payment_event(self, auction: str, kind: str, node_url: str, now_s: float) -> None:
        """Sends a webhook about a lot's charge to a node whose clock shows `now_s`."""
        (charge,) = self.charges(auction)
        intent = charge["payment_intent"]
        # An event's object is the PaymentIntent, or a dispute that names it.
        subject = {"payment_intent": intent} if "dispute" in kind else {"id": intent, "metadata": charge["metadata"]}
        event = json.dumps({"type": kind, "data": {"object": subject}})
        signature = hmac.digest(WEBHOOK_SECRET.encode(), f"{int(now_s)}.{event}".encode(), "sha256").hex()
        headers = {"Stripe-Signature": f"t={int(now_s)},v1={signature}", "Content-Type": "application/json"}
        require_status(204, request(f"{node_url}/api/v1/payments/stripe/webhook", "POST", event.encode(), headers))
