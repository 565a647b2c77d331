"""Finds the two copies of each object in a backup, by the naming rules of release 0.6.0."""

import re
from pathlib import Path

SECOND_NODE_BIT = 1 << 63
SECOND_LEVEL_BIT = 1 << 7


def _twin_name(name: str) -> str:
    if segment := re.fullmatch(r"(\d+)-(\d+)(.*\.seg)", name):
        return f"{segment[1]}-{int(segment[2]) ^ SECOND_NODE_BIT}{segment[3]}"
    if block := re.fullmatch(r"(\d+)-([0-9a-f]{32})", name):
        return f"{int(block[1]) ^ SECOND_LEVEL_BIT}-{block[2]}"
    return f"copy.{name}.2"


def _is_first(name: str) -> bool:
    if segment := re.fullmatch(r"\d+-(\d+).*\.seg", name):
        return int(segment[1]) < SECOND_NODE_BIT
    if block := re.fullmatch(r"(\d+)-[0-9a-f]{32}", name):
        # A root has level 255, and its second copy 127.
        return int(block[1]) < SECOND_LEVEL_BIT - 1 or int(block[1]) == 0xFF
    return not name.startswith("copy.")


def pairs(backup: Path) -> list[tuple[Path, Path]]:
    """Returns the first and the second copy of each object that has both."""
    firsts = (path for path in sorted(backup.rglob("*")) if path.is_file() and _is_first(path.name))
    return [(first, second) for first in firsts if (second := first.with_name(_twin_name(first.name))).exists()]
