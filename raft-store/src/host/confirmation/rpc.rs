//! Client and server of `GetPositions` and `ReportDataLoss`.

use super::evidence::{NodeResponse, Position};
use crate::{
    codec::{DecodeError, raft_proto},
    group::{AccessError, Group},
    host::HostInner,
    server::PositionSource,
    transport::{
        peers::{PeerConnections, TrafficClass},
        processes::NodeProcess,
    },
    types::Vote,
};
use futures_util::future::{BoxFuture, join_all};
use openraft::async_runtime::watch::WatchReceiver;
use placement::{ClusterMap, NodeId, ShardId};
use proto::raft::v1::{self as pb, raft_client::RaftClient};
use std::{
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::time::{Instant, timeout};
use tonic::{Status, transport::Channel};

/// It allows for a new connection at the greatest distance, and for a peer that is busy starting.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(5);

/// Tells the cluster member behind `channel` that `node` has no usable data. Restarted replicas then stop waiting for
/// it, which its readmission may need. The report expires, so repeat it with each attempt.
#[erased::boxed]
pub async fn report_data_loss(channel: Channel, node: NodeId) {
    let mut client = RaftClient::new(channel);
    let report = client.report_data_loss(pb::DataLossReport { node: node.0 });
    // The caller's next request reports an unreachable member.
    let _ = timeout(REQUEST_TIMEOUT, report).await;
}

/// Requests the positions of a peer's replicas.
pub(super) async fn request_positions(
    peers: &PeerConnections,
    node: NodeId,
    request: pb::PositionsRequest,
) -> Result<pb::PositionsReply, Status> {
    let channel = peers.channel(node, TrafficClass::Control);
    let mut client = RaftClient::new(channel.map_err(|error| Status::unavailable(error.to_string()))?);
    let reply = timeout(REQUEST_TIMEOUT, client.get_positions(request)).await;
    let reply = reply
        .map_err(|_| Status::deadline_exceeded("no response"))??
        .into_inner();
    let responder = NodeProcess {
        node: NodeId(reply.node),
        incarnation: reply.incarnation,
        address: None,
    };
    if responder.node != node || peers.processes.is_refused(Some(&responder)) {
        return Err(Status::failed_precondition("another process has responded"));
    }
    Ok(reply)
}

pub(super) fn decode_response(
    group: pb::GroupPosition,
    last_replica_id: u64,
    given_up: &[u64],
) -> Result<NodeResponse, DecodeError> {
    let position = match group.position {
        Some(position) => Some(Position {
            replica: group.replica,
            vote: raft_proto::vote_from(position.vote)?.leader_id,
            last_log: position.last_log_id.map(raft_proto::log_id_from).transpose()?,
            membership: raft_proto::membership_from(position.membership.unwrap_or_default())?,
            is_confirmed: position.confirmed,
        }),
        None => None,
    };
    Ok(NodeResponse {
        unopened: position.is_none().then_some(group.replica),
        position,
        placed: group.placed_replicas,
        last_replica_id,
        given_up: given_up.iter().copied().map(NodeId).collect(),
    })
}

/// A local replica's position, or `None` if it has stopped. It is read in openraft's task, because the metrics can lag
/// behind a vote or an entry that has been sent.
pub(super) async fn local_position(group: &Group) -> Option<Position> {
    if group.stopping.is_cancelled() {
        return None;
    }
    let replica = group.id;
    let is_confirmed = group.is_confirmed();
    let position = group.raft.with_raft_state(move |state| Position {
        replica,
        vote: state.vote_ref().leader_id,
        last_log: state.log_ids.last().copied(),
        membership: state.membership_state.effective().membership().clone(),
        is_confirmed,
    });
    position.await.ok()
}

/// The map in the replica of shard 0. The host publishes it only once the other replicas are open.
fn stored_map(inner: &HostInner) -> Arc<ClusterMap> {
    let meta = inner.replica(ShardId::META);
    let map = meta.and_then(|local| local.group.replica.map.borrow().clone());
    map.unwrap_or_default()
}

/// Serves both RPCs.
pub(in crate::host) struct PositionServer(pub(in crate::host) Weak<HostInner>);

impl PositionSource for PositionServer {
    fn positions(&self, request: pb::PositionsRequest) -> BoxFuture<'static, Result<pb::PositionsReply, Status>> {
        let inner = self.0.upgrade();
        Box::pin(async move {
            let inner = inner.ok_or_else(|| Status::unavailable("this node is stopping"))?;
            serve_positions(&inner, request).await
        })
    }

    fn record_data_loss(&self, node: NodeId) {
        if let Some(inner) = self.0.upgrade()
            && inner.context.peers.address_of(node).is_some()
        {
            inner.confirmations.data_losses.lock().insert(node, Instant::now());
        }
    }
}

async fn serve_positions(inner: &HostInner, request: pb::PositionsRequest) -> Result<pb::PositionsReply, Status> {
    let me = inner.options.node;
    let caller = NodeId(request.node);
    let mut reply = pb::PositionsReply {
        node: me.0,
        incarnation: inner.context.cluster_time.incarnation(),
        ..pb::PositionsReply::default()
    };
    match inner.registry.check_fence() {
        // This node has lost its disk and bootstrapped again, so it has nothing of the caller's cluster.
        Err(AccessError::OtherCluster) => {
            reply.nodes_without_data.push(me.0);
            return Ok(reply);
        }
        other => other?,
    }
    if inner.context.peers.processes.incarnation_of(caller) != Some(request.incarnation) {
        return Err(Status::failed_precondition(
            "no heartbeat of this process has been accepted",
        ));
    }
    // The caller may acknowledge writes once it has this response.
    let recorded = inner.record_return(caller).await;
    recorded.map_err(|error| Status::unavailable(format!("cannot record the caller's return: {error}")))?;
    reply.callers_wal = inner.liveness.wal_marks.lock().before(caller, request.incarnation);
    let shards = request.groups.into_iter().map(ShardId);
    reply.groups = join_all(shards.map(|shard| group_position(inner, shard, caller))).await;
    // Read after the replicas, so that it explains each one that has been deleted.
    let map = stored_map(inner);
    for group in &mut reply.groups {
        let shard = ShardId(group.group);
        let placed = [map.replica_on(shard, me), map.assigned_replica(shard, me)];
        group.placed_replicas = placed.iter().flatten().map(|replica| replica.0).collect();
    }
    reply.last_replica_id = map.last_replica_id;
    reply.nodes_without_data = inner.nodes_without_data().iter().map(|node| node.0).collect();
    reply.given_up_nodes = inner.given_up_nodes().iter().map(|node| node.0).collect();
    Ok(reply)
}

async fn group_position(inner: &HostInner, shard: ShardId, caller: NodeId) -> pb::GroupPosition {
    // A replica passes through these three places in this order, so it cannot be missed and reported as lost.
    let closed = inner.closed_replica_id(shard);
    let closed = closed.filter(|replica| inner.wal_corruption(shard, *replica).is_none());
    let opening = inner.confirmations.opening.lock().get(&shard).copied();
    let mut response = pb::GroupPosition {
        group: shard.0,
        replica: opening.or(closed.map(|replica| replica.0)).unwrap_or(0),
        ..pb::GroupPosition::default()
    };
    if let Some(local) = inner.open_replica(shard) {
        response.replica = local.group.id;
        let position = local_position(&local.group).await;
        response.position = position.map(|position| encode_position(&local.group, &position, caller));
    }
    response
}

fn encode_position(group: &Group, position: &Position, caller: NodeId) -> pb::ReplicaPosition {
    let matched = group.raft.data_metrics().borrow_watched().replication.clone();
    let matched = matched.into_iter().flatten();
    let of_caller = matched.filter(|(replica, _)| group.node_of(*replica) == Some(caller));
    pb::ReplicaPosition {
        vote: Some(raft_proto::vote_to(&Vote::new(
            position.vote.term,
            position.vote.node_id,
        ))),
        last_log_id: position.last_log.as_ref().map(raft_proto::log_id_to),
        membership: Some(raft_proto::membership_to(&position.membership)),
        confirmed: position.is_confirmed,
        acknowledged: of_caller
            .filter_map(|(replica, id)| Some((replica, id?.index)))
            .collect(),
    }
}
