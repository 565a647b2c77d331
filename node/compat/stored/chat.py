"""Posts a chat message, which only the WebSocket accepts."""

import base64
import json
import os
import socket
import struct
import urllib.parse
from typing import Any, BinaryIO

from cluster import TIMEOUT_S

from stored.client import Client

TEXT = 0x81
MASKED = 0x80
LENGTH_16 = 126


def post(client: Client, auction: str, message_id: str, text: str) -> Any:
    """Returns the message as the room broadcast it."""
    address = urllib.parse.urlsplit(client.url)
    with socket.create_connection((address.hostname, address.port), TIMEOUT_S) as connection:
        key = base64.b64encode(os.urandom(16)).decode()
        connection.sendall(
            f"GET /ws HTTP/1.1\r\nHost: {address.netloc}\r\nUpgrade: websocket\r\nConnection: Upgrade\r\n"
            f"Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: {key}\r\n\r\n".encode()
        )
        with connection.makefile("rb") as stream:
            while stream.readline().strip():
                pass
            connection.sendall(_frame(t="hello", token=client.token) + _frame(t="join", a=auction))
            while True:
                frame = _receive(stream)
                if frame["t"] == "problem":
                    raise RuntimeError(f"the chat of {auction} refused a message: {frame}")
                if frame["t"] == "snap":
                    connection.sendall(_frame(t="chat", a=auction, id=message_id, text=text))
                if frame["t"] == "chat" and frame["chat"]["id"] == message_id:
                    return frame["chat"]


def _frame(**fields: str) -> bytes:
    """A text frame (RFC 6455) with an all-zero mask."""
    payload = json.dumps(fields).encode()
    if len(payload) < LENGTH_16:
        return struct.pack(">BBI", TEXT, MASKED | len(payload), 0) + payload
    return struct.pack(">BBHI", TEXT, MASKED | LENGTH_16, len(payload), 0) + payload


def _receive(stream: BinaryIO) -> Any:
    """Returns the next text frame, which must be shorter than 64 KiB."""
    while True:
        kind, length = stream.read(2)
        if length == LENGTH_16:
            (length,) = struct.unpack(">H", stream.read(2))
        payload = stream.read(length)
        if kind == TEXT:
            return json.loads(payload)
