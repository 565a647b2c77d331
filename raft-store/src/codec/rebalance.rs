//! Protobuf encoding of the cluster map's rebalance state (`RebalanceState`): node states, moves, overrides and fences.
//!
//! An unknown move step or node state stops the replica that reads it. A guess could make the replicas of shard 0
//! disagree about what to do next.

use super::{DecodeError, MAX_CLUSTER_VERSION, ProtoCodec, check_version, required};
use placement::{
    AuditEntry, Constraint, FinishedMove, MoveStep, NodeId, NodeState, Override, RebalanceState, RecoveryFence,
    RecoverySource, ReplicaId, ReplicaMove, ShardId,
};
use proto::log::v1::{self as pb, r#override::Constraint as PbConstraint};

fn replica_to_proto(end: (NodeId, ReplicaId)) -> pb::Replica {
    pb::Replica {
        node: end.0.0,
        replica: end.1.0,
    }
}

fn replica_from_proto(proto: pb::Replica) -> (NodeId, ReplicaId) {
    (NodeId(proto.node), ReplicaId(proto.replica))
}

fn node_state_to_proto(state: NodeState) -> pb::NodeState {
    match state {
        NodeState::Active => pb::NodeState::Active,
        NodeState::Draining => pb::NodeState::Draining,
        NodeState::Decommissioning => pb::NodeState::Decommissioning,
        NodeState::Lost => pb::NodeState::Lost,
        NodeState::Decommissioned => pb::NodeState::Decommissioned,
    }
}

fn node_state_from_proto(number: i32) -> Result<NodeState, DecodeError> {
    Ok(match pb::NodeState::try_from(number) {
        Ok(pb::NodeState::Active) => NodeState::Active,
        Ok(pb::NodeState::Draining) => NodeState::Draining,
        Ok(pb::NodeState::Decommissioning) => NodeState::Decommissioning,
        Ok(pb::NodeState::Lost) => NodeState::Lost,
        Ok(pb::NodeState::Decommissioned) => NodeState::Decommissioned,
        Err(_) => return Err(DecodeError::Invalid("state")),
    })
}

fn step_to_proto(step: MoveStep) -> pb::MoveStep {
    match step {
        MoveStep::Planned => pb::MoveStep::Planned,
        MoveStep::Learner => pb::MoveStep::Learner,
        MoveStep::CaughtUp => pb::MoveStep::CaughtUp,
        MoveStep::Promoted => pb::MoveStep::Promoted,
        MoveStep::LeadershipTransferred => pb::MoveStep::LeadershipTransferred,
        MoveStep::Removed => pb::MoveStep::Removed,
    }
}

fn step_from_proto(number: i32) -> Result<MoveStep, DecodeError> {
    Ok(match pb::MoveStep::try_from(number) {
        Ok(pb::MoveStep::Planned) => MoveStep::Planned,
        Ok(pb::MoveStep::Learner) => MoveStep::Learner,
        Ok(pb::MoveStep::CaughtUp) => MoveStep::CaughtUp,
        Ok(pb::MoveStep::Promoted) => MoveStep::Promoted,
        Ok(pb::MoveStep::LeadershipTransferred) => MoveStep::LeadershipTransferred,
        Ok(pb::MoveStep::Removed) => MoveStep::Removed,
        Ok(pb::MoveStep::Unspecified) | Err(_) => return Err(DecodeError::Invalid("move.step")),
    })
}

fn move_to_proto(shard: ShardId, one: &ReplicaMove, finished_ms: u64) -> pb::Move {
    pb::Move {
        shard: shard.0,
        id: one.id,
        from: one.from.map(replica_to_proto),
        to: one.to.map(replica_to_proto),
        step: step_to_proto(one.step).into(),
        rolling_back: one.rolling_back,
        forced: one.forced.clone(),
        reason: one.reason.clone(),
        started_ms: one.started_ms,
        finished_ms,
    }
}

fn move_from_proto(proto: pb::Move) -> Result<(ShardId, ReplicaMove), DecodeError> {
    let one = ReplicaMove {
        id: proto.id,
        from: proto.from.map(replica_from_proto),
        to: proto.to.map(replica_from_proto),
        step: step_from_proto(proto.step)?,
        rolling_back: proto.rolling_back,
        forced: proto.forced,
        reason: proto.reason,
        started_ms: proto.started_ms,
    };
    Ok((ShardId(proto.shard), one))
}

impl ProtoCodec for Override {
    type Proto = pb::Override;

    fn to_proto(&self) -> pb::Override {
        let constraint = match self.constraint {
            Constraint::Pin(node) => PbConstraint::Pin(node.0),
            Constraint::Exclude(node) => PbConstraint::Exclude(node.0),
            Constraint::PreferLeader(node) => PbConstraint::PreferLeader(node.0),
        };
        pb::Override {
            shard: self.shard.0,
            constraint: Some(constraint),
            owner: self.owner.clone(),
            until_ms: self.until_ms,
        }
    }

    fn from_proto(proto: pb::Override) -> Result<Override, DecodeError> {
        let constraint = match required(proto.constraint, "override.constraint")? {
            PbConstraint::Pin(node) => Constraint::Pin(NodeId(node)),
            PbConstraint::Exclude(node) => Constraint::Exclude(NodeId(node)),
            PbConstraint::PreferLeader(node) => Constraint::PreferLeader(NodeId(node)),
        };
        Ok(Override {
            shard: ShardId(proto.shard),
            constraint,
            owner: proto.owner,
            until_ms: proto.until_ms,
        })
    }
}

fn audit_entry_to_proto(audit_entry: &AuditEntry) -> pb::AuditEntry {
    pb::AuditEntry {
        at_ms: audit_entry.at_ms,
        actor: audit_entry.actor.clone(),
        description: audit_entry.description.clone(),
        force_reason: audit_entry.force_reason.clone(),
        version: audit_entry.version,
    }
}

fn audit_entry_from_proto(proto: pb::AuditEntry) -> AuditEntry {
    AuditEntry {
        at_ms: proto.at_ms,
        actor: proto.actor,
        description: proto.description,
        force_reason: proto.force_reason,
        version: proto.version,
    }
}

pub(crate) fn source_to_proto(source: RecoverySource) -> pb::RecoverySource {
    match source {
        RecoverySource::Backup => pb::RecoverySource::Backup,
        RecoverySource::Survivor => pb::RecoverySource::Survivor,
    }
}

pub(crate) fn source_from_proto(number: i32) -> Result<RecoverySource, DecodeError> {
    match pb::RecoverySource::try_from(number) {
        Ok(pb::RecoverySource::Backup) => Ok(RecoverySource::Backup),
        Ok(pb::RecoverySource::Survivor) => Ok(RecoverySource::Survivor),
        Ok(pb::RecoverySource::Unspecified) | Err(_) => Err(DecodeError::Invalid("source")),
    }
}

fn fence_to_proto(shard: ShardId, fence: &RecoveryFence) -> pb::RecoveryFence {
    pb::RecoveryFence {
        shard: shard.0,
        replica: Some(replica_to_proto((fence.node, fence.replica))),
        source: source_to_proto(fence.source).into(),
        reason: fence.reason.clone(),
        since_ms: fence.since_ms,
    }
}

fn fence_from_proto(proto: pb::RecoveryFence) -> Result<(ShardId, RecoveryFence), DecodeError> {
    let (node, replica) = replica_from_proto(required(proto.replica, "fence.replica")?);
    let fence = RecoveryFence {
        node,
        replica,
        source: source_from_proto(proto.source)?,
        reason: proto.reason,
        since_ms: proto.since_ms,
    };
    Ok((ShardId(proto.shard), fence))
}

impl ProtoCodec for RebalanceState {
    type Proto = pb::RebalanceState;

    fn to_proto(&self) -> pb::RebalanceState {
        let node_states = self.node_states.iter().map(|(node, state)| pb::NodeStateEntry {
            node: node.0,
            state: node_state_to_proto(*state).into(),
        });
        let target = self.target.iter().map(|(shard, nodes)| pb::TargetPlacement {
            shard: shard.0,
            nodes: nodes.iter().map(|node| node.0).collect(),
        });
        let successors = self.successors.iter().map(|(node, successor)| pb::Successor {
            node: node.0,
            successor: successor.0,
        });
        pb::RebalanceState {
            successors: successors.collect(),
            version: self.version,
            node_states: node_states.collect(),
            meta_learners: self
                .meta_learners
                .iter()
                .map(|(node, replica)| replica_to_proto((*node, *replica)))
                .collect(),
            target: target.collect(),
            reason: self.reason.clone(),
            forced: self.forced.clone(),
            moves: self
                .moves
                .iter()
                .map(|(shard, one)| move_to_proto(*shard, one, 0))
                .collect(),
            last_move_id: self.last_move_id,
            finished: self
                .finished
                .iter()
                .map(|finished| move_to_proto(finished.shard, &finished.state, finished.finished_ms))
                .collect(),
            overrides: self.overrides.iter().map(ProtoCodec::to_proto).collect(),
            paused: self.paused,
            audit_log: self.audit_log.iter().map(audit_entry_to_proto).collect(),
            cluster_version: self.cluster_version,
            fenced: self
                .fenced
                .iter()
                .map(|(shard, fence)| fence_to_proto(*shard, fence))
                .collect(),
        }
    }

    fn from_proto(proto: pb::RebalanceState) -> Result<RebalanceState, DecodeError> {
        let node_states = proto
            .node_states
            .iter()
            .map(|s| Ok((NodeId(s.node), node_state_from_proto(s.state)?)));
        let target = proto.target.iter().map(|target| {
            let nodes = target.nodes.iter().map(|node| NodeId(*node)).collect();
            (ShardId(target.shard), nodes)
        });
        let finished = proto.finished.into_iter().map(|one| {
            let finished_ms = one.finished_ms;
            let (shard, state) = move_from_proto(one)?;
            Ok(FinishedMove {
                shard,
                state,
                finished_ms,
            })
        });
        check_version("the cluster", proto.cluster_version, MAX_CLUSTER_VERSION)?;
        let successors = proto.successors.iter();
        Ok(RebalanceState {
            successors: successors
                .map(|one| (NodeId(one.node), NodeId(one.successor)))
                .collect(),
            version: proto.version,
            node_states: node_states.collect::<Result<_, DecodeError>>()?,
            meta_learners: proto.meta_learners.into_iter().map(replica_from_proto).collect(),
            target: target.collect(),
            reason: proto.reason,
            forced: proto.forced,
            moves: proto.moves.into_iter().map(move_from_proto).collect::<Result<_, _>>()?,
            last_move_id: proto.last_move_id,
            finished: finished.collect::<Result<_, DecodeError>>()?,
            overrides: proto
                .overrides
                .into_iter()
                .map(Override::from_proto)
                .collect::<Result<_, _>>()?,
            paused: proto.paused,
            audit_log: proto.audit_log.into_iter().map(audit_entry_from_proto).collect(),
            cluster_version: proto.cluster_version,
            fenced: proto
                .fenced
                .into_iter()
                .map(fence_from_proto)
                .collect::<Result<_, _>>()?,
        })
    }
}
