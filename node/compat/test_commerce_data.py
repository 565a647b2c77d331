"""The build under test continues from a release's card orders, pending jobs and continuous backup.

A failure here means that the build breaks existing installations. Fix the build: never record a fixture again.
"""

from cluster import wait_for
from stored import conversion, upgrade, webhooks
from stored.commerce import COMMISSION_BPS, INTERRUPTED, PARTIAL_REFUND, PREFIX, TOTAL, lot
from stored.exchange import Exchange, check
from stored.fixtures import Fixture, fixture_paths
from stored.inherited import ADOPTED, CREDIT, EXTERNAL_REFUND, ON_HOLD
from stored.marketplace import ADDRESS, RUNNER_UP_BID
from stored.scenario import BUY_NOW
from stored.site import LATER_S, MONTHS_LATER_S, SOON_S, Site, SiteCase
from stored.testing import for_each

PAYOUT = TOTAL - BUY_NOW * COMMISSION_BPS // 10_000
PAID_OUT = {"state": "delivered", "payout": {"status": "paid"}}
# A restore needs Stripe, so the interrupted orders finish during it, which changes the totals. It is audited too.
CHANGING = (
    *map(lot, INTERRUPTED),
    *("/ledger", "/sales", "/parcels", "/purchases", "/bidding", "/reputation", "/audit"),
)


def changes_in_restore(exchange: Exchange) -> bool:
    own_totals = ("/balance", "/statement") if exchange.user == f"{PREFIX}-seller" else ()
    return any(part in exchange.path for part in CHANGING + own_totals)


class ReleasedCommerce(SiteCase):
    @for_each(fixture_paths("commerce"))
    def test_data_directory(self, path):
        with self.reopened(Fixture.load(path)) as (site, receiver):
            site.stripe.submit_page(site.open_page("declined"))
            with site.running_at(LATER_S):
                self.assert_webhooks_arrived(site, receiver)
                self.assert_interrupted_orders_finish(site)
                self.assert_orders_continue(site)
                self.assert_show_continues(site)
                if site.manifest.has_version(7):
                    self.assert_balances_continue(site)
                    self.assert_queued_mail_is_sent(site)

            with site.running_at(MONTHS_LATER_S):
                self.assert_webhooks_arrived(site, receiver)
                self.assert_deadlines_passed(site)
                # Only now, because its stored job runs once a day.
                self.assert_dispute_continues(site)
                self.assert_ledgers_match_stripe(site)

    @for_each(conversion.unconverted(fixture_paths("commerce")))
    def test_conversion_with_crashes(self, path):
        self.continue_after(path, conversion.convert_with_crashes)

    @for_each(conversion.unconverted(fixture_paths("commerce")))
    def test_migration_with_crashes(self, path):
        self.continue_after(path, conversion.migrate_with_crashes)

    @for_each(fixture_paths("commerce"))
    def test_continuous_backup(self, path):
        fixture = Fixture.load(path)
        with self.restored(fixture, "continuous-backup") as (site, receiver):
            unchanged = [each for each in upgrade.expected(fixture) if not changes_in_restore(each)]
            unchanged = [upgrade.with_reserve(each, days=37) for each in unchanged]
            self.assertEqual(check(unchanged, site.node.http, site.manifest.tokens), [])
            self.assert_webhooks_arrived(site, receiver)
            self.assert_interrupted_orders_finish(site)

    def continue_after(self, path, upgrade_with_crashes):
        fixture = Fixture.load(path)
        site = Site(fixture, fixture.cluster(self.scratch()))
        with webhooks.Receiver():
            # Stripe is still down, so no order changes.
            site.set_clock(SOON_S)
            upgrade_with_crashes(site.cluster, self.scratch())
            with site.cluster:
                self.assertEqual(check(upgrade.expected(fixture), site.node.http, site.manifest.tokens), [])
            with self.provider_up(site):
                site.stripe.submit_page(site.open_page("declined"))
                with site.running_at(LATER_S):
                    self.assert_interrupted_orders_finish(site)
                    self.assert_orders_continue(site)

    def assert_interrupted_orders_finish(self, site):
        """Each movement of money happens once, although the release had already requested it."""
        for name, expected, books in (
            ("charging", {"state": "paid"}, ([TOTAL], [], [])),
            ("paying-out", PAID_OUT, ([TOTAL], [], [PAYOUT])),
            ("refunding", {"state": "refunded"}, ([TOTAL], [TOTAL], [])),
            ("paid-out", PAID_OUT, ([TOTAL], [], [PAYOUT])),
            ("refunded", {"state": "refunded"}, ([TOTAL], [TOTAL], [])),
            (ON_HOLD, {"state": "awaiting_payment"}, ([TOTAL], [], [])),
        ):
            site.await_order(name, expected)
            self.assertEqual(site.books(name), books, name)

    def assert_orders_continue(self, site):
        site.user("rival").put(f"orders/{lot('new')}/checkout", address=ADDRESS)
        for name, buyer in (("new", "rival"), ("declined", "declined"), ("challenged", "challenged")):
            site.stripe.submit_page(site.act(buyer, name, "pay", method="page")["charge"]["url"])
            site.stripe.send_payment_event(lot(name), "payment_intent.succeeded", site.node.http, site.cluster.now_s())
        site.stripe.set_chargeback(lot("chargeback-open"), "won", site.node.http, site.cluster.now_s())
        link = site.user("new-seller").post("me/payout-account/onboarding", country="KR", return_path="/studio")
        site.stripe.submit_page(link["url"])
        self.assertEqual(site.user("new-seller").get("me/payout-account"), {"status": "ready"})

        buyers = {"new": "rival", "declined": "declined", "page-open": "declined", "challenged": "challenged"}
        paid = [*buyers, "paid", "charging", "chargeback-open", "chargeback-won", "show-sold", ADOPTED]
        for name in paid:
            site.await_order(name, {"state": "paid"})
            site.act("seller", name, "ship", carrier="Post")
        for name in (*paid, "shipped"):
            site.act(buyers.get(name, "winner"), name, "confirm_delivery")
        for name in (*paid, "shipped", "needs-account"):
            site.await_order(name, PAID_OUT)
            self.assertEqual(site.books(name), ([TOTAL], [], [PAYOUT]), name)

        site.act("seller", "partly-refunded", "refund")
        site.await_order("partly-refunded", {"state": "refunded"})
        charged, refunded, paid_out = site.books("partly-refunded")
        self.assertEqual((charged, sorted(refunded), paid_out), ([TOTAL], [PARTIAL_REFUND, TOTAL - PARTIAL_REFUND], []))

    def assert_show_continues(self, site):
        """The stored pre-bid takes effect, and the stored card pays for a new win."""
        seller, show = site.user("seller"), f"shows/{site.manifest.shows[PREFIX]}"
        seller.post(f"{show}/next", after=lot("show-sold"))
        site.user("winner").bid(lot("show-next"), "buy", {"amount": BUY_NOW})
        wait_for("the close", lambda: seller.get(f"auctions/{lot('show-next')}")["phase"] == "closed")
        site.await_order("show-next", {"state": "paid"})
        seller.post(f"{show}/next", after=lot("show-next"))
        verdict = site.user("rival").bid(lot("show-waiting"), "below", {"amount": RUNNER_UP_BID - 500})
        self.assertEqual(verdict["leader"], site.manifest.ids[f"{PREFIX}-winner"])

    def assert_balances_continue(self, site):
        """A held credit is paid once it is released, and a repeated report of a refund changes nothing."""
        operator = site.user("operator")
        seller = site.user("held-seller")
        self.assertEqual(seller.get("balance")["block"], "held")
        actions = f"admin/users/{site.manifest.ids[f'{PREFIX}-held-seller']}/balance/actions"
        operator.post(actions, action="release", reason="Checked")
        self.assertEqual(wait_for("the credit", site.stripe.balance_transfers), [CREDIT])

        operator.post(f"admin/orders/{lot('external')}/mark-refunded", **EXTERNAL_REFUND)
        self.assertEqual(operator.get(f"orders/{lot('external')}")["refunded"], EXTERNAL_REFUND["amount"])

    def assert_queued_mail_is_sent(self, site):
        sent = [path.read_text() for path in (site.node.directory / "mail").glob("*.json")]
        self.assertEqual(sum(f"{PREFIX}-regular@example.test" in mail for mail in sent), 1, sent)

    def assert_deadlines_passed(self, site):
        """What the jobs with a distant due time must do."""
        site.await_order("expiring", {"state": "canceled", "cancel_reason": "expired"})
        site.await_order("payout-scheduled", PAID_OUT)
        self.assertEqual(site.books("payout-scheduled"), ([TOTAL], [], [PAYOUT]))
        self.assertNotIn("address", site.user("winner").get(f"orders/{lot('paid-out')}"))
        self.assertEqual(site.user("winner").get(f"orders/{lot('paid')}/messages")["items"], [])
        self.assertEqual(site.user("declined").get("me/bidding")["strikes"], [])

    def assert_dispute_continues(self, site):
        queue = site.user("operator").get("admin/disputes")["items"]
        self.assertEqual([each["lot"]["auction"] for each in queue], [lot("disputed")])
        site.act("operator", "disputed", "resolve_dispute", refund=True)
        site.await_order("disputed", {"state": "refunded"})
        self.assertEqual(site.books("disputed"), ([TOTAL], [TOTAL], []))

    def assert_ledgers_match_stripe(self, site: Site) -> None:
        """The migrated ledgers have Stripe's balance, with the fees and chargebacks that the release did not record."""
        operator = site.user("operator")

        def provider_balance(role: str) -> int:
            (ledger,) = operator.get(f"ledger?seller={site.manifest.ids[f'{PREFIX}-{role}']}")["balances"]
            accounts = {each["account"]: each["amount"] for each in ledger["accounts"]}
            self.assertEqual(sum(accounts.values()), 0, accounts)
            return accounts["provider_balance"]

        # A restore has left this charge without an order.
        (lost,) = site.stripe.charges(lot(ON_HOLD))
        recorded = provider_balance("seller") + provider_balance("new-seller")
        if site.manifest.has_version(7):
            recorded += provider_balance("held-seller")
        if site.manifest.has_version(8):
            recorded += provider_balance("overdrawn")
        self.assertEqual(recorded + lost["amount"] - lost["fee"], site.stripe.balance())
        # The fixture's earlier orders were paid through the `fake` provider, so Stripe has no charge for them.
        findings = [each for each in site.reconcile() if not (each["charge"] or "").startswith("fake-")]
        expected = [("unrecorded_charge", lost["payment_intent"])]
        if site.manifest.has_version(8):
            expected.append(("negative_balance", None))
        self.assertEqual([(each["kind"], each["charge"]) for each in findings], expected, findings)


class GuardDetectsLoss(SiteCase):
    """Each check fails when something is taken away from a copy of the fixtures."""

    def setUp(self):
        self.fixture = Fixture.load(fixture_paths("commerce")[0])

    def test_backup_without_its_key(self):
        backup, _ = self.encrypted_backup(self.fixture, "continuous-backup")
        self.fails("backup_key", "admin", "backup", "verify", backup.as_uri())

    def test_corrupt_log_segment(self):
        backup, key = self.encrypted_backup(self.fixture, "continuous-backup")
        segment = max(backup.rglob("*.seg"), key=lambda path: path.stat().st_size)
        content = bytearray(segment.read_bytes())
        self.assertIn(b"rushroom-log-segment/1", content)
        content[-1] ^= 1
        segment.write_bytes(content)
        self.fails("CORRUPT", "admin", "backup", "verify", backup.as_uri(), *key)

    def test_missing_block_of_a_checkpoint(self):
        fixture = Fixture.load(fixture_paths("earnings")[0])
        backup, key = self.encrypted_backup(fixture, "earnings-backup")
        max(backup.glob("blocks/*/shard-*/*/*"), key=lambda path: path.stat().st_size).unlink()
        self.fails("backup_damaged", "admin", "backup", "verify", backup.as_uri(), *key)
