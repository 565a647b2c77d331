//! Builds the cluster overview: nodes, shards, moves, overrides and the audit log.

use super::node_ids;
use crate::convert::ClusterOverview;
use placement::roster::{Load, Member, Roster};
use placement::{
    Availability, ClusterMap, Constraint, LeaderRegions, NodeState, ReplicaMove, ShardHealth, ShardId, Survival,
};
use proto::cluster::v1 as pb;
use router::ports::admin_api as api;
use rushroom_storage::backup::ClusterId;
use std::collections::BTreeMap;

pub fn overview(overview: &ClusterOverview) -> api::ClusterOverview {
    let (map, rebalance) = (&overview.map, &overview.map.rebalance);
    let shards = map.placement.keys().map(|shard| shard_placement(overview, *shard));
    let moves = rebalance.moves.iter().map(|(shard, one)| api::ActiveMove {
        details: replica_move(*shard, one),
        blocked_by: overview.blocked.get(shard).cloned(),
    });
    let fenced = rebalance.fenced.iter().map(|(shard, fence)| api::RecoveryFence {
        shard: shard.0,
        node: fence.node.0,
        source: fence.source.as_str().to_owned(),
        reason: fence.reason.clone(),
        since_ms: fence.since_ms,
    });
    let blocked = overview.blocked.iter().map(|(shard, reason)| api::BlockedShard {
        shard: shard.0,
        reason: reason.clone(),
    });
    let audit = rebalance.audit_log.iter().map(|entry| api::MapAuditEntry {
        at_ms: entry.at_ms,
        actor: entry.actor.clone(),
        description: entry.description.clone(),
        force_reason: entry.force_reason.clone(),
        version: entry.version,
    });
    api::ClusterOverview {
        node: overview.node.0,
        epoch: map.epoch,
        version: rebalance.version,
        paused: rebalance.paused,
        may_be_stale: overview.may_be_stale,
        warnings: overview.warnings.clone(),
        holds: overview.holds.iter().map(hold).collect(),
        nodes: map.nodes.values().map(|node| map_node(overview, node)).collect(),
        shards: shards.collect(),
        moves: moves.collect(),
        roster: roster(&overview.roster),
        backup: backup_health(&overview.backup),
        run_state: api::RunState {
            mode: map.run_state.mode.as_str().to_owned(),
            paused: map.run_state.is_paused,
        },
        fenced: fenced.collect(),
        region_policy: region_policy(map),
        blocked: blocked.collect(),
        overrides: rebalance.overrides.iter().map(placement_override).collect(),
        history: history(map),
        audit: audit.collect(),
    }
}

fn shard_placement(overview: &ClusterOverview, shard: ShardId) -> api::ShardPlacement {
    let map = &overview.map;
    let health = overview.health.get(&shard);
    let availability = health.map_or(Availability::NoLeader, |health| health.availability);
    api::ShardPlacement {
        id: shard.0,
        leader: health.and_then(|health| health.leader).map(|node| node.0),
        can_commit: health.is_some_and(ShardHealth::can_commit),
        availability: availability.as_str().to_owned(),
        offline: health.map(|health| node_ids(&health.offline)).unwrap_or_default(),
        home_region: map.home_region(shard).map(str::to_owned),
        replicas: map.replicas_of(shard).iter().map(|(node, _)| node.0).collect(),
        replica_ids: map.replicas_of(shard).iter().map(|(_, replica)| replica.0).collect(),
        target: map.rebalance.target.get(&shard).map(Vec::as_slice).map(node_ids),
    }
}

fn hold(hold: &pb::Hold) -> api::ClusterHold {
    api::ClusterHold {
        kind: hold.kind.clone(),
        message: hold.message.clone(),
        exit: hold.exit.clone(),
    }
}

fn map_node(overview: &ClusterOverview, node: &placement::Node) -> api::MapNode {
    let map = &overview.map;
    let replicas = map.shards_on(node.id).filter(|(shard, _)| *shard != ShardId::META);
    let leaders = overview.leaders.iter();
    let leads = leaders.filter(|(shard, leader)| **leader == node.id && **shard != ShardId::META);
    let has_meta_replica = map.replica_on(ShardId::META, node.id).is_some();
    api::MapNode {
        id: node.id.0,
        zone: node.zone.clone(),
        region: node.region.clone(),
        weight: node.weight,
        http: node.http.clone(),
        grpc: node.grpc.clone(),
        state: node_state(map.node_state(node.id)),
        decommissioning: map.node_state(node.id) == NodeState::Decommissioning,
        successor: map.rebalance.successors.get(&node.id).map(|successor| successor.0),
        alive: overview.alive.contains(&node.id),
        replicas: replicas.count() as u64,
        leads: leads.count() as u64,
        moves: map.rebalance.moves_of(node.id) as u64,
        has_meta_replica,
        keeps_map: has_meta_replica,
        round_trips: overview.roster.get(node.id).map(round_trips).unwrap_or_default(),
    }
}

pub(super) fn node_state(state: NodeState) -> api::NodeState {
    match state {
        NodeState::Active => api::NodeState::Active,
        // Released clients fail to decode any further value.
        NodeState::Draining | NodeState::Decommissioning => api::NodeState::Draining,
        NodeState::Lost => api::NodeState::Lost,
        NodeState::Decommissioned => api::NodeState::Decommissioned,
    }
}

fn replica_move(shard: ShardId, one: &ReplicaMove) -> api::ReplicaMove {
    api::ReplicaMove {
        shard: shard.0,
        id: one.id,
        from: one.from.map(|(node, _)| node.0),
        from_replica: one.from.map(|(_, replica)| replica.0),
        to: one.to.map(|(node, _)| node.0),
        to_replica: one.to.map(|(_, replica)| replica.0),
        step: one.step.as_str().to_owned(),
        rolling_back: one.rolling_back,
        reason: one.reason.clone(),
        forced: one.forced.clone(),
        started_ms: one.started_ms,
    }
}

/// Finished moves, oldest first.
pub fn history(map: &ClusterMap) -> Vec<api::FinishedMove> {
    let finished = map.rebalance.finished.iter().map(|one| api::FinishedMove {
        details: replica_move(one.shard, &one.state),
        finished_ms: one.finished_ms,
    });
    finished.collect()
}

pub(super) fn placement_override(one: &placement::Override) -> api::PlacementOverride {
    let constraint = match one.constraint {
        Constraint::Pin(_) => api::PlacementConstraint::Pin,
        Constraint::Exclude(_) => api::PlacementConstraint::Exclude,
        Constraint::PreferLeader(_) => api::PlacementConstraint::PreferLeader,
    };
    api::PlacementOverride {
        shard: one.shard.0,
        constraint,
        wish: constraint,
        node: one.constraint.node().0,
        owner: one.owner.clone(),
        until_ms: one.until_ms,
    }
}

pub(crate) fn region_policy(map: &ClusterMap) -> Option<api::RegionPolicy> {
    let policy = map.region_policy.as_ref()?;
    let (leader_region, markets) = match &policy.leaders {
        LeaderRegions::One(region) => (Some(region.clone()), Vec::new()),
        LeaderRegions::Markets(_) => (None, policy.home_regions()),
    };
    Some(api::RegionPolicy {
        leader_region,
        markets: markets.into_iter().map(str::to_owned).collect(),
        survive: match policy.survival {
            Survival::Zone => api::SurvivalGoal::Zone,
            Survival::Region => api::SurvivalGoal::Region,
        },
    })
}

/// All nodes with their roles and load.
pub(crate) fn roster(roster: &Roster) -> Vec<api::RosterEntry> {
    let load = |Load { used, capacity }: Load| (capacity > 0).then_some(api::NodeLoad { used, capacity });
    let entry = |member: &Member| api::RosterEntry {
        id: member.id.0,
        roles: member.roles.names().map(str::to_owned).collect(),
        zone: member.zone.clone(),
        region: member.region.clone(),
        http: member.http.clone(),
        grpc: member.grpc.clone(),
        draining: member.draining,
        sockets: load(member.sockets),
        viewers: load(member.viewers),
        publishers: load(member.publishers),
        round_trips: round_trips(member),
    };
    roster.members.values().map(entry).collect()
}

fn round_trips(member: &Member) -> BTreeMap<String, u32> {
    let by_node = member.round_trips.iter();
    by_node.map(|(node, ms)| (node.0.to_string(), *ms)).collect()
}

fn backup_health(backup: &pb::BackupHealth) -> api::BackupHealth {
    api::BackupHealth {
        enabled: backup.enabled,
        encrypted: backup.encrypted,
        cluster: (backup.cluster_id != 0).then(|| ClusterId(backup.cluster_id).to_string()),
        restorable_from_ms: backup.restorable_from_ms,
        restorable_until_ms: backup.restorable_until_ms,
        age_ms: backup.age_ms,
        stale: backup.stale,
        origin: backup.origin.clone(),
        error: backup.error.clone(),
    }
}
