//! Shard placement: the cluster map, and the algorithms that assign replicas to nodes and rebalance them.
//!
//! The leader of the meta shard (shard 0) computes the placement and stores it there as a `ClusterMap` with an epoch.
//! All other nodes only read the map, so floating point or library differences cannot make two nodes disagree.
//!
//! ```text
//!   auction id --shard_of--> shard --ClusterMap--> replicas          (every request: one hash, one lookup)
//!   nodes, weights --rank--> rendezvous order --place--> ClusterMap  (at bootstrap, on the meta leader)
//!   ClusterMap, Change --plan--> ClusterMap with a target placement  (an operator, or a node that stays down)
//!   ClusterMap, observed state --mover--> next steps                 (on the meta leader, until the target is reached)
//!   stream key --rank--> a relay's parent and spare                  (`sfu`)
//! ```
//!
//! The crate does no I/O and reads no clock. Node liveness is an argument.

use std::collections::BTreeMap;

mod change;
mod explain;
mod overrides;
pub mod place;
pub mod plan;
pub mod rank;
mod rebalance_state;
pub mod reconciler;
mod restart;

pub use change::{ChangeRejection, MapChange, TEXT_MAX, WEIGHT_MAX};
pub use explain::{Candidate, PlacementExplanation, explain};
pub use overrides::{Constraint, Override};
pub use place::{PlacementRules, place};
pub use plan::{Plan, PlannedMove, plan};
pub use rank::{MAX_SHARDS, rank, shard_of};
pub use rebalance_state::{
    AuditEntry, FinishedMove, MoveStep, NodeState, RebalanceState, RecoveryFence, RecoverySource, ReplicaMove,
};
pub use reconciler::{GroupOp, ObservedCluster, ObservedGroup, ReconcileOutput, reconcile_once};
pub use restart::{check_safe_to_stop, check_safe_to_transfer};

/// A node's id, chosen by the operator and never reused.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug, Default)]
pub struct NodeId(pub u64);

/// A shard: one Raft group and its auctions. Shard 0 (meta) holds the cluster map, and shards 1..=n hold auctions.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ShardId(pub u32);

impl ShardId {
    /// The shard that holds the cluster map.
    pub const META: ShardId = ShardId(0);
}

/// A replica's id within its Raft group. Every placement gets a new one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Debug)]
pub struct ReplicaId(pub u64);

/// A node's entry in the cluster map.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Node {
    /// Its id.
    pub id: NodeId,
    /// The failure domain. A shard's replicas go in distinct zones if there are enough.
    pub zone: String,
    /// Media region: one relay copy per region.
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
    /// Increases whenever the nodes or the placement change.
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

    /// A node's state: active, draining, lost or decommissioned.
    #[must_use]
    pub fn node_state(&self, node: NodeId) -> NodeState {
        self.rebalance.node_states.get(&node).copied().unwrap_or_default()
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
            NodeState::Draining | NodeState::Lost | NodeState::Decommissioned => 0,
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
