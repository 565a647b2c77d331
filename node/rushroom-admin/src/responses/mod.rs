//! Builds the admin API's responses, for `rushroom admin --json` and `/api/v1/admin/*`.

mod overview;

pub use overview::{history, overview};
pub(crate) use overview::{region_policy, roster};

use placement::{NodeId, PlacementExplanation, ShardId};
use proto::cluster::v1 as pb;
use router::ports::admin_api as api;

pub(crate) fn node_ids(nodes: &[NodeId]) -> Vec<u64> {
    nodes.iter().map(|node| node.0).collect()
}

/// The plan of an accepted change or of its dry run.
pub fn change(reply: &pb::ChangeReply, dry_run: bool) -> api::ChangePlan {
    let moves = reply.moves.iter().map(|one| api::PlannedMove {
        shard: one.shard,
        from: one.from,
        to: one.to,
        reason: one.reason.clone(),
    });
    let leaders = reply.leaders.iter().map(|one| api::PlannedLeader {
        shard: one.shard,
        from: one.from,
        to: one.to,
    });
    api::ChangePlan {
        version: reply.base,
        committed: !dry_run,
        moves: moves.collect(),
        leaders: leaders.collect(),
        warnings: reply.warnings.clone(),
        handover: reply.handover.as_ref().map(|data| api::PlannedHandover {
            item_media: data.item_media,
            recordings: data.recordings,
            file_bytes: data.file_bytes,
            chat_records: data.chat_records,
            incomplete: data.incomplete.clone(),
        }),
    }
}

/// The explanation of a shard's placement.
pub fn explanation(explanation: &PlacementExplanation) -> api::PlacementExplanation {
    let candidates = explanation.candidates.iter().map(|one| api::PlacementCandidate {
        node: one.node.0,
        zone: one.zone.clone(),
        region: one.region.clone(),
        state: overview::node_state(one.state),
        weight: one.weight,
        score: one.score,
        rank: one.rank.map(|rank| rank as u64),
        replica_count: one.replica_count,
        load_bound: one.load_bound,
        has_replica: one.has_replica,
        in_target: one.in_target,
    });
    api::PlacementExplanation {
        shard: explanation.shard.0,
        candidates: candidates.collect(),
        overrides: explanation.overrides.iter().map(overview::placement_override).collect(),
        notes: explanation.notes.clone(),
        void: explanation.notes.clone(),
        home_region: explanation.home_region.clone(),
        target: explanation.target.as_deref().map(node_ids),
    }
}

/// The cluster version and each node's build.
pub fn versions(reply: &pb::VersionsReply) -> api::ClusterVersions {
    let nodes = reply.nodes.iter().map(|one| api::NodeVersion {
        id: one.node,
        reachable: one.reachable,
        build: one.build.clone(),
        max_cluster_version: one.max_cluster_version,
    });
    api::ClusterVersions {
        cluster_version: reply.cluster_version,
        nodes: nodes.collect(),
    }
}

/// A node's clock, if it is a shard node.
pub(super) fn clock(status: &pb::StatusReply) -> Option<api::ClockStatus> {
    let clock = status.clock.clone()?;
    let rates = clock.rates_ppm.into_iter();
    Some(api::ClockStatus {
        node: status.node,
        wall_ms: clock.wall_ms,
        wall_error_ms: clock.wall_error_ms,
        wall_offset_ms: clock.wall_offset_ms,
        sources: clock.sources,
        rates_ppm: rates.map(|(node, ppm)| (node.to_string(), ppm)).collect(),
        health_problems: clock.health_problems.into_iter().collect(),
        faulty_peers: clock.faulty_peers,
    })
}

/// The streams that a node carries.
pub(super) fn streams(status: &pb::StatusReply) -> Vec<api::StreamStatus> {
    let stream = |stream: &pb::Stream| api::StreamStatus {
        auction: stream.auction.clone(),
        node: status.node,
        viewers: stream.viewers,
        origin: stream.origin,
    };
    status.streams.iter().map(stream).collect()
}

pub fn backup_metadata(head: &pb::BackupHeader) -> api::BackupMetadata {
    api::BackupMetadata {
        shard: head.shard,
        index: head.index,
        shard_time: head.top,
        auctions: head.auctions,
        events: head.events,
        digest: hex::encode(&head.digest),
        bytes: head.size,
        shards: head.shards,
    }
}

/// The result of a restore or unsafe recovery.
pub(super) fn recovered(shard: ShardId, node: NodeId, outcome: &raft_store::RecoveryOutcome) -> api::RecoveryOutcome {
    api::RecoveryOutcome {
        shard: shard.0,
        node: node.0,
        replica: outcome.replica.0,
        index: outcome.index,
        auctions: outcome.auctions,
        epoch: outcome.epoch,
        lost: (!outcome.lost.is_empty()).then(|| lost(&outcome.lost)),
    }
}

/// Finalized auctions with unreadable records.
pub(super) fn lost(lost: &raft_store::LostAuctions) -> api::LostAuctions {
    let named = lost.auctions.iter().map(|(id, what)| (id.to_string(), what.clone()));
    api::LostAuctions {
        auctions: named.collect(),
        unnamed: lost.unnamed,
        keys: lost.keys.clone(),
    }
}

/// The result of a request to stop waiting that was not rejected.
pub fn stop_waiting(reply: pb::StopWaitingReply, is_forced: bool) -> api::StopWaitingResult {
    let replicas = reply.replicas.into_iter().map(|replica| api::WaitingReplica {
        shard: replica.shard,
        node: replica.node,
        missing: replica.missing,
        waited_ms: replica.waited_ms,
    });
    api::StopWaitingResult {
        replicas: replicas.collect(),
        unreachable: reply.unreachable,
        done: is_forced,
    }
}
