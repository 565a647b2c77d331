//! The port to the cluster's SFUs.

use super::PortError;
use auction::AuctionId;
use bytes::Bytes;
use futures_util::future::BoxFuture;
use placement::NodeId;
use std::time::Duration;

/// The response to a WHIP or WHEP offer.
#[derive(Clone, Debug)]
pub struct MediaAnswer {
    /// The session id, as in `/media/{session}`.
    pub session: String,
    /// SDP answer.
    pub sdp: String,
}

/// The current mapping from a viewer's RTP timestamps to capture time.
#[derive(Clone, Debug)]
pub struct CaptureMapping {
    /// RTP timestamp, as the viewer receives it, of a frame captured right now.
    pub rtp: u32,
    /// RTP clock rate in Hz.
    pub rate: u32,
    /// Delay from capture until a frame is complete at each node on the path, from the origin to this node.
    pub hop_delays_us: Vec<u32>,
    /// The viewer gets only audio, because no video layer fits its bandwidth.
    pub is_video_paused: bool,
}

/// Measurements of a publisher's video encoder. The default means that nothing is wrong or known.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct EncoderStatus {
    /// The stream has B-frames.
    pub b_frames: bool,
    /// The time between keyframes.
    pub keyframe_interval_ms: u64,
    /// A recent keyframe request got no response.
    pub ignores_keyframe_requests: bool,
    /// New viewers wait too long for a keyframe.
    pub delays_viewers: bool,
    /// Some packets do not fit a path with an MTU of 1,280 bytes.
    pub large_packets: bool,
    /// The audio was rejected for its codec.
    pub unsupported_audio: bool,
    /// The video is not H.264, so the stream cannot be served as HLS.
    pub codec_unfit_for_hls: bool,
    /// The simulcast layers that nobody watches. Bit 0 is the lowest layer.
    pub unwatched_layers: u8,
    /// The video has stopped, although the publisher is still connected.
    pub video_stalled: bool,
    /// How far the source's media time has fallen behind the wall clock.
    pub source_lag_ms: u64,
    /// The lowest layer is too much for slow viewers.
    pub lacks_low_layer: bool,
}

/// A request for one file of a live stream's HLS presentation.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct HlsRequest {
    /// The path after `/hls/{id}/`: `index.m3u8` or `live/{name}`.
    pub file: String,
    /// `_HLS_msn`: the media sequence number that a blocking playlist reload waits for.
    pub msn: Option<u64>,
    /// `_HLS_part`: the part of that segment.
    pub part: Option<u32>,
    /// The show or auction has closed, so the playlists must end.
    pub is_closed: bool,
}

/// A playlist, an initialization segment, a segment or a part.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HlsFile {
    /// The file's contents.
    pub body: Bytes,
    /// How long a shared cache may keep the file.
    pub max_age: Duration,
}

/// Why a request got no HLS file. The strings are shown to clients.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum HlsError {
    /// The stream or the file does not exist, or has expired.
    #[error("nobody is publishing a video stream, or the file has expired")]
    NotFound,
    /// The blocking reload parameters are invalid.
    #[error("{0}")]
    BadRequest(String),
    /// The file was not ready in time.
    #[error("the stream did not produce the file in time")]
    Timeout,
    /// The origin or the edge has reached a limit.
    #[error("the node has reached its limit of HLS streams or held requests")]
    Busy,
    /// The stream's video codec cannot be packaged.
    #[error("{0}")]
    UnsupportedCodec(String),
    /// The origin is unreachable, or the timeline is moving to another node.
    #[error("the stream's origin is unreachable or does not support HLS")]
    Unavailable,
}

/// A viewer's upper bound on the simulcast layer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LayerLimit {
    /// The best layer that the connection can carry.
    Best,
    /// No more than the viewer's display height needs, in pixels.
    MaxHeight(u16),
    /// A layer by its RID.
    Layer(String),
}

/// Signalling interface of the SFUs. `region` is the client's, if it named one, and guides the choice of an SFU.
#[erased::boxed]
pub trait Streams: Send + Sync + 'static {
    /// Handles a WHIP offer for an auction. A new publisher replaces the previous one.
    async fn publish(&self, auction: &AuctionId, region: Option<&str>, offer: String)
    -> Result<MediaAnswer, PortError>;
    /// Handles a WHEP offer. `origin` is the node that ingests the stream, according to the auction.
    async fn watch(
        &self,
        auction: &AuctionId,
        origin: Option<NodeId>,
        region: Option<&str>,
        offer: String,
    ) -> Result<MediaAnswer, PortError>;
    /// Applies trickled candidates or an ICE restart (`application/trickle-ice-sdpfrag`). New credentials mean a
    /// restart and must include both ufrag and password. A ufrag alone changes nothing, and is rejected unless it is
    /// the current one.
    async fn patch(&self, session: &str, fragment: String) -> Result<Option<String>, PortError>;
    /// Selects a viewer's simulcast layer.
    async fn select_layer(&self, session: &str, choice: LayerLimit) -> Result<(), PortError>;
    /// Ends a session.
    async fn end(&self, session: &str) -> Result<(), PortError>;
    /// Measurements of the auction's publisher, which is connected to `origin`.
    async fn encoder_status(&self, _auction: &AuctionId, _origin: NodeId) -> Result<EncoderStatus, PortError> {
        Ok(EncoderStatus::default())
    }
    /// The node that a session id names.
    fn session_node(&self, _session: &str) -> Option<NodeId> {
        None
    }
    /// Replaces the report on an auction's encoder, which every edge can read even without a stream. Best effort.
    async fn put_ingest_report(&self, _auction: &AuctionId, _report: String) {}
    /// The latest report on an auction's encoder, and its age.
    async fn ingest_report(&self, _auction: &AuctionId) -> Option<(String, Duration)> {
        None
    }
    /// The node that serves the auction's HLS: its origin, or a standby while that is absent or down. Must not block.
    fn hls_node(&self, _auction: &AuctionId, origin: Option<NodeId>) -> Option<NodeId> {
        origin
    }
    /// Fetches an HLS file from `origin`, which may hold the request for up to 10 s until the file exists.
    async fn hls(&self, _auction: &AuctionId, _origin: NodeId, _request: HlsRequest) -> Result<HlsFile, HlsError> {
        Err(HlsError::Unavailable)
    }
    /// Whether the region's SFUs can take a viewer without using the capacity reserved for bidders. Must not block.
    fn has_spare_capacity(&self, _region: Option<&str>) -> bool {
        true
    }
    /// Whether more than half of that reserve is free, so that a spectator without HLS may use it. Must not block.
    fn can_lend_reserve(&self, _region: Option<&str>) -> bool {
        true
    }
    /// Returns a viewer's RTP timestamp mapping, or `None` if the session is unknown or has no video yet. Must not
    /// block.
    fn capture_mapping(&self, _session: &str) -> Option<CaptureMapping> {
        None
    }
    /// Requests the mapping of a session on another node. `None` if [`Streams::capture_mapping`] applies instead.
    fn fetch_capture_mapping(&self, _session: &str) -> Option<BoxFuture<'static, Option<CaptureMapping>>> {
        None
    }
}
