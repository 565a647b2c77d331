//! What is known about an encoder's video since its configuration last changed.
//!
//! The frames since the last keyframe are kept, so that a transcoder can take over at any frame.

use crate::{
    diagnosis::Problem,
    flv::{Tag, TagRole},
    tracks::{Layer, VideoFrame, ffmpeg::Codec, h264::AvcReader},
};

/// RTMP and SRT have no keyframe request, so a new viewer waits for the next keyframe. Most platforms recommend 2 s.
const MAX_KEYFRAME_INTERVAL_MS: i64 = 2_500;
/// Holds that interval at 29 Mbit/s, or the 250 frames of OBS at 6 Mbit/s.
const MAX_GOP_BYTES: usize = 10 << 20;
const MAX_GOP_FRAMES: usize = 2_000;
/// After a loss, copied video freezes if an IDR frame is due within this time. Otherwise viewers get the frames, and
/// their decoders conceal the loss, because a stream without frames for 5 s counts as down.
const MAX_FREEZE_MS: i64 = 2_000;

pub(super) struct SourceVideo {
    /// `None` if it is unsupported.
    pub(super) codec: Option<Codec>,
    pub(super) config: Option<Tag>,
    /// Present for H.264.
    avc: Option<AvcReader>,
    /// Empty, or starts with a keyframe and ends with the newest frame.
    pub(super) gop: Vec<Tag>,
    gop_bytes: usize,
    has_had_keyframe: bool,
    /// Frames that precede their predecessor. One in a GOP may be a wrong timestamp, so it is forgotten with the GOP.
    reordered_frames: u8,
    previous_pts_ms: i64,
    newest_dts_ms: i64,
    /// The time of the last IDR frame, or else of the first frame.
    idr_ms: Option<i64>,
    next_idr_ms: Option<i64>,
    frozen_until_ms: Option<i64>,
    /// Whether data was lost since the last keyframe.
    pub(super) is_damaged: bool,
}

impl SourceVideo {
    /// Takes the codec from `tag`, and the configuration too if it is one.
    pub(super) fn new(tag: &Tag) -> SourceVideo {
        let config = (tag.role() == TagRole::Config).then(|| tag.clone());
        let mut avc = tag.is_h264().then(|| AvcReader::new(Layer::Main));
        if let (Some(avc), Some(config)) = (&mut avc, &config) {
            avc.configure(config);
        }
        SourceVideo {
            codec: Codec::of(tag),
            config,
            avc,
            gop: Vec::new(),
            gop_bytes: 0,
            has_had_keyframe: false,
            reordered_frames: 0,
            previous_pts_ms: i64::MIN,
            newest_dts_ms: 0,
            idr_ms: None,
            next_idr_ms: None,
            frozen_until_ms: None,
            is_damaged: false,
        }
    }

    /// Whether a tag has the same codec and configuration.
    pub(super) fn continues_with(&self, tag: &Tag) -> bool {
        match tag.role() {
            TagRole::Config => self.config.as_ref().is_some_and(|config| config.body == tag.body),
            _ => Codec::of(tag) == self.codec,
        }
    }

    /// Returns the frame as it would be copied, unless it is not H.264 or is withheld after a loss.
    pub(super) fn push(&mut self, tag: &Tag) -> Option<VideoFrame> {
        let frame = self.avc.as_mut().and_then(|avc| avc.read(tag));
        let is_idr = frame.as_ref().is_some_and(|frame| frame.is_idr);
        let is_keyframe = is_idr || tag.is_keyframe();
        let is_reordered = tag.pts_ms() < self.previous_pts_ms && !is_keyframe;
        self.reordered_frames = match self.reordered_frames {
            1 if is_idr => 0,
            count => count.saturating_add(is_reordered.into()),
        };
        self.previous_pts_ms = tag.pts_ms();
        self.newest_dts_ms = tag.dts_ms;
        if is_idr || self.idr_ms.is_none() {
            self.next_idr_ms = self.idr_ms.map(|previous_ms| 2 * tag.dts_ms - previous_ms);
            self.idr_ms = Some(tag.dts_ms);
            self.frozen_until_ms = None;
        }
        if is_keyframe {
            self.has_had_keyframe = true;
            self.is_damaged = false;
        }
        self.keep(tag, is_keyframe);
        frame.filter(|_| self.frozen_until_ms.is_none_or(|until_ms| tag.dts_ms >= until_ms))
    }

    pub(super) fn on_damage(&mut self) {
        self.is_damaged = true;
        self.frozen_until_ms = self
            .next_idr_ms
            .filter(|due_ms| due_ms - self.newest_dts_ms <= MAX_FREEZE_MS);
    }

    /// Why the video cannot be copied. That is judged from the first keyframe on, which may bring the SPS.
    pub(super) fn obstacle(&self) -> Option<Problem> {
        match self.avc.as_ref().and_then(AvcReader::format) {
            _ if !self.has_had_keyframe => None,
            Some(format) if format.plays_in_browsers => {
                (format.declares_b_frames || self.reordered_frames > 0).then_some(Problem::BFrames)
            }
            _ => Some(Problem::UnsupportedCodec),
        }
    }

    pub(super) fn is_interlaced(&self) -> bool {
        let format = self.avc.as_ref().and_then(AvcReader::format);
        format.is_some_and(|format| !format.is_progressive)
    }

    pub(super) fn has_rare_keyframes(&self) -> bool {
        // Keyframes are the largest frames, and so the likeliest to be lost.
        let intervals = if self.is_damaged { 3 } else { 1 };
        self.idr_ms
            .is_some_and(|idr_ms| self.newest_dts_ms - idr_ms > intervals * MAX_KEYFRAME_INTERVAL_MS)
    }

    fn keep(&mut self, frame: &Tag, is_keyframe: bool) {
        if is_keyframe || self.gop.len() >= MAX_GOP_FRAMES || self.gop_bytes + frame.body.len() > MAX_GOP_BYTES {
            self.gop.clear();
            self.gop_bytes = 0;
        }
        if is_keyframe || !self.gop.is_empty() {
            self.gop.push(frame.clone());
            self.gop_bytes += frame.body.len();
        }
    }
}
