//! Gathers the input of `placement::shard_health`, which decides whether a shard can commit.
//!
//! There are two sources. `Host::cluster_health` polls every live node, and so knows the leader of every shard. Readiness
//! and the gauges must not send requests, so `Host::local_health` uses the local replicas and the peers' heartbeats,
//! which list their offline replicas.

pub(super) mod contact;

use super::{Host, HostInner, LocalReplica, replicas::HostHandle};
use crate::{
    group::Group,
    rebalance::rpc::{MoveClient, VotingStatus, observe},
};
use placement::{
    ClusterMap, NodeId, ObservedCluster, ObservedGroup, ReplicaId, ShardHealth, ShardId, VoterWait, shard_health,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// The state of the shards, as one node sees it.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClusterHealth {
    /// Every shard of the map.
    pub shards: BTreeMap<ShardId, ShardHealth>,
    /// The restarted replicas that wait for other nodes.
    pub voter_waits: Vec<VoterWait>,
}

impl ClusterHealth {
    fn new(map: &ClusterMap, observed: &ObservedCluster, voter_waits: Vec<VoterWait>) -> ClusterHealth {
        let health = |shard: &ShardId| (*shard, shard_health(map, observed, *shard));
        ClusterHealth {
            shards: map.placement.keys().map(health).collect(),
            voter_waits,
        }
    }

    /// The shard's leader, if it can commit.
    #[must_use]
    pub fn leader(&self, shard: ShardId) -> Option<NodeId> {
        self.shards.get(&shard)?.leader
    }

    /// Whether the shard can commit.
    #[must_use]
    pub fn can_commit(&self, shard: ShardId) -> bool {
        self.shards.get(&shard).is_some_and(ShardHealth::can_commit)
    }

    /// Whether no auction shard has a quorum.
    #[must_use]
    pub fn is_total_outage(&self) -> bool {
        let mut shards = self.shards.range(ShardId(1)..).peekable();
        shards.peek().is_some() && shards.all(|(_, health)| health.lacks_quorum())
    }
}

impl Host {
    /// Polls the live nodes of `map`. A node that hangs delays this by up to a second, and counts as down.
    #[erased::boxed]
    pub async fn cluster_health(&self, map: &ClusterMap) -> ClusterHealth {
        // `move_client` would report a damaged only replica as closed, although it commits.
        let client = MoveClient {
            handler: Arc::new(HostHandle(Arc::downgrade(&self.inner))),
            ..self.move_client()
        };
        let mut nodes: BTreeSet<NodeId> = map.nodes.keys().copied().collect();
        nodes.retain(|node| self.is_peer_alive(*node));
        nodes.insert(self.node());
        let reports = client.poll_reachable(nodes.into_iter()).await;
        let observed = observe(map, &reports);
        let waits = reports.into_values().flat_map(|report| report.voting.waits);
        ClusterHealth::new(map, &observed, waits.collect())
    }

    /// Like `cluster_health`, without a request. A shard that has no replica here is at best `Availability::NoLeader`,
    /// and a peer's unconfirmed replica counts as closed.
    #[must_use]
    pub fn local_health(&self) -> ClusterHealth {
        let inner = &self.inner;
        let map = inner.map.borrow().clone();
        let mut observed = ObservedCluster::presumed(&map, |_, node, replica| {
            node != self.node() && inner.liveness.is_replica_up(node, replica.0)
        });
        observed.hung_disks.extend(inner.is_disk_hung().then_some(self.node()));
        for local in inner.replicas() {
            let group = &local.group;
            let replica = ReplicaId(group.id);
            let open = observed.open_replicas.entry(self.node()).or_default();
            open.insert(group.shard, replica);
            observed.unconfirmed.extend((!group.is_confirmed()).then_some(replica));
            observed.stalled.extend(group.is_stalled().then_some(replica));
            let Some(voters) = voter_sets(group) else { continue };
            observed.memberships.insert(group.shard, voters.clone());
            if let Some(leader) = group.current_leadership().leader {
                let led = ObservedGroup {
                    leader,
                    voters,
                    ..ObservedGroup::default()
                };
                observed.groups.insert(group.shard, led);
            }
        }
        ClusterHealth::new(&map, &observed, self.voter_waits())
    }

    /// Whether the node's replicas are confirmed and their shards can commit, apart from fenced ones.
    #[must_use]
    pub fn ready(&self) -> bool {
        let map = self.inner.map.borrow().clone();
        let health = self.local_health();
        let mut shards = map.shards_on(self.node());
        self.has_confirmed_replicas(&map) && shards.all(|(shard, _)| health.can_commit(shard) || map.is_fenced(shard))
    }

    /// Whether the node is admitted to `map`, and has a confirmed replica of each of its shards that is not fenced.
    fn has_confirmed_replicas(&self, map: &ClusterMap) -> bool {
        let is_confirmed = |shard| self.group(shard).is_some_and(|group| group.is_confirmed());
        let mut shards = map.shards_on(self.node());
        // A new or rebuilt node first replays maps from before it was admitted.
        let meta = self.group(ShardId::META);
        meta.is_some_and(|meta| meta.id <= map.last_replica_id)
            && shards.all(|(shard, _)| is_confirmed(shard) || map.is_fenced(shard))
    }
}

impl HostInner {
    /// Whether a WAL write has taken so long that the node is as useless to a quorum as a silent one.
    fn is_disk_hung(&self) -> bool {
        self.context.wal.stall_duration() >= self.options.disk_stall.after.max(contact::CONTACT_LEASE)
    }

    /// Updates the list in this node's heartbeats. Returns whether all its replicas are up.
    pub(super) fn announce_offline_replicas(&self) -> bool {
        let map = self.map.borrow().clone();
        let me = self.options.node;
        let is_disk_hung = self.is_disk_hung();
        let mut offline = Vec::new();
        for &shard in map.placement.keys() {
            for (_, replica) in map.members_of(shard).filter(|(node, _)| *node == me) {
                let is_up = |local: Arc<LocalReplica>| local.group.id == replica.0 && local.group.is_confirmed();
                if is_disk_hung || !self.open_replica(shard).is_some_and(is_up) {
                    offline.push(replica.0);
                }
            }
        }
        let offline = (map.epoch > 0).then_some(offline);
        let are_all_up = offline.as_ref().is_some_and(Vec::is_empty);
        self.liveness.set_offline_replicas(me, offline);
        are_all_up
    }

    pub(super) fn voting_status(&self, locals: &[Arc<LocalReplica>]) -> VotingStatus {
        let groups = || locals.iter().map(|local| &local.group);
        let unconfirmed = groups().filter(|group| !group.is_confirmed());
        let memberships = groups().filter_map(|group| Some((group.shard, voter_sets(group)?)));
        let is_lost = |node: &NodeId| *node != self.options.node && !self.liveness.is_alive(*node);
        VotingStatus {
            unconfirmed: unconfirmed.map(|group| ReplicaId(group.id)).collect(),
            stalled: groups()
                .filter(|group| group.is_stalled())
                .map(|group| ReplicaId(group.id))
                .collect(),
            memberships: memberships.collect(),
            lost_peers: self.context.peers.nodes().into_iter().filter(is_lost).collect(),
            waits: self.voter_waits(),
            is_disk_hung: self.is_disk_hung(),
        }
    }
}

/// `None` for a replica that has no membership yet.
fn voter_sets(group: &Group) -> Option<Vec<BTreeSet<ReplicaId>>> {
    let ids = |voters: &Vec<(u64, NodeId)>| voters.iter().map(|(id, _)| ReplicaId(*id)).collect();
    let configs: Vec<BTreeSet<ReplicaId>> = group.voters().iter().map(ids).collect();
    configs.iter().any(|voters| !voters.is_empty()).then_some(configs)
}
