"""RTMP chunks, AMF0 and stream URLs."""

import random
import unittest

from rushroom_gateway import amf, chunks
from rushroom_gateway.amf import ProtocolError
from rushroom_gateway.chunks import ChunkParser
from rushroom_gateway.cluster import Stream
from rushroom_gateway.flv import AUDIO, VIDEO, Role, Tag


class ChunkTest(unittest.TestCase):
    def assert_parses(self, data: bytes, messages: list[Tag]) -> None:
        for step in (1, 7, len(data)):
            parser = ChunkParser()
            parsed = [tag for at in range(0, len(data), step) for tag in parser.feed(data[at : at + step])]
            self.assertEqual(parsed, messages, f"in reads of {step} bytes")

    def test_short_headers_inherit_from_their_own_channel(self) -> None:
        data = bytes.fromhex("03 0003e8 000001 08 01000000 61  83 000014 62  00 05 000001 000001 09 01000000 76")
        data += bytes.fromhex("c3 63  43 000005 000002 09 6464")
        rows = [(AUDIO, 1000, b"a"), (AUDIO, 1020, b"b"), (VIDEO, 1, b"v"), (AUDIO, 1040, b"c"), (VIDEO, 1045, b"dd")]
        self.assert_parses(data, [Tag(*row) for row in rows])

    def test_a_continuation_may_or_may_not_repeat_the_extended_timestamp(self) -> None:
        for repeated in (b"\1\0\0\0", b""):
            data = bytes.fromhex("04 ffffff 0000c8 09 01000000 01000000") + b"x" * 128 + b"\xc4" + repeated + b"x" * 72
            self.assert_parses(data, [Tag(VIDEO, 2**24, b"x" * 200)])

    def test_a_peer_cannot_fill_the_memory(self) -> None:
        def chunk_size(size: int) -> bytes:
            return chunks.encode(Tag(chunks.SET_CHUNK_SIZE, 0, size.to_bytes(4, "big")), 2, 0, 128)

        endless = chunk_size(2**24) + bytes.fromhex("04 000000 ffffff 09 01000000") + bytes(chunks.MAX_PARTIAL_BYTES)
        channels = b"".join(bytes([0, number]) + bytes(11) for number in range(chunks.MAX_CHANNELS + 1))
        for data in (chunk_size(0), endless, channels):
            self.assertRaises(ProtocolError, ChunkParser().feed, data)
        for command in (b"\x0a\0\0\0\1" * 2_000, b"\x0a\xff\xff\xff\xff"):
            self.assertRaises(ProtocolError, amf.decode, command)

    def test_corrupt_input_raises_only_protocol_errors(self) -> None:
        command = b"".join(map(amf.encode, ["connect", 1, {"app": "live", "fourCcList": ["hvc1"] * 20}]))
        rng, rejected = random.Random(1), 0
        for _ in range(3_000):
            data = bytearray(chunks.encode(Tag(VIDEO, 2**24, command), 3, 0, 128) * 2)
            for _ in range(3):
                data[rng.randrange(len(data))] = rng.randrange(256)
            try:
                for tag in ChunkParser().feed(bytes(data)):
                    if tag.role is Role.FRAME and tag.kind == VIDEO:
                        self.assertEqual(tag.presented_at(5).pts_ms, 5)
                    amf.decode(tag.body)
            except ProtocolError:
                rejected += 1
        self.assertGreater(rejected, 1_000)


class StreamUrlTest(unittest.TestCase):
    def test_the_url_may_be_split_anywhere(self) -> None:
        for url in ("live/a?key=k.1", "live//a?x=1&key=k.1&y", "live/a?key=k.1/", "rtmps://host:1/live/a?key=k.1/a"):
            self.assertEqual(Stream.parse(url), Stream("a", "k.1"), url)

    def test_other_characters_are_refused(self) -> None:
        for url in ("live/a", "live/../a?key=k", "live/a -i?key=k", "live/a?key=k\r\nHost: x", "live/é?key=k"):
            self.assertIsNone(Stream.parse(url), url)
