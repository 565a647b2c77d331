"""The build under test continues from a release's card orders, pending jobs and continuous backup.

A failure here means that the build breaks existing installations. Fix the build: never record a fixture again.
"""

import dataclasses
import json
import re
import shutil
import time

from cluster import request, wait_for
from stored import conversion, stripe, webhooks
from stored.balances import CREDIT, EXTERNAL_REFUND
from stored.client import Client
from stored.commerce import (
    ADOPTED,
    COMMISSION_BPS,
    INTERRUPTED,
    ON_HOLD,
    PARTIAL_REFUND,
    PREFIX,
    TOTAL,
    await_order,
    lot,
    seller_of,
)
from stored.exchange import Exchange, check
from stored.fixtures import RELEASED, Fixture, fixture_paths, unpack
from stored.marketplace import ADDRESS, RUNNER_UP_BID
from stored.record_store import Job, RecordStore
from stored.scenario import BUY_NOW
from stored.testing import StoredDataCase, for_each

# Times after the end of the recording. At the first, the rescheduled jobs are still waiting. At the second, they are
# due, and so are the retries and polls. At the third, every deadline and retention period has passed.
SOON_S, LATER_S, MONTHS_LATER_S = 60, 1_200, 200 * 86_400
BACKOFF_S = 120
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


def after_restore(exchange: Exchange) -> Exchange:
    """A restore makes a cluster of the newest version, which offers actions that the release did not."""
    # From version 8, a seller can settle a complaint.
    if (exchange.path, exchange.user) == (f"/api/v1/orders/{lot('disputed')}", f"{PREFIX}-seller"):
        return dataclasses.replace(exchange, value=exchange.value | {"available_actions": ["refund", "offer_refund"]})
    # From version 7, a buyer who paid and received nothing can rate the seller.
    undelivered = [f"/api/v1/orders/{lot(name)}/after-sale" for name in ("refunded", "refunding", "chargeback-lost")]
    if exchange.path in undelivered and exchange.user == f"{PREFIX}-winner":
        return dataclasses.replace(exchange, value=exchange.value | {"can_rate": True})
    return exchange


class Site:
    """A node with a fixture's data, and the users and the Stripe stand-in that belong to it."""

    def __init__(self, fixture, cluster):
        self.manifest = fixture.manifest
        self.cluster = cluster
        (self.node,) = cluster.nodes
        self.stripe = stripe.Controls(stripe.URL)
        self.jobs = [Job(**fields) for fields in self.manifest.jobs]
        self.succeeded_types = set()

    def set_clock(self, downtime_s):
        self.cluster.clock_offset_s = self.manifest.stopped_at_s + downtime_s - int(time.time())

    def user(self, role):
        return Client(self.node.http, self.manifest.tokens[role if role == "operator" else f"{PREFIX}-{role}"])

    def act(self, role, name, action, **fields):
        return self.user(role).post(f"orders/{lot(name)}/actions", action=action, **fields)

    def await_order(self, name, expected):
        return await_order(self.user(seller_of(name)), name, expected)

    def books(self, name):
        """Returns the amounts of a lot's charges, and of their refunds and transfers."""
        charges = self.stripe.charges(lot(name))
        moved = ([each["amount"] for charge in charges for each in charge[kind]] for kind in ("refunds", "transfers"))
        return [charge["amount"] for charge in charges], *moved

    def unfinished_jobs(self, jobs):
        """Maps the unfinished ones to their stored state. A job that has succeeded is deleted, or sleeps."""
        store = RecordStore(self.node)
        partitions = {(job.shard, job.partition) for job in jobs}
        stored = {(job.partition, job.name): job for key in partitions for job in store.jobs(*key)}
        pairs = ((job, stored.get((job.partition, job.name))) for job in jobs)
        return {old: new for old, new in pairs if new and (new.failures or new.due_ms <= old.due_ms)}

    def await_due_jobs(self):
        due = {job: job for job in self.jobs if job.due_ms <= self.cluster.now_s() * 1000}

        def have_succeeded():
            # Each partition costs a process, so finished ones are not read again.
            nonlocal due
            due = self.unfinished_jobs(due)
            return not due

        try:
            wait_for("the stored jobs to succeed", have_succeeded)
        except TimeoutError as error:
            error.add_note("\n".join(map(str, due.values())))
            raise
        self.note_succeeded_types()

    def note_succeeded_types(self):
        metrics = request(f"{self.node.http}/metrics").body.decode()
        for labels in re.findall(r'^rushroom_commerce_jobs_total\{(.*outcome="done".*)\}', metrics, re.MULTILINE):
            self.succeeded_types.add(re.search(r'type="([^"]+)"', labels)[1])


class CommerceCase(StoredDataCase):
    def stand_in(self, fixture):
        return stripe.StandIn(self.scratch(), [stripe.Call(**fields) for fields in fixture.manifest.stripe_calls])

    def continuous_backup(self, fixture):
        """Returns the backup's directory, and the arguments that name its key."""
        directory, identity = self.scratch(), self.scratch() / "backup.key"
        unpack(fixture.path.with_name("continuous-backup.tar.xz"), directory)
        identity.write_text(fixture.manifest.backup_identity)
        return directory, ("--identity", identity)


class ReleasedCommerce(CommerceCase):
    @for_each(fixture_paths("commerce"))
    def test_data_directory(self, path):
        self.reopen(Fixture.load(path))

    def test_data_directory_at_version_7(self):
        """The orders, ledgers and jobs of version 6 continue in the same way after the upgrade."""
        self.reopen(Fixture.load(RELEASED / "0.3.0/data/commerce"), upgrade_to=7)

    @for_each(fixture_paths("commerce"))
    def test_conversion_with_crashes(self, path):
        fixture = Fixture.load(path)
        site = Site(fixture, fixture.cluster(self.scratch()))
        with webhooks.Receiver():
            # Stripe is still down, so no order changes.
            site.set_clock(SOON_S)
            conversion.convert_with_crashes(site.cluster, self.scratch())
            with site.cluster:
                # The upgrade is audited.
                stored = [each for each in fixture.exchanges if each.source == "shard" and "/audit" not in each.path]
                site.await_order("disputed", {"available_actions": ["refund", "offer_refund"]})
                stored = list(map(after_restore, stored))
                self.assertEqual(check(stored, site.node.http, site.manifest.tokens), [])

            site.set_clock(LATER_S)
            with self.stand_in(fixture) as stand_in:
                stand_in.set_clock(site.cluster.clock_offset_s)
                self.pay_on_open_page(fixture, site)
                with site.cluster:
                    site.await_due_jobs()
                    self.assert_interrupted_orders_finish(site)
                    self.assert_orders_continue(site)

    @for_each(fixture_paths("commerce"))
    def test_continuous_backup(self, path):
        self.restore(Fixture.load(path))

    def reopen(self, fixture, upgrade_to=None):
        site = Site(fixture, fixture.cluster(self.scratch()))
        self.succeeds("wal", "verify", site.node.data)
        with webhooks.Receiver() as receiver:
            # Stripe is still down, so no order changes.
            site.set_clock(SOON_S)
            with site.cluster:
                self.assertEqual(check(fixture.exchanges, site.node.http, site.manifest.tokens), [])
                if upgrade_to:
                    self.succeeds("admin", "--node", site.node.grpc, "cluster", "upgrade", "--to", str(upgrade_to))
                site.note_succeeded_types()

            site.set_clock(LATER_S)
            with self.stand_in(fixture) as stand_in:
                stand_in.set_clock(site.cluster.clock_offset_s)
                self.pay_on_open_page(fixture, site)
                with site.cluster:
                    site.await_due_jobs()
                    self.assert_webhooks_arrived(site, receiver)
                    self.assert_interrupted_orders_finish(site)
                    self.assert_orders_continue(site)
                    self.assert_show_continues(site)
                    if site.manifest.has_version(7):
                        self.assert_balances_continue(site)
                        self.assert_queued_mail_is_sent(site)

                site.set_clock(MONTHS_LATER_S)
                stand_in.set_clock(site.cluster.clock_offset_s)
                with site.cluster:
                    site.await_due_jobs()
                    self.assert_deadlines_passed(site)
                    # Only now, because its stored job runs once a day.
                    self.assert_dispute_continues(site)
                    if upgrade_to or site.manifest.has_version(7):
                        self.assert_ledgers_match_stripe(site)
        self.assertEqual({job.type for job in site.jobs} - site.succeeded_types, set())

    def restore(self, fixture):
        backup, key = self.continuous_backup(fixture)
        site = Site(fixture, fixture.empty_cluster(self.scratch(), 1))
        # The secret is not in a backup. Without it, the recorded tokens would be invalid.
        site.node.data.mkdir(parents=True)
        shutil.copy(fixture.cluster(self.scratch()).nodes[0].data / "secret", site.node.data)
        site.set_clock(LATER_S)
        self.cli_clock_offset_s = site.cluster.clock_offset_s
        self.succeeds("admin", "backup", "verify", backup.as_uri(), *key)
        with webhooks.Receiver() as receiver, self.stand_in(fixture) as stand_in, site.cluster:
            stand_in.set_clock(site.cluster.clock_offset_s)
            source = ("--from", backup.as_uri(), *key)
            report = json.loads(self.succeeds("admin", "--node", site.node.grpc, "--json", "restore", "--all", *source))
            self.assertEqual((report["consistent"], report["check"]["violations"]), (True, []))
            # Jobs fail while the shards are offline. The restart skips their backoff.
            site.cluster.kill()
            site.set_clock(LATER_S + BACKOFF_S)
            site.cluster.start()
            site.await_due_jobs()
            unchanged = [each for each in fixture.exchanges if not changes_in_restore(each)]
            self.assertEqual(check(list(map(after_restore, unchanged)), site.node.http, site.manifest.tokens), [])
            self.assert_webhooks_arrived(site, receiver)
            self.assert_interrupted_orders_finish(site)

    def pay_on_open_page(self, fixture, site):
        """The node gets no event about this payment. Its stored job must find it."""
        request = (f"/api/v1/orders/{lot('page-open')}", f"{PREFIX}-declined")
        order = next(each.value for each in fixture.exchanges if (each.path, each.user) == request)
        site.stripe.submit_page(order["charge"]["url"])

    def assert_webhooks_arrived(self, site, receiver):
        pending = site.manifest.undelivered
        wait_for("webhooks", lambda: pending.keys() <= {delivery.id for delivery in receiver.received})
        # The jobs cause new events too.
        deliveries = [delivery for delivery in receiver.received if delivery.id in pending]
        self.assertEqual(webhooks.differences(pending, deliveries, site.cluster.now_s()), [])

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
        self.assertEqual(recorded + lost["amount"] - lost["fee"], site.stripe.balance())
        findings, cursor = [], ""
        while cursor is not None:
            page = operator.get(f"admin/payments/reconciliation?cursor={cursor}")
            findings += page["differences"] + page["in_flight"]
            cursor = page["next"]
        # The fixture's earlier orders were paid through the `fake` provider, so Stripe has no charge for them.
        findings = [each for each in findings if not (each["charge"] or "").startswith("fake-")]
        self.assertEqual([each["charge"] for each in findings], [lost["payment_intent"]], findings)


class GuardDetectsLoss(CommerceCase):
    """Each check fails when something is taken away from a copy of the fixtures."""

    def setUp(self):
        self.fixture = Fixture.load(fixture_paths("commerce")[0])

    def test_backup_without_its_key(self):
        backup, _ = self.continuous_backup(self.fixture)
        self.fails("backup_key", "admin", "backup", "verify", backup.as_uri())

    def test_corrupt_log_segment(self):
        backup, key = self.continuous_backup(self.fixture)
        segment = max(backup.rglob("*.seg"), key=lambda path: path.stat().st_size)
        content = bytearray(segment.read_bytes())
        self.assertIn(b"rushroom-log-segment/1", content)
        content[-1] ^= 1
        segment.write_bytes(content)
        self.fails("CORRUPT", "admin", "backup", "verify", backup.as_uri(), *key)
