//! Drops single tags that do not belong to their track. A change of codec resets the track, and RTMP sends its decoder
//! configuration only once, so one such tag would end it.

use crate::flv::{Tag, TagRole, TrackKind};
use crate::tracks::Codec;

/// The first byte of the configuration records of H.264 and H.265. A frame starts with a length instead.
const CONFIG_VERSION: u8 = 1;
/// An AAC configuration is a few bytes. A frame that is labelled as one is longer.
const MAX_AAC_CONFIG_BYTES: usize = 64;

#[derive(Default)]
struct TrackCodec {
    has_begun: bool,
    /// `None` if it is unsupported.
    codec: Option<Codec>,
    /// A tag of another codec, which is delivered only if the next one has that codec too.
    held: Option<Tag>,
}

#[derive(Default)]
pub(crate) struct StrayFilter {
    video: TrackCodec,
    audio: TrackCodec,
}

impl StrayFilter {
    /// The tags to deliver now, in order.
    pub(crate) fn push(&mut self, tag: Tag) -> [Option<Tag>; 2] {
        let track = match tag.kind {
            TrackKind::Video => &mut self.video,
            TrackKind::Audio => &mut self.audio,
        };
        if tag.role() == TagRole::Other || (track.has_begun && is_false_config(&tag)) {
            return [None, None];
        }
        let codec = Codec::of(&tag);
        let held = track.held.take().filter(|held| Codec::of(held) == codec);
        if track.has_begun && codec != track.codec && held.is_none() {
            track.held = Some(tag);
            return [None, None];
        }
        track.has_begun = true;
        track.codec = codec;
        [held, Some(tag)]
    }
}

fn is_false_config(tag: &Tag) -> bool {
    let payload = tag.payload();
    let is_false_video = (tag.is_h264() || tag.is_h265()) && payload.first() != Some(&CONFIG_VERSION);
    let is_false_audio = tag.is_aac() && payload.len() > MAX_AAC_CONFIG_BYTES;
    tag.role() == TagRole::Config && (is_false_video || is_false_audio)
}
