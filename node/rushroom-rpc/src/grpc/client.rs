//! The gRPC client for one other node, with a lazily connected channel and a clock stream.

use super::call_stream::{CallService, CallStream};
use super::clock::{ClockClient, PeerHealth};
use super::command_stream::CommandStream;
use super::propagation::{clock::Clocked, priority};
use super::subscriptions::Multiplexer;
use super::{ClockEstimates, GrpcLimits, LEADER_HINT_KEY, convert};
use archive::{Cursor, ListEntry, Record};
use auction::{AuctionId, AuctionView, BidderList, Event, Id, Reply, Standing};
use bytes::Bytes;
use marketplace::{
    account::{AccountCommand, AccountOp, AccountResult},
    item_media,
    moderation::ModerationResult,
    order::{self, OrderResult},
    record::{RecordReply, RecordRequest},
};
use placement::{NodeId, ShardId};
use proto::cluster::v1::admin_client::AdminClient;
use proto::cluster::v1::cluster_client::ClusterClient;
use proto::cluster::v1::{
    OverviewReply, OverviewRequest, SettingsReport, StatusReply, StatusRequest, StopRequest, UpdateCapturesRequest,
};
use proto::shard::v1::{
    self as pb, chats_client::ChatsClient, commerce_client::CommerceClient, shards_client::ShardsClient,
};
use raft_store::{Connector, HybridClock, codec::ProtoCodec as _};
use router_core::{
    ports::{ChatCommand, ChatMessage, Freshness, PortError, Refusal},
    presence::{PresenceReport, RemotePresence},
};
use std::sync::Arc;
use std::time::Duration;
use tokio_stream::wrappers::ReceiverStream;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Response, Status};

/// Timeout for TCP, TLS and the server's first frame: three round trips of 300 ms, and one retransmission.
const CONNECT_TIMEOUT: Duration = Duration::from_millis(1_500);
/// HTTP/2 keepalive interval and timeout. The timeout covers a round trip of 300 ms and one retransmission.
const KEEP_ALIVE: Duration = Duration::from_secs(1);
/// Keepalive timeout of the HLS connection, where a pong may wait behind several parts in TCP slow start.
const HLS_KEEP_ALIVE_TIMEOUT: Duration = Duration::from_secs(3);
/// HTTP/2 stream window. The connection window is larger, so that a lagging feed cannot block commands.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
/// Maximum size of a response that lists auctions or orders.
const MAX_LIST_BYTES: usize = 64 << 20;

/// The client for one other node.
#[derive(Clone)]
pub struct PeerClient {
    node: NodeId,
    pub(super) address: String,
    pub channel: Channel,
    /// The same connection, for the calls that read or change shards.
    clocked: Clocked<Channel>,
    /// A second connection, which opens with the first request for an HLS file.
    pub(super) hls_channel: Channel,
    pub(super) commands: CommandStream,
    shard_calls: CallStream,
    operations: CallStream,
    pub(super) subscriptions: Multiplexer,
    pub(super) limits: GrpcLimits,
    pub health: Arc<PeerHealth>,
}

impl PeerClient {
    pub fn new(
        node: NodeId,
        address: &str,
        limits: GrpcLimits,
        dial: &Connector,
        clock: HybridClock,
        fence: super::ClusterFence,
    ) -> Option<PeerClient> {
        let endpoint = Endpoint::from_shared(format!("http://{address}"))
            .inspect_err(|error| tracing::error!(node = node.0, %error, "a peer has an invalid gRPC address"))
            .ok()?
            .connect_timeout(CONNECT_TIMEOUT)
            .tcp_nodelay(true)
            .initial_connection_window_size(STREAM_WINDOW_BYTES * 4)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .http2_keep_alive_interval(KEEP_ALIVE)
            .keep_alive_timeout(KEEP_ALIVE)
            .keep_alive_while_idle(true);
        let channel = dial.channel(node, &endpoint);
        let clocked = Clocked::client(channel.clone(), clock).fenced(fence);
        let link = CommandStream::spawn(clocked.clone(), limits);
        Some(PeerClient {
            node,
            address: address.to_owned(),
            shard_calls: CallStream::spawn(CallService::Shards, clocked.clone(), limits),
            operations: CallStream::spawn(CallService::Commerce, clocked.clone(), limits),
            subscriptions: Multiplexer::new(clocked.clone(), limits.deadline),
            channel,
            clocked,
            hls_channel: dial.channel(node, &endpoint.keep_alive_timeout(HLS_KEEP_ALIVE_TIMEOUT)),
            commands: link,
            limits,
            health: Arc::default(),
        })
    }

    /// The connection, for the clients of other services.
    pub fn channel(&self) -> Channel {
        self.channel.clone()
    }

    /// The second connection, on which large messages do not delay bids.
    pub fn bulk_channel(&self) -> Channel {
        self.hls_channel.clone()
    }

    fn shards(&self) -> ShardsClient<Clocked<Channel>> {
        ShardsClient::new(self.clocked.clone()).max_decoding_message_size(self.limits.message_max)
    }

    pub(super) fn request<T>(&self, message: T) -> Request<T> {
        rushroom_metrics::peer_calls("unary", 1);
        priority::request(message, self.limits.deadline)
    }

    /// Calls `method` over `stream`, or with `unary` if the request is too large for it.
    async fn call<Q: prost::Message, R: prost::Message + Default, F: Future<Output = Result<Response<R>, Status>>>(
        &self,
        stream: &CallStream,
        method: &'static str,
        request: Q,
        unary: impl FnOnce(Request<Q>) -> F,
    ) -> Result<R, PortError> {
        let streamed = stream.call(method, &request).await;
        let result = match streamed {
            Some(result) => result,
            None => Box::pin(unary(self.request(request))).await.map(Response::into_inner),
        };
        result.map_err(|status| self.port_error(&status))
    }

    pub(super) fn port_error(&self, status: &Status) -> PortError {
        match status.code() {
            Code::NotFound => PortError::NotFound,
            Code::FailedPrecondition => {
                let hint = status
                    .metadata()
                    .get(LEADER_HINT_KEY)
                    .and_then(|v| v.to_str().ok())
                    .and_then(|v| v.parse().ok());
                PortError::NotLeader { hint: hint.map(NodeId) }
            }
            Code::InvalidArgument | Code::ResourceExhausted | Code::PermissionDenied => {
                priority::note_refusal(status);
                PortError::Refused(Refusal::decode(status.message()))
            }
            _ => PortError::Unreachable(self.node.0),
        }
    }

    /// Logs a response that cannot be decoded, and treats the peer as unreachable.
    pub fn malformed<T>(&self, error: T) -> PortError
    where
        T: std::fmt::Display,
    {
        tracing::error!(node = self.node.0, %error, "received a malformed response from a peer");
        PortError::Unreachable(self.node.0)
    }

    /// Forwards an encoded command. Returns `Unknown` if no reply arrives within the deadline.
    pub async fn submit(&self, shard: ShardId, epoch: u64, command: Bytes) -> Reply {
        let response = self.commands.submit(shard, epoch, command);
        tokio::time::timeout(self.limits.deadline, response)
            .await
            .unwrap_or(Reply::Unknown)
    }

    /// Reads one auction.
    #[erased::boxed]
    pub async fn read(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        freshness: Freshness,
    ) -> Result<AuctionView, PortError> {
        let freshness = Some(match freshness {
            Freshness::Linearizable => pb::read_request::Freshness::Linearizable(true),
            Freshness::AtLeast(seq) => pb::read_request::Freshness::AtLeast(seq),
        });
        let request = pb::ReadRequest {
            shard: shard.0,
            auction: auction.into(),
            freshness,
        };
        let unary = |request| async move { self.shards().read(request).await };
        let reply = self.call(&self.shard_calls, "Read", request, unary).await?;
        convert::decode_view(reply.view).map_err(|e| self.malformed(e))
    }

    /// Lists a shard's auctions that have not closed.
    #[erased::boxed]
    pub async fn list(&self, shard: ShardId) -> Result<Vec<AuctionView>, PortError> {
        let request = self.request(pb::ListRequest { shard: shard.0 });
        let mut client = ShardsClient::new(self.clocked.clone()).max_decoding_message_size(MAX_LIST_BYTES);
        let reply = client.list(request).await.map_err(|s| self.port_error(&s))?;
        let views = reply.into_inner().views.into_iter().map(AuctionView::from_proto);
        views.collect::<Result<_, _>>().map_err(|e| self.malformed(e))
    }

    /// Ranks the auctions of several shards for the home page.
    #[erased::boxed]
    pub async fn top(&self, shards: &[ShardId], limit: usize) -> Result<Vec<AuctionView>, PortError> {
        let request = self.request(pb::TopRequest {
            shards: shards.iter().map(|shard| shard.0).collect(),
            limit: u32::try_from(limit).unwrap_or(u32::MAX),
        });
        let reply = self.shards().top(request).await.map_err(|s| self.port_error(&s))?;
        let views = reply.into_inner().views.into_iter().map(AuctionView::from_proto);
        views.collect::<Result<_, _>>().map_err(|e| self.malformed(e))
    }

    /// Lists a page of closed auctions' ids, in order.
    pub(crate) async fn closed_ids(
        &self,
        shard: ShardId,
        seller: Option<&Id>,
        after: Option<&AuctionId>,
        limit: usize,
    ) -> Result<Vec<AuctionId>, PortError> {
        let request = self.request(pb::ListFinishedRequest {
            seller: seller.map_or_else(String::new, Into::into),
            shard: shard.0,
            after: after.map_or_else(String::new, Into::into),
            limit: u32::try_from(limit).unwrap_or(u32::MAX),
        });
        let reply = self.shards().over(request).await.map_err(|s| self.port_error(&s))?;
        self.parse_auction_ids(&reply.into_inner().auctions)
    }

    /// Lists the unclosed auctions in which a bidder leads or has a pre-bid.
    pub(crate) async fn active_bids(&self, shard: ShardId, bidder: &Id) -> Result<Vec<AuctionId>, PortError> {
        let request = self.request(pb::ActiveBidsRequest {
            shard: shard.0,
            bidder: bidder.into(),
        });
        let reply = self
            .shards()
            .active_bids(request)
            .await
            .map_err(|s| self.port_error(&s))?;
        self.parse_auction_ids(&reply.into_inner().auctions)
    }

    fn parse_auction_ids(&self, ids: &[String]) -> Result<Vec<AuctionId>, PortError> {
        let parse = |text: &String| AuctionId::parse(text).ok_or_else(|| self.malformed("invalid auction id"));
        ids.iter().map(parse).collect()
    }

    /// Reads up to `limit` events with a sequence number above `after`.
    #[erased::boxed]
    pub async fn events(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<Arc<Event>>, PortError> {
        let limit = u32::try_from(limit).unwrap_or(u32::MAX);
        let request = pb::EventsRequest {
            shard: shard.0,
            auction: auction.into(),
            after,
            limit,
        };
        let unary = |request| async move { self.shards().events(request).await };
        let reply = self.call(&self.shard_calls, "Events", request, unary).await?;
        let events = reply.events.into_iter().map(|e| Event::from_proto(e).map(Arc::new));
        events.collect::<Result<_, _>>().map_err(|e| self.malformed(e))
    }

    /// Executes an account command.
    pub(crate) async fn account_command(
        &self,
        shard: ShardId,
        account: &Id,
        action: AccountOp,
    ) -> Result<AccountResult, PortError> {
        let command = AccountCommand {
            account: account.clone(),
            // The leader assigns the timestamp.
            now_ms: 0,
            op: action,
        };
        let request = pb::AccountRequest {
            shard: shard.0,
            command: Some(command.to_proto()),
        };
        let unary = |request| async move { self.shards().person(request).await };
        let reply = self.call(&self.shard_calls, "Person", request, unary).await?;
        convert::decode_account_result(reply).map_err(|e| self.malformed(e))
    }

    /// Reads or writes records.
    pub(crate) async fn record_request(
        &self,
        shard: ShardId,
        request: RecordRequest,
    ) -> Result<RecordReply, PortError> {
        let request = pb::ShardRecordRequest {
            shard: shard.0,
            request: Some(request.to_proto()),
        };
        let unary = |request| async move { self.shards().records(request).await };
        let reply = self.call(&self.shard_calls, "Records", request, unary).await?;
        RecordReply::from_proto(reply).map_err(|e| self.malformed(e))
    }

    /// Runs a commerce operation at the shard's leader.
    #[erased::boxed]
    pub async fn run_operation(&self, shard: ShardId, operation: Bytes) -> Result<Bytes, PortError> {
        let request = pb::OperationRequest {
            shard: shard.0,
            operation,
        };
        let unary = |request| async move {
            let mut client = CommerceClient::new(self.clocked.clone()).max_decoding_message_size(MAX_LIST_BYTES);
            client.run_operation(request).await
        };
        let reply = self.call(&self.operations, "RunOperation", request, unary).await?;
        Ok(reply.result)
    }

    /// Reads a bidder's position in an auction.
    pub(crate) async fn standing(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        bidder: &Id,
    ) -> Result<Standing, PortError> {
        let request = self.request(pb::StandingRequest {
            shard: shard.0,
            auction: auction.into(),
            bidder: bidder.into(),
        });
        let reply = self.shards().standing(request).await;
        let reply = reply.map_err(|s| self.port_error(&s))?.into_inner();
        Ok(Standing {
            seq: reply.seq,
            has_bid: reply.has_bid,
            max_bid: reply.max_bid,
            pre_bid: reply.pre_bid,
            reserve: reply.reserve,
        })
    }

    /// Lists an auction's bidders.
    pub(crate) async fn bidder_list(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        after: u64,
    ) -> Result<BidderList, PortError> {
        let request = self.request(pb::BidderListRequest {
            shard: shard.0,
            auction: auction.into(),
            after,
        });
        let reply = self.shards().bidder_list(request).await;
        let reply = reply.map_err(|s| self.port_error(&s))?.into_inner();
        Ok(BidderList {
            seq: reply.seq,
            bidders: reply.bidders.iter().filter_map(|bidder| Id::parse(bidder)).collect(),
        })
    }

    /// Applies the command, if any, and returns the auction's order.
    pub(crate) async fn order_command(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        command: Option<order::OrderCommand>,
    ) -> Result<OrderResult, PortError> {
        let request = pb::OrderCommandRequest {
            shard: shard.0,
            auction: auction.into(),
            command: command.map(|command| command.to_proto()),
        };
        let unary = |request| async move { self.shards().deal(request).await };
        let reply = self.call(&self.shard_calls, "Deal", request, unary).await?;
        convert::decode_order_result(reply).map_err(|e| self.malformed(e))
    }

    /// Applies the command, if any, and returns the auction's item media.
    pub(crate) async fn media_command(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        command: Option<item_media::MediaCommand>,
    ) -> Result<item_media::MediaResult, PortError> {
        let request = self.request(pb::ItemMediaRequest {
            shard: shard.0,
            auction: auction.into(),
            command: command.map(|command| command.to_proto()),
        });
        let reply = self.shards().goods(request).await.map_err(|s| self.port_error(&s))?;
        convert::decode_media_result(reply.into_inner()).map_err(|e| self.malformed(e))
    }

    /// Queries the media processing jobs in the shards that the peer leads.
    pub(crate) async fn jobs(
        &self,
        query: &item_media::JobFilter,
        limit: usize,
    ) -> Result<Vec<item_media::MediaJob>, PortError> {
        let request = self.request(convert::encode_job_query(query, limit));
        let reply = self.shards().jobs(request).await.map_err(|s| self.port_error(&s))?;
        convert::decode_jobs(reply.into_inner()).map_err(|e| self.malformed(e))
    }

    /// Posts a chat message.
    pub(crate) async fn post_chat(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        line: ChatMessage,
    ) -> Result<ChatMessage, PortError> {
        let line = Some(convert::encode_chat_message(line));
        let request = self.request(pb::PostMessageRequest {
            shard: shard.0,
            auction: auction.into(),
            line,
        });
        let reply = ChatsClient::new(self.clocked.clone())
            .say(request)
            .await
            .map_err(|s| self.port_error(&s))?;
        convert::decode_chat_message(reply.into_inner()).map_err(|e| self.malformed(e))
    }

    /// Reports this edge's viewers and reactions, and returns the presence at the other edges.
    pub(crate) async fn report_presence(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        report: PresenceReport,
    ) -> Result<RemotePresence, PortError> {
        let request = self.request(convert::encode_presence_report(shard, auction, &report));
        let reply = ChatsClient::new(self.clocked.clone()).react(request).await;
        let reply = reply.map_err(|s| self.port_error(&s))?.into_inner();
        Ok(convert::decode_presence(&reply))
    }

    /// Executes a chat moderation command.
    pub(crate) async fn moderate(&self, shard: ShardId, order: ChatCommand) -> Result<ModerationResult, PortError> {
        let request = self.request(pb::ModerationRequest {
            shard: shard.0,
            action: Some(convert::encode_moderation(&order)),
        });
        let reply = ChatsClient::new(self.clocked.clone()).order(request).await;
        let reply = reply.map_err(|s| self.port_error(&s))?.into_inner();
        convert::decode_moderation_result(reply).map_err(|e| self.malformed(e))
    }

    /// Reads a page of chat or audit records from the peer's archive.
    pub(crate) async fn archived_records(
        &self,
        list: &str,
        after: Option<Cursor>,
        limit: usize,
    ) -> Result<Vec<Record>, PortError> {
        let (after_ms, after_id) = after.unwrap_or_default();
        let request = self.request(pb::RecordsRequest {
            list: list.to_owned(),
            after_ms,
            after_id,
            limit: u32::try_from(limit).unwrap_or(u32::MAX),
        });
        let reply = ChatsClient::new(self.clocked.clone()).notes(request).await;
        let reply = reply.map_err(|s| self.port_error(&s))?;
        Ok(convert::decode_records(list, reply.into_inner()))
    }

    /// Reads a page of each of these auction lists from the peer's archive.
    pub(crate) async fn archived_lists(
        &self,
        lists: &[String],
        after: Option<Cursor>,
        limit: usize,
    ) -> Result<Vec<Vec<ListEntry>>, PortError> {
        let (after_ms, after_id) = after.unzip();
        let request = self.request(pb::ArchiveListsRequest {
            lists: lists.to_vec(),
            after_ms,
            after_id: after_id.unwrap_or_default(),
            limit: u32::try_from(limit).unwrap_or(u32::MAX),
        });
        let reply = ChatsClient::new(self.clocked.clone()).listed(request).await;
        let reply = reply.map_err(|s| self.port_error(&s))?;
        Ok(convert::decode_list_pages(reply.into_inner()))
    }

    /// Fetches the status of the peer's replicas, streams and clock.
    #[erased::boxed]
    pub async fn status(&self) -> Result<StatusReply, PortError> {
        let request = self.request(StatusRequest::default());
        let reply = ClusterClient::new(self.channel.clone())
            .status(request)
            .await
            .map_err(|s| self.port_error(&s))?;
        Ok(reply.into_inner())
    }

    /// `None` if the node does not respond.
    #[erased::boxed]
    pub async fn settings(&self) -> Option<SettingsReport> {
        let request = self.request(StatusRequest { settings_only: true });
        let reply = ClusterClient::new(self.channel.clone())
            .status(request)
            .await
            .ok()?
            .into_inner();
        reply.settings.filter(|_| reply.node == self.node.0)
    }

    /// Fetches the peer's own view of the cluster.
    #[erased::boxed]
    pub async fn overview(&self) -> Result<OverviewReply, PortError> {
        let request = self.request(OverviewRequest { local_only: true });
        let reply = AdminClient::new(self.channel.clone()).overview(request).await;
        Ok(reply.map_err(|s| self.port_error(&s))?.into_inner())
    }

    /// Arms, renews or releases the peer's captures for a cluster backup. The error is the reason.
    #[erased::boxed]
    pub async fn update_captures(&self, request: UpdateCapturesRequest) -> Result<(), String> {
        // Not `self.request`: a renewal waits for the time of the backup, which can be further away than that deadline.
        let mut client = AdminClient::new(self.channel.clone());
        let reply = client.update_captures(request).await;
        reply.map(drop).map_err(|status| status.message().to_owned())
    }

    /// Kills the peer's process. Allowed only in demo mode.
    #[erased::boxed]
    pub async fn stop(&self) -> Result<(), PortError> {
        let request = self.request(StopRequest { node: self.node.0 });
        ClusterClient::new(self.channel.clone())
            .stop(request)
            .await
            .map_err(|s| self.port_error(&s))?;
        Ok(())
    }

    /// Follows the peer's clocks, which also shows its liveness and distance. Never returns.
    pub(super) async fn follow_clocks(self, clocks: Arc<ClockEstimates>, interval: Duration) {
        let client = ClockClient::new(self.node, clocks, self.health.clone(), interval, self.limits.deadline);
        let open = move |pings| {
            let mut shards = self.shards();
            async move { Ok(shards.readings(ReceiverStream::new(pings)).await?.into_inner()) }
        };
        client.run(open).await;
    }
}
