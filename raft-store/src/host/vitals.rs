//! Shard health gauges for alerting, computed at scrape time.
//!
//! ```text
//!   Prometheus --GET /metrics--> node: Host::measure(): leaderships, lag, closed replicas, the map --> gauges
//! ```
//!
//! Computing on demand keeps the gauges current and costs nothing on a node that is not scraped. It does not wake
//! quiesced shards.
//!
//! A leaderless shard must be visible even if no node has a replica of it. So each node reports every shard in its map,
//! with 0 where it is not the leader. Lag is reported per node to limit cardinality; `rushroom admin shard list` has
//! the detail.
//!
//! Counters and latencies are recorded where the events happen.

use super::{Host, Inner, Seat};
use crate::{metrics, port::Log, versions};
use auction::goods::Stage;
use placement::{ClusterMap, NodeId, ShardId, Standing};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

impl Host {
    /// Updates this node's shard gauges. Call it just before rendering the metrics.
    pub fn measure(&self) {
        let map = self.inner.map.borrow().clone();
        if map.epoch == 0 {
            return;
        }
        let seats = self.inner.seats();
        let leading = |seat: &&Arc<Seat>| seat.group.leadership().borrow().leading && self.inner.has_majority(seat);
        let led: BTreeSet<ShardId> = seats.iter().filter(leading).map(|seat| seat.group.shard).collect();
        for shard in map.placement.keys() {
            metrics::leads(*shard, led.contains(shard));
        }
        for stage in Stage::UNDONE {
            let ours = seats.iter().filter(|seat| led.contains(&seat.group.shard));
            let counts = ours.map(|seat| seat.group.replica.state.read().galleries.count(stage));
            metrics::undone(stage, counts.sum());
        }
        // Start from 0, so that a node without lag does not keep its previous value.
        let mut lag: BTreeMap<NodeId, u64> = map.nodes.keys().map(|node| (*node, 0)).collect();
        for (node, entries) in seats.iter().flat_map(|seat| seat.group.followers()) {
            let most = lag.entry(node).or_default();
            *most = entries.max(*most);
        }
        for (node, entries) in lag.into_iter().filter(|(node, _)| *node != self.node()) {
            metrics::lag(node, entries);
        }
        metrics::shut(self.inner.shut(&map));
        metrics::versions(map.cluster_version(), versions::NEWEST);
        metrics::map(map.steering.version, peers(&map, self.node()), map.steering.paused);
    }
}

impl Inner {
    /// Whether a quorum of the group's voters is on live nodes. A quiesced leader never contacts its followers, so it
    /// keeps its role after losing them, although it cannot commit.
    fn has_majority(&self, seat: &Seat) -> bool {
        let lives = |(id, node): &&(u64, NodeId)| *id == seat.group.id || self.pulse.lives(*node);
        let sets = seat.group.voters();
        sets.iter().all(|set| set.iter().filter(lives).count() * 2 > set.len())
    }

    /// Number of replicas that are assigned to this node but not open.
    fn shut(&self, map: &ClusterMap) -> usize {
        let open = |(shard, replica): &(ShardId, placement::ReplicaId)| {
            self.seat(*shard).is_some_and(|seat| seat.group.id == replica.0)
        };
        map.seats_on(self.options.node).filter(|seat| !open(seat)).count()
    }
}

/// Number of peers that should be reachable.
fn peers(map: &ClusterMap, me: NodeId) -> usize {
    let standing = |node: &NodeId| map.steering.standings.get(node).copied().unwrap_or_default();
    let stays = |node: &&NodeId| **node != me && !matches!(standing(node), Standing::Lost | Standing::Decommissioned);
    map.nodes.keys().filter(stays).count()
}
