"""Records the stored-data fixtures of a release. Run it once, with a build of the released commit:

.ci/services/oidc install
RUSHROOM_BIN=PATH PYTHONPATH=node/compat .ci/netns python3 -m stored.record VERSION
"""

import argparse
import itertools
import json
import shutil
import subprocess
import tempfile
import time
from collections.abc import Callable
from pathlib import Path

from cluster import SECRET, SHARDS, TIMEOUT_S, Cluster, Node, binary, environment, request, run, wait_for

from stored import cql, signin
from stored.client import Client
from stored.exchange import Exchange, check, served_by
from stored.fixtures import RELEASED, Fixture, Manifest, pack, restartable
from stored.scenario import PREFIXES, TERMS, Scenario

# The settings that the tests reopen the fixtures with.
SETTINGS = {
    "cluster.shards": str(SHARDS),
    "admin.http": "true",
    "payments.provider": "fake",
    "media.record": "true",
    "auth.session_days": "3650",
    "log.segment_bytes": str(256 << 10),
}
# Snapshot every second, and move closed auctions to cold storage at once. The log is purged only when a node has more
# than four segments, so they are small.
COMPACT_EAGERLY = {"raft.snapshot_after_bytes": "1", "raft.cold_after_ms": "100", "log.segment_bytes": str(64 << 10)}
COMPACT_NEVER = {"raft.cold_after_ms": "0"}
# Longer than the archive takes to write and sync a change.
QUIET_PERIOD_S = 3


def output(*arguments: str | Path) -> str:
    result = run(*arguments)
    if result.returncode != 0:
        raise RuntimeError(f"rushroom {arguments} exited with {result.returncode}: {result.stdout}{result.stderr}")
    return result.stdout


def log_ranges(node: Node) -> dict[int, range]:
    """Returns the indexes of the log entries that a node has, by shard."""
    report = json.loads(run("wal", "ls", "--json", node.data).stdout)
    return {shard["shard"]: range(shard["first"], shard["end"]) for shard in report["shards"]}


def snapshots(node: Node) -> dict[str, bytes]:
    return {path.name: path.read_bytes() for path in node.data.rglob("*.snap")}


def cold_auctions(node: Node) -> int:
    lines = request(f"{node.http}/metrics").body.decode().splitlines()
    return sum(int(float(line.split()[1])) for line in lines if line.startswith("rushroom_cold_auctions "))


class Recorder:
    """Records one cluster."""

    def __init__(self, directory: Path, size: int, provider: dict[str, str]) -> None:
        self.directory = directory
        # A single node generates its secret and stores it in the data directory.
        settings = SETTINGS | {"cluster.secret": SECRET if size > 1 else ""}
        self.manifest = Manifest(size, settings, ids={}, tokens={}, refresh_keys={})
        self.provider = provider
        self.cluster = Cluster(directory, size)
        self.url = self.cluster.nodes[0].http
        self.exchanges: list[Exchange] = []

    def restart(self, settings: dict[str, str]) -> None:
        self.cluster.kill()
        self.cluster = restartable(
            self.directory, self.manifest.size, self.manifest.settings | self.provider | settings
        )
        self.cluster.start()

    def sign_in(self, name: str) -> tuple[str, Client]:
        session = signin.sign_in(self.url, name)
        secret = self.manifest.settings["cluster.secret"].encode()
        token = signin.extend(session["token"], secret or (self.cluster.nodes[0].data / "secret").read_bytes())
        self.manifest.ids[name] = session["user"]["id"]
        self.manifest.tokens[name] = token
        self.manifest.refresh_keys[name] = session["key"]
        return session["user"]["id"], Client(self.url, token)

    def record(self, path: Path, before_kill: Callable[["Recorder"], None]) -> None:
        try:
            self.restart(COMPACT_EAGERLY)
            self.manifest.settings["auth.operators"], _ = self.sign_in("operator")
            self.restart(COMPACT_EAGERLY)
            _, operator = self.sign_in("operator")

            self.exchanges += Scenario(PREFIXES[0], self.sign_in, operator).run()
            self.purge_logs(operator)
            self.restart(COMPACT_NEVER)
            before = [(snapshots(node), log_ranges(node)) for node in self.cluster.nodes]

            self.exchanges += Scenario(PREFIXES[1], self.sign_in, operator).run()
            operator.post("admin/changes", change={"kind": "weight", "node": 1, "weight": 2})
            self.exchanges += [
                Exchange("map", "/api/v1/cluster", "operator"),
                Exchange("archive", "/api/v1/admin/audit", "operator"),
                Exchange("archive", "/api/v1/auctions?state=live,scheduled,closed"),
            ]
            before_kill(self)
            self.read_values()
        finally:
            self.cluster.kill()
        for node, (old_snapshots, old_ranges) in zip(self.cluster.nodes, before, strict=True):
            require_log_beyond_snapshots(node, old_snapshots, old_ranges)
        Fixture(path, self.manifest, self.exchanges).save(self.directory)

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

    def read_values(self) -> None:
        """Reads every value from the first node, and requires all nodes to return the same a while later."""
        tokens = self.manifest.tokens
        time.sleep(QUIET_PERIOD_S)
        planned, self.exchanges = self.exchanges, [exchange.send(self.url, tokens) for exchange in self.exchanges]
        problems = [
            f"{exchange.path} returned {exchange.status}"
            for plan, exchange in zip(planned, self.exchanges, strict=True)
            if exchange.status != plan.status
        ]
        time.sleep(QUIET_PERIOD_S)
        for node in self.cluster.nodes:
            problems += check(served_by(node.id, self.exchanges), node.http, tokens, timeout_s=0)
        if problems:
            raise RuntimeError("\n".join(["the values to record are not stable:", *problems]))


def require_log_beyond_snapshots(node: Node, old_snapshots: dict[str, bytes], old_ranges: dict[int, range]) -> None:
    """Every shard must have a snapshot that did not change during the second run, and a log that grew."""
    if len(old_snapshots) != SHARDS + 1 or snapshots(node) != old_snapshots:
        raise RuntimeError(f"node {node.id} lacks a snapshot, or took one during the second run")
    for shard, entries in log_ranges(node).items():
        old = old_ranges[shard]
        if entries.start == 0 or entries.stop <= old.stop:
            raise RuntimeError(f"node {node.id}, shard {shard}: the log was {old} and is {entries}")
        print(f"node {node.id}, shard {shard}: log starts at {entries.start}, second run is {old.stop}..{entries.stop}")


def record_video(directory: Path) -> Path:
    """Runs the demo, whose seller publishes over WHIP. Returns the directory with that show's recording."""
    variables = {"RUSHROOM_MEDIA_RECORD_FREE_BYTES": "0"}
    command = [str(binary()), "demo", "--dir", str(directory), "--seconds", "3", "--no-bots", "--plain", "--quiet"]
    subprocess.run(command, env=environment() | variables, timeout=TIMEOUT_S, check=True)
    (manifest,) = directory.glob("recordings/*/*/manifest.json")
    return manifest.parents[1]


def add_recording(recorder: Recorder, recording: Path) -> None:
    """Copies the demo's recording into the first node, under a new auction."""
    auction, user = f"{PREFIXES[1]}-recorded", f"{PREFIXES[1]}-seller"
    seller = Client(recorder.url, recorder.manifest.tokens[user])
    seller.post("auctions", id=auction, title="Recorded", **TERMS)
    shutil.copytree(recording, recorder.cluster.nodes[0].data / "recordings" / auction)
    (stream,) = seller.get(f"auctions/{auction}/recordings")["items"]
    # Playlists and `all.mp4` are generated for each request, so a later build may return other bytes for them.
    stored = sorted(path.name for path in (recording / stream["stream"]).iterdir() if path.name != "manifest.json")
    for suffix in ["", *(f"/{stream['stream']}/{name}" for name in stored)]:
        recorder.exchanges.append(Exchange("files", f"/api/v1/auctions/{auction}/recordings{suffix}", user))


def add_backup_and_export(recorder: Recorder, out: Path) -> None:
    backup = recorder.directory / "backup"
    backup.mkdir()
    grpc = recorder.cluster.nodes[0].grpc
    output("admin", "--node", grpc, "--who", "recorder", "backup", "--to", backup.as_uri(), "--all")
    pack(backup, "*", out / "backup.tar.xz")
    (out / "export.jsonl").write_bytes(request(f"{recorder.url}/api/v1/auctions/{PREFIXES[0]}-sold/export").body)
    output("verify", out / "export.jsonl")


def add_schema(out: Path) -> None:
    schema = cql.SCHEMA.read_text(encoding="utf-8")
    if schema.encode() not in binary().read_bytes():
        raise RuntimeError(f"{cql.SCHEMA} is not the schema in RUSHROOM_BIN: record from the released commit")
    (out / "schema.cql").write_text("".join(f"{step};\n" for step in cql.steps(schema)), encoding="utf-8")


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("version", help="the release, as `rushroom --version` prints it")
    version = parser.parse_args().version
    destination = RELEASED / version / "data"
    if destination.exists():
        parser.error(f"{destination} exists: the fixtures of a release are never recorded again")
    if (built := output("--version").split()[1]) != version:
        parser.error(f"RUSHROOM_BIN is version {built}, not {version}")

    with tempfile.TemporaryDirectory() as name, signin.provider(Path(name)) as provider:
        scratch = Path(name)
        out = scratch / "out"
        out.mkdir()
        add_schema(out)
        recording = record_video(scratch / "demo")
        Recorder(scratch / "one", 1, provider).record(out / "one-node", lambda r: add_recording(r, recording))
        Recorder(scratch / "three", 3, provider).record(out / "three-nodes", lambda r: add_backup_and_export(r, out))
        shutil.copytree(out, destination)


if __name__ == "__main__":
    main()
