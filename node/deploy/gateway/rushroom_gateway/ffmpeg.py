"""Runs ffmpeg and ffprobe on FLV tags. No key is in their arguments, their environment or their input."""

import asyncio
import contextlib
import json
import os
import re
import signal
from asyncio.subprocess import DEVNULL, PIPE
from collections.abc import AsyncIterator, Callable, Sequence
from dataclasses import dataclass

from . import flv
from .flv import Tag

DECODERS = "h264,hevc,libdav1d,vp9,flv,aac,mp3float,opus,ac3,pcm_alaw,pcm_mulaw,pcm_s16le,pcm_u8,adpcm_swf"
MAX_PIXELS = 4096 * 2304
# Every input starts with the decoder's configuration and a keyframe, so there is nothing to wait for.
INPUT = f"-hide_banner -loglevel level+info -probesize 32 -fpsprobesize 0 -codec_whitelist {DECODERS} -threads 1 -f flv"
FLV_OUTPUT = "-avoid_negative_ts disabled -flush_packets 1 -flvflags no_duration_filesize+no_metadata -f flv pipe:1"
MAX_QUEUED_BYTES = 48 << 20
MAX_LOG_LINES = 20

Log = Callable[[str], None]
Sink = Callable[[Tag], None]


@contextlib.asynccontextmanager
async def _child(command: Sequence[str], stderr: int) -> AsyncIterator[asyncio.subprocess.Process]:
    environment = {**os.environ, "no_proxy": "127.0.0.1"}
    process = await asyncio.create_subprocess_exec(*command, stdin=PIPE, stdout=PIPE, stderr=stderr, env=environment)
    try:
        yield process
    finally:
        if process.returncode is None:
            # `Process.kill` can reap the child before asyncio does, which asyncio logs as an error.
            with contextlib.suppress(ProcessLookupError):
                os.kill(process.pid, signal.SIGKILL)
        await process.communicate()


class Ffmpeg:
    """One ffmpeg process. Writing never blocks: a process that stops reading is killed."""

    def __init__(self, kinds: Sequence[int], options: str, sink: Sink, log: Log, launcher: Sequence[str] = ()) -> None:
        self.is_running = True
        # Called once the output is open. For WHIP, that is after the ICE and DTLS handshakes.
        self.on_ready: Callable[[], None] = lambda: None
        self._sink, self._log = sink, log
        self._queued = bytearray(flv.file_header(*kinds))
        self._has_input = asyncio.Event()
        # FLV labels MP2 as MP3. The decoder takes both, but the demuxer starts a new track if its parser notices.
        decoding = f"-max_pixels:v {MAX_PIXELS}" if flv.VIDEO in kinds else "-fflags +noparse"
        arguments = f"-nostdin -nostats -copyts {INPUT} {decoding} -i pipe:0 {options}".split()
        self._task = asyncio.create_task(self._run([*launcher, os.environ["WHIP_FFMPEG"], *arguments]))

    def write(self, tag: Tag) -> None:
        if len(self._queued) > MAX_QUEUED_BYTES:
            self.stop()
        if self.is_running:
            self._queued += tag.encode()
            self._has_input.set()

    def stop(self) -> None:
        if self.is_running:
            self.is_running = False
            self._task.cancel()

    async def _run(self, command: Sequence[str]) -> None:
        try:
            async with _child(command, PIPE) as process:
                assert process.stdin and process.stdout and process.stderr
                helpers = asyncio.gather(
                    self._feed(process.stdin), self._read_log(process.stderr), return_exceptions=True
                )
                try:
                    async for tag in flv.read_tags(process.stdout):
                        if self.is_running:
                            self._sink(tag)
                finally:
                    self.is_running = False
                    helpers.cancel()
                    await asyncio.gather(helpers, return_exceptions=True)
        except OSError as error:
            self.is_running = False
            self._log(f"cannot run ffmpeg: {error}")

    async def _feed(self, stdin: asyncio.StreamWriter) -> None:
        while await self._has_input.wait():
            self._has_input.clear()
            queued, self._queued = self._queued, bytearray()
            stdin.write(queued)
            await stdin.drain()

    async def _read_log(self, stderr: asyncio.StreamReader) -> None:
        logged = 0
        async for line in stderr:
            if line.startswith(b"[info] Output #0"):
                self.on_ready()
            # Only a message's first line has its level. The rest may be the SDP, with its ICE password.
            elif logged < MAX_LOG_LINES and re.search(rb"\[(error|fatal)] ", line):
                logged += 1
                self._log(line.decode(errors="replace").rstrip())


@dataclass(frozen=True)
class VideoFormat:
    is_decodable: bool = False
    # Progressive 8-bit 4:2:0 H.264.
    plays_in_browsers: bool = False
    has_b_frames: bool = False


async def probe(tags: Sequence[Tag]) -> VideoFormat:
    """Decodes a keyframe to learn its format."""
    arguments = f"{INPUT} -max_pixels {MAX_PIXELS} -show_streams -of json pipe:0".split()
    try:
        async with _child([os.environ["FFPROBE"], *arguments], DEVNULL) as process:
            output, _ = await process.communicate(flv.file_header(flv.VIDEO) + b"".join(map(Tag.encode, tags)))
        stream = json.loads(output)["streams"][0]
        is_h264 = stream["codec_name"] == "h264" and stream.get("field_order", "progressive") == "progressive"
        return VideoFormat(
            is_decodable=stream["width"] > 0,
            plays_in_browsers=is_h264 and stream["pix_fmt"] in ("yuv420p", "yuvj420p"),
            has_b_frames=stream["has_b_frames"] > 0,
        )
    except (OSError, ValueError, LookupError):
        return VideoFormat()
