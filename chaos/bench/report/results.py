"""A benchmark's result with its provenance, and the JSON files that hold results."""

import json
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

Figures = dict[str, Any]


class ReportError(Exception):
    """A failure whose message is meant for the user."""


@dataclass(frozen=True)
class Result:
    commit: str
    machine: str
    date: str
    command: str
    figures: Figures
    note: str = ""
    violates_guarantee: bool = False


Results = dict[str, Result]


def load(path: Path) -> Results:
    if not path.exists():
        return {}
    try:
        return {name: Result(**fields) for name, fields in json.loads(path.read_text()).items()}
    except (ValueError, TypeError, AttributeError) as error:
        raise ReportError(f"cannot read the results in {path}: {error}") from error


def save(path: Path, results: Results) -> None:
    write_atomically(path, json.dumps({name: asdict(results[name]) for name in sorted(results)}, indent=1) + "\n")


def write_atomically(path: Path, text: str) -> None:
    temporary = path.with_name(f"{path.name}.tmp")
    temporary.write_text(text)
    temporary.replace(path)
