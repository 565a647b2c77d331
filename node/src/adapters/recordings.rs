//! The edge's `Recordings` port, and the recorder's options and auction clock.

use super::ShardAdapter;
use crate::config::Config;
use crate::storage::recordings::RecordingStorage;
use anyhow::{Context as _, Result};
use async_trait::async_trait;
use auction::{AuctionId, ShardTime};
use bytes::Bytes;
use futures_util::stream::BoxStream;
use placement::ClusterMap;
use router::ports::{ClockMark, InitSegment, PortError, Recording, Recordings, Segment, ShardClocks as _};
use sfu::record::AuctionClock;
use sfu::record::manifest::{Entry, Manifest};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Segment duration. It sets the granularity of a sale's clip, and each segment costs the publisher a keyframe.
const SEGMENT_DURATION: Duration = Duration::from_secs(4);
/// Maximum size of a segment, enough for 30 Mbit/s.
const SEGMENT_BYTES: usize = 16 << 20;
/// Segments per stream that may queue for a slow store.
const QUEUED_SEGMENTS: usize = 4;
/// Packets per stream that may queue for the muxer.
const QUEUED_PACKETS: usize = 4_096;

/// This node's access to recordings.
pub(crate) struct RecordingAdapter {
    /// `None` if this node neither records nor has a shared location.
    pub(crate) store: Option<Arc<RecordingStorage>>,
    /// Whether all nodes use the same location.
    shared: bool,
}

impl RecordingAdapter {
    /// Opens the store if this node records, or if `media.record_to` is set.
    pub(crate) fn open(config: &Config) -> Result<RecordingAdapter> {
        let own = std::path::absolute(config.node_dir.join("recordings")).context("node.dir")?;
        let own = format!("file://{}", own.display());
        let url = match config.media_record_to.as_str() {
            "" => config.media_record.then_some(own.as_str()),
            url => Some(url),
        };
        let open = |url| RecordingStorage::open(url, config.media_record_free_bytes).context("opening media.record_to");
        Ok(RecordingAdapter {
            store: url.map(open).transpose()?.map(Arc::new),
            shared: !config.media_record_to.is_empty(),
        })
    }

    /// The recorder's options, or `None` if this node does not record.
    pub(crate) fn recorder_options(
        &self,
        config: &Config,
        shards: &ShardAdapter,
        map: &watch::Receiver<Arc<ClusterMap>>,
    ) -> Option<sfu::record::RecordingOptions> {
        let store = self.store.clone().filter(|_| config.media_record)?;
        let clocks = AuctionClocks {
            shards: shards.clone(),
            map: map.clone(),
        };
        Some(sfu::record::RecordingOptions {
            node: config.node_id,
            auction_clock: Arc::new(clocks),
            store,
            segment: SEGMENT_DURATION,
            segment_bytes: SEGMENT_BYTES,
            segments: QUEUED_SEGMENTS,
            packets: QUEUED_PACKETS,
        })
    }
}

fn port_error(error: object_store::Error) -> PortError {
    match error {
        object_store::Error::NotFound { .. } => PortError::NotFound,
        error => PortError::Refused(error.to_string()),
    }
}

fn segment(entry: Entry) -> Segment {
    Segment {
        name: entry.name,
        init: entry.init,
        start_us: entry.start_us,
        duration_us: entry.duration_us,
        bytes: entry.bytes,
        sha256: entry.sha256,
        lossy: entry.lossy,
        missing: entry.missing,
        mark: entry.mark.map(|mark| ClockMark {
            at_us: mark.at_us,
            stamp: ShardTime(mark.stamp_ms),
        }),
    }
}

fn recording(manifest: Manifest) -> Recording {
    let inits = manifest.inits.into_iter().map(|init| InitSegment {
        name: init.name,
        codecs: init.codecs,
        bytes: init.bytes,
        sha256: init.sha256,
    });
    Recording {
        stream: manifest.stream,
        node: manifest.node,
        complete: manifest.complete,
        interrupted: manifest.broken_off,
        inits: inits.collect(),
        segments: manifest.segments.into_iter().map(segment).collect(),
    }
}

#[async_trait]
impl Recordings for RecordingAdapter {
    async fn list(&self, auction: &AuctionId) -> Result<Vec<Recording>, PortError> {
        let Some(store) = &self.store else {
            return Ok(Vec::new());
        };
        let all = store.list(auction.as_str()).await.map_err(port_error)?;
        Ok(all.into_iter().map(recording).collect())
    }

    async fn file(
        &self,
        auction: &AuctionId,
        stream: &str,
        name: &str,
        part: Range<u64>,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, PortError> {
        let store = self.store.as_ref().ok_or(PortError::NotFound)?;
        store
            .file([auction.as_str(), stream, name], part)
            .await
            .map_err(port_error)
    }

    fn is_shared(&self) -> bool {
        self.shared
    }
}

/// Gives the recorder this node's estimate of an auction's shard clock.
struct AuctionClocks {
    shards: ShardAdapter,
    map: watch::Receiver<Arc<ClusterMap>>,
}

impl std::fmt::Debug for AuctionClocks {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("AuctionClocks")
    }
}

impl AuctionClock for AuctionClocks {
    fn now(&self, auction: &str) -> Option<u64> {
        let shard = self.map.borrow().shard_of(auction);
        let clock = self.shards.clock(shard)?;
        (!clock.stalled).then_some(clock.now.0)
    }
}
