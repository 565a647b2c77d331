//! The cluster map: the nodes, the replicas of each shard, and the state of rebalancing.

pub(crate) mod overrides;
pub(crate) mod rebalance_state;
pub(crate) mod region_policy;
pub(crate) mod run_state;

use crate::{NodeId, ReplicaId, ShardId, rank::shard_of};
use rebalance_state::{NodeState, RebalanceState};
use region_policy::RegionPolicy;
use run_state::{RunState, SiteRollback};
use std::collections::{BTreeMap, BTreeSet};

/// A node's entry in the cluster map.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Node {
    /// Its id.
    pub id: NodeId,
    /// The failure domain. A shard's replicas go in distinct zones if there are enough.
    pub zone: String,
    /// Its region. A stream is relayed into each region once, and a region policy places shards by it.
    pub region: String,
    /// Its relative share of shards. With 0 it gets none.
    pub weight: u32,
    /// `host:port` for other nodes (gRPC).
    pub grpc: String,
    /// Base URL for clients.
    pub http: String,
    /// `host:port` of the media trunk (UDP).
    pub trunk: String,
}

/// The replicas of one shard.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Placement {
    /// The first is the preferred leader; the others follow in rendezvous order.
    pub replicas: Vec<(NodeId, ReplicaId)>,
}

/// The cluster map, as stored in shard 0.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct ClusterMap {
    /// Increases whenever the nodes, the placement or the region policy change.
    pub epoch: u64,
    /// The number of auction shards (1..=n), fixed at bootstrap.
    pub shards: u32,
    /// Known nodes.
    pub nodes: BTreeMap<NodeId, Node>,
    /// Shard to replicas.
    pub placement: BTreeMap<ShardId, Placement>,
    /// The last replica id issued. It only increases, so no id is reused.
    pub last_replica_id: u64,
    /// The rebalancing state: target placement and moves in progress.
    pub rebalance: RebalanceState,
    /// Names the cluster's current history in a backup store. 0 until continuous backup first runs.
    pub cluster_id: u64,
    /// The latest session of continuous backup. 0 until the first one begins.
    pub backup_session: u64,
    /// Without a policy, placement ignores regions.
    pub region_policy: Option<RegionPolicy>,
    /// The shards whose home is each market. Empty unless the policy has markets.
    pub market_shards: BTreeMap<String, BTreeSet<ShardId>>,
    /// Whether the cluster may act on the outside world.
    pub run_state: RunState,
    /// The latest rollback that the backup has revealed.
    pub rollback: Option<SiteRollback>,
}

impl ClusterMap {
    /// The shard that holds an auction.
    #[must_use]
    pub fn shard_of(&self, auction: &str) -> ShardId {
        shard_of(auction, self.shards)
    }

    /// The replicas of a shard, preferred leader first. Empty for an unknown shard.
    #[must_use]
    pub fn replicas_of(&self, shard: ShardId) -> &[(NodeId, ReplicaId)] {
        self.placement.get(&shard).map_or(&[], |placement| &placement.replicas)
    }

    /// Every replica that may be in a shard's Raft group: the placed ones, then a move's target and the meta learners.
    pub fn members_of(&self, shard: ShardId) -> impl Iterator<Item = (NodeId, ReplicaId)> + '_ {
        let incoming = self.rebalance.moves.get(&shard).and_then(|current| current.to);
        let learners = (shard == ShardId::META).then_some(&self.rebalance.meta_learners);
        let learners = learners.into_iter().flatten().map(|(node, replica)| (*node, *replica));
        self.replicas_of(shard).iter().copied().chain(incoming).chain(learners)
    }

    /// The node that should lead a shard.
    #[must_use]
    pub fn preferred_leader(&self, shard: ShardId) -> Option<NodeId> {
        self.replicas_of(shard).first().map(|replica| replica.0)
    }

    /// The replica of a shard on a node.
    #[must_use]
    pub fn replica_on(&self, shard: ShardId, node: NodeId) -> Option<ReplicaId> {
        self.replicas_of(shard)
            .iter()
            .find(|replica| replica.0 == node)
            .map(|replica| replica.1)
    }

    /// The shards that have a replica on a node, in order.
    pub fn shards_on(&self, node: NodeId) -> impl Iterator<Item = (ShardId, ReplicaId)> + '_ {
        self.placement
            .keys()
            .filter_map(move |&shard| Some((shard, self.replica_on(shard, node)?)))
    }

    /// A node's membership state.
    #[must_use]
    pub fn node_state(&self, node: NodeId) -> NodeState {
        self.rebalance.node_states.get(&node).copied().unwrap_or_default()
    }

    /// The node that stores the item media, recordings and chat logs that `node` wrote to its own disk.
    #[must_use]
    pub fn data_holder(&self, node: NodeId) -> NodeId {
        self.rebalance.successors.get(&node).copied().unwrap_or(node)
    }

    /// The nodes whose local data `holder` stores, which include itself unless it has handed its data over.
    pub fn nodes_held_by(&self, holder: NodeId) -> impl Iterator<Item = NodeId> + '_ {
        let nodes = self.nodes.keys().copied();
        nodes.filter(move |node| self.data_holder(*node) == holder)
    }

    /// Whether only the handover of its local data remains of a node's decommissioning.
    #[must_use]
    pub fn is_handing_over(&self, node: NodeId) -> bool {
        self.node_state(node) == NodeState::Decommissioning
            && self.shards_on(node).next().is_none()
            && self.rebalance.moves_of(node) == 0
    }

    /// The cluster version, whose features every node is known to support.
    #[must_use]
    pub fn cluster_version(&self) -> u32 {
        self.rebalance.cluster_version.max(1)
    }

    /// A node's effective weight: 0 unless it is active.
    #[must_use]
    pub fn effective_weight(&self, node: NodeId) -> u32 {
        match self.node_state(node) {
            NodeState::Active => self.nodes.get(&node).map_or(0, |known| known.weight),
            NodeState::Draining | NodeState::Decommissioning | NodeState::Lost | NodeState::Decommissioned => 0,
        }
    }

    /// The replica of a shard that a node must run: a placed replica, the target of a move, or a meta learner.
    #[must_use]
    pub fn assigned_replica(&self, shard: ShardId, node: NodeId) -> Option<ReplicaId> {
        let current = self.rebalance.moves.get(&shard);
        let in_place = current.filter(|current| current.from.map(|from| from.0) == current.to.map(|to| to.0));
        if let Some((there, fresh)) = in_place.and_then(|current| current.to)
            && there == node
        {
            return Some(fresh);
        }
        let placed = self.replica_on(shard, node);
        let incoming = || {
            let to = self.rebalance.moves.get(&shard)?.to?;
            (to.0 == node).then_some(to.1)
        };
        let meta_learner = || {
            let learner = self.rebalance.meta_learners.get(&node)?;
            (shard == ShardId::META).then_some(*learner)
        };
        placed.or_else(incoming).or_else(meta_learner)
    }

    /// All replicas that a node must run, by shard.
    pub fn assigned_replicas(&self, node: NodeId) -> impl Iterator<Item = (ShardId, ReplicaId)> + '_ {
        self.placement
            .keys()
            .filter_map(move |&shard| Some((shard, self.assigned_replica(shard, node)?)))
    }

    /// The meta replica that a node was given last. While a node rejoins, it has both this one and a lost voter.
    #[must_use]
    pub fn newest_meta_replica(&self, node: NodeId) -> Option<ReplicaId> {
        let learner = self.rebalance.meta_learners.get(&node).copied();
        learner.or_else(|| self.replica_on(ShardId::META, node))
    }

    /// Whether a shard is fenced for recovery, so that no node may open it.
    #[must_use]
    pub fn is_fenced(&self, shard: ShardId) -> bool {
        self.rebalance.fenced.contains_key(&shard)
    }

    /// Allocates a new replica id.
    pub fn allocate_replica_id(&mut self) -> ReplicaId {
        self.last_replica_id += 1;
        ReplicaId(self.last_replica_id)
    }
}
