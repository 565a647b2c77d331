"""Adds what cluster version 7 stores to the `commerce` fixture: balances, the inbox, bidders' standing and more.

As in `scenario.py`, the tests use these names and amounts, so add to them without changing them.
"""

import base64
import json

from cluster import wait_for

from stored import pre_bids
from stored.commerce import DELIVERED, PARTIAL_REFUND, PREFIX, CommerceScenario, await_order, lot
from stored.marketplace import ADDRESS, RUNNER_UP_BID
from stored.scenario import BUY_NOW, TERMS, png
from stored.stand_in import RecordingProxy

# What the staff have credited to `held-seller`, whose payouts they hold.
CREDIT = 700
EXTERNAL_REFUND = {"reference": "refund-1", "amount": PARTIAL_REFUND}
NEW_BIDDER_LIMIT = 1_000_000
# One more than the upgrade recounts without a job.
EARLIER_RATINGS = 51
RATERS = 5
OVERDRAWN = "overdrawn-refunded"


class BalancesScenario(CommerceScenario):
    def rate_before_upgrade(self) -> None:
        """Needs cluster version 6 and the `fake` provider. The lots lack the prefix, so their webhooks are accepted."""
        self.ids["rated-seller"], seller = self.host.sign_in(f"{PREFIX}-rated-seller")
        buyers = [self.host.sign_in(f"{PREFIX}-rater-{number}")[1] for number in range(RATERS)]
        for number in range(EARLIER_RATINGS):
            auction = f"rated-{number}"
            buyer = buyers[number % RATERS]
            seller.post("auctions", id=auction, title="Cup", buy_now=BUY_NOW, **TERMS)
            seller.post(f"auctions/{auction}/start")
            buyer.bid(auction, "buy", {"amount": BUY_NOW})
            self.wait_until_closed(auction, "sold")
            buyer.post(f"auctions/{auction}/order", step="pay")
            seller.post(f"auctions/{auction}/order", step="settle")
            buyer.put(f"orders/{auction}/rating", stars=number % 5 + 1)

    def end_new_seller_delay(self) -> None:
        self.change_balance("seller", "end_delay")

    def use_version_7(self) -> None:
        self.add_users(("held-seller", "regular", "at-limit", "erased-buyer", "overdrawn"))
        pre_bids.add(self, self.host)
        # The first read starts the recount.
        reputation = f"sellers/{self.ids['rated-seller']}/reputation"
        wait_for("the recount", lambda: self.seller.get(reputation)["rating_count"] == RATERS)
        self.read("shard", reputation)
        self._balances()
        self._after_sale()
        self._bidders()
        self._show()
        self._pay_out_by_own_transfer()
        self.clients["regular"].post("me/email/preferences", language="ko", utc_offset_minutes=540)
        self.read("shard", "me/email", "regular")
        for role in ("rival", "challenged"):
            for path in ("me/activity", "me/activity/unread"):
                self.read("shard", path, role)
        self.read("shard", "admin/queues", "operator")

    def start_backfills(self) -> None:
        """At cluster version 8, the first of these reads starts the job that indexes the earlier data."""
        for role in ("seller", "new-seller", "held-seller"):
            self.clients[role].get("balance")
        self.operator.get(f"admin/users?q={PREFIX}-regular@example.test&exact=true")

    def overdraw_account(self, proxy: RecordingProxy) -> None:
        """Needs cluster version 8. The seller's bank payout comes between the read of their account and a reversal."""
        account = self.operator.get(f"admin/users/{self.ids['overdrawn']}/payout-account")["account"]

        def withdraw(path: str) -> None:
            if path.endswith("/reversals"):
                action = json.dumps({"action": "withdraw", "account": account}).encode()
                proxy.forward("POST", "/control/actions", {"Content-Type": "application/json"}, action)

        proxy.before_request = withdraw
        self.operator.post(f"orders/{lot(OVERDRAWN)}/actions", action="refund")
        await_order(self.clients["overdrawn"], OVERDRAWN, {"state": "refunded"})
        self.read_order(OVERDRAWN, "winner", "overdrawn")
        self.read("shard", "balance", "overdrawn")

    def _pay_out_by_own_transfer(self) -> None:
        self.approve_seller("overdrawn")
        self.onboard_seller("overdrawn")
        self.change_balance("overdrawn", "end_delay")
        self.sell(OVERDRAWN, "winner", DELIVERED)
        await_order(self.clients["overdrawn"], OVERDRAWN, {"payout": {"status": "paid"}})

    def _balances(self) -> None:
        self.approve_seller("held-seller")
        self.onboard_seller("held-seller")
        self.change_balance("held-seller", "hold")
        self.change_balance("held-seller", "adjust", currency="KRW", amount=CREDIT)
        # The chargebacks' fees would reduce whichever payout comes next. Another seller keeps a debt instead.
        (balance,) = self.seller.get("balance")["currencies"]
        self.change_balance("seller", "debt_paid", currency="KRW", amount=balance["owed"])
        self.change_balance("rated-seller", "adjust", currency="KRW", amount=-CREDIT)
        self.read("shard", f"balance?seller={self.ids['rated-seller']}", "operator")
        for role in ("seller", "new-seller", "held-seller"):
            for path in ("balance", f"statement?month={self.month()}"):
                self.read("shard", path, role)

    def _after_sale(self) -> None:
        self.sell("external", "rival", [])
        order = f"orders/{lot('external')}"
        self.clients["rival"].put(f"{order}/checkout", address=ADDRESS)
        self.operator.post(f"admin/{order}/mark-paid", reference="bank-1")
        self.operator.post(f"admin/{order}/mark-refunded", **EXTERNAL_REFUND)
        self.clients["rival"].post(f"{order}/messages", text="Like this?", photos=[base64.b64encode(png(64)).decode()])
        self.read_order("external", "rival", "seller")
        for path in ("messages", "photos/1"):
            self.read("shard", f"{order}/{path}", "rival")

        self.sell("erased", "erased-buyer", [])
        self.clients["erased-buyer"].put(f"orders/{lot('erased')}/checkout", address=ADDRESS)
        self.step("erased", "erased-buyer", "decline")
        self.wait_for_items(self.clients["erased-buyer"], "me/purchases", 1)
        self.clients["erased-buyer"].send("DELETE", "/api/v1/me")
        self.read("shard", f"orders/{lot('erased')}", "seller")

    def _bidders(self) -> None:
        self.clients["regular"].put("me/wallet/address", **ADDRESS)
        self.save_card("regular", "success")
        # The other lots are too cheap to count as paid orders.
        for role, price, state in (("regular", 50_000, "paid"), ("at-limit", NEW_BIDDER_LIMIT, "awaiting_checkout")):
            auction = lot(role)
            self.seller.post("auctions", id=auction, title="Jar", buy_now=price, bidder_level="account", **TERMS)
            self.seller.post(f"auctions/{auction}/start")
            self.clients[role].bid(auction, "buy", {"amount": price})
            self.wait_until_closed(auction, "sold")
            await_order(self.seller, role, {"state": state})
            self.read("shard", "me/bidding", role)
        # Its e-mail stays queued.
        self.step("regular", "regular", "ship")
        self.read("shard", f"admin/bidders/{self.ids['challenged']}", "operator")

    def _show(self) -> None:
        """Adds a lot that shares another's photo, and removes one that has a pre-bid."""
        show = f"shows/{self.host.manifest.shows[PREFIX]}"
        copy = self.draft("show-copy")
        removed = self.draft("show-removed")
        lots = [{"auction": copy, "media_of": lot("show-waiting")}, {"auction": removed}]
        self.seller.post(f"{show}/lot-batches", lots=lots)
        self.clients["rival"].pre_bid(removed, RUNNER_UP_BID)
        self.seller.post(f"{show}/lot-removals", lots=[removed])
        for path in (f"{show}/lots/{copy}", f"{show}/pre-bids"):
            self.read("shard", path, "seller")
        self.read("shard", "me/pre-bids", "winner")
