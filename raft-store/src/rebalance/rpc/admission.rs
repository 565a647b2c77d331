//! Client and server of the `Identify` and `Rejoin` RPCs, which admit a node that has an empty data directory.
//!
//! `bootstrap` explains the protocol.

use super::{MoveClient, STATUS_TIMEOUT};
use crate::{
    bootstrap::DiskState, codec::ProtoCodec, error::RejoinError, state::cluster_version,
    transport::connector::PeerIdentity,
};
use futures_util::future::BoxFuture;
use placement::{Node, NodeId, ReplicaId};
use proto::cluster::v1::{self as pb, moves_client::MovesClient};
use std::time::Duration;
use tonic::{Request, Status, transport::Channel};

/// Longer than the time for which the server tries to commit the change.
const REJOIN_TIMEOUT: Duration = Duration::from_secs(15);

/// The host's side of the admission RPCs.
pub(crate) trait AdmissionHandler: Send + Sync + 'static {
    /// Returns this node's state, and the newest meta replica of `caller` in this node's cluster map.
    fn identify(&self, caller: NodeId) -> Result<(DiskState, Option<ReplicaId>), Status>;
    /// Commits `Change::Rejoin`, and returns the fresh meta replica.
    fn rejoin(
        &self,
        node: Node,
        replaces: ReplicaId,
        max_cluster_version: u32,
    ) -> BoxFuture<'static, Result<ReplicaId, Status>>;
    /// Fails while this node is empty, so that it counts as down. It then remembers the caller as a peer to poll.
    fn check_member(&self, request: pb::ObserveRequest) -> Result<(), Status>;
}

impl MoveClient {
    /// Returns the state of a peer's data directory, or `None` if the peer does not reply.
    pub(crate) async fn identify(&self, peer: NodeId) -> Option<DiskState> {
        let mut client = self.client(peer).ok()?;
        let reply = client.identify(pb::IdentifyRequest { node: self.me.0 });
        let reply = tokio::time::timeout(STATUS_TIMEOUT, reply).await.ok()?;
        let reply = reply.ok()?.into_inner();
        let roster = reply.roster.into_iter().map(|(node, disk_id)| (NodeId(node), disk_id));
        let member = || DiskState::Member(roster.collect());
        Some(reply.empty_disk.map_or_else(member, DiskState::Empty))
    }
}

/// Requests a fresh meta replica id for `node`, which has lost its data, from the cluster member behind `channel`.
///
/// # Errors
/// If the peer is unreachable, the meta shard has no quorum, or the cluster refuses. Retrying is safe.
#[erased::boxed]
pub async fn request_rejoin(channel: Channel, node: &Node) -> Result<ReplicaId, RejoinError> {
    let mut client = MovesClient::new(channel);
    let exchange = async {
        let identity = client.identify(pb::IdentifyRequest { node: node.id.0 }).await?;
        let request = pb::RejoinRequest {
            node: Some(node.to_proto()),
            replaces: identity.into_inner().meta_replica,
            max_cluster_version: cluster_version::MAX_CLUSTER_VERSION,
        };
        client.rejoin(request).await
    };
    match tokio::time::timeout(REJOIN_TIMEOUT, exchange).await {
        Ok(Ok(reply)) => Ok(ReplicaId(reply.into_inner().meta_replica)),
        Ok(Err(status)) => Err(RejoinError::Rpc(Box::new(status))),
        Err(_) => Err(RejoinError::Timeout),
    }
}

pub(super) fn serve_identify(
    host: &dyn AdmissionHandler,
    request: &pb::IdentifyRequest,
) -> Result<pb::IdentifyReply, Status> {
    let (state, meta_replica) = host.identify(NodeId(request.node))?;
    let mut reply = pb::IdentifyReply {
        meta_replica: meta_replica.map_or(0, |replica| replica.0),
        ..pb::IdentifyReply::default()
    };
    match state {
        DiskState::Empty(disk_id) => reply.empty_disk = Some(disk_id),
        DiskState::Member(roster) => reply.roster = roster.into_iter().map(|(node, id)| (node.0, id)).collect(),
    }
    Ok(reply)
}

pub(super) async fn serve_rejoin(
    host: &dyn AdmissionHandler,
    request: Request<pb::RejoinRequest>,
) -> Result<pb::RejoinReply, Status> {
    let caller = request.extensions().get::<PeerIdentity>().copied();
    let request = request.into_inner();
    let node = request
        .node
        .ok_or_else(|| Status::invalid_argument("node is missing"))?;
    let node = Node::from_proto(node).map_err(|error| Status::invalid_argument(error.to_string()))?;
    if caller.is_some_and(|PeerIdentity(caller)| caller != node.id) {
        return Err(Status::permission_denied(
            "[not_yours] a node can only rejoin as itself",
        ));
    }
    let replica = host
        .rejoin(node, ReplicaId(request.replaces), request.max_cluster_version)
        .await?;
    Ok(pb::RejoinReply {
        meta_replica: replica.0,
    })
}
