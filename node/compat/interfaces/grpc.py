"""gRPC methods and the wire format of their messages, from the `.proto` files.

Messages are matched by where they are used, starting from each method. Message, field and enum value names may change;
numbers, types, cardinality and oneof membership may not.
"""

import re
from collections.abc import Iterator
from pathlib import Path

from . import sources
from .snapshot import Json

STATEMENT = re.compile(r"\s*([^;{}]*?)\s*([;{}])")
RPC = re.compile(r"rpc (\w+) ?\((stream )?([\w.]+)\) ?returns ?\((stream )?([\w.]+)\)")
FIELD = re.compile(r"(optional |repeated |map< ?\w+ ?, ?)?([\w.]+)(?: ?>)? \w+ ?= ?(\d+)")


def describe(root: Path) -> Json:
    return parse([path.read_text() for path in sources.files(root / "proto", ".proto")])


def parse(texts: list[str]) -> Json:
    """Describes each method as [request, response] and each field by number. A type is the last word of its entry."""
    methods: dict[str, list[str]] = {}
    types: dict[str, dict[str, str]] = {}
    for text in texts:
        _parse_file(text, methods, types)

    def qualify(scope: str, entry: str) -> str:
        label, _, name = entry.rpartition(" ")
        parts = scope.split(".")
        candidates = (".".join([*parts[:length], name.lstrip(".")]) for length in range(len(parts), -1, -1))
        return f"{label} {next((full for full in candidates if full in types), name)}".strip()

    methods = {name: [qualify(name, side) for side in sides] for name, sides in methods.items()}
    types = {name: {number: qualify(name, entry) for number, entry in body.items()} for name, body in types.items()}
    used: dict[str, dict[str, str]] = {}
    pending = [side for sides in methods.values() for side in sides]
    while pending:
        name = pending.pop().rpartition(" ")[2]
        if name in types and name not in used:
            used[name] = types[name]
            pending += types[name].values()
    return {"methods": methods, "types": used}


def _parse_file(text: str, methods: dict[str, list[str]], types: dict[str, dict[str, str]]) -> None:
    package = ""
    blocks: list[tuple[str, str]] = []
    for raw, end in STATEMENT.findall(re.sub(r"//[^\n]*|/\*.*?\*/", "", text, flags=re.DOTALL)):
        statement = " ".join(raw.split())
        keyword, _, name = statement.partition(" ")
        scope = ".".join([package, *(name for kind, name in blocks if kind != "oneof")])
        parent = blocks[-1][0] if blocks else "file"
        if keyword == "package":
            package = name
        elif parent == "service" and (rpc := RPC.match(statement)):
            methods[f"{scope}/{rpc[1]}"] = [(rpc[2] or "") + rpc[3], (rpc[4] or "") + rpc[5]]
        elif parent == "enum" and (value := re.match(r"\w+ ?= ?(-?\d+)", statement)):
            types[scope][value[1]] = "enumerator"
        elif parent in ("message", "oneof") and keyword != "option" and (field := FIELD.match(statement)):
            label = "oneof" if parent == "oneof" else (field[1] or "").replace(" ", "").replace(",", ">")
            types[scope][field[3]] = f"{label} {field[2]}".strip()
        elif end == ";" and keyword not in ("syntax", "import", "option", "reserved", ""):
            raise ValueError(f"cannot parse the protobuf statement `{statement}` in {scope}")
        if end == "{":
            blocks.append((keyword, name))
            if keyword in ("message", "enum"):
                types[f"{scope}.{name}"] = {}
        elif end == "}":
            blocks.pop()


def breaks(released: Json, current: Json) -> list[str]:
    compared: set[tuple[str, str]] = set()

    def compare(where: str, old: str, new: str) -> Iterator[str]:
        (old_label, _, old_type), (new_label, _, new_type) = old.rpartition(" "), new.rpartition(" ")
        composite = old_type in released["types"] and new_type in current["types"]
        if old_label != new_label or (not composite and old_type != new_type):
            yield f"{where}: changed from {old} to {new}"
        elif composite and (old_type, new_type) not in compared:
            compared.add((old_type, new_type))
            for number, entry in released["types"][old_type].items():
                if number in current["types"][new_type]:
                    yield from compare(f"{old_type} number {number}", entry, current["types"][new_type][number])
                else:
                    yield f"{old_type} number {number}: removed"

    found = []
    for method, sides in released["methods"].items():
        if method not in current["methods"]:
            found.append(f"{method}: removed")
            continue
        for side, old, new in zip(("request", "response"), sides, current["methods"][method], strict=True):
            found += compare(f"{method} {side}", old, new)
    return found
