"""`restore --give-up-unreadable` on a release's backup, which has no second copies to read instead."""

import json

from cluster import run
from stored.fixtures import Fixture, fixture_paths, restartable
from stored.site import SiteCase

DAMAGED_SHARD = 3
NEEDS_ATTENTION = 5


class LostLeaves(SiteCase):
    def test_restore_lists_them_and_gives_them_up_only_on_request(self):
        fixture = Fixture.load(fixture_paths("earnings")[0])
        backup, key = self.encrypted_backup(fixture, "earnings-backup")
        for leaf in backup.glob(f"blocks/*/shard-{DAMAGED_SHARD:04}/*/0-*"):
            leaf.unlink()
        cluster = restartable(self.scratch(), 1, {"cluster.shards": fixture.manifest.settings["cluster.shards"]})
        offset_s = cluster.clock_offset_s = fixture.clock_offset_s()
        source = ("--from", backup.as_uri(), *key, "--allow-running-source", "test")
        with cluster:
            restore = ("admin", "--node", cluster.nodes[0].grpc, "--json", "restore", "--all", *source)
            refused = run(*restore, clock_offset_s=offset_s)
            restored = run(*restore, "--give-up-unreadable", clock_offset_s=offset_s)

        self.assertEqual(refused.returncode, 1, refused.stderr)
        self.assertIn("--give-up-unreadable", refused.stderr)
        self.assertIn(restored.returncode, (0, NEEDS_ATTENTION), restored.stderr)
        report = json.loads(restored.stdout)
        self.assertEqual(report["failed"], [])
        self.assertTrue(report["run_state"]["paused"])
        given_up = {shard["shard"]: shard["given_up"] for shard in report["shards"] if shard["given_up"]}
        self.assertEqual(list(given_up), [DAMAGED_SHARD])
        prefix = f"rushroom: shard {DAMAGED_SHARD} gives up "
        listed = [line.removeprefix(prefix) for line in restored.stderr.splitlines() if line.startswith(prefix)]
        self.assertEqual(len(listed), len(given_up[DAMAGED_SHARD]))
        for line in listed:
            self.assertIn(line, refused.stderr)
