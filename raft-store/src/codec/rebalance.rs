//! Protobuf encoding of the cluster map's rebalance state (`RebalanceState`): node states, moves, overrides and fences.
//!
//! An unknown move step or node state stops the replica that reads it. A guess could make the replicas of shard 0
//! disagree about what to do next.

use super::{DecodeError, MAX_CLUSTER_VERSION, ProtoCodec, check_version, required};
use placement::{
    AuditEntry, Constraint, FinishedMove, MoveStep, NodeId, NodeState, Override, RebalanceState, RecoveryFence,
    RecoverySource, ReplicaId, ReplicaMove, ShardId,
};
use proto::log::v1::{self as pb, r#override::Wish as PbWish};

fn replica_to_proto(end: (NodeId, ReplicaId)) -> pb::Replica {
    pb::Replica {
        node: end.0.0,
        replica: end.1.0,
    }
}

fn replica_from_proto(proto: pb::Replica) -> (NodeId, ReplicaId) {
    (NodeId(proto.node), ReplicaId(proto.replica))
}

fn node_state_to_proto(state: NodeState) -> pb::Standing {
    match state {
        NodeState::Active => pb::Standing::Active,
        NodeState::Draining => pb::Standing::Draining,
        NodeState::Lost => pb::Standing::Lost,
        NodeState::Decommissioned => pb::Standing::Decommissioned,
    }
}

fn node_state_from_proto(number: i32) -> Result<NodeState, DecodeError> {
    Ok(match pb::Standing::try_from(number) {
        Ok(pb::Standing::Active) => NodeState::Active,
        Ok(pb::Standing::Draining) => NodeState::Draining,
        Ok(pb::Standing::Lost) => NodeState::Lost,
        Ok(pb::Standing::Decommissioned) => NodeState::Decommissioned,
        Err(_) => return Err(DecodeError::Invalid("standing")),
    })
}

fn step_to_proto(step: MoveStep) -> pb::MoveStep {
    match step {
        MoveStep::Planned => pb::MoveStep::Planned,
        MoveStep::Learner => pb::MoveStep::Learner,
        MoveStep::CaughtUp => pb::MoveStep::CaughtUp,
        MoveStep::Promoted => pb::MoveStep::Joint,
        MoveStep::LeadershipTransferred => pb::MoveStep::HandedOver,
        MoveStep::Removed => pb::MoveStep::Removed,
    }
}

fn step_from_proto(number: i32) -> Result<MoveStep, DecodeError> {
    Ok(match pb::MoveStep::try_from(number) {
        Ok(pb::MoveStep::Planned) => MoveStep::Planned,
        Ok(pb::MoveStep::Learner) => MoveStep::Learner,
        Ok(pb::MoveStep::CaughtUp) => MoveStep::CaughtUp,
        Ok(pb::MoveStep::Joint) => MoveStep::Promoted,
        Ok(pb::MoveStep::HandedOver) => MoveStep::LeadershipTransferred,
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
        back: one.rolling_back,
        forced: one.forced.clone(),
        reason: one.reason.clone(),
        began_ms: one.started_ms,
        ended_ms: finished_ms,
    }
}

fn move_from_proto(proto: pb::Move) -> Result<(ShardId, ReplicaMove), DecodeError> {
    let one = ReplicaMove {
        id: proto.id,
        from: proto.from.map(replica_from_proto),
        to: proto.to.map(replica_from_proto),
        step: step_from_proto(proto.step)?,
        rolling_back: proto.back,
        forced: proto.forced,
        reason: proto.reason,
        started_ms: proto.began_ms,
    };
    Ok((ShardId(proto.shard), one))
}

impl ProtoCodec for Override {
    type Proto = pb::Override;

    fn to_proto(&self) -> pb::Override {
        let constraint = match self.constraint {
            Constraint::Pin(node) => PbWish::Pin(node.0),
            Constraint::Exclude(node) => PbWish::Exclude(node.0),
            Constraint::PreferLeader(node) => PbWish::PreferLeader(node.0),
        };
        pb::Override {
            shard: self.shard.0,
            wish: Some(constraint),
            owner: self.owner.clone(),
            until_ms: self.until_ms,
        }
    }

    fn from_proto(proto: pb::Override) -> Result<Override, DecodeError> {
        let constraint = match required(proto.wish, "override.wish")? {
            PbWish::Pin(node) => Constraint::Pin(NodeId(node)),
            PbWish::Exclude(node) => Constraint::Exclude(NodeId(node)),
            PbWish::PreferLeader(node) => Constraint::PreferLeader(NodeId(node)),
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
        who: audit_entry.actor.clone(),
        what: audit_entry.description.clone(),
        why: audit_entry.force_reason.clone(),
        version: audit_entry.version,
    }
}

fn audit_entry_from_proto(proto: pb::AuditEntry) -> AuditEntry {
    AuditEntry {
        at_ms: proto.at_ms,
        actor: proto.who,
        description: proto.what,
        force_reason: proto.why,
        version: proto.version,
    }
}

pub(crate) fn source_to_proto(origin: RecoverySource) -> pb::Origin {
    match origin {
        RecoverySource::Backup => pb::Origin::Backup,
        RecoverySource::Survivor => pb::Origin::Survivor,
    }
}

pub(crate) fn source_from_proto(number: i32) -> Result<RecoverySource, DecodeError> {
    match pb::Origin::try_from(number) {
        Ok(pb::Origin::Backup) => Ok(RecoverySource::Backup),
        Ok(pb::Origin::Survivor) => Ok(RecoverySource::Survivor),
        Ok(pb::Origin::Unspecified) | Err(_) => Err(DecodeError::Invalid("origin")),
    }
}

fn fence_to_proto(shard: ShardId, fence: &RecoveryFence) -> pb::RecoveryFence {
    pb::RecoveryFence {
        shard: shard.0,
        replica: Some(replica_to_proto((fence.node, fence.replica))),
        from: source_to_proto(fence.source).into(),
        why: fence.reason.clone(),
        since_ms: fence.since_ms,
    }
}

fn fence_from_proto(proto: pb::RecoveryFence) -> Result<(ShardId, RecoveryFence), DecodeError> {
    let (node, replica) = replica_from_proto(required(proto.replica, "seal.replica")?);
    let fence = RecoveryFence {
        node,
        replica,
        source: source_from_proto(proto.from)?,
        reason: proto.why,
        since_ms: proto.since_ms,
    };
    Ok((ShardId(proto.shard), fence))
}

impl ProtoCodec for RebalanceState {
    type Proto = pb::RebalanceState;

    fn to_proto(&self) -> pb::RebalanceState {
        let standings = self.node_states.iter().map(|(node, state)| pb::NodeStateEntry {
            node: node.0,
            standing: node_state_to_proto(*state).into(),
        });
        let goal = self.target.iter().map(|(shard, nodes)| pb::TargetPlacement {
            shard: shard.0,
            nodes: nodes.iter().map(|node| node.0).collect(),
        });
        pb::RebalanceState {
            version: self.version,
            standings: standings.collect(),
            watchers: self
                .meta_learners
                .iter()
                .map(|(node, replica)| replica_to_proto((*node, *replica)))
                .collect(),
            goal: goal.collect(),
            reason: self.reason.clone(),
            forced: self.forced.clone(),
            moves: self
                .moves
                .iter()
                .map(|(shard, one)| move_to_proto(*shard, one, 0))
                .collect(),
            move_ids: self.last_move_id,
            ended: self
                .finished
                .iter()
                .map(|ended| move_to_proto(ended.shard, &ended.state, ended.finished_ms))
                .collect(),
            overrides: self.overrides.iter().map(ProtoCodec::to_proto).collect(),
            paused: self.paused,
            said: self.audit_log.iter().map(audit_entry_to_proto).collect(),
            cluster_version: self.cluster_version,
            sealed: self
                .fenced
                .iter()
                .map(|(shard, fence)| fence_to_proto(*shard, fence))
                .collect(),
        }
    }

    fn from_proto(proto: pb::RebalanceState) -> Result<RebalanceState, DecodeError> {
        let standings = proto
            .standings
            .iter()
            .map(|s| Ok((NodeId(s.node), node_state_from_proto(s.standing)?)));
        let goal = proto.goal.iter().map(|goal| {
            let nodes = goal.nodes.iter().map(|node| NodeId(*node)).collect();
            (ShardId(goal.shard), nodes)
        });
        let ended = proto.ended.into_iter().map(|one| {
            let finished_ms = one.ended_ms;
            let (shard, state) = move_from_proto(one)?;
            Ok(FinishedMove {
                shard,
                state,
                finished_ms,
            })
        });
        check_version("the cluster", proto.cluster_version, MAX_CLUSTER_VERSION)?;
        Ok(RebalanceState {
            version: proto.version,
            node_states: standings.collect::<Result<_, DecodeError>>()?,
            meta_learners: proto.watchers.into_iter().map(replica_from_proto).collect(),
            target: goal.collect(),
            reason: proto.reason,
            forced: proto.forced,
            moves: proto.moves.into_iter().map(move_from_proto).collect::<Result<_, _>>()?,
            last_move_id: proto.move_ids,
            finished: ended.collect::<Result<_, DecodeError>>()?,
            overrides: proto
                .overrides
                .into_iter()
                .map(Override::from_proto)
                .collect::<Result<_, _>>()?,
            paused: proto.paused,
            audit_log: proto.said.into_iter().map(audit_entry_from_proto).collect(),
            cluster_version: proto.cluster_version,
            fenced: proto
                .sealed
                .into_iter()
                .map(fence_from_proto)
                .collect::<Result<_, _>>()?,
        })
    }
}
