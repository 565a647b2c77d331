"""One WHIP session, in which ffmpeg sends H.264 and Opus unchanged.

Every local user can read a process's arguments, and ffmpeg takes a WHIP token nowhere else. ffmpeg therefore sends its
offer to a loopback port of this program, which adds the key. The media goes directly from ffmpeg to the SFU.
"""

import asyncio
import contextlib
import os
import re
import socket
import sys
import time
from pathlib import Path

from .audio import OPUS_CONFIG, SILENCE
from .cluster import Stream, call
from .ffmpeg import MAX_QUEUED_BYTES, Ffmpeg
from .flv import AUDIO, VIDEO, Tag
from .timeline import MIN_LAG_MS, SessionClock, Timeline

# By default, ffmpeg holds one track back for up to 10 s while it waits for the other.
OPTIONS = "-map 0:v -map 0:a -c copy -max_interleave_delta 1 -ts_buffer_size 4194304 -f whip"


def is_own_connection(client_port: int, server_port: int) -> bool:
    """Whether the client's end of a loopback connection belongs to this process's user."""
    loopback = int.from_bytes(bytes([127, 0, 0, 1]), sys.byteorder)
    ends = [f"{loopback:08X}:{port:04X}" for port in (client_port, server_port)]
    sockets = (line.split() for line in Path("/proc/net/tcp").read_text().splitlines())
    return any(fields[1:3] == ends and fields[7] == str(os.geteuid()) for fields in sockets)


class WhipSession:
    """Starts ffmpeg at once, and makes its offer at the first keyframe."""

    def __init__(self, stream: Stream, timeline: Timeline) -> None:
        self.started_at: float | None = None
        # The session's URL, once the cluster has accepted the offer.
        self.path = ""
        self._stream = stream
        self._timeline = timeline
        self._is_lagging = False
        self._start_ms = self._backlog_bytes = 0
        # The frames that arrive during the offer and the handshakes, each with its configuration.
        self._backlog: list[tuple[Tag, Tag]] = []
        self._clock: SessionClock | None = None
        self._config: Tag | None = None
        listener = socket.create_server(("127.0.0.1", 0))
        self._port = listener.getsockname()[1]
        self._server = asyncio.create_task(asyncio.start_server(self._pass_offer, sock=listener))
        options = f"{OPTIONS} http://127.0.0.1:{self._port}/whip/{stream.room}"
        self.process = Ffmpeg([AUDIO, VIDEO], options, lambda _: None, stream.log)
        self.process.on_ready = self._on_connected

    def send_video(self, config: Tag, frame: Tag) -> None:
        if self._clock:
            self._write_video(config, frame.at(self._clock.video_time(frame.dts_ms, time.monotonic())))
        elif self.started_at is not None:
            self._backlog.append((config, frame))
            self._backlog_bytes += len(frame.body)
            if self._backlog_bytes > MAX_QUEUED_BYTES:
                self.process.stop()
        elif frame.is_idr:
            self._stream.log("publishing by WHIP")
            self.started_at, self._start_ms = time.monotonic(), frame.dts_ms
            self._is_lagging = self._timeline.lag_ms(frame.dts_ms, self.started_at) >= MIN_LAG_MS
            self.process.write(OPUS_CONFIG)
            self.process.write(SILENCE)
            self._write_video(config, frame.at(0))

    def send_audio(self, frame: Tag) -> None:
        if self._clock and (time_ms := self._clock.audio_time(frame.dts_ms, time.monotonic())):
            self.process.write(frame.at(time_ms))

    def _write_video(self, config: Tag, frame: Tag) -> None:
        if config != self._config:
            self._config = config
            self.process.write(config.at(frame.dts_ms))
        self.process.write(frame)

    def _on_connected(self) -> None:
        self._clock = SessionClock(self._start_ms, time.monotonic(), has_declared_lag=self._is_lagging)
        for config, frame in self._backlog:
            self.send_video(config, frame)
        self._backlog.clear()

    async def has_ended(self) -> bool:
        """Asks the SFU without the key, by trickling to an ICE session that does not exist."""
        headers = {"content_type": "application/trickle-ice-sdpfrag", "if_match": '"none"'}
        return (await call("PATCH", self.path, 2, b"a=ice-ufrag:none\r\n", **headers)).status == 404

    async def close(self) -> None:
        self.process.stop()
        (await self._server).close()
        if self.path.startswith("/"):
            await call("DELETE", self.path, 1)

    async def _pass_offer(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with contextlib.closing(writer), contextlib.suppress(OSError, EOFError):
            if not await asyncio.to_thread(is_own_connection, writer.get_extra_info("peername")[1], self._port):
                return
            if length := re.search(rb"(?i)content-length: *(\d+)", await reader.readuntil(b"\r\n\r\n")):
                sdp = await reader.readexactly(int(length[1]))
                if self._is_lagging:
                    sdp += b"a=x-source-lag-ms:%d\r\n" % self._timeline.lag_ms(self._start_ms, time.monotonic())
                response = await self._stream.offer(sdp)
                self.path = response.location
                head = f"HTTP/1.0 {response.status} \r\nContent-Length: {len(response.body)}\r\n\r\n"
                writer.write(head.encode() + response.body)
