"""The snapshots of releases up to 0.4.0 become heads and packs, their data is migrated, and crashes lose nothing.

`test_commerce_data.py` does the same with card orders and pending jobs.
"""

from cluster import run, wait_for
from stored import conversion, webhooks
from stored.fixtures import RELEASED, Fixture, fixture_paths
from stored.testing import for_each
from test_stored_data import ONE_AT_A_TIME, ReleasedDataCase

# Longer than a pack's header, and shorter than a block.
DAMAGE_STRIDE = 64


class ConversionCase(ReleasedDataCase):
    def convert(self, fixture, upgrade_with_crashes):
        cluster = fixture.cluster(self.scratch())
        with webhooks.Receiver() as receiver:
            upgrade_with_crashes(cluster, self.scratch())
            with cluster:
                self.assert_recorded(fixture, cluster.nodes)
                self.assert_continues(fixture, cluster, receiver)

    def converted(self, fixture):
        """Returns the fixture's cluster, converted without a crash and then killed."""
        with fixture.cluster(self.scratch()) as cluster:
            conversion.await_heads(cluster)
        return cluster


class OneNode(ConversionCase):
    @for_each(fixture_paths("one-node"))
    def test_crashes_lose_nothing(self, path):
        self.convert(Fixture.load(path), conversion.convert_with_crashes)

    @for_each(fixture_paths("one-node"))
    def test_crashes_during_the_migration_lose_nothing(self, path):
        self.convert(Fixture.load(path), conversion.migrate_with_crashes)

    def test_missing_packs_are_not_taken_for_empty_trees(self):
        cluster = self.converted(Fixture.load(RELEASED / "0.1.0/data/one-node"))
        (node,) = cluster.nodes
        for pack in conversion.packs(node):
            pack.unlink()
        node.start(cluster.settings, cluster.clock_offset_s)
        self.addCleanup(cluster.kill)
        wait_for("a report of the missing pack", lambda: ".pack" in node.log.read_text())
        self.assertFalse(node.is_ready())


@ONE_AT_A_TIME
class ThreeNodes(ConversionCase):
    @for_each(conversion.unconverted(fixture_paths("three-nodes")))
    def test_crashes_lose_nothing(self, path):
        self.convert(Fixture.load(path), conversion.convert_with_crashes)

    def test_crashes_during_the_migration_lose_nothing(self):
        self.convert(Fixture.load(RELEASED / "0.2.0/data/three-nodes"), conversion.migrate_with_crashes)

    def test_replica_with_flipped_bits_in_its_packs_is_repaired(self):
        fixture = Fixture.load(RELEASED / "0.4.0/data/three-nodes")
        cluster = self.converted(fixture)
        reader, _, victim = cluster.nodes
        damaged = [pack for pack in conversion.packs(victim) if pack.name.startswith("shard-0001")]
        self.assertTrue(damaged)
        for pack in damaged:
            content = bytearray(pack.read_bytes())
            for offset in range(DAMAGE_STRIDE, len(content), DAMAGE_STRIDE):
                content[offset] ^= 1
            pack.write_bytes(content)

        def make_victim_lead():
            return run("admin", "--node", reader.grpc, "shard", "transfer-leader", "1", "--to", "3").returncode == 0

        with cluster:
            wait_for("the damaged replica to lead", make_victim_lead)
            # A backup reads every block, and fails if it is the first to meet the damage.
            run("admin", "--node", reader.grpc, "backup", "--shard", "1", "--to", self.scratch().as_uri())
            wait_for("the damaged packs to go", lambda: not any(pack.exists() for pack in damaged))
            wait_for("the repaired replica to lead", make_victim_lead)
            self.assert_stored(fixture, reader)
