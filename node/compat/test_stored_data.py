"""The build under test opens what every release stored, returns the same values, and continues from them.

A failure here means that the build breaks existing installations. Fix the build: never record a fixture again.
"""

import dataclasses
import json
import shutil

import pytest
from cluster import NodeExited, request, wait_for
from stored import continuation, cql, moderation, pre_bids, upgrade, webhooks
from stored.client import Client
from stored.exchange import EXPIRY_MARGIN_MS, check, compare, served_by
from stored.fixtures import RELEASED, Fixture, fixture_paths, releases
from stored.marketplace import ADDRESS
from stored.scenario import BUY_NOW, HIDDEN_MAXIMUM, INCREMENT, PREFIXES, TERMS
from stored.testing import StoredDataCase, for_each

# Three nodes keep two cores busy. Several such clusters slow each other down, and spend longer on ticks and polls.
ONE_AT_A_TIME = pytest.mark.xdist_group("three-nodes")


def share_of(node, exchanges):
    """A shard's leader serves its values whichever node is asked, so three nodes can divide those reads."""
    divisible = [each for each in served_by(2, exchanges) if each.source == "shard"]
    divided = set(map(id, divisible))
    return divisible[node.id - 1 :: 3] + [each for each in exchanges if id(each) not in divided]


class ReleasedDataCase(StoredDataCase):
    def reopen(self, fixture):
        cluster = fixture.cluster(self.scratch())
        for node in cluster.nodes:
            self.succeeds("wal", "verify", node.data)
        with webhooks.Receiver() as receiver, cluster:
            self.assert_recorded(fixture, cluster.nodes)
            self.assert_continues(fixture, cluster, receiver)

    def assert_recorded(self, fixture, nodes):
        expected = upgrade.expected(fixture)
        # The audit log is compared first, because an operator's read of an address adds to it.
        audit = [exchange for exchange in expected if "/admin/audit" in exchange.path]
        for group in (audit, [exchange for exchange in expected if exchange not in audit]):
            for node in nodes:
                exchanges = served_by(node.id, share_of(node, group) if len(nodes) == 3 else group)
                self.assertEqual(check(exchanges, node.http, fixture.manifest.tokens), [], node.log_tail())

    def assert_stored(self, fixture, node):
        """Compares only what the shards hold, for a cluster whose nodes have changed."""
        stored = [each for each in upgrade.expected(fixture) if each.source == "shard"]
        self.assertEqual(check(stored, node.http, fixture.manifest.tokens), [], node.log_tail())

    def restore(self, fixture, backup):
        # Shard 0 is the cluster map, which a new cluster creates for itself.
        each_shard = [["--shard", str(shard + 1)] for shard in range(int(fixture.manifest.settings["cluster.shards"]))]
        selections = [["--all"]] if (backup / "cluster").exists() else each_shard
        cluster = fixture.empty_cluster(self.scratch(), 1)
        self.cli_clock_offset_s = cluster.clock_offset_s
        self.succeeds("admin", "backup", "verify", backup.as_uri())
        (node,) = cluster.nodes
        # Backups before 0.3.0 hold no item media, which their manual says to copy separately.
        for old in [] if fixture.manifest.cluster_version else fixture.cluster(self.scratch()).nodes:
            if (old.data / "items").exists():
                shutil.copytree(old.data / "items", node.data / "items", dirs_exist_ok=True)
        with webhooks.Receiver() as receiver, cluster:
            for shards in selections:
                self.succeeds(
                    "admin", "--node", node.grpc, "restore", "--from", backup.as_uri(), *shards, "--force", "test"
                )
            in_backup = [each for each in upgrade.expected(fixture) if each.source == "shard"]
            in_backup += [each for each in fixture.exchanges if each.path.startswith("/item-media/")]
            self.assertEqual(check(in_backup, node.http, fixture.manifest.tokens), [], node.log_tail())
            self.assert_continues(fixture, cluster, receiver)

    def assert_continues(self, fixture, cluster, receiver):
        """New commands work on the stored state, including the parts of it that no read shows."""
        url, manifest = cluster.nodes[-1].http, fixture.manifest
        self.assertEqual(receiver.differences(manifest.undelivered, cluster.now_s), [])
        self.assert_auctions_continue(fixture, url)
        if manifest.has_version(7):
            self.assert_pre_bids_continue(fixture, url)
        if manifest.has_version(8):
            for prefix in PREFIXES:
                continuation.Marketplace(fixture, url).moderated_auction(prefix)
        if manifest.shows:
            continuation.Marketplace(fixture, url).run(receiver)
        for prefix in PREFIXES:
            self.assert_session_refreshes(fixture, cluster, f"{prefix}-winner")

    def assert_auctions_continue(self, fixture, url):
        ids, tokens = fixture.manifest.ids, fixture.manifest.tokens
        for prefix in PREFIXES:
            seller, winner, rival = (Client(url, tokens[f"{prefix}-{role}"]) for role in ("seller", "winner", "rival"))
            live = f"{prefix}-live"

            below, above = HIDDEN_MAXIMUM - 2 * INCREMENT, HIDDEN_MAXIMUM + INCREMENT
            for amount, leader, price in ((below, "winner", below + INCREMENT), (above, "rival", above)):
                verdict = rival.bid(live, f"new-{amount}", {"amount": amount})
                expected = {"ok": True, "dup": False, "leader": ids[f"{prefix}-{leader}"], "price": price}
                self.assertEqual({field: verdict[field] for field in expected}, expected)

            operator = Client(url, tokens["operator"])
            self.assertEqual(operator.post(f"auctions/{prefix}-paused/resume")["phase"], "live")
            self.assertEqual(seller.post(f"auctions/{prefix}-draft/start")["phase"], "live")
            for lot, buyer in ((f"{prefix}-order-held", winner), (f"{prefix}-order-offered", rival)):
                continuation.deliver(lot, buyer, seller, continuation.Marketplace(fixture, url).shipping_fee(lot))

            for auction in (live, f"{prefix}-paused", f"{prefix}-draft"):
                export = self.scratch() / "export.jsonl"
                export.write_bytes(winner.send("GET", f"/api/v1/auctions/{auction}/export").body)
                self.succeeds("verify", export)

    def assert_pre_bids_continue(self, fixture, url):
        """The stored pre-bids open as the release opened the same ones, and both auctions remember the claim."""
        site = continuation.Marketplace(fixture, url)
        for prefix in PREFIXES:
            seller = site.client(f"{prefix}-seller")
            seller.post(f"auctions/{prefix}-pre-bids-waiting/start")
            guest = fixture.manifest.ids[f"{prefix}-claimed"]
            for path in (f"auctions/{prefix}-pre-bids-{name}" for name in ("opened", "waiting")):
                continuation.expect(path, seller.get(path), leader=guest, price=pre_bids.OPENING_PRICE)
                site.expect_refused(f"{prefix}-claimant", f"{path}/bids", {"amount": 2 * pre_bids.HIGHEST}, "leading")

    def assert_session_refreshes(self, fixture, cluster, user):
        """The longest session lasts ten years. After that, the key must still be recognised as one that has ended."""
        account = next(e.value for e in fixture.exchanges if (e.path, e.user) == ("/api/v1/me", user))
        left_ms = account["sessions"][0]["ends_ms"] - cluster.now_s() * 1000
        url, key = cluster.nodes[-1].http, fixture.manifest.refresh_keys[user]
        response = request(f"{url}/api/v1/auth/refresh", "POST", {"refresh_token": key})
        outcome = response.json()["user"]["id"] if response.status == 200 else response.json()["code"]
        allowed = [account["id"]] * (left_ms > 0) + ["session_ended"] * (left_ms < EXPIRY_MARGIN_MS)
        self.assertIn(outcome, allowed)


class ReleasedData(ReleasedDataCase):
    """Since 0.3.0, the single node is the `commerce` fixture, which `test_commerce_data.py` opens."""

    @for_each(fixture_paths("one-node"))
    def test_data_directory(self, path):
        self.reopen(Fixture.load(path))

    @for_each(fixture_paths("three-nodes"))
    def test_backup(self, path):
        self.restore(Fixture.load(path), self.backup(path.parent))

    def test_export(self):
        for release in releases():
            with self.subTest(release.parent.name):
                export = release / "export.jsonl"
                auction = json.loads(export.read_bytes().splitlines()[0])["auction"]
                report = self.succeeds("verify", export)
                for field in ("id", "leader", "price"):
                    self.assertIn(str(auction[field]), report)

    @for_each(sorted(RELEASED.glob("*/data/export-pre-bids.jsonl")))
    def test_export_with_pre_bids(self, path):
        self.assertIn(f"price {pre_bids.OPENING_PRICE}", self.succeeds("verify", path))

    @for_each(sorted(RELEASED.glob("*/data/export-removal.jsonl")))
    def test_export_with_removed_bids(self, path):
        self.assertIn(f"price {moderation.PRICE_AFTER_REMOVAL}", self.succeeds("verify", path))

    def test_cql_schema(self):
        for release in releases():
            with self.subTest(release.parent.name):
                self.assertEqual(cql.differences((release / "schema.cql").read_text(), cql.SCHEMA.read_text()), [])


@ONE_AT_A_TIME
class ReleasedCluster(ReleasedDataCase):
    @for_each(fixture_paths("three-nodes"))
    def test_data_directory(self, path):
        self.reopen(Fixture.load(path))


@ONE_AT_A_TIME
class Upgrade(StoredDataCase):
    def test_show_runs_with_a_draft_of_the_first_release(self):
        fixture = Fixture.load(releases()[0] / "three-nodes")
        tokens = fixture.manifest.tokens
        with fixture.cluster(self.scratch()) as cluster:
            nodes = cluster.nodes
            seller, buyer = Client(nodes[0].http, tokens["log-seller"]), Client(nodes[1].http, tokens["log-winner"])
            for version in ("5", "8"):
                self.succeeds("admin", "--node", nodes[2].grpc, "cluster", "upgrade", "--to", version)
            show = self.run_show(seller, buyer)

            cluster.kill()
            cluster.start()
            lots = [(lot["auction"], lot["status"], lot.get("price")) for lot in buyer.get(show)["lots"]]
            self.assertEqual(lots, [("new", "closed", BUY_NOW), ("log-draft", "live", None)])
            order = buyer.get("orders/new")
            self.assertEqual((order["state"], order["address"]), ("paid", ADDRESS))
            untouched = [exchange for exchange in upgrade.expected(fixture) if "-sold" in exchange.path]
            self.assertEqual(check(served_by(1, untouched), seller.url, tokens), [])

    def run_show(self, seller, buyer):
        """Sells a new draft, and starts one that the release stored. Returns the show's path."""
        show = f"shows/{seller.post('shows', title='Tea')['id']}"
        seller.post("auctions", id="new", title="Bowl", buy_now=BUY_NOW, **TERMS)
        for lot in ("new", "log-draft"):
            seller.post(f"{show}/lots", auction=lot)
        self.assertEqual(seller.post(f"{show}/next", after=None)["current"], "new")
        buyer.bid("new", "buy", {"amount": BUY_NOW})
        wait_for("the close", lambda: buyer.get("auctions/new")["phase"] == "closed")
        self.assertEqual(seller.post(f"{show}/next", after="new")["current"], "log-draft")
        buyer.put("orders/new/checkout", address=ADDRESS)
        buyer.post("orders/new/actions", action="pay")
        return show


class GuardDetectsLoss(StoredDataCase):
    """Each check fails when something is taken away from a copy of the fixtures."""

    def setUp(self):
        self.release = releases()[0]
        self.fixture = Fixture.load(self.release / "one-node")
        self.tokens = self.fixture.manifest.tokens

    def test_missing_wal_segment(self):
        cluster = self.fixture.cluster(self.scratch())
        (node,) = cluster.nodes
        max(node.data.rglob("*.seg")).unlink()
        self.fails("damaged", "wal", "verify", node.data)
        with self.assertRaises(NodeExited), cluster:
            pass

    def test_missing_snapshots(self):
        cluster = self.fixture.cluster(self.scratch())
        (node,) = cluster.nodes
        shutil.rmtree(node.data / "raft/snapshots")
        with self.assertRaises(NodeExited), cluster:
            pass
        self.assertIn("log_without_snapshot", node.log_tail())

    def test_missing_files_and_archive(self):
        cluster = self.fixture.cluster(self.scratch())
        (node,) = cluster.nodes
        for directory in ("items", "recordings", "archive"):
            shutil.rmtree(node.data / directory)
        lost = [e for e in self.fixture.exchanges if e.source == "files" or "/chat/history" in e.path]
        self.assertGreater(len(lost), 0)
        with cluster:
            for exchange in lost:
                self.assertNotEqual(exchange.differences(node.http, self.tokens), [], exchange.path)

    def test_changed_value(self):
        recorded = next(e for e in self.fixture.exchanges if e.path.endswith("-sold"))
        price = recorded.value["price"]
        changed = dataclasses.replace(recorded, value=recorded.value | {"price": price + 1})
        with self.fixture.cluster(self.scratch()) as cluster:
            (difference,) = check([changed], cluster.nodes[0].http, self.tokens)
        self.assertIn(f"$.price was {price + 1}, is {price}", difference)

    def test_corrupt_backup(self):
        backup = self.backup(self.release)
        part = max(backup.rglob("part-*"))
        content = bytearray(part.read_bytes())
        content[len(content) // 2] ^= 1
        part.write_bytes(content)
        self.fails("backup_damaged", "admin", "backup", "verify", backup.as_uri())

    def test_cluster_backup_without_its_shards(self):
        backup = self.backup(RELEASED / "0.2.0/data")
        (manifest,) = backup.glob("cluster/*.json")
        self.assertEqual(json.loads(manifest.read_bytes())["format"], "rushroom-cluster-backup/1")
        for shard in backup.glob("shard-*"):
            shutil.rmtree(shard)
        self.fails("0-4", "admin", "backup", "verify", backup.as_uri())

    def test_changed_webhooks(self):
        event = {"type": "order.paid", "data": {"total": 1}}
        body = json.dumps(event).encode()
        valid = webhooks.Delivery("a", "1000", f"v1,other {webhooks.signature('a', '1000', body)}", body)
        for deliveries, expected in (
            ([valid, valid], []),
            ([], ["webhook a (order.paid) was not delivered"]),
            ([dataclasses.replace(valid, timestamp="1001")], ["webhook a has no valid signature"]),
        ):
            self.assertEqual(webhooks.differences({"a": event}, deliveries, 1000), expected)
        for recorded, now_s, expected in (
            ({}, 1000, "webhook a (order.paid) was not pending"),
            ({"a": event | {"data": {"total": 2}}}, 1000, "webhook a: $.data.total was 2, is 1"),
            ({"a": event}, 9000, "webhook a has the stale timestamp 1000"),
        ):
            self.assertEqual(webhooks.differences(recorded, [valid], now_s), [expected])

    def test_edited_export(self):
        lines = (self.release / "export.jsonl").read_bytes().splitlines(keepends=True)
        export = self.scratch() / "export.jsonl"
        export.write_bytes(b"".join(lines[:2] + lines[3:]))
        self.fails("event.", "verify", export)

    def test_changed_cql_schema(self):
        released = (self.release / "schema.cql").read_text()
        self.assertEqual(cql.differences(released, released + "ALTER TABLE auctions ADD note text;"), [])
        for current in (
            released.replace("seller text, ", ""),
            released.replace("at_ms bigint", "at_ms int"),
            released.replace("(list, span))", "(span, list))"),
            released.split("\n", 1)[1],
            released + "ALTER TABLE auctions DROP seller;",
        ):
            self.assertNotEqual(cql.differences(released, current), [], current)

    def test_comparison_rules(self):
        bid, held, close = ({"ty": kind} for kind in ("bid", "held", "close"))
        live, closed = ({"title": "Tea", "phase": phase, "seq": 1, "ends_at": 9} for phase in ("live", "closed"))
        for recorded, actual, is_same in (
            ({"a": 1}, {"a": 1, "b": 2}, True),
            ({"a": 1, "b": None}, {"a": 1}, False),
            ({"a": 1}, {"a": True}, False),
            ({"a": [1, 2]}, {"a": [1]}, False),
            ({"a": [1]}, {"a": [1, 2]}, False),
            ({"events": [bid]}, {"events": [bid, held]}, True),
            ({"events": [bid]}, {"events": [bid, bid]}, False),
            ({"events": [bid, held]}, {"events": [bid]}, False),
            ({"events": [close]}, {"events": [close, held]}, False),
            (live, live | {"seq": 2}, True),
            (live, live | {"ends_at": 8}, False),
            (closed, closed | {"seq": 2}, False),
            ({"sessions": [{"ends_ms": 1}]}, {"sessions": []}, True),
            ({"sessions": [{"ends_ms": 2**53}]}, {"sessions": []}, False),
        ):
            self.assertEqual(not list(compare(recorded, actual)), is_same, (recorded, actual))
