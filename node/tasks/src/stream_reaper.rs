//! The stream reaper: marks streams as down when their origin node has died or restarted.
//!
//! Normally the origin reports the end of a stream. Without that report, an auction that should pause without video
//! would keep running, and a closed auction would never be finalized.
//!
//! ```text
//!   a node is down for 3 s      each shard's leader reports that node's streams in its shard
//!   a node has just started     it reports the streams that are still attributed to it, since it has lost them
//!   an origin without shards    each shard's leader asks it every second, and reports the streams that it has not
//!                               confirmed for 3 s. It has no heartbeat, and after a restart no record of its streams
//! ```
//!
//! A leader that is cut off also finds every origin silent, so it confirms its leadership with a quorum before it reports.
//! A seller's browser republishes elsewhere within two or three seconds, which replaces the stream before it is reaped.
//! The command has the idempotency key that the origin would have used, so it applies once. A node that was only
//! partitioned sees the event in the auction's feed, and stops its publisher (`stream_sync`).

use super::stream_sync::StreamReporter;
use auction::{AuctionId, Id};
use futures_util::{StreamExt as _, future::join_all};
use placement::NodeId;
use raft_store::{Host, ReadConsistency};
use router::ports::ShardClocks as _;
use rushroom_rpc::adapters::ShardAdapter;
use rushroom_rpc::grpc::{PeerClient, PeerPool};
use sfu::{Media, StreamEvent};
use std::collections::{HashMap, HashSet};
use std::convert::identity;
use std::hash::Hash;
use std::time::{Duration, Instant};

/// Poll interval for node liveness.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a node must be down before its streams are reaped.
const DOWN_GRACE: Duration = Duration::from_secs(3);
/// How long after startup a node reaps its own earlier streams. Its replicas have caught up by then.
const STARTUP_WINDOW: Duration = Duration::from_secs(30);
/// Maximum concurrent stream-down commands.
const MAX_CONCURRENT_COMMANDS: usize = 16;

/// The time since which each unreachable node, or unconfirmed stream, has been down.
#[derive(Debug)]
struct DownSince<K>(HashMap<K, Instant>);

impl<K> Default for DownSince<K> {
    fn default() -> DownSince<K> {
        DownSince(HashMap::new())
    }
}

impl<K: Hash + Eq + Clone> DownSince<K> {
    /// Records each key's liveness, and returns the keys that have been down for at least `DOWN_GRACE`.
    fn observe(&mut self, keys: impl Iterator<Item = (K, bool)>, now: Instant) -> Vec<K> {
        let down = keys.filter(|(_, is_alive)| !is_alive).map(|(key, _)| key);
        self.0 = down
            .map(|key| (key.clone(), *self.0.get(&key).unwrap_or(&now)))
            .collect();
        let dead = self.0.iter().filter(|(_, since)| now >= **since + DOWN_GRACE);
        dead.map(|(key, _)| key.clone()).collect()
    }
}

/// A stream that is up according to a local replica.
struct ReportedStream {
    auction: AuctionId,
    id: Id,
    origin: NodeId,
    /// This node leads the auction's shard.
    is_led: bool,
}

/// Asks origins that are not in the cluster map which streams they have.
#[derive(Default)]
struct OriginProbe {
    /// Kept for as long as the origin has a stream, so that a gap in the roster cannot make a live origin look dead.
    clients: HashMap<NodeId, PeerClient>,
    unconfirmed: DownSince<Id>,
}

impl OriginProbe {
    /// Returns those of `streams` that this node leads and that have been unconfirmed for `DOWN_GRACE`.
    async fn lost_streams(&mut self, streams: &[&ReportedStream], peers: &PeerPool, is_starting: bool) -> Vec<Id> {
        let origins: HashSet<NodeId> = streams.iter().map(|stream| stream.origin).collect();
        self.clients.retain(|node, _| origins.contains(node));
        for node in origins {
            self.clients.extend(peers.get(node).map(|client| (node, client)));
        }
        let led = || streams.iter().filter(|stream| stream.is_led);
        let mut probes = Vec::new();
        for (node, client) in &self.clients {
            if led().any(|stream| stream.origin == *node) {
                probes.push(tokio::time::timeout(POLL_INTERVAL, client.origin_streams()));
            }
        }
        let replies = join_all(probes).await.into_iter().filter_map(|reply| reply.ok()?.ok());
        let confirmed: HashSet<String> = replies.flatten().collect();
        let liveness = led().map(|stream| {
            // A node that has just started may not have heard of the origin yet.
            let is_unknown = is_starting && !self.clients.contains_key(&stream.origin);
            (stream.id.clone(), is_unknown || confirmed.contains(stream.id.as_str()))
        });
        self.unconfirmed.observe(liveness, Instant::now())
    }
}

fn reported_streams(host: &Host, shards: &ShardAdapter) -> Vec<ReportedStream> {
    let (map, mut streams) = (host.map().borrow().clone(), Vec::new());
    for shard in map.placement.keys() {
        for (auction, node, id) in host.streams(*shard).unwrap_or_default() {
            streams.push(ReportedStream {
                auction,
                id,
                origin: NodeId(node),
                is_led: shards.leader(*shard) == Some(host.node()),
            });
        }
    }
    streams
}

/// Reports a stream as down. For another node's stream, a quorum must first confirm that this node leads its shard.
async fn reap(host: &Host, reporter: &StreamReporter, orphan: &ReportedStream) {
    let (auction, stream, node) = (orphan.auction.as_str(), orphan.id.as_str(), orphan.origin);
    if node != host.node() {
        let shard = placement::shard_of(auction, reporter.map.borrow().shards);
        let read = host.read(shard, &orphan.auction, ReadConsistency::Linearizable).await;
        if read.is_err() {
            return;
        }
    }
    tracing::info!(
        auction,
        stream,
        node = node.0,
        "ending a stream whose origin node is down or has restarted"
    );
    let (auction, stream) = (auction.into(), stream.into());
    reporter.submit_event(StreamEvent::Down { auction, stream }).await;
}

/// Runs the stream reaper on a shard node. `media` is `None` if the node lacks the `sfu` role. Never returns.
#[erased::boxed]
pub async fn run(host: Host, shards: ShardAdapter, media: Option<Media>) {
    let (started, mut down_since, mut probe) = (Instant::now(), DownSince::default(), OriginProbe::default());
    let reporter = StreamReporter {
        shards,
        map: host.map(),
    };
    let mut ticker = tokio::time::interval(POLL_INTERVAL);
    ticker.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticker.tick().await;
        let (map, streams) = (reporter.map.borrow().clone(), reported_streams(&host, &reporter.shards));
        let others = map.nodes.keys().filter(|node| **node != host.node());
        let dead = down_since.observe(others.map(|node| (*node, host.is_peer_alive(*node))), Instant::now());
        let is_starting = started.elapsed() < STARTUP_WINDOW;
        let is_stateless = |stream: &&ReportedStream| !map.nodes.contains_key(&stream.origin);
        let probed: Vec<&ReportedStream> = streams.iter().filter(is_stateless).collect();
        let lost = probe.lost_streams(&probed, &reporter.shards.peers, is_starting).await;
        let orphans = streams.iter().filter(|reported| {
            if reported.origin == host.node() {
                let (auction, stream) = (reported.auction.as_str(), reported.id.as_str());
                is_starting && !media.as_ref().is_some_and(|media| media.is_origin_of(auction, stream))
            } else {
                reported.is_led && (dead.contains(&reported.origin) || lost.contains(&reported.id))
            }
        });
        let reports: Vec<_> = orphans.map(|orphan| reap(&host, &reporter, orphan)).collect();
        let reports = futures_util::stream::iter(reports).for_each_concurrent(MAX_CONCURRENT_COMMANDS, identity);
        // An unavailable shard must not block liveness polling. The next tick finds its streams again.
        let _ = tokio::time::timeout(POLL_INTERVAL, reports).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_dead_after_being_down_for_the_whole_grace_period() {
        let (mut down_since, start) = (DownSince::default(), Instant::now());
        let mut observe = |after_ms: u64, is_alive: bool| {
            let nodes = [(NodeId(1), true), (NodeId(2), is_alive)];
            down_since.observe(nodes.into_iter(), start + Duration::from_millis(after_ms))
        };
        assert!(observe(0, false).is_empty());
        assert!(observe(2_999, false).is_empty());
        assert_eq!(observe(3_000, false), [NodeId(2)]);
        assert!(observe(4_000, true).is_empty(), "the node has recovered");
        assert!(observe(5_000, false).is_empty());
        assert_eq!(observe(8_000, false), [NodeId(2)]);
    }
}
