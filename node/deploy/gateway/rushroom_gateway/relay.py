"""Republishes one encoder's stream for as long as it is connected, and reports its problems to the studio.

The tracks outlive a WHIP session, so a stream moves to another node without restarting its transcoder.
"""

import asyncio
import time

from .audio import AudioTrack
from .cluster import Problem, State, Stream
from .flv import VIDEO, Role, Tag
from .timeline import Timeline
from .transcoder import Budget
from .video import VideoTrack
from .whip import WhipSession

POLL_INTERVAL_S = 1
# After a keyframe, how long the stream may take to come up before the seller is told, and before it starts over.
START_WARNING_S, START_TIMEOUT_S = 3, 30
# A new encoder displaces another publisher, unless it takes longer than this to produce video.
TAKEOVER_S = 15
MAX_RETRY_DELAY_S = 16


class KeyRefusedError(Exception):
    """Rushroom will not accept this key again."""


class Relay:
    def __init__(self, stream: Stream, budget: Budget) -> None:
        self._stream = stream
        self._timeline = Timeline()
        self._video = VideoTrack(budget, self._send_video, stream.log)
        self._audio = AudioTrack(self._send_audio, stream.log)
        self._video_config: Tag | None = None
        self._session = WhipSession(stream, self._timeline)
        self._takeover_until = time.monotonic() + TAKEOVER_S
        self._is_unavailable = False
        self._reported: Problem | None = None

    def push(self, tag: Tag) -> None:
        if (role := tag.role) is not Role.OTHER:
            track = self._video if tag.kind == VIDEO else self._audio
            track.push(self._timeline.place(tag, time.monotonic()) if role is Role.FRAME else tag)

    async def run(self) -> None:
        """Publishes again whenever a session ends, until Rushroom refuses the key."""
        delay_s = 1
        while True:
            has_failed = not await self._supervise()
            self._takeover_until = 0
            await self._session.close()
            if has_failed:
                self._stream.log(f"the stream did not start; retrying in {delay_s} s")
                self._is_unavailable = True
                retry_at, delay_s = time.monotonic() + delay_s, min(2 * delay_s, MAX_RETRY_DELAY_S)
            else:
                self._stream.log("the WHIP session ended; reconnecting once the stream has no other publisher")
                retry_at, delay_s = 0, 1
            while (state := await self._poll()) != "down" or time.monotonic() < retry_at:
                if state == "invalid_key":
                    raise KeyRefusedError(state)
                self._is_unavailable &= state != "live"
                await self._pause()
            self._session = WhipSession(self._stream, self._timeline)

    async def close(self) -> None:
        self._video.close()
        self._audio.close()
        await self._session.close()
        if self._reported:
            await self._stream.report(None)

    async def _supervise(self) -> bool:
        """Waits until the session ends or must give way to another publisher. Returns False if it failed to start.

        ffmpeg alone is slow to notice a node that has lost power or its network, so this polls the cluster. As with
        WHIP, a running stream outlasts its key until the cluster ends the session.
        """
        session, was_live = self._session, False
        while session.process.is_running:
            was_accepted = bool(session.path)
            state, now = await self._poll(), time.monotonic()
            if session.started_at is None:
                if state == "invalid_key" or (state == "live" and now > self._takeover_until):
                    return True
            elif was_accepted and state == "invalid_key" and await session.has_ended():
                raise KeyRefusedError(state)
            elif was_accepted and state in ("live", "invalid_key"):
                was_live, self._is_unavailable = True, False
            elif was_live:
                if state == "down":
                    break
            elif now - session.started_at > START_TIMEOUT_S:
                break
            elif now - session.started_at > START_WARNING_S and state == "down":
                self._is_unavailable = True
            await self._pause()
        return was_live

    @property
    def _problem(self) -> Problem | None:
        return self._video.problem or ("server_unavailable" if self._is_unavailable else self._audio.problem)

    async def _poll(self) -> State:
        if (problem := self._problem) != self._reported:
            self._stream.log(f"problem: {problem or 'none'}")
            self._reported = problem
        if (state := await self._stream.report(problem)) == "forbidden":
            raise KeyRefusedError(state)
        return state

    async def _pause(self) -> None:
        """Waits for the next poll, which is early if there is news for the seller."""
        for _ in range(4):
            await asyncio.sleep(POLL_INTERVAL_S / 4)
            if self._problem != self._reported:
                return

    def _send_video(self, tag: Tag) -> None:
        if tag.role is Role.CONFIG:
            self._video_config = tag
        elif self._video_config and self._session.process.is_running:
            self._session.send_video(self._video_config, tag)
            self._audio.filler.on_video(tag.dts_ms, time.monotonic())

    def _send_audio(self, frame: Tag) -> None:
        self._session.send_audio(frame)
