"""The money of the `earnings` fixture: card orders of cluster version 8, payout batches, debts and exposure limits.

As in `scenario.py`, the tests use these names and amounts, so add to them without changing them.
"""

from cluster import wait_for

from stored.commerce import DELIVERED, CommerceScenario, await_order, lot
from stored.marketplace import ADDITIONAL_FEE, ADDRESS, SHIPPING_FEE
from stored.scenario import TERMS

# One for each case, so that no debt or hold affects the orders of another.
SELLERS = ("held", "debtor", "repaid", "advanced", "reversed", "banned", "waiting", "trader", "rated")
DEBT = 20_000
# More than staff can credit at once.
LARGE_CREDIT = 900_000
# A rating counts only for an order above a minimum.
RATED_PRICE = 50_000


class EarningsScenario(CommerceScenario):
    other_sellers = SELLERS

    def set_up_sellers(self) -> None:
        rate = {"currency": "KRW", "fee": SHIPPING_FEE, "additional_fee": ADDITIONAL_FEE}
        for role in SELLERS:
            self.approve_seller(role)
            self.onboard_seller(role)
        for role in ("seller", *SELLERS):
            settings = {"shipping": [rate], "payment_instructions": "", "return_address": "1 Kiln St, Icheon"}
            self.clients[role].put("me/seller-settings", **settings)
            self.change_balance(role, "end_delay")

    def reverse_batch_at_stripe(self) -> None:
        """The node gets no event. Its next sweep finds the reversal."""
        self.sell("reversed-batch", "winner", DELIVERED)
        await_order(self.clients["reversed"], "reversed-batch", {"payout": {"status": "paid"}})
        (batch,) = self.clients["reversed"].get("payouts")["items"]
        self.stripe.perform("dashboard_reversal", transfer=batch["reference"], amount=batch["amount"])

    def sell_with_availability_period(self) -> None:
        """The node must have `payments.availability_days`. The lot keeps that value."""
        self.sell("waiting-period", "winner", DELIVERED)
        await_order(self.clients["waiting"], "waiting-period", {"payout": {"wait": "period"}})
        self.read_order("waiting-period", "winner", "waiting")

    def use_balances(self) -> None:
        self._holds_and_credits()
        self._debts()
        self._refund_after_batch()
        self._limits()
        self._banned_seller()
        self._chargeback_statement()
        self._rating()
        # The chargebacks' fees would reduce the interrupted payout.
        (balance,) = self.seller.get("balance")["currencies"]
        if balance["owed"]:
            self.change_balance("seller", "debt_paid", currency="KRW", amount=balance["owed"])
        for role in ("seller", *SELLERS):
            for path in ("payouts", "ledger", "statement"):
                query = f"month={self.month()}" if path == "statement" else "limit=100"
                self.read("shard", f"{path}?seller={self.ids[role]}&{query}", "operator")
        # The balance of `seller` has an interrupted batch, whose `until_ms` is the time of the request.
        for role in SELLERS:
            self.read("shard", f"balance?seller={self.ids[role]}", "operator")
        for role in ("winner", "limited", *SELLERS):
            self.read("shard", f"admin/users/{self.ids[role]}/exposures", "operator")

    def _holds_and_credits(self) -> None:
        self.operator.put(f"admin/users/{self.ids['second-operator']}", roles=["operator"])
        self.change_balance("held", "hold")
        self.sell("held-delivered", "winner", DELIVERED)
        self.change_balance("waiting", "adjust", currency="KRW", amount=LARGE_CREDIT)
        self.read_order("held-delivered", "winner", "held")

    def _debts(self) -> None:
        """One seller has paid their debt by card, and the other has the payment page open."""
        for role in ("repaid", "debtor"):
            self.change_balance(role, "adjust", currency="KRW", amount=-DEBT)
            page = self.clients[role].post("me/debt-payment", currency="KRW", return_path="/studio")
            self.host.manifest.pages[role] = page["url"]
        self.stripe.submit_page(self.host.manifest.pages.pop("repaid"))
        wait_for("the payment of the debt", lambda: self._owed("repaid") == 0)

    def _owed(self, role: str) -> int:
        (balance,) = self.clients[role].get("balance")["currencies"]
        return int(balance["owed"])

    def _refund_after_batch(self) -> None:
        """The site advances the refund, which becomes the seller's debt."""
        self.sell("advanced-refund", "winner", DELIVERED)
        await_order(self.clients["advanced"], "advanced-refund", {"payout": {"status": "paid"}})
        self.operator.post(f"orders/{lot('advanced-refund')}/actions", action="refund")
        await_order(self.clients["advanced"], "advanced-refund", {"state": "refunded"})
        self.read_order("advanced-refund", "winner", "advanced")

    def _limits(self) -> None:
        """Leaves a charge that waits for its buyer's limit, and that new bidder's open bid on another lot."""
        self.clients["limited"].put("me/wallet/address", **ADDRESS)
        self.save_card("limited", "success")
        limit = {"role": "buyer", "currency": "KRW", "limit": 1_000, "reason": "확인 중"}
        self.operator.put(f"admin/users/{self.ids['limited']}/exposure-limit", **limit)
        self.seller.post("auctions", id=lot("reserved"), title="Jar", bidder_level="account", **TERMS)
        self.seller.post(f"auctions/{lot('reserved')}/start")
        self.clients["limited"].bid(lot("reserved"), "open", {"amount": 2_000})
        self.sell("over-limit", "limited", [])
        await_order(self.seller, "over-limit", {"payment_hold": "buyer_limit"})
        self.read_order("over-limit", "limited", "seller")
        self.read("shard", "me/bidding", "limited")
        for path in ("admin/exposures", "admin/queues"):
            self.read("shard", path, "operator")

    def _banned_seller(self) -> None:
        self.sell("banned-unshipped", "winner", [])
        self.change_balance("banned", "refund_unshipped")
        await_order(self.clients["banned"], "banned-unshipped", {"state": "refunded"})
        self.operator.put(f"admin/users/{self.ids['banned']}", blocked="Sold counterfeits")
        self.read("shard", f"orders/{lot('banned-unshipped')}", "winner")

    def _chargeback_statement(self) -> None:
        self.sell("contested", "winner", ["ship", "needs_response"])
        path = f"orders/{lot('contested')}/chargebacks"
        (chargeback,) = self.seller.get(path)["items"]
        self.seller.put(f"{path}/statement", chargeback=chargeback["id"], text="The buyer signed for the parcel.")
        self.read("shard", path, "seller")

    def _rating(self) -> None:
        self.sell("rated-jar", "winner", [*DELIVERED, "rate"], RATED_PRICE)
        self.read("shard", f"sellers/{self.ids['rated']}/reputation")
