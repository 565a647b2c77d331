//! Low-Latency HLS (draft-pantos-hls-rfc8216bis), packaged on demand and in memory at a stream's origin. The design is
//! in `docs/design/media.md`.
//!
//! ```text
//!   Tap --packets--> TrackReader --frames--> Layers, AudioTrack --> Cutter --parts--> Window <--requests-- HlsOrigin
//!                    '------------------------ Packager -------------------'
//! ```
//!
//! `Packager` and `Window` read no clock and do no I/O, except through the AAC converter. `generation` is the task that
//! drives them, and `origin` starts that task and holds requests. A window outlives the seller's streams: `slate` fills
//! the time between them, and `origin` hands the window to the node that continues it.
//!
//! Times without a unit in their name are 90 kHz ticks of capture time, on a timeline that all tracks share.

mod audio;
mod audio_track;
mod cutter;
mod generation;
mod layers;
pub(crate) mod origin;
mod packager;
mod peers;
mod playlist;
mod reader;
mod resource;
mod slate;
mod window;

pub use audio::{AacConverter, AacEncoder, AacFrame, AacPipes};
pub use peers::HlsPeers;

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

impl HlsOptions {
    fn available_aac(&self) -> Option<Arc<dyn AacEncoder>> {
        self.aac.clone().filter(|aac| aac.is_available())
    }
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
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HlsRequest {
    /// `index.m3u8`, `preview` for a still frame, or `live/{name}`.
    pub file: String,
    /// `_HLS_msn`: the media sequence number that a media playlist must contain.
    pub msn: Option<u64>,
    /// `_HLS_part`: the part of that segment that the playlist must contain.
    pub part: Option<u32>,
    /// The show or auction has closed, so the playlists must end.
    pub is_closed: bool,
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
    /// There is neither a stream with video nor a timeline to continue, or the file has expired.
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
    /// Another node has the timeline, or is about to. The caller should look up the origin again.
    #[error("the HLS timeline is moving to another node")]
    Moving,
    /// The video has the named codec instead of H.264.
    #[error("HLS needs H.264 video, but the stream is {0}")]
    UnsupportedCodec(String),
}

#[cfg(test)]
mod tests;
