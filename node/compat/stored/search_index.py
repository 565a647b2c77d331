"""The search index of a node's embedded archive, and the queries that the `three-nodes` fixtures are searched with."""

import json
from pathlib import Path

from cluster import Node

QUERIES = ("q=snapshot", "q=snapshto&fuzzy=true&state=closed", "q=snapshot&currency=KRW&min=1")


def index_of(node: Node) -> Path:
    return node.data / "archive/search"


def is_indexed(node: Node) -> bool:
    """Whether the index's last commit completes a rebuild."""
    try:
        payload = json.loads((index_of(node) / "meta.json").read_bytes()).get("payload")
    except FileNotFoundError:
        return False
    return bool(payload) and json.loads(payload)[1]["rebuild_from"] is None
