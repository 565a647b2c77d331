"""Timestamps, silence, and the choice between copying and transcoding. rtmp.test.mjs runs the real ffmpeg."""

import asyncio
import unittest
from unittest import mock

from rushroom_gateway.audio import SILENCE, SilenceFiller, infer_aac_config
from rushroom_gateway.ffmpeg import VideoFormat
from rushroom_gateway.flv import AUDIO, VIDEO, Tag
from rushroom_gateway.timeline import SessionClock, Timeline
from rushroom_gateway.transcoder import Budget
from rushroom_gateway.video import VideoTrack


def frame(dts_ms: int, is_idr: bool = False, offset_ms: int = 0) -> Tag:
    return Tag(VIDEO, dts_ms, bytes([0x17 if is_idr else 0x27, 1, 0, 0, offset_ms, 0, 0, 0, 1, 5 if is_idr else 1]))


class TimingTest(unittest.TestCase):
    def test_tracks_stay_in_sync_when_timestamps_wrap_or_restart(self) -> None:
        for before_ms, after_ms in ((2**32 - 200, 0), (3_000, 0), (0, 10**8)):
            timeline = Timeline()
            times = [before_ms, before_ms + 100, after_ms, after_ms + 100]
            placed = [[timeline.place(Tag(kind, ms, b"")).dts_ms for kind in (VIDEO, AUDIO)] for ms in times]
            self.assertEqual(placed, [[ms, ms] for ms in (10_001, 10_101, 10_102, 10_202)])

    def test_a_lag_outlasts_a_timestamp_restart_but_not_dropped_frames(self) -> None:
        timeline = Timeline()
        steps = ((0, 0, 0), (5, 15, 10), (10, 30, 20), (0, 33, 20), (21, 34, 0), (81, 94, 0))
        for media_s, now, lag_s in steps:
            placed = timeline.place(frame(1_000 * media_s), now)
            self.assertAlmostEqual(timeline.lag_ms(placed.dts_ms, now), 1_000 * lag_s, delta=10)

    def test_a_session_with_a_declared_lag_keeps_its_timestamps(self) -> None:
        clock = SessionClock(5_000, now=0, has_declared_lag=True)
        self.assertEqual([clock.video_time(9_000, 0), clock.audio_time(9_000, 0)], [4_000, 4_000])

    def test_a_backlog_is_fast_forwarded_only_at_the_start(self) -> None:
        clock = SessionClock(5_000, now=0)
        self.assertEqual([clock.video_time(ms, 0) for ms in (5_100, 5_500, 6_000)], [60, 61, 62])
        self.assertEqual([clock.audio_time(5_500, 0), clock.audio_time(7_000, 1)], [None, 1_060])
        self.assertEqual([clock.video_time(7_000, 1), clock.video_time(12_000, 4)], [1_060, 6_060])

    def test_a_missing_aac_configuration_is_inferred(self) -> None:
        for rate, element, config in ((48_000, b"\x01", "af001188"), (44_100, b"\x21", "af001210")):
            frames = [Tag(AUDIO, n * 1_024_000 // rate, b"\xaf\1" + element) for n in range(24)]
            self.assertEqual(infer_aac_config(frames).body.hex(), config)

    def test_silence_fills_pauses_but_not_the_time_between_bursts(self) -> None:
        sent: list[Tag] = []
        filler = SilenceFiller(sent.append)
        audible = [*range(1_000, 3_000, 20), *range(6_000, 8_000, 20)]
        for now_ms in range(0, 10_001, 20):
            for ms in audible:
                if now_ms == -(-ms // 500) * 500:
                    filler.on_audio(Tag(AUDIO, ms, b"tone"), now_ms / 1_000)
            filler.on_video(now_ms, now_ms / 1_000)
        self.assertEqual([tag.dts_ms for tag in sent], list(range(0, 10_000, 20)))
        self.assertEqual([tag.dts_ms for tag in sent if tag.body != SILENCE.body], audible)


class VideoTest(unittest.IsolatedAsyncioTestCase):
    def setUp(self) -> None:
        self.budget = Budget([0], max_streams=1)
        self.addCleanup(mock.patch.stopall)
        self.ffmpeg = mock.patch("rushroom_gateway.transcoder.Ffmpeg").start()
        self.now = mock.Mock(return_value=0)
        for module in ("video", "transcoder"):
            mock.patch(f"rushroom_gateway.{module}.time", monotonic=self.now).start()

    async def start(self, has_b_frames: bool = False) -> tuple[VideoTrack, list[int]]:
        """A track after its first keyframe, and the times of the frames that it copies."""
        copied: list[int] = []
        track = VideoTrack(self.budget, lambda tag: copied.append(tag.dts_ms), lambda _: None)
        with mock.patch("rushroom_gateway.video.probe", return_value=VideoFormat(True, True, has_b_frames)):
            track.push(frame(0, is_idr=True))
        await asyncio.gather(*asyncio.all_tasks() - {asyncio.current_task()})
        return track, copied

    async def test_an_undeclared_b_frame_is_never_copied(self) -> None:
        track, copied = await self.start()
        track.push(frame(40, offset_ms=80))
        track.push(frame(80))
        self.assertEqual((copied, self.ffmpeg.return_value.write.call_count), ([0, 120], 3))

    async def test_rare_keyframes_give_up_the_budget_to_a_stream_without_video(self) -> None:
        rare, copied = await self.start()
        for ms in (2_000, 3_000):
            rare.push(frame(ms))
        waiting, _ = await self.start(has_b_frames=True)
        self.assertEqual((waiting.problem, self.ffmpeg.call_count), ("b_frames", 1))
        rare.push(frame(8_000, is_idr=True))
        rare.push(frame(11_000))
        waiting.push(frame(40))
        self.assertEqual((waiting.problem, self.ffmpeg.call_count, copied), (None, 2, [0, 2_000, 8_000, 11_000]))

    async def test_a_slow_transcoder_is_reported_and_restarts_at_a_keyframe(self) -> None:
        track, _ = await self.start(has_b_frames=True)
        for ms in range(40, 6_000, 40):
            self.now.return_value = ms / 1_000
            track.push(frame(ms))
        self.assertEqual((track.problem, self.ffmpeg.call_count), ("overloaded", 1))
        track.push(frame(6_000, is_idr=True))
        self.assertEqual((self.ffmpeg.return_value.stop.call_count, self.ffmpeg.call_count), (1, 2))

    async def test_missing_video_and_missing_keyframes_are_reported_within_three_seconds(self) -> None:
        track = VideoTrack(self.budget, self.fail, self.fail)
        self.assertIsNone(track.problem)
        self.now.return_value = 3
        self.assertEqual(track.problem, "no_video")
        track.push(frame(0))
        self.assertEqual(track.problem, "no_keyframe")
