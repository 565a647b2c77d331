//! Contact leases: for how much longer this node may claim that it can reach its shards.
//!
//! A replica remembers its leader until it learns of another, and an isolated replica never does. Knowing a leader
//! therefore proves nothing. A lease runs from the last node heartbeats that prove contact, and not from the moment at
//! which their absence is noticed, so it ends equally soon on an idle and a busy node.
//!
//! At a distance a failover can take longer than the lease. Contact with a leader then lasts longer, so that its
//! followers stay ready. Contact with a quorum does not, so an isolated node becomes unready equally soon.

use crate::{
    config::{RaftOptions, loss_allowance},
    host::Host,
};
use placement::{ClusterMap, NodeId, ShardId};
use std::{collections::BTreeMap, time::Duration};

/// The length of a contact lease with the default timeouts.
pub const CONTACT_LEASE: Duration = Duration::from_secs(3);
/// What distance adds to the slowest failover, in loss allowances: two node leases and the election.
const FAILOVER_ALLOWANCES: u32 = 3;

/// The remaining lease of each node that has sent a heartbeat. This node's own lease is always full.
struct NodeLeases(BTreeMap<NodeId, Duration>);

impl NodeLeases {
    /// `allowance_ms` is that of the round trips during a failover.
    fn new(me: NodeId, silences: BTreeMap<NodeId, Duration>, options: &RaftOptions, allowance_ms: u64) -> NodeLeases {
        // A lease must outlast the slowest failover, or the followers of a failed leader would lose theirs.
        let length = CONTACT_LEASE.max(options.quiesced_detection_time() + options.election_max * 2);
        let length = length + loss_allowance(allowance_ms) * FAILOVER_ALLOWANCES;
        let peers = silences.into_iter();
        let peers = peers.map(|(node, silence)| (node, length.saturating_sub(silence)));
        NodeLeases(peers.chain([(me, length)]).collect())
    }

    fn of(&self, node: NodeId) -> Duration {
        self.0.get(&node).copied().unwrap_or_default()
    }

    /// How long a majority of `nodes` still has a lease.
    fn of_majority(&self, nodes: impl Iterator<Item = NodeId>) -> Duration {
        let mut leases: Vec<Duration> = nodes.map(|node| self.of(node)).collect();
        leases.sort_unstable_by(|a, b| b.cmp(a));
        leases.get(leases.len() / 2).copied().unwrap_or_default()
    }

    fn of_quorum(&self, map: &ClusterMap, shard: ShardId) -> Duration {
        self.of_majority(map.replicas_of(shard).iter().map(|(node, _)| *node))
    }
}

impl Host {
    /// For how much longer this node counts as in contact with the leader and a quorum of each of its shards. Zero
    /// while one of them has no leader, and in a total outage. A node without shards needs only
    /// [`Host::meta_quorum_lease`].
    ///
    /// Other nodes' closed replicas of a single shard do not end the lease. This node may be the last one that serves the
    /// remaining shards.
    #[must_use]
    pub fn shard_contact_lease(&self) -> Duration {
        let map = self.inner.map.borrow().clone();
        if !self.has_confirmed_replicas(&map) || self.local_health().is_total_outage() {
            return Duration::ZERO;
        }
        let leases = self.node_leases(0);
        let leader_leases = self.node_leases(
            self.inner
                .context
                .peers
                .round_trips
                .farthest_ms(|node| map.nodes.contains_key(&node)),
        );
        let lease_of = |shard| {
            let leader = self.group(shard).and_then(|group| group.current_leadership().leader);
            leader.map_or(Duration::ZERO, |node| {
                leader_leases.of(node).min(leases.of_quorum(&map, shard))
            })
        };
        let shards = map.shards_on(self.node()).map(|(shard, _)| shard);
        let shortest = shards.filter(|shard| !map.is_fenced(*shard)).map(lease_of).min();
        shortest.unwrap_or_else(|| leases.of_quorum(&map, ShardId::META))
    }

    /// For how much longer this node counts as in contact with a quorum of shard 0, and so as part of the cluster's
    /// majority. Elections do not affect it.
    #[must_use]
    pub fn meta_quorum_lease(&self) -> Duration {
        let map = self.inner.map.borrow().clone();
        self.node_leases(0).of_quorum(&map, ShardId::META)
    }

    fn node_leases(&self, allowance_ms: u64) -> NodeLeases {
        let silences = self.inner.liveness.silences();
        NodeLeases::new(self.node(), silences, &self.inner.options.raft, allowance_ms)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The leases at node 1, whose peers have been silent for these many milliseconds.
    fn leases(options: &RaftOptions, silences: &[(u64, u64)]) -> NodeLeases {
        let silences = silences
            .iter()
            .map(|(id, ms)| (NodeId(*id), Duration::from_millis(*ms)));
        NodeLeases::new(NodeId(1), silences.collect(), options, 0)
    }

    #[test]
    fn a_majority_lasts_as_long_as_its_most_silent_member() {
        let leases = leases(&RaftOptions::default(), &[(2, 100), (3, 2_500), (4, 9_000)]);
        for (nodes, ms) in [
            (&[1][..], 3_000),
            (&[1, 4], 0),
            (&[1, 2, 4], 2_900),
            (&[1, 3, 4], 500),
            (&[1, 2, 3, 4], 500),
            // Node 5 has never sent a heartbeat.
            (&[1, 4, 5], 0),
            (&[1, 2, 3, 4, 5], 500),
            (&[], 0),
        ] {
            let lease = leases.of_majority(nodes.iter().copied().map(NodeId));
            assert_eq!(lease, Duration::from_millis(ms), "{nodes:?}");
        }
    }

    #[test]
    fn slower_timeouts_lengthen_the_lease() {
        let options = RaftOptions {
            heartbeat: Duration::from_millis(500),
            election_max: Duration::from_secs(3),
            ..RaftOptions::default()
        };
        let one_idle_interval = options.quiesced_heartbeat_interval().as_millis() as u64;
        assert!(leases(&options, &[(2, one_idle_interval)]).of(NodeId(2)) > CONTACT_LEASE);
    }

    #[test]
    fn contact_with_a_distant_leader_outlasts_the_slowest_failover() {
        let options = RaftOptions::default();
        for allowance_ms in [20, 151, 400] {
            let interval_ms = options.quiesced_heartbeat_interval().as_millis() as u64;
            let detection_ms = 3 * interval_ms + 2 * options.lease_ms(allowance_ms);
            let failover_ms = detection_ms + options.stagger_ms(allowance_ms) + 2 * allowance_ms;
            let silences = [(NodeId(2), Duration::from_millis(failover_ms))].into();
            let leases = NodeLeases::new(NodeId(1), silences, &options, allowance_ms);
            assert!(!leases.of(NodeId(2)).is_zero(), "{allowance_ms} ms");
        }
    }
}
