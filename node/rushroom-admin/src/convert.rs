//! Conversions between the admin API's protobuf messages and the `placement` types.

use placement::{Availability, ClusterMap, MapChange, ModeChange, NodeId, Plan, ShardHealth, ShardId, roster::Roster};
use proto::cluster::v1::{self as pb, change_request::Change as Pb, mode_change::Change as PbMode};
use raft_store::codec::{DecodeError, ProtoCodec as _};
use rushroom_rpc::roster::{decode_member, encode_member};
use std::collections::{BTreeMap, BTreeSet};

/// One node's view of the cluster.
#[derive(Clone, PartialEq, Debug, Default)]
pub struct ClusterOverview {
    /// The responding node.
    pub node: NodeId,
    /// The cluster map.
    pub map: ClusterMap,
    /// Nodes that its failure detector considers alive.
    pub alive: BTreeSet<NodeId>,
    /// The leader of each shard that can commit.
    pub leaders: BTreeMap<ShardId, NodeId>,
    /// Whether each shard can commit.
    pub health: BTreeMap<ShardId, ShardHealth>,
    /// Everything that holds the cluster.
    pub holds: Vec<pb::Hold>,
    /// Why each blocked move is waiting.
    pub blocked: BTreeMap<ShardId, String>,
    /// The meta shard's leader did not respond, so `map` may be stale.
    pub may_be_stale: bool,
    /// Problems of the nodes.
    pub warnings: Vec<String>,
    /// The roles and load of all nodes, including the stateless ones.
    pub roster: Roster,
    /// The state of continuous backup.
    pub backup: pb::BackupHealth,
}

pub(crate) fn encode_overview(overview: &ClusterOverview) -> pb::OverviewReply {
    let leaders = overview.leaders.iter().map(|(shard, node)| pb::Leader {
        shard: shard.0,
        node: node.0,
    });
    let blocked = overview.blocked.iter().map(|(shard, why)| pb::WaitingShard {
        shard: shard.0,
        why: why.clone(),
    });
    let health = overview.health.iter().map(|(shard, health)| pb::ShardHealth {
        shard: shard.0,
        availability: health.availability.as_str().to_owned(),
        offline: health.offline.iter().map(|node| node.0).collect(),
    });
    pb::OverviewReply {
        node: overview.node.0,
        map: Some(overview.map.to_proto()),
        alive: overview.alive.iter().map(|node| node.0).collect(),
        leaders: leaders.collect(),
        blocked: blocked.collect(),
        may_be_stale: overview.may_be_stale,
        warnings: overview.warnings.clone(),
        roster: overview.roster.members.values().map(encode_member).collect(),
        backup: Some(overview.backup.clone()),
        health: health.collect(),
        holds: overview.holds.clone(),
    }
}

pub fn decode_overview(proto: pb::OverviewReply) -> Result<ClusterOverview, DecodeError> {
    let map = ClusterMap::from_proto(proto.map.ok_or(DecodeError::Missing("overview.map"))?)?;
    let alive = proto.alive.into_iter().map(NodeId).collect();
    let leaders = proto.leaders.iter().map(|l| (ShardId(l.shard), NodeId(l.node)));
    let leaders = leaders.collect();
    let health = decode_health(&proto.health, &leaders);
    Ok(ClusterOverview {
        node: NodeId(proto.node),
        roster: Roster::new(&map, proto.roster.into_iter().map(decode_member)),
        map,
        alive,
        leaders,
        health,
        holds: proto.holds,
        blocked: proto.blocked.into_iter().map(|w| (ShardId(w.shard), w.why)).collect(),
        may_be_stale: proto.may_be_stale,
        warnings: proto.warnings,
        backup: proto.backup.unwrap_or_default(),
    })
}

fn decode_health(shards: &[pb::ShardHealth], leaders: &BTreeMap<ShardId, NodeId>) -> BTreeMap<ShardId, ShardHealth> {
    let decode = |proto: &pb::ShardHealth| {
        let shard = ShardId(proto.shard);
        let mut known = Availability::ALL.into_iter();
        let availability = known.find(|known| known.as_str() == proto.availability);
        let health = ShardHealth {
            // A later release may know further reasons why a shard cannot commit.
            availability: availability.unwrap_or(Availability::NoLeader),
            leader: leaders.get(&shard).copied(),
            offline: proto.offline.iter().copied().map(NodeId).collect(),
        };
        (shard, health)
    };
    shards.iter().map(decode).collect()
}

/// Encodes a change. Returns `None` for one that is only made internally, such as by the reconciler, a backup or a restore.
pub fn encode_change(change: &MapChange, owner: &str) -> Option<(Pb, String)> {
    let pb = match change {
        MapChange::Join(node) => Pb::Join(node.to_proto()),
        MapChange::Address(node) => Pb::Address(node.to_proto()),
        MapChange::Drain(node) => Pb::Drain(node.0),
        MapChange::Resume(node) => Pb::Resume(node.0),
        MapChange::Weight(node, weight) => Pb::Weight(pb::Weight {
            node: node.0,
            weight: *weight,
        }),
        MapChange::Decommission(node) => Pb::Decommission(node.0),
        MapChange::Move { shard, from, to, .. } => Pb::Move(pb::MoveReplica {
            shard: shard.0,
            from: from.0,
            to: to.0,
        }),
        MapChange::Override(o) => Pb::Override(o.to_proto()),
        MapChange::ClearOverride(shard, node) => Pb::ClearOverride(pb::ClearOverride {
            shard: shard.0,
            node: node.0,
        }),
        MapChange::Regions(Some(policy)) => Pb::SetRegions(policy.to_proto()),
        MapChange::Regions(None) => Pb::ClearRegions(pb::Empty {}),
        MapChange::RestoreRegions(layout) => Pb::RestoreRegions(layout.to_proto()),
        MapChange::Rebalance => Pb::Rebalance(pb::Empty {}),
        MapChange::Cancel(shard) => Pb::Cancel(pb::Cancel {
            shard: shard.map(|shard| shard.0),
        }),
        MapChange::PauseRebalance => Pb::Pause(pb::Empty {}),
        MapChange::ResumeRebalance => Pb::ResumeRebalance(pb::Empty {}),
        MapChange::Upgrade(to) => Pb::Upgrade(*to),
        MapChange::Restart(node) => Pb::Restart(node.0),
        MapChange::Mode(change) => Pb::Mode(pb::ModeChange {
            change: Some(encode_mode_change(change)?),
        }),
        MapChange::MarkLost(_)
        | MapChange::FinishDecommission { .. }
        | MapChange::Abandon(_)
        | MapChange::Rejoin { .. }
        | MapChange::LeadershipTransferred { .. }
        | MapChange::Backup
        | MapChange::StopWaiting { .. }
        | MapChange::BeginRecovery { .. }
        | MapChange::FinishRecovery(_) => {
            return None;
        }
    };
    Some((pb, owner.to_owned()))
}

pub(crate) fn decode_change(proto: Pb, who: &str) -> Result<MapChange, DecodeError> {
    Ok(match proto {
        Pb::Join(node) => MapChange::Join(placement::Node::from_proto(node)?),
        Pb::Address(node) => MapChange::Address(placement::Node::from_proto(node)?),
        Pb::Drain(node) => MapChange::Drain(NodeId(node)),
        Pb::Resume(node) => MapChange::Resume(NodeId(node)),
        Pb::Weight(w) => MapChange::Weight(NodeId(w.node), w.weight),
        Pb::Decommission(node) => MapChange::Decommission(NodeId(node)),
        Pb::Move(m) => MapChange::Move {
            shard: ShardId(m.shard),
            from: NodeId(m.from),
            to: NodeId(m.to),
            owner: who.to_owned(),
        },
        // The owner is the authenticated caller. The owner field in the request is not trusted.
        Pb::Override(o) => MapChange::Override(placement::Override {
            owner: who.to_owned(),
            ..placement::Override::from_proto(o)?
        }),
        Pb::ClearOverride(l) => MapChange::ClearOverride(ShardId(l.shard), NodeId(l.node)),
        Pb::SetRegions(policy) => MapChange::Regions(Some(placement::RegionPolicy::from_proto(policy)?)),
        Pb::ClearRegions(_) => MapChange::Regions(None),
        Pb::RestoreRegions(layout) => MapChange::RestoreRegions(placement::RegionLayout::from_proto(layout)?),
        Pb::Rebalance(_) => MapChange::Rebalance,
        Pb::Cancel(c) => MapChange::Cancel(c.shard.map(ShardId)),
        Pb::Pause(_) => MapChange::PauseRebalance,
        Pb::ResumeRebalance(_) => MapChange::ResumeRebalance,
        Pb::Upgrade(to) => MapChange::Upgrade(to),
        Pb::Restart(node) => MapChange::Restart(NodeId(node)),
        Pb::Mode(mode) => MapChange::Mode(decode_mode_change(mode.change.ok_or(DecodeError::Missing("mode"))?)),
    })
}

fn encode_mode_change(change: &ModeChange) -> Option<PbMode> {
    Some(match change.clone() {
        ModeChange::Checked(_) | ModeChange::BeginMigration | ModeChange::FinishMigration => return None,
        ModeChange::StartFresh => PbMode::StartFresh(pb::Empty {}),
        ModeChange::BeginRestore(url) => PbMode::BeginRestore(url),
        ModeChange::FinishRestore => PbMode::FinishRestore(pb::Empty {}),
        ModeChange::BeginDrill {
            source_url,
            owns_stores,
        } => PbMode::BeginDrill(pb::BeginDrill {
            source_url,
            owns_stores,
        }),
        ModeChange::Promote => PbMode::Promote(pb::Empty {}),
        ModeChange::Pause => PbMode::Pause(pb::Empty {}),
        ModeChange::Resume => PbMode::Resume(pb::Empty {}),
    })
}

fn decode_mode_change(proto: PbMode) -> ModeChange {
    match proto {
        PbMode::StartFresh(_) => ModeChange::StartFresh,
        PbMode::BeginRestore(url) => ModeChange::BeginRestore(url),
        PbMode::FinishRestore(_) => ModeChange::FinishRestore,
        PbMode::BeginDrill(drill) => ModeChange::BeginDrill {
            source_url: drill.source_url,
            owns_stores: drill.owns_stores,
        },
        PbMode::Promote(_) => ModeChange::Promote,
        PbMode::Pause(_) => ModeChange::Pause,
        PbMode::Resume(_) => ModeChange::Resume,
    }
}

pub(crate) fn encode_record(record: archive::Record) -> pb::ArchiveRecord {
    pb::ArchiveRecord {
        list: record.list,
        at_ms: record.at_ms,
        id: record.id,
        order: record.order,
        body: record.body,
    }
}

pub(crate) fn decode_record(record: pb::ArchiveRecord) -> archive::Record {
    archive::Record {
        list: record.list,
        at_ms: record.at_ms,
        id: record.id,
        order: record.order,
        body: record.body,
    }
}

pub(crate) fn encode_plan(plan: &Plan) -> pb::ChangeReply {
    let moves = plan.moves.iter().map(|m| pb::PlannedMove {
        shard: m.shard.0,
        from: m.from.map(|node| node.0),
        to: m.to.map(|node| node.0),
        reason: m.reason.clone(),
    });
    let leaders = plan.leaders.iter().map(|(shard, from, to)| pb::NewLeader {
        shard: shard.0,
        from: from.map(|node| node.0),
        to: to.map(|node| node.0),
    });
    pb::ChangeReply {
        refused: None,
        base: plan.base,
        map: Some(plan.map.to_proto()),
        moves: moves.collect(),
        leaders: leaders.collect(),
        warnings: plan.warnings.clone(),
        handover: None,
    }
}
