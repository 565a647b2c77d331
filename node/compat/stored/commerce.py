"""What the scenarios with a payment provider share: a site, a show, and card orders in every state.

As in `scenario.py`, the tests use these names and amounts, so add to them without changing them.
"""

import base64
import time
from typing import Any

from cluster import wait_for

from stored import stripe
from stored.client import Client
from stored.exchange import compare
from stored.marketplace import FULL_ADDRESS, RUNNER_UP_BID, SHIPPING_FEE, Host
from stored.scenario import BUY_NOW, TERMS, Scenario, png

PREFIX = "card"
COMMISSION_BPS = 800
TOTAL = BUY_NOW + SHIPPING_FEE
PARTIAL_REFUND = 1_000
# The saved card of each buyer who has one.
CARDS = {"winner": "success", "declined": "declined", "challenged": "authentication"}

# The buyer of each order, the steps of `CommerceScenario.step` after its close, and how the seller must then see it.
Plan = tuple[str, list[str], dict[str, Any]]
DELIVERED = ["ship", "receive"]
ORDERS: dict[str, Plan] = {
    "new": ("rival", [], {"state": "awaiting_checkout"}),
    "expiring": ("rival", [], {"state": "awaiting_checkout"}),
    "declined": ("declined", [], {"state": "awaiting_payment", "charge": {"reason": "declined"}}),
    "challenged": ("challenged", [], {"state": "awaiting_payment", "charge": {"reason": "authentication_required"}}),
    "page-open": ("declined", ["open-page"], {"state": "awaiting_payment", "charge": {"status": "page_open"}}),
    "canceled": ("declined", ["decline"], {"state": "canceled"}),
    "paid": ("winner", ["message"], {"state": "paid", "payout": {"status": "awaiting_delivery"}}),
    "shipped": ("winner", ["ship"], {"state": "shipped"}),
    "paid-out": ("winner", [*DELIVERED, "rate"], {"state": "delivered", "payout": {"status": "paid"}}),
    "payout-scheduled": ("winner", ["ship", "deliver"], {"state": "delivered", "payout": {"status": "scheduled"}}),
    "partly-refunded": ("winner", ["refund-part"], {"state": "paid", "refunded": PARTIAL_REFUND}),
    "refunded": ("winner", ["refund"], {"state": "refunded"}),
    "disputed": ("winner", ["ship", "problem"], {"state": "disputed", "payout": {"status": "held"}}),
    "chargeback-open": ("winner", ["needs_response"], {"state": "disputed", "chargeback": "open"}),
    "chargeback-won": ("winner", ["needs_response", "won"], {"state": "paid", "chargeback": "won"}),
    "chargeback-lost": ("winner", ["needs_response", "lost"], {"state": "refunded", "chargeback": "lost"}),
}
# Their last step, or their close, happens while Stripe is down. A pending job must finish each.
INTERRUPTED: dict[str, Plan] = {
    "charging": ("winner", [], {"state": "awaiting_payment", "charge": {"status": "pending"}}),
    "paying-out": ("winner", DELIVERED, {"state": "delivered", "payout": {"status": "processing"}}),
    "refunding": ("winner", ["refund"], {"state": "refund_due"}),
}


def lot(name: str) -> str:
    return f"{PREFIX}-{name}"


def await_order(client: Client, name: str, expected: dict[str, Any]) -> Any:
    """Returns the order once it has the expected fields. Jobs make charges, payouts and refunds in the background."""
    path = f"orders/{lot(name)}"
    try:
        wait_for(path, lambda: not list(compare(expected, client.get(path))))
    except TimeoutError as error:
        error.add_note("\n".join(compare(expected, client.get(path))))
        raise
    return client.get(path)


class CommerceScenario(Scenario):
    """A recorder calls the public methods, with restarts, backups and restores in between."""

    order_plans = ORDERS
    interrupted_plans = INTERRUPTED
    # Each has the lots whose names start with theirs.
    other_sellers: tuple[str, ...] = ()

    def __init__(self, host: Host, operator: Client) -> None:
        super().__init__(PREFIX, host.sign_in, operator)
        self.host = host
        self.stripe = stripe.Controls(stripe.PROVIDER.proxy_url)
        self.add_users(("declined", "challenged", "new-seller", "applicant", "leaver", "returner"))
        for role in ("guest", "banned-guest"):
            self.ids[role], self.clients[role] = host.guest(f"{PREFIX}-{role}")

    def add_users(self, roles: tuple[str, ...]) -> None:
        for role in roles:
            self.ids[role], self.clients[role] = self.host.sign_in(f"{PREFIX}-{role}")

    def seller_of(self, name: str) -> str:
        owner = name.partition("-")[0]
        return owner if owner in self.other_sellers else "seller"

    def month(self) -> str:
        return time.strftime("%Y-%m", time.gmtime(self.host.now_s()))

    def approve_seller(self, role: str) -> None:
        (pending,) = self.clients[role].get("me/consents")["pending"]
        self.clients[role].post("me/consents", terms=pending["version"])
        self.operator.put(f"admin/seller-applications/{self.ids[role]}", approved=True, note="Welcome")

    def onboard_seller(self, role: str) -> None:
        seller = self.clients[role]
        self.stripe.submit_page(seller.post("me/payout-account/onboarding", country="KR", return_path="/studio")["url"])
        wait_for("the payout account", lambda: seller.get("me/payout-account")["status"] == "ready")

    def change_balance(self, role: str, action: str, **fields: object) -> None:
        path = f"/api/v1/admin/users/{self.ids[role]}/balance/actions"
        self.operator.send("POST", path, {"action": action, "reason": "확인함", **fields}, {"Idempotency-Key": action})

    def set_up_site(self) -> None:
        site = self.operator.get("admin/site")
        settings = {"name": "가마", "accent": "#0a8048", "currencies": ["KRW"], "commission_bps": COMMISSION_BPS}
        self.operator.put("admin/site", selling="approval", categories=site["categories"], **settings)
        self.operator.put("admin/site/logo", png=base64.b64encode(png(192)).decode())
        self.operator.put("admin/site/documents/terms", en="# Terms\n- Pay.", ko="# 약관")
        for role in ("seller", "new-seller"):
            self.approve_seller(role)
        self.clients["applicant"].put("me/seller-application", message="Hand-thrown pottery")
        self.operator.put(f"admin/guests/{self.ids['banned-guest']}/ban", reason="Spam")
        token = self.operator.post("admin/tokens", name="orders", scopes=["orders:read"])["token"]
        self.host.manifest.tokens[f"{PREFIX}-token"] = token
        self.clients["winner"].post("reports", kind="user", id=self.ids["blocked"], reason="fraud")
        self.clients["winner"].post("me/guests", token=self.clients["guest"].token)
        self.seller.put("me/profile", bio="Moon jars.")
        self.seller.send("PUT", "/api/v1/me/images/photo", png(256), {"Content-Type": "application/octet-stream"})
        for path in ("admin/site", "admin/seller-applications", "admin/tokens", "admin/reports?status=open"):
            self.read("shard", path, "operator")
        for path in ("site/documents/terms", "payments", f"sellers/{self.ids['seller']}/images/photo"):
            self.read("shard", path)
        self.read("shard", self.operator.get("site")["logo_url"])
        self.read("shard", f"admin/bidders/{self.ids['banned-guest']}", "operator")
        self.read("shard", "admin/access", "token")
        self.read("shard", "me/consents", "seller")
        self.read("shard", "me/seller-application", "applicant")

    def set_up_payments(self) -> None:
        self.onboard_seller("seller")
        self.clients["new-seller"].post("me/payout-account/onboarding", country="KR", return_path="/studio")
        for role in ("seller", "new-seller"):
            self.read("shard", "me/payout-account", role)
        for role, card in CARDS.items():
            self.clients[role].put("me/wallet/address", **FULL_ADDRESS)
            self.save_card(role, card)
            self.read("shard", "me/wallet", role)

    def run_show(self) -> None:
        """Leaves a live show with a sold lot, and a waiting one that has a photo, a pre-bid and reminders."""
        self.clients["winner"].put(f"me/following/{self.ids['seller']}")
        show = self.seller.post("shows", title="다기", category=self.operator.get("admin/site")["categories"][0]["id"])[
            "id"
        ]
        self.host.manifest.shows[PREFIX] = show
        sold, upcoming, waiting = (self.draft(f"show-{name}") for name in ("sold", "next", "waiting"))
        self.seller.post(f"shows/{show}/lot-batches", lots=[{"auction": id_} for id_ in (sold, upcoming, waiting)])
        self.image(waiting)
        self.clients["winner"].pre_bid(waiting, RUNNER_UP_BID)
        for auction in (upcoming, waiting):
            self.clients["rival"].put(f"me/reminders/{auction}")
        self.seller.post(f"shows/{show}/next")
        self.buy("show-sold", "winner")
        await_order(self.seller, "show-sold", {"state": "paid"})
        self.read_order("show-sold", "winner", "seller")
        for path in (f"shows/{show}", f"shows/{show}/recap", f"shows/{show}/lots/{waiting}"):
            self.read("shard", path, "seller")
        for path in (f"auctions/{waiting}/pre-bid", "me/notifications", "me/following"):
            self.read("shard", path, "winner")
        self.read("shard", "me/reminders", "rival")

    def sell_orders(self) -> None:
        """Takes each order to its state, and each interrupted one to just before its last step."""
        for name, (buyer, steps, expected) in self.order_plans.items():
            self.sell(name, buyer, steps)
            await_order(self.clients[self.seller_of(name)], name, expected)
        for name, (buyer, steps, _) in self.interrupted_plans.items():
            if steps:
                self.sell(name, buyer, steps[:-1])
            else:
                self.seller.post(f"auctions/{self.draft(name)}/start")

    def trade(self) -> None:
        self.sell_orders()
        # Each leaves a job that calls Stripe later: to detach a card, to delete a customer, and to poll a setup page.
        self.save_card("leaver", "success")
        self.clients["leaver"].send("DELETE", "/api/v1/me/wallet/card")
        self.clients["leaver"].send("DELETE", "/api/v1/me")
        self.clients["rival"].post("me/wallet/card-setup", return_path="/wallet")

    def interrupt_orders(self) -> None:
        """The provider must be down."""
        for name, (buyer, steps, expected) in self.interrupted_plans.items():
            if steps:
                self.step(name, buyer, steps[-1])
            else:
                self.buy(name, buyer)
            await_order(self.seller, name, expected)
        for name, (buyer, _, _) in (self.order_plans | self.interrupted_plans).items():
            self.read_order(name, buyer, self.seller_of(name))

    def trade_while_stripe_is_down(self) -> None:
        self.interrupt_orders()
        for role in ("winner", "declined"):
            for path in ("me/bidding", "me/purchases?limit=50"):
                self.read("shard", path, role)
        for path in ("ledger?limit=100", "me/sales?limit=50", "me/parcels", "me/unread-orders"):
            self.read("shard", path, "seller")
        for path in ("reputation", "ratings"):
            self.read("shard", f"sellers/{self.ids['seller']}/{path}")
        for name in ("paid", "disputed"):
            self.read("shard", f"orders/{lot(name)}/messages", "winner")
        self.read("shard", "admin/disputes", "operator")
        self.read("shard", "admin/audit?kind=action", "operator")
        from_ms = (int(self.host.now_s()) // 3_600 - 1) * 3_600_000
        self.read("shard", f"admin/sales?from_ms={from_ms}&days=1", "operator")

    def step(self, name: str, buyer_role: str, step: str) -> None:
        seller, buyer, path = self.clients[self.seller_of(name)], self.clients[buyer_role], f"orders/{lot(name)}"
        actions = f"{path}/actions"
        match step:
            case "open-page":
                buyer.post(actions, action="pay", method="page")
            case "decline":
                buyer.post(actions, action="cancel")
            case "ship":
                seller.post(actions, action="ship", carrier="CJ대한통운", tracking_number="012345678901")
            case "receive" | "deliver":
                (buyer if step == "receive" else seller).post(actions, action="confirm_delivery")
            case "refund":
                seller.post(actions, action="refund")
            case "refund-part":
                body = {"action": "refund_part", "amount": PARTIAL_REFUND}
                seller.send("POST", f"/api/v1/{actions}", body, {"Idempotency-Key": step})
            case "message":
                buyer.post(f"{path}/messages", text="월요일에 보내 주세요")
            case "problem":
                buyer.post(f"{path}/problems", reason="damaged", description="The lid arrived cracked.")
            case "rate":
                buyer.put(f"{path}/rating", stars=4, comment="Well packed.")
            case _:
                self.stripe.set_chargeback(lot(name), step, seller.url, self.host.now_s())
                await_order(seller, name, {"chargeback": "open" if step == "needs_response" else step})

    def save_card(self, role: str, card: str) -> None:
        client = self.clients[role]
        self.stripe.submit_page(client.post("me/wallet/card-setup", return_path="/wallet")["url"], card)
        wait_for(f"the card of {role}", lambda: client.get("me/wallet").get("card"))

    def draft(self, name: str, seller: str = "seller", price: int = BUY_NOW) -> str:
        self.clients[seller].post("auctions", id=lot(name), title=f"찻잔 {name}", buy_now=price, **TERMS)
        return lot(name)

    def buy(self, name: str, buyer: str, price: int = BUY_NOW) -> None:
        self.clients[buyer].bid(lot(name), "buy", {"amount": price})
        self.wait_until_closed(lot(name), "sold")

    def sell(self, name: str, buyer: str, steps: list[str], price: int = BUY_NOW) -> None:
        seller = self.clients[self.seller_of(name)]
        seller.post(f"auctions/{self.draft(name, self.seller_of(name), price)}/start")
        self.buy(name, buyer, price)
        if buyer in CARDS:
            await_order(seller, name, {"state": "paid"} if buyer == "winner" else {"charge": {"status": "failed"}})
        for step in steps:
            self.step(name, buyer, step)

    def read_order(self, name: str, buyer: str, seller: str) -> None:
        for path, role in (("", buyer), ("", seller), ("/history", seller), ("/after-sale", buyer)):
            self.read("shard", f"orders/{lot(name)}{path}", role)
