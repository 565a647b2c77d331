"""A cluster with the data of a release up to 0.4.0 waits for all of its nodes, migrates, and then serves."""

import contextlib
import time
import urllib.error

from cluster import request, run, wait_for
from stored import conversion, webhooks
from stored.client import Client
from stored.fixtures import RELEASED, Fixture, fixture_paths
from stored.testing import for_each
from test_stored_data import ONE_AT_A_TIME, ReleasedDataCase

NOTICE = "[upgrading]"
MISSING_NODE = "node 3 does not respond"
LIVE = "auctions/log-live"


def readiness(node):
    with contextlib.suppress(urllib.error.URLError, ConnectionError):
        return request(f"{node.http}/readyz").body.decode()
    return ""


def names_missing_node(text):
    return NOTICE in text and MISSING_NODE in text


def versioned_files(node):
    """The files that an older binary could not read if this build had written them."""
    patterns = ("raft/format", "raft/snapshots/*", "raft/cold/*", "raft/blocks/*")
    return {path: path.read_bytes() for pattern in patterns for path in node.data.glob(pattern)}


@ONE_AT_A_TIME
class MissingNode(ReleasedDataCase):
    def start_two_of_three(self, fixture):
        cluster = fixture.cluster(self.scratch())
        self.addCleanup(cluster.kill)
        started = cluster.nodes[:2]
        stored = [versioned_files(node) for node in started]
        for node in started:
            node.start(cluster.settings, cluster.clock_offset_s)
        for node in started:
            self.assert_waits(node)
        self.assertEqual([versioned_files(node) for node in started], stored)
        return cluster

    def assert_waits(self, node):
        def status():
            result = run("admin", "--node", node.grpc, "status")
            return result.stdout + result.stderr

        for name, read in (("/readyz", lambda: readiness(node)), ("log", node.log.read_text), ("status", status)):
            wait_for(f"the notice in the {name} of node {node.id}", lambda read=read: names_missing_node(read()))
        self.assertFalse(node.is_ready())
        for method, path, body in (("GET", LIVE, None), ("POST", "auth/guest", {"role": "bidder", "name": "Ann"})):
            response = request(f"{node.http}/api/v1/{path}", method, body)
            self.assertEqual((response.status, response.json()["code"]), (503, "awaiting_restore"), path)

    @for_each(conversion.unconverted(fixture_paths("three-nodes")))
    def test_cluster_continues_when_the_node_starts(self, path):
        fixture = Fixture.load(path)
        with webhooks.Receiver() as receiver:
            cluster = self.start_two_of_three(fixture)
            self.assertEqual(receiver.received, [])
            cluster.nodes[2].start(cluster.settings, cluster.clock_offset_s)
            cluster.await_ready()
            self.assert_recorded(fixture, cluster.nodes)
            self.assertEqual(receiver.differences(fixture.manifest.undelivered, cluster.now_s), [])

    @for_each([RELEASED / version / "data/three-nodes" for version in ("0.2.0", "0.4.0")])
    def test_cluster_continues_without_a_node_that_is_given_up(self, path):
        fixture = Fixture.load(path)
        with webhooks.Receiver() as receiver:
            cluster = self.start_two_of_three(fixture)
            for command in ("stop-waiting", "decommission"):
                self.succeeds("admin", "--node", cluster.nodes[0].grpc, "node", command, "3", "--force", "test")
            del cluster.nodes[2]
            cluster.await_ready()
            self.assert_stored(fixture, cluster.nodes[0])
            self.assert_continues(fixture, cluster, receiver)


class LiveAuction(ReleasedDataCase):
    @for_each(fixture_paths("one-node"))
    def test_migration_takes_no_bidding_time(self, path):
        fixture = Fixture.load(path)
        recorded = next(each.value for each in fixture.exchanges if each.path == f"/api/v1/{LIVE}")
        cluster = fixture.cluster(self.scratch())
        self.addCleanup(cluster.kill)
        (node,) = cluster.nodes
        node.start(cluster.settings, cluster.clock_offset_s)
        migrating_at = []

        def has_migrated():
            polled_at = time.monotonic()
            if NOTICE in readiness(node):
                migrating_at.append(polled_at)
            return node.is_ready()

        wait_for("the migration", has_migrated)
        seller = Client(node.http, fixture.manifest.tokens["log-seller"])
        added = wait_for("the clock", lambda: seller.get(f"{LIVE}/events")["items"][recorded["seq"] :])
        auction = seller.get(LIVE)
        served_ms = (time.monotonic() - migrating_at[-1]) * 1000
        # The first event after the restart has the time at which the release's clock stopped.
        self.assertEqual(({event["ty"] for event in added}, auction["ends_at"]), ({"held"}, recorded["ends_at"]))
        self.assertLessEqual(auction["now"] - added[0]["ct"], served_ms)
