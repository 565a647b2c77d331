"""What the recorders of the single nodes with a payment provider share: `commerce`, `earnings` and `portone`."""

import dataclasses
import tempfile
import time
from datetime import UTC, datetime
from pathlib import Path

from cluster import SECRET, SHARDS, request, run, wait_for

from stored import conversion, webhooks
from stored.client import Client
from stored.fixtures import Fixture, Manifest
from stored.record_kinds import JOB_DELAY_S, Declared, Inventory
from stored.recorder import QUIET_PERIOD_S, BackupKey, Recorder
from stored.stand_in import Provider, RecordingProxy, StandIn

# `admin restore` exits with this if it has restored every shard, and leaves something to the operator.
NEEDS_OPERATOR = 5
MAIL_SETTINGS = {"mail.directory": "mail", "mail.from": "orders@example.test", "mail.delay_s": str(JOB_DELAY_S)}
NEW_SITE_SETTINGS = {
    "cluster.shards": str(SHARDS),
    "cluster.secret": SECRET,
    "admin.http": "true",
    "auth.session_days": "3650",
    "webhooks.endpoints": webhooks.ENDPOINT,
    # A delivery is paid out at once, less the reserve.
    "payments.availability_days": "0",
    "payments.batch_hours": "0",
}


class SiteRecorder(Recorder):
    """A subclass names its fixture and its payment provider, and implements `run_scenario` and `save_backups`."""

    name: str
    payments: Provider
    # The setting that has the provider's URL.
    url_key: str

    def __init__(self, directory: Path, manifest: Manifest, provider: dict[str, str]) -> None:
        # Scrubbing erased data would purge the log, from which `Inventory` reads the finished jobs.
        provider = provider | {"log.erase_within_hours": "0", "auth.oidc_scopes": "openid profile email"}
        self.key = BackupKey.generate()
        super().__init__(directory, dataclasses.replace(manifest, backup_identity=self.key.identity), provider)
        directory.mkdir(exist_ok=True)
        self.inventory = Inventory(self.cluster.nodes[0])
        self.stand_in = StandIn(self.payments, directory, [])
        self.proxy = RecordingProxy(self.stand_in)
        self.receiver = webhooks.Receiver(self.is_accepted)
        self.backup: Path | None = None

    @property
    def operator(self) -> Client:
        return Client(self.url, self.manifest.tokens["operator"])

    def run_scenario(self, out: Path) -> None:
        """Leaves the node running, and the reads to record in `exchanges`."""
        raise NotImplementedError

    def save_backups(self, out: Path) -> None:
        """Packs the fixture's backups, once the node has been killed."""
        raise NotImplementedError

    def is_accepted(self, event: webhooks.Event) -> bool:
        """The other events stay pending."""
        # The rescheduled job `auction.closed` would replace a pending event with one that has a later `timestamp`.
        return bool(event["type"] == "auction.closed")

    def record(self, out: Path, declared: Declared) -> Declared:
        """Returns the record kinds and the job types that the fixture has."""
        with self.receiver, self.stand_in, self.proxy:
            try:
                self.run_scenario(out)
                self.read_values()
                self.inventory.reschedule_finished_jobs(self.now_s())
                kinds, jobs = self.inventory.stored_kinds(declared.record_kinds), self.inventory.pending_jobs()
                cluster_version = self.cluster_version()
                if self.backup:
                    self.await_backup(self.backup)
            finally:
                self.cluster.kill()
        conversion.require_trees(self.cluster)
        refused = {sent.id: sent.event for sent in self.receiver.received if not self.is_accepted(sent.event)}
        manifest = dataclasses.replace(
            self.manifest,
            stopped_at_s=int(self.now_s()),
            undelivered=self.manifest.undelivered | refused,
            cluster_version=cluster_version,
            jobs=[dataclasses.asdict(job) for job in jobs],
        )
        manifest.provider_calls().extend(dataclasses.asdict(call) for call in self.proxy.calls)
        Fixture(out / self.name, manifest, self.exchanges).save(self.directory)
        self.save_backups(out)
        return Declared(kinds, {job.type for job in jobs})

    def reopen(self, settings: dict[str, str] | None = None, skip_s: int = 0) -> None:
        """Restarts the node behind the proxy. `skip_s` advances its clock and the stand-in's."""
        self.cluster.kill()
        self.inventory.scan()
        self.stand_in.set_clock(self.cluster.clock_offset_s + skip_s)
        self.restart({self.url_key: self.payments.proxy_url} | (settings or {}), self.stand_in.clock_offset_s)

    def start_new_site(self) -> None:
        self.reopen()
        self.manifest.settings["auth.operators"], _ = self.sign_in("operator")
        self.reopen()
        self.sign_in("operator")

    def await_job(self, job_type: str) -> None:
        """Waits until a job of this type has run since the node's start, and for what it has scheduled."""
        runs = f'rushroom_commerce_jobs_total{{type="{job_type}"'
        wait_for(job_type, lambda: runs in request(f"{self.url}/metrics").body.decode())
        time.sleep(QUIET_PERIOD_S)
        self.inventory.scan()

    def continuous_backup_settings(self) -> dict[str, str]:
        self.backup = self.directory / "continuous"
        self.backup.mkdir()
        return {"backup.url": self.backup.as_uri(), "backup.recipients": self.key.recipient}

    def rewind(self) -> None:
        """Takes two backups, and restores the first."""
        backups = Path(tempfile.mkdtemp(dir=self.directory))
        self.admin("backup", "--to", backups.as_uri(), "--all")
        time.sleep(1)
        at = datetime.fromtimestamp(self.now_s(), UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        time.sleep(1)
        self.admin("backup", "--to", backups.as_uri(), "--all")
        self.inventory.scan()
        admin = ("admin", "--node", self.cluster.nodes[0].grpc, "--who", "recorder")
        restore = ("restore", "--from", backups.as_uri(), "--all", "--at", at, "--force", "rewind")
        result = run(*admin, *restore, clock_offset_s=self.cluster.clock_offset_s)
        if result.returncode not in (0, NEEDS_OPERATOR):
            raise RuntimeError(f"the restore exited with {result.returncode}: {result.stdout}{result.stderr}")
        self.inventory.scan()
