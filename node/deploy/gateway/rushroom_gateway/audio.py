"""Turns an encoder's audio into one continuous Opus track, with silence wherever the encoder sends none."""

import struct
import time

from .cluster import Problem
from .ffmpeg import FLV_OUTPUT, Ffmpeg, Log, Sink
from .flv import AAC, AUDIO, Role, Tag

FRAME_MS = 20
OPUS = f"-af aresample=48000:async=1 -ac 2 -c:a libopus -b:a 96k -frame_duration {FRAME_MS} {FLV_OUTPUT}"
# The identification header of RFC 7845: version 1, two channels at 48 kHz.
OPUS_CONFIG = Tag(AUDIO, 0, b"\x90OpusOpusHead" + struct.pack("<BBHIhB", 1, 2, 0, 48_000, 0, 0))
SILENCE = Tag(AUDIO, 0, b"\x91Opus\xfc\xff\xfe")
# Audio has paused once it is absent for this long. MPEG-TS delivers it in bursts up to 0.7 s apart.
PAUSE_S = 1
PAUSE_MS = 1_000 * PAUSE_S
UNDECODABLE_AFTER_MS = 2_500
# By sampling frequency index, from ISO/IEC 14496-3.
AAC_RATES = (96_000, 88_200, 64_000, 48_000, 44_100, 32_000, 24_000, 22_050, 16_000, 12_000, 11_025, 8_000)
AAC_LC, AAC_FRAME_SAMPLES, AAC_SINGLE_CHANNEL_ELEMENT = 2, 1024, 0
FRAMES_TO_INFER_CONFIG = 24


def infer_aac_config(frames: list[Tag]) -> Tag:
    """The configuration of AAC that came without one. ffmpeg would assume 44.1 kHz, and so change the pitch."""
    frame_s = (frames[-1].dts_ms - frames[0].dts_ms) / (len(frames) - 1) / 1_000
    rate = min(AAC_RATES, key=lambda rate: abs(AAC_FRAME_SAMPLES / rate - frame_s))
    channels = 1 if frames[-1].body[2] >> 5 == AAC_SINGLE_CHANNEL_ELEMENT else 2
    config = AAC_LC << 11 | AAC_RATES.index(rate) << 7 | channels << 3
    return Tag(AUDIO, 0, struct.pack(">BBH", frames[0].body[0], 0, config))


class SilenceFiller:
    """Puts Opus frames on a grid of `FRAME_MS`. While audio is paused, the video's clock drives the silence."""

    def __init__(self, sink: Sink) -> None:
        self._sink = sink
        self._next_ms = 0
        self._heard_at = float("-inf")

    def on_audio(self, frame: Tag, now: float) -> None:
        self._heard_at = now
        if frame.dts_ms > self._next_ms - FRAME_MS:
            self._fill(frame.dts_ms)
            self._send(frame)

    def on_video(self, pts_ms: int, now: float) -> None:
        if now - self._heard_at > PAUSE_S:
            self._fill(pts_ms)

    def _fill(self, until_ms: int) -> None:
        self._next_ms = max(self._next_ms, until_ms - until_ms % FRAME_MS - 2 * PAUSE_MS)
        while self._next_ms + FRAME_MS <= until_ms:
            self._send(SILENCE)

    def _send(self, frame: Tag) -> None:
        self._sink(frame.at(self._next_ms))
        self._next_ms += FRAME_MS


class AudioTrack:
    def __init__(self, sink: Sink, log: Log) -> None:
        self.filler = SilenceFiller(sink)
        self._log = log
        self._config: Tag | None = None
        self._unconfigured: list[Tag] = []
        self._encoder: Ffmpeg | None = None
        self._started_at = float("-inf")
        self._received_ms = self._undecoded_ms = 0

    def push(self, tag: Tag) -> None:
        if tag.role is Role.CONFIG:
            if not self._config or tag.body != self._config.body:
                self.close()
                self._config = tag.at(0)
            return
        if not self._config and tag.body[0] >> 4 == AAC:
            self._unconfigured.append(tag)
            if len(self._unconfigured) == FRAMES_TO_INFER_CONFIG:
                self._config, self._unconfigured = infer_aac_config(self._unconfigured), []
            return
        elapsed_ms, self._received_ms = tag.dts_ms - self._received_ms, tag.dts_ms
        if elapsed_ms > PAUSE_MS:
            # The resampler would first encode the whole pause.
            self.close()
        else:
            self._undecoded_ms += elapsed_ms
        retry_delay_s = 30 if self.problem else 1
        if not (self._encoder and self._encoder.is_running) and time.monotonic() - self._started_at > retry_delay_s:
            self._encoder, self._started_at = Ffmpeg([AUDIO], OPUS, self._on_output, self._log), time.monotonic()
            if self._config:
                self._encoder.write(self._config)
        if self._encoder:
            self._encoder.write(tag)

    def close(self) -> None:
        if self._encoder:
            self._encoder.stop()

    @property
    def problem(self) -> Problem | None:
        return "undecodable_audio" if self._undecoded_ms > UNDECODABLE_AFTER_MS else None

    def _on_output(self, tag: Tag) -> None:
        if tag.role is Role.FRAME:
            self._undecoded_ms = 0
            self.filler.on_audio(tag, time.monotonic())
