"""Names that only the source tree declares (make targets, stages, alerts and variables), and webhook types."""

import os
import re
from collections.abc import Iterator
from pathlib import Path

from .snapshot import Json

SKIPPED_DIRECTORIES = {"target", "node_modules", "out", "dist", "tests", "testkit", "compat"}


def files(root: Path, suffix: str) -> Iterator[Path]:
    """Yields the product's source files, without tests and build output."""
    for directory, children, names in os.walk(root):
        children[:] = sorted(name for name in children if name not in SKIPPED_DIRECTORIES and not name.startswith("."))
        yield from (Path(directory, name) for name in sorted(names) if name.endswith(suffix) and name != "tests.rs")


def rust_code(path: Path) -> str:
    """Returns a Rust file without its comment lines and its inline test module."""
    code = re.split(r"^#\[cfg\(test\)\]\nmod \w+ \{", path.read_text(), flags=re.MULTILINE)[0]
    return re.sub(r"^\s*//.*$", "", code, flags=re.MULTILINE)


def stages(root: Path) -> list[str]:
    """Returns the NAME of each function `stage_NAME` in `.ci/stages`, and in the files of `.ci/lib` that it loads."""
    scripts = [root / ".ci/stages"]
    names: set[str] = set()
    for script in scripts:
        code = re.sub(r"^\s*#.*$", "", script.read_text(), flags=re.MULTILINE)
        names.update(re.findall(r"^stage_([\w-]+) *\(\)", code, re.MULTILINE))
        # A loop sources the files of a pattern.
        for pattern in re.findall(r"\.ci/lib/[\w/*.-]+", code):
            scripts.extend(path for path in root.glob(pattern) if path.is_file() and path not in scripts)
    return sorted(names)


def describe(root: Path, openapi_document: Json) -> Json:
    rules = re.findall(r"^([a-z][\w -]*):(?!=)", (root / "Makefile").read_text(), re.MULTILINE)
    alert_rules = "".join(path.read_text() for path in files(root, "alerts.yml"))
    programs = "".join(rust_code(path) for path in files(root, ".rs"))
    return {
        "webhook type": sorted(openapi_document["webhooks"]),
        "make target": sorted({target for rule in rules for target in rule.split()}),
        "stage": stages(root),
        "alert": sorted(set(re.findall(r"^\s*- alert: (\w+)", alert_rules, re.MULTILINE))),
        "variable": sorted(set(re.findall(r'\b(?:var|var_os|try_from_env)\(\s*"((?:RUSHROOM|CHAOS)_\w+)"', programs))),
    }


def breaks(released: Json, current: Json) -> list[str]:
    return [
        f"{kind} {name}: removed" for kind, names in released.items() for name in names if name not in current[kind]
    ]
