"""The build under test tells a release's backup histories apart, and restores and continues the right one.

A failure here means that the build breaks existing installations. Fix the build: never record a fixture again.
"""

import json

from cluster import request, wait_for
from stored import conversion
from stored.client import Client
from stored.exchange import check
from stored.fixtures import Fixture, fixture_paths, unpack
from stored.testing import StoredDataCase, for_each


class ReleasedHistories(StoredDataCase):
    def load(self, path):
        self.fixture = Fixture.load(path)
        self.tokens = self.fixture.manifest.tokens
        self.cli_clock_offset_s = self.fixture.clock_offset_s()
        backups = self.scratch()
        unpack(path.with_name("histories-backups.tar.xz"), backups)
        self.continuous = backups / "continuous"
        self.manual = backups / "manual"
        self.released_manifests = set(self.continuous.rglob("manifest.json"))

    def new_node(self):
        cluster = self.fixture.empty_cluster(self.scratch(), 1)
        cluster.clock_offset_s = self.cli_clock_offset_s
        return cluster

    def restore_command(self, cluster, location):
        # `test_commerce_data.py` sits through the watch for a running source.
        source = ("--from", location.as_uri(), "--allow-running-source", "test")
        return ("admin", "--node", cluster.nodes[0].grpc, "restore", "--all", *source)

    def assert_format(self, location, expected):
        formats = {json.loads(path.read_bytes())["format"] for path in location.rglob("manifest.json")}
        self.assertEqual(formats, {expected})

    @for_each(fixture_paths("histories"))
    def test_each_history_restores_its_own_bids(self, path):
        self.load(path)
        has_checkpoints = self.fixture.manifest.has_version(8)
        self.assert_format(self.continuous, "rushroom-backup/5" if has_checkpoints else "rushroom-backup/3")
        self.succeeds("admin", "backup", "verify", self.continuous.as_uri())
        histories = self.fixture.manifest.histories
        for restored in histories:
            with self.new_node() as cluster:
                restore = self.restore_command(cluster, self.continuous)
                self.fails("backup_ambiguous", *restore)
                self.succeeds(*restore, "--history", restored)
                for history in histories:
                    reads = self.fixture.manifest.history_reads(history)
                    differences = check(reads, cluster.nodes[0].http, self.tokens)
                    self.assertEqual(not differences, history == restored, differences)

    @for_each(fixture_paths("histories"))
    def test_node_continues_its_history(self, path):
        """The restore replays this build's log segments onto the release's."""
        self.continue_history(path, with_checkpoints=False)

    @for_each(fixture_paths("histories"))
    def test_checkpoints_follow_the_releases_snapshots(self, path):
        self.continue_history(path, with_checkpoints=True)

    def await_checkpoints(self, source):
        def shards_with_checkpoint():
            manifests = set(self.continuous.rglob("manifest.json")) - self.released_manifests
            return {path.parents[1].name for path in manifests if b"rushroom-backup/5" in path.read_bytes()}

        wait_for("the checkpoints", lambda: len(shards_with_checkpoint()) == conversion.shard_count(source))

    def assert_paused_until_resumed(self, node):
        """From cluster version 8, the release has paused itself on finding the rollback."""

        def reports_pause(value):
            return f"rushroom_cluster_paused {value}" in request(f"{node.http}/metrics").body.decode().splitlines()

        wait_for("the stored pause", lambda: reports_pause(1))
        self.succeeds("admin", "--node", node.grpc, "cluster", "resume", "--force", "test")
        wait_for("the end of the pause", lambda: reports_pause(0))

    def continue_history(self, path, with_checkpoints):
        self.load(path)
        *_, current = self.fixture.manifest.histories
        source = self.fixture.cluster(self.scratch())
        source.settings["backup.url"] = self.continuous.as_uri()
        if with_checkpoints:
            source.settings["backup.snapshot_interval_s"] = "2"
        (node,) = source.nodes

        def backup_status():
            return json.loads(self.succeeds("admin", "--node", node.grpc, "--json", "status"))["backup"]

        with source:
            self.assertEqual(check(self.fixture.exchanges, node.http, self.tokens), [])
            if self.fixture.manifest.has_version(8):
                self.assert_paused_until_resumed(node)
            if with_checkpoints:
                self.await_checkpoints(source)
            Client(node.http, self.tokens["common"]).bid("forked", "later", {"amount": 5_000})
            expected = [exchange.send(node.http, self.tokens) for exchange in self.fixture.exchanges]
            now_ms = source.now_s() * 1000
            wait_for("the backup", lambda: (backup_status()["restorable_until_ms"] or 0) > now_ms)
            self.assertEqual(backup_status()["cluster"], current)
        self.succeeds("admin", "backup", "verify", self.continuous.as_uri())
        with self.new_node() as target:
            self.succeeds(*self.restore_command(target, self.continuous), "--history", current)
            self.assertEqual(check(expected, target.nodes[0].http, self.tokens), [])

    @for_each(fixture_paths("histories"))
    def test_encrypted_manual_backup(self, path):
        self.load(path)
        self.assert_format(self.manual, "rushroom-backup/4")
        identity = self.scratch() / "backup.key"
        identity.write_text(self.fixture.manifest.backup_identity)
        self.succeeds("admin", "backup", "verify", self.manual.as_uri(), "--identity", identity)
        with self.new_node() as cluster:
            restore = self.restore_command(cluster, self.manual)
            self.fails("backup_key", *restore)
            self.succeeds(*restore, "--identity", identity)
            self.assertEqual(check(self.fixture.exchanges, cluster.nodes[0].http, self.tokens), [])
