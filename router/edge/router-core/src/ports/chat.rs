//! The port to auction chats, and the messages and commands that it carries.

use super::{PortError, Subscribed};
use crate::presence::{PresenceReport, ReactionCounts, RemotePresence};
use archive::{Cursor, ListEntry, Record};
use auction::{Actor, AuctionId, Reason};
use futures_util::{future::BoxFuture, stream::BoxStream};
use marketplace::moderation::{self, ChatModeration, ModerationResult};
use placement::NodeId;
use std::sync::Arc;

/// Messages that the leader accepts per second in one room. More would be unreadable.
pub const ROOM_MESSAGES_PER_S: usize = 500;

/// Returns what may be cached of a room's message.
pub type CacheFilter = Box<dyn Fn(&AuctionId, ChatMessage) -> Option<ChatMessage> + Send + Sync>;

/// The recent messages that are kept for a chat's next leader.
pub trait ChatCache: Send + Sync {
    /// Filters every later write of this node. Only the first call has an effect.
    fn set_filter(&self, filter: CacheFilter);
    /// Applies the filter to a room's cached messages. `None` if the cache is unavailable.
    fn scrub<'a>(&'a self, room: &'a AuctionId) -> BoxFuture<'a, Option<()>>;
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
#[erased::boxed]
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
    /// Like `report_presence`, as a subscription. `reports` must yield at once, and is then read while the result is
    /// polled. A report counts until the next one. In both directions, an empty sketch means that it has not changed.
    async fn exchange_presence(
        &self,
        _node: NodeId,
        _auction: &AuctionId,
        _reports: BoxStream<'static, PresenceReport>,
    ) -> Subscribed<RemotePresence> {
        Ok(None)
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
