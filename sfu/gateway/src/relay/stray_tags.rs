//! Drops single tags that do not belong to their track. A change of codec resets the track, and RTMP sends its decoder
//! configuration only once, so one such tag would end it.
//!
//! It also corrects a track's first timestamp, which has no predecessor to be checked against, and fixes its offset.

use crate::flv::{Tag, TagRole, TrackKind};
use crate::tracks::Codec;

/// The first byte of the configuration records of H.264 and H.265. A frame starts with a length instead.
const CONFIG_VERSION: u8 = 1;
/// An AAC configuration is a few bytes. A frame that is labelled as one is longer.
const MAX_AAC_CONFIG_BYTES: usize = 64;
/// Main, LC, HE, LD, HE v2 and the escape value. A frame starts with bits that read as another object type.
const AAC_OBJECT_TYPES: [u8; 6] = [1, 2, 5, 23, 29, 31];
const MIN_HEVC_CONFIG_BYTES: usize = 23;
const SPS_TYPE: u8 = 7;
/// The longest distance between two frames that says where a third belongs.
const MAX_STEP_MS: i64 = 200;
const TOLERANCE_MS: i64 = 80;

#[derive(Default)]
struct TrackCodec {
    has_begun: bool,
    /// `None` if it is unsupported.
    codec: Option<Codec>,
    /// A tag of another codec, which is delivered only if the next one has that codec too.
    held: Option<Tag>,
    /// The first two frames wait for the third.
    first_frames: Vec<Tag>,
    is_timed: bool,
}

impl TrackCodec {
    /// Returns the tags that need no longer wait.
    fn check_start(&mut self, tag: Tag) -> Vec<Tag> {
        let is_frame = tag.role() == TagRole::Frame;
        match &mut self.first_frames[..] {
            [] if !is_frame => return vec![tag],
            [] | [_] if is_frame => {
                self.first_frames.push(tag);
                return Vec::new();
            }
            [first, second] if is_frame => {
                let step_ms = tag.dts_ms - second.dts_ms;
                let usual_ms = 0..=2 * (step_ms + TOLERANCE_MS);
                if (0..=MAX_STEP_MS).contains(&step_ms) && !usual_ms.contains(&(tag.dts_ms - first.dts_ms)) {
                    first.dts_ms = second.dts_ms - step_ms;
                }
            }
            _ => {}
        }
        self.is_timed = true;
        self.first_frames.drain(..).chain([tag]).collect()
    }
}

#[derive(Default)]
pub(crate) struct StrayFilter {
    video: TrackCodec,
    audio: TrackCodec,
}

impl StrayFilter {
    /// The tags to deliver now, in order.
    pub(crate) fn push(&mut self, tag: Tag) -> Vec<Tag> {
        let track = match tag.kind {
            TrackKind::Video => &mut self.video,
            TrackKind::Audio => &mut self.audio,
        };
        if tag.role() == TagRole::Other || (track.has_begun && is_false_config(&tag)) {
            return Vec::new();
        }
        let codec = Codec::of(&tag);
        let held = track.held.take().filter(|held| Codec::of(held) == codec);
        if track.has_begun && codec != track.codec && held.is_none() {
            track.held = Some(tag);
            return Vec::new();
        }
        track.has_begun = true;
        track.codec = codec;
        let tags = held.into_iter().chain([tag]);
        let check = |tag| {
            if track.is_timed {
                vec![tag]
            } else {
                track.check_start(tag)
            }
        };
        tags.flat_map(check).collect()
    }
}

fn is_false_config(tag: &Tag) -> bool {
    let payload = tag.payload();
    let is_false_video = match payload[..] {
        [CONFIG_VERSION, ..] if tag.is_h265() => payload.len() < MIN_HEVC_CONFIG_BYTES,
        // A record can leave its parameter sets to the frames.
        [CONFIG_VERSION, _, _, _, _, count, 0] => count & 0x1f != 0,
        [CONFIG_VERSION, _, _, _, _, _, high, low, header, ..] => {
            header & 0x1f != SPS_TYPE || payload.len() < 8 + usize::from(u16::from_be_bytes([high, low]))
        }
        _ => true,
    } && (tag.is_h264() || tag.is_h265());
    let has_object_type = payload.len() >= 2 && AAC_OBJECT_TYPES.contains(&(payload[0] >> 3));
    let is_false_audio = tag.is_aac() && (payload.len() > MAX_AAC_CONFIG_BYTES || !has_object_type);
    tag.role() == TagRole::Config && (is_false_video || is_false_audio)
}
