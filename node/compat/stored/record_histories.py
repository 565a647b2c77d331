"""Records the `histories` fixture: a node whose disk was rolled back, and its backups. `record.py` runs it."""

import dataclasses
import json
import shutil
import time
from pathlib import Path

from cluster import SECRET, SHARDS, wait_for

from stored.client import Client
from stored.exchange import Exchange
from stored.fixtures import Fixture, Manifest, pack
from stored.recorder import BackupKey, Recorder
from stored.scenario import TERMS

SETTINGS = {"cluster.shards": str(SHARDS), "cluster.secret": SECRET, "log.segment_bytes": str(256 << 10)}
READS = [Exchange("shard", f"/api/v1/auctions/forked{path}") for path in ("", "/events")]


class HistoriesRecorder(Recorder):
    def __init__(self, directory: Path, provider: dict[str, str]) -> None:
        super().__init__(directory, Manifest(1, dict(SETTINGS), ids={}, tokens={}, refresh_keys={}), provider)
        self.continuous = directory / "backups/continuous"
        self.manual = directory / "backups/manual"

    def record(self, out: Path) -> None:
        for location in (self.continuous, self.manual):
            location.mkdir(parents=True)
        key = BackupKey.generate()
        try:
            self.fork()
            self.admin("backup", "--all", "--to", self.manual.as_uri(), "--encrypt-to", key.recipient)
            manifest = dataclasses.replace(self.manifest, cluster_version=self.cluster_version())
        finally:
            self.cluster.kill()
        manifest = dataclasses.replace(manifest, stopped_at_s=int(time.time()), backup_identity=key.identity)
        Fixture(out / "histories", manifest, self.exchanges).save(self.directory)
        pack(self.directory / "backups", "*", out / "histories-backups.tar.xz")

    def fork(self) -> None:
        """Gives one auction a common first bid, and then another bid on each side of the rollback."""
        settings = {"backup.url": self.continuous.as_uri()}
        self.restart(settings)
        self.await_backup(self.continuous)
        users = {name: self.sign_in(name)[1] for name in ("seller", "common", "abandoned", "current")}
        users["seller"].post("auctions", id="forked", title="Forked", **TERMS)
        users["seller"].post("auctions/forked/start")
        users["common"].bid("forked", "common", {"amount": 1_000})
        self.cluster.kill()
        data = self.cluster.nodes[0].data
        disk_snapshot = shutil.copytree(data, self.directory / "disk-snapshot")

        self.restart(settings)
        self.add_history(users["abandoned"], 3_000)
        self.cluster.kill()
        shutil.rmtree(data)
        shutil.copytree(disk_snapshot, data)
        self.restart(settings)
        self.add_history(users["current"], 2_000)

    def add_history(self, bidder: Client, amount: int) -> None:
        def new_history() -> str | None:
            history: str | None = json.loads(self.admin("--json", "status"))["backup"]["cluster"]
            return None if history in self.manifest.histories else history

        history = wait_for("a new history", new_history)
        # The bid must be in a log segment, and not in the history's first snapshots.
        self.await_backup(self.continuous)
        bidder.bid("forked", "own", {"amount": amount})
        self.exchanges = [self.read(exchange) for exchange in READS]
        self.manifest.histories[history] = [dataclasses.asdict(exchange) for exchange in self.exchanges]
        self.await_backup(self.continuous)
