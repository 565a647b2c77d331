"""Adds the marketplace to the scenario: shows, orders, guests, follows, reports and API tokens.

As in `scenario.py`, the tests use these names and amounts, so add to them without changing them.
"""

import json
from typing import Any, Protocol

from cluster import wait_for

from stored import signin
from stored.client import Client
from stored.exchange import Exchange
from stored.fixtures import Manifest
from stored.scenario import BUY_NOW, TERMS, Scenario

ADDRESS = {"name": "Ann", "phone": "010-1234-5678", "country": "KR", "postal_code": "06236", "line1": "1 Teheran-ro"}
FULL_ADDRESS = {
    "name": "Zoë O'Neil",
    "phone": "+1 (415) 555-0132",
    "country": "US",
    "postal_code": "94107-1234",
    "region": "CA",
    "city": "San Francisco",
    "line1": "1 Market St",
    "line2": "Apt. 4",
    "note": "문 앞에 놓아 주세요",
}
# A stricter validation of new addresses must not hide a stored one, nor block its order.
LAX_ADDRESS = FULL_ADDRESS | {"phone": "0000000"}
SHIPPING_FEE = 300
ADDITIONAL_FEE = 50
RUNNER_UP_BID = 2_000

# A role, and the name of a step of `MarketplaceScenario.step`.
Step = tuple[str, str]
CHECKED_OUT: list[Step] = [("winner", "checkout")]
REPORTED: list[Step] = [*CHECKED_OUT, ("winner", "report_payment")]
PAID: list[Step] = [*REPORTED, ("seller", "confirm_payment")]
SHIPPED: list[Step] = [*PAID, ("seller", "ship")]
DELIVERED: list[Step] = [*SHIPPED, ("winner", "confirm_delivery")]
SECOND_CHANCE: list[Step] = [*CHECKED_OUT, ("winner", "cancel"), ("seller", "offer")]
# The state that each order must end in, and its steps. These are sold before their seller has shipping rates.
ORDERS: dict[str, tuple[str, list[Step]]] = {
    "order-open": ("awaiting_checkout", [("seller", "extend_deadline")]),
    "order-held": ("payment_reported", REPORTED),
    "order-settled": ("delivered", DELIVERED),
    "order-released": ("refund_due", [*PAID, ("seller", "refund")]),
    "order-offered": ("awaiting_checkout", [("winner", "cancel"), ("seller", "offer")]),
}
# These are sold afterwards.
CHECKOUTS: dict[str, tuple[str, list[Step]]] = {
    "checkout-new": ("awaiting_checkout", []),
    "checkout-unpaid": ("awaiting_payment", [("winner", "checkout-lax")]),
    "checkout-overdue": ("awaiting_payment", [*CHECKED_OUT, ("seller", "shorten_deadline")]),
    "checkout-reported": ("payment_reported", REPORTED),
    "checkout-rejected": ("awaiting_payment", [*REPORTED, ("seller", "reject_payment")]),
    "checkout-paid": ("paid", PAID),
    "checkout-marked-paid": ("paid", [*CHECKED_OUT, ("token-payments", "mark-paid")]),
    "checkout-shipped": ("shipped", SHIPPED),
    "checkout-delivered": ("delivered", DELIVERED),
    "checkout-declined": ("canceled", [*CHECKED_OUT, ("winner", "cancel")]),
    "checkout-refunded": ("refund_due", [*PAID, ("seller", "cancel")]),
    "checkout-second-chance": ("awaiting_payment", [*SECOND_CHANCE, ("rival", "checkout")]),
}


class Host(Protocol):
    """The cluster that is being recorded."""

    manifest: Manifest

    def sign_in(self, name: str) -> tuple[str, Client]: ...

    def guest(self, name: str) -> tuple[str, Client]: ...

    def admin(self, *arguments: str) -> str: ...

    def now_s(self) -> float: ...


class MarketplaceScenario(Scenario):
    def __init__(self, prefix: str, host: Host, operator: Client) -> None:
        super().__init__(prefix, host.sign_in, operator)
        self.host = host
        for role in ("guest", "merged-guest"):
            self.ids[role], self.clients[role] = host.guest(f"{prefix}-{role}")
        for role in ("auditor", "moderator"):
            self.ids[role], _ = host.sign_in(f"{prefix}-{role}")
            operator.put(f"admin/users/{self.ids[role]}", roles=[role])
            # A token carries the roles that its account had when it was issued.
            _, self.clients[role] = host.sign_in(f"{prefix}-{role}")

    def run(self) -> list[Exchange]:
        super().run()
        self.read_order(f"{self.prefix}-sold")
        self.orders(ORDERS)
        self.api_tokens()
        self.profiles()
        self.orders(CHECKOUTS)
        self.guests()
        self.waiting_shows()
        self.started_shows()
        self.reports()
        self.lists()
        return self.exchanges

    def api_tokens(self) -> None:
        def create(name: str, scope: str, **fields: object) -> str:
            return str(
                self.operator.post("admin/tokens", name=f"{self.prefix}-{name}", scopes=[scope], **fields)["token"]
            )

        by_cli = self.host.admin("--json", "token", "create", f"{self.prefix}-cli", "--scope", "orders:read")
        tokens = {
            "payments": create("payments", "orders:mark-paid"),
            "expiring": create("expiring", "users:read", expires_in_s=86_400),
            "expired": create("expired", "users:read", expires_in_s=1),
            "revoked": create("revoked", "users:read"),
            "cli": json.loads(by_cli)["token"],
        }
        self.operator.send("DELETE", f"/api/v1/admin/tokens/{self.prefix}-revoked")
        for name, token in tokens.items():
            self.host.manifest.tokens[f"{self.prefix}-token-{name}"] = token
            self.clients[f"token-{name}"] = Client(self.operator.url, token)
        for name, status in (("expiring", 200), ("expired", 401), ("revoked", 401), ("payments", 403), ("cli", 403)):
            self.read("shard", f"admin/users/{self.ids['seller']}", f"token-{name}", status)
        self.read("shard", "admin/access", "token-cli")
        self.read("shard", "admin/tokens", "operator")

    def profiles(self) -> None:
        seller = self.ids["seller"]
        self.seller.put("me/profile", bio="Moon jars.\n달항아리를 팝니다.")
        rate = {"currency": "KRW", "fee": SHIPPING_FEE, "additional_fee": ADDITIONAL_FEE}
        self.seller.put("me/seller-settings", shipping=[rate], payment_instructions="Test Bank 000-0000")
        for role in ("winner", "rival"):
            self.clients[role].put(f"me/following/{seller}")
        self.clients["rival"].send("DELETE", f"/api/v1/me/following/{seller}")
        for role in ("winner", "rival"):
            for path in ("me/following", "me/notifications", f"sellers/{seller}"):
                self.read("shard", path, role)
        self.read("shard", "me/seller-settings", "seller")
        self.read("shard", f"users/{seller}/shipping")
        self.read("shard", f"admin/users?q={self.prefix}", "auditor")

    def draft(self, name: str) -> str:
        auction = f"{self.prefix}-{name}"
        self.seller.post("auctions", id=auction, title=f"찻잔 {name}", buy_now=BUY_NOW, guests=True, **TERMS)
        self.read("shard", f"auctions/{auction}", "seller")
        return auction

    def buy(self, auction: str, buyer: str = "winner") -> None:
        self.clients["rival"].bid(auction, "runner-up", {"amount": RUNNER_UP_BID})
        self.clients[buyer].bid(auction, "buy", {"amount": BUY_NOW})
        self.wait_until_closed(auction, "sold")

    def sell(self, name: str, buyer: str = "winner") -> str:
        auction = self.draft(name)
        self.seller.post(f"auctions/{auction}/start")
        self.buy(auction, buyer)
        return auction

    def step(self, auction: str, role: str, name: str, lots: tuple[str, ...] = ()) -> None:
        client, actions = self.clients[role], f"orders/{auction}/actions"
        match name:
            case "checkout" | "checkout-lax":
                address = FULL_ADDRESS if name == "checkout" else LAX_ADDRESS
                client.put(f"orders/{auction}/checkout", address=address, lots=lots)
            case "report_payment":
                client.post(actions, action=name, note="Sent as 홍길동")
            case "ship":
                client.post(actions, action=name, carrier="CJ대한통운", tracking_number="012345678901")
            case "mark-paid":
                client.post(f"admin/orders/{auction}/mark-paid", reference="bank-1")
            case "extend_deadline" | "shorten_deadline":
                client.post(actions, action="set_deadline", hours=720 if name == "extend_deadline" else 1)
            case "offer":
                client.post(f"orders/{auction}/offers", offer=2)
            case _:
                client.post(actions, action=name)

    def read_order(self, auction: str, buyer: str = "winner", state: str | None = None) -> None:
        """Reads an order as each party, and as the other bidder."""
        order = self.clients[buyer].get(f"orders/{auction}")
        if state not in (None, order["state"]):
            raise RuntimeError(f"the order of {auction} is {order['state']}, not {state}")
        for role in ("seller", buyer, "operator"):
            self.read("shard", f"orders/{auction}", role)
        # After a second-chance offer, the winner still sees their own canceled order.
        other, other_status = ("winner", 200) if buyer == "rival" else ("rival", 404)
        self.read("shard", f"orders/{auction}", other, other_status)
        # The overdue order has expired by the time that the values are read.
        if "checkout" in order["available_actions"] and not auction.endswith("-overdue"):
            self.read("shard", f"orders/{auction}/quote", buyer)

    def orders(self, plans: dict[str, tuple[str, list[Step]]]) -> None:
        for name, (state, steps) in plans.items():
            auction = self.sell(name)
            for role, step in steps:
                self.step(auction, role, step)
            self.read_order(auction, "rival" if ("seller", "offer") in steps else "winner", state)

    def guests(self) -> None:
        own, merged = self.sell("guest", "guest"), self.sell("merged", "merged-guest")
        self.step(own, "guest", "checkout")
        self.step(merged, "merged-guest", "checkout")
        self.clients["winner"].post("me/guests", token=self.clients["merged-guest"].token)
        self.read_order(own, "guest", "awaiting_payment")
        self.read_order(merged, "winner", "awaiting_payment")
        self.read("shard", f"orders/{merged}", "merged-guest", 404)

    def show(self, name: str, lot_names: list[str], **fields: object) -> tuple[str, list[str]]:
        """Returns the new show's path and its lots."""
        show = self.seller.post("shows", title=f"다기 {name}", description="Cups.\nBowls.", **fields)["id"]
        self.host.manifest.shows[f"{self.prefix}-{name}"] = show
        lots = [self.draft(f"{name}-{lot}") for lot in lot_names]
        for lot in lots:
            self.seller.post(f"shows/{show}/lots", auction=lot)
        for role in ("seller", None):
            self.read("shard", f"shows/{show}", role)
        return f"shows/{show}", lots

    def sell_lots(self, show: str, lots: list[str]) -> None:
        for lot in lots:
            self.seller.post(f"{show}/next")
            self.buy(lot)
            # A job creates the order, unless a request for it comes first.
            self.seller.get(f"orders/{lot}")

    def waiting_shows(self) -> None:
        self.show("empty", [])
        show, (skipped, queued) = self.show("upcoming", ["skipped", "queued"], start_at_ms=signin.FAR_FUTURE_S * 1000)
        self.seller.post(f"{show}/lots/{skipped}/skip")
        self.seller.put(f"{show}/bidders/{self.ids['rival']}", status="barred")
        self.seller.post(f"{show}/chat/moderation", kind="pin", text="Starts soon")
        self.read("shard", f"{show}/chat/moderation", "seller")
        self.read("shard", f"auctions/{queued}/show", "seller")

    def started_shows(self) -> None:
        """Each has a combined order. The running show also has a sale that can still join its paid shipment."""
        payment = PAID[len(CHECKED_OUT) :]
        plans: dict[str, tuple[str, list[str], list[Step]]] = {
            "ended": ("shipped", ["released"], [*payment, ("seller", "ship")]),
            "idle": ("awaiting_payment", ["queued"], []),
            "running": ("paid", ["late", "withdrawn", "current", "queued"], payment),
        }
        shows = {}
        for name, (state, others, steps) in plans.items():
            show, (first, second, *rest) = self.show(name, ["first", "second", *others])
            shows[name] = (show, rest)
            self.sell_lots(show, [first, second])
            self.step(first, "winner", "checkout", (first, second))
            for role, step in steps:
                self.step(first, role, step)
            self.read_order(first, state=state)
            self.read_order(second, state=state)
        self.seller.post(f"{shows['ended'][0]}/end")
        show, (late, withdrawn, current, _) = shows["running"]
        self.sell_lots(show, [late])
        self.read_order(late, state="awaiting_checkout")
        self.seller.post(f"{show}/next")
        self.operator.post(f"auctions/{withdrawn}/cancel", reason="Chipped")
        self.seller.post(f"{show}/lots/{withdrawn}/relist")
        self.seller.post(f"{show}/next", after=withdrawn)
        self.clients["rival"].bid(current, "first", {"amount": RUNNER_UP_BID})
        self.read("shard", f"shows?seller={self.ids['seller']}")
        wait_for("a notification", lambda: self.clients["winner"].get("me/notifications")["items"])

    def reports(self) -> None:
        show = self.host.manifest.shows[f"{self.prefix}-running"]
        reports: list[tuple[str, dict[str, Any]]] = [
            ("winner", {"kind": "auction", "id": f"{self.prefix}-live", "reason": "counterfeit", "note": "가품"}),
            ("guest", {"kind": "auction", "id": f"{self.prefix}-live", "reason": "spam"}),
            ("rival", {"kind": "show", "id": show, "reason": "other"}),
            ("seller", {"kind": "user", "id": self.ids["blocked"], "reason": "fraud"}),
        ]
        for role, report in reports:
            self.clients[role].post("reports", **report)
        case = f"admin/reports/user-{self.ids['blocked']}"
        self.clients["moderator"].post(f"{case}/resolve", outcome="actioned", note="Banned")
        for status in ("open", "closed"):
            self.read("shard", f"admin/reports?status={status}", "moderator")

    def lists(self) -> None:
        for role in ("winner", "rival", "guest", "merged-guest"):
            self.read("archive", "me/purchases?limit=50", role)
        for role in ("operator", "auditor", "token-cli"):
            self.read("archive", "admin/orders?limit=50", role)
        for path in ("me/sales?limit=50", "me/sales.csv", "orders?limit=50"):
            self.read("archive", path, "seller")
        self.read("archive", "orders?limit=50", "winner")
        self.read("archive", "me/export", "winner")
