"""Demultiplexes the first video and audio track of an MPEG transport stream (ISO/IEC 13818-1).

ffmpeg could, but it holds a stream back until it has seen every track. SRT skips a packet that arrives too late, so
damaged input costs a frame and never the connection.
"""

import contextlib
from collections.abc import Iterator

from ..flv import VIDEO, Tag
from .tracks import Track, track_for

PACKET_BYTES, SYNC_BYTE = 188, 0x47
PAT_PID, PAT_TABLE, PMT_TABLE = 0, 0, 2
CRC_BYTES = 4
# Only a video packet may be longer than a 16-bit length can state.
MAX_UNIT_BYTES, MAX_VIDEO_BYTES = 66_000, 8 << 20


def _field(data: bytes | bytearray, at: int, bits: int) -> int:
    return (data[at] << 8 | data[at + 1]) & (1 << bits) - 1


def _time_ms(data: bytes, at: int) -> int:
    return ((data[at] >> 1 & 7) << 30 | _field(data, at + 1, 16) >> 1 << 15 | _field(data, at + 3, 16) >> 1) // 90


class Demuxer:
    def __init__(self) -> None:
        self._rest = self._pmt = b""
        self._pmt_pid = PAT_PID
        self._tracks: dict[int, Track] = {}
        # The incomplete table or PES packet of each PID in use.
        self._units: dict[int, bytearray] = {}
        # Each track's latest presentation and decoding time, which a PES packet may omit.
        self._times_ms: dict[int, tuple[int, int]] = {}

    def feed(self, data: bytes) -> list[Tag]:
        tags: list[Tag] = []
        data, at = self._rest + data, 0
        while 0 <= (at := data.find(SYNC_BYTE, at)) <= len(data) - PACKET_BYTES:
            # A length field can point beyond its packet.
            with contextlib.suppress(IndexError):
                tags.extend(self._on_packet(data[at : at + PACKET_BYTES]))
            at += PACKET_BYTES
        self._rest = data[at:] if at >= 0 else b""
        return tags

    def _on_packet(self, packet: bytes) -> Iterator[Tag]:
        pid, starts_unit = _field(packet, 1, 13), packet[1] & 0x40
        has_adaptation_field, has_payload = packet[3] & 0x20, packet[3] & 0x10
        is_table = pid in (PAT_PID, self._pmt_pid)
        if not has_payload or not (is_table or pid in self._tracks):
            return
        payload = packet[5 + packet[4] :] if has_adaptation_field else packet[4:]
        if starts_unit:
            previous = self._units.get(pid)
            self._units[pid] = bytearray(payload[1 + payload[0] :] if is_table else payload)
            # A video packet need not state its length, and then ends where the next one starts.
            if previous and not is_table:
                yield from self._on_pes(pid, bytes(previous))
        elif pid in self._units:
            self._units[pid] += payload
        else:
            return
        unit = self._units[pid]
        if len(unit) > (MAX_VIDEO_BYTES if pid in self._tracks and self._tracks[pid].kind == VIDEO else MAX_UNIT_BYTES):
            del self._units[pid]
        elif is_table:
            if len(unit) >= (end := 3 + _field(unit, 1, 12)):
                self._on_table(bytes(self._units.pop(pid)[: end - CRC_BYTES]))
        elif 6 < (end := 6 + _field(unit, 4, 16)) <= len(unit):
            yield from self._on_pes(pid, bytes(self._units.pop(pid)[:end]))

    def _on_table(self, table: bytes) -> None:
        body = table[8:]
        if table[0] == PAT_TABLE:
            # Program 0 is the network's information.
            pids = (_field(body, at + 2, 13) for at in range(0, len(body), 4) if _field(body, at, 16))
            if (pid := next(pids, self._pmt_pid)) != self._pmt_pid:
                self._pmt_pid, self._units = pid, {}
        elif table[0] == PMT_TABLE and body != self._pmt:
            by_kind: dict[int, tuple[int, Track]] = {}
            at = 4 + _field(body, 2, 12)
            while at < len(body):
                end = at + 5 + _field(body, at + 3, 12)
                if track := track_for(body[at], body[at + 5 : end]):
                    pid = _field(body, at + 1, 13)
                    # Video must continue when audio is added.
                    known = self._tracks.get(pid, track)
                    by_kind.setdefault(track.kind, (pid, known if type(known) is type(track) else track))
                at = end
            self._pmt, self._tracks = body, dict(by_kind.values())
            self._units = {pid: unit for pid, unit in self._units.items() if pid in self._tracks}

    def _on_pes(self, pid: int, pes: bytes) -> Iterator[Tag]:
        if not pes.startswith(b"\0\0\1"):
            return
        has_pts, has_dts = pes[7] & 0x80, pes[7] & 0x40
        if has_pts:
            self._times_ms[pid] = _time_ms(pes, 9), _time_ms(pes, 14 if has_dts else 9)
        if pid in self._times_ms:
            yield from self._tracks[pid].convert(pes[9 + pes[8] :], *self._times_ms[pid])
