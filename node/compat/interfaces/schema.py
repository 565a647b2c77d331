"""Backward compatibility of JSON Schemas.

A request schema must accept everything that it accepted and keep its fields. A response schema must keep its fields,
enum values and variants, and must not gain a JSON type such as null. New optional request fields, new response fields,
new enum values and new variants are compatible.

Both schemas are first expanded into variants that each have one type and at most one enum value. This makes the
comparison independent of how a schema is spelled with `$ref`, `allOf`, `oneOf` and `anyOf`.
"""

import json
import re
from collections.abc import Iterator
from typing import Any, Literal

from .snapshot import Json

Direction = Literal["request", "response"]

ANNOTATIONS = {"description", "title", "summary", "example", "examples", "deprecated", "discriminator", "externalDocs"}
LOWER_BOUNDS = ("minimum", "exclusiveMinimum", "minLength", "minItems", "minProperties")
UPPER_BOUNDS = ("maximum", "exclusiveMaximum", "maxLength", "maxItems", "maxProperties")
SUBSCHEMAS = ("items", "additionalProperties", "propertyNames")
# A keyword outside this set is compared for equality, so an unfamiliar constraint cannot pass unnoticed.
UNDERSTOOD = {"type", "const", "properties", "required", "format", "default", *LOWER_BOUNDS, *UPPER_BOUNDS, *SUBSCHEMAS}
# Code generators give an integer without a format 32 bits. Its range is compared separately, by its bounds.
WIDER_FORMATS = {(None, "int64"), ("int32", "int64"), ("float", "double")}


def normalize(schema: Any) -> Any:
    """Drops annotations and shortens each `$ref` to the schema's name."""
    if isinstance(schema, list):
        return [normalize(item) for item in schema]
    if not isinstance(schema, dict):
        return schema
    result: Json = {}
    for keyword, value in schema.items():
        if keyword == "$ref":
            result[keyword] = value.rpartition("/")[2]
        elif keyword == "properties":
            result[keyword] = {name: normalize(field) for name, field in value.items()}
        elif keyword in ("enum", "const", "default"):
            result[keyword] = value
        elif keyword not in ANNOTATIONS and not keyword.startswith("x-"):
            result[keyword] = normalize(value)
    return result


def referenced(value: Any, schemas: Json) -> set[str]:
    """Returns the names of the schemas that `value` refers to, directly or indirectly."""
    names: set[str] = set()
    pending = [value]
    while pending:
        for name in set(re.findall(r'"\$ref": "([^"]+)"', json.dumps(pending.pop()))) - names:
            names.add(name)
            pending.append(schemas[name])
    return names


def variants(schema: Json, schemas: Json) -> list[Json]:
    own = dict(schema)
    factors = [variants(part, schemas) for part in own.pop("allOf", [])]
    if "$ref" in own:
        # A dangling reference has no variants, so it is reported like a removed type.
        name = own.pop("$ref")
        factors.append(variants(schemas[name], schemas) if name in schemas else [])
    for keyword in ("oneOf", "anyOf"):
        if keyword in own:
            factors.append([variant for part in own.pop(keyword) for variant in variants(part, schemas)])
    if isinstance(own.get("type"), list):
        factors.append([{"type": name} for name in own.pop("type")])
    if words := re.fullmatch(r"\^\(([\w|-]+)\)\$", own.get("pattern", "")):
        del own["pattern"]
        own["enum"] = [*words[1].split("|"), None]
    if "enum" in own:
        factors.append([{"const": value} for value in own.pop("enum")])
    result = [own]
    for factor in factors:
        result = [both for left in result for right in factor if (both := _intersect(left, right)) is not None]
    return result


def _intersect(left: Json, right: Json) -> Json | None:
    if any(keyword in left and keyword in right and left[keyword] != right[keyword] for keyword in ("type", "const")):
        return None
    both = left | right
    if "const" in both and "type" in both and (both["const"] is None) != (both["type"] == "null"):
        return None
    for keyword in left.keys() & right.keys():
        if keyword == "required":
            both[keyword] = left[keyword] + right[keyword]
        elif keyword == "properties":
            shared = left[keyword].keys() & right[keyword].keys()
            merged = {name: {"allOf": [left[keyword][name], right[keyword][name]]} for name in shared}
            both[keyword] = left[keyword] | right[keyword] | merged
        elif keyword in LOWER_BOUNDS:
            both[keyword] = max(left[keyword], right[keyword])
        elif keyword in UPPER_BOUNDS:
            both[keyword] = min(left[keyword], right[keyword])
    return both


class Comparison:
    """Compares schemas of a released document with those of the current one, for one direction."""

    def __init__(self, released: Json, current: Json, direction: Direction) -> None:
        self.released = released
        self.current = current
        self.is_request = direction == "request"
        self.in_progress: set[str] = set()

    def named(self, name: str) -> list[str]:
        if name not in self.current:
            return [f"schema {name}: removed"]
        return self.breaks(f"schema {name}", self.released[name], self.current[name])

    def breaks(self, where: str, old: Json, new: Json) -> list[str]:
        """Skips a reference that is the same on both sides: `named` reports on its target once."""
        pair = json.dumps([old, new])
        if (old == new and "$ref" in old) or pair in self.in_progress:
            return []
        self.in_progress.add(pair)
        olds, news = variants(old, self.released), variants(new, self.current)
        found = [finding for variant in olds for finding in self._closest(where, variant, news)]
        self.in_progress.remove(pair)
        old_types = {variant.get("type") for variant in olds}
        if not self.is_request and None not in old_types:
            added = {variant.get("type", "any type") for variant in news} - old_types
            found += [f"{where}: may now be {name}" for name in sorted(added)]
        return list(dict.fromkeys(found))

    def _closest(self, where: str, old: Json, news: list[Json]) -> list[str]:
        kind = old.get("type")
        if self.is_request:
            candidates = [
                new for new in news if new.get("type") in (kind, None, "number" if kind == "integer" else kind)
            ]
        elif kind == "null":
            return []
        else:
            candidates = [new for new in news if kind in (new.get("type"), None)]
        if not candidates:
            return [f"{where}: type {kind} was removed"]
        if "const" in old:
            candidates = [new for new in candidates if new.get("const", old["const"]) == old["const"]]
            if not candidates:
                return [f"{where}: value {json.dumps(old['const'])} was removed"]
        for name, field in old.get("properties", {}).items():
            if len(field.get("enum", [])) == 1 and name in old.get("required", []):
                where += f"[{name}={field['enum'][0]}]"
                candidates = [new for new in candidates if self._has_tag(new, name, field)]
                if not candidates:
                    return [f"{where}: removed"]
        return min((list(self._variant(where, old, new)) for new in candidates), key=len)

    def _has_tag(self, new: Json, name: str, tag: Json) -> bool:
        return name in new.get("properties", {}) and not self.breaks(name, tag, new["properties"][name])

    def _variant(self, where: str, old: Json, new: Json) -> Iterator[str]:
        old_required, new_required = set(old.get("required", [])), set(new.get("required", []))
        for name, field in old.get("properties", {}).items():
            if name not in new.get("properties", {}):
                yield f"{where}.{name}: removed"
                continue
            yield from self.breaks(f"{where}.{name}", field, new["properties"][name])
            if not self.is_request and name in old_required - new_required:
                yield f"{where}.{name}: now optional"
        for keyword in SUBSCHEMAS:
            before, after = old.get(keyword, True), new.get(keyword, True)
            if self.is_request and after is False and before is not False:
                yield f"{where}: {keyword} are now refused"
            elif before is not False and (isinstance(before, dict) or isinstance(after, dict)):
                before, after = (side if isinstance(side, dict) else {} for side in (before, after))
                yield from self.breaks(f"{where}[]", before, after)
        if self.is_request:
            yield from (f"{where}.{name}: now required" for name in sorted(new_required - old_required))
            changed = _narrowed(old, new)
        else:
            changed = [key for key in ("format", "minItems", "prefixItems") if key in old and old[key] != new.get(key)]
        for keyword in changed:
            yield f"{where}: {keyword} changed from {old.get(keyword)} to {new.get(keyword)}"


def _narrowed(old: Json, new: Json) -> list[str]:
    """Returns the keywords by which `new` refuses or reinterprets a request that `old` accepted."""
    if "const" in old:
        return []
    keywords = [key for key in LOWER_BOUNDS if key in new and (key not in old or new[key] > old[key])]
    keywords += [key for key in UPPER_BOUNDS if key in new and (key not in old or new[key] < old[key])]
    keywords += [key for key in sorted(new.keys() - UNDERSTOOD) if new[key] != old.get(key)]
    if "const" in new:
        keywords.append("const")
    if "default" in old and old["default"] != new.get("default"):
        keywords.append("default")
    formats = (old.get("format"), new.get("format"))
    if "format" in new and formats[0] != formats[1] and formats not in WIDER_FORMATS:
        keywords.append("format")
    return keywords


def named_breaks(released: Json, current: Json, requests: Any, responses: Any) -> list[str]:
    """Checks each named schema in the directions in which it is used; an unused one counts as a response."""
    inputs = referenced(requests, released)
    outputs = referenced([responses, [{"$ref": name} for name in released.keys() - inputs]], released)
    as_request, as_response = Comparison(released, current, "request"), Comparison(released, current, "response")
    found = [finding for name in sorted(inputs) for finding in as_request.named(name)]
    found += [finding for name in sorted(outputs) for finding in as_response.named(name)]
    return list(dict.fromkeys(found))
