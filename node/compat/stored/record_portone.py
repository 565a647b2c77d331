"""Records the `portone` fixture, its bank files, and a backup that lacks the last of them. `record.py` runs it."""

from pathlib import Path

from stored import bank_files, portone, webhooks
from stored.fixtures import Manifest, pack
from stored.record_site import NEW_SITE_SETTINGS, SiteRecorder
from stored.recorder import QUIET_PERIOD_S
from stored.won import EXPORTED, WonScenario, result_file

# The hourly sweep is then due.
SWEEP_SKIP_S = 3_700


class PortOneRecorder(SiteRecorder):
    name = "portone"
    payments = portone.PROVIDER
    url_key = "payments.portone.url"

    def __init__(self, directory: Path, provider: dict[str, str]) -> None:
        settings = NEW_SITE_SETTINGS | portone.SETTINGS
        super().__init__(directory, Manifest(1, settings, ids={}, tokens={}, refresh_keys={}), provider)

    def is_accepted(self, event: webhooks.Event) -> bool:
        """The other fixtures have pending events of auctions and orders."""
        return not event["type"].startswith("payout.")

    def run_scenario(self, out: Path) -> None:
        self.start_new_site()
        scenario = WonScenario(self, self.operator)
        scenario.set_up_site()
        scenario.set_up_payments()
        scenario.pay_late()
        self.restore_to_one_moment()
        self.reopen(skip_s=SWEEP_SKIP_S)
        self.await_job("processor.find_stray_charges")

        scenario.run_show()
        scenario.sell_orders()
        scenario.settle_bank_files()
        self.reopen({"log.erase_within_hours": "24"})
        self.await_scrub()
        self.reopen()
        for payee in EXPORTED:
            scenario.earn(payee)
        self.export_after_backup(scenario, out / "bank-files")
        scenario.earn("unexported")
        self.receiver.wait_until_quiet(QUIET_PERIOD_S)
        self.proxy.is_down = True
        scenario.interrupt_orders()
        self.exchanges = scenario.exchanges

    def restore_to_one_moment(self) -> None:
        """That leaves the job `sales.verify_cut`, and blocks bank files until staff have confirmed it."""
        self.rewind()
        self.await_job("sales.verify_cut")
        restore = self.operator.get("admin/bank-files")["restore"]
        self.operator.post("admin/bank-restore/confirm", restored_ms=restore["restored_ms"])

    def export_after_backup(self, scenario: WonScenario, files: Path) -> None:
        backup = self.directory / "backup"
        backup.mkdir()
        self.admin("backup", "--all", "--to", backup.as_uri(), "--encrypt-to", self.key.recipient)
        file = scenario.export("waiting")
        files.mkdir()
        for name in bank_files.DOWNLOADS:
            (files / name).write_bytes(bank_files.download(self.operator, file["summary"]["id"], name))
        result = result_file(file["transfers"], failed=set())
        (files / bank_files.RESULT).write_bytes(result)
        scenario.read_bank_files(result)

    def save_backups(self, out: Path) -> None:
        pack(self.directory / "backup", "*", out / "portone-backup.tar.xz")
