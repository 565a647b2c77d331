"""An RTMP connection: the plain handshake, control messages, and the commands that start publishing."""

import asyncio
import os
import time
from collections import deque

from . import amf, chunks
from .amf import ProtocolError
from .flv import Tag

ACKNOWLEDGEMENT, USER_CONTROL, WINDOW_SIZE, PEER_BANDWIDTH, AMF3_COMMAND, COMMAND = 3, 4, 5, 6, 17, 20
STREAM_BEGIN, PING, PONG = b"\0\0", b"\0\6", b"\0\7"
VERSION = b"\3"
HANDSHAKE_BYTES = 1536
CHUNK_BYTES = 4096
WINDOW_BYTES = 2_500_000
STREAM_ID = 1
# What a client may send before it is authorized.
MAX_SETUP_BYTES = 64 << 10
# All connections share one thread. One that uses this much CPU time on the data of one read must pause.
TURN_CPU_S = 0.005
CONNECTION_ERRORS = (OSError, EOFError, ProtocolError, asyncio.TimeoutError)


class RtmpConnection:
    def __init__(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._reader = reader
        self.writer = writer
        self.peer: object = writer.get_extra_info("peername")
        self._parser = chunks.ChunkParser()
        self._messages: deque[Tag] = deque()
        self._received_bytes = self._acknowledged_bytes = 0
        self._window_bytes = WINDOW_BYTES
        self._is_trusted = False
        self._turn_began_s = time.thread_time()

    def send(self, message: Tag, stream: int = STREAM_ID) -> None:
        channel = 2 if message.kind <= PEER_BANDWIDTH else 3 + stream
        self.writer.write(chunks.encode(message, channel, stream, CHUNK_BYTES))

    def _control(self, kind: int, value: int, suffix: bytes = b"") -> None:
        self.send(Tag(kind, 0, (value % 2**32).to_bytes(4, "big") + suffix), 0)

    def _command(self, *values: object, stream: int = 0) -> None:
        self.send(Tag(COMMAND, 0, b"".join(map(amf.encode, values))), stream)

    async def receive(self) -> Tag:
        await self._share_cpu()
        while not self._messages:
            await self._read()
            await self._share_cpu()
        message = self._messages.popleft()
        if message.kind == WINDOW_SIZE:
            self._window_bytes = int.from_bytes(message.body[:4], "big")
        elif message.kind == USER_CONTROL and message.body.startswith(PING):
            self.send(Tag(USER_CONTROL, 0, PONG + message.body[2:6]), 0)
        return message

    async def _share_cpu(self) -> None:
        if time.thread_time() - self._turn_began_s > TURN_CPU_S:
            await asyncio.sleep(4 * TURN_CPU_S)
            self._turn_began_s = time.thread_time()

    async def _read(self) -> None:
        await self.writer.drain()
        data = await self._reader.read(32 << 10)
        self._turn_began_s = time.thread_time()
        if not data:
            raise EOFError("the peer closed the connection")
        self._received_bytes += len(data)
        if self._received_bytes > MAX_SETUP_BYTES and not self._is_trusted:
            raise ProtocolError("too much data before publishing")
        if self._received_bytes - self._acknowledged_bytes >= self._window_bytes:
            self._acknowledged_bytes = self._received_bytes
            self._control(ACKNOWLEDGEMENT, self._received_bytes)
        self._messages.extend(self._parser.feed(data))

    async def _receive_command(self) -> list[object]:
        while (message := await self.receive()).kind not in (COMMAND, AMF3_COMMAND):
            pass
        return amf.decode(message.body.removeprefix(b"\0"))

    async def _handshake(self) -> None:
        hello = VERSION + bytes(8) + os.urandom(HANDSHAKE_BYTES - 8)
        if await self._reader.readexactly(1) != VERSION:
            raise ProtocolError("the peer does not speak plain RTMP")
        self.writer.write(hello + await self._reader.readexactly(HANDSHAKE_BYTES))
        await self._reader.readexactly(HANDSHAKE_BYTES)

    async def accept(self) -> list[str]:
        """Serves a client until it asks to publish. Encoders split a URL differently, so this returns each reading."""
        await self._handshake()
        prefixes: list[object] = []
        while True:
            match await self._receive_command():
                case ["connect", float(call), dict(fields), *_]:
                    prefixes = [fields.get("app"), fields.get("tcUrl")]
                    self._control(WINDOW_SIZE, WINDOW_BYTES)
                    self._control(PEER_BANDWIDTH, WINDOW_BYTES, b"\2")
                    self._control(chunks.SET_CHUNK_SIZE, CHUNK_BYTES)
                    status = _status("status", "NetConnection.Connect.Success", "Connected") | {"objectEncoding": 0}
                    self._command("_result", call, {"fmsVer": "FMS/3,0,1,123", "capabilities": 31}, status)
                case ["createStream", float(call), *_]:
                    self._command("_result", call, None, STREAM_ID)
                case ["publish", _, _, name, *_]:
                    return [f"{prefix}/{name or ''}" for prefix in prefixes]
                case ["play", *_]:
                    raise ProtocolError("the gateway is only for publishing")

    def admit(self) -> None:
        self._is_trusted = True
        self.send(Tag(USER_CONTROL, 0, STREAM_BEGIN + STREAM_ID.to_bytes(4, "big")), 0)
        self._command("onStatus", 0, None, _status("status", "NetStream.Publish.Start", "Live"), stream=STREAM_ID)

    def refuse(self, reason: str) -> None:
        self._command("onStatus", 0, None, _status("error", "NetStream.Publish.BadName", reason), stream=STREAM_ID)

    def abort(self) -> None:
        self.writer.transport.abort()


def _status(level: str, code: str, description: str) -> dict[str, object]:
    return {"level": level, "code": code, "description": description}
