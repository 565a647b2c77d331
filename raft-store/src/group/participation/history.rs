//! Client and server of `CheckHistory`, which a replica calls before its log is overwritten or deleted.
//!
//! The server compares the caller's last committed entry with its `state::term_jumps`. It also counts a loss for the
//! alert, because the caller stops before its metrics are scraped.

use crate::{
    codec::raft_proto,
    group::Group,
    metrics,
    storage::log_store::divergence::{LogDiverged, mutant_overwrites},
    transport::peers::{PeerConnections, TrafficClass},
    types::LogId,
};
use futures_util::{StreamExt as _, stream::FuturesUnordered};
use openraft::async_runtime::watch::WatchReceiver;
use placement::{NodeId, ReplicaId, ShardId};
use proto::raft::v1::{self as pb, raft_client::RaftClient};
use tonic::Status;

/// What has become of a committed entry.
pub(crate) enum HistoryVerdict {
    /// No override has given it up.
    Kept,
    Lost(LogDiverged),
    /// No replica that can tell has responded.
    Unknown,
}

/// Returns the first verdict of any of `replicas` on the entry `committed`.
pub(crate) async fn check(
    peers: &PeerConnections,
    shard: ShardId,
    replicas: &[(NodeId, ReplicaId)],
    committed: LogId,
) -> HistoryVerdict {
    let mut calls = FuturesUnordered::new();
    for &(node, replica) in replicas {
        let request = pb::HistoryRequest {
            group: shard.0,
            to: replica.0,
            committed: Some(raft_proto::log_id_to(&committed)),
        };
        calls.push(call(peers, node, request));
    }
    while let Some(reply) = calls.next().await {
        match reply.map(|reply| reply.lost_from) {
            Ok(Some(index)) if !mutant_overwrites() => {
                let committed = committed.index;
                return HistoryVerdict::Lost(LogDiverged { index, committed });
            }
            Ok(_) => return HistoryVerdict::Kept,
            Err(status) => tracing::debug!(shard = shard.0, %status, "a peer cannot check this replica's history"),
        }
    }
    HistoryVerdict::Unknown
}

async fn call(peers: &PeerConnections, node: NodeId, request: pb::HistoryRequest) -> Result<pb::HistoryReply, Status> {
    if peers.is_lost(node) {
        return Err(Status::unavailable("the node is down"));
    }
    let channel = peers.channel(node, TrafficClass::Control);
    let mut client = RaftClient::new(channel.map_err(|error| Status::unavailable(error.to_string()))?);
    let timeout = peers.options().rpc_timeout + peers.loss_allowance(node);
    let reply = tokio::time::timeout(timeout, client.check_history(request)).await;
    Ok(reply
        .map_err(|_| Status::deadline_exceeded("no response"))??
        .into_inner())
}

/// Responds for the local replica `group`.
pub(crate) async fn serve(group: &Group, request: pb::HistoryRequest) -> Result<pb::HistoryReply, Status> {
    let committed = raft_proto::log_id_from(request.committed.unwrap_or_default());
    let committed = committed.map_err(|error| Status::invalid_argument(error.to_string()))?;
    let applied = group.raft.data_metrics().borrow_watched().last_applied;
    if group.is_stalled() {
        return Err(Status::unavailable("this replica does not apply its log"));
    }
    // A lagging replica may not have reached the jump. A leader is behind the caller only after a restore.
    if applied < Some(committed) && group.shared_read_index().await.is_err() {
        return Err(Status::unavailable("this replica is behind the caller"));
    }
    let state = group.replica.state.read();
    let lost_from = state.term_jumps.iter().find_map(|jump| jump.skips(committed));
    if lost_from.is_some() {
        metrics::diverged_replica();
    }
    Ok(pb::HistoryReply { lost_from })
}
