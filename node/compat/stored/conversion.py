"""Kills a stored cluster at each step of its first start: the conversion to block trees, and the migration."""

import contextlib
import functools
import itertools
import signal
import subprocess
from collections import Counter
from pathlib import Path

from cluster import Cluster, Node, NodeExited, wait_for

from stored.fixtures import Fixture

CLUSTER_VERSION = 8
HEAD_PREFIX = b"RUSHSNAP\x04\0\0\0"


def unconverted(paths: list[Path]) -> list[Path]:
    """Returns those of the fixtures that are below `CLUSTER_VERSION`."""
    return [path for path in paths if not Fixture.load(path).manifest.has_version(CLUSTER_VERSION)]


def shard_count(cluster: Cluster) -> int:
    return int(cluster.settings["cluster.shards"])


def head_count(node: Node) -> int:
    """Returns how many of the node's auction shards are converted."""
    snapshots = (path for path in node.data.glob("raft/snapshots/*.snap") if path.stem != "shard-0000")
    return sum(path.read_bytes().startswith(HEAD_PREFIX) for path in snapshots)


def packs(node: Node) -> list[Path]:
    return sorted(node.data.glob("raft/blocks/*.pack"))


def await_heads(cluster: Cluster) -> None:
    def is_converted(node: Node) -> bool:
        return head_count(node) == shard_count(cluster)

    for node in cluster.nodes:
        wait_for(f"the heads of node {node.id}", functools.partial(is_converted, node))
        assert packs(node), f"node {node.id} has no packs"


def pack_sizes(node: Node) -> dict[str, int]:
    """Returns the bytes in the packs of each auction shard that has any."""
    sizes: Counter[str] = Counter()
    for pack in packs(node):
        sizes[pack.name.split("-")[1]] += pack.stat().st_size
    return {shard: size for shard, size in sizes.items() if size and shard != "0000"}


def require_trees(cluster: Cluster) -> None:
    """Raises `RuntimeError` unless every replica of an auction shard has a head, and blocks in a pack."""
    for node in cluster.nodes:
        if not head_count(node) == len(pack_sizes(node)) == shard_count(cluster):
            raise RuntimeError(f"node {node.id} has {head_count(node)} heads, and the packs {pack_sizes(node)}")


def _build_crash_library(scratch: Path) -> Path:
    library = scratch / "crash.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("crash.c"), "-ldl"], check=True)
    return library


def _crash_at(cluster: Cluster, library: Path, step: str) -> None:
    """Starts the nodes. The first to reach `step` dies there, and the others are killed wherever they are."""
    cluster.variables = {"LD_PRELOAD": str(library), "CRASH_AT": step}
    try:
        with contextlib.suppress(NodeExited):
            cluster.start()
        wait_for(f"a crash at {step}", lambda: any(node.exit_code() is not None for node in cluster.nodes))
    finally:
        _kill(cluster)


def _kill(cluster: Cluster) -> None:
    cluster.kill()
    cluster.variables = {}
    for node in cluster.nodes:
        assert node.exit_code() == -signal.SIGKILL, node.log_tail()


def migrate_with_crashes(cluster: Cluster, scratch: Path) -> None:
    """Takes a stopped cluster, and leaves it migrated and killed. Each start survives more writes of jobs."""
    library = _build_crash_library(scratch)
    for crashes in itertools.count():
        cluster.variables = {"LD_PRELOAD": str(library), "CRASH_AT": "job-write", "CRASH_AFTER": str(2**crashes)}
        try:
            with contextlib.suppress(NodeExited):
                cluster.start()
                break
        finally:
            _kill(cluster)
    assert crashes >= 2, f"the migration has finished after {crashes} crashes"


def convert_with_crashes(cluster: Cluster, scratch: Path) -> None:
    """Takes a stopped cluster, and leaves it converted and killed."""
    library = _build_crash_library(scratch)
    # A start loads the old snapshots into packs.
    _crash_at(cluster, library, "inside-block")
    _crash_at(cluster, library, "before-head")
    assert not any(map(head_count, cluster.nodes))
    _crash_at(cluster, library, "after-head")
    assert 0 < max(map(head_count, cluster.nodes)) < shard_count(cluster)

    with cluster:
        await_heads(cluster)
    for node in cluster.nodes:
        # A rebuild from the peers would hide a conversion that has lost a replica.
        reports = [line for line in node.log.read_text().splitlines() if "corrupt" in line]
        assert not reports, reports
