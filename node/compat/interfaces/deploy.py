"""What operators' own files refer to: the systemd units with their paths and signals, and the Helm chart's values."""

import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml  # type: ignore[import-untyped]

from . import sources
from .snapshot import Json

# The other directives are sandboxing and tuning, which may change.
DIRECTIVES = {
    *("ExecStart", "ExecReload", "EnvironmentFile", "KillSignal", "RestartPreventExitStatus"),
    *("User", "Group", "StateDirectory", "WorkingDirectory", "ReadWritePaths", "WantedBy"),
}


def describe(root: Path) -> Json:
    deploy = root / "node/deploy"
    units = [*sources.files(deploy, ".service"), *sources.files(deploy, ".timer")]
    values = yaml.safe_load((deploy / "helm/rushroom/values.yaml").read_bytes())
    return {
        "unit": {
            f"{unit.name} {directive}": value
            for unit in units
            for directive, value in re.findall(r"^(\w+)=(.*)", unit.read_text(), re.MULTILINE)
            if directive in DIRECTIVES
        },
        "chart value": dict(_leaves(values)),
    }


def _leaves(values: Json, prefix: str = "") -> Iterator[tuple[str, Any]]:
    for name, value in values.items():
        if value and isinstance(value, dict):
            yield from _leaves(value, f"{prefix}{name}.")
        else:
            yield prefix + name, value


def breaks(released: Json, current: Json) -> list[str]:
    found = []
    for kind, items in released.items():
        for name, value in items.items():
            if name not in current[kind]:
                found.append(f"{kind} {name}: removed")
            # Compared as JSON, because 0 == False in Python.
            elif (before := json.dumps(value)) != (after := json.dumps(current[kind][name])):
                found.append(f"{kind} {name}: changed from {before} to {after}")
    return found
