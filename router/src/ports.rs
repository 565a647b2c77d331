//! The traits through which the edge uses the rest of the node. `node` implements them, in process or over gRPC.
//!
//! Implementations never retry. The `routing` module does, because it knows which responses are final.

use crate::{
    recordings::Recording,
    room::presence::{PresenceReport, RemotePresence},
};
use archive::{Cursor, ListEntry, Record};
use async_trait::async_trait;
use auction::{Actor, AuctionId, AuctionView, Command, FeedItem, FeedPosition, Id, Reason, Reply, ShardTime, Verdict};
use bytes::Bytes;
use futures_util::stream::BoxStream;
use marketplace::{
    account::{Account, AccountOp, AccountResult},
    item_media::{self, JobFilter, MediaJob},
    moderation::{self, ChatModeration, ModerationResult},
    order::{self, OrderResult},
};
use placement::{ClusterMap, NodeId, ShardId};
use std::{io, ops::Range, sync::Arc};
use tokio::sync::watch;

/// A call through a port failed. This is never a verdict.
#[derive(Clone, Debug, thiserror::Error)]
pub enum PortError {
    /// The node is unreachable or timed out.
    #[error("node {0} is unreachable")]
    Unreachable(u64),
    /// The node does not lead the shard.
    #[error("not the leader")]
    NotLeader {
        /// The probable leader.
        hint: Option<NodeId>,
    },
    /// No such auction, chat or stream.
    #[error("not found")]
    NotFound,
    /// The request was rejected. Holds an error code from `docs/api/http.md` (such as `rate` or `dup_body`) if it is
    /// meant for the client, otherwise a message for the log.
    #[error("{0}")]
    Refused(String),
}

/// This node's estimate of a shard leader's clock.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ClockEstimate {
    /// The estimated current shard time.
    pub now: ShardTime,
    /// Error bound: half the round-trip time of the underlying sample.
    pub err_ms: u32,
    /// The clock is stalled: no sample arrived for `max_lead_ms`, so countdowns must freeze.
    pub stalled: bool,
    /// Time until the clock counts as stalled unless a sample arrives. `None` if it already does.
    pub stalls_in_ms: Option<u32>,
}

/// The consistency level of a read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Freshness {
    /// Linearizable: ReadIndex at the leader.
    Linearizable,
    /// Any replica that has at least this version of the auction. 0 accepts any version.
    AtLeast(u64),
}

/// Access to the shards' replicas.
#[async_trait]
pub trait Shards: Send + Sync + 'static {
    /// Sends a command to `node`, the presumed leader of `shard`. Transport errors become `Reply::Unknown`.
    async fn submit(&self, node: NodeId, shard: ShardId, epoch: u64, command: Command) -> Reply;

    /// Returns a command's verdict if a local replica determines it regardless of what the leader has in flight: the
    /// command was already applied, or it is a bid that is definitively too low or too late. Must not block.
    fn local_verdict(&self, _shard: ShardId, _command: &Command) -> Option<Verdict> {
        None
    }

    /// The leader's latest admission credit: the number of commands it can process within `proposer.queue_ms`. All edges
    /// together keep at most this many in flight. `None` if the leader has reported nothing.
    fn admission_credit(&self, _shard: ShardId) -> Option<u32> {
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

    /// Lists the auctions in `node`'s replica that are not closed, sorted by id.
    async fn list(&self, node: NodeId, shard: ShardId) -> Result<Vec<AuctionView>, PortError>;

    /// Lists up to `limit` ids of closed auctions in `node`'s replica, sorted and starting after `after`.
    async fn closed_ids(
        &self,
        node: NodeId,
        shard: ShardId,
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

    /// Reads up to `limit` of an auction's events after `after` from `node`'s replica.
    async fn events(
        &self,
        node: NodeId,
        shard: ShardId,
        auction: &AuctionId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<Arc<auction::Event>>, PortError>;

    /// Runs an account command or query at the shard's leader. Safe to retry. The default has no accounts.
    async fn account_command(
        &self,
        _node: NodeId,
        _shard: ShardId,
        _account: &Id,
        _command: AccountOp,
    ) -> Result<AccountResult, PortError> {
        Err(PortError::NotFound)
    }

    /// Accounts with push subscriptions in the shards that this node leads.
    fn push_subscribers(&self) -> Vec<Arc<Account>> {
        Vec::new()
    }

    /// Orders with a pending payout or refund in the shards that this node leads.
    fn uncleared_orders(&self) -> Vec<(AuctionId, Arc<order::Order>)> {
        Vec::new()
    }

    /// Applies the command, if any, at the shard's leader and returns the auction's order. The default has no orders.
    async fn order_command(
        &self,
        _node: NodeId,
        _shard: ShardId,
        _auction: &AuctionId,
        _command: Option<order::OrderCommand>,
    ) -> Result<OrderResult, PortError> {
        Ok(Err(Reason::NotFound))
    }

    /// Returns an auction's item media from `node`'s replica. With a command, `node` must be the leader and applies it
    /// first. The default has no media.
    async fn media_command(
        &self,
        _node: NodeId,
        _shard: ShardId,
        _auction: &AuctionId,
        _command: Option<item_media::MediaCommand>,
    ) -> Result<item_media::MediaResult, PortError> {
        Ok(Err(Reason::NotFound))
    }

    /// Unclaimed media jobs, according to this node's replicas.
    fn pending_jobs(&self) -> Vec<MediaJob> {
        Vec::new()
    }

    /// Up to `limit` matching media jobs from the shards that `node` leads.
    async fn jobs(&self, _node: NodeId, _sought: &JobFilter, _limit: usize) -> Result<Vec<MediaJob>, PortError> {
        Ok(Vec::new())
    }

    /// The estimate of a shard's clock, or `None` before the first sample.
    fn clock(&self, shard: ShardId) -> Option<ClockEstimate>;

    /// Changes whenever a shard's clock deviates from its estimate (after a stall or a leader change), so that
    /// displayed countdowns can be corrected immediately.
    fn clock_changes(&self) -> watch::Receiver<u64>;

    /// The shard's leader, as far as this node knows.
    fn leader(&self, shard: ShardId) -> Option<NodeId>;
}

/// A subscription to the cluster map.
pub trait ClusterMapSource: Send + Sync + 'static {
    /// Watches the latest map that this node knows.
    fn map(&self) -> watch::Receiver<Arc<ClusterMap>>;
    /// This node's id.
    fn me(&self) -> NodeId;
}

/// A chat message or control event, sequenced by the shard's leader.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ChatMessage {
    /// Changes with each leader. Messages are ordered within an epoch.
    pub chat_epoch: u64,
    /// Sequence number within the epoch, from 1.
    pub cseq: u64,
    /// The sender.
    pub from: auction::Id,
    /// The sender's display name.
    pub name: String,
    /// The sender's idempotency key for this message.
    pub id: auction::Id,
    /// The message text.
    pub text: String,
    /// Set if this is a control event and not a message.
    pub event: Option<ChatEvent>,
    /// The message is a moderator's announcement.
    pub is_announcement: bool,
    /// Unix time at the leader, or 0 if unknown.
    pub at_ms: u64,
}

/// Reaction counts: heart, clap, fire, wow.
pub type ReactionCounts = [u64; 4];

/// A control event in the chat stream.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChatEvent {
    /// The message at `(chat_epoch, cseq)` was deleted.
    Deleted((u64, u64)),
    /// The current moderation settings.
    Settings(Arc<ChatModeration>),
    /// Reaction totals across all viewers.
    Reactions(ReactionCounts),
}

/// A chat moderation command.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ChatCommand {
    /// Changes the moderation settings.
    Settings(moderation::ModerationCommand),
    /// Deletes a message.
    Delete {
        /// The chat's auction.
        auction: AuctionId,
        /// The moderator.
        actor: Actor,
        /// The message's `(chat_epoch, cseq)`.
        position: (u64, u64),
    },
    /// Posts an announcement.
    Announce {
        /// The chat's auction.
        auction: AuctionId,
        /// The moderator.
        actor: Actor,
        /// The announcement.
        line: ChatMessage,
    },
}

impl ChatCommand {
    /// The chat's auction.
    #[must_use]
    pub fn auction(&self) -> &AuctionId {
        match self {
            ChatCommand::Settings(ask) => &ask.auction,
            ChatCommand::Delete { auction, .. } | ChatCommand::Announce { auction, .. } => auction,
        }
    }

    /// The moderator.
    #[must_use]
    pub fn actor(&self) -> &Actor {
        match self {
            ChatCommand::Settings(ask) => &ask.actor,
            ChatCommand::Delete { actor, .. } | ChatCommand::Announce { actor, .. } => actor,
        }
    }
}

/// Access to auction chats at their shard leaders, and to other nodes' archives.
#[async_trait]
pub trait Chats: Send + Sync + 'static {
    /// Posts a message at `node` and returns it with its sequence number.
    async fn post(&self, node: NodeId, auction: &AuctionId, line: ChatMessage) -> Result<ChatMessage, PortError>;
    /// Applies a moderation command at `node` and returns the resulting settings. The default rejects all commands.
    async fn moderate(&self, _node: NodeId, _order: ChatCommand) -> Result<ModerationResult, PortError> {
        Ok(Err(Reason::Auth))
    }
    /// Reports this edge's viewers and reactions, and returns the other edges' counts. Reactions are best effort and
    /// are lost while the shard has no leader.
    async fn report_presence(
        &self,
        _node: NodeId,
        _auction: &AuctionId,
        _report: PresenceReport,
    ) -> Result<RemotePresence, PortError> {
        Ok(RemotePresence::default())
    }
    /// Streams the messages after `(chat_epoch, cseq)`, history first. Ends when the node fails.
    async fn follow(
        &self,
        node: NodeId,
        auction: &AuctionId,
        after: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatMessage>, PortError>;
    /// Reads a record list from `node`'s local archive (`archive::Archive::archive_records`). Empty by default.
    async fn archive_records(
        &self,
        _node: NodeId,
        _list: &str,
        _after: Option<Cursor>,
        _limit: usize,
    ) -> Result<Vec<Record>, PortError> {
        Ok(Vec::new())
    }
    /// Reads auction lists from `node`'s local archive (`archive::Archive::lists`). Empty by default.
    async fn archive_lists(
        &self,
        _node: NodeId,
        _lists: &[String],
        _after: Option<Cursor>,
        _limit: usize,
    ) -> Result<Vec<Vec<ListEntry>>, PortError> {
        Ok(Vec::new())
    }
    /// Returns the latest `limit` messages. The default collects the history that `follow` delivers immediately.
    async fn recent(&self, node: NodeId, auction: &AuctionId, limit: usize) -> Result<Vec<ChatMessage>, PortError> {
        let mut lines = self.follow(node, auction, None).await?;
        let mut newest = std::collections::VecDeque::new();
        let pause = std::time::Duration::from_millis(100);
        while let Ok(Some(line)) = tokio::time::timeout(pause, futures_util::StreamExt::next(&mut lines)).await {
            if line.event.is_some() {
                continue;
            }
            newest.push_back(line);
            if newest.len() > limit {
                newest.pop_front();
            }
        }
        Ok(newest.into())
    }
}

/// The response to a WHIP or WHEP offer.
#[derive(Clone, Debug)]
pub struct MediaAnswer {
    /// The session id, as in `/media/{session}`.
    pub session: String,
    /// SDP answer.
    pub sdp: String,
}

/// The current mapping from a viewer's RTP timestamps to capture time.
#[derive(Clone, Debug)]
pub struct CaptureMapping {
    /// RTP timestamp, as the viewer receives it, of a frame captured right now.
    pub rtp: u32,
    /// RTP clock rate in Hz.
    pub rate: u32,
    /// Delay from capture until a frame is complete at each node on the path, from the origin to this node.
    pub hop_delays_us: Vec<u32>,
}

/// A viewer's upper bound on the simulcast layer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum LayerLimit {
    /// The best layer that the connection can carry.
    Best,
    /// No more than the viewer's display height needs, in pixels.
    MaxHeight(u16),
    /// A layer by its RID.
    Layer(String),
}

/// Signalling interface of this node's SFU.
#[async_trait]
pub trait Streams: Send + Sync + 'static {
    /// Handles a WHIP offer for an auction. A new publisher replaces the previous one.
    async fn publish(&self, auction: &AuctionId, offer: String) -> Result<MediaAnswer, PortError>;
    /// Handles a WHEP offer. `origin` is the node that ingests the stream, according to the auction.
    async fn watch(&self, auction: &AuctionId, origin: Option<NodeId>, offer: String)
    -> Result<MediaAnswer, PortError>;
    /// Applies trickled candidates or an ICE restart (`application/trickle-ice-sdpfrag`). New credentials mean a
    /// restart and must include both ufrag and password. A ufrag alone changes nothing, and is rejected unless it is
    /// the current one.
    async fn patch(&self, session: &str, fragment: String) -> Result<Option<String>, PortError>;
    /// Selects a viewer's simulcast layer.
    async fn select_layer(&self, session: &str, choice: LayerLimit) -> Result<(), PortError>;
    /// Ends a session.
    async fn end(&self, session: &str) -> Result<(), PortError>;
    /// Returns a viewer's RTP timestamp mapping, or `None` if the session is unknown or has no video yet. Must not
    /// block.
    fn capture_mapping(&self, _session: &str) -> Option<CaptureMapping> {
        None
    }
}

/// Recordings that this node can read.
#[async_trait]
pub trait Recordings: Send + Sync + 'static {
    /// Lists an auction's recordings, oldest first.
    async fn list(&self, auction: &AuctionId) -> Result<Vec<Recording>, PortError>;
    /// Reads a non-empty byte range of a file. `name` comes from the recording's manifest.
    async fn file(
        &self,
        auction: &AuctionId,
        stream: &str,
        name: &str,
        part: Range<u64>,
    ) -> Result<BoxStream<'static, io::Result<Bytes>>, PortError>;
    /// Whether all nodes share one store. Otherwise each node has only its own recordings.
    fn is_shared(&self) -> bool;
}

/// An operator's request to change the cluster map.
#[derive(Clone, Debug)]
pub struct AdminChange {
    /// The change.
    pub change: placement::MapChange,
    /// The operator, for the audit log.
    pub who: String,
    /// The reason for overriding safety checks, where they can be overridden.
    pub force: Option<String>,
    /// Applies the change only if the map has this version.
    pub version: Option<u64>,
    /// Plans the change without applying it.
    pub dry_run: bool,
    /// For a joining node: the highest cluster version it supports, or 0 if unspecified.
    pub max_cluster_version: u32,
}

/// A backup of one shard.
#[derive(Clone, Debug)]
pub struct ShardBackup {
    /// The backup's metadata.
    pub metadata: serde_json::Value,
    /// The shard's state. `None` in a dry run.
    pub body: Option<bytes::Bytes>,
}

/// A request to restore or unsafely recover a shard on this node.
#[derive(Clone, Debug)]
pub struct RestoreRequest {
    /// The shard.
    pub shard: ShardId,
    /// The operator, for the audit log.
    pub who: String,
    /// The reason for discarding the shard's current state.
    pub force: Option<String>,
    /// Runs the checks only.
    pub dry_run: bool,
    /// The backup to restore. `None` recovers from this node's replica.
    pub backup: Option<bytes::Bytes>,
    /// In an unsafe recovery, accepts the loss of closed auctions whose records are unreadable.
    pub drop_unreadable: bool,
}

/// A status update from a long-running operation.
#[derive(Clone, Debug)]
pub enum AdminProgress {
    /// The operation is still running.
    Running(serde_json::Value),
    /// The operation succeeded, or would succeed in a dry run.
    Done(serde_json::Value),
    /// The operation failed, with the reason.
    Refused(serde_json::Value),
}

/// Options of a leadership transfer.
#[derive(Clone, Debug)]
pub struct AdminTransfer {
    /// The operator, for the audit log.
    pub who: String,
    /// The reason for transferring although an auction is about to close.
    pub force: Option<String>,
    /// Runs the checks only.
    pub dry_run: bool,
}

/// Cluster inspection and administration.
#[async_trait]
pub trait Admin: Send + Sync + 'static {
    /// The cluster's status (`docs/api/http.md`).
    async fn status(&self) -> serde_json::Value;
    /// The map, node liveness, leaders and moves in progress (`docs/operations/cluster.md`).
    async fn overview(&self) -> serde_json::Value {
        serde_json::Value::Null
    }
    /// Explains a shard's placement. `None` if there is no such shard.
    async fn explain(&self, _shard: ShardId) -> Option<serde_json::Value> {
        None
    }
    /// Plans a change of the map and, unless it is a dry run, stores it. An error holds the reason for the rejection.
    async fn change(&self, _request: AdminChange) -> Result<serde_json::Value, serde_json::Value> {
        Err(serde_json::Value::Null)
    }
    /// Transfers a shard's leadership. Returns the new leader or the reason for the rejection.
    async fn transfer(
        &self,
        _shard: ShardId,
        _to: Option<NodeId>,
        _request: AdminTransfer,
    ) -> Result<NodeId, serde_json::Value> {
        Err(serde_json::Value::Null)
    }
    /// The build versions of all nodes.
    async fn versions(&self) -> serde_json::Value {
        serde_json::Value::Null
    }
    /// Backs up a shard that this node leads. A dry run returns only the metadata.
    async fn backup(&self, _shard: ShardId, _who: &str, _dry_run: bool) -> Result<ShardBackup, serde_json::Value> {
        Err(serde_json::Value::Null)
    }
    /// Restores or recovers a shard on this node. The operation continues if the stream is dropped. The last item is
    /// `Done` or `Refused`.
    fn restore(&self, _request: RestoreRequest) -> BoxStream<'static, AdminProgress> {
        Box::pin(futures_util::stream::once(async {
            AdminProgress::Refused(serde_json::Value::Null)
        }))
    }
    /// Demo only: stops a node's process as if it had crashed.
    async fn stop_node(&self, node: NodeId) -> Result<(), PortError>;
}

impl From<crate::chat::ChatError> for PortError {
    fn from(refusal: crate::chat::ChatError) -> PortError {
        PortError::Refused(refusal.to_string())
    }
}
