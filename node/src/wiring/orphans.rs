//! Streams whose node can't speak for them any more.
//!
//! The node that a seller's stream comes in at tells the auction when it went. If that node dies, others have to say it: else the
//! auction's clock would run on although its terms stop it without a picture, and an auction that is over would never settle.
//!
//! ```text
//!   a node is silent for GONE       whoever leads a shard says it for the shard's streams that came in there
//!   a node has just started         it says it itself, for streams that are said to come in here: it has none of them
//! ```
//!
//! The seller's page needs two or three seconds to be on the air elsewhere; then the auction knows of the new stream, and there is
//! nothing to say. The command's id is the one that the dead node would have used: it counts once, whoever says it.
//! A node that was cut off, not dead, hears of it with the auction's events, and ends what it still takes in (`streams`).

use super::StreamPort;
use futures_util::StreamExt as _;
use placement::NodeId;
use raft_store::Host;
use router::ports::Shards as _;
use sfu::StreamEvent;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// How often it is looked whether a node is silent.
const LOOK: Duration = Duration::from_secs(1);
/// Silence after which a node's streams are gone.
const GONE: Duration = Duration::from_secs(3);
/// A node's replicas have heard of its earlier streams by then.
const YOUNG: Duration = Duration::from_secs(30);
/// Streams of which it is told at once.
const TELLING: usize = 16;

/// Since when nodes have been silent.
#[derive(Debug, Default)]
struct Silence(HashMap<NodeId, Instant>);

impl Silence {
    /// Takes note of who is heard; gives the nodes that have been silent for long.
    fn look(&mut self, nodes: impl Iterator<Item = (NodeId, bool)>, now: Instant) -> Vec<NodeId> {
        let silent = nodes.filter(|(_, is_heard)| !is_heard).map(|(node, _)| node);
        self.0 = silent.map(|node| (node, *self.0.get(&node).unwrap_or(&now))).collect();
        let gone = self.0.iter().filter(|(_, since)| now >= **since + GONE);
        gone.map(|(node, _)| *node).collect()
    }
}

/// Speaks for streams of nodes that can't, until the node ends.
pub(crate) async fn speak_for_orphans(host: Host, streams: StreamPort) {
    let (born, mut silence) = (Instant::now(), Silence::default());
    let mut look = tokio::time::interval(LOOK);
    loop {
        look.tick().await;
        let map = host.map().borrow().clone();
        let others = map.nodes.keys().filter(|node| **node != host.node());
        let gone = silence.look(others.map(|node| (*node, host.hears(*node))), Instant::now());
        let is_young = born.elapsed() < YOUNG;
        if gone.is_empty() && !is_young {
            continue;
        }
        let mut orphans = Vec::new();
        for shard in map.placement.keys() {
            let leads = streams.shards.leader(*shard) == Some(host.node());
            for (auction, node, stream) in host.streams(*shard).unwrap_or_default() {
                let (auction, stream) = (auction.as_str(), stream.as_str());
                let is_orphan = match NodeId(node) == host.node() {
                    true => is_young && !streams.media.is_origin_of(auction, stream),
                    false => leads && gone.contains(&NodeId(node)),
                };
                if is_orphan {
                    tracing::info!(auction, stream, node, "a stream's node can't say that it is gone");
                    orphans.push(StreamEvent::Down {
                        auction: auction.into(),
                        stream: stream.into(),
                    });
                }
            }
        }
        let told = futures_util::stream::iter(orphans);
        let told = told.for_each_concurrent(TELLING, |event| streams.tell(event));
        // A shard that doesn't answer mustn't hold up the looks at nodes: what isn't judged by then is found again.
        let _ = tokio::time::timeout(LOOK, told).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_node_is_gone_after_a_silence_without_a_word() {
        let (mut silence, start) = (Silence::default(), Instant::now());
        let mut look = |after_ms: u64, heard: bool| {
            let nodes = [(NodeId(1), true), (NodeId(2), heard)];
            silence.look(nodes.into_iter(), start + Duration::from_millis(after_ms))
        };
        assert!(look(0, false).is_empty());
        assert!(look(2_999, false).is_empty());
        assert_eq!(look(3_000, false), [NodeId(2)]);
        assert!(look(4_000, true).is_empty(), "it is back");
        assert!(look(5_000, false).is_empty());
        assert_eq!(look(8_000, false), [NodeId(2)]);
    }
}
