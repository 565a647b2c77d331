//! The port to recorded streams, and the manifest that describes a recording.

use super::PortError;
use auction::{AuctionId, ShardTime};
use bytes::Bytes;
use futures_util::stream::BoxStream;
use std::{io, ops::Range};

/// One instant on both the wall clock and the shard clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockMark {
    /// Unix time on the recording node.
    pub at_us: u64,
    /// The shard time.
    pub stamp: ShardTime,
}

/// An initialization segment, which describes the tracks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct InitSegment {
    /// The file name.
    pub name: String,
    /// The codecs (RFC 6381).
    pub codecs: String,
    /// The file size.
    pub bytes: u64,
    /// SHA-256 in hex.
    pub sha256: String,
    /// Absent for the first initialization segment, and in recordings of releases up to 0.2.0.
    pub joined: Option<JoinedInit>,
}

/// An initialization segment that also describes all earlier media segments, to join them into one file.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct JoinedInit {
    /// The file name.
    pub name: String,
    /// The file size.
    pub bytes: u64,
    /// SHA-256 in hex.
    pub sha256: String,
}

/// A media segment of a few seconds that can be decoded independently.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Segment {
    /// The file name.
    pub name: String,
    /// Index into [`Recording::inits`].
    pub init: usize,
    /// Start in Unix time.
    pub start_us: u64,
    /// The duration.
    pub duration_us: u64,
    /// The file size.
    pub bytes: u64,
    /// SHA-256 in hex.
    pub sha256: String,
    /// Media was lost in or just before this segment.
    pub lossy: bool,
    /// The file never reached the store.
    pub missing: bool,
    /// An instant within the segment, on both clocks.
    pub mark: Option<ClockMark>,
}

/// The recording of one publishing session.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recording {
    /// The stream's id.
    pub stream: String,
    /// The node that recorded it.
    pub node: u64,
    /// No more segments will be added.
    pub complete: bool,
    /// The node stopped before the stream ended.
    pub interrupted: bool,
    /// Initialization segments.
    pub inits: Vec<InitSegment>,
    /// Media segments, in order.
    pub segments: Vec<Segment>,
}

/// Recordings that this node can read.
#[erased::boxed]
pub trait Recordings: Send + Sync + 'static {
    /// Lists an auction's recordings, oldest first.
    async fn list(&self, auction: &AuctionId) -> Result<Vec<Recording>, PortError>;
    /// Reads a non-empty byte range of a file. `name` comes from the recording's manifest.
    async fn file(
        &self,
        auction: &AuctionId,
        stream: &str,
        name: &str,
        part: Range<u64>,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, PortError>;
    /// Whether all nodes share one store. Otherwise `list` lacks the recordings of nodes that are unreachable.
    fn is_shared(&self) -> bool;
}
