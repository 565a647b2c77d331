"""Maps an encoder's timestamps to the relay's, and those to a WHIP session's."""

from .audio import FRAME_MS
from .flv import Tag

# Leaves room for a track that starts earlier than the first one to arrive.
TIMELINE_START_MS = 10_000
MAX_JUMP_BACK_MS, MAX_SKEW_MS = 500, 10_000
# How long a new session may take to catch up with its encoder, and how far each track may lead the wall clock meanwhile.
CATCH_UP_MS, MAX_VIDEO_LEAD_MS, MAX_AUDIO_LEAD_MS = 3_000, 60, 500


class Timeline:
    """Maps an encoder's timestamps, which may wrap, restart or differ by track, to ones that never decrease."""

    def __init__(self) -> None:
        self._offsets_ms: dict[int, int] = {}
        self._latest_ms: dict[int, int] = {}

    def place(self, frame: Tag) -> Tag:
        newest_ms = max(self._latest_ms.values(), default=TIMELINE_START_MS)
        own_ms = self._latest_ms.get(frame.kind, 0)
        earliest_ms = max(own_ms - MAX_JUMP_BACK_MS, newest_ms - MAX_SKEW_MS)
        # After a jump, the other track's offset keeps the two in sync.
        known = sorted(self._offsets_ms.items(), key=lambda item: item[0] != frame.kind)
        fitting = (offset for _, offset in known if earliest_ms <= frame.dts_ms + offset <= newest_ms + MAX_SKEW_MS)
        self._offsets_ms[frame.kind] = offset_ms = next(fitting, newest_ms + 1 - frame.dts_ms)
        self._latest_ms[frame.kind] = max(own_ms, frame.dts_ms + offset_ms)
        return frame.at(self._latest_ms[frame.kind])


class SessionClock:
    """Fast-forwards through the frames that queued up while a session started.

    ffmpeg's RTCP sender reports equate timestamp 0 with the end of its handshakes. With the backlog at its real
    duration, every later frame would seem to be captured in the future, and HLS would drop parts of the audio.
    """

    def __init__(self, start_ms: int, now: float) -> None:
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
        return max(0, pts_ms - self._start_ms - elapsed_ms) if elapsed_ms < CATCH_UP_MS else 0
