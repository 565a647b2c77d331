"""Removes what an OpenAPI or AsyncAPI document marks as deprecated. A snapshot promises only the current names."""

import re
from typing import Any

from .snapshot import Json


def without_deprecated(value: Any) -> Any:
    if isinstance(value, list):
        return [without_deprecated(item) for item in value if not _is_deprecated(item) and not _is_old_variant(item)]
    if not isinstance(value, dict):
        return value
    kept: Json = {name: without_deprecated(item) for name, item in value.items() if not _is_deprecated(item)}
    if isinstance(kept.get("required"), list) and "properties" in kept:
        removed = value["properties"].keys() - kept["properties"].keys()
        kept["required"] = [name for name in kept["required"] if name not in removed]
    if old := re.fullmatch(r"`(\w+)` is the deprecated spelling\.", str(kept.get("description"))):
        kept["enum"] = [name for name in kept["enum"] if name != old[1]]
    return kept


def _is_deprecated(value: Any) -> bool:
    return isinstance(value, dict) and value.get("deprecated") is True


def _is_old_variant(value: Any) -> bool:
    """Such a variant of a request has a required field under its old name only."""
    fields = value.get("properties", {}) if isinstance(value, dict) else {}
    successors = (re.fullmatch(r"Use `(\w+)`\.", str(field.get("description"))) for field in fields.values())
    return any(successor and successor[1] not in fields for successor in successors)
