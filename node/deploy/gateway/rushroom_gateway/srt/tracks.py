"""Converts the payload of MPEG-TS PES packets to FLV tags, without decoding it."""

import struct
from abc import ABC, abstractmethod
from collections.abc import Iterator

from ..audio import AAC_FRAME_SAMPLES, AAC_RATES, OPUS_CONFIG
from ..flv import AUDIO, H264_IDR, H265_RANDOM_ACCESS, VIDEO, Tag

START_CODE = b"\0\0\1"
MAX_NAL_UNITS, MAX_PARAMETER_SET_BYTES, MAX_PARAMETER_SETS = 1_024, 4_096, 31
# A larger difference between the two timestamps of a frame means that one of them has wrapped.
MAX_COMPOSITION_OFFSET_MS = 10_000
PRIVATE_DATA, AC3_DESCRIPTOR = 0x06, 0x6A


class Track(ABC):
    kind = AUDIO

    @abstractmethod
    def convert(self, payload: bytes, pts_ms: int, dts_ms: int) -> Iterator[Tag]: ...


def _with_lengths(units: list[bytes], size: int) -> bytes:
    return b"".join(len(unit).to_bytes(size, "big") + unit for unit in units)


class AnnexBVideo(Track):
    """Replaces start codes with lengths, and collects the parameter sets in a configuration record (ISO/IEC 14496-15)."""

    kind = VIDEO
    # NAL unit types.
    parameter_set_types: range
    slice_types: range
    keyframe_types: range
    # The starts of FLV tags.
    keyframe_header: bytes
    frame_header: bytes

    def __init__(self) -> None:
        self._sets: dict[int, list[bytes]] = {}

    @abstractmethod
    def _type(self, unit: bytes) -> int: ...

    @abstractmethod
    def _config(self) -> bytes: ...

    def convert(self, payload: bytes, pts_ms: int, dts_ms: int) -> Iterator[Tag]:
        units = [unit for padded in payload.split(START_CODE, MAX_NAL_UNITS)[1:] if (unit := padded.rstrip(b"\0"))]
        types = set(map(self._type, units))
        for wanted in types.intersection(self.parameter_set_types):
            found = (unit for unit in units if self._type(unit) == wanted and len(unit) <= MAX_PARAMETER_SET_BYTES)
            self._sets[wanted] = list(dict.fromkeys(found))[:MAX_PARAMETER_SETS]
        if types.isdisjoint(self.slice_types):
            return
        # With open GOPs or intra refresh, repeated parameter sets mark the frames at which a decoder can start.
        is_entry_point = not types.isdisjoint(self.keyframe_types) or types.issuperset(self.parameter_set_types)
        is_keyframe = is_entry_point and all(map(self._sets.get, self.parameter_set_types))
        if is_keyframe:
            yield Tag(VIDEO, dts_ms, self._config())
        offset_ms = pts_ms - dts_ms if 0 <= pts_ms - dts_ms <= MAX_COMPOSITION_OFFSET_MS else 0
        header = self.keyframe_header if is_keyframe else self.frame_header
        yield Tag(VIDEO, dts_ms, header + offset_ms.to_bytes(3, "big") + _with_lengths(units, 4))


class H264(AnnexBVideo):
    parameter_set_types, slice_types, keyframe_types = range(7, 9), range(1, 6), range(H264_IDR, H264_IDR + 1)
    keyframe_header, frame_header = b"\x17\1", b"\x27\1"

    def _type(self, unit: bytes) -> int:
        return unit[0] & 0x1F

    def _config(self) -> bytes:
        sps, pps = (self._sets[number] for number in self.parameter_set_types)
        head = b"\x17\0\0\0\0\1" + sps[0][1:4] + bytes([0xFF, 0xE0 | len(sps)])
        return head + _with_lengths(sps, 2) + bytes([len(pps)]) + _with_lengths(pps, 2)


class H265(AnnexBVideo):
    parameter_set_types, slice_types, keyframe_types = range(32, 35), range(32), H265_RANDOM_ACCESS
    keyframe_header, frame_header = b"\x91hvc1", b"\xa1hvc1"

    def _type(self, unit: bytes) -> int:
        return unit[0] >> 1 & 0x3F

    def _config(self) -> bytes:
        """Leaves the record's summary of the format empty, because ffmpeg reads the parameter sets instead."""
        record = b"\1" + bytes(20) + bytes([3, len(self._sets)])
        for number, units in sorted(self._sets.items()):
            record += struct.pack(">BH", number, len(units)) + _with_lengths(units, 2)
        return b"\x90hvc1" + record


class Aac(Track):
    """ADTS frames, which may span PES packets."""

    def __init__(self) -> None:
        self._rest = b""

    def convert(self, payload: bytes, pts_ms: int, dts_ms: int) -> Iterator[Tag]:
        # The time is that of the first frame that starts in this packet.
        index = -1 if self._rest and not self._is_header(payload) else 0
        data, self._rest = memoryview(self._rest + payload if index else payload), b""
        while len(data) >= 7:
            size, header_size = (data[3] & 3) << 11 | data[4] << 3 | data[5] >> 5, 7 if data[1] & 1 else 9
            if not self._is_header(data) or size <= header_size:
                # Skips the remains of a damaged frame.
                data = data[1:]
                continue
            if size > len(data):
                break
            profile, rate, channels = data[2] >> 6, data[2] >> 2 & 15, (data[2] & 1) << 2 | data[3] >> 6
            if index <= 0:
                yield Tag(AUDIO, dts_ms, b"\xaf\0" + struct.pack(">H", (profile + 1) << 11 | rate << 7 | channels << 3))
            time_ms = pts_ms + index * AAC_FRAME_SAMPLES * 1_000 // AAC_RATES[rate]
            yield Tag(AUDIO, time_ms, b"\xaf\1" + data[header_size:size])
            data, index = data[size:], index + 1
        self._rest = bytes(data)

    @staticmethod
    def _is_header(data: bytes | memoryview) -> bool:
        return data[0] == 0xFF and data[1] & 0xF6 == 0xF0


class Opus(Track):
    """Access units with a control header each (ETSI's draft "Opus in MPEG-TS")."""

    def convert(self, payload: bytes, pts_ms: int, dts_ms: int) -> Iterator[Tag]:
        yield OPUS_CONFIG.at(dts_ms)
        at, time_ms = 0, float(pts_ms)
        while payload[at : at + 1] == b"\x7f":
            flags, size, at = payload[at + 1], payload[at + 2], at + 3
            while payload[at - 1] == 0xFF:
                size, at = size + payload[at], at + 1
            # Two trim fields and an extension are optional.
            at += 2 * (flags & 0x18).bit_count()
            at += 1 + payload[at] if flags & 4 else 0
            packet, at = payload[at : at + size], at + size
            yield Tag(AUDIO, round(time_ms), b"\x91Opus" + packet)
            time_ms += self._duration_ms(packet)

    @staticmethod
    def _duration_ms(packet: bytes) -> float:
        """RFC 6716, section 3.1."""
        frame_ms = (3 * (10, 20, 40, 60) + 2 * (10, 20) + 4 * (2.5, 5, 10, 20))[packet[0] >> 3]
        return frame_ms * (packet[1] & 0x3F if packet[0] & 3 == 3 else (1, 2, 2)[packet[0] & 3])


class Unparsed(Track):
    """Passes each payload on whole. ffmpeg splits it into frames, or rejects it, which the seller is then told."""

    def __init__(self, kind: int, header: bytes) -> None:
        self.kind, self._header = kind, header

    def convert(self, payload: bytes, pts_ms: int, dts_ms: int) -> Iterator[Tag]:
        yield Tag(self.kind, min(pts_ms, dts_ms), self._header + payload)


def _descriptor_tags(descriptors: bytes) -> Iterator[int]:
    while descriptors:
        yield descriptors[0]
        descriptors = descriptors[2 + descriptors[1] :]


PARSED: dict[int, type[Track]] = {0x0F: Aac, 0x1B: H264, 0x24: H265}
AC3 = Unparsed(AUDIO, b"\x91ac-3")
UNPARSED = {
    0x81: AC3,
    # MP2 and MP3.
    **dict.fromkeys((0x03, 0x04), Unparsed(AUDIO, b"\x2f")),
    # The gateway cannot decode AAC in LATM or E-AC-3, nor MPEG-1, MPEG-2, MPEG-4 Visual or H.266.
    **dict.fromkeys((0x11, 0x87), Unparsed(AUDIO, b"\x91none")),
    **dict.fromkeys((0x01, 0x02, 0x10, 0x33), Unparsed(VIDEO, b"\x91none")),
}


def track_for(stream_type: int, descriptors: bytes) -> Track | None:
    """The converter for an entry of the program map. None for subtitles and other data."""
    if stream_type == PRIVATE_DATA:
        if AC3_DESCRIPTOR in _descriptor_tags(descriptors):
            return AC3
        return Opus() if b"\x05\x04Opus" in descriptors else None
    return PARSED[stream_type]() if stream_type in PARSED else UNPARSED.get(stream_type)
