"""Reads and writes snapshots: JSON files of named sections, with one item on each line so that a diff is readable."""

import json
from pathlib import Path
from typing import Any

Json = dict[str, Any]

RELEASED = Path(__file__).resolve().parents[1] / "released"
REPOSITORY = Path(__file__).resolve().parents[3]


def directory() -> Path:
    """Only the latest release has snapshots."""
    (found,) = RELEASED.glob("*/interfaces")
    return found


def load(name: str) -> Json:
    snapshot: Json = json.loads((directory() / f"{name}.json").read_text())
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
