//! Requested changes to the cluster map, and the reasons for rejecting them. `plan` implements the changes.
//!
//! Each rejection has a code for scripts and a message for operators. Some can be forced by giving a reason, which is
//! recorded.

use crate::{
    ClusterMode, ModeChange, Node, NodeId, Override, RecoverySource, RegionLayout, RegionPolicy, ReplicaId, ShardId,
};
use std::fmt;

/// Maximum node weight. Above it, small shares would be lost to rounding.
pub const WEIGHT_MAX: u32 = 10_000;
/// Maximum length of a name, reason or address stored in the map, in characters.
pub const TEXT_MAX: usize = 200;

/// A requested change to the cluster map.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum MapChange {
    /// Adds a node, or adds again one that holds no replicas.
    Join(Node),
    /// A member has lost its data. It gets a fresh meta replica, and the reconciler replaces its other replicas in
    /// place.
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
    /// Reactivates a draining, decommissioning or lost node.
    Resume(NodeId),
    /// Sets a node's weight.
    Weight(NodeId, u32),
    /// Starts to remove a node. It can be repeated, and undone until `FinishDecommission`.
    Decommission(NodeId),
    /// Removes a node permanently. Sent by the node, for the map version at which it began to copy its local data.
    FinishDecommission {
        /// The node that leaves.
        node: NodeId,
        /// The node that has received its local data.
        successor: NodeId,
    },
    /// Removes a node permanently and at once, without its local data.
    Abandon(NodeId),
    /// Marks a node that was unreachable for too long as lost, so that its replicas are replaced.
    MarkLost(NodeId),
    /// Adds a placement override for one shard.
    Override(Override),
    /// Removes the override for a shard and node.
    ClearOverride(ShardId, NodeId),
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
    /// Sets or clears the region policy.
    Regions(Option<RegionPolicy>),
    /// Sets the region policy and the home regions of a backup.
    RestoreRegions(RegionLayout),
    /// Recomputes the target placement of every shard.
    Rebalance,
    /// Drops the target of one shard (or of all), and rolls back moves in progress where that is still possible.
    /// Cancelling all also reactivates the decommissioning nodes.
    Cancel(Option<ShardId>),
    /// Pauses rebalancing.
    PauseRebalance,
    /// Resumes rebalancing.
    ResumeRebalance,
    /// Records a leadership transfer in the audit log. The placement is unchanged.
    LeadershipTransferred {
        /// The shard.
        shard: ShardId,
        /// The previous leader.
        from: NodeId,
    },
    /// Announces an external restart of a node, so that it is checked for safety and recorded in the audit log.
    Restart(NodeId),
    /// Records a backup in the audit log. The placement is unchanged.
    Backup,
    /// Records in the audit log that a node's replicas stopped waiting for missing voters. The placement is unchanged.
    StopWaiting {
        /// The node whose replicas waited.
        node: NodeId,
        /// The node that they waited for.
        missing: NodeId,
    },
    /// Raises the cluster version, unless it is that high already. This cannot be undone.
    Upgrade(u32),
    /// Fences a shard on every node so that it can be recovered on one. The old replicas keep their data.
    BeginRecovery {
        /// The shard.
        shard: ShardId,
        /// The node that restores it.
        node: NodeId,
        /// The recovery source.
        from: RecoverySource,
    },
    /// Lifts the fence and makes the restored replica the shard's only one. Sent by the node, not by an operator.
    FinishRecovery(ShardId),
    /// Changes what the cluster may do, around a restore.
    Mode(ModeChange),
}

impl fmt::Display for MapChange {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            MapChange::Join(node) => write!(f, "node {} joins", node.id.0),
            MapChange::Rejoin { node, .. } => write!(f, "node {} rejoins with an empty data directory", node.id.0),
            MapChange::Address(node) => write!(f, "node {} is at {} now", node.id.0, node.grpc),
            MapChange::Drain(node) => write!(f, "node {} drains", node.0),
            MapChange::Resume(node) => write!(f, "node {} takes shards again", node.0),
            MapChange::Weight(node, weight) => write!(f, "node {} has weight {weight}", node.0),
            MapChange::FinishDecommission { node, .. } => write!(f, "node {} has handed its data over", node.0),
            MapChange::Decommission(node) | MapChange::Abandon(node) => write!(f, "node {} is decommissioned", node.0),
            MapChange::MarkLost(node) => write!(f, "node {} is lost", node.0),
            MapChange::Override(o) => write!(
                f,
                "shard {}: {} {} for {}",
                o.shard.0,
                o.constraint.as_str(),
                o.constraint.node().0,
                o.owner
            ),
            MapChange::ClearOverride(shard, node) => write!(f, "shard {}: no override for node {}", shard.0, node.0),
            MapChange::Move { shard, from, to, owner } => {
                write!(
                    f,
                    "shard {}: from node {} to node {} for {owner}",
                    shard.0, from.0, to.0
                )
            }
            MapChange::Regions(Some(policy)) => write!(f, "region policy: {policy}"),
            MapChange::RestoreRegions(layout) => write!(f, "restored region policy: {}", layout.policy),
            MapChange::Regions(None) => f.write_str("no region policy"),
            MapChange::Rebalance => f.write_str("rebalance"),
            MapChange::Cancel(Some(shard)) => write!(f, "shard {}: cancel", shard.0),
            MapChange::Cancel(None) => f.write_str("cancel all"),
            MapChange::PauseRebalance => f.write_str("pause"),
            MapChange::ResumeRebalance => f.write_str("resume"),
            MapChange::LeadershipTransferred { shard, from } => {
                write!(f, "shard {}: leadership away from node {}", shard.0, from.0)
            }
            MapChange::Restart(node) => write!(f, "node {} is restarted", node.0),
            MapChange::Backup => f.write_str("shards are copied into a backup"),
            MapChange::StopWaiting { node, missing } => {
                write!(f, "node {} stopped waiting for node {}", node.0, missing.0)
            }
            MapChange::Upgrade(to) => write!(f, "cluster version {to}"),
            MapChange::BeginRecovery { shard, node, from } => {
                let from = from.as_str();
                write!(
                    f,
                    "shard {}: closed for recovery from {from} on node {}",
                    shard.0, node.0
                )
            }
            MapChange::FinishRecovery(shard) => write!(f, "shard {}: recovery finished", shard.0),
            MapChange::Mode(change) => write!(f, "{change}"),
        }
    }
}

/// Why a change is rejected.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum ChangeRejection {
    /// No such node.
    UnknownNode(NodeId),
    /// No such shard.
    UnknownShard(ShardId),
    /// The node is decommissioned: its id is never used again.
    Decommissioned(NodeId),
    /// The node id is in use.
    NodeIdInUse(NodeId),
    /// The gRPC address belongs to this other member.
    AddressInUse(NodeId),
    /// The map holds the maximum number of these objects.
    TooMany(&'static str),
    /// Fewer nodes would accept shards than the replication factor requires.
    TooFewNodes {
        /// The number of nodes that would accept shards.
        left: usize,
        /// The required number of replicas per shard.
        wanted: usize,
    },
    /// The node is the last one that accepts shards.
    LastActiveNode(NodeId),
    /// The node has no replica of the shard.
    NoReplica(ShardId, NodeId),
    /// The node has a replica of the shard already.
    HasReplica(ShardId, NodeId),
    /// The node accepts no shards.
    AcceptsNoShards(NodeId),
    /// Two replicas would share a zone although there are enough zones.
    SameZone(ShardId, String),
    /// The cluster lacks what the requested region policy needs.
    PolicyUnsatisfiable(String),
    /// The change would violate the region policy.
    BreaksPolicy(String),
    /// The change needs a higher cluster version.
    VersionTooLow {
        /// The current cluster version.
        current: u32,
        /// The first version that supports the change.
        required: u32,
    },
    /// The shard has a move in progress.
    MoveInProgress(ShardId),
    /// There is nothing to cancel, or it is too late to roll back.
    NothingToCancel,
    /// A node's build does not support the version.
    BuildTooOld {
        /// The node.
        node: NodeId,
        /// The newest version that it supports.
        newest: u32,
        /// The requested version.
        wanted: u32,
    },
    /// A node is unreachable, so its build is unknown.
    Unreachable(NodeId),
    /// Recovery permanently discards the shard's other replicas.
    DiscardsReplicas(ShardId),
    /// The shard is not being recovered.
    NotRecovering(ShardId),
    /// The shard is fenced for recovery and accepts no other change.
    Recovering(ShardId),
    /// Without the node, the shard would lack a quorum of caught-up replicas.
    WouldLoseQuorum(ShardId, String),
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
        field: &'static str,
        /// The limit, in characters.
        max: usize,
    },
    /// The weight exceeds `WEIGHT_MAX`.
    WeightTooHigh(u32),
    /// A change was forced with an empty reason.
    NoReason,
    /// A leadership transfer is not possible now, or timed out.
    TransferFailed(ShardId, String),
    /// The change does not apply to a cluster in this mode.
    WrongMode(ClusterMode),
    /// The plan was made for another version of the map.
    StalePlan {
        /// The plan's base version.
        base: u64,
        /// The current version.
        current: u64,
    },
}

impl ChangeRejection {
    /// A code that scripts can match.
    #[must_use]
    pub fn code(&self) -> &'static str {
        match self {
            ChangeRejection::UnknownNode(_) => "unknown_node",
            ChangeRejection::UnknownShard(_) => "unknown_shard",
            ChangeRejection::Decommissioned(_) => "gone",
            ChangeRejection::NodeIdInUse(_) => "taken",
            ChangeRejection::AddressInUse(_) => "address_taken",
            ChangeRejection::TooMany(_) => "too_many",
            ChangeRejection::TooFewNodes { .. } => "too_few",
            ChangeRejection::LastActiveNode(_) => "last",
            ChangeRejection::NoReplica(..) => "not_there",
            ChangeRejection::HasReplica(..) => "there",
            ChangeRejection::AcceptsNoShards(_) => "takes_none",
            ChangeRejection::SameZone(..) => "same_zone",
            ChangeRejection::PolicyUnsatisfiable(_) => "policy_unsatisfiable",
            ChangeRejection::BreaksPolicy(_) => "breaks_policy",
            ChangeRejection::VersionTooLow { .. } => "version_too_low",
            ChangeRejection::MoveInProgress(_) => "under_way",
            ChangeRejection::NothingToCancel => "nothing_to_cancel",
            ChangeRejection::BuildTooOld { .. } => "version_newer",
            ChangeRejection::Unreachable(_) => "unheard",
            ChangeRejection::DiscardsReplicas(_) => "gives_up",
            ChangeRejection::NotRecovering(_) => "not_sealed",
            ChangeRejection::Recovering(_) => "shard_sealed",
            ChangeRejection::WouldLoseQuorum(..) => "not_whole",
            ChangeRejection::ClosesSoon { .. } => "closes_soon",
            ChangeRejection::TooLong { .. } => "too_long",
            ChangeRejection::WeightTooHigh(_) => "too_heavy",
            ChangeRejection::NoReason => "no_reason",
            ChangeRejection::TransferFailed(..) => "not_now",
            ChangeRejection::WrongMode(_) => "wrong_mode",
            ChangeRejection::StalePlan { .. } => "stale",
        }
    }

    /// Whether an operator can override this rejection by giving a reason.
    #[must_use]
    pub fn may_be_forced(&self) -> bool {
        matches!(
            self,
            ChangeRejection::TooFewNodes { .. }
                | ChangeRejection::SameZone(..)
                | ChangeRejection::BreaksPolicy(_)
                | ChangeRejection::DiscardsReplicas(_)
                | ChangeRejection::WouldLoseQuorum(..)
                | ChangeRejection::ClosesSoon { .. }
        )
    }
}

fn write_address_in_use(f: &mut fmt::Formatter<'_>, NodeId(id): NodeId) -> fmt::Result {
    write!(
        f,
        "the gRPC address belongs to node {id}: use another address, or replace that node by starting an empty one \
         with node.id = {id} or by first running `rushroom admin node decommission {id} --wait`"
    )
}

impl fmt::Display for ChangeRejection {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            ChangeRejection::UnknownNode(node) => write!(f, "there is no node {}", node.0),
            ChangeRejection::UnknownShard(shard) => write!(f, "there is no shard {}", shard.0),
            ChangeRejection::Decommissioned(node) => {
                write!(f, "node {} is decommissioned; its id is never used again", node.0)
            }
            ChangeRejection::NodeIdInUse(node) => write!(f, "node id {} is in use: choose another node.id", node.0),
            ChangeRejection::AddressInUse(member) => write_address_in_use(f, *member),
            ChangeRejection::TooMany(objects) => write!(f, "too many {objects}"),
            ChangeRejection::TooFewNodes { left, wanted } => {
                write!(
                    f,
                    "only {left} nodes would accept shards, but each shard needs {wanted} replicas"
                )
            }
            ChangeRejection::LastActiveNode(node) => write!(f, "node {} is the last node that accepts shards", node.0),
            ChangeRejection::NoReplica(shard, node) => write!(f, "node {} has no replica of shard {}", node.0, shard.0),
            ChangeRejection::HasReplica(shard, node) => {
                write!(f, "node {} has a replica of shard {} already", node.0, shard.0)
            }
            ChangeRejection::AcceptsNoShards(node) => write!(f, "node {} accepts no shards", node.0),
            ChangeRejection::SameZone(shard, zone) => {
                write!(f, "shard {} would have two replicas in zone {zone}", shard.0)
            }
            ChangeRejection::PolicyUnsatisfiable(why) => write!(f, "the region policy cannot be satisfied: {why}"),
            ChangeRejection::BreaksPolicy(why) => write!(f, "this would violate the region policy: {why}"),
            ChangeRejection::VersionTooLow { current, required } => write!(
                f,
                "the cluster is at version {current}, and must first upgrade itself to {required}, for which all \
                 nodes stop and then start with this release; `rushroom admin status` shows what it waits for"
            ),
            ChangeRejection::MoveInProgress(shard) => write!(f, "a move of shard {} is in progress", shard.0),
            ChangeRejection::NothingToCancel => f.write_str("there is nothing that can still be cancelled"),
            ChangeRejection::BuildTooOld { node, newest, wanted } => write!(
                f,
                "node {}: its build supports up to cluster version {newest}, not {wanted}: upgrade the node first",
                node.0
            ),
            ChangeRejection::Unreachable(NodeId(id)) => write!(
                f,
                "node {id} is unreachable, so its build is unknown: restart it, or remove it with `rushroom admin node \
                 decommission {id} --wait`"
            ),
            ChangeRejection::DiscardsReplicas(shard) => write!(
                f,
                "shard {}: recovery permanently discards data that only its current replicas have",
                shard.0
            ),
            ChangeRejection::NotRecovering(shard) => write!(f, "shard {} is not being recovered", shard.0),
            ChangeRejection::Recovering(shard) => write!(f, "shard {} is offline while it is being recovered", shard.0),
            ChangeRejection::WouldLoseQuorum(shard, reason) | ChangeRejection::TransferFailed(shard, reason) => {
                write!(f, "shard {}: {reason}", shard.0)
            }
            ChangeRejection::ClosesSoon { shard, in_ms } => {
                write!(f, "a live auction of shard {} closes in {in_ms} ms", shard.0)
            }
            ChangeRejection::TooLong { field, max } => write!(f, "the {field} is longer than {max} characters"),
            ChangeRejection::WrongMode(mode) => write!(f, "this does not apply in the mode `{}`", mode.as_str()),
            ChangeRejection::NoReason => f.write_str("forcing a change requires a reason"),
            ChangeRejection::WeightTooHigh(weight) => write!(f, "weight {weight} exceeds the maximum of {WEIGHT_MAX}"),
            ChangeRejection::StalePlan { base, current } => write!(
                f,
                "the plan is based on map version {base}, but the map is at version {current}: plan again"
            ),
        }
    }
}
