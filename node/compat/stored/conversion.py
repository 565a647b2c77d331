"""Raises a stored cluster to the version with block trees, and kills it at each step of the conversion."""

import contextlib
import functools
import signal
import subprocess
from collections import Counter
from collections.abc import Iterator
from pathlib import Path

from cluster import Cluster, Node, NodeExited, run, wait_for

from stored.fixtures import Fixture

CLUSTER_VERSION = "8"
HEAD_PREFIX = b"RUSHSNAP\x04\0\0\0"


def unconverted(paths: list[Path]) -> list[Path]:
    """Returns those of the fixtures that are below `CLUSTER_VERSION`."""
    return [path for path in paths if not Fixture.load(path).manifest.has_version(int(CLUSTER_VERSION))]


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


@contextlib.contextmanager
def _crashing_at(cluster: Cluster, library: Path, step: str) -> Iterator[None]:
    """The body starts the nodes. The first to reach `step` dies there, and the others are killed wherever they are."""
    cluster.variables = {"LD_PRELOAD": str(library), "CRASH_AT": step}
    try:
        with contextlib.suppress(NodeExited):
            yield
        wait_for(f"a crash at {step}", lambda: any(node.exit_code() is not None for node in cluster.nodes))
    finally:
        cluster.kill()
        cluster.variables = {}
    for node in cluster.nodes:
        assert node.exit_code() == -signal.SIGKILL, node.log_tail()


def convert_with_crashes(cluster: Cluster, scratch: Path) -> None:
    """Takes a stopped cluster, and leaves it converted and killed."""
    library = scratch / "crash.so"
    subprocess.run(["cc", "-shared", "-fPIC", "-o", library, Path(__file__).with_name("crash.c"), "-ldl"], check=True)

    # A start loads the old snapshots into packs.
    with _crashing_at(cluster, library, "inside-block"):
        cluster.start()
    with _crashing_at(cluster, library, "before-head"):
        cluster.start()
        # The node may die before it responds.
        run("admin", "--node", cluster.nodes[0].grpc, "cluster", "upgrade", "--to", CLUSTER_VERSION)
    assert not any(map(head_count, cluster.nodes))
    with _crashing_at(cluster, library, "after-head"):
        cluster.start()
    assert 0 < max(map(head_count, cluster.nodes)) < shard_count(cluster)

    with cluster:
        await_heads(cluster)
    for node in cluster.nodes:
        # A rebuild from the peers would hide a conversion that has lost a replica.
        reports = [line for line in node.log.read_text().splitlines() if "corrupt" in line]
        assert not reports, reports
