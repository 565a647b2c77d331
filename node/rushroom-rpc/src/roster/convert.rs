//! Conversions between the roster's types and their protobuf messages.

use super::Leaders;
use super::table::Report;
use placement::roster::{Load, Member, Roles};
use placement::{NodeId, ShardId};
use proto::cluster::v1 as pb;

pub fn encode_member(member: &Member) -> pb::Member {
    let load = |Load { used, capacity }| Some(pb::Load { used, capacity });
    pb::Member {
        id: member.id.0,
        shard: member.roles.shard,
        edge: member.roles.edge,
        sfu: member.roles.sfu,
        zone: member.zone.clone(),
        region: member.region.clone(),
        grpc: member.grpc.clone(),
        http: member.http.clone(),
        trunk: member.trunk.clone(),
        draining: member.draining,
        sockets: load(member.sockets),
        viewers: load(member.viewers),
        publishers: load(member.publishers),
        round_trips_ms: member.round_trips.iter().map(|(node, ms)| (node.0, *ms)).collect(),
    }
}

pub fn decode_member(member: pb::Member) -> Member {
    let load = |load: Option<pb::Load>| {
        let pb::Load { used, capacity } = load.unwrap_or_default();
        Load { used, capacity }
    };
    Member {
        id: NodeId(member.id),
        roles: Roles {
            shard: member.shard,
            edge: member.edge,
            sfu: member.sfu,
        },
        zone: member.zone,
        region: member.region,
        grpc: member.grpc,
        http: member.http,
        trunk: member.trunk,
        draining: member.draining,
        sockets: load(member.sockets),
        viewers: load(member.viewers),
        publishers: load(member.publishers),
        round_trips: member
            .round_trips_ms
            .iter()
            .map(|(node, ms)| (NodeId(*node), *ms))
            .collect(),
    }
}

pub(super) fn encode_report(report: &Report) -> pb::MemberReport {
    pb::MemberReport {
        member: Some(encode_member(&report.member)),
        instance: report.instance,
        sequence: report.sequence,
        admitted: report.is_admitted,
        left: report.has_left,
        max_cluster_version: report.max_cluster_version,
    }
}

pub(super) fn decode_report(report: pb::MemberReport) -> Report {
    Report {
        member: decode_member(report.member.unwrap_or_default()),
        instance: report.instance,
        sequence: report.sequence,
        is_admitted: report.admitted,
        has_left: report.left,
        max_cluster_version: report.max_cluster_version,
    }
}

pub(super) fn encode_leaders(leaders: &Leaders) -> pb::ShardLeaders {
    let shards = leaders.iter().map(|(shard, (term, leader))| pb::ShardLeader {
        shard: shard.0,
        term: *term,
        leader: leader.map(|node| node.0),
    });
    pb::ShardLeaders {
        shards: shards.collect(),
    }
}

pub(super) fn decode_leaders(leaders: pb::ShardLeaders) -> Leaders {
    let entry = |one: pb::ShardLeader| (ShardId(one.shard), (one.term, one.leader.map(NodeId)));
    leaders.shards.into_iter().map(entry).collect()
}
