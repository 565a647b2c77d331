//! Shard health gauges for alerting, computed at scrape time.
//!
//! ```text
//!   Prometheus --GET /metrics--> node: update_gauges(): leaderships, lag, closed replicas, the map --> gauges
//! ```
//!
//! Computing on demand keeps the gauges current and costs nothing on a node that is not scraped. It does not wake
//! quiesced shards.
//!
//! A leaderless shard must be visible even if no node has a replica of it. So each node reports every shard in its map,
//! with 0 unless it leads the shard and can commit. Lag is reported per node to limit cardinality;
//! `rushroom admin shard list` has the detail.
//!
//! Counters and latencies are recorded where the events happen.

use super::{Host, HostInner};
use crate::{metrics, state::cluster_version};
use marketplace::item_media::JobStatus;
use placement::{ClusterMap, NodeId, NodeState, ShardId};
use std::collections::{BTreeMap, BTreeSet};

impl Host {
    /// Updates this node's shard gauges. Call it just before rendering the metrics.
    pub fn update_gauges(&self) {
        for (node, round_trip) in self.round_trips() {
            metrics::peer_round_trip(node, round_trip.typical_ms);
        }
        let map = self.inner.map.borrow().clone();
        if map.epoch == 0 {
            return;
        }
        let locals = self.inner.replicas();
        let health = self.local_health();
        let is_led = |shard: &ShardId| health.leader(*shard) == Some(self.node());
        let led: BTreeSet<ShardId> = map.placement.keys().copied().filter(is_led).collect();
        for shard in map.placement.keys() {
            metrics::leads(*shard, led.contains(shard));
            metrics::shard_size(
                *shard,
                self.inner.replica(*shard).map_or(0, |local| local.group.size_bytes()),
            );
        }
        for status in JobStatus::UNFINISHED {
            let led_replicas = locals.iter().filter(|local| led.contains(&local.group.shard));
            let counts = led_replicas.map(|local| local.group.replica.state.read().item_media.count_by_status(status));
            metrics::pending_media_jobs(status, counts.sum());
        }
        // Start from 0, so that a node without lag does not keep its previous value.
        let mut lag: BTreeMap<NodeId, u64> = map.nodes.keys().map(|node| (*node, 0)).collect();
        for (node, entries) in locals.iter().flat_map(|local| local.group.follower_lags()) {
            let most = lag.entry(node).or_default();
            *most = entries.max(*most);
        }
        for (node, entries) in lag.into_iter().filter(|(node, _)| *node != self.node()) {
            metrics::replication_lag(node, entries);
        }
        let pack_bytes = locals
            .iter()
            .map(|local| local.group.replica.store.blocks.stats().file_bytes);
        metrics::blocks(&self.inner.context.blocks.cache.stats(), pack_bytes.sum());
        metrics::offline_replicas(self.inner.offline_replicas(&map));
        metrics::versions(map.cluster_version(), cluster_version::MAX_CLUSTER_VERSION);
        metrics::cluster_map(
            map.rebalance.version,
            expected_peers(&map, self.node()),
            map.rebalance.paused,
        );
    }
}

impl HostInner {
    /// Number of replicas that are assigned to this node but not open.
    fn offline_replicas(&self, map: &ClusterMap) -> usize {
        let open = |(shard, replica): &(ShardId, placement::ReplicaId)| {
            self.replica(*shard).is_some_and(|local| local.group.id == replica.0)
        };
        map.assigned_replicas(self.options.node)
            .filter(|local| !open(local))
            .count()
    }
}

/// Number of peers that should be reachable.
fn expected_peers(map: &ClusterMap, me: NodeId) -> usize {
    let state = |node: &NodeId| map.rebalance.node_states.get(node).copied().unwrap_or_default();
    let is_expected =
        |node: &&NodeId| **node != me && !matches!(state(node), NodeState::Lost | NodeState::Decommissioned);
    map.nodes.keys().filter(is_expected).count()
}
