//! The backend traits of the gRPC services: shards, chat and admin. They hide the `Host`, so that the transport can be
//! tested without a cluster.

use archive::{Cursor, ListEntry, Record};
use auction::{
    AuctionId, AuctionView, BidderList, Command, Event, FeedItem, FeedPosition, Id, LeaderEpoch, Reason, Reply,
    ReplyTo, ShardTime, Standing, Verdict,
};
use futures_util::stream::BoxStream;
use marketplace::{
    account::{AccountOp, AccountResult, PushChangesByShard, PushCursors},
    item_media::{self, JobFilter, MediaJob},
    moderation::{self, ChatModeration, ModerationResult},
    order::{self, OrderResult},
    record::{self, RecordReply, RecordRequest},
    topic::Topic,
};
use placement::ShardId;
use proto::cluster::v1::StatusReply;
use raft_store::codec::EncodedCommand;
use router_core::{
    ports::{ChatCommand, ChatMessage, Freshness, PortError},
    presence::{PresenceReport, RemotePresence},
};
use std::sync::Arc;
use tokio::sync::watch;

/// A reading of the clock of a shard that this node leads.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockReading {
    /// The shard.
    pub shard: ShardId,
    /// The leader epoch that the times belong to.
    pub epoch: LeaderEpoch,
    /// The current shard time.
    pub now: ShardTime,
    /// The latest applied timestamp.
    pub(crate) last_applied: ShardTime,
    /// Whether a timer is pending.
    pub(crate) has_timers: bool,
    /// The admission credit: how many commands the shard can drain in `proposer.queue_ms`.
    pub(crate) admission_credit: u32,
    /// The number of edges that share the credit, or 0 if unknown.
    pub(crate) edges: u32,
}

/// The shard backend: operations on this node's replicas.
#[erased::boxed]
pub trait ShardBackend: Send + Sync + 'static {
    /// Submits a command to the local replica.
    async fn submit(&self, shard: ShardId, epoch: u64, command: EncodedCommand) -> Reply;
    /// Like `submit`, but delivers the reply to an address. The default spawns a task.
    fn send(self: Arc<Self>, shard: ShardId, epoch: u64, command: EncodedCommand, reply_to: ReplyTo) {
        tokio::spawn(async move { reply_to.send(self.submit(shard, epoch, command).await) });
    }
    /// The command's verdict, if the local replica can determine it without the leader.
    fn local_verdict(&self, shard: ShardId, command: &Command) -> Option<Verdict>;
    /// Signals that a command is being forwarded to this shard's remote leader. Wakes a quiesced local replica.
    fn wake(&self, shard: ShardId);
    /// Notes that the edge behind a command stream uses this shard.
    fn note_edge(&self, _shard: ShardId, _stream: u64) {}
    /// The auction's final state, if the local replica has it. It is immutable, so the leader is not needed.
    async fn final_view(&self, shard: ShardId, auction: &AuctionId) -> Option<AuctionView>;
    /// Reads one auction.
    async fn read(&self, shard: ShardId, auction: &AuctionId, fresh: Freshness) -> Result<AuctionView, PortError>;
    /// Lists the auctions that have not closed.
    async fn list(&self, shard: ShardId) -> Result<Vec<AuctionView>, PortError>;
    /// Ranks the auctions of several shards for the home page.
    async fn top(&self, shards: &[ShardId], limit: usize) -> Result<Vec<AuctionView>, PortError> {
        let mut views = Vec::new();
        for shard in shards {
            views.extend(self.list(*shard).await?);
        }
        Ok(router_core::ports::top_auctions(views, limit))
    }
    /// Lists a page of closed auctions' ids, in order.
    async fn closed_ids(
        &self,
        shard: ShardId,
        seller: Option<&Id>,
        after: Option<&AuctionId>,
        limit: usize,
    ) -> Result<Vec<AuctionId>, PortError>;
    /// Reads up to `limit` events with a sequence number above `after`.
    async fn events(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<Arc<Event>>, PortError>;
    /// Subscribes to an auction's feed, resuming at `from` if given.
    async fn follow(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        from: Option<FeedPosition>,
    ) -> Result<BoxStream<'static, FeedItem>, PortError>;
    /// Watches a topic. The stream yields at once and after each change.
    fn watch(&self, _shard: ShardId, _topic: Topic) -> Result<BoxStream<'static, ()>, PortError> {
        Err(PortError::NotLeader { hint: None })
    }
    /// Executes an account command.
    async fn account_command(
        &self,
        _shard: ShardId,
        _account: Id,
        _action: AccountOp,
    ) -> Result<AccountResult, PortError> {
        Err(PortError::NotFound)
    }
    /// The push subscribers that have changed since `after`, for every shard that this node leads.
    fn push_changes(&self, _after: &PushCursors) -> PushChangesByShard {
        PushChangesByShard::new()
    }
    /// The orders whose payment may still need clearing, in the shards that this node leads.
    fn uncleared(&self) -> Vec<(AuctionId, Arc<order::Order>)> {
        Vec::new()
    }
    /// The media processing jobs that are waiting for a worker.
    fn pending_jobs(&self) -> Vec<MediaJob> {
        Vec::new()
    }
    /// The galleries in the local replica of a shard.
    fn local_galleries(&self, _shard: ShardId) -> Vec<(AuctionId, item_media::Gallery)> {
        Vec::new()
    }
    /// Queries the media processing jobs in the shards that this node leads.
    fn jobs(&self, _query: &JobFilter, _limit: usize) -> Vec<MediaJob> {
        Vec::new()
    }
    /// Applies the command, if any, and returns the auction's item media.
    async fn media_command(
        &self,
        _shard: ShardId,
        _auction: &AuctionId,
        _command: Option<item_media::MediaCommand>,
    ) -> Result<item_media::MediaResult, PortError> {
        Ok(Err(Reason::NotFound))
    }
    /// Applies the command, if any, and returns the auction's order.
    async fn order_command(
        &self,
        _shard: ShardId,
        _auction: &AuctionId,
        _command: Option<order::OrderCommand>,
    ) -> Result<OrderResult, PortError> {
        Err(PortError::NotFound)
    }
    /// Reads or writes records.
    async fn record_request(&self, _shard: ShardId, _request: RecordRequest) -> Result<RecordReply, PortError> {
        Err(PortError::NotLeader { hint: None })
    }
    /// A page of the keys of a shard that this node leads.
    async fn scan_keys(&self, _shard: ShardId, _scan: record::KeyScan) -> Result<Vec<record::ScanKey>, PortError> {
        Err(PortError::NotLeader { hint: None })
    }
    /// The records of one kind in the shards that this node leads.
    fn led_records(&self, _kind: &str) -> Vec<record::Record> {
        Vec::new()
    }
    /// The due jobs in the shards that this node leads, up to `limit` per shard and queue.
    fn due_jobs(&self, _now_ms: u64, _limit: usize) -> record::DueJobs {
        record::DueJobs::default()
    }
    /// Changes when `due_jobs` may have. The default has no sender.
    fn job_changes(&self) -> watch::Receiver<u64> {
        watch::channel(0).1
    }
    /// A bidder's position in an auction.
    async fn standing(&self, _shard: ShardId, _auction: &AuctionId, _bidder: &Id) -> Result<Standing, PortError> {
        Err(PortError::NotLeader { hint: None })
    }
    /// An auction's bidders after a version.
    fn bidder_list(&self, _shard: ShardId, _auction: &AuctionId, _after: u64) -> Result<BidderList, PortError> {
        Err(PortError::NotLeader { hint: None })
    }
    /// Lists the unclosed auctions in which a bidder leads or has a pre-bid.
    async fn active_bids(&self, _shard: ShardId, _bidder: &Id) -> Result<Vec<AuctionId>, PortError> {
        Err(PortError::NotLeader { hint: None })
    }
    /// A room's chat moderation settings, from the local replica.
    fn moderation_settings(&self, _shard: ShardId, _auction: &AuctionId) -> Option<Arc<ChatModeration>> {
        None
    }
    /// Why a room has no such settings.
    async fn chat_refusal(&self, _shard: ShardId, _auction: &AuctionId) -> Reason {
        Reason::NotFound
    }
    /// Whether a user is banned from an auction.
    fn is_banned(&self, _shard: ShardId, _auction: &AuctionId, _user: &Id) -> bool {
        false
    }
    /// Changes a room's chat moderation settings.
    async fn moderation_command(
        &self,
        _shard: ShardId,
        _command: moderation::ModerationCommand,
    ) -> Result<ModerationResult, PortError> {
        Err(PortError::NotFound)
    }
    /// Wall-clock time in Unix milliseconds.
    fn wall_ms(&self) -> u64 {
        0
    }
    /// Reads the clocks of the shards that this node leads.
    fn clock_readings(&self) -> Vec<ClockReading>;
    /// If all local shards are quiesced, returns a receiver that changes when one wakes.
    fn quiesced(&self) -> Option<watch::Receiver<u64>>;
}

/// The chat backend for the auctions that this node leads.
#[erased::boxed]
pub trait ChatBackend: Send + Sync + 'static {
    /// Executes a moderation command.
    async fn moderate(&self, _shard: ShardId, _command: ChatCommand) -> Result<ModerationResult, PortError> {
        Err(PortError::NotFound)
    }
    /// Reads a page of chat or audit records from this node's archive.
    async fn archived_records(
        &self,
        _list: &str,
        _after: Option<Cursor>,
        _limit: usize,
    ) -> Result<Vec<Record>, PortError> {
        Ok(Vec::new())
    }
    /// Reads a page of each of these auction lists from this node's archive.
    async fn archived_lists(
        &self,
        _lists: &[String],
        _after: Option<Cursor>,
        _limit: usize,
    ) -> Result<Vec<Vec<ListEntry>>, PortError> {
        Ok(Vec::new())
    }
    /// Records an edge's viewers and reactions, and returns the presence at the other edges.
    fn report_presence(
        &self,
        _shard: ShardId,
        _auction: &AuctionId,
        _report: PresenceReport,
    ) -> Result<RemotePresence, PortError> {
        Ok(RemotePresence::default())
    }
    /// Posts a chat message.
    async fn post(&self, shard: ShardId, auction: &AuctionId, line: ChatMessage) -> Result<ChatMessage, PortError>;
    /// Subscribes to the messages after a (chat epoch, sequence number) position.
    async fn follow(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        after: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatMessage>, PortError>;
}

/// The admin backend of the `Cluster` service.
#[erased::boxed]
pub trait AdminBackend: Send + Sync + 'static {
    /// The status of this node's replicas, streams and clock.
    async fn status(&self) -> StatusReply;
    /// The settings report that peers compare with their own configuration.
    fn settings(&self) -> Option<proto::cluster::v1::SettingsReport> {
        None
    }
    /// Whether this node lacks the `shard` role.
    fn is_stateless(&self) -> bool {
        false
    }
    /// Kills this process with SIGKILL. Allowed only in demo mode.
    fn stop(&self) -> Result<(), PortError>;
}
