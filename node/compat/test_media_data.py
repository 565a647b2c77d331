"""The build under test serves the photos, videos, recordings and chat logs on a release's nodes and in its backups.

A failure here means that the build breaks existing installations. Fix the build: never record a fixture again.
"""

import json

from cluster import wait_for
from stored import chat, copies
from stored.client import Client
from stored.exchange import check, served_by
from stored.fixtures import Fixture, fixture_paths, unpack
from stored.scenario import png
from stored.testing import StoredDataCase, for_each
from test_archive_damage import damage_count
from test_stored_data import ONE_AT_A_TIME

OPEN_LOT = "lot-3"


def lasting_reads(fixture):
    """A sold lot's chat settings end when it moves to cold storage. Its chat log remains."""
    return [each for each in fixture.exchanges if each.path != "/api/v1/auctions/lot-2/chat/moderation"]


@ONE_AT_A_TIME
class ReleasedNodes(StoredDataCase):
    @for_each(fixture_paths("media"))
    def test_data_directory(self, path):
        fixture = Fixture.load(path)
        with fixture.cluster(self.scratch()) as cluster:
            for node in cluster.nodes:
                exchanges = served_by(node.id, lasting_reads(fixture))
                self.assertEqual(check(exchanges, node.http, fixture.manifest.tokens), [], node.log_tail())
                # A rebuild from the shards would hide lists that this build cannot read.
                self.assertEqual([damage_count(node, kind, "found") for kind in ("archive", "chat_log")], [0, 0])
            self.assert_gallery_and_chat_continue(fixture, cluster.nodes[2])

    def assert_gallery_and_chat_continue(self, fixture, node):
        seller, winner = (Client(node.http, fixture.manifest.tokens[user]) for user in ("seller", "winner"))
        gallery, history = (f"auctions/{OPEN_LOT}/{name}" for name in ("media", "chat/history"))
        photos, messages = (seller.get(path)["items"] for path in (gallery, history))

        added = seller.upload(OPEN_LOT, png(32))
        self.assertEqual(seller.get(gallery)["items"], [*photos, added])
        text = chat.post(winner, OPEN_LOT, "later", "Is it still available?")["text"]
        wait_for("the new message", lambda: len(seller.get(history)["items"]) > len(messages))
        self.assertEqual([each for each in seller.get(history)["items"] if each["text"] != text], messages)


class ReleasedBackups(StoredDataCase):
    @for_each(fixture_paths("media"))
    def test_manual_backup(self, path):
        self.restore_with_each_loss(Fixture.load(path), "manual")

    @for_each(fixture_paths("media"))
    def test_continuous_backup(self, path):
        self.restore_with_each_loss(Fixture.load(path), "continuous")

    def restore_with_each_loss(self, fixture, name):
        self.cli_clock_offset_s = fixture.clock_offset_s()
        identity = self.scratch() / "backup.key"
        identity.write_text(fixture.manifest.backup_identity)
        for loss, lost_copies in (("nothing", ()), ("the first copies", (0,)), ("the second copies", (1,))):
            with self.subTest(lost=loss):
                backups = self.scratch()
                unpack(fixture.path.with_name("media-backups.tar.xz"), backups)
                pairs = copies.pairs(backups / name)
                self.assertTrue(pairs)
                for pair in pairs:
                    for index in lost_copies:
                        pair[index].unlink()
                source = ((backups / name).as_uri(), "--identity", identity)
                if not lost_copies:
                    self.assertNotIn("no second copy", self.succeeds("admin", "backup", "verify", *source))
                self.assert_restores(fixture, source)

    def assert_restores(self, fixture, source):
        """One new node takes the files of all three. A backup has no chat logs."""
        cluster = fixture.empty_cluster(self.scratch(), 1)
        (node,) = cluster.nodes
        with cluster:
            restore = ("restore", "--all", "--allow-running-source", "test", "--from", *source)
            report = json.loads(self.succeeds("admin", "--node", node.grpc, "--json", *restore))
            self.assertEqual((report["consistent"], report["failed"]), (True, []))
            in_backup = [each for each in lasting_reads(fixture) if each.source in ("shard", "files")]
            self.assertEqual(check(in_backup, node.http, fixture.manifest.tokens), [], node.log_tail())
