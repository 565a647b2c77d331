"""The part of the protobuf wire format that record messages use: varints and length-delimited fields."""

from collections import defaultdict
from typing import Any

VARINT = 0
LENGTH_DELIMITED = 2


def encode(fields: dict[int, int | str | bytes]) -> bytes:
    message = b""
    for number, value in fields.items():
        if isinstance(value, int):
            message += _varint(number << 3 | VARINT) + _varint(value)
        else:
            data = value.encode() if isinstance(value, str) else value
            message += _varint(number << 3 | LENGTH_DELIMITED) + _varint(len(data)) + data
    return message


def decode(message: bytes) -> dict[int, list[Any]]:
    """Returns the values of each field number, which are none for an absent field."""
    fields: dict[int, list[Any]] = defaultdict(list)
    position = 0
    while position < len(message):
        number, value, position = read_field(message, position)
        fields[number].append(value)
    return fields


def read_field(data: bytes, position: int) -> tuple[int, Any, int]:
    """Returns the number, the value and the end of the field at `position`. Raises `ValueError` if there is none."""
    tag, position = _read_varint(data, position)
    value, position = _read_varint(data, position)
    if tag & 7 == VARINT:
        return tag >> 3, value, position
    if tag & 7 != LENGTH_DELIMITED or position + value > len(data):
        raise ValueError(f"field {tag >> 3} is truncated or has an unsupported wire type")
    return tag >> 3, data[position : position + value], position + value


def _varint(value: int) -> bytes:
    return bytes([value]) if value < 0x80 else bytes([value & 0x7F | 0x80]) + _varint(value >> 7)


def _read_varint(data: bytes, position: int) -> tuple[int, int]:
    value = 0
    for index, byte in enumerate(data[position : position + 10]):
        value |= (byte & 0x7F) << 7 * index
        if byte < 0x80:
            return value, position + index + 1
    raise ValueError(f"no varint at offset {position}")
