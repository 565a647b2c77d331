"""Continues what `marketplace.py` left open in a fixture: every order to its end, the shows and the reports."""

import re
from typing import Any

from cluster import request, wait_for

from stored import moderation
from stored.client import Client
from stored.exchange import compare
from stored.fixtures import Fixture
from stored.marketplace import ADDITIONAL_FEE, ADDRESS, ORDERS, RUNNER_UP_BID, SHIPPING_FEE
from stored.renamed import ENDED_STATES
from stored.scenario import BUY_NOW, INCREMENT, PREFIXES
from stored.webhooks import Receiver

# What no later step may change in an order that was checked out.
SETTLED_FIELDS = ("number", "offer", "amount", "shipping_fee", "total", "address", "payment_note", "tracking_number")


def expect(what: str, actual: Any, **fields: object) -> None:
    if differences := list(compare(fields, actual)):
        raise AssertionError("\n".join([what, *differences]))


def deliver(auction: str, buyer: Client, seller: Client, shipping_fee: int) -> None:
    """Takes an open order from any state to its delivery. `shipping_fee` is what a checkout must add."""
    path, actions = f"orders/{auction}", f"orders/{auction}/actions"
    order = buyer.get(path)
    if order["state"] == "awaiting_checkout":
        buyer.put(f"{path}/checkout", address=ADDRESS)
        order = buyer.get(path)
        expect(auction, order, state="awaiting_payment", shipping_fee=shipping_fee)
    if order["state"] == "awaiting_payment" and order["payment_mode"] == "direct":
        # A report replaces the note of a rejected one.
        order = buyer.post(actions, action="report_payment", note=order.get("payment_note", ""))
    if order["state"] == "awaiting_payment":
        order = buyer.post(actions, action="pay")
    if order["state"] == "payment_reported":
        order = seller.post(actions, action="confirm_payment")
    if order["state"] == "paid":
        order = seller.post(actions, action="ship", carrier="Post")
    if order["state"] == "shipped":
        buyer.post(actions, action="confirm_delivery")
    expect(auction, buyer.get(path), state="delivered")


class Marketplace:
    def __init__(self, fixture: Fixture, url: str) -> None:
        self.fixture = fixture
        self.url = url

    def client(self, user: str) -> Client:
        return Client(self.url, self.fixture.manifest.tokens[user])

    def run(self, receiver: Receiver) -> None:
        # A fixture can have two views of an order. Only the fuller one has a `role`.
        orders = [
            (str(exchange.user), exchange.value)
            for exchange in self.fixture.exchanges
            if re.fullmatch(r"/api/v1/orders/[\w-]+", exchange.path) and exchange.value.get("role") == "buyer"
        ]
        # The buyer of an earlier offer has nothing left to do.
        replaced = {(order["auction"], order["offer"] - 1) for _, order in orders}
        orders = [(buyer, order) for buyer, order in orders if (order["auction"], order["offer"]) not in replaced]
        if not orders:
            raise AssertionError(f"{self.fixture.path} has no orders")
        for prefix in PREFIXES:
            self.join_paid_shipment(prefix)
        for buyer, order in orders:
            self.finish(buyer, order)
        for prefix in PREFIXES:
            self.shows(prefix)
            self.reports_and_guests(prefix)
        self.expect_delivery_webhooks(receiver, {order["auction"] for _, order in orders})

    def join_paid_shipment(self, prefix: str) -> None:
        """The stored address is locked, so the checkout must accept it as it is."""
        buyer, lot = self.client(f"{prefix}-winner"), f"{prefix}-running-late"
        quote = buyer.get(f"orders/{lot}/quote")
        lots = [other["auction"] for other in quote["lots"]]
        buyer.put(f"orders/{lot}/checkout", address=quote["address"], lots=lots, total=quote["total"])
        combined = [f"{prefix}-running-{name}" for name in ("first", "late", "second")]
        expect(lot, buyer.get(f"orders/{lot}"), combined=combined, amount_due=BUY_NOW + ADDITIONAL_FEE)

    def finish(self, user: str, recorded: dict[str, Any]) -> None:
        """Delivers the item, to the runner-up if the order is canceled or overdue."""
        auction = recorded["auction"]
        prefix = auction.partition("-")[0]
        buyer, seller = self.client(user), self.client(f"{prefix}-seller")
        kept = {name: recorded[name] for name in ("number", "offer", "amount")}
        if "address" in recorded:
            kept = {name: recorded[name] for name in SETTLED_FIELDS if name in recorded}
        state = buyer.get(f"orders/{auction}")["state"]
        # From cluster version 6, an overdue order is canceled already.
        if auction.endswith("-overdue") and state != "canceled":
            state = "canceled"
            expect(auction, seller.post(f"orders/{auction}/actions", action="cancel"), state=state)
        if state in ENDED_STATES:
            seller.post(f"orders/{auction}/offers", offer=2)
            buyer = self.client(f"{prefix}-rival")
            kept = {"offer": 2, "amount": RUNNER_UP_BID}
            expect(auction, buyer.get(f"orders/{auction}"), state="awaiting_checkout")
        deliver(auction, buyer, seller, self.shipping_fee(auction))
        expect(auction, buyer.get(f"orders/{auction}"), state="delivered", amount_due=0, **kept)
        expect(auction, seller.get(f"orders/{auction}"), state="delivered", amount=kept["amount"])

    def shipping_fee(self, auction: str) -> int:
        """From cluster version 6, a lot keeps the fee that it opened with. These predate their seller's rates."""
        if not self.fixture.manifest.shows:
            return 0
        name = auction.partition("-")[2]
        is_free = self.fixture.manifest.has_version(6) and (name == "sold" or name in ORDERS)
        return 0 if is_free else SHIPPING_FEE

    def shows(self, prefix: str) -> None:
        seller, winner = self.client(f"{prefix}-seller"), self.client(f"{prefix}-winner")
        ids = {name: self.fixture.manifest.shows[f"{prefix}-{name}"] for name in ("upcoming", "idle", "running")}
        listed = {ids["upcoming"], ids["running"]}
        wait_for("the home page's shows", lambda: listed <= {show["id"] for show in winner.get("home")["shows"]})

        current = f"{prefix}-running-current"
        self.buy(winner, current)
        for name, after in (("running", current), ("idle", f"{prefix}-idle-second"), ("upcoming", None)):
            show = seller.post(f"shows/{ids[name]}/next", after=after)
            expect(name, show, phase="live", current=f"{prefix}-{name}-queued")

        def is_notified() -> bool:
            return [notice["show"] for notice in winner.get("me/notifications")["items"]] == [ids["upcoming"]]

        wait_for("the stored follower's notification", is_notified)
        self.expect_refused(f"{prefix}-rival", f"auctions/{prefix}-upcoming-queued/bids", {"amount": 1_000}, "barred")
        expect("a released lot", seller.post(f"auctions/{prefix}-ended-released/start"), phase="live")
        self.buy(winner, f"{prefix}-running-queued")
        expect("the end", seller.post(f"shows/{ids['running']}/end"), phase="ended")

    @staticmethod
    def buy(buyer: Client, lot: str) -> None:
        buyer.bid(lot, "buy", {"amount": BUY_NOW})
        wait_for(f"{lot} to close", lambda: buyer.get(f"auctions/{lot}")["phase"] == "closed")

    def reports_and_guests(self, prefix: str) -> None:
        moderator, case = self.client(f"{prefix}-moderator"), f"auction-{prefix}-live"
        moderator.post(f"admin/reports/{case}/resolve", outcome="dismissed")
        expect(case, moderator.get("admin/reports?status=closed")["items"][0], id=case, count=2)
        claim = {"token": self.fixture.manifest.tokens[f"{prefix}-merged-guest"]}
        self.expect_refused(f"{prefix}-rival", "me/guests", claim, "taken")

    def moderated_auction(self, prefix: str) -> None:
        """The removal has ended the leader's maximum, and the seller's bar also holds in a lot that starts now."""
        ids, amount = self.fixture.manifest.ids, moderation.PRICE_AFTER_REMOVAL + INCREMENT
        verdict = self.client(f"{prefix}-runner-up").bid(f"{prefix}-moderated", "again", {"amount": amount})
        expect("a bid after the removal", verdict, ok=True, leader=ids[f"{prefix}-runner-up"], price=amount)
        self.client(f"{prefix}-host").post(f"shows/{self.fixture.manifest.shows[f'{prefix}-rehearsed']}/next")
        for lot in ("moderated", "labelled"):
            self.expect_refused(f"{prefix}-troll", f"auctions/{prefix}-{lot}/bids", {"amount": 2 * amount}, "barred")

    def expect_refused(self, user: str, path: str, body: object, code: str) -> None:
        headers = {"Authorization": f"Bearer {self.client(user).token}", "Idempotency-Key": "refused"}
        expect(path, request(f"{self.url}/api/v1/{path}", "POST", body, headers).json(), code=code)

    @staticmethod
    def expect_delivery_webhooks(receiver: Receiver, auctions: set[str]) -> None:
        """Each order reports its delivery, and no step before it is reported again under another id."""

        def delivered() -> set[str]:
            events = [delivery.event for delivery in receiver.received]
            return {event["data"]["auction"] for event in events if event["type"] == "order.delivered"}

        wait_for("an order.delivered webhook for each order", lambda: auctions <= delivered())
        ids: dict[tuple[str, str, int], str] = {}
        for delivery in list(receiver.received):
            kind, data = delivery.event["type"], delivery.event["data"]
            # A checkout and a payment report can be repeated.
            if kind not in ("order.checked_out", "order.payment_reported"):
                key = (kind, data.get("auction"), data.get("offer"))
                if ids.setdefault(key, delivery.id) != delivery.id:
                    raise AssertionError(f"webhook {key} was sent as both {ids[key]} and {delivery.id}")
