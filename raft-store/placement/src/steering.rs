//! The rebalancing state: node states, the target placement (`goal`) and the progress of each replica move.
//!
//! ```text
//!   planned --> learner --> caught up --> joint --> handed over --> removed --> (done: the old replica is tombstoned)
//!      '----------'------------'           '------------'
//!        cancel: leaves no trace        cancel: rolled back while the old replica is still a voter
//! ```
//!
//! This state is stored in shard 0 with the placement, so a new meta leader continues where the last one stopped. A
//! move's step is the last one known to be complete. The next is retried until it is observed, and only then recorded.
//!
//! `version` increases with every change, and writers use it for compare-and-set. `ClusterMap::epoch` increases only
//! for changes that affect routing, so a move of six steps makes edges fetch one new map, not six.
//!
//! `plan` sets the targets and `mover` executes them.

use crate::{NodeId, Override, ReplicaId, ShardId};
use std::collections::BTreeMap;

/// The number of finished moves kept.
const ENDED_MAX: usize = 128;
/// The number of audit entries kept.
const SAID_MAX: usize = 128;

/// A node's membership state.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub enum Standing {
    /// Receives shards according to its weight.
    #[default]
    Active,
    /// Gives up leadership, and its replicas if other nodes can take them. `resume` reactivates it.
    Draining,
    /// Was unreachable for too long, so its replicas are replaced. `resume` reactivates it without them.
    Lost,
    /// Permanently removed. Its id is never reused.
    Decommissioned,
}

impl Standing {
    /// The state's display name.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Standing::Active => "active",
            Standing::Draining => "draining",
            Standing::Lost => "lost",
            Standing::Decommissioned => "decommissioned",
        }
    }
}

/// The last completed step of a move.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Step {
    /// The move is recorded, and the new replica may be opened.
    Planned,
    /// The new replica is a learner.
    Learner,
    /// The new replica has almost the whole log.
    CaughtUp,
    /// The new replica is a voter.
    Joint,
    /// The old replica is not the leader.
    HandedOver,
    /// The old replica is no longer a voter, and the placement reflects that.
    Removed,
}

impl Step {
    /// Every step, in order.
    pub const ALL: [Step; 6] = [
        Step::Planned,
        Step::Learner,
        Step::CaughtUp,
        Step::Joint,
        Step::HandedOver,
        Step::Removed,
    ];

    /// The step's display name.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Step::Planned => "planned",
            Step::Learner => "learner",
            Step::CaughtUp => "caught up",
            Step::Joint => "joint",
            Step::HandedOver => "handed over",
            Step::Removed => "removed",
        }
    }
}

/// A replica move in progress.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Move {
    /// A sequence number, in the order in which moves began.
    pub id: u64,
    /// The replica to remove. `None` if the move only adds one.
    pub from: Option<(NodeId, ReplicaId)>,
    /// The replica to add, with a new id. `None` if the move only removes one.
    pub to: Option<(NodeId, ReplicaId)>,
    /// The last completed step.
    pub step: Step,
    /// Whether the move was cancelled and is being rolled back.
    pub back: bool,
    /// The operator's reason for forcing the move despite auctions that close soon.
    pub forced: Option<String>,
    /// Why the replica moves.
    pub reason: String,
    /// Unix time at which it was planned. Informational only.
    pub began_ms: u64,
}

impl Move {
    /// Whether `node` is the move's source or target.
    pub(crate) fn involves(&self, node: NodeId) -> bool {
        [self.from, self.to].iter().flatten().any(|end| end.0 == node)
    }
}

/// A move that finished or was rolled back.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Ended {
    /// The shard.
    pub shard: ShardId,
    /// The move's final state.
    pub what: Move,
    /// Unix time at which it ended.
    pub ended_ms: u64,
}

/// A recovery fence: no node may open the shard while it is restored on one node, from a backup or a surviving replica.
///
/// The old replicas keep their data while the fence is up. When it is lifted, the new replica is the only one.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Seal {
    /// The node that restores the shard.
    pub node: NodeId,
    /// The restored replica's new id.
    pub replica: ReplicaId,
    /// The recovery source.
    pub from: Origin,
    /// The operator's reason.
    pub why: String,
    /// Unix time at which the fence was set. It becomes the new epoch of all the shard's feeds.
    pub since_ms: u64,
}

/// The source from which a shard is recovered.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Origin {
    /// A backup.
    Backup,
    /// A surviving replica (unsafe recovery).
    Survivor,
}

impl Origin {
    /// The source's display name.
    #[must_use]
    pub fn word(self) -> &'static str {
        match self {
            Origin::Backup => "a backup",
            Origin::Survivor => "a survivor",
        }
    }
}

/// An audit entry for an applied change.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Said {
    /// Unix time of the change.
    pub at_ms: u64,
    /// Who requested it.
    pub who: String,
    /// A description of the change.
    pub what: String,
    /// The reason given to force it, if it was forced.
    pub why: Option<String>,
    /// The resulting map version.
    pub version: u64,
}

/// The rebalancing state.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub struct Steering {
    /// Increases with every change to the cluster map.
    pub version: u64,
    /// The state of each node that is not `Active`.
    pub standings: BTreeMap<NodeId, Standing>,
    /// Meta learners: nodes that replicate shard 0 without a vote, with their replica ids.
    pub watchers: BTreeMap<NodeId, ReplicaId>,
    /// Target nodes, leader first, for each shard whose placement differs from its target.
    pub goal: BTreeMap<ShardId, Vec<NodeId>>,
    /// The change that set the targets.
    pub reason: String,
    /// The operator's reason for forcing the last plan's moves despite auctions that close soon.
    pub forced: Option<String>,
    /// Moves in progress, at most one per shard.
    pub moves: BTreeMap<ShardId, Move>,
    /// Moves begun so far.
    pub move_ids: u64,
    /// The most recently ended moves, oldest first.
    pub ended: Vec<Ended>,
    /// Operator overrides of the computed placement.
    pub overrides: Vec<Override>,
    /// Whether rebalancing is paused: no move starts or advances.
    pub paused: bool,
    /// The most recent audit entries, oldest first.
    pub said: Vec<Said>,
    /// The version whose features every node supports. 0 means 1. Operators raise it, and it never decreases.
    pub cluster_version: u32,
    /// Shards that are fenced for recovery.
    pub sealed: BTreeMap<ShardId, Seal>,
}

impl Steering {
    /// Counts the moves that have `node` as their source or target.
    #[must_use]
    pub fn moves_of(&self, node: NodeId) -> usize {
        self.moves.values().filter(|one| one.involves(node)).count()
    }

    /// Appends an audit entry.
    pub fn say(&mut self, said: Said) {
        if self.said.len() >= SAID_MAX {
            self.said.remove(0);
        }
        self.said.push(said);
    }

    /// Transfers a shard's move from `moves` to `ended`.
    pub fn end(&mut self, shard: ShardId, now_ms: u64) -> Option<Move> {
        let what = self.moves.remove(&shard)?;
        if self.ended.len() >= ENDED_MAX {
            self.ended.remove(0);
        }
        self.ended.push(Ended {
            shard,
            what: what.clone(),
            ended_ms: now_ms,
        });
        Some(what)
    }
}
