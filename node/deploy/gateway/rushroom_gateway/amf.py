"""AMF0, the encoding of RTMP commands."""

import io
import struct

NUMBER, BOOLEAN, STRING, OBJECT, NULL, UNDEFINED, ECMA_ARRAY, OBJECT_END, ARRAY = 0, 1, 2, 3, 5, 6, 8, 9, 10
MAX_DEPTH = 8


class ProtocolError(Exception):
    """The peer broke the protocol or a limit. The message never quotes the peer, whose data may contain a key."""


def encode(value: object) -> bytes:
    def text(string: str) -> bytes:
        return struct.pack(">H", len(string.encode())) + string.encode()

    match value:
        case int() | float():
            return struct.pack(">Bd", NUMBER, value)
        case str():
            return bytes([STRING]) + text(value)
        case list():
            return struct.pack(">BI", ARRAY, len(value)) + b"".join(map(encode, value))
        case dict():
            fields = b"".join(text(name) + encode(item) for name, item in value.items())
            return bytes([OBJECT]) + fields + bytes([0, 0, OBJECT_END])
    return bytes([NULL])


def decode(data: bytes) -> list[object]:
    source = io.BytesIO(data)

    def take(count: int) -> bytes:
        if len(taken := source.read(count)) < count:
            raise ProtocolError("a command is truncated")
        return taken

    def text() -> str:
        return take(int.from_bytes(take(2), "big")).decode(errors="replace")

    def value(depth: int) -> object:
        marker = take(1)[0]
        if depth > MAX_DEPTH:
            raise ProtocolError("a command is nested too deeply")
        if marker == NUMBER:
            return struct.unpack(">d", take(8))[0]
        if marker == BOOLEAN:
            return take(1) != b"\0"
        if marker == STRING:
            return text()
        if marker in (NULL, UNDEFINED):
            return None
        if marker == ARRAY:
            return [value(depth + 1) for _ in range(int.from_bytes(take(4), "big"))]
        if marker in (OBJECT, ECMA_ARRAY):
            take(4 if marker == ECMA_ARRAY else 0)
            fields = {name: value(depth + 1) for name in iter(text, "")}
            take(1)
            return fields
        raise ProtocolError(f"a command has the unsupported AMF0 type {marker}")

    values = []
    while source.tell() < len(data):
        values.append(value(0))
    return values
