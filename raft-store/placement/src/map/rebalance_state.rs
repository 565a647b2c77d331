//! The rebalancing state: node states, the target placement and the progress of each replica move.
//!
//! ```text
//!   planned --> learner --> caught up --> promoted --> leadership transferred --> removed --> (old replica deleted)
//!      '----------'------------'            '-----------------'
//!        cancel: leaves no trace        cancel: rolled back while the old replica is still a voter
//! ```
//!
//! This state is stored in shard 0 with the placement, so a new meta leader continues where the last one stopped. A
//! move's step is the last one known to be complete. The next is retried until it is observed, and only then recorded.
//!
//! `version` increases with every change, and writers use it for compare-and-set. `ClusterMap::epoch` increases only
//! for changes that affect routing, so a move of six steps makes edges fetch one new map, not six.
//!
//! `plan` sets the targets and `reconciler` executes them.

use crate::{NodeId, Override, ReplicaId, ShardId};
use std::collections::BTreeMap;

/// The number of finished moves kept.
const FINISHED_MOVES_MAX: usize = 128;
/// The number of audit entries kept.
const AUDIT_ENTRIES_MAX: usize = 128;

/// A node's membership state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum NodeState {
    /// Receives shards according to its weight.
    #[default]
    Active,
    /// Gives up leadership, and its replicas if other nodes can take them. `resume` reactivates it.
    Draining,
    /// Gives up all its replicas, and then hands its local data over. `resume` reactivates it.
    Decommissioning,
    /// Was unreachable for too long, so its replicas are replaced. `resume` reactivates it without them.
    Lost,
    /// Permanently removed. Its id is never reused.
    Decommissioned,
}

impl NodeState {
    /// The state's display name.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            NodeState::Active => "active",
            NodeState::Draining => "draining",
            NodeState::Decommissioning => "decommissioning",
            NodeState::Lost => "lost",
            NodeState::Decommissioned => "decommissioned",
        }
    }
}

/// The last completed step of a move.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum MoveStep {
    /// The move is recorded, and the new replica may be opened.
    Planned,
    /// The new replica is a learner.
    Learner,
    /// The new replica has almost the whole log.
    CaughtUp,
    /// The new replica is a voter.
    Promoted,
    /// The old replica is not the leader.
    LeadershipTransferred,
    /// The old replica is no longer a voter, and the placement reflects that.
    Removed,
}

impl MoveStep {
    /// Every step, in order.
    pub const ALL: [MoveStep; 6] = [
        MoveStep::Planned,
        MoveStep::Learner,
        MoveStep::CaughtUp,
        MoveStep::Promoted,
        MoveStep::LeadershipTransferred,
        MoveStep::Removed,
    ];

    /// The step's display name.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            MoveStep::Planned => "planned",
            MoveStep::Learner => "learner",
            MoveStep::CaughtUp => "caught up",
            MoveStep::Promoted => "joint",
            MoveStep::LeadershipTransferred => "handed over",
            MoveStep::Removed => "removed",
        }
    }
}

/// A replica move in progress.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct ReplicaMove {
    /// A sequence number, in the order in which moves began.
    pub id: u64,
    /// The replica to remove. `None` if the move only adds one.
    pub from: Option<(NodeId, ReplicaId)>,
    /// The replica to add, with a new id. `None` if the move only removes one.
    pub to: Option<(NodeId, ReplicaId)>,
    /// The last completed step.
    pub step: MoveStep,
    /// Whether the move was cancelled and is being rolled back.
    pub rolling_back: bool,
    /// The operator's reason for forcing the move despite auctions that close soon.
    pub forced: Option<String>,
    /// Why the replica moves.
    pub reason: String,
    /// Unix time at which it was planned. Informational only.
    pub started_ms: u64,
}

impl ReplicaMove {
    /// Whether `node` is the move's source or target.
    pub(crate) fn involves(&self, node: NodeId) -> bool {
        [self.from, self.to].iter().flatten().any(|end| end.0 == node)
    }
}

/// A move that finished or was rolled back.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct FinishedMove {
    /// The shard.
    pub shard: ShardId,
    /// The move's final state.
    pub state: ReplicaMove,
    /// Unix time at which it ended.
    pub finished_ms: u64,
}

/// A recovery fence: no node may open the shard while it is restored on one node, from a backup or a surviving replica.
///
/// The old replicas keep their data while the fence is up. When it is lifted, the new replica is the only one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct RecoveryFence {
    /// The node that restores the shard.
    pub node: NodeId,
    /// The restored replica's new id.
    pub replica: ReplicaId,
    /// The recovery source.
    pub source: RecoverySource,
    /// The operator's reason.
    pub reason: String,
    /// Unix time at which the fence was set. It becomes the new epoch of all the shard's feeds.
    pub since_ms: u64,
}

/// The source from which a shard is recovered.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum RecoverySource {
    /// A backup.
    Backup,
    /// A surviving replica (unsafe recovery).
    Survivor,
}

impl RecoverySource {
    /// The source's display name.
    #[must_use]
    pub fn as_str(self) -> &'static str {
        match self {
            RecoverySource::Backup => "a backup",
            RecoverySource::Survivor => "a survivor",
        }
    }
}

/// An audit entry for an applied change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AuditEntry {
    /// Unix time of the change.
    pub at_ms: u64,
    /// Who requested it.
    pub actor: String,
    /// A description of the change.
    pub description: String,
    /// The reason given to force it, if it was forced.
    pub force_reason: Option<String>,
    /// The resulting map version.
    pub version: u64,
}

/// The rebalancing state.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct RebalanceState {
    /// Increases with every change to the cluster map.
    pub version: u64,
    /// The state of each node that is not `Active`.
    pub node_states: BTreeMap<NodeId, NodeState>,
    /// Meta learners: nodes that replicate shard 0 without a vote, with their replica ids.
    pub meta_learners: BTreeMap<NodeId, ReplicaId>,
    /// Target nodes, leader first, for each shard whose placement differs from its target.
    pub target: BTreeMap<ShardId, Vec<NodeId>>,
    /// The change that set the targets.
    pub reason: String,
    /// The operator's reason for forcing the last plan's moves despite auctions that close soon.
    pub forced: Option<String>,
    /// Moves in progress, at most one per shard.
    pub moves: BTreeMap<ShardId, ReplicaMove>,
    /// Moves begun so far.
    pub last_move_id: u64,
    /// The most recently ended moves, oldest first.
    pub finished: Vec<FinishedMove>,
    /// Operator overrides of the computed placement.
    pub overrides: Vec<Override>,
    /// Whether rebalancing is paused: no move starts or advances.
    pub paused: bool,
    /// The most recent audit entries, oldest first.
    pub audit_log: Vec<AuditEntry>,
    /// The version whose features every node supports. 0 means 1. Operators raise it, and it never decreases.
    pub cluster_version: u32,
    /// Shards that are fenced for recovery.
    pub fenced: BTreeMap<ShardId, RecoveryFence>,
    /// For each decommissioned node that handed its local data over, the node that received it last.
    pub successors: BTreeMap<NodeId, NodeId>,
}

impl RebalanceState {
    /// Counts the moves that have `node` as their source or target.
    #[must_use]
    pub fn moves_of(&self, node: NodeId) -> usize {
        self.moves.values().filter(|current| current.involves(node)).count()
    }

    /// Appends an audit entry.
    pub fn append_audit(&mut self, entry: AuditEntry) {
        if self.audit_log.len() >= AUDIT_ENTRIES_MAX {
            self.audit_log.remove(0);
        }
        self.audit_log.push(entry);
    }

    /// Transfers a shard's move from `moves` to `finished`.
    pub fn finish_move(&mut self, shard: ShardId, now_ms: u64) -> Option<ReplicaMove> {
        let state = self.moves.remove(&shard)?;
        if self.finished.len() >= FINISHED_MOVES_MAX {
            self.finished.remove(0);
        }
        self.finished.push(FinishedMove {
            shard,
            state: state.clone(),
            finished_ms: now_ms,
        });
        Some(state)
    }
}
