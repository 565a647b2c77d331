"""Maps an encoder's timestamps to the relay's, and those to a WHIP session's."""

from .audio import FRAME_MS
from .flv import VIDEO, Tag

# Leaves room for a track that starts earlier than the first one to arrive.
TIMELINE_START_MS = 10_000
MAX_JUMP_BACK_MS, MAX_SKEW_MS = 500, 10_000
# How long a new session may take to catch up with its encoder, and how far each track may lead the wall clock meanwhile.
CATCH_UP_MS, MAX_VIDEO_LEAD_MS, MAX_AUDIO_LEAD_MS = 3_000, 60, 500
# A session declares a lag from this size on. An encoder's clock may be 100 ppm slow without lagging.
MIN_LAG_MS, SLOWEST_MS_PER_S = 2_000, 999.9


class Timeline:
    """Maps an encoder's timestamps, which may wrap, restart or differ by track, to ones that never decrease."""

    def __init__(self) -> None:
        self._offsets_ms: dict[int, int] = {}
        self._latest_ms: dict[int, int] = {}
        self._placed_at: float | None = None
        # The position that a frame captured at `_placed_at` would have, judged by the earliest video.
        self._live_ms = 0.0

    def lag_ms(self, position_ms: int, now: float) -> int:
        """How much later than the earliest video a frame is."""
        return round(self._live_ms + self._idle_ms(now) - position_ms)

    def _idle_ms(self, now: float) -> float:
        return 0 if self._placed_at is None else (now - self._placed_at) * SLOWEST_MS_PER_S

    def place(self, frame: Tag, now: float = 0) -> Tag:
        idle_ms = self._idle_ms(now)
        self._live_ms += idle_ms
        self._placed_at = now
        newest_ms = max(self._latest_ms.values(), default=TIMELINE_START_MS)
        own_ms = self._latest_ms.get(frame.kind, 0)
        earliest_ms = max(own_ms - MAX_JUMP_BACK_MS, newest_ms - MAX_SKEW_MS)
        # Closing the gap of an outage or of dropped frames would look like a lag.
        latest_ms = max(newest_ms, self._live_ms) + MAX_SKEW_MS
        # After a jump, the other track's offset keeps the two in sync.
        known = sorted(self._offsets_ms.items(), key=lambda item: item[0] != frame.kind)
        fitting = (offset for _, offset in known if earliest_ms <= frame.dts_ms + offset <= latest_ms)
        self._offsets_ms[frame.kind] = offset_ms = next(fitting, newest_ms + max(1, round(idle_ms)) - frame.dts_ms)
        self._latest_ms[frame.kind] = max(own_ms, frame.dts_ms + offset_ms)
        if frame.kind == VIDEO:
            self._live_ms = max(self._live_ms, self._latest_ms[VIDEO])
        return frame.at(self._latest_ms[frame.kind])


class SessionClock:
    """Fast-forwards through the frames that queued up while a session started.

    ffmpeg's RTCP sender reports equate timestamp 0 with the end of its handshakes. With the backlog at its real
    duration, every later frame would seem to be captured in the future, and HLS would drop parts of the audio.
    A session that has declared the age of its first frame keeps the real durations, on which the SFU then relies.
    """

    def __init__(self, start_ms: int, now: float, *, has_declared_lag: bool = False) -> None:
        self._catch_up_ms = 0 if has_declared_lag else CATCH_UP_MS
        self._start_ms, self._started_at = start_ms, now
        self._video_ms = self._audio_ms = 0

    def video_time(self, pts_ms: int, now: float) -> int:
        self._start_ms += self._lead_ms(pts_ms - MAX_VIDEO_LEAD_MS, now) // FRAME_MS * FRAME_MS
        self._video_ms = max(pts_ms - self._start_ms, self._video_ms + 1)
        return self._video_ms

    def audio_time(self, pts_ms: int, now: float) -> int | None:
        """None for a frame that is skipped."""
        if pts_ms - self._start_ms < self._audio_ms + FRAME_MS or self._lead_ms(pts_ms - MAX_AUDIO_LEAD_MS, now):
            return None
        self._audio_ms = pts_ms - self._start_ms
        return self._audio_ms

    def _lead_ms(self, pts_ms: int, now: float) -> int:
        elapsed_ms = round(1_000 * (now - self._started_at))
        return max(0, pts_ms - self._start_ms - elapsed_ms) if elapsed_ms < self._catch_up_ms else 0
