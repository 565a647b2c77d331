//! Client and server of the `Moves` gRPC service: node status, membership steps and cluster map writes.
//!
//! ```text
//!   reconciler (on shard 0)   --Look--> every node:         its open replicas, and the groups that it leads
//!                             --Do----> a group's leader:   one membership change or leadership transfer
//!   an operator's node        --Store-> leader of shard 0:  a new map, by compare-and-set
//! ```
//!
//! `MoveHandler` handles all three locally, so callers treat this node like any other.
//!
//! The listener authenticates peers. Every change needs a quorum.

mod admission;
mod observation;

pub(crate) use admission::AdmissionHandler;
pub use admission::request_rejoin;
pub(crate) use observation::{VotingStatus, observe};

use crate::{
    codec::{DecodeError, ProtoCodec},
    error::GroupOpError,
    group::{BackupPosition, BackupPositions, membership::LedGroup},
    transport::peers::{CallError, PeerConnections, TrafficClass},
    types::{LeaderId, LogId},
};
use futures_util::future::{BoxFuture, join_all};
use openraft::vote::RaftLeaderId;
use placement::{ClusterMap, GroupOp, NodeId, ObservedGroup, ReplicaId, ShardId};
use proto::cluster::v1::{self as pb, group_op_request::Op as PbOp, moves_client::MovesClient, moves_server::Moves};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tonic::{Request, Response, Status};

/// Maximum message size, which bounds the encoded map.
const MAP_MAX: usize = 16 * 1024 * 1024;
/// A node that does not respond to `Look` within this time counts as unreachable.
const STATUS_TIMEOUT: Duration = Duration::from_secs(1);
/// Timeout of `Do` and `Store`, which wait for a quorum.
const COMMIT_TIMEOUT: Duration = Duration::from_secs(8);

/// A node's status report.
#[derive(Default)]
pub(crate) struct NodeReport {
    pub(crate) map_version: u64,
    pub(crate) replicas: BTreeMap<ShardId, ReplicaId>,
    pub(crate) led: BTreeMap<ShardId, LedGroup>,
    /// The highest cluster version that the node's build supports.
    pub(crate) max_cluster_version: u32,
    pub(crate) build: String,
    /// Term and index of the newest log entry of each open replica.
    pub(crate) tails: BTreeMap<ShardId, (u64, u64)>,
    /// Closed replicas and their last term and index. They serve no RPCs, but may have the newest entries.
    pub(crate) closed: BTreeMap<ShardId, (ReplicaId, (u64, u64))>,
    pub(crate) backup: BackupPositions,
    pub(crate) is_rollback_check_waived: bool,
    pub(crate) voting: VotingStatus,
    pub(crate) is_short_of_disk: bool,
}

/// Why a map wasn't stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum StoreMapError {
    /// The node does not lead shard 0. Carries a leader hint.
    NotLeader(Option<NodeId>),
    /// The compare-and-set lost to another change.
    Stale,
    /// The map may or may not have been stored.
    Unknown(String),
}

/// The local handler of `Moves` requests.
pub(crate) trait MoveHandler: Send + Sync + 'static {
    fn report(&self) -> NodeReport;
    fn execute(
        &self,
        shard: ShardId,
        op: GroupOp,
        expected_membership: Option<LogId>,
    ) -> BoxFuture<'static, Result<(), GroupOpError>>;
    fn store_map(&self, expected: u64, map: ClusterMap) -> BoxFuture<'static, Result<(), StoreMapError>>;
}

/// A `Moves` client for any node. Requests to this node are direct calls.
#[derive(Clone)]
pub(crate) struct MoveClient {
    pub(crate) me: NodeId,
    pub(crate) handler: Arc<dyn MoveHandler>,
    pub(crate) peers: Arc<PeerConnections>,
}

impl MoveClient {
    fn client(&self, node: NodeId) -> Result<MovesClient<tonic::transport::Channel>, CallError> {
        let channel = self.peers.channel(node, TrafficClass::Control)?;
        Ok(MovesClient::new(channel)
            .max_decoding_message_size(MAP_MAX)
            .max_encoding_message_size(MAP_MAX))
    }

    pub(crate) async fn poll(&self, node: NodeId) -> Option<NodeReport> {
        if node == self.me {
            return Some(self.handler.report());
        }
        let mut client = self.client(node).ok()?;
        let response = client.look(Request::new(pb::ObserveRequest {
            target: node.0,
            caller: self.me.0,
            caller_grpc: self.peers.address_of(self.me).unwrap_or_default(),
        }));
        let response = tokio::time::timeout(STATUS_TIMEOUT, response).await.ok()?.ok()?;
        report_from(node, response.into_inner()).ok()
    }

    /// Polls the nodes concurrently. An unreachable node maps to `None`.
    pub(crate) async fn poll_all(&self, nodes: impl Iterator<Item = NodeId>) -> BTreeMap<NodeId, Option<NodeReport>> {
        join_all(nodes.map(|node| async move { (node, self.poll(node).await) }))
            .await
            .into_iter()
            .collect()
    }

    /// Like `poll_all`, but omits the unreachable nodes.
    pub(crate) async fn poll_reachable(&self, nodes: impl Iterator<Item = NodeId>) -> BTreeMap<NodeId, NodeReport> {
        let reports = self.poll_all(nodes).await.into_iter();
        reports.filter_map(|(node, report)| Some((node, report?))).collect()
    }

    pub(crate) async fn execute(
        &self,
        node: NodeId,
        shard: ShardId,
        op: GroupOp,
        expected_membership: Option<LogId>,
    ) -> Result<(), GroupOpError> {
        if node == self.me {
            return self.handler.execute(shard, op, expected_membership).await;
        }
        let mut client = self
            .client(node)
            .map_err(|error| GroupOpError::Transport(error.to_string()))?;
        let response = client.r#do(Request::new(op_to_proto(shard, op, expected_membership)));
        let response = tokio::time::timeout(COMMIT_TIMEOUT, response).await;
        let response = response
            .map_err(|_| GroupOpError::RequestTimeout)?
            .map_err(|status| GroupOpError::Transport(status.message().to_owned()))?;
        match response.into_inner().refused {
            refused if refused.is_empty() => Ok(()),
            refused => Err(GroupOpError::Remote(refused)),
        }
    }

    pub(crate) async fn store_map(&self, node: NodeId, expected: u64, map: ClusterMap) -> Result<(), StoreMapError> {
        if node == self.me {
            return self.handler.store_map(expected, map).await;
        }
        let mut client = self.client(node).map_err(|_| StoreMapError::NotLeader(None))?;
        let map = Some(map.to_proto());
        let response = client.store(Request::new(pb::StoreRequest { expected, map }));
        let response = tokio::time::timeout(COMMIT_TIMEOUT, response).await;
        let response = response.map_err(|_| StoreMapError::Unknown("the request timed out".into()))?;
        let response = response
            .map_err(|status| StoreMapError::Unknown(status.message().to_owned()))?
            .into_inner();
        match response {
            pb::StoreReply { stored: true, .. } => Ok(()),
            pb::StoreReply { refused, .. } if !refused.is_empty() => Err(StoreMapError::Unknown(refused)),
            pb::StoreReply {
                leader: Some(leader), ..
            } if leader > 0 => Err(StoreMapError::NotLeader(Some(NodeId(leader)))),
            pb::StoreReply { leader: Some(_), .. } => Err(StoreMapError::NotLeader(None)),
            pb::StoreReply { leader: None, .. } => Err(StoreMapError::Stale),
        }
    }
}

/// The `Moves` gRPC service, mounted by `node`.
#[derive(Clone)]
pub struct MovesService {
    pub(crate) handler: Arc<dyn MoveHandler>,
    pub(crate) admission: Arc<dyn AdmissionHandler>,
}

#[erased::boxed]
impl Moves for MovesService {
    async fn look(&self, request: Request<pb::ObserveRequest>) -> Result<Response<pb::ObserveReply>, Status> {
        self.admission.check_member(request.into_inner())?;
        Ok(Response::new(report_to(&self.handler.report())))
    }

    async fn identify(&self, request: Request<pb::IdentifyRequest>) -> Result<Response<pb::IdentifyReply>, Status> {
        admission::serve_identify(&*self.admission, request.get_ref()).map(Response::new)
    }

    async fn rejoin(&self, request: Request<pb::RejoinRequest>) -> Result<Response<pb::RejoinReply>, Status> {
        admission::serve_rejoin(&*self.admission, request)
            .await
            .map(Response::new)
    }

    async fn r#do(&self, request: Request<pb::GroupOpRequest>) -> Result<Response<pb::GroupOpReply>, Status> {
        let bad = |bad: DecodeError| Status::invalid_argument(bad.to_string());
        let (shard, op, expected_membership) = op_from_proto(request.into_inner()).map_err(bad)?;
        let done = self.handler.execute(shard, op, expected_membership).await;
        Ok(Response::new(pb::GroupOpReply {
            refused: done.err().map(|error| error.to_string()).unwrap_or_default(),
        }))
    }

    async fn store(&self, request: Request<pb::StoreRequest>) -> Result<Response<pb::StoreReply>, Status> {
        let request = request.into_inner();
        let map = request.map.ok_or_else(|| Status::invalid_argument("no map"))?;
        let map = ClusterMap::from_proto(map).map_err(|bad| Status::invalid_argument(bad.to_string()))?;
        let reply = match self.handler.store_map(request.expected, map).await {
            Ok(()) => pb::StoreReply {
                stored: true,
                ..pb::StoreReply::default()
            },
            Err(StoreMapError::NotLeader(hint)) => pb::StoreReply {
                leader: Some(hint.map_or(0, |node| node.0)),
                ..pb::StoreReply::default()
            },
            Err(StoreMapError::Stale) => pb::StoreReply::default(),
            Err(StoreMapError::Unknown(refused)) => pb::StoreReply {
                refused,
                ..pb::StoreReply::default()
            },
        };
        Ok(Response::new(reply))
    }
}

fn members_to(id: Option<LogId>) -> Option<pb::Membership> {
    id.map(|id| pb::Membership {
        term: id.leader_id.term,
        leader: id.leader_id.node_id,
        index: id.index,
    })
}

fn members_from(proto: Option<pb::Membership>) -> Option<LogId> {
    proto.map(|proto| LogId {
        leader_id: LeaderId::new(proto.term, proto.leader),
        index: proto.index,
    })
}

fn report_to(report: &NodeReport) -> pb::ObserveReply {
    let led = report.led.iter().map(|(shard, led)| pb::LedGroup {
        shard: shard.0,
        voters: observation::voters_to_proto(&led.facts.voters),
        learners: led.facts.learners.iter().map(|replica| replica.0).collect(),
        lag: led
            .facts
            .lag
            .iter()
            .map(|(replica, entries)| pb::Lag {
                replica: replica.0,
                entries: *entries,
            })
            .collect(),
        closes_in_ms: led.facts.closes_in_ms,
        membership: members_to(led.membership_log_id),
        pending: led.facts.pending,
    });
    let open = report.replicas.iter().map(|(shard, replica)| pb::LocalReplica {
        shard: shard.0,
        replica: replica.0,
        term: report.tails.get(shard).map_or(0, |tail| tail.0),
        last: report.tails.get(shard).map_or(0, |tail| tail.1),
    });
    let closed = report
        .closed
        .iter()
        .map(|(shard, (replica, (term, last)))| pb::LocalReplica {
            shard: shard.0,
            replica: replica.0,
            term: *term,
            last: *last,
        });
    let positions = report.backup.shards.iter();
    pb::ObserveReply {
        backup_store: report.backup.store,
        rollback_check_waived: report.is_rollback_check_waived,
        backup_session: report.backup.session,
        backup_positions: positions.map(|(shard, position)| position.to_proto(*shard)).collect(),
        version: report.map_version,
        open: open.collect(),
        closed: closed.collect(),
        led: led.collect(),
        max_cluster_version: report.max_cluster_version,
        build: report.build.clone(),
        voting: Some(report.voting.to_proto()),
        short_of_disk: report.is_short_of_disk,
    }
}

fn report_from(node: NodeId, proto: pb::ObserveReply) -> Result<NodeReport, DecodeError> {
    let led = proto.led.into_iter().map(|led| {
        let facts = ObservedGroup {
            leader: node,
            voters: observation::voters_from_proto(&led.voters),
            learners: led.learners.iter().copied().map(ReplicaId).collect(),
            pending: led.pending,
            lag: led
                .lag
                .iter()
                .map(|lag| (ReplicaId(lag.replica), lag.entries))
                .collect(),
            closes_in_ms: led.closes_in_ms,
        };
        let members = members_from(led.membership);
        (
            ShardId(led.shard),
            LedGroup {
                facts,
                membership_log_id: members,
            },
        )
    });
    Ok(NodeReport {
        backup: BackupPositions {
            store: proto.backup_store,
            session: proto.backup_session,
            shards: proto.backup_positions.iter().map(BackupPosition::from_proto).collect(),
        },
        is_rollback_check_waived: proto.rollback_check_waived,
        map_version: proto.version,
        replicas: proto
            .open
            .iter()
            .map(|entry| (ShardId(entry.shard), ReplicaId(entry.replica)))
            .collect(),
        tails: proto
            .open
            .iter()
            .map(|entry| (ShardId(entry.shard), (entry.term, entry.last)))
            .collect(),
        closed: proto
            .closed
            .iter()
            .map(|entry| {
                (
                    ShardId(entry.shard),
                    (ReplicaId(entry.replica), (entry.term, entry.last)),
                )
            })
            .collect(),
        led: led.collect(),
        max_cluster_version: proto.max_cluster_version,
        build: proto.build,
        voting: VotingStatus::from_proto(node, proto.voting.ok_or(DecodeError::Missing("voting"))?),
        is_short_of_disk: proto.short_of_disk,
    })
}

fn op_to_proto(shard: ShardId, op: GroupOp, expected_membership: Option<LogId>) -> pb::GroupOpRequest {
    let op = match op {
        GroupOp::AddLearner(replica, node) => PbOp::AddLearner(pb::AddLearner {
            replica: replica.0,
            node: node.0,
        }),
        GroupOp::Promote(replica) => PbOp::Promote(replica.0),
        GroupOp::Swap { demote, promote } => PbOp::Swap(pb::SwapVoters {
            demote: demote.0,
            promote: promote.0,
        }),
        GroupOp::Remove {
            replica,
            keep_as_learner,
        } => PbOp::Remove(pb::Remove {
            replica: replica.0,
            keep: keep_as_learner,
        }),
        GroupOp::TransferLeadership(node) => PbOp::TransferLeader(pb::TransferLeader {
            node: node.map(|node| node.0),
        }),
        GroupOp::LeaveJoint => PbOp::LeaveJoint(pb::LeaveJoint {}),
    };
    pb::GroupOpRequest {
        shard: shard.0,
        membership: members_to(expected_membership),
        op: Some(op),
    }
}

fn op_from_proto(proto: pb::GroupOpRequest) -> Result<(ShardId, GroupOp, Option<LogId>), DecodeError> {
    let op = match proto.op.ok_or(DecodeError::Missing("op"))? {
        PbOp::AddLearner(add) => GroupOp::AddLearner(ReplicaId(add.replica), NodeId(add.node)),
        PbOp::Promote(replica) => GroupOp::Promote(ReplicaId(replica)),
        PbOp::Swap(swap) => GroupOp::Swap {
            demote: ReplicaId(swap.demote),
            promote: ReplicaId(swap.promote),
        },
        PbOp::Remove(remove) => GroupOp::Remove {
            replica: ReplicaId(remove.replica),
            keep_as_learner: remove.keep,
        },
        PbOp::TransferLeader(to) => GroupOp::TransferLeadership(to.node.map(NodeId)),
        PbOp::LeaveJoint(_) => GroupOp::LeaveJoint,
    };
    Ok((ShardId(proto.shard), op, members_from(proto.membership)))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Such a node would pass its unconfirmed replicas off as voters.
    #[test]
    fn a_report_of_release_0_5_0_is_not_accepted() {
        let current = report_to(&NodeReport::default());
        assert!(report_from(NodeId(2), current.clone()).is_ok());
        let old = pb::ObserveReply {
            voting: None,
            ..current
        };
        assert_eq!(report_from(NodeId(2), old).err(), Some(DecodeError::Missing("voting")));
    }
}
