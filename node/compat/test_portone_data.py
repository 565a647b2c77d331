"""The build under test continues from a release's PortOne orders and bank files.

A failure here means that the build breaks existing installations. Fix the build: never record a fixture again.
"""

import base64

from stored import bank_files
from stored.commerce import PARTIAL_REFUND, TOTAL, lot
from stored.fixtures import Fixture, fixture_paths
from stored.marketplace import ADDITIONAL_FEE
from stored.scenario import BUY_NOW
from stored.site import LATER_S, MONTHS_LATER_S, SiteCase
from stored.testing import for_each
from stored.won import EXPORTED, SHOW_LOTS

PAID_OUT = {"state": "delivered", "payout": {"status": "paid"}}


def recorded_file(site, name):
    return (site.fixture.path.with_name("bank-files") / name).read_bytes()


def upload(site, path, name):
    return site.user("operator").post(path, content=base64.b64encode(recorded_file(site, name)).decode())


class ReleasedPortOne(SiteCase):
    @for_each(fixture_paths("portone"))
    def test_data_directory(self, path):
        with self.reopened(Fixture.load(path), self.assert_downloads_are_the_same) as (site, receiver):
            with site.running_at(LATER_S):
                self.assert_webhooks_arrived(site, receiver)
                self.assert_orders_continue(site)
                self.assert_exported_file_finishes(site)
                self.assert_next_file_has_only(site, "unexported")

            with site.running_at(MONTHS_LATER_S):
                self.assert_webhooks_arrived(site, receiver)
                self.assert_money_moved(site, "stray", TOTAL, [TOTAL])
                # Only now, because its stored job runs once a day.
                self.assert_chargeback_is_won(site)
                # The failed transfer still waits for staff.
                findings = [(each["kind"], each["seller"]) for each in site.reconcile()]
                self.assertEqual(findings, [("stuck", site.id_of("bounced"))])
                self.assert_consistent(site)

    @for_each(fixture_paths("portone"))
    def test_file_that_a_restore_has_lost_is_recovered(self, path):
        """The backup precedes the export, so only the recovery codes in the release's download know of the file."""
        with self.restored(Fixture.load(path), "portone-backup") as (site, _):
            operator, file = site.user("operator"), site.manifest.bank_files["waiting"]
            listing = operator.get("admin/bank-files")
            self.assertNotIn(file, [each["id"] for each in listing["items"]])
            upload(site, "admin/bank-restore/files", "default.csv")
            self.assert_exported_file_finishes(site)
            operator.post("admin/bank-restore/confirm", restored_ms=listing["restore"]["restored_ms"], last_file=file)
            self.assertEqual(operator.get("admin/bank-files")["waiting"], [])

    def assert_downloads_are_the_same(self, site):
        for name in bank_files.DOWNLOADS:
            current = bank_files.download(site.user("operator"), site.manifest.bank_files["waiting"], name)
            released = bank_files.contents(name, recorded_file(site, name))
            self.assertEqual(bank_files.contents(name, current), released, name)

    def assert_money_moved(self, site, name, amount, refunds):
        (charge,) = site.portone.charges(lot(name))
        self.assertEqual((charge["amount"], [each["amount"] for each in charge["refunds"]]), (amount, refunds), name)

    def assert_orders_continue(self, site):
        rival = site.user("rival")
        site.portone.submit_page(rival, site.open_page("rival"))
        site.act("rival", SHOW_LOTS[0], "pay", method="page")
        site.await_order(SHOW_LOTS[0], {"charge": {"status": "page_open"}})
        site.portone.submit_page(rival, rival.get(f"orders/{lot(SHOW_LOTS[0])}")["charge"]["url"], "kakao_pay")
        for name in ("kakao", "partly-refunded"):
            site.act("seller", name, "refund")

        for name, state, amount, refunds in (
            ("charging", "paid", TOTAL, []),
            ("refunding", "refunded", TOTAL, [TOTAL]),
            ("page-open", "paid", TOTAL, []),
            *((name, "paid", TOTAL + BUY_NOW + ADDITIONAL_FEE, []) for name in SHOW_LOTS),
            ("kakao", "refunded", TOTAL, [TOTAL]),
            ("partly-refunded", "refunded", TOTAL, [PARTIAL_REFUND, TOTAL - PARTIAL_REFUND]),
        ):
            site.await_order(name, {"state": state})
            self.assert_money_moved(site, name, amount, refunds)

    def assert_chargeback_is_won(self, site):
        (disputed,) = site.portone.charges(lot("chargeback-open"))
        site.portone.control("POST", "disputes", {"payment_id": disputed["payment_id"], "status": "won"})
        site.portone.deliver_webhooks(site.node.http)
        site.await_order("chargeback-open", {"chargeback": "won"})

    def assert_exported_file_finishes(self, site):
        path = f"admin/bank-files/{site.manifest.bank_files['waiting']}/import"
        for effect in ("paid", "unchanged"):
            report = upload(site, path, bank_files.RESULT)
            self.assertEqual([row["effect"] for row in report["rows"]], [effect] * len(EXPORTED))
            self.assertEqual(report["file"]["summary"]["status"], "settled")
        for payee in EXPORTED:
            site.await_order(f"{payee}-lot", PAID_OUT)
            self.assertEqual([each["status"] for each in site.user(payee).get("payouts")["items"]], ["paid"])

    def assert_next_file_has_only(self, site, payee):
        """The other sellers have been paid, or wait for staff after a failed transfer. A stored key exports nothing."""

        def export(key):
            headers = {"Idempotency-Key": key}
            return site.user("operator").send("POST", "/api/v1/admin/bank-files", {"currency": "KRW"}, headers).json()

        self.assertEqual(export("waiting")["summary"]["id"], site.manifest.bank_files["waiting"])
        self.assertEqual([each["seller"] for each in export("next")["transfers"]], [site.id_of(payee)])
