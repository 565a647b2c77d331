//! The stream reaper: marks streams as down when their origin node has died or restarted.
//!
//! Normally the origin reports the end of a stream. Without that report, an auction that should pause without video
//! would keep running, and a closed auction would never be finalized.
//!
//! ```text
//!   a node is down for 3 s      each shard's leader reports that node's streams in its shard
//!   a node has just started     it reports the streams that are still attributed to it, since it has lost them
//! ```
//!
//! A seller's browser republishes elsewhere within two or three seconds, which replaces the stream before it is reaped.
//! The command has the idempotency key that the origin would have used, so it applies once. A node that was only
//! partitioned sees the event in the auction's feed, and stops its publisher (`stream_sync`).

use super::stream_sync::StreamSync;
use futures_util::StreamExt as _;
use placement::NodeId;
use raft_store::Host;
use router::ports::ShardClocks as _;
use sfu::StreamEvent;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// Poll interval for node liveness.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a node must be down before its streams are reaped.
const DOWN_GRACE: Duration = Duration::from_secs(3);
/// How long after startup a node reaps its own earlier streams. Its replicas have caught up by then.
const STARTUP_WINDOW: Duration = Duration::from_secs(30);
/// Maximum concurrent stream-down commands.
const MAX_CONCURRENT_COMMANDS: usize = 16;

/// The time since which each unreachable node has been down.
#[derive(Debug, Default)]
struct DownSince(HashMap<NodeId, Instant>);

impl DownSince {
    /// Records each node's liveness, and returns the nodes that have been down for at least `DOWN_GRACE`.
    fn observe(&mut self, nodes: impl Iterator<Item = (NodeId, bool)>, now: Instant) -> Vec<NodeId> {
        let down = nodes.filter(|(_, is_alive)| !is_alive).map(|(node, _)| node);
        self.0 = down.map(|node| (node, *self.0.get(&node).unwrap_or(&now))).collect();
        let dead = self.0.iter().filter(|(_, since)| now >= **since + DOWN_GRACE);
        dead.map(|(node, _)| *node).collect()
    }
}

/// Runs the stream reaper. Never returns.
pub(crate) async fn run(host: Host, streams: StreamSync) {
    let (started, mut down_since) = (Instant::now(), DownSince::default());
    let mut ticker = tokio::time::interval(POLL_INTERVAL);
    loop {
        ticker.tick().await;
        let map = host.map().borrow().clone();
        let others = map.nodes.keys().filter(|node| **node != host.node());
        let dead = down_since.observe(others.map(|node| (*node, host.is_peer_alive(*node))), Instant::now());
        let is_starting = started.elapsed() < STARTUP_WINDOW;
        if dead.is_empty() && !is_starting {
            continue;
        }
        let mut orphans = Vec::new();
        for shard in map.placement.keys() {
            let leads = streams.shards.leader(*shard) == Some(host.node());
            for (auction, node, stream) in host.streams(*shard).unwrap_or_default() {
                let (auction, stream) = (auction.as_str(), stream.as_str());
                let is_orphan = match NodeId(node) == host.node() {
                    true => is_starting && !streams.media.is_origin_of(auction, stream),
                    false => leads && dead.contains(&NodeId(node)),
                };
                if is_orphan {
                    tracing::info!(
                        auction,
                        stream,
                        node,
                        "ending a stream whose origin node is down or has restarted"
                    );
                    orphans.push(StreamEvent::Down {
                        auction: auction.into(),
                        stream: stream.into(),
                    });
                }
            }
        }
        let reports = futures_util::stream::iter(orphans);
        let reports = reports.for_each_concurrent(MAX_CONCURRENT_COMMANDS, |event| streams.submit_event(event));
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
