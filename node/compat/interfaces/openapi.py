"""HTTP operations and schema names, from `rushroom openapi`."""

from collections.abc import Iterator

from .schema import Comparison, named_breaks, normalize
from .snapshot import Json

METHODS = ("get", "put", "post", "delete", "options", "head", "patch")
PROBLEM = {"application/problem+json": {"$ref": "Problem"}}
# No operation refers to this schema, so its direction cannot be inferred.
CLIENT_FRAME = "ClientFrame"


def describe(document: Json) -> Json:
    operations = {
        f"{method.upper()} {path}": _operation(document, item, item[method])
        for path, item in document["paths"].items()
        for method in METHODS
        if method in item
    }
    schemas = {name: normalize(schema) for name, schema in document["components"]["schemas"].items()}
    return {"operations": operations, "schemas": schemas}


def resolve(document: Json, value: Json) -> Json:
    """Follows `$ref` pointers within an OpenAPI or AsyncAPI document."""
    while "$ref" in value:
        pointer, value = value["$ref"], document
        for token in pointer.split("/")[1:]:
            value = value[token.replace("~1", "/").replace("~0", "~")]
    return value


def _content(holder: Json) -> Json:
    return {media: normalize(entry.get("schema", {})) for media, entry in holder.get("content", {}).items()}


def _operation(document: Json, item: Json, operation: Json) -> Json:
    inputs: Json = {}
    required = []
    for parameter in item.get("parameters", []) + operation.get("parameters", []):
        parameter = resolve(document, parameter)
        name = f"{parameter['in']} {parameter['name'].lower() if parameter['in'] == 'header' else parameter['name']}"
        inputs[name] = normalize(parameter.get("schema", {}))
        if parameter.get("required"):
            required.append(name)
    body = resolve(document, operation.get("requestBody", {}))
    inputs |= {f"body {media}": schema for media, schema in _content(body).items()}
    if body.get("required"):
        required.append("body")
    if all(operation.get("security", document.get("security")) or [{}]):
        required.append("authentication")
    responses = {}
    for status, response in operation["responses"].items():
        response = resolve(document, response)
        headers = {name.lower(): resolve(document, header) for name, header in response.get("headers", {}).items()}
        responses[status] = _content(response) | {
            f"header {name}": normalize(header.get("schema", {})) for name, header in headers.items()
        }
    return {
        "id": operation.get("operationId"),
        "inputs": inputs,
        "required": required,
        "responses": {status: content for status, content in responses.items() if content != PROBLEM},
        "problems": [status for status, content in responses.items() if content == PROBLEM],
    }


def breaks(released: Json, current: Json) -> list[str]:
    requests = Comparison(released["schemas"], current["schemas"], "request")
    responses = Comparison(released["schemas"], current["schemas"], "response")
    found: list[str] = []
    for name, old in released["operations"].items():
        if name in current["operations"]:
            found += _operation_breaks(name, old, current["operations"][name], requests, responses)
        else:
            found.append(f"{name}: removed")
    operations = released["operations"].values()
    inputs = [operation["inputs"] for operation in operations] + [{"$ref": CLIENT_FRAME}]
    outputs = [_responses(operation) for operation in operations]
    return found + named_breaks(released["schemas"], current["schemas"], inputs, outputs)


def _responses(operation: Json) -> Json:
    return {**operation["responses"], **dict.fromkeys(operation["problems"], PROBLEM)}


def _operation_breaks(name: str, old: Json, new: Json, requests: Comparison, responses: Comparison) -> Iterator[str]:
    if old["id"] != new["id"]:
        yield f"{name}: operation id changed from {old['id']} to {new['id']}"
    yield from (f"{name} {item}: now required" for item in new["required"] if item not in old["required"])
    yield from _part_breaks(name, old["inputs"], new["inputs"], requests)
    statuses = _responses(new)
    for status, content in _responses(old).items():
        if status in statuses:
            yield from _part_breaks(f"{name} response {status}", content, statuses[status], responses)
        else:
            yield f"{name} response {status}: removed"


def _part_breaks(where: str, old: Json, new: Json, comparison: Comparison) -> Iterator[str]:
    for part, schema in old.items():
        if part in new:
            yield from comparison.breaks(f"{where} {part}", schema, new[part])
        else:
            yield f"{where} {part}: removed"
