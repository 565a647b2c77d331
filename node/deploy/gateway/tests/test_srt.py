"""MPEG-TS and SRT stream IDs. ffmpeg wrote the sample, and the expected times are those that ffprobe reads from it."""

import random
import unittest
from pathlib import Path

from rushroom_gateway.cluster import Stream
from rushroom_gateway.flv import AUDIO, VIDEO, Role, Tag
from rushroom_gateway.srt import mpegts
from rushroom_gateway.srt.mpegts import Demuxer
from rushroom_gateway.srt.tracks import Aac
from rushroom_gateway.srt.transport import stream_url

SAMPLE = (Path(__file__).parent / "srt-b-frames.m2t").read_bytes()


def frames(tags: list[Tag], kind: int) -> list[Tag]:
    return [tag for tag in tags if tag.kind == kind and tag.role is Role.FRAME]


class DemuxerTest(unittest.TestCase):
    def test_every_frame_has_its_time_however_the_input_is_split(self) -> None:
        for step in (1, 1_316, 1_456):
            demuxer = Demuxer()
            tags = [tag for at in range(0, len(SAMPLE), step) for tag in demuxer.feed(SAMPLE[at : at + step])]
            video, audio = frames(tags, VIDEO), frames(tags, AUDIO)
            self.assertEqual([tag.dts_ms for tag in video], list(range(1_400, 2_300, 100)))
            self.assertEqual([tag.pts_ms for tag in video[:5]], [1_600, 2_000, 1_800, 1_700, 1_900])
            self.assertEqual([tag.dts_ms for tag in video if tag.is_idr], [1_400, 1_900])
            self.assertEqual((len(audio), audio[0].dts_ms), (45, 1_576))
            self.assertAlmostEqual(audio[-1].dts_ms, 2_598, delta=1)

    def test_it_recovers_from_lost_and_corrupt_packets(self) -> None:
        rng, intact = random.Random(1), Demuxer().feed(SAMPLE)
        for _ in range(300):
            data, demuxer = bytearray(SAMPLE), Demuxer()
            for _ in range(30):
                data[rng.randrange(0, len(data), 188) + rng.randrange(30)] = rng.randrange(256)
            lost = rng.randrange(0, len(data), 188)
            demuxer.feed(bytes(data[:lost] + data[lost + 1_316 :]))
            self.assertEqual(demuxer.feed(SAMPLE)[-10:], intact[-10:])

    def test_an_endless_frame_is_dropped(self) -> None:
        continuation = b"\x47\x01\x00\x10" + b"x" * 184
        tags = Demuxer().feed(SAMPLE + continuation * (mpegts.MAX_VIDEO_BYTES // 184 + 1) + SAMPLE)
        self.assertEqual(tags, 2 * Demuxer().feed(SAMPLE))

    def test_an_aac_frame_may_span_two_packets(self) -> None:
        track, frame = Aac(), bytes.fromhex("fff14c80017ffc") + b"tone"
        tags = [*track.convert(frame + frame[:9], 0, 0), *track.convert(frame[9:] + frame, 43, 43)]
        self.assertEqual(frames(tags, AUDIO), [Tag(AUDIO, ms, b"\xaf\1tone") for ms in (0, 21, 43)])


class StreamIdTest(unittest.TestCase):
    def test_only_a_publishers_id_names_a_stream(self) -> None:
        for text in ("publish:live/a:key=k", "publish:live/a:user:word:key=k#x", "publish%3Alive%2Fa%3Akey%3Dk"):
            self.assertEqual(Stream.parse(stream_url(text)), Stream("a", "k"), text)
        for text in ("", "read:live/a:key=k", "publish:live/a", "publish:live/a$(id):key=k"):
            self.assertIsNone(Stream.parse(stream_url(text)), text)
