"""Records the stored-data fixtures of a release. Run it once, with a build of the released commit:

.ci/services/oidc install
RUSHROOM_BIN=PATH PYTHONPATH=node/compat .ci/netns python3 -m stored.record VERSION CHECKOUT

It needs age, curl, libfaketime, Node.js, `ss` and the media sandbox. The release's `fake-stripe` and `fake-portone` must be in the same
directory as `rushroom`, or be named by FAKE_STRIPE_BIN and FAKE_PORTONE_BIN.
"""

import argparse
import contextlib
import dataclasses
import itertools
import json
import shutil
import tempfile
import time
from pathlib import Path

from cluster import (
    SECRET,
    SHARDS,
    Node,
    binary,
    request,
    require_release,
    run,
    wait_for,
)
from interfaces import sources

from stored import conversion, cql, moderation, pre_bids, record_membership, search_index, signin, webhooks
from stored.client import Client
from stored.exchange import Exchange
from stored.fixtures import RELEASED, Fixture, Manifest, pack
from stored.marketplace import MarketplaceScenario
from stored.record_commerce import CommerceRecorder
from stored.record_earnings import EarningsRecorder
from stored.record_histories import HistoriesRecorder
from stored.record_kinds import Declared
from stored.record_media import MediaRecorder
from stored.record_portone import PortOneRecorder
from stored.recorder import QUIET_PERIOD_S, Recorder, output
from stored.scenario import PREFIXES, TERMS

# The settings that the tests reopen the fixtures with.
SETTINGS = {
    "cluster.shards": str(SHARDS),
    "cluster.secret": SECRET,
    "payments.provider": "direct",
    "admin.http": "true",
    "auth.session_days": "3650",
    "webhooks.endpoints": webhooks.ENDPOINT,
    "log.segment_bytes": str(256 << 10),
}
# Snapshot every second, and move closed auctions to cold storage at once. The log is purged only when a node has more
# than four segments, so they are small.
COMPACT_EAGERLY = {"raft.snapshot_after_bytes": "1", "raft.cold_after_ms": "100", "log.segment_bytes": str(64 << 10)}
# Scrubbing erased data takes snapshots too.
NO_SCRUBBING = {"log.erase_within_hours": "0"}
COMPACT_NEVER = NO_SCRUBBING | {"raft.cold_after_ms": "0"}
# The values are read this much later, so that the shortest payment deadline has passed.
TIME_SKIP_S = 2 * 3_600
# Without the filter, each read of an address would change the list.
AUDIT_LOG = Exchange("archive", "/api/v1/admin/audit?kind=action", "operator")
# A replica writes those trees once it has 64 cold auctions.
COLD_TREE_AUCTIONS = 70
# The auction that each file exports.
EXPORTS = {"export.jsonl": "sold", "export-pre-bids.jsonl": "pre-bids-opened", "export-removal.jsonl": "moderated"}
# Only a sign-in at Google, Kakao or Naver stores these, and no setting points those providers at a stand-in.
NOT_RECORDED = Declared({"provider_grant"}, {"identity.unlink"})
# Releases since 0.6.0 only consume these. The fixtures of 0.5.0 have them.
NO_LONGER_STORED = Declared({"webhook_outbox"}, {"balance.post_staff_credit"})


def log_ranges(node: Node) -> dict[int, range]:
    """Returns the indexes of the log entries that a node has, by shard."""
    report = json.loads(run("wal", "ls", "--json", node.data).stdout)
    return {shard["shard"]: range(shard["first"], shard["end"]) for shard in report["shards"]}


def snapshots(node: Node) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in node.data.rglob("*.snap")}


def is_accepted(event: webhooks.Event) -> bool:
    """Some events are delivered during the recording, and must not be again. Every type stays pending for some."""
    return str(event["type"]).startswith("auction.") and not event["data"]["auction"].endswith(("-live", "-sold"))


def cold_auctions(node: Node) -> int:
    lines = request(f"{node.http}/metrics").body.decode().splitlines()
    return sum(int(float(line.split()[1])) for line in lines if line.startswith("rushroom_cold_auctions "))


class MarketplaceRecorder(Recorder):
    """Records the `three-nodes` fixture. It runs `MarketplaceScenario` twice: into the snapshots, and into the log."""

    def __init__(self, directory: Path, provider: dict[str, str]) -> None:
        super().__init__(directory, Manifest(3, dict(SETTINGS), ids={}, tokens={}, refresh_keys={}), provider)

    def record(self, out: Path) -> None:
        with webhooks.Receiver(is_accepted) as receiver, contextlib.ExitStack() as stack:
            stack.callback(lambda: self.cluster.kill())
            self.restart(COMPACT_EAGERLY)
            self.manifest.settings["auth.operators"], _ = self.sign_in("operator")
            self.restart(COMPACT_EAGERLY | NO_SCRUBBING)
            _, operator = self.sign_in("operator")

            scenario = self.run_scenario(PREFIXES[0], operator)
            self.fill_cold_store(operator)
            record_membership.decommission_fourth_node(self)
            record_membership.continue_without_third_node(self)
            self.restart(COMPACT_EAGERLY)
            self.await_scrub()
            # These records stay in the heads, where the earlier ones are in the packs.
            self.add_moderation(scenario)
            self.purge_logs(operator)
            self.restart(COMPACT_NEVER)
            before = [(snapshots(node), log_ranges(node)) for node in self.cluster.nodes]

            self.add_moderation(self.run_scenario(PREFIXES[1], operator))
            operator.post("admin/changes", change={"kind": "weight", "node": 1, "weight": 2})
            self.exchanges += [
                Exchange("map", "/api/v1/cluster", "operator"),
                Exchange("archive", "/api/v1/auctions?state=live,scheduled,closed"),
                *(Exchange("archive", f"/api/v1/search?{query}&limit=100") for query in search_index.QUERIES),
            ]
            time.sleep(QUIET_PERIOD_S)
            self.restart(COMPACT_NEVER, TIME_SKIP_S)
            receiver.wait_until_quiet(QUIET_PERIOD_S)
            self.read_values()
            # The backup follows the reads, so that it has every recorded event. It adds to the audit log.
            add_backup_and_export(self, out)
            self.exchanges.append(self.read(AUDIT_LOG))
            self.manifest = dataclasses.replace(self.manifest, cluster_version=self.cluster_version())
            undelivered = {sent.id: sent.event for sent in receiver.received if not is_accepted(sent.event)}
        for node, (old_snapshots, old_ranges) in zip(self.cluster.nodes, before, strict=True):
            require_log_beyond_snapshots(node, old_snapshots, old_ranges)
            if not search_index.is_indexed(node) or not any(node.data.glob("raft/cold/*.ids")):
                raise RuntimeError(f"node {node.id} lacks its search index, or the trees of its cold store")
        conversion.require_trees(self.cluster)
        if missing := webhooks.TYPES - {event["type"] for event in undelivered.values()}:
            raise RuntimeError(f"no webhook of these types is pending: {sorted(missing)}")
        manifest = dataclasses.replace(self.manifest, stopped_at_s=int(self.cluster.now_s()), undelivered=undelivered)
        Fixture(out / "three-nodes", manifest, self.exchanges).save(self.directory)

    def run_scenario(self, prefix: str, operator: Client) -> MarketplaceScenario:
        scenario = MarketplaceScenario(prefix, self, operator)
        scenario.run()
        pre_bids.add(scenario, self)
        return scenario

    def add_moderation(self, scenario: MarketplaceScenario) -> None:
        moderation.sign_in(scenario, self)
        moderation.add(scenario, self)
        self.exchanges += scenario.exchanges

    def fill_cold_store(self, operator: Client) -> None:
        """Gives the first shard enough finished auctions for the block trees that find them by id and by seller."""
        _, seller = self.sign_in("cold-seller")
        for number in range(COLD_TREE_AUCTIONS):
            auction = seller.post("auctions?shard=1", title=f"Saucer {number}", **TERMS)["id"]
            seller.post(f"auctions/{auction}/start")
            operator.post(f"auctions/{auction}/cancel", reason="Listed by mistake")
            if number == 0:
                self.exchanges.append(Exchange("shard", f"/api/v1/auctions/{auction}"))
        own = f"seller={self.manifest.ids['cold-seller']}"
        self.exchanges.append(Exchange("archive", f"/api/v1/auctions?state=closed&limit=100&{own}"))

    def purge_logs(self, client: Client) -> None:
        """Edits a draft until every entry written so far is purged, so that the snapshots hold the only copy."""
        nodes = self.cluster.nodes
        closed = len(client.get("auctions?state=closed")["items"])
        wait_for("cold storage", lambda: all(cold_auctions(node) >= closed for node in nodes))
        written = [(node, log_ranges(node)) for node in nodes]
        client.post("auctions", id="filler", title="Filler", **TERMS)
        versions = itertools.count(1)

        def edit_and_check() -> bool:
            client.put("auctions/filler", version=next(versions), title="Filler", description="x" * 4000, **TERMS)
            ranges = [(old, log_ranges(node)) for node, old in written]
            return all(shard in new and new[shard].start >= old[shard].stop for old, new in ranges for shard in old)

        wait_for("the logs to be purged", edit_and_check)


def require_log_beyond_snapshots(node: Node, old_snapshots: dict[str, bytes], old_ranges: dict[int, range]) -> None:
    """Every shard must have a snapshot that did not change during the second run, and a log that grew."""
    if len(old_snapshots) != SHARDS + 1 or snapshots(node) != old_snapshots:
        raise RuntimeError(f"node {node.id} lacks a snapshot, or took one during the second run")
    for shard, entries in log_ranges(node).items():
        old = old_ranges[shard]
        if entries.start == 0 or entries.stop <= old.stop:
            raise RuntimeError(f"node {node.id}, shard {shard}: the log was {old} and is {entries}")
        print(f"node {node.id}, shard {shard}: log starts at {entries.start}, second run is {old.stop}..{entries.stop}")


def add_backup_and_export(recorder: Recorder, out: Path) -> None:
    backup = recorder.directory / "backup"
    backup.mkdir()
    recorder.admin("backup", "--to", backup.as_uri(), "--all")
    pack(backup, "*", out / "backup.tar.xz")
    for name, auction in EXPORTS.items():
        (out / name).write_bytes(request(f"{recorder.url}/api/v1/auctions/{PREFIXES[0]}-{auction}/export").body)
        output("verify", out / name)


def add_schema(out: Path, checkout: Path) -> None:
    (source,) = sources.files(checkout, cql.SCHEMA.name)
    schema = source.read_text(encoding="utf-8")
    if schema.encode() not in binary().read_bytes():
        raise RuntimeError(f"{source} is not the schema in RUSHROOM_BIN: record from the released commit")
    (out / "schema.cql").write_text("".join(f"{step};\n" for step in cql.steps(schema)), encoding="utf-8")


def record_sites(scratch: Path, provider: dict[str, str], declared: Declared, out: Path) -> None:
    """A site has one payment provider and one history of upgrades, so only all three together have every kind."""
    missing = declared.without(NOT_RECORDED).without(NO_LONGER_STORED)
    for recorder in (CommerceRecorder, EarningsRecorder, PortOneRecorder):
        missing = missing.without(recorder(scratch / recorder.name, provider).record(out, declared))
    if missing.record_kinds or missing.job_types:
        kinds, types = sorted(missing.record_kinds), sorted(missing.job_types)
        raise RuntimeError(f"no fixture has the record kinds {kinds} and the job types {types}")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("version")
    parser.add_argument("checkout", type=Path, help="the source tree of the release")
    options = parser.parse_args()
    destination = RELEASED / options.version / "data"
    if destination.exists():
        parser.error(f"{destination} exists: the fixtures of a release are never recorded again")
    try:
        require_release(options.version, options.checkout)
    except ValueError as error:
        parser.error(str(error))
    declared = Declared.read(options.checkout)
    print(f"{len(declared.record_kinds)} record kinds and {len(declared.job_types)} job types")

    with tempfile.TemporaryDirectory() as name, signin.provider(Path(name)) as provider:
        scratch = Path(name)
        out = scratch / "out"
        out.mkdir()
        add_schema(out, options.checkout)
        record_sites(scratch, provider, declared, out)
        HistoriesRecorder(scratch / "histories", provider).record(out)
        MediaRecorder(scratch / "media", provider).record(out)
        MarketplaceRecorder(scratch / "cluster", provider).record(out)
        shutil.copytree(out, destination)


if __name__ == "__main__":
    main()
