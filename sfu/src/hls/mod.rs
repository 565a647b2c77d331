//! Low-Latency HLS (draft-pantos-hls-rfc8216bis), packaged on demand and in memory at a stream's origin. The design is
//! in `docs/design/hls.md`.
//!
//! ```text
//!   Tap --packets--> TrackReader --frames--> Layers, AudioTrack --> Cutter --parts--> Window <--requests-- HlsOrigin
//!                    '------------------------ Packager -------------------'
//! ```
//!
//! `Packager` and `Window` read no clock and do no I/O, except through the AAC converter. `generation` is the task that
//! drives them, and `origin` starts that task and holds requests.
//!
//! Times without a unit in their name are 90 kHz ticks of capture time, on a timeline that all tracks share.

mod audio;
mod audio_track;
mod cutter;
mod generation;
mod layers;
pub(crate) mod origin;
mod packager;
mod playlist;
mod reader;
mod resource;
mod window;

pub use audio::{AacConverter, AacEncoder, AacFrame, AacPipes};

use crate::record::segment::VIDEO_RATE;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;

/// One millisecond on the timeline.
const MS: u64 = VIDEO_RATE / 1_000;

/// HLS configuration of a node.
#[derive(Clone, Debug)]
pub struct HlsOptions {
    /// Maximum duration of a part. It is clamped to between 200 ms and 2 s.
    pub part_target: Duration,
    /// Maximum streams that are packaged at once. Further ones are refused with `HlsError::Busy`.
    pub max_streams: usize,
    /// Converts audio to AAC, which Apple's players require. Without it, audio stays Opus.
    pub aac: Option<Arc<dyn AacEncoder>>,
}

impl Default for HlsOptions {
    fn default() -> HlsOptions {
        HlsOptions {
            part_target: Duration::from_secs(1),
            max_streams: 16,
            aac: None,
        }
    }
}

/// A request for one file of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HlsRequest {
    /// `index.m3u8`, or `{generation}/{name}`.
    pub file: String,
    /// `_HLS_msn`: the media sequence number that a media playlist must contain.
    pub msn: Option<u64>,
    /// `_HLS_part`: the part of that segment that the playlist must contain.
    pub part: Option<u32>,
}

/// A playlist if the name ends in `.m3u8`, and otherwise immutable fragmented MP4.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HlsFile {
    /// At most 8 MiB.
    pub body: Bytes,
    /// How long a shared cache may keep the file.
    pub max_age: Duration,
}

/// Why an HLS request failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HlsError {
    /// This node is not the origin of a stream with video, the generation has ended, or the file has expired.
    #[error("no such HLS file")]
    NotFound,
    /// The delivery directives are invalid.
    #[error("invalid HLS request: {0}")]
    BadRequest(String),
    /// The file did not appear while the request was held.
    #[error("the HLS file was not ready in time")]
    Timeout,
    /// The node has reached its limit of packaged streams, or the stream its limit of held requests.
    #[error("too many HLS streams or held requests")]
    Busy,
    /// The video has the named codec instead of H.264.
    #[error("HLS needs H.264 video, but the stream is {0}")]
    UnsupportedCodec(String),
}

#[cfg(test)]
mod tests;
