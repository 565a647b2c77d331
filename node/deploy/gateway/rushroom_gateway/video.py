"""Turns an encoder's video into H.264 without B-frames: copied if possible, and otherwise transcoded.

The frames since the last keyframe are kept, so that a transcoder can take over at any frame.
"""

import asyncio
import time

from .cluster import Problem
from .ffmpeg import Log, Sink, VideoFormat, probe
from .flv import Role, Tag
from .transcoder import Budget, Transcoder

# An encoder cannot be asked for a keyframe, so a new viewer waits for the next one. Most platforms ask for 2 s.
MAX_KEYFRAME_INTERVAL_MS = 2_500
MAX_GOP_BYTES = 32 << 20
MAX_GOP_FRAMES = 2_000
# How long video may be absent before the seller is told.
STALL_S = 2.5
# How long the seller sees that a transcoder failed, although it restarts at a keyframe.
FAILURE_SHOWN_S = 20
RETRY_DELAY_S = 1


class VideoTrack:
    def __init__(self, budget: Budget, sink: Sink, log: Log) -> None:
        self._budget, self._sink, self._log = budget, sink, log
        self._config: Tag | None = None
        self._probe: asyncio.Task[VideoFormat] | None = None
        self._format: VideoFormat | None = None
        self._transcoder: Transcoder | None = None
        self._is_copying = False
        self._gop: list[Tag] = []
        self._gop_bytes = 0
        self._newest_pts_ms = self._sent_pts_ms = -1
        self._idr_ms: int | None = None
        self._is_reordered = self._has_rare_keyframes = False
        self._failure: Problem | None = None
        self._failed_at = self._probed_at = float("-inf")
        self._received_at = self._sent_at = time.monotonic()

    def push(self, tag: Tag) -> None:
        if tag.role is Role.CONFIG:
            if not self._config or tag.body != self._config.body:
                self.close()
                self._config = tag.at(0)
            return
        self._observe(tag)
        self._review_transcoder(tag)
        if self._transcoder:
            self._transcoder.write(tag)
        elif self._format:
            self._route(tag)
        elif self._gop and not self._probe and time.monotonic() - self._probed_at > RETRY_DELAY_S:
            self._probed_at = time.monotonic()
            self._probe = asyncio.create_task(probe(self._with_config(self._gop[:1])))
            self._probe.add_done_callback(self._on_probed)

    def close(self) -> None:
        """Stops all work, and forgets the format."""
        self._stop_transcoder()
        if self._probe:
            self._probe.cancel()
        self._probe = self._format = None
        self._is_copying = self._is_reordered = False
        self._gop = []

    @property
    def problem(self) -> Problem | None:
        now = time.monotonic()
        if now - self._received_at > STALL_S:
            return "no_video"
        if now - self._failed_at < FAILURE_SHOWN_S and not self._is_copying:
            return self._failure
        if self._obstacle and not self._transcoder:
            return self._obstacle
        if now - self._sent_at > STALL_S and not (self._transcoder or self._probe):
            return "no_keyframe"
        return None

    @property
    def _obstacle(self) -> Problem | None:
        """Why the video cannot be copied."""
        if not self._format:
            return None
        if not self._format.plays_in_browsers:
            return "unsupported_codec"
        return "b_frames" if self._format.has_b_frames or self._is_reordered else None

    def _with_config(self, frames: list[Tag]) -> list[Tag]:
        return [self._config, *frames] if self._config else frames

    def _observe(self, frame: Tag) -> None:
        self._received_at = time.monotonic()
        # Not every encoder declares its B-frames.
        self._is_reordered |= frame.pts_ms < self._newest_pts_ms and not frame.is_keyframe
        self._newest_pts_ms = max(self._newest_pts_ms, frame.pts_ms)
        if frame.is_idr or self._idr_ms is None:
            self._idr_ms = frame.dts_ms
        self._has_rare_keyframes = frame.dts_ms - self._idr_ms > MAX_KEYFRAME_INTERVAL_MS
        if frame.is_keyframe:
            self._gop, self._gop_bytes = [frame], 0
        elif 0 < len(self._gop) < MAX_GOP_FRAMES and self._gop_bytes < MAX_GOP_BYTES:
            self._gop.append(frame)
            self._gop_bytes += len(frame.body)
        else:
            self._gop = []

    def _on_probed(self, task: "asyncio.Task[VideoFormat]") -> None:
        if task is not self._probe or task.cancelled():
            return
        self._probe = None
        if not task.result().is_decodable:
            self._fail("unsupported_codec")
            return
        self._format = task.result()
        if self._gop:
            self._route(self._gop[-1])

    def _route(self, frame: Tag) -> None:
        """Handles the newest frame while there is no transcoder."""
        reason = self._obstacle or ("rare keyframes" if self._has_rare_keyframes and not self._failure else None)
        may_start = self._gop and time.monotonic() - self._failed_at > RETRY_DELAY_S
        if reason and may_start and self._budget.acquire(self, is_required=bool(self._obstacle)):
            self._log(f"transcoding the video ({reason})")
            self._is_copying = False
            self._transcoder = Transcoder(self._budget, max(frame.dts_ms, self._sent_pts_ms + 1), self._send, self._log)
            for tag in self._with_config(self._gop):
                self._transcoder.process.write(tag)
        elif self._obstacle:
            self._is_copying = False
        elif self._is_copying:
            self._send(frame)
        elif self._gop and self._gop[0].is_idr:
            self._log("copying the video")
            self._is_copying = True
            for tag in self._with_config(self._gop):
                self._send(tag)

    def _review_transcoder(self, frame: Tag) -> None:
        if not self._transcoder:
            return
        if not self._transcoder.process.is_running:
            self._fail("other")
        elif self._transcoder.is_behind:
            self._fail("overloaded")
        elif self._budget.is_contended and not self._obstacle and frame.is_idr:
            self._stop_transcoder()

    def _fail(self, problem: Problem) -> None:
        """Gives up until the next keyframe, because the same frames would fail again."""
        self._stop_transcoder()
        self._failure, self._failed_at, self._gop = problem, time.monotonic(), []

    def _stop_transcoder(self) -> None:
        if self._transcoder:
            self._transcoder.process.stop()
        self._transcoder = None
        self._budget.release(self)

    def _send(self, tag: Tag) -> None:
        if tag.role is Role.FRAME:
            self._sent_pts_ms, self._sent_at = max(tag.pts_ms, self._sent_pts_ms + 1), time.monotonic()
            self._sink(tag.presented_at(self._sent_pts_ms))
        elif tag.role is Role.CONFIG:
            self._sink(tag)
