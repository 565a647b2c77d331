"""Adds what cluster version 8 stores about a cluster's members to the `three-nodes` fixture. `record.py` runs it."""

from cluster import FIRST_PORT, Node, run, wait_for

from stored.recorder import Recorder


def decommission_fourth_node(recorder: Recorder) -> None:
    """The cluster map keeps the node, and names the successor that serves its data."""
    cluster = recorder.cluster
    node = Node(4, recorder.directory / "decommissioned", FIRST_PORT)
    settings = {key: value for key, value in cluster.settings.items() if key != "cluster.initial_members"}
    node.start(settings | {"cluster.join": cluster.nodes[0].grpc}, cluster.clock_offset_s)
    try:
        wait_for("the fourth node", node.is_ready)
        recorder.admin("node", "decommission", str(node.id), "--wait")
    finally:
        if node.process:
            node.process.kill()
            node.process.wait()


def continue_without_third_node(recorder: Recorder) -> None:
    """Restarted replicas that stop waiting for a voter skip some terms, and their snapshots remember where."""
    cluster = recorder.cluster
    *running, missing = cluster.nodes
    cluster.kill()
    for node in running:
        node.start(cluster.settings, cluster.clock_offset_s)

    def are_ready() -> bool:
        # The command covers only the replicas that already wait.
        run("admin", "--node", running[0].grpc, "node", "stop-waiting", str(missing.id), "--force", "recording")
        return all(node.is_ready() for node in running)

    wait_for("two nodes to continue alone", are_ready)
    missing.start(cluster.settings, cluster.clock_offset_s)
    wait_for("the third node", missing.is_ready)
