"""The build under test continues from a release's payout batches, debts, limits, tax, returns and moderation.

A failure here means that the build breaks existing installations. Fix the build: never record a fixture again.
"""

import json

from cluster import wait_for
from stored import continuation, upgrade
from stored.commerce import INTERRUPTED, PREFIX, TOTAL, lot
from stored.earnings import DEBT, LARGE_CREDIT, SELLERS
from stored.exchange import check
from stored.fixtures import Fixture, fixture_paths
from stored.marketplace import ADDRESS, SHIPPING_FEE
from stored.site import LATER_S, MONTHS_LATER_S, SiteCase
from stored.site_rules import JEJU_ADDRESS, JEJU_SURCHARGE
from stored.testing import for_each

PAID_OUT = {"state": "delivered", "payout": {"status": "paid"}}
# The stand-in's rate for Korea.
KOREAN_TAX = TOTAL // 10
# A restore needs Stripe, so the interrupted orders finish during it. That changes these lists, and so does its audit.
TOTALS = ("/sales", "/parcels", "/purchases", "/bidding", "/audit")


def changes_in_restore(site, exchange):
    """The interrupted orders are those of `seller` and `winner`."""
    if any(part in exchange.path for part in (*map(lot, INTERRUPTED), *TOTALS)):
        return True
    # A restore closes the open page of a debt, whose amount then leaves the exposure.
    if exchange.path.endswith(("/admin/exposures", f"/{site.id_of('debtor')}/exposures")):
        return True
    is_own_ledger = exchange.user == f"{PREFIX}-seller" and "/ledger" in exchange.path
    return is_own_ledger or any(site.id_of(role) in exchange.path for role in ("seller", "winner"))


def batches(site, role):
    return site.user("operator").get(f"payouts?seller={site.id_of(role)}&limit=100")["items"]


def balance(site, role):
    (only,) = site.user("operator").get(f"balance?seller={site.id_of(role)}")["currencies"]
    return only


class ReleasedEarnings(SiteCase):
    @for_each(fixture_paths("earnings"))
    def test_data_directory(self, path):
        fixture = Fixture.load(path)
        with self.reopened(fixture) as (site, receiver):
            # The node gets no event about these payments. Its stored jobs must find them.
            for page in (site.open_page("declined"), site.manifest.pages["debtor"]):
                site.stripe.submit_page(page)
            with site.running_at(LATER_S):
                self.assert_webhooks_arrived(site, receiver)
                self.assert_interrupted_orders_finish(site)
                self.assert_orders_continue(site)
                self.assert_balances_continue(site)
                self.assert_frozen_rules_apply(site)
                self.assert_audience_is_notified(site, receiver)
                continuation.Marketplace(fixture, site.node.http).moderated_auction(PREFIX)

            with site.running_at(MONTHS_LATER_S):
                self.assert_webhooks_arrived(site, receiver)
                self.assert_deadlines_passed(site)
                self.assert_batches_match_stripe(site)
                self.assert_consistent(site)

    @for_each(fixture_paths("earnings"))
    def test_continuous_backup(self, path):
        fixture = Fixture.load(path)
        backup, _ = self.encrypted_backup(fixture, "earnings-backup")
        formats = {json.loads(each.read_bytes())["format"] for each in backup.glob("continuous/**/manifest.json")}
        self.assertIn("rushroom-backup/6", formats)
        with self.restored(fixture, "earnings-backup") as (site, receiver):
            stored = [each for each in upgrade.expected(fixture) if each.source in ("shard", "files")]
            unchanged = [upgrade.with_reserve(each, days=38) for each in stored if not changes_in_restore(site, each)]
            self.assertEqual(check(unchanged, site.node.http, site.manifest.tokens), [])
            self.assert_webhooks_arrived(site, receiver)
            self.assert_interrupted_orders_finish(site)
            self.assert_reversed_batch_is_sent_again(site)
            self.assert_batches_match_stripe(site)

    def assert_interrupted_orders_finish(self, site):
        for name, expected, refunds in (
            ("charging", {"state": "paid"}, []),
            ("paying-out", PAID_OUT, []),
            ("refunding", {"state": "refunded"}, [TOTAL]),
        ):
            site.await_order(name, expected)
            self.assertEqual(site.books(name)[:2], ([TOTAL], refunds), name)

    def assert_orders_continue(self, site):
        buyers = {"page-open": "declined", "paid": "winner", "charging": "winner", "chargeback-won": "winner"}
        for name in buyers:
            site.await_order(name, {"state": "paid"})
            site.act("seller", name, "ship", carrier="Post")
        for name, buyer in (buyers | {"shipped": "winner"}).items():
            site.act(buyer, name, "confirm_delivery")
            site.await_order(name, PAID_OUT)
            self.assertEqual(site.books(name)[:2], ([TOTAL], []), name)

    def assert_balances_continue(self, site):
        operator = site.user("operator")
        self.assertEqual(batches(site, "held"), [])
        operator.post(f"admin/users/{site.id_of('held')}/balance/actions", action="release", reason="Checked")
        site.await_order("held-delivered", PAID_OUT)
        self.assert_reversed_batch_is_sent_again(site)
        # No sale has brought in the money for the waiting credit.
        site.stripe.perform("top_up", currency="krw", amount=LARGE_CREDIT)

        (recorded,) = site.recorded(f"balance?seller={site.id_of('debtor')}", "operator")["currencies"]
        self.assertEqual(recorded["owed"], DEBT)
        wait_for("the payment of the debt", lambda: balance(site, "debtor")["owed"] == 0)

        limit = {"role": "buyer", "currency": "KRW", "reason": "Checked"}
        operator.put(f"admin/users/{site.id_of('limited')}/exposure-limit", **limit)
        site.await_order("over-limit", {"state": "paid"})
        self.assertEqual(site.books("over-limit")[:2], ([TOTAL], []))

    def assert_reversed_batch_is_sent_again(self, site):
        (batch,) = batches(site, "reversed")
        self.assertEqual(batch["reversed"], batch["amount"])
        actions = f"admin/users/{site.id_of('reversed')}/balance/actions"
        site.user("operator").post(actions, action="release", reason="Checked")
        wait_for("the next batch", lambda: [each["status"] for each in batches(site, "reversed")] == ["paid", "paid"])

    def assert_frozen_rules_apply(self, site):
        """The site has turned tax, returns and zones off since these lots opened."""
        site.user("rival").put(f"orders/{lot('trader-untaxed-yet')}/checkout", address=ADDRESS)
        site.await_order("trader-untaxed-yet", {"tax": {"status": "calculated", "amount": KOREAN_TAX}})
        site.user("rival").put(f"orders/{lot('trader-zoned')}/checkout", address=JEJU_ADDRESS)
        site.await_order("trader-zoned", {"shipping_fee": SHIPPING_FEE + JEJU_SURCHARGE})
        site.act("trader", "trader-return-shipped", "accept_return")
        site.await_order("trader-return-shipped", {"state": "refunded"})
        self.assertEqual(site.books("trader-return-shipped")[:2], ([TOTAL], [TOTAL]))

    def assert_audience_is_notified(self, site, receiver):
        """The stored save and the stored device get the notice that the show is canceled."""
        pushed = len(receiver.pushed)
        site.user("host").post(f"shows/{site.manifest.shows['weekly']}/end")
        fan = site.user("fan")
        wait_for("the notice", lambda: "show_canceled" in [each["kind"] for each in fan.get("me/activity")["items"]])
        wait_for("its push message", lambda: len(receiver.pushed) > pushed)

    def assert_deadlines_passed(self, site):
        site.await_order("expiring", {"state": "canceled", "cancel_reason": "expired"})
        site.await_order("waiting-period", PAID_OUT)
        if site.fixture.predates("0.7.0"):
            self.assert_unshipped_delivery_awaits_the_buyer(site)
        site.await_order("trader-return-requested", {"withdrawal": {"stage": "lapsed"}})
        site.await_order("trader-return-received", {"state": "refunded", "withdrawal": {"stage": "accepted"}})
        self.assert_large_credit_awaits_approval(site)
        (chargeback,) = site.user("seller").get(f"orders/{lot('contested')}/chargebacks")["items"]
        self.assertEqual(chargeback["statement"], "The buyer signed for the parcel.")
        self.assertEqual(site.user("rated").get("me/seller-identity")["standing"], "suspended")
        (first,) = site.recorded("invoices", "trader")["items"]
        wait_for("the next invoice", lambda: len(site.user("trader").get("invoices")["items"]) > 1)
        numbers = {each["number"] for each in site.user("trader").get("invoices")["items"]}
        self.assertLessEqual({first["number"], first["number"].replace("-0001", "-0002")}, numbers)

    def assert_unshipped_delivery_awaits_the_buyer(self, site):
        """In those releases, a seller could declare a lot delivered without shipping it."""
        (stuck,) = site.user("held").get("balance")["stuck_orders"]
        self.assertEqual(stuck["auction"], lot("held-unconfirmed"))
        site.act("winner", "held-unconfirmed", "confirm_delivery")
        site.await_order("held-unconfirmed", PAID_OUT)

    def assert_large_credit_awaits_approval(self, site):
        operator, seller = site.user("operator"), site.id_of("waiting")
        (credit,) = operator.get(f"balance?seller={seller}")["pending_credits"]
        self.assertEqual(credit["amount"], LARGE_CREDIT)
        approval = {"action": "approve_credit", "credit": credit["id"], "reason": "Checked"}
        operator.post(f"admin/users/{seller}/balance/actions", **approval)
        wait_for("the credit", lambda: sum(each["amount"] for each in batches(site, "waiting")) > LARGE_CREDIT)

    def assert_batches_match_stripe(self, site):
        """No batch is sent twice, although the release had already requested one."""

        def totals():
            paid = [each for role in ("seller", *SELLERS) for each in batches(site, role) if each["status"] == "paid"]
            return sum(each["amount"] for each in paid), site.stripe.transferred()

        wait_for("the batches in flight", lambda: len(set(totals())) == 1)
        # The other findings are about jobs that have yet to run, such as the read of a new charge's fee.
        self.assertEqual([each for each in site.reconcile() if each["advice"] != "wait"], [])
