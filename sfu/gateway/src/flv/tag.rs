//! The audio and video headers in a tag's body (FLV 10.1, annex E.4, and Enhanced RTMP v2). No body causes a panic.

use bytes::{Buf, Bytes};

/// The largest frame from an encoder or from ffmpeg: over a second of video at the 29 Mbit/s that WHIP carries.
pub(crate) const MAX_FRAME_BYTES: usize = 4 << 20;

const AUDIO_TYPE: u8 = 8;
const VIDEO_TYPE: u8 = 9;

const CODEC_H264: u8 = 7;
/// Unofficial, but many hardware encoders use it.
const CODEC_H265: u8 = 12;
const SOUND_FORMAT_ENHANCED: u8 = 9;
const SOUND_FORMAT_AAC: u8 = 10;
const ENHANCED_VIDEO_FLAG: u8 = 0x80;
/// Holds the codec id of the original format, or the packet type of the enhanced one.
pub(super) const LOW_NIBBLE: u8 = 0x0f;

const SEQUENCE_START: u8 = 0;
const CODED_FRAMES: u8 = 1;
const CODED_FRAMES_WITHOUT_OFFSET: u8 = 3;

const KEYFRAME: u8 = 1;
const COMMAND_FRAME: u8 = 5;

const H264_NAL_TYPE_MASK: u8 = 0x1f;
const H264_IDR: u8 = 5;
const H265_RANDOM_ACCESS: std::ops::RangeInclusive<u8> = 16..=21;
/// Parameter sets and SEI precede the first slice of a frame.
const MAX_LEADING_NAL_UNITS: usize = 32;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TrackKind {
    Audio,
    Video,
}

impl TrackKind {
    /// The track of an FLV tag type or RTMP message type.
    pub(crate) fn from_type_id(type_id: u8) -> Option<Self> {
        match type_id {
            AUDIO_TYPE => Some(Self::Audio),
            VIDEO_TYPE => Some(Self::Video),
            _ => None,
        }
    }

    pub(crate) fn type_id(self) -> u8 {
        match self {
            Self::Audio => AUDIO_TYPE,
            Self::Video => VIDEO_TYPE,
        }
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TagRole {
    /// The decoder configuration.
    Config,
    Frame,
    /// Metadata, the end of a sequence, or a tag without a payload.
    Other,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Tag {
    pub(crate) kind: TrackKind,
    pub(crate) dts_ms: i64,
    pub(crate) body: Bytes,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Codec {
    H264,
    H265,
    Aac,
    Other,
}

struct ParsedBody<'a> {
    codec: Codec,
    packet_type: u8,
    composition_offset_ms: Option<i64>,
    payload: &'a [u8],
}

impl Tag {
    /// This tag with another decoding time.
    pub(crate) fn at(&self, dts_ms: i64) -> Tag {
        Tag { dts_ms, ..self.clone() }
    }

    /// This tag with another presentation time, if its format has one.
    pub(crate) fn with_composition_offset(self, offset_ms: i64) -> Tag {
        let payload_at = self.body.len() - self.payload().len();
        let differs = |body: ParsedBody<'_>| body.composition_offset_ms.is_some_and(|own_ms| own_ms != offset_ms);
        if !self.parse().is_some_and(differs) {
            return self;
        }
        let mut body = self.body.to_vec();
        body[payload_at - 3..payload_at].copy_from_slice(&offset_ms.to_be_bytes()[5..]);
        let body = body.into();
        Tag { body, ..self }
    }

    pub(crate) fn role(&self) -> TagRole {
        if self.frame_type() == Some(COMMAND_FRAME) {
            return TagRole::Other;
        }
        let body = self.parse().filter(|body| !body.payload.is_empty());
        match body.map(|body| body.packet_type) {
            Some(SEQUENCE_START) => TagRole::Config,
            Some(CODED_FRAMES | CODED_FRAMES_WITHOUT_OFFSET) => TagRole::Frame,
            _ => TagRole::Other,
        }
    }

    /// Whether ffmpeg can start decoding at this video frame.
    pub(crate) fn is_keyframe(&self) -> bool {
        if self.is_h265() {
            // Some senders, such as MediaMTX, do not mark H.265 keyframes.
            return self
                .nal_headers()
                .any(|header| H265_RANDOM_ACCESS.contains(&(header >> 1)));
        }
        self.frame_type() == Some(KEYFRAME)
    }

    /// Whether a browser can start at this H.264 frame. With open GOPs or intra refresh, most keyframes are not IDR.
    pub(crate) fn is_idr(&self) -> bool {
        self.is_h264() && self.is_keyframe() && self.nal_headers().any(|header| header & H264_NAL_TYPE_MASK == H264_IDR)
    }

    pub(crate) fn is_h264(&self) -> bool {
        self.has_codec(Codec::H264)
    }

    pub(crate) fn is_h265(&self) -> bool {
        self.has_codec(Codec::H265)
    }

    pub(crate) fn is_aac(&self) -> bool {
        self.has_codec(Codec::Aac)
    }

    pub(crate) fn pts_ms(&self) -> i64 {
        self.dts_ms + self.parse().and_then(|body| body.composition_offset_ms).unwrap_or(0)
    }

    /// The data after the audio or video header. Empty if that header is truncated.
    pub(crate) fn payload(&self) -> Bytes {
        self.parse()
            .map(|body| self.body.slice_ref(body.payload))
            .unwrap_or_default()
    }

    pub(super) fn is_enhanced(&self) -> bool {
        self.body.first().is_some_and(|first| match self.kind {
            TrackKind::Audio => first >> 4 == SOUND_FORMAT_ENHANCED,
            TrackKind::Video => first & ENHANCED_VIDEO_FLAG != 0,
        })
    }

    fn has_codec(&self, codec: Codec) -> bool {
        self.parse().is_some_and(|body| body.codec == codec)
    }

    fn frame_type(&self) -> Option<u8> {
        let first = self.body.first()?;
        (self.kind == TrackKind::Video).then_some((first & !ENHANCED_VIDEO_FLAG) >> 4)
    }

    fn parse(&self) -> Option<ParsedBody<'_>> {
        let (&first, mut rest) = self.body.split_first()?;
        let is_enhanced = self.is_enhanced();
        let codec = if is_enhanced {
            match (self.kind, rest.split_off(..4)?) {
                (TrackKind::Video, b"avc1") => Codec::H264,
                (TrackKind::Video, b"hvc1") => Codec::H265,
                (TrackKind::Audio, b"mp4a") => Codec::Aac,
                _ => Codec::Other,
            }
        } else {
            match (self.kind, first >> 4, first & LOW_NIBBLE) {
                (TrackKind::Video, _, CODEC_H264) => Codec::H264,
                (TrackKind::Video, _, CODEC_H265) => Codec::H265,
                (TrackKind::Audio, SOUND_FORMAT_AAC, _) => Codec::Aac,
                _ => Codec::Other,
            }
        };
        let packet_type = match codec {
            _ if is_enhanced => first & LOW_NIBBLE,
            Codec::Other => CODED_FRAMES,
            _ => rest.try_get_u8().ok()?,
        };
        let has_offset = matches!(codec, Codec::H264 | Codec::H265) && (!is_enhanced || packet_type == CODED_FRAMES);
        let composition_offset_ms = if has_offset {
            Some(rest.split_off(..3)?.get_int(3))
        } else {
            None
        };
        Some(ParsedBody {
            codec,
            packet_type,
            composition_offset_ms,
            payload: rest,
        })
    }

    /// The first byte of each leading NAL unit.
    fn nal_headers(&self) -> impl Iterator<Item = u8> {
        let mut rest = self.parse().map(|body| body.payload).unwrap_or_default();
        std::iter::from_fn(move || {
            let length = rest.try_get_u32().ok()? as usize;
            let header = *rest.first()?;
            rest = rest.get(length..).unwrap_or_default();
            Some(header)
        })
        .take(MAX_LEADING_NAL_UNITS)
    }
}
