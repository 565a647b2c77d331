#!/usr/bin/env python3
"""Backs up a large shard, restores it into a new cluster and rebuilds it on another node, with real processes.

    RUSHROOM_BIN=target/release/rushroom .ci/netns chaos/bench/large_shard.py --mib 420 4200

Prints the time and the peak memory of each step, as one line of JSON for each size. The records are random bytes, so
every file and stream has the full size although it is compressed. It needs `age-keygen`, and four times the size in
TMPDIR. A run fails unless the rebuilt replica, once it leads, returns exactly the records that were generated.
"""

import argparse
import contextlib
import http.client
import itertools
import json
import os
import random
import re
import shutil
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Iterable, Iterator
from pathlib import Path

MIB = 1 << 20
VALUE_BYTES = 64_000
# Sorts after every real kind, so that the records are one run at the end of a backup.
KIND = b"zz_synthetic"
STEP_TIMEOUT_S = 3600
SHARD = "/api/v1/admin/shards/1"
BINARY = os.environ.get("RUSHROOM_BIN", "rushroom")
# Other RUSHROOM_* variables would override settings.
ENVIRONMENT = {name: value for name, value in os.environ.items() if not name.startswith("RUSHROOM_")}

Figures = dict[str, float]


def field(number: int, value: bytes) -> bytes:
    """Encodes a length-delimited protobuf field."""
    head, length = [number << 3 | 2], len(value)
    while length >= 0x80:
        head.append(length & 0x7F | 0x80)
        length >>= 7
    return bytes([*head, length]) + value


def records(count: int) -> Iterator[bytes]:
    """Yields the `records` fields of a `log.v1.State`. Values repeat only far beyond the compressor's window."""
    pool, version = random.Random(1).randbytes(256 * VALUE_BYTES), b"\x20\x01"
    for n in range(count):
        at = n % 256 * VALUE_BYTES
        key = field(1, KIND) + field(2, b"seller") + field(3, b"%010d" % n)
        yield field(11, key + version + field(5, pool[at : at + VALUE_BYTES]))


def proc_number(pid: int, file: str, name: str) -> int:
    found = re.search(rf"^{name}:\s*(\d+)", Path(f"/proc/{pid}/{file}").read_text(), re.MULTILINE)
    return int(found[1]) if found else 0


def wait_for(what: str, is_done: Callable[[], bool]) -> None:
    deadline = time.monotonic() + STEP_TIMEOUT_S
    while not is_done():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {STEP_TIMEOUT_S} s for {what}")
        time.sleep(0.2)


class Node:
    """A running node of a cluster with one auction shard."""

    def __init__(self, directory: Path, node_id: int, seed: str = "") -> None:
        self.port = 18000 + 10 * node_id
        self.grpc = f"127.0.0.1:{self.port + 1}"
        self.snapshot = directory / "raft/snapshots/shard-0001.snap"
        self.blocks = directory / "raft/blocks"
        self.log = directory.with_suffix(".log")
        self.command_peak_mib = 0
        settings = {
            "node.id": node_id,
            "node.zone": f"zone-{node_id}",
            "node.dir": directory,
            "http.listen": f"127.0.0.1:{self.port}",
            "grpc.listen": self.grpc,
            "media.trunk_port": self.port + 2,
            "cluster.shards": 1,
            "cluster.secret": random.Random(2).randbytes(32).hex(),
            "cluster.join": seed,
            "admin.http": "true",
        }
        command = [BINARY, "node", "--die-with", str(os.getpid())]
        command += [f"--set={key}={value}" for key, value in settings.items()]
        with self.log.open("ab") as log:
            self.process = subprocess.Popen(command, env=ENVIRONMENT, stdout=log, stderr=log)
        wait_for(f"node {node_id}", self.is_ready)

    def close(self) -> None:
        self.process.kill()
        self.process.wait()

    def is_ready(self) -> bool:
        if self.process.poll() is not None:
            raise RuntimeError(f"the node has exited: {self.log.read_text()[-2000:]}")
        with contextlib.suppress(ConnectionError):
            return self.request("/readyz").status == 200
        return False

    def request(self, path: str, token: str = "", body: Iterable[bytes] | None = None) -> http.client.HTTPResponse:
        connection = http.client.HTTPConnection("127.0.0.1", self.port, timeout=STEP_TIMEOUT_S)
        headers = {"Authorization": f"Bearer {token}", "Content-Type": "application/octet-stream"} if token else {}
        connection.request("GET" if body is None else "POST", path, body, headers)
        response = connection.getresponse()
        if token and response.status != 200:
            raise RuntimeError(f"{path}: {response.status} {response.read()!r}")
        return response

    def admin(self, *arguments: str | Path) -> str:
        """Runs an admin command, and records its peak memory."""
        with tempfile.TemporaryFile("w+") as output, tempfile.TemporaryFile("w+") as errors:
            command = [BINARY, "admin", "--json", "--node", self.grpc, *arguments]
            process = subprocess.Popen(command, env=ENVIRONMENT, stdout=output, stderr=errors)
            while process.poll() is None:
                self.command_peak_mib = proc_number(process.pid, "status", "VmHWM") // 1024 or self.command_peak_mib
                time.sleep(0.02)
            output.seek(0)
            errors.seek(0)
            if process.returncode:
                raise RuntimeError(f"admin {arguments[0]} failed: {output.read()} {errors.read()[-2000:]}")
            return output.read()

    def has_replica_on(self, node_id: int) -> bool:
        shard = json.loads(self.admin("shard", "list"))["shards"][1]
        return node_id in shard["replicas"] and not shard["goal"]


@contextlib.contextmanager
def measure(figures: Figures, step: str, **nodes: Node) -> Iterator[None]:
    """Records the step's time, and each node's peak resident set above its level before the step."""
    for node in nodes.values():
        Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")
    before = {role: proc_number(node.process.pid, "status", "VmRSS") for role, node in nodes.items()}
    began = time.monotonic()
    yield
    figures[f"{step}_s"] = round(time.monotonic() - began, 1)
    for role, node in nodes.items():
        peak = proc_number(node.process.pid, "status", "VmHWM")
        figures[f"{step}_{role}_peak_mib"] = peak // 1024
        figures[f"{step}_{role}_extra_mib"] = (peak - before[role]) // 1024
    print(f"{step}: {figures[f'{step}_s']} s", file=sys.stderr)


def fill(node: Node, count: int) -> str:
    """Restores the shard's own backup with the records appended. Returns an API token, which is stored in the shard."""
    token = str(
        json.loads(node.admin("token", "create", "bench", "--scope", "backups:create,backups:restore"))["token"]
    )
    empty = node.request(f"{SHARD}/backup", token).read()
    node.request(f"{SHARD}/restore?force=benchmark", token, itertools.chain([empty], records(count))).read()
    return token


def check_records(node: Node, token: str, count: int) -> None:
    """Downloads the shard from its leader, and compares every record."""
    response = node.request(f"{SHARD}/backup", token)
    head = response.read(MIB)
    unread = head[head.index(next(records(1))) :]
    for n, expected in enumerate(records(count)):
        unread += response.read(max(0, len(expected) - len(unread)))
        if not unread.startswith(expected):
            raise RuntimeError(f"record {n} differs on the rebuilt replica")
        unread = unread[len(expected) :]


def run(directory: Path, mib: int) -> Figures:
    figures: Figures = {"mib": mib}
    count, store, key = mib * MIB // VALUE_BYTES, directory / "backup", directory / "key"
    subprocess.run(["age-keygen", "-o", key], check=True, capture_output=True)
    recipient = subprocess.check_output(["age-keygen", "-y", key], text=True).strip()

    with contextlib.closing(Node(directory / "source", 1)) as source, measure(figures, "upload", node=source):
        token = fill(source, count)
    with measure(figures, "restart"):
        source = Node(directory / "source", 1)
    with contextlib.closing(source):
        figures["restart_read_mib"] = proc_number(source.process.pid, "io", "rchar") // MIB
        with measure(figures, "backup", node=source):
            source.admin("backup", "--all", "--to", store.as_uri(), "--encrypt-to", recipient)
    figures["backup_command_peak_mib"] = source.command_peak_mib
    figures["backup_bytes"] = sum(part.stat().st_size for part in store.glob("shard-0001/*/part-*"))
    shutil.rmtree(directory / "source")

    with contextlib.closing(Node(directory / "target", 1)) as target:
        with measure(figures, "restore", node=target):
            target.admin("restore", "--all", "--from", store.as_uri(), "--identity", key)
        figures["restore_command_peak_mib"] = target.command_peak_mib
        shutil.rmtree(store)
        target.admin("pause")
        with contextlib.closing(Node(directory / "peer", 2, target.grpc)) as peer:
            with measure(figures, "rebuild", sender=target, receiver=peer):
                target.admin("rebalance", "resume")
                wait_for("the transfer", peer.snapshot.exists)
            stored = [peer.snapshot, *peer.blocks.glob("shard-0001-*.pack")]
            figures["rebuilt_snapshot_bytes"] = sum(path.stat().st_size for path in stored)
            wait_for("the new voter", lambda: target.has_replica_on(2))
            target.admin("shard", "transfer-leader", "1", "--to", "2")
            check_records(peer, token, count)
    return figures


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--mib", type=int, nargs="+", default=[420, 4200], help="the sizes of the shard")
    for mib in parser.parse_args().mib:
        with tempfile.TemporaryDirectory() as directory:
            print(json.dumps(run(Path(directory), mib)), flush=True)


if __name__ == "__main__":
    main()
