//! JSON form of admin responses, shared by `rushroom admin --json` and `/api/v1/admin/*`.

use super::convert::ClusterOverview;
use crate::storage::backup::ClusterId;
use placement::roster::{Load, Member, Roster};
use placement::{ClusterMap, LeaderRegions, PlacementExplanation, ReplicaMove, ShardId};
use proto::cluster::v1 as pb;
use serde_json::{Value, json};

fn move_json(shard: ShardId, one: &ReplicaMove) -> Value {
    json!({
        "shard": shard.0, "id": one.id,
        "from": one.from.map(|end| end.0.0), "from_replica": one.from.map(|end| end.1.0),
        "to": one.to.map(|end| end.0.0), "to_replica": one.to.map(|end| end.1.0),
        "step": one.step.as_str(), "back": one.rolling_back, "reason": one.reason, "forced": one.forced,
        "began_ms": one.started_ms,
    })
}

/// The cluster overview: nodes, shards, moves, overrides and audit log.
pub(crate) fn overview(overview: &ClusterOverview) -> Value {
    let map = &overview.map;
    let nodes = map.nodes.values().map(|node| {
        let leads = overview
            .leaders
            .iter()
            .filter(|(shard, leader)| **leader == node.id && **shard != ShardId::META);
        json!({
            "id": node.id.0, "zone": node.zone, "region": node.region, "weight": node.weight, "http": node.http,
            "grpc": node.grpc, "standing": map.node_state(node.id).as_str(), "alive": overview.alive.contains(&node.id),
            "replicas": replica_count(map, node.id), "leads": leads.count(), "moves": map.rebalance.moves_of(node.id),
            "keeps_map": map.replica_on(ShardId::META, node.id).is_some(),
            "round_trips": overview.roster.get(node.id).map_or_else(|| json!({}), round_trips),
        })
    });
    let shards = map.placement.iter().map(|(shard, placement)| {
        json!({
            "id": shard.0, "leader": overview.leaders.get(shard).map(|node| node.0),
            "home_region": map.home_region(*shard),
            "replicas": placement.replicas.iter().map(|replica| replica.0.0).collect::<Vec<_>>(),
            "replica_ids": placement.replicas.iter().map(|replica| replica.1.0).collect::<Vec<_>>(),
            "goal": map.rebalance.target.get(shard).map(|nodes| nodes.iter().map(|node| node.0).collect::<Vec<_>>()),
        })
    });
    let moves = map.rebalance.moves.iter().map(|(shard, one)| {
        let mut value = move_json(*shard, one);
        value["waits"] = json!(overview.blocked.get(shard));
        value
    });
    json!({
        "node": overview.node.0, "epoch": map.epoch, "version": map.rebalance.version, "paused": map.rebalance.paused,
        "may_be_old": overview.may_be_stale, "warnings": overview.warnings,
        "nodes": nodes.collect::<Vec<_>>(), "shards": shards.collect::<Vec<_>>(), "moves": moves.collect::<Vec<_>>(),
        "roster": roster(&overview.roster), "backup": backup_health(&overview.backup),
        "sealed": fenced_shards(map), "region_policy": region_policy(map),
        "waits": overview.blocked.iter().map(|(s, why)| json!({"shard": s.0, "why": why})).collect::<Vec<_>>(),
        "overrides": overrides(&map.rebalance.overrides), "history": history(map), "audit": audit(map),
    })
}

/// The region policy, or `null`.
pub(crate) fn region_policy(map: &ClusterMap) -> Value {
    let Some(policy) = &map.region_policy else {
        return Value::Null;
    };
    let (leader_region, markets) = match &policy.leaders {
        LeaderRegions::One(region) => (Some(region), Vec::new()),
        LeaderRegions::Markets(_) => (None, policy.home_regions()),
    };
    json!({"leader_region": leader_region, "markets": markets, "survive": policy.survival.as_str()})
}

/// A member's typical round trip to each shard node outside its LAN, in milliseconds.
fn round_trips(member: &Member) -> Value {
    let by_node = member
        .round_trips
        .iter()
        .map(|(node, ms)| (node.0.to_string(), json!(ms)));
    Value::Object(by_node.collect())
}

fn backup_health(backup: &pb::BackupHealth) -> Value {
    json!({
        "enabled": backup.enabled, "encrypted": backup.encrypted,
        "cluster": (backup.cluster_id != 0).then(|| ClusterId(backup.cluster_id).to_string()),
        "restorable_from_ms": backup.restorable_from_ms, "restorable_until_ms": backup.restorable_until_ms,
        "age_ms": backup.age_ms, "stale": backup.stale, "error": backup.error,
    })
}

/// All nodes with their roles and load. A load is `null` if the node lacks the role or has not reported.
pub(crate) fn roster(roster: &Roster) -> Vec<Value> {
    let load = |load: Load| (load.capacity > 0).then(|| json!({"used": load.used, "capacity": load.capacity}));
    let one = |member: &Member| {
        json!({
            "id": member.id.0, "roles": member.roles.names().collect::<Vec<_>>(), "zone": member.zone,
            "region": member.region, "http": member.http, "grpc": member.grpc, "draining": member.draining,
            "sockets": load(member.sockets), "viewers": load(member.viewers), "publishers": load(member.publishers),
            "round_trips": round_trips(member),
        })
    };
    roster.members.values().map(one).collect()
}

/// Shards that are fenced for a restore or unsafe recovery. No node may open them.
fn fenced_shards(map: &ClusterMap) -> Vec<Value> {
    let one = |(shard, fence): (&ShardId, &placement::RecoveryFence)| {
        json!({
            "shard": shard.0, "node": fence.node.0, "from": fence.source.as_str(), "why": fence.reason, "since_ms": fence.since_ms,
        })
    };
    map.rebalance.fenced.iter().map(one).collect()
}

fn replica_count(map: &ClusterMap, node: placement::NodeId) -> usize {
    map.shards_on(node).filter(|seat| seat.0 != ShardId::META).count()
}

fn overrides(list: &[placement::Override]) -> Vec<Value> {
    let one = |o: &placement::Override| {
        json!({
            "shard": o.shard.0, "wish": o.constraint.as_str(), "node": o.constraint.node().0, "owner": o.owner, "until_ms": o.until_ms,
        })
    };
    list.iter().map(one).collect()
}

/// Finished moves, oldest first.
pub(crate) fn history(map: &ClusterMap) -> Vec<Value> {
    let one = |ended: &placement::FinishedMove| {
        let mut value = move_json(ended.shard, &ended.state);
        value["ended_ms"] = json!(ended.finished_ms);
        value
    };
    map.rebalance.finished.iter().map(one).collect()
}

/// The audit log, oldest first.
pub(crate) fn audit(map: &ClusterMap) -> Vec<Value> {
    let one = |entry: &placement::AuditEntry| json!({"at_ms": entry.at_ms, "who": entry.actor, "what": entry.description, "why": entry.force_reason, "version": entry.version});
    map.rebalance.audit_log.iter().map(one).collect()
}

/// The result of a cluster change or its dry run.
pub(crate) fn change(reply: &pb::ChangeReply, dry_run: bool) -> Value {
    if let Some(refused) = &reply.refused {
        return self::refusal_json(refused);
    }
    let moves = reply
        .moves
        .iter()
        .map(|m| json!({"shard": m.shard, "from": m.from, "to": m.to, "reason": m.reason}));
    let leaders = reply
        .leaders
        .iter()
        .map(|l| json!({"shard": l.shard, "from": l.from, "to": l.to}));
    json!({
        "version": reply.base, "stored": !dry_run, "moves": moves.collect::<Vec<_>>(),
        "leaders": leaders.collect::<Vec<_>>(), "warnings": reply.warnings,
    })
}

/// A rejected request, with its error code and reason.
pub(crate) fn refusal_json(refusal_json: &pb::Rejection) -> Value {
    json!({"refused": {"code": refusal_json.code, "why": refusal_json.why, "may_be_forced": refusal_json.may_be_forced}})
}

/// A rejection that cannot be forced.
pub(crate) fn refusal(code: &str, why: String) -> Value {
    refusal_json(&pb::Rejection {
        code: code.to_owned(),
        why,
        may_be_forced: false,
    })
}

/// Converts an error message of the form `[code] reason`. Returns `None` for any other text.
pub(crate) fn parse_refusal(text: &str) -> Option<Value> {
    let (code, why) = text.strip_prefix('[')?.split_once("] ")?;
    Some(refusal(code, why.to_owned()))
}

/// The explanation of a shard's placement.
pub(crate) fn explanation(explanation: &PlacementExplanation) -> Value {
    let candidates = explanation.candidates.iter().map(|c| {
        json!({
            "node": c.node.0, "zone": c.zone, "standing": c.state.as_str(), "weight": c.weight, "score": c.score,
            "rank": c.rank, "held": c.replica_count, "bound": c.load_bound, "has": c.has_replica, "wanted": c.in_target,
            "region": c.region,
        })
    });
    json!({
        "shard": explanation.shard.0, "candidates": candidates.collect::<Vec<_>>(),
        "overrides": overrides(&explanation.overrides), "void": explanation.notes,
        "home_region": explanation.home_region,
        "goal": explanation.target.as_ref().map(|nodes| nodes.iter().map(|node| node.0).collect::<Vec<_>>()),
    })
}

/// The cluster version and each node's build.
pub(crate) fn versions(reply: &proto::cluster::v1::VersionsReply) -> Value {
    let nodes = reply
        .nodes
        .iter()
        .map(|n| json!({"id": n.node, "answers": n.answers, "build": n.build, "knows_up_to": n.newest}));
    json!({"cluster_version": reply.cluster_version, "nodes": nodes.collect::<Vec<_>>()})
}

/// The header of a shard backup.
pub(crate) fn backup_header(head: &pb::BackupHeader) -> Value {
    json!({
        "shard": head.shard, "index": head.index, "top": head.top, "auctions": head.auctions, "events": head.events,
        "digest": hex::encode(&head.digest), "bytes": head.size, "shards": head.shards,
    })
}

/// The result of a restore or unsafe recovery.
pub(crate) fn restored(shard: ShardId, node: placement::NodeId, new: &raft_store::RecoveryOutcome) -> Value {
    let mut value = json!({
        "shard": shard.0, "node": node.0, "replica": new.replica.0, "index": new.index, "auctions": new.auctions,
        "epoch": new.epoch,
    });
    if !new.lost.is_empty() {
        value["lost"] = lost(&new.lost);
    }
    value
}

/// Finalized auctions with unreadable records: what each known id is missing, and the number of unknown ids.
pub(crate) fn lost(lost: &raft_store::LostAuctions) -> Value {
    let named = lost.auctions.iter();
    let named: serde_json::Map<String, Value> = named.map(|(id, what)| (id.to_string(), json!(what))).collect();
    json!({"auctions": named, "unnamed": lost.unnamed})
}
