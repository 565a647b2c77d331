"""RTMP's chunk stream (section 5.3 of the RTMP 1.0 specification), without I/O."""

from dataclasses import dataclass, field

from .amf import ProtocolError
from .flv import Tag

SET_CHUNK_SIZE, ABORT = 1, 2
DEFAULT_CHUNK_BYTES = 128
EXTENDED_TIME = 0xFFFFFF
MAX_CHANNELS = 64
# The total size of the messages that are being received.
MAX_PARTIAL_BYTES = 8 << 20


@dataclass
class Channel:
    """The fields that a chunk inherits from the previous one with its chunk stream id."""

    kind: int = 0
    size: int = 0
    time_ms: int = 0
    delta_ms: int = 0
    extension: bytes = b""
    body: bytearray = field(default_factory=bytearray)


class ChunkParser:
    def __init__(self) -> None:
        self._buffer = bytearray()
        self._channels: dict[int, Channel] = {}
        self._chunk_bytes = DEFAULT_CHUNK_BYTES

    def feed(self, data: bytes) -> list[Tag]:
        """Returns the messages that `data` completes."""
        self._buffer += data
        messages = []
        while channel := self._take_chunk():
            if len(channel.body) == channel.size:
                messages.append(Tag(channel.kind, channel.time_ms, bytes(channel.body)))
                channel.body.clear()
                self._apply_control(messages[-1])
        if len(self._buffer) + sum(len(channel.body) for channel in self._channels.values()) > MAX_PARTIAL_BYTES:
            raise ProtocolError(f"a message exceeds {MAX_PARTIAL_BYTES} bytes")
        return messages

    def _apply_control(self, message: Tag) -> None:
        value = int.from_bytes(message.body[:4], "big")
        if message.kind == SET_CHUNK_SIZE:
            if value == 0:
                raise ProtocolError("the chunk size is 0")
            self._chunk_bytes = value
        elif message.kind == ABORT and value in self._channels:
            self._channels[value].body.clear()

    def _channel(self, number: int) -> Channel:
        if number not in self._channels:
            if len(self._channels) == MAX_CHANNELS:
                raise ProtocolError(f"more than {MAX_CHANNELS} chunk streams")
            self._channels[number] = Channel()
        return self._channels[number]

    def _take_chunk(self) -> Channel | None:
        """Moves the next chunk to its channel, if all of it has arrived."""
        buffer = self._buffer
        if not buffer:
            return None
        form, number = divmod(buffer[0], 64)
        start = 1 if number > 1 else 2 + number
        at = start + (11, 7, 3, 0)[form]
        if len(buffer) < at:
            return None
        channel = self._channel(number if number > 1 else 64 + int.from_bytes(buffer[1:start], "little"))
        header, extension, delta_ms = buffer[start:at], channel.extension, channel.delta_ms
        if form < 3:
            if channel.body:
                raise ProtocolError("a message starts before the previous one has ended")
            delta_ms, extension = int.from_bytes(header[:3], "big"), b""
            if delta_ms == EXTENDED_TIME:
                extension, at = bytes(buffer[at : at + 4]), at + 4
                delta_ms = int.from_bytes(extension, "big")
        elif extension and extension.startswith(buffer[at : at + 4]):
            # The specification repeats the extended timestamp here, but older versions of librtmp do not.
            at += 4
        size, kind = (int.from_bytes(header[3:6], "big"), header[6]) if form < 2 else (channel.size, channel.kind)
        end = at + min(self._chunk_bytes, size - len(channel.body))
        if len(buffer) < end:
            return None
        if not channel.body:
            channel.time_ms = (delta_ms + (channel.time_ms if form else 0)) % 2**32
        channel.kind, channel.size, channel.delta_ms, channel.extension = kind, size, delta_ms, extension
        channel.body += buffer[at:end]
        del buffer[:end]
        return channel


def encode(message: Tag, channel: int, stream: int, chunk_bytes: int) -> bytes:
    body, time_ms = message.body, message.dts_ms
    extension = time_ms.to_bytes(4, "big") if time_ms >= EXTENDED_TIME else b""
    header = bytes([channel]) + min(time_ms, EXTENDED_TIME).to_bytes(3, "big") + len(body).to_bytes(3, "big")
    header += bytes([message.kind]) + stream.to_bytes(4, "little") + extension
    continuation = bytes([0xC0 | channel]) + extension
    return header + continuation.join(body[at : at + chunk_bytes] for at in range(0, len(body), chunk_bytes))
