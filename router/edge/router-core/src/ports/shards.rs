//! The ports to the replicated state. A method that takes a `node` calls that node, which may be this one.

use super::{PortError, Subscribed, top_auctions};
use auction::{
    AuctionId, AuctionView, BidderList, Command, FeedItem, FeedPosition, Id, Reply, ReplyTo, ShardTime, Standing,
    Verdict,
};
use bytes::Bytes;
use futures_util::stream::BoxStream;
use marketplace::{
    account::{AccountOp, AccountResult, PushChangesByShard, PushCursors},
    item_media::{self, JobFilter, MediaJob},
    order::{self, OrderResult},
    record::{DueJobs, KeyScan, Record, RecordReply, RecordRequest, ScanKey},
    topic::Topic,
};
use placement::{ClusterMap, NodeId, ShardId, roster::Roster};
use std::sync::Arc;
use tokio::sync::watch;

/// This node's estimate of a shard leader's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockEstimate {
    /// The estimated current shard time.
    pub now: ShardTime,
    /// Error bound: half the round-trip time of the underlying sample.
    pub err_ms: u32,
    /// The one-way delay from this node to the leader. 0 if the leader is this node or on the same LAN.
    pub delay_ms: u32,
    /// The clock has stopped, or its leader has gone silent, so countdowns must freeze.
    pub stalled: bool,
    /// Time until the clock counts as stalled unless a sample arrives. `None` if it already does.
    pub stalls_in_ms: Option<u32>,
}

/// An auction's latest applied version on one replica.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct AuctionHead {
    /// The version.
    pub seq: u64,
    /// Whether the reserve is met, which no event reports. `None` if there is no reserve.
    pub reserve_met: Option<bool>,
}

impl From<&AuctionView> for AuctionHead {
    fn from(view: &AuctionView) -> AuctionHead {
        AuctionHead {
            seq: view.seq,
            reserve_met: view.reserve_met,
        }
    }
}

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// Linearizable: ReadIndex at the leader.
    Linearizable,
    /// Any replica that has at least this version of the auction. 0 accepts any version.
    AtLeast(u64),
}

/// A command and its encoding, which all attempts share and the leader logs. It is immutable, so the two always agree.
#[derive(Clone, Debug)]
pub struct OutgoingCommand {
    command: Command,
    bytes: Bytes,
}

impl OutgoingCommand {
    /// Encodes a command for `port`.
    #[must_use]
    pub fn new(port: &dyn Auctions, command: Command) -> OutgoingCommand {
        let bytes = port.encode(&command);
        OutgoingCommand { command, bytes }
    }

    /// The command and its encoding.
    #[must_use]
    pub fn into_parts(self) -> (Command, Bytes) {
        (self.command, self.bytes)
    }
}

/// Commands, reads and feeds of the auctions in the shards' replicas.
#[erased::boxed]
pub trait Auctions: Send + Sync + 'static {
    /// Encodes a command in the log's format, for [`OutgoingCommand`].
    fn encode(&self, command: &Command) -> Bytes;

    /// Sends a command to `node`, the presumed leader of `shard`. Transport errors become `Reply::Unknown`.
    async fn submit(&self, node: NodeId, shard: ShardId, epoch: u64, command: OutgoingCommand) -> Reply;

    /// Like `submit`, but delivers the reply to an address, and has no timeout. The default spawns a task.
    fn send(self: Arc<Self>, node: NodeId, shard: ShardId, epoch: u64, command: OutgoingCommand, reply_to: ReplyTo) {
        tokio::spawn(async move { reply_to.send(self.submit(node, shard, epoch, command).await) });
    }

    /// Returns a command's verdict if a local replica determines it regardless of what the leader has in flight: the
    /// command was already applied, or it is a bid that is definitively too low or too late. Must not block.
    fn local_verdict(&self, shard: ShardId, command: &Command) -> Option<Verdict>;

    /// The leader's latest admission credit: the number of commands it can process within `proposer.queue_ms`. All
    /// edges together keep at most this many in flight. For a distant leader, it is raised by the number that the
    /// leader processes in one round trip. `None` if the leader has reported nothing.
    fn admission_credit(&self, shard: ShardId) -> Option<u32>;

    /// The number of edges that share the admission credit, if the leader reports it.
    fn admission_edges(&self, _shard: ShardId) -> Option<u32> {
        None
    }

    /// Reads an auction from `node`'s replica of `shard`.
    async fn read(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        fresh: Freshness,
    ) -> Result<AuctionView, PortError>;

    /// Reads a bidder's private position in an auction, at the shard's leader.
    async fn standing(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        bidder: &Id,
    ) -> Result<Standing, PortError>;

    /// Lists an auction's bidders for a caller that has those of version `after`, at the shard's leader and without a
    /// quorum read. The version is 0 if the leader cannot list them.
    async fn bidder_list(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        after: u64,
    ) -> Result<BidderList, PortError>;

    /// A linearizable read of the unclosed auctions in which a bidder leads or has a pre-bid.
    async fn active_bids(&self, node: NodeId, shard: ShardId, bidder: &Id) -> Result<Vec<AuctionId>, PortError>;

    /// Lists the auctions in `node`'s replica that are not closed, sorted by id.
    async fn list(&self, node: NodeId, shard: ShardId) -> Result<Vec<AuctionView>, PortError>;

    /// The [`top_auctions`] of `node`'s replicas of `shards`. Fails if one is missing, or if the node's release cannot
    /// rank.
    async fn top(&self, node: NodeId, shards: &[ShardId], limit: usize) -> Result<Vec<AuctionView>, PortError> {
        let mut views = Vec::new();
        for shard in shards {
            views.extend(self.list(node, *shard).await?);
        }
        Ok(top_auctions(views, limit))
    }

    /// Lists up to `limit` ids of closed auctions in `node`'s replica, sorted and starting after `after`.
    /// With a `seller`, it may still include some auctions of others.
    async fn closed_ids(
        &self,
        node: NodeId,
        shard: ShardId,
        seller: Option<&Id>,
        after: Option<&AuctionId>,
        limit: usize,
    ) -> Result<Vec<AuctionId>, PortError>;

    /// Subscribes to an auction's feed on `node`'s replica. The feed continues without gaps after `from`, or starts
    /// with a snapshot. It ends when the node fails, and the caller then resumes elsewhere from its last position.
    async fn follow(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        from: Option<FeedPosition>,
    ) -> Result<BoxStream<'static, FeedItem>, PortError>;

    /// Watches a topic on `node`'s replica. The stream yields at once and after each change, and ends when the node
    /// fails.
    async fn watch(&self, node: NodeId, shard: ShardId, topic: &Topic) -> Subscribed<()>;

    /// Streams an auction's head on `node`'s replica: at once, and then after changes, at most once a second.
    async fn follow_head(&self, node: NodeId, shard: ShardId, auction: &AuctionId) -> Subscribed<AuctionHead>;

    /// Reads up to `limit` of an auction's events after `after` from `node`'s replica.
    async fn events(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<Arc<auction::Event>>, PortError>;
}

/// The accounts stored in the shards.
#[erased::boxed]
pub trait Accounts: Send + Sync + 'static {
    /// Runs an account command or query at the shard's leader. Safe to retry.
    async fn account_command(
        &self,
        node: NodeId,
        shard: ShardId,
        account: &Id,
        command: AccountOp,
    ) -> Result<AccountResult, PortError>;

    /// The push subscribers that have changed since `after`, for every shard that this node leads.
    fn push_changes(&self, after: &PushCursors) -> PushChangesByShard;
}

/// The versioned records stored in the shards.
#[erased::boxed]
pub trait Records: Send + Sync + 'static {
    /// Runs a query or a commit at the shard's leader.
    async fn record_request(
        &self,
        node: NodeId,
        shard: ShardId,
        request: RecordRequest,
    ) -> Result<RecordReply, PortError>;

    /// The records of one kind in the shards that this node leads. Blocks unless the kind is resident.
    fn led_records(&self, kind: &str) -> Vec<Record>;

    /// A page of the keys of a shard that this node leads.
    async fn scan_keys(&self, _shard: ShardId, _scan: KeyScan) -> Result<Vec<ScanKey>, PortError> {
        Err(PortError::NotLeader { hint: None })
    }

    /// Has the shard's leader run a commerce operation. `None` means that `node` is this node, and that it leads.
    async fn forward_operation(
        &self,
        node: NodeId,
        shard: ShardId,
        operation: Bytes,
    ) -> Result<Option<Bytes>, PortError>;

    /// The due jobs in the shards that this node leads, up to `limit` per shard and queue.
    fn due_jobs(&self, now_ms: u64, limit: usize) -> DueJobs;

    /// Changes when this node gains or loses a shard, and when a job or an active show is written in one that it leads.
    fn job_changes(&self) -> watch::Receiver<u64>;

    /// The cluster's Unix time in milliseconds.
    fn wall_ms(&self) -> u64;
}

/// The orders that releases 0.1.0 and 0.2.0 stored beside their auctions. Only the migration uses them.
#[erased::boxed]
pub trait Orders: Send + Sync + 'static {
    /// Applies the command, if any, at the shard's leader and returns the auction's order.
    async fn order_command(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        command: Option<order::OrderCommand>,
    ) -> Result<OrderResult, PortError>;

    /// Orders with a pending payout or refund in the shards that this node leads.
    fn uncleared_orders(&self) -> Vec<(AuctionId, Arc<order::Order>)>;
}

/// Items' images and videos, and the jobs that process them.
#[erased::boxed]
pub trait MediaJobs: Send + Sync + 'static {
    /// Returns an auction's item media from `node`'s replica. With a command, `node` must be the leader and applies it
    /// first.
    async fn media_command(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        command: Option<item_media::MediaCommand>,
    ) -> Result<item_media::MediaResult, PortError>;

    /// The galleries in this node's replica of a shard.
    fn local_galleries(&self, shard: ShardId) -> Vec<(AuctionId, item_media::Gallery)>;

    /// Unclaimed media jobs, according to this node's replicas.
    fn pending_jobs(&self) -> Vec<MediaJob>;

    /// Up to `limit` matching media jobs from the shards that `node` leads.
    async fn jobs(&self, node: NodeId, filter: &JobFilter, limit: usize) -> Result<Vec<MediaJob>, PortError>;
}

/// This node's view of each shard's clock and leader.
pub trait ShardClocks: Send + Sync + 'static {
    /// The estimate of a shard's clock, or `None` before the first sample.
    fn clock(&self, shard: ShardId) -> Option<ClockEstimate>;

    /// Changes whenever the shard's clock deviates from its estimate (after a stall or a leader change), so that
    /// displayed countdowns can be corrected immediately.
    fn clock_changes(&self, shard: ShardId) -> watch::Receiver<u64>;

    /// Reports that an auction was live at shard time `at`. An idle shard's clock stands still, and the event that
    /// starts it usually arrives before its next reading.
    fn note_live_auction(&self, _shard: ShardId, _at: ShardTime) {}

    /// The shard's leader, as far as this node knows.
    fn leader(&self, shard: ShardId) -> Option<NodeId>;

    /// Whether a shard node has recently responded to this node.
    fn is_reachable(&self, _node: NodeId) -> bool {
        true
    }
}

/// A subscription to the cluster map.
pub trait ClusterMapSource: Send + Sync + 'static {
    /// Watches the latest map that this node knows.
    fn map(&self) -> watch::Receiver<Arc<ClusterMap>>;
    /// This node's id. A node without the `shard` role is not in the map.
    fn me(&self) -> NodeId;
    /// Watches the roles, addresses and load of all nodes. The default is an empty roster whose sender is closed.
    fn roster(&self) -> watch::Receiver<Arc<Roster>> {
        watch::channel(Arc::default()).1
    }
}
