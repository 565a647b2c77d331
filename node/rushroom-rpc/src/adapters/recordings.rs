//! The edge's `Recordings` port, and the recorder's options and auction clock.

use super::ShardAdapter;
use super::session_router::split_owner;
use crate::grpc::{PeerPool, READ_BYTES_MAX};
use anyhow::{Context as _, Result};
use auction::{AuctionId, ShardTime};
use bytes::Bytes;
use futures_util::future::join_all;
use futures_util::stream::{self, BoxStream, StreamExt as _, TryStreamExt as _};
use placement::{ClusterMap, NodeId};
use router_core::ports::{
    ClockMark, InitSegment, JoinedInit, PortError, Recording, Recordings, Refusal, Segment, ShardClocks as _,
};
use rushroom_config::Config;
use rushroom_storage::media_backup::Mirror;
use rushroom_storage::recordings::RecordingStorage;
use sfu::record::AuctionClock;
use sfu::record::manifest::{Entry, Manifest};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, watch};

/// Segment duration. It sets the granularity of a sale's clip, and each segment costs the publisher a keyframe.
const SEGMENT_DURATION: Duration = Duration::from_secs(4);
/// Maximum size of a segment, enough for 30 Mbit/s.
const SEGMENT_BYTES: usize = 16 << 20;
/// Segments per stream that may queue for a slow store.
const QUEUED_SEGMENTS: usize = 4;
/// Packets per stream that may queue for the muxer.
const QUEUED_PACKETS: usize = 4_096;
/// Concurrent reads from other nodes. They share a connection with bids, so few bytes may be in flight.
const REMOTE_READS_MAX: usize = 4;

/// This node's access to recordings. Without a shared location, it asks the other nodes for theirs.
pub struct RecordingAdapter {
    /// `None` if this node neither records nor has a shared location.
    pub store: Option<Arc<RecordingStorage>>,
    /// Whether all nodes use the same location.
    shared: bool,
    peers: Arc<PeerPool>,
    remote_reads: Arc<Semaphore>,
}

impl RecordingAdapter {
    /// Opens the store if this node records, or if `media.record_to` is set.
    pub fn open(
        config: &Config,
        peers: Arc<PeerPool>,
        backup: Option<Arc<Mirror>>,
        egress: &egress::Egress,
    ) -> Result<RecordingAdapter> {
        let location = config.recordings_location().context("node.dir")?;
        let store = location.map(|location| RecordingStorage::open(&location.url, config.media_record_free_bytes));
        let store = store.transpose().context("opening media.record_to")?;
        let shared = !config.media_record_to.is_empty();
        Ok(RecordingAdapter {
            store: store.map(|store| Arc::new(store.guarded_by(egress, shared).with_backup(backup))),
            shared,
            peers,
            remote_reads: Arc::new(Semaphore::new(REMOTE_READS_MAX)),
        })
    }

    /// The recordings on the other nodes. A node that is down contributes none.
    async fn list_remote(&self, auction: &str) -> Vec<Manifest> {
        let mut calls = Vec::new();
        // One late ping must not hide a recording. Where recording is off, a receipt must not wait for a dead node.
        let is_worth_asking = |node: &NodeId| self.store.is_some() || self.peers.is_alive(*node);
        for node in self.peers.recording_nodes().into_iter().filter(is_worth_asking) {
            calls.push(async move { self.peers.get(node)?.list_recordings(auction).await });
        }
        let mut all = Vec::new();
        for listed in join_all(calls).await {
            match listed {
                Ok(manifests) => all.extend(manifests),
                Err(error) => tracing::debug!(auction, %error, "cannot list a peer's recordings"),
            }
        }
        all
    }

    /// Streams a file from another node. The first chunk is read eagerly, so that its failure is an error response.
    async fn read_remote(
        &self,
        node: NodeId,
        path: [String; 3],
        part: Range<u64>,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, PortError> {
        let (peer, permits, end) = (self.peers.get(node)?, self.remote_reads.clone(), part.end);
        let read = move |start: u64| {
            let (peer, permits, path) = (peer.clone(), permits.clone(), path.clone());
            // A task of its own, so that a viewer who stops reading cannot hold a permit or a response.
            let task = tokio::spawn(async move {
                let _permit = permits.acquire().await.ok();
                peer.read_recording(path, start..end.min(start + READ_BYTES_MAX)).await
            });
            async move { task.await.unwrap_or(Err(PortError::Unreachable(node.0))) }
        };
        let first = read(part.start).await?;
        let starts = part.step_by(READ_BYTES_MAX as usize).skip(1);
        let rest = stream::iter(starts).then(read).map_err(io::Error::other);
        Ok(stream::iter([Ok(first)]).chain(rest).boxed())
    }

    /// The recorder's options, or `None` if this node does not record.
    pub fn recorder_options(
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
        error => PortError::Refused(Refusal::Other(error.to_string())),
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
        joined: init.joined.map(|joined| JoinedInit {
            name: joined.name,
            bytes: joined.bytes,
            sha256: joined.sha256,
        }),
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

#[erased::boxed]
impl Recordings for RecordingAdapter {
    async fn list(&self, auction: &AuctionId) -> Result<Vec<Recording>, PortError> {
        let mut all = match &self.store {
            Some(store) => store.list(auction.as_str()).await.map_err(port_error)?,
            None => Vec::new(),
        };
        if !self.shared {
            for remote in self.list_remote(auction.as_str()).await {
                if all.iter().all(|known| known.stream != remote.stream) {
                    all.push(remote);
                }
            }
            all.sort_by_key(|manifest| manifest.segments.first().map(|first| first.start_us));
        }
        Ok(all.into_iter().map(recording).collect())
    }

    async fn file(
        &self,
        auction: &AuctionId,
        stream: &str,
        name: &str,
        part: Range<u64>,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, PortError> {
        let path = [auction.as_str(), stream, name];
        if let Some(store) = &self.store {
            match store.file(path, part.clone()).await {
                Err(object_store::Error::NotFound { .. }) if !self.shared => {}
                found => return found.map_err(port_error),
            }
        }
        // A stream's id starts with the node that ingested and recorded it.
        let (recorder, _) = split_owner(stream).ok_or(PortError::NotFound)?;
        let node = self.peers.data_holder(recorder);
        if !self.peers.recording_nodes().contains(&node) {
            return Err(PortError::NotFound);
        }
        self.read_remote(node, path.map(String::from), part).await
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
