"""WebSocket frames in both directions, from `rushroom asyncapi`."""

from .openapi import resolve
from .schema import Comparison, Direction, named_breaks, normalize
from .snapshot import Json

SENDERS: dict[str, Direction] = {"client": "request", "server": "response"}


def describe(document: Json) -> Json:
    frames: dict[str, Json] = {sender: {} for sender in SENDERS}
    for operation in document["operations"].values():
        # The document describes the server, which receives what a client sends.
        sender = "client" if operation["action"] == "receive" else "server"
        address = resolve(document, operation["channel"])["address"]
        for reference in operation["messages"]:
            message = resolve(document, reference)
            frames[sender][f"{address} {message['name']}"] = normalize(message["payload"])
    return frames | {"schemas": {name: normalize(schema) for name, schema in document["components"]["schemas"].items()}}


def breaks(released: Json, current: Json) -> list[str]:
    found = []
    for sender, direction in SENDERS.items():
        comparison = Comparison(released["schemas"], current["schemas"], direction)
        for name, old in released[sender].items():
            if name in current[sender]:
                found += comparison.breaks(f"{sender} frame {name}", old, current[sender][name])
            else:
                found.append(f"{sender} frame {name}: removed")
    return found + named_breaks(released["schemas"], current["schemas"], released["client"], released["server"])
