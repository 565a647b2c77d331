//! Requested changes to the cluster map, and the reasons for rejecting them. `plan` implements the changes.
//!
//! Each rejection has a code for scripts and a message for operators. Some can be forced by giving a reason, which is
//! recorded.

use crate::{Node, NodeId, Origin, Override, ReplicaId, ShardId};
use std::fmt;

/// Maximum node weight. Above it, small shares would be lost to rounding.
pub const WEIGHT_MAX: u32 = 10_000;
/// Maximum length of a name, reason or address stored in the map, in characters.
pub const TEXT_MAX: usize = 200;

/// A requested change to the cluster map.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Change {
    /// Adds a node, or adds again one that holds no replicas.
    Join(Node),
    /// A member has lost its data. It gets a fresh meta replica, and the mover replaces its other replicas in place.
    Rejoin {
        /// The node, with its current addresses.
        node: Node,
        /// The meta replica that it has lost.
        replaces: ReplicaId,
    },
    /// Updates a node's addresses, as it reports them at startup. Its zone, region and weight are unchanged.
    Address(Node),
    /// Moves leadership off a node, and its replicas if other nodes can take them.
    Drain(NodeId),
    /// Reactivates a draining or lost node.
    Resume(NodeId),
    /// Sets a node's weight.
    Weight(NodeId, u32),
    /// Removes a node permanently.
    Decommission(NodeId),
    /// Marks a node that was unreachable for too long as lost, so that its replicas are replaced.
    Lose(NodeId),
    /// Adds a placement override for one shard.
    Override(Override),
    /// Removes the override for a shard and node.
    Lift(ShardId, NodeId),
    /// Moves one replica to another node and pins it there temporarily.
    Move {
        /// The shard.
        shard: ShardId,
        /// The source node.
        from: NodeId,
        /// The target node.
        to: NodeId,
        /// Who requested the move.
        owner: String,
    },
    /// Recomputes the target placement of every shard.
    Rebalance,
    /// Drops the target of one shard (or of all), and rolls back moves in progress where that is still possible.
    Cancel(Option<ShardId>),
    /// Pauses rebalancing.
    Pause,
    /// Resumes rebalancing.
    Go,
    /// Records a leadership transfer in the audit log. The placement is unchanged.
    HandedOver {
        /// The shard.
        shard: ShardId,
        /// The previous leader.
        from: NodeId,
    },
    /// Announces an external restart of a node, so that it is checked for safety and recorded in the audit log.
    Restart(NodeId),
    /// Records a backup in the audit log. The placement is unchanged.
    Copy,
    /// Raises the cluster version. This cannot be undone.
    Upgrade(u32),
    /// Fences a shard on every node so that it can be recovered on one. The old replicas keep their data.
    Seal {
        /// The shard.
        shard: ShardId,
        /// The node that restores it.
        node: NodeId,
        /// The recovery source.
        from: Origin,
    },
    /// Lifts the fence and makes the restored replica the shard's only one. Sent by the node, not by an operator.
    Found(ShardId),
}

impl fmt::Display for Change {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Change::Join(node) => write!(f, "node {} joins", node.id.0),
            Change::Rejoin { node, .. } => write!(f, "node {} rejoins with an empty data directory", node.id.0),
            Change::Address(node) => write!(f, "node {} is at {} now", node.id.0, node.grpc),
            Change::Drain(node) => write!(f, "node {} drains", node.0),
            Change::Resume(node) => write!(f, "node {} takes shards again", node.0),
            Change::Weight(node, weight) => write!(f, "node {} has weight {weight}", node.0),
            Change::Decommission(node) => write!(f, "node {} goes for good", node.0),
            Change::Lose(node) => write!(f, "node {} is lost", node.0),
            Change::Override(o) => write!(
                f,
                "shard {}: {} {} for {}",
                o.shard.0,
                o.wish.word(),
                o.wish.node().0,
                o.owner
            ),
            Change::Lift(shard, node) => write!(f, "shard {}: no override for node {}", shard.0, node.0),
            Change::Move { shard, from, to, owner } => {
                write!(
                    f,
                    "shard {}: from node {} to node {} for {owner}",
                    shard.0, from.0, to.0
                )
            }
            Change::Rebalance => f.write_str("rebalance"),
            Change::Cancel(Some(shard)) => write!(f, "shard {}: cancel", shard.0),
            Change::Cancel(None) => f.write_str("cancel all"),
            Change::Pause => f.write_str("pause"),
            Change::Go => f.write_str("go on"),
            Change::HandedOver { shard, from } => write!(f, "shard {}: leadership away from node {}", shard.0, from.0),
            Change::Restart(node) => write!(f, "node {} is restarted", node.0),
            Change::Copy => f.write_str("shards are copied into a backup"),
            Change::Upgrade(to) => write!(f, "cluster version {to}"),
            Change::Seal { shard, node, from } => {
                let from = from.word();
                write!(
                    f,
                    "shard {}: closed, to be founded anew from {from} on node {}",
                    shard.0, node.0
                )
            }
            Change::Found(shard) => write!(f, "shard {}: founded anew", shard.0),
        }
    }
}

/// Why a change is rejected.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// No such node.
    UnknownNode(NodeId),
    /// No such shard.
    UnknownShard(ShardId),
    /// The node is decommissioned: its id is never used again.
    Gone(NodeId),
    /// The node id is in use.
    Taken(NodeId),
    /// The map holds the maximum number of these objects.
    TooMany(&'static str),
    /// Fewer nodes would accept shards than the replication factor requires.
    TooFew {
        /// The number of nodes that would accept shards.
        left: usize,
        /// The required number of replicas per shard.
        wanted: usize,
    },
    /// The node is the last one that accepts shards.
    Last(NodeId),
    /// The node has no replica of the shard.
    NotThere(ShardId, NodeId),
    /// The node has a replica of the shard already.
    There(ShardId, NodeId),
    /// The node accepts no shards.
    TakesNone(NodeId),
    /// Two replicas would share a zone although there are enough zones.
    SameZone(ShardId, String),
    /// The shard has a move in progress.
    UnderWay(ShardId),
    /// There is nothing to cancel, or it is too late to roll back.
    NothingToCancel,
    /// The cluster is already at this version or a later one.
    NotNewer {
        /// The current cluster version.
        now: u32,
    },
    /// A node's build does not support the version.
    TooOld {
        /// The node.
        node: NodeId,
        /// The newest version that it supports.
        newest: u32,
        /// The requested version.
        wanted: u32,
    },
    /// A node is unreachable, so its build is unknown.
    Unheard(NodeId),
    /// Recovery permanently discards the shard's other replicas.
    GivesUp(ShardId),
    /// The shard is not being recovered.
    NotSealed(ShardId),
    /// The shard is fenced for recovery and accepts no other change.
    Sealed(ShardId),
    /// Without the node, the shard would lack a quorum of caught-up replicas.
    NotWhole(ShardId, String),
    /// The change would disturb a live auction that closes soon.
    ClosesSoon {
        /// The shard.
        shard: ShardId,
        /// The time until the close.
        in_ms: u64,
    },
    /// A string exceeds its length limit.
    TooLong {
        /// The field.
        what: &'static str,
        /// The limit, in characters.
        most: usize,
    },
    /// The weight exceeds `WEIGHT_MAX`.
    TooHeavy(u32),
    /// A change was forced with an empty reason.
    NoReason,
    /// A leadership transfer is not possible now, or timed out.
    NotNow(ShardId, String),
    /// The plan was made for another version of the map.
    Stale {
        /// The plan's base version.
        of: u64,
        /// The current version.
        now: u64,
    },
}

impl Refusal {
    /// A code that scripts can match.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            Refusal::UnknownNode(_) => "unknown_node",
            Refusal::UnknownShard(_) => "unknown_shard",
            Refusal::Gone(_) => "gone",
            Refusal::Taken(_) => "taken",
            Refusal::TooMany(_) => "too_many",
            Refusal::TooFew { .. } => "too_few",
            Refusal::Last(_) => "last",
            Refusal::NotThere(..) => "not_there",
            Refusal::There(..) => "there",
            Refusal::TakesNone(_) => "takes_none",
            Refusal::SameZone(..) => "same_zone",
            Refusal::UnderWay(_) => "under_way",
            Refusal::NothingToCancel => "nothing_to_cancel",
            Refusal::NotNewer { .. } => "not_newer",
            Refusal::TooOld { .. } => "version_newer",
            Refusal::Unheard(_) => "unheard",
            Refusal::GivesUp(_) => "gives_up",
            Refusal::NotSealed(_) => "not_sealed",
            Refusal::Sealed(_) => "shard_sealed",
            Refusal::NotWhole(..) => "not_whole",
            Refusal::ClosesSoon { .. } => "closes_soon",
            Refusal::TooLong { .. } => "too_long",
            Refusal::TooHeavy(_) => "too_heavy",
            Refusal::NoReason => "no_reason",
            Refusal::NotNow(..) => "not_now",
            Refusal::Stale { .. } => "stale",
        }
    }

    /// Whether an operator can override this rejection by giving a reason.
    #[must_use]
    pub fn may_be_forced(&self) -> bool {
        matches!(
            self,
            Refusal::TooFew { .. }
                | Refusal::SameZone(..)
                | Refusal::GivesUp(_)
                | Refusal::NotWhole(..)
                | Refusal::ClosesSoon { .. }
        )
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Refusal::UnknownNode(node) => write!(f, "there is no node {}", node.0),
            Refusal::UnknownShard(shard) => write!(f, "there is no shard {}", shard.0),
            Refusal::Gone(node) => write!(f, "node {} is decommissioned; its id is never used again", node.0),
            Refusal::Taken(node) => write!(f, "node id {} is in use: choose another node.id", node.0),
            Refusal::TooMany(what) => write!(f, "too many {what}"),
            Refusal::TooFew { left, wanted } => {
                write!(
                    f,
                    "only {left} nodes would accept shards, but each shard needs {wanted} replicas"
                )
            }
            Refusal::Last(node) => write!(f, "node {} is the last node that accepts shards", node.0),
            Refusal::NotThere(shard, node) => write!(f, "node {} has no replica of shard {}", node.0, shard.0),
            Refusal::There(shard, node) => write!(f, "node {} has a replica of shard {} already", node.0, shard.0),
            Refusal::TakesNone(node) => write!(f, "node {} accepts no shards", node.0),
            Refusal::SameZone(shard, zone) => {
                write!(f, "shard {} would have two replicas in zone {zone}", shard.0)
            }
            Refusal::UnderWay(shard) => write!(f, "a move of shard {} is in progress", shard.0),
            Refusal::NothingToCancel => f.write_str("there is nothing that can still be cancelled"),
            Refusal::NotNewer { now } => write!(f, "the cluster is at version {now} already, and cannot be downgraded"),
            Refusal::TooOld { node, newest, wanted } => write!(
                f,
                "node {}: its build supports up to cluster version {newest}, not {wanted}: upgrade the node first",
                node.0
            ),
            Refusal::Unheard(node) => write!(
                f,
                "node {} is unreachable, so its build is unknown: restart or decommission it first",
                node.0
            ),
            Refusal::GivesUp(shard) => write!(
                f,
                "shard {}: recovery permanently discards data that only its current replicas have",
                shard.0
            ),
            Refusal::NotSealed(shard) => write!(f, "shard {} is not being recovered", shard.0),
            Refusal::Sealed(shard) => write!(f, "shard {} is offline while it is being recovered", shard.0),
            Refusal::NotWhole(shard, why) | Refusal::NotNow(shard, why) => write!(f, "shard {}: {why}", shard.0),
            Refusal::ClosesSoon { shard, in_ms } => {
                write!(f, "a live auction of shard {} closes in {in_ms} ms", shard.0)
            }
            Refusal::TooLong { what, most } => write!(f, "the {what} is longer than {most} characters"),
            Refusal::NoReason => f.write_str("forcing a change requires a reason"),
            Refusal::TooHeavy(weight) => write!(f, "weight {weight} exceeds the maximum of {WEIGHT_MAX}"),
            Refusal::Stale { of, now } => write!(f, "the plan is based on map version {of}, but the map is at version {now}: plan again"),
        }
    }
}
