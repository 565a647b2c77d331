"""Transcodes video to H.264 that every viewer can play, within the gateway's CPU budget."""

import time
from collections import deque
from collections.abc import Sequence

from .ffmpeg import FLV_OUTPUT, Ffmpeg, Log, Sink
from .flv import VIDEO, Role, Tag

# Halves 50 and 60 fps, and keeps every frame of an unsteady 30 fps.
LIMIT_RATE = "select='isnan(prev_selected_t)+gte(t-prev_selected_t,0.022)'"
LIMIT_SIZE = (
    "scale='min(iw,1280)':'min(ih,1280)':force_original_aspect_ratio=decrease:force_divisible_by=2:flags=bilinear"
)
X264 = """-fps_mode passthrough -enc_time_base 1:1000 -filter_threads 1 -threads 1 -pix_fmt yuv420p -c:v libx264
    -preset superfast -tune zerolatency -profile:v baseline -crf 23 -maxrate 3M -bufsize 1500k
    -x264-params fps=30:scenecut=0 -force_key_frames expr:isnan(prev_forced_t)+gte(t-prev_forced_t,0.99)"""
# A decoder may hold this many frames until more arrive.
MAX_REORDERED_FRAMES = 16
MAX_DELAY_S = 3


class Budget:
    """Admits a limited number of transcoders, and confines them to a set of CPUs."""

    def __init__(self, cpus: Sequence[int], max_streams: int) -> None:
        self.launcher = ["taskset", "--cpu-list", ",".join(map(str, cpus))]
        self._max_streams = max_streams if cpus else 0
        self._holders: set[object] = set()
        self._waiters: set[object] = set()

    def acquire(self, stream: object, is_required: bool) -> bool:
        """A stream that has no video without a transcoder goes before one that only has rare keyframes."""
        if len(self._holders) < self._max_streams and (is_required or not self._waiters):
            self._waiters.discard(stream)
            self._holders.add(stream)
        elif is_required:
            self._waiters.add(stream)
        return stream in self._holders

    def release(self, stream: object) -> None:
        self._holders.discard(stream)
        self._waiters.discard(stream)

    @property
    def is_contended(self) -> bool:
        return len(self._holders) + len(self._waiters) > self._max_streams


class Transcoder:
    """Decodes from a keyframe, and encodes the frames from `start_ms` on."""

    def __init__(self, budget: Budget, start_ms: int, sink: Sink, log: Log) -> None:
        self._sink = sink
        # The presentation time of each frame in ffmpeg, and when it was written.
        self._pending: deque[tuple[int, float]] = deque()
        options = f"-vf trim=start={start_ms}ms,{LIMIT_RATE},{LIMIT_SIZE} {X264} {FLV_OUTPUT}"
        self.process = Ffmpeg([VIDEO], options, self._on_output, log, budget.launcher)

    def write(self, frame: Tag) -> None:
        self._pending.append((frame.pts_ms, time.monotonic()))
        self.process.write(frame)

    @property
    def is_behind(self) -> bool:
        pending = self._pending
        return len(pending) > MAX_REORDERED_FRAMES and time.monotonic() - pending[MAX_REORDERED_FRAMES][1] > MAX_DELAY_S

    def _on_output(self, tag: Tag) -> None:
        while tag.role is Role.FRAME and self._pending and self._pending[0][0] <= tag.pts_ms:
            self._pending.popleft()
        self._sink(tag)
