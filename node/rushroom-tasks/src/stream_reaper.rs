//! The stream reaper: marks streams as down when their origin node has died or restarted.
//!
//! Normally the origin reports the end of a stream. Without that report, an auction that should pause without video
//! would keep running, and a closed auction would never be finalized.
//!
//! Each shard's leader asks the origins of its streams every second which streams they have. It reports a stream that
//! has been missing for 3 s:
//!
//! ```text
//!   the origin responds                 its list decides, which covers a restart that is too quick to be detected
//!   a shard node does not respond       its heartbeat decides, because it may be overloaded
//!   a stateless node does not respond   the stream is missing, because such a node has no heartbeat
//! ```
//!
//! A node that has just started also reports the streams that its own replicas attribute to it, without that delay.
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
use router_core::ports::ShardClocks as _;
use rushroom_rpc::adapters::ShardAdapter;
use rushroom_rpc::grpc::{PeerClient, PeerPool};
use sfu::{Media, StreamEvent};
use std::collections::{HashMap, HashSet};
use std::convert::identity;
use std::time::{Duration, Instant};

/// Interval between polls of the origins, and the timeout of one.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// How long a stream must be missing before it is reaped.
const DOWN_GRACE: Duration = Duration::from_secs(3);
/// How long after startup a node reaps its own earlier streams. Its replicas have caught up by then.
const STARTUP_WINDOW: Duration = Duration::from_secs(30);
/// Maximum concurrent stream-down commands.
const MAX_CONCURRENT_COMMANDS: usize = 16;

/// A stream that is up according to a local replica.
struct ReportedStream {
    auction: AuctionId,
    id: Id,
    origin: NodeId,
    /// This node leads the auction's shard.
    is_led: bool,
}

/// What one poll has established about an origin node.
#[derive(Clone, Debug)]
enum OriginState {
    /// It listed the ids of its streams.
    Listed(HashSet<String>),
    /// There is neither a list nor a reason to consider it down.
    Unknown,
    Down,
}

impl OriginState {
    fn lacks(&self, stream: &Id) -> bool {
        match self {
            OriginState::Listed(streams) => !streams.contains(sfu::original_stream_id(stream.as_str())),
            OriginState::Unknown => false,
            OriginState::Down => true,
        }
    }
}

/// The time since which each stream has been missing at its origin.
#[derive(Default)]
struct MissingStreams(HashMap<Id, Instant>);

impl MissingStreams {
    /// Followers keep the time too, so that the grace period does not start over if the dead origin led the shard.
    fn observe(&mut self, streams: &[ReportedStream], origins: &HashMap<NodeId, OriginState>, now: Instant) {
        self.0 = streams
            .iter()
            .filter(|stream| origins.get(&stream.origin).is_some_and(|state| state.lacks(&stream.id)))
            .map(|stream| (stream.id.clone(), *self.0.get(&stream.id).unwrap_or(&now)))
            .collect();
    }

    fn is_lost(&self, stream: &Id, now: Instant) -> bool {
        self.0.get(stream).is_some_and(|since| now >= *since + DOWN_GRACE)
    }
}

/// Asks origins which streams they have.
struct OriginProbe {
    host: Host,
    media: Option<Media>,
    started: Instant,
    /// Kept for as long as the origin has a stream, so that a gap in the roster cannot make a live origin look dead.
    clients: HashMap<NodeId, PeerClient>,
}

impl OriginProbe {
    fn is_starting(&self) -> bool {
        self.started.elapsed() < STARTUP_WINDOW
    }

    async fn poll(&mut self, streams: &[ReportedStream], peers: &PeerPool) -> HashMap<NodeId, OriginState> {
        let origins: HashSet<NodeId> = streams.iter().map(|stream| stream.origin).collect();
        self.clients.retain(|node, _| origins.contains(node));
        for &node in &origins {
            if node != self.host.node() {
                self.clients.extend(peers.get(node).map(|client| (node, client)));
            }
        }
        let mut probes = Vec::new();
        for &node in &origins {
            let has_led_stream = streams.iter().any(|stream| stream.is_led && stream.origin == node);
            probes.push(self.state_of(node, has_led_stream));
        }
        let states = join_all(probes).await;
        origins.iter().copied().zip(states).collect()
    }

    async fn state_of(&self, node: NodeId, has_led_stream: bool) -> OriginState {
        if node == self.host.node() {
            return OriginState::Listed(self.media.iter().flat_map(Media::origin_streams).collect());
        }
        let has_heartbeat = self.host.map().borrow().nodes.contains_key(&node);
        if has_heartbeat && !self.host.is_peer_alive(node) {
            return OriginState::Down;
        }
        let client = self.clients.get(&node);
        // A node that has just started may not have heard of the origin yet.
        if !has_led_stream || (client.is_none() && self.is_starting()) {
            return OriginState::Unknown;
        }
        if let Some(client) = client
            && let Ok(Ok(streams)) = tokio::time::timeout(POLL_INTERVAL, client.origin_streams()).await
        {
            return OriginState::Listed(streams.into_iter().collect());
        }
        if has_heartbeat {
            OriginState::Unknown
        } else {
            OriginState::Down
        }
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
    let mut probe = OriginProbe {
        host: host.clone(),
        media,
        started: Instant::now(),
        clients: HashMap::new(),
    };
    let mut missing = MissingStreams::default();
    let reporter = StreamReporter {
        shards,
        map: host.map(),
    };
    let mut ticker = tokio::time::interval(POLL_INTERVAL);
    ticker.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticker.tick().await;
        let streams = reported_streams(&host, &reporter.shards);
        let origins = probe.poll(&streams, &reporter.shards.peers).await;
        let now = Instant::now();
        missing.observe(&streams, &origins, now);
        // The shards accept no command until the migration has finished.
        if reporter.map.borrow().run_state.is_migrating {
            continue;
        }
        let orphans = streams.iter().filter(|stream| {
            if stream.origin == host.node() && probe.is_starting() {
                let (auction, id) = (stream.auction.as_str(), stream.id.as_str());
                !probe
                    .media
                    .as_ref()
                    .is_some_and(|media| media.is_origin_of(auction, id))
            } else {
                stream.is_led && missing.is_lost(&stream.id, now)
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

    fn listed(stream: &str) -> OriginState {
        OriginState::Listed(HashSet::from([stream.to_owned()]))
    }

    /// The second at which the stream "first" counts as lost, given its origin's state in each second.
    fn lost_at(states: &[&OriginState]) -> Option<u64> {
        let streams = [ReportedStream {
            auction: Id::parse("lamp").unwrap(),
            id: Id::parse("first").unwrap(),
            origin: NodeId(2),
            is_led: true,
        }];
        let (mut missing, start) = (MissingStreams::default(), Instant::now());
        (0..).zip(states).find_map(|(second, &state)| {
            let now = start + Duration::from_secs(second);
            missing.observe(&streams, &HashMap::from([(NodeId(2), state.clone())]), now);
            missing.is_lost(&streams[0].id, now).then_some(second)
        })
    }

    #[test]
    fn a_stream_is_lost_after_missing_for_the_whole_grace_period() {
        let (up, down) = (&listed("first"), &OriginState::Down);
        assert_eq!(lost_at(&[down; 8]), Some(3));
        assert_eq!(lost_at(&[down, down, down, up, down, down, down, down]), Some(7));
        assert_eq!(lost_at(&[up; 8]), None);
        assert_eq!(lost_at(&[&OriginState::Unknown; 8]), None);
    }

    #[test]
    fn an_origin_that_restarts_within_the_grace_period_has_lost_its_stream() {
        let restarted = &listed("another");
        assert_eq!(lost_at(&[&OriginState::Down, restarted, restarted, restarted]), Some(3));
    }
}
