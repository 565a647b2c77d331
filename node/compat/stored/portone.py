"""The settings for the PortOne stand-in, `fake-portone`, and what a buyer or a bank does at it."""

import base64
import json
import re
from dataclasses import dataclass
from typing import Any

from cluster import request

from stored.client import Client
from stored.stand_in import Provider, require_status


def _follow_gateway_rules(body: str) -> str:
    """Release 0.5.0 sent no `offerPeriod`, and order names with characters that NICE refuses."""

    def adapt(fields: dict[str, Any]) -> dict[str, Any]:
        if "billingKeyMethod" in fields:
            fields.setdefault("offerPeriod", {"interval": "1y"})
        if "orderName" in fields:
            fields["orderName"] = re.sub(r"[%&|$\-+=\[\]]", " ", fields["orderName"])
        return fields

    return json.dumps(json.loads(body, object_hook=adapt)) if body else body


PROVIDER = Provider(
    "fake-portone",
    port=18920,
    proxy_port=18921,
    changing_reads=("/platform/bank-accounts/",),
    adapt_body=_follow_gateway_rules,
)
SETTINGS = {
    "auth.url": "http://127.0.0.1:18010",
    "payments.provider": "portone",
    "payments.portone.mode": "test",
    "payments.portone.url": PROVIDER.url,
    "payments.portone.browser_sdk_url": f"{PROVIDER.url}/v2/browser-sdk.js",
    "payments.portone.store_id": "store-simulated",
    "payments.portone.api_secret": "portone_simulated",
    "payments.portone.webhook_secret": "whsec_c2ltdWxhdGVkLXBvcnRvbmUtd2ViaG9va3Mh",
    "payments.portone.signing_secret": "test-only-secret-that-signs-the-details-of-orders",
    "payments.portone.card_channel_key": "channel-key-simulated",
    "payments.portone.kakao_pay_channel_key": "channel-key-kakaopay",
    "payments.portone.billing_channel_key": "channel-key-simulated",
}
# The holder of every bank account at the stand-in.
HOLDER = "홍길동"


def _terms(charge: Any) -> str:
    """A charge's `customData` holds a signature of 32 hex digits, and then the JSON of its terms in base64url."""
    return base64.urlsafe_b64decode(json.loads(charge["custom_data"])["rushroom"][32:] + "==").decode()


@dataclass(frozen=True)
class Controls:
    """Acts at the stand-in as a browser or a bank does. `url` is its own, or that of the proxy."""

    url: str

    def control(self, method: str, path: str, body: object = None) -> Any:
        response = require_status(200, request(f"{self.url}/control/{path}", method, body))
        return response.json() if response.body else None

    @staticmethod
    def form(buyer: Client, page_url: str) -> Any:
        """Returns the parameters that the site's page passes to PortOne's script."""
        return buyer.get(f"payments/portone/forms/{page_url.rsplit('/', 1)[1]}")["parameters"]

    def approve(self, parameters: Any, method: str) -> Any:
        """Completes PortOne's window, and returns the fields with which it goes back to the site."""
        return self.control("POST", "forms", {"request": parameters, "method": method})

    def submit_page(self, buyer: Client, page_url: str, method: str = "card") -> None:
        """Pays, or saves a card."""
        fields = self.approve(self.form(buyer, page_url), method)
        buyer.post("payments/portone/forms", form=page_url.rsplit("/", 1)[1], fields=fields)

    def charges(self, auction: str) -> list[Any]:
        """Returns the successful charges that include a lot, with their refunds."""
        charges = self.control("GET", "books")["charges"]
        return [charge for charge in charges if f'"{auction}"' in _terms(charge)]

    def deliver_webhooks(self, node_url: str) -> None:
        for webhook in self.control("POST", "take-webhooks"):
            headers = {f"webhook-{name}": webhook[name] for name in ("id", "timestamp", "signature")}
            url, body = f"{node_url}/api/v1/payments/portone/webhook", webhook["body"].encode()
            require_status(204, request(url, "POST", body, headers | {"Content-Type": "application/json"}))
