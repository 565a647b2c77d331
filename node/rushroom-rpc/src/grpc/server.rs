//! The gRPC servers of `shard/v1` and `cluster/v1`, which delegate to the traits in `backend`.

use super::backend::{AdminBackend, ChatBackend, ShardBackend};
use super::call_stream::{self, Dispatch, ResultStream, handle};
use super::propagation::clock::clock_of;
use super::subscriptions::{self, Sources};
use super::{GrpcLimits, LEADER_HINT_KEY, QUIESCED_PONG_DELAY, clock, command_server, convert};
use auction::{AuctionId, FeedPosition, Id};
use bytes::Bytes;
use futures_util::future::BoxFuture;
use futures_util::stream::{BoxStream, StreamExt as _};
use marketplace::{account, item_media, order, record::RecordRequest};
use placement::{NodeId, ShardId};
use proto::cluster::v1::cluster_server::Cluster;
use proto::cluster::v1::{StatusReply, StatusRequest, StopReply, StopRequest};
use proto::log::v1::RecordReply;
use proto::shard::v1::{self as pb, chats_server::Chats, shards_server::Shards};
use raft_store::codec::ProtoCodec as _;
use router_core::ports::{Freshness, PortError};
use std::sync::Arc;
use tokio::{sync::mpsc, time::Instant};
use tokio_stream::wrappers::ReceiverStream;
use tonic::{Request, Response, Status, Streaming};

/// Reply batches queued for the transport. This applies backpressure to a peer that does not read its replies.
const REPLIES_MAX: usize = 16;
/// Maximum events, ids or jobs per response.
const EVENTS_MAX: u32 = 1_000;

/// Implements `shard.v1.Shards` for this node's replicas.
#[derive(Clone)]
pub struct ShardsService {
    local: Arc<dyn ShardBackend>,
    chats: Option<Arc<dyn ChatBackend>>,
    limits: GrpcLimits,
    /// The origin of the timestamps on clock streams.
    started: Instant,
}

impl ShardsService {
    /// Creates the service on top of `local`.
    pub fn new(local: Arc<dyn ShardBackend>, limits: GrpcLimits) -> ShardsService {
        ShardsService {
            local,
            chats: None,
            limits,
            started: Instant::now(),
        }
    }

    /// Also serves chats and viewer counts on the subscription stream.
    pub fn with_chats(self, chats: Arc<dyn ChatBackend>) -> ShardsService {
        let chats = Some(chats);
        ShardsService { chats, ..self }
    }
}

pub(super) fn to_status(error: PortError) -> Status {
    match error {
        PortError::NotFound => Status::not_found("no such auction"),
        PortError::NotLeader { hint } => {
            let mut status = Status::failed_precondition("not the leader");
            if let Some(Ok(value)) = hint.map(|node| node.0.to_string().parse()) {
                status.metadata_mut().insert(LEADER_HINT_KEY, value);
            }
            status
        }
        PortError::Unreachable(node) => Status::unavailable(format!("node {node} is unreachable")),
        PortError::Refused(why) => Status::invalid_argument(why.to_string()),
    }
}

fn parse_auction_id(text: &str) -> Result<AuctionId, Status> {
    Id::parse(text).ok_or_else(|| Status::invalid_argument("not an auction id"))
}

impl Dispatch for ShardsService {
    fn dispatch(&self, method: &str, request: Bytes) -> Option<BoxFuture<'_, Result<Bytes, Status>>> {
        Some(match method {
            "Read" => handle(request, |request| self.read(request)),
            "Events" => handle(request, |request| self.events(request)),
            "Person" => handle(request, |request| self.person(request)),
            "Deal" => handle(request, |request| self.deal(request)),
            "Records" => handle(request, |request| self.records(request)),
            _ => return None,
        })
    }
}

#[erased::boxed]
impl Shards for ShardsService {
    type CallsStream = ResultStream;
    type CommandsStream = ReceiverStream<Result<pb::ReplyBatch, Status>>;
    type FollowStream = BoxStream<'static, Result<pb::FeedItem, Status>>;
    type ReadingsStream = BoxStream<'static, Result<pb::Pong, Status>>;
    type SubscribeStream = BoxStream<'static, Result<pb::UpdateBatch, Status>>;

    async fn calls(&self, request: Request<Streaming<pb::CallBatch>>) -> Result<Response<ResultStream>, Status> {
        Ok(Response::new(call_stream::serve(Arc::new(self.clone()), request)))
    }

    async fn subscribe(
        &self,
        request: Request<Streaming<pb::SubscribeBatch>>,
    ) -> Result<Response<Self::SubscribeStream>, Status> {
        let sources = Sources {
            shards: self.local.clone(),
            chats: self.chats.clone(),
        };
        let clock = clock_of(&request);
        Ok(Response::new(subscriptions::serve(
            sources,
            request.into_inner(),
            clock,
        )))
    }

    async fn commands(
        &self,
        request: Request<Streaming<pb::CommandBatch>>,
    ) -> Result<Response<Self::CommandsStream>, Status> {
        let (out, replies) = mpsc::channel(REPLIES_MAX);
        let (local, in_flight, clock) = (self.local.clone(), self.limits.in_flight, clock_of(&request));
        erased::spawn(async move {
            if let Err(error) = command_server::serve(local, request.into_inner(), out, in_flight, clock).await {
                tracing::debug!(%error, "a command stream ended");
            }
        });
        Ok(Response::new(ReceiverStream::new(replies)))
    }

    async fn read(&self, request: Request<pb::ReadRequest>) -> Result<Response<pb::ReadReply>, Status> {
        let request = request.into_inner();
        let fresh = match request.freshness {
            Some(pb::read_request::Freshness::AtLeast(seq)) => Freshness::AtLeast(seq),
            _ => Freshness::Linearizable,
        };
        let auction = parse_auction_id(&request.auction)?;
        let reading = self.local.read(ShardId(request.shard), &auction, fresh);
        let view = tokio::time::timeout(self.limits.deadline, reading)
            .await
            .map_err(|_| Status::deadline_exceeded("reading"))?
            .map_err(to_status)?;
        Ok(Response::new(pb::ReadReply {
            view: Some(view.to_proto()),
        }))
    }

    async fn list(&self, request: Request<pb::ListRequest>) -> Result<Response<pb::ListReply>, Status> {
        let views = self
            .local
            .list(ShardId(request.into_inner().shard))
            .await
            .map_err(to_status)?;
        Ok(Response::new(pb::ListReply {
            views: views.iter().map(|v| v.to_proto()).collect(),
        }))
    }

    async fn top(&self, request: Request<pb::TopRequest>) -> Result<Response<pb::ListReply>, Status> {
        let request = request.into_inner();
        let shards: Vec<ShardId> = request.shards.into_iter().map(ShardId).collect();
        let top = self.local.top(&shards, request.limit.min(EVENTS_MAX) as usize).await;
        Ok(Response::new(pb::ListReply {
            views: top.map_err(to_status)?.iter().map(|v| v.to_proto()).collect(),
        }))
    }

    async fn over(&self, request: Request<pb::ListFinishedRequest>) -> Result<Response<pb::ListFinishedReply>, Status> {
        let request = request.into_inner();
        let after = (!request.after.is_empty())
            .then(|| parse_auction_id(&request.after))
            .transpose()?;
        let limit = request.limit.min(EVENTS_MAX) as usize;
        let seller = auction::Id::parse(&request.seller);
        let ids = self
            .local
            .closed_ids(ShardId(request.shard), seller.as_ref(), after.as_ref(), limit)
            .await;
        Ok(Response::new(pb::ListFinishedReply {
            auctions: ids.map_err(to_status)?.iter().map(Into::into).collect(),
        }))
    }

    async fn events(&self, request: Request<pb::EventsRequest>) -> Result<Response<pb::EventsReply>, Status> {
        let request = request.into_inner();
        let auction = parse_auction_id(&request.auction)?;
        let limit = request.limit.min(EVENTS_MAX) as usize;
        let events = self
            .local
            .events(ShardId(request.shard), &auction, request.after, limit)
            .await
            .map_err(to_status)?;
        Ok(Response::new(pb::EventsReply {
            events: events.iter().map(|e| e.to_proto()).collect(),
        }))
    }

    async fn follow(&self, request: Request<pb::FollowRequest>) -> Result<Response<Self::FollowStream>, Status> {
        let request = request.into_inner();
        let from = request.from.map(|p| FeedPosition {
            epoch: p.epoch,
            offset: p.offset,
        });
        let auction = parse_auction_id(&request.auction)?;
        let items = self
            .local
            .follow(ShardId(request.shard), &auction, from)
            .await
            .map_err(to_status)?;
        Ok(Response::new(
            items.map(|item| Ok(convert::encode_feed_item(&item))).boxed(),
        ))
    }

    async fn person(&self, request: Request<pb::AccountRequest>) -> Result<Response<pb::AccountReply>, Status> {
        let request = request.into_inner();
        let command = request
            .command
            .ok_or_else(|| Status::invalid_argument("the request has no command"))?;
        let command =
            account::AccountCommand::from_proto(command).map_err(|bad| Status::invalid_argument(bad.to_string()))?;
        let result = self
            .local
            .account_command(ShardId(request.shard), command.account, command.op)
            .await;
        Ok(Response::new(convert::encode_account_result(
            &result.map_err(to_status)?,
        )))
    }

    async fn deal(&self, request: Request<pb::OrderCommandRequest>) -> Result<Response<pb::OrderCommandReply>, Status> {
        let request = request.into_inner();
        let auction = parse_auction_id(&request.auction)?;
        let command = request.command.map(order::OrderCommand::from_proto).transpose();
        let command = command.map_err(|bad| Status::invalid_argument(bad.to_string()))?;
        let result = self
            .local
            .order_command(ShardId(request.shard), &auction, command)
            .await;
        Ok(Response::new(convert::encode_order_result(
            &auction,
            &result.map_err(to_status)?,
        )))
    }

    async fn records(&self, request: Request<pb::ShardRecordRequest>) -> Result<Response<RecordReply>, Status> {
        let pb::ShardRecordRequest { shard, request } = request.into_inner();
        let request = RecordRequest::from_proto(request.unwrap_or_default());
        let request = request.map_err(|bad| Status::invalid_argument(bad.to_string()))?;
        let reply = self.local.record_request(ShardId(shard), request).await;
        Ok(Response::new(reply.map_err(to_status)?.to_proto()))
    }

    async fn standing(&self, request: Request<pb::StandingRequest>) -> Result<Response<pb::StandingReply>, Status> {
        let request = request.into_inner();
        let auction = parse_auction_id(&request.auction)?;
        let bidder = Id::parse(&request.bidder).ok_or_else(|| Status::invalid_argument("invalid bidder id"))?;
        let standing = self.local.standing(ShardId(request.shard), &auction, &bidder).await;
        let standing = standing.map_err(to_status)?;
        Ok(Response::new(pb::StandingReply {
            seq: standing.seq,
            has_bid: standing.has_bid,
            max_bid: standing.max_bid,
            pre_bid: standing.pre_bid,
            reserve: standing.reserve,
        }))
    }

    async fn bidder_list(
        &self,
        request: Request<pb::BidderListRequest>,
    ) -> Result<Response<pb::BidderListReply>, Status> {
        let request = request.into_inner();
        let auction = parse_auction_id(&request.auction)?;
        let list = self.local.bidder_list(ShardId(request.shard), &auction, request.after);
        let list = list.map_err(to_status)?;
        Ok(Response::new(pb::BidderListReply {
            seq: list.seq,
            bidders: list.bidders.iter().map(String::from).collect(),
        }))
    }

    async fn active_bids(
        &self,
        request: Request<pb::ActiveBidsRequest>,
    ) -> Result<Response<pb::ActiveBidsReply>, Status> {
        let request = request.into_inner();
        let bidder = Id::parse(&request.bidder).ok_or_else(|| Status::invalid_argument("invalid bidder id"))?;
        let ids = self.local.active_bids(ShardId(request.shard), &bidder).await;
        Ok(Response::new(pb::ActiveBidsReply {
            auctions: ids.map_err(to_status)?.iter().map(Into::into).collect(),
        }))
    }

    async fn goods(&self, request: Request<pb::ItemMediaRequest>) -> Result<Response<pb::ItemMediaReply>, Status> {
        let request = request.into_inner();
        let auction = parse_auction_id(&request.auction)?;
        let command = request.command.map(item_media::MediaCommand::from_proto).transpose();
        let command = command.map_err(|bad| Status::invalid_argument(bad.to_string()))?;
        let result = self
            .local
            .media_command(ShardId(request.shard), &auction, command)
            .await;
        Ok(Response::new(convert::encode_media_result(&result.map_err(to_status)?)))
    }

    async fn jobs(&self, request: Request<pb::JobsRequest>) -> Result<Response<pb::JobsReply>, Status> {
        let request = request.into_inner();
        let limit = request.limit.min(EVENTS_MAX) as usize;
        let query = convert::decode_job_query(request).map_err(|bad| Status::invalid_argument(bad.to_string()))?;
        Ok(Response::new(convert::encode_jobs(&self.local.jobs(&query, limit))))
    }

    async fn readings(&self, request: Request<Streaming<pb::Ping>>) -> Result<Response<Self::ReadingsStream>, Status> {
        let delay = QUIESCED_PONG_DELAY.min(self.limits.deadline / 2);
        let pongs = clock::serve(self.local.clone(), request.into_inner().boxed(), delay, self.started);
        Ok(Response::new(pongs))
    }
}

/// Implements `shard.v1.Chats` for the auctions that this node leads.
pub struct ChatsService(pub Arc<dyn ChatBackend>);

#[erased::boxed]
impl Chats for ChatsService {
    type FollowStream = BoxStream<'static, Result<pb::ChatMessage, Status>>;

    async fn say(&self, request: Request<pb::PostMessageRequest>) -> Result<Response<pb::ChatMessage>, Status> {
        let request = request.into_inner();
        let line = request
            .line
            .ok_or_else(|| Status::invalid_argument("the request has no chat message"))?;
        let line = convert::decode_chat_message(line).map_err(|e| Status::invalid_argument(e.to_string()))?;
        let posted = self
            .0
            .post(ShardId(request.shard), &parse_auction_id(&request.auction)?, line)
            .await
            .map_err(to_status)?;
        Ok(Response::new(convert::encode_chat_message(posted)))
    }

    async fn order(&self, request: Request<pb::ModerationRequest>) -> Result<Response<pb::ModerationReply>, Status> {
        let request = request.into_inner();
        let order = convert::decode_moderation(request.action).map_err(|e| Status::invalid_argument(e.to_string()))?;
        let auction = order.auction().clone();
        let result = self
            .0
            .moderate(ShardId(request.shard), order)
            .await
            .map_err(to_status)?;
        Ok(Response::new(convert::encode_moderation_result(&auction, &result)))
    }

    async fn react(&self, request: Request<pb::ReactRequest>) -> Result<Response<pb::ReactReply>, Status> {
        let request = request.into_inner();
        let report = convert::decode_presence_report(&request);
        let auction = parse_auction_id(&request.auction)?;
        let others = self
            .0
            .report_presence(ShardId(request.shard), &auction, report)
            .map_err(to_status)?;
        Ok(Response::new(convert::encode_presence(&others)))
    }

    async fn follow(&self, request: Request<pb::ChatFollowRequest>) -> Result<Response<Self::FollowStream>, Status> {
        let request = request.into_inner();
        let after = request.resume.then_some((request.chat_epoch, request.cseq));
        let lines = self
            .0
            .follow(ShardId(request.shard), &parse_auction_id(&request.auction)?, after)
            .await
            .map_err(to_status)?;
        Ok(Response::new(
            lines.map(|line| Ok(convert::encode_chat_message(line))).boxed(),
        ))
    }

    async fn notes(&self, request: Request<pb::RecordsRequest>) -> Result<Response<pb::RecordsReply>, Status> {
        let pb::RecordsRequest {
            list,
            after_ms,
            after_id,
            limit,
        } = request.into_inner();
        let after = Some((after_ms, after_id)).filter(|(_, id)| !id.is_empty());
        let records = self
            .0
            .archived_records(&list, after, limit as usize)
            .await
            .map_err(to_status)?;
        Ok(Response::new(convert::encode_records(records)))
    }

    async fn listed(
        &self,
        request: Request<pb::ArchiveListsRequest>,
    ) -> Result<Response<pb::ArchiveListsReply>, Status> {
        let pb::ArchiveListsRequest {
            lists,
            after_ms,
            after_id,
            limit,
        } = request.into_inner();
        let after = after_ms.map(|at_ms| (at_ms, after_id));
        let listed = self
            .0
            .archived_lists(&lists, after, limit as usize)
            .await
            .map_err(to_status)?;
        Ok(Response::new(convert::encode_list_pages(listed)))
    }
}

/// Implements `cluster.v1.Cluster`: node status, and the demo's stop call.
pub struct ClusterService {
    /// This node.
    pub me: NodeId,
    /// The admin backend.
    pub node: Arc<dyn AdminBackend>,
}

#[erased::boxed]
impl Cluster for ClusterService {
    async fn status(&self, request: Request<StatusRequest>) -> Result<Response<StatusReply>, Status> {
        let mut reply = if request.get_ref().settings_only {
            StatusReply {
                node: self.me.0,
                settings: self.node.settings(),
                ..StatusReply::default()
            }
        } else {
            self.node.status().await
        };
        (reply.serves_tunnel, reply.stateless) = (true, self.node.is_stateless());
        Ok(Response::new(reply))
    }

    async fn stop(&self, request: Request<StopRequest>) -> Result<Response<StopReply>, Status> {
        if request.into_inner().node != self.me.0 {
            return Err(Status::invalid_argument("the request is addressed to another node"));
        }
        self.node.stop().map_err(to_status)?;
        Ok(Response::new(StopReply {}))
    }
}
