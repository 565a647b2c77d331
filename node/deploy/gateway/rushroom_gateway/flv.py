"""FLV tags, including those of Enhanced RTMP. An RTMP message has the same type, timestamp and body as a tag."""

import asyncio
import contextlib
from collections.abc import AsyncIterator, Iterator
from dataclasses import dataclass
from enum import Enum, auto

AUDIO, VIDEO = 8, 9
# Codec ids of the original format. 12 is unofficial, but many hardware encoders use it.
AVC, HEVC, ENHANCED_AUDIO, AAC = 7, 12, 9, 10
SEQUENCE_START, CODED_FRAMES, CODED_FRAMES_WITHOUT_OFFSET = 0, 1, 3
KEYFRAME, COMMAND_FRAME = 1, 5
H264_IDR = 5
H265_RANDOM_ACCESS = range(16, 22)
# Parameter sets and SEI precede the first slice of a frame.
MAX_LEADING_NAL_UNITS = 32


class Role(Enum):
    CONFIG = auto()
    FRAME = auto()
    # Metadata, the end of a sequence, or an additional track.
    OTHER = auto()


@dataclass(frozen=True, slots=True)
class Tag:
    kind: int
    dts_ms: int
    body: bytes

    def at(self, dts_ms: int) -> "Tag":
        return Tag(self.kind, dts_ms, self.body)

    def encode(self) -> bytes:
        size, time = len(self.body), (self.dts_ms % 2**32).to_bytes(4, "big")
        header = bytes([self.kind]) + size.to_bytes(3, "big") + time[1:] + time[:1] + bytes(3)
        return header + self.body + (len(header) + size).to_bytes(4, "big")

    @property
    def role(self) -> Role:
        if self.kind not in (AUDIO, VIDEO) or len(self.body) <= (5 if self.kind == VIDEO else 2):
            return Role.OTHER
        high, low = divmod(self.body[0], 16)
        if self.kind == AUDIO:
            packet = {ENHANCED_AUDIO: low, AAC: self.body[1]}.get(high, CODED_FRAMES)
        elif high & 7 == COMMAND_FRAME:
            return Role.OTHER
        elif high & 8:
            packet = low
        else:
            packet = self.body[1] if low in (AVC, HEVC) else CODED_FRAMES
        if packet == SEQUENCE_START:
            return Role.CONFIG
        return Role.FRAME if packet in (CODED_FRAMES, CODED_FRAMES_WITHOUT_OFFSET) else Role.OTHER

    @property
    def is_keyframe(self) -> bool:
        """Whether ffmpeg can start decoding at this video frame."""
        if self.body[1:5] == b"hvc1":
            # Some senders, such as MediaMTX, do not mark H.265 keyframes.
            return any(header >> 1 in H265_RANDOM_ACCESS for header in self._nal_headers())
        return self.body[0] >> 4 & 7 == KEYFRAME

    @property
    def is_idr(self) -> bool:
        """Whether a browser can start at this H.264 frame. With open GOPs or intra refresh, most keyframes are not."""
        return self.is_keyframe and any(header & 0x1F == H264_IDR for header in self._nal_headers())

    @property
    def pts_ms(self) -> int:
        """A video frame's presentation time."""
        return self.dts_ms + int.from_bytes(self.body[self._composition_offset()], "big", signed=True)

    def presented_at(self, pts_ms: int) -> "Tag":
        """This video frame with the same decoding and presentation time."""
        field = self._composition_offset()
        return Tag(VIDEO, pts_ms, self.body[: field.start] + bytes(field.stop - field.start) + self.body[field.stop :])

    def _nal_headers(self) -> Iterator[int]:
        at = self._composition_offset().stop
        for _ in range(MAX_LEADING_NAL_UNITS):
            if at + 4 >= len(self.body):
                return
            yield self.body[at + 4]
            at += 4 + int.from_bytes(self.body[at : at + 4], "big")

    def _composition_offset(self) -> slice:
        if not self.body[0] & 0x80:
            return slice(2, 5) if self.body[0] & 15 in (AVC, HEVC) else slice(1, 1)
        has_offset = self.body[0] & 15 == CODED_FRAMES and self.body[1:5] in (b"avc1", b"hvc1")
        return slice(5, 8 if has_offset else 5)


def file_header(*kinds: int) -> bytes:
    return b"FLV\x01" + bytes([4 * (AUDIO in kinds) + (VIDEO in kinds), 0, 0, 0, 9]) + bytes(4)


async def read_tags(source: asyncio.StreamReader) -> AsyncIterator[Tag]:
    with contextlib.suppress(asyncio.IncompleteReadError):
        await source.readexactly(len(file_header()))
        while True:
            header = await source.readexactly(11)
            body = await source.readexactly(int.from_bytes(header[1:4], "big") + 4)
            yield Tag(header[0], int.from_bytes(header[7:8] + header[4:7], "big"), body[:-4])
