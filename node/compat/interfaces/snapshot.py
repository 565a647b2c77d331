"""Reads and writes snapshots: JSON files of named sections, with one item on each line so that a diff is readable."""

import json
from itertools import dropwhile
from pathlib import Path
from typing import Any

Json = dict[str, Any]

RELEASED = Path(__file__).resolve().parents[1] / "released"
REPOSITORY = Path(__file__).resolve().parents[3]


def releases(name: str) -> list[str]:
    """Returns the releases from the first one that has this snapshot."""
    recorded = sorted(RELEASED.glob("*/interfaces"))
    versions = [path.parent.name for path in dropwhile(lambda path: not (path / f"{name}.json").exists(), recorded)]
    if not versions:
        raise FileNotFoundError(f"no {name} snapshots in {RELEASED}")
    return versions


def load(version: str, name: str) -> Json:
    snapshot: Json = json.loads((RELEASED / version / "interfaces" / f"{name}.json").read_text())
    return snapshot


def render(snapshot: Json) -> str:
    sections = []
    for section, items in snapshot.items():
        if isinstance(items, dict):
            lines = [f"    {json.dumps(name)}: {json.dumps(items[name], sort_keys=True)}" for name in sorted(items)]
            opening, closing = "{}"
        else:
            lines = [f"    {json.dumps(item)}" for item in sorted(items)]
            opening, closing = "[]"
        sections.append(f"  {json.dumps(section)}: {opening}\n" + ",\n".join(lines) + f"\n  {closing}")
    return "{\n" + ",\n".join(sections) + "\n}\n"
