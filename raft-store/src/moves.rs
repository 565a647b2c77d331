//! Client and server of the `Moves` gRPC service: node status, membership steps and cluster map writes.
//!
//! ```text
//!   mover (leader of shard 0) --Look--> every node:         its open replicas, and the groups that it leads
//!                             --Do----> a group's leader:   one membership change or leadership transfer
//!   an operator's node        --Store-> leader of shard 0:  a new map, by compare-and-set
//! ```
//!
//! `Here` handles all three locally, so callers treat this node like any other.
//!
//! The listener authenticates peers. Every change needs a quorum.

mod admission;

pub(crate) use admission::Admission;
pub use admission::request_rejoin;

use crate::{
    codec::{BadWire, Wire},
    membership::Led,
    peers::{CallError, Class, Peers},
    types::{LeaderId, LogId},
};
use futures_util::future::{BoxFuture, join_all};
use openraft::vote::RaftLeaderId;
use placement::{ClusterMap, GroupFacts, NodeId, ReplicaId, ShardId, Work};
use proto::cluster::v1::{self as pb, do_request::Work as PbWork, moves_client::MovesClient, moves_server::Moves};
use std::{collections::BTreeMap, sync::Arc, time::Duration};
use tonic::{Request, Response, Status};

/// Maximum message size, which bounds the encoded map.
const MAP_MAX: usize = 16 * 1024 * 1024;
/// A node that does not respond to `Look` within this time counts as unreachable.
const LOOK_PATIENCE: Duration = Duration::from_secs(1);
/// Timeout of `Do` and `Store`, which wait for a quorum.
const WORK_PATIENCE: Duration = Duration::from_secs(8);

/// A node's status report.
#[derive(Default)]
pub(crate) struct Looked {
    pub(crate) version: u64,
    pub(crate) seats: BTreeMap<ShardId, ReplicaId>,
    pub(crate) led: BTreeMap<ShardId, Led>,
    /// The highest cluster version that the node's build supports.
    pub(crate) newest: u32,
    pub(crate) build: String,
    /// Term and index of the newest log entry of each open replica.
    pub(crate) tails: BTreeMap<ShardId, (u64, u64)>,
    /// Closed replicas and their last term and index. They serve no RPCs, but may have the newest entries.
    pub(crate) closed: BTreeMap<ShardId, (ReplicaId, (u64, u64))>,
}

/// Why a map wasn't stored.
#[derive(Clone, PartialEq, Eq, Debug)]
pub(crate) enum NotStored {
    /// The node does not lead shard 0. Carries a leader hint.
    NotLeader(Option<NodeId>),
    /// The compare-and-set lost to another change.
    Stale,
    /// The map may or may not have been stored.
    Unknown(String),
}

/// The local handler of `Moves` requests.
pub(crate) trait Here: Send + Sync + 'static {
    fn look(&self) -> Looked;
    fn work(&self, shard: ShardId, work: Work, seen: Option<LogId>) -> BoxFuture<'static, Result<(), String>>;
    fn store(&self, expected: u64, map: ClusterMap) -> BoxFuture<'static, Result<(), NotStored>>;
}

/// A `Moves` client for any node. Requests to this node are direct calls.
#[derive(Clone)]
pub(crate) struct Crew {
    pub(crate) me: NodeId,
    pub(crate) here: Arc<dyn Here>,
    pub(crate) peers: Arc<Peers>,
}

impl Crew {
    fn client(&self, node: NodeId) -> Result<MovesClient<tonic::transport::Channel>, CallError> {
        let channel = self.peers.channel(node, Class::Control)?;
        Ok(MovesClient::new(channel)
            .max_decoding_message_size(MAP_MAX)
            .max_encoding_message_size(MAP_MAX))
    }

    pub(crate) async fn look(&self, node: NodeId) -> Option<Looked> {
        if node == self.me {
            return Some(self.here.look());
        }
        let mut client = self.client(node).ok()?;
        let answer = client.look(Request::new(pb::LookRequest {
            target: node.0,
            caller: self.me.0,
            caller_grpc: self.peers.address_of(self.me).unwrap_or_default(),
        }));
        let answer = tokio::time::timeout(LOOK_PATIENCE, answer).await.ok()?.ok()?;
        looked_from(node, answer.into_inner()).ok()
    }

    /// Polls the nodes concurrently. An unreachable node maps to `None`.
    pub(crate) async fn looks(&self, nodes: impl Iterator<Item = NodeId>) -> BTreeMap<NodeId, Option<Looked>> {
        join_all(nodes.map(|node| async move { (node, self.look(node).await) }))
            .await
            .into_iter()
            .collect()
    }

    pub(crate) async fn work(
        &self,
        node: NodeId,
        shard: ShardId,
        work: Work,
        seen: Option<LogId>,
    ) -> Result<(), String> {
        if node == self.me {
            return self.here.work(shard, work, seen).await;
        }
        let mut client = self.client(node).map_err(|error| error.to_string())?;
        let answer = client.r#do(Request::new(work_to(shard, work, seen)));
        let answer = tokio::time::timeout(WORK_PATIENCE, answer).await;
        let answer = answer
            .map_err(|_| "no answer in time")?
            .map_err(|status| status.message().to_owned())?;
        match answer.into_inner().refused {
            refused if refused.is_empty() => Ok(()),
            refused => Err(refused),
        }
    }

    pub(crate) async fn store(&self, node: NodeId, expected: u64, map: ClusterMap) -> Result<(), NotStored> {
        if node == self.me {
            return self.here.store(expected, map).await;
        }
        let mut client = self.client(node).map_err(|_| NotStored::NotLeader(None))?;
        let map = Some(map.to_proto());
        let answer = client.store(Request::new(pb::StoreRequest { expected, map }));
        let answer = tokio::time::timeout(WORK_PATIENCE, answer).await;
        let answer = answer.map_err(|_| NotStored::Unknown("no answer in time".into()))?;
        let answer = answer
            .map_err(|status| NotStored::Unknown(status.message().to_owned()))?
            .into_inner();
        match answer {
            pb::StoreReply { stored: true, .. } => Ok(()),
            pb::StoreReply { refused, .. } if !refused.is_empty() => Err(NotStored::Unknown(refused)),
            pb::StoreReply {
                leader: Some(leader), ..
            } if leader > 0 => Err(NotStored::NotLeader(Some(NodeId(leader)))),
            pb::StoreReply { leader: Some(_), .. } => Err(NotStored::NotLeader(None)),
            pb::StoreReply { leader: None, .. } => Err(NotStored::Stale),
        }
    }
}

/// The `Moves` gRPC service, mounted by `node`.
#[derive(Clone)]
pub struct MovesService {
    pub(crate) here: Arc<dyn Here>,
    pub(crate) admission: Arc<dyn Admission>,
}

#[tonic::async_trait]
impl Moves for MovesService {
    async fn look(&self, request: Request<pb::LookRequest>) -> Result<Response<pb::LookReply>, Status> {
        self.admission.check_member(request.into_inner())?;
        Ok(Response::new(looked_to(&self.here.look())))
    }

    async fn identify(&self, request: Request<pb::IdentifyRequest>) -> Result<Response<pb::IdentifyReply>, Status> {
        admission::serve_identify(&*self.admission, request.get_ref()).map(Response::new)
    }

    async fn rejoin(&self, request: Request<pb::RejoinRequest>) -> Result<Response<pb::RejoinReply>, Status> {
        admission::serve_rejoin(&*self.admission, request)
            .await
            .map(Response::new)
    }

    async fn r#do(&self, request: Request<pb::DoRequest>) -> Result<Response<pb::DoReply>, Status> {
        let bad = |bad: BadWire| Status::invalid_argument(bad.to_string());
        let (shard, work, seen) = work_from(request.into_inner()).map_err(bad)?;
        let done = self.here.work(shard, work, seen).await;
        Ok(Response::new(pb::DoReply {
            refused: done.err().unwrap_or_default(),
        }))
    }

    async fn store(&self, request: Request<pb::StoreRequest>) -> Result<Response<pb::StoreReply>, Status> {
        let request = request.into_inner();
        let map = request.map.ok_or_else(|| Status::invalid_argument("no map"))?;
        let map = ClusterMap::from_proto(map).map_err(|bad| Status::invalid_argument(bad.to_string()))?;
        let reply = match self.here.store(request.expected, map).await {
            Ok(()) => pb::StoreReply {
                stored: true,
                ..pb::StoreReply::default()
            },
            Err(NotStored::NotLeader(hint)) => pb::StoreReply {
                leader: Some(hint.map_or(0, |node| node.0)),
                ..pb::StoreReply::default()
            },
            Err(NotStored::Stale) => pb::StoreReply::default(),
            Err(NotStored::Unknown(refused)) => pb::StoreReply {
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

fn looked_to(looked: &Looked) -> pb::LookReply {
    let led = looked.led.iter().map(|(shard, led)| pb::Led {
        shard: shard.0,
        voters: led
            .facts
            .voters
            .iter()
            .map(|set| pb::Voting {
                replicas: set.iter().map(|replica| replica.0).collect(),
            })
            .collect(),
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
        membership: members_to(led.members),
        pending: led.facts.pending,
    });
    let seats = looked.seats.iter().map(|(shard, replica)| pb::Seat {
        shard: shard.0,
        replica: replica.0,
        term: looked.tails.get(shard).map_or(0, |tail| tail.0),
        last: looked.tails.get(shard).map_or(0, |tail| tail.1),
    });
    let closed = looked.closed.iter().map(|(shard, (replica, (term, last)))| pb::Seat {
        shard: shard.0,
        replica: replica.0,
        term: *term,
        last: *last,
    });
    pb::LookReply {
        version: looked.version,
        seats: seats.collect(),
        closed: closed.collect(),
        led: led.collect(),
        newest: looked.newest,
        build: looked.build.clone(),
    }
}

fn looked_from(node: NodeId, proto: pb::LookReply) -> Result<Looked, BadWire> {
    let led = proto.led.into_iter().map(|led| {
        let voters = led
            .voters
            .iter()
            .map(|set| set.replicas.iter().copied().map(ReplicaId).collect());
        let facts = GroupFacts {
            leader: node,
            voters: voters.collect(),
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
        (ShardId(led.shard), Led { facts, members })
    });
    Ok(Looked {
        version: proto.version,
        seats: proto
            .seats
            .iter()
            .map(|seat| (ShardId(seat.shard), ReplicaId(seat.replica)))
            .collect(),
        tails: proto
            .seats
            .iter()
            .map(|seat| (ShardId(seat.shard), (seat.term, seat.last)))
            .collect(),
        closed: proto
            .closed
            .iter()
            .map(|seat| (ShardId(seat.shard), (ReplicaId(seat.replica), (seat.term, seat.last))))
            .collect(),
        led: led.collect(),
        newest: proto.newest.max(1),
        build: proto.build,
    })
}

fn work_to(shard: ShardId, work: Work, seen: Option<LogId>) -> pb::DoRequest {
    let work = match work {
        Work::AddLearner(replica, node) => PbWork::AddLearner(pb::AddLearner {
            replica: replica.0,
            node: node.0,
        }),
        Work::Promote(replica) => PbWork::Promote(replica.0),
        Work::Remove { replica, keep } => PbWork::Remove(pb::Remove {
            replica: replica.0,
            keep,
        }),
        Work::HandOver(node) => PbWork::HandOver(pb::HandOver {
            node: node.map(|node| node.0),
        }),
        Work::Settle => PbWork::Settle(pb::Settle {}),
    };
    pb::DoRequest {
        shard: shard.0,
        membership: members_to(seen),
        work: Some(work),
    }
}

fn work_from(proto: pb::DoRequest) -> Result<(ShardId, Work, Option<LogId>), BadWire> {
    let work = match proto.work.ok_or(BadWire::Missing("do.work"))? {
        PbWork::AddLearner(add) => Work::AddLearner(ReplicaId(add.replica), NodeId(add.node)),
        PbWork::Promote(replica) => Work::Promote(ReplicaId(replica)),
        PbWork::Remove(remove) => Work::Remove {
            replica: ReplicaId(remove.replica),
            keep: remove.keep,
        },
        PbWork::HandOver(to) => Work::HandOver(to.node.map(NodeId)),
        PbWork::Settle(_) => Work::Settle,
    };
    Ok((ShardId(proto.shard), work, members_from(proto.membership)))
}
