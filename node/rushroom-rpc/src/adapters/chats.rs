//! The edge's `Chats` port. Hosts the chats of the shards that this node leads, and reaches the others over gRPC.
//!
//! The chat epoch is the shard leader's Raft term, so it is unique and increasing. A node that loses leadership closes
//! its chats. Subscribers move to the new leader, whose higher epoch signals that messages may be missing.
//!
//! Messages and moderation actions are queued for the archive.

use super::LeaderCache;
use crate::grpc::{ChatBackend, PeerPool, ShardBackend};
use archive::{Archive, Cursor, ListEntry, Outbox, Record};
use auction::{Actor, AuctionId, Reason};
use futures_util::stream::BoxStream;
use marketplace::moderation::{ChatModeration, ModerationResult};
use placement::{ClusterMap, NodeId, ShardId};
use router_core::ports::{ChatCommand, ChatMessage, Chats, PortError, Refusal, Subscribed};
use router_core::presence::{PresenceReport, RemotePresence};
use router_core::records;
use router_ephemeral::chat::{ChatError, ChatRegistry, SenderRules, word_filter::WordFilter};
use std::{sync::Arc, time::Duration};
use tokio::sync::watch;

const EVICTION_INTERVAL: Duration = Duration::from_secs(5);

/// Access to all chats from this node.
#[derive(Clone)]
pub struct ChatAdapter {
    /// This node.
    pub me: NodeId,
    /// The chats hosted on this node.
    pub registry: ChatRegistry,
    /// The local replicas, which store the moderation settings.
    pub local: Arc<dyn ShardBackend>,
    /// The leader and term of each local shard.
    pub leaders: LeaderCache,
    /// The cluster map, for the number of shards.
    pub map: watch::Receiver<Arc<ClusterMap>>,
    /// Other nodes.
    pub peers: Arc<PeerPool>,
    /// The filter for banned words.
    pub banned_words: Arc<WordFilter>,
    /// The archive of messages and moderation actions.
    pub archive: Archive,
    /// The outbox for writes to the archive.
    pub outbox: Outbox,
}

impl ChatAdapter {
    fn shard(&self, auction: &AuctionId) -> ShardId {
        placement::shard_of(auction.as_str(), self.map.borrow().shards)
    }

    /// A starting node can host chats before it knows which shard each belongs to.
    fn has_map(&self) -> bool {
        self.map.borrow().shards > 0
    }

    /// The chat epoch of a shard that this node leads.
    fn epoch(&self, shard: ShardId) -> Result<u64, PortError> {
        match self.leaders.get(shard) {
            Some(role) if role.leader == Some(self.me) => Ok(role.term),
            Some(role) => Err(PortError::NotLeader { hint: role.leader }),
            None => Err(PortError::NotLeader { hint: None }),
        }
    }

    async fn settings(&self, shard: ShardId, auction: &AuctionId) -> Result<Arc<ChatModeration>, Reason> {
        match self.local.moderation_settings(shard, auction) {
            Some(settings) => Ok(settings),
            None => Err(self.local.chat_refusal(shard, auction).await),
        }
    }

    /// Returns the room's moderation settings if `actor` is one of its moderators.
    async fn require_moderator(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        actor: &Actor,
    ) -> Result<Arc<ChatModeration>, Reason> {
        let settings = self.settings(shard, auction).await?;
        if settings.may_moderate(actor) {
            Ok(settings)
        } else {
            Err(Reason::Auth)
        }
    }

    async fn delete_message(
        &self,
        shard: ShardId,
        epoch: u64,
        auction: &AuctionId,
        actor: &Actor,
        position: (u64, u64),
    ) -> ModerationResult {
        let settings = self.require_moderator(shard, auction, actor).await?;
        let deleted = self.registry.delete(auction, epoch, position, &actor.id);
        let deleted = deleted.ok_or(Reason::Stale)?;
        self.outbox
            .push(records::chat_message(auction, &deleted, Some(&actor.id)));
        Ok(settings)
    }

    async fn announce(
        &self,
        shard: ShardId,
        epoch: u64,
        auction: &AuctionId,
        actor: &Actor,
        message: &ChatMessage,
    ) -> ModerationResult {
        let settings = self.require_moderator(shard, auction, actor).await?;
        let message = ChatMessage {
            at_ms: self.local.wall_ms(),
            ..message.clone()
        };
        let posted = self.registry.post(auction, epoch, message, &SenderRules::default());
        let posted = posted.map_err(|refusal| match refusal {
            ChatError::Rate => Reason::Rate,
            ChatError::DupBody => Reason::DupBody,
            _ => Reason::Invalid,
        })?;
        self.archive_message(auction, &posted);
        Ok(settings)
    }

    /// Queues a message for the archive, in the sender's history first, so that this never lags behind the room's.
    fn archive_message(&self, auction: &AuctionId, posted: &ChatMessage) {
        let own = records::own_chat_message(auction, posted);
        let entries = own.into_iter().chain([records::chat_message(auction, posted, None)]);
        entries.for_each(|entry| self.outbox.push(entry));
    }

    /// Closes the chats of shards that this node no longer leads.
    pub fn close_unled(&self) {
        if self.has_map() {
            self.registry.retain(|auction| self.epoch(self.shard(auction)).is_ok());
        }
    }

    /// Keeps the chats without subscribers within `max_bytes`, until it is aborted.
    #[erased::boxed]
    pub async fn evict_idle(self, max_bytes: usize) {
        // The chat rules of a cold auction are gone, and with them every way to add a message.
        let is_finished = |auction: &AuctionId| self.local.moderation_settings(self.shard(auction), auction).is_none();
        loop {
            tokio::time::sleep(EVICTION_INTERVAL).await;
            if self.has_map() {
                self.registry.evict_idle(max_bytes, is_finished);
            }
        }
    }
}

#[erased::boxed]
impl ChatBackend for ChatAdapter {
    async fn post(&self, shard: ShardId, auction: &AuctionId, message: ChatMessage) -> Result<ChatMessage, PortError> {
        let epoch = self.epoch(shard)?;
        self.registry.load_history(auction, epoch).await;
        let settings = self.settings(shard, auction).await;
        // Reject messages to an unknown auction.
        let settings = settings.map_err(|reason| PortError::Refused(Refusal::Reason(reason)))?;
        let at_ms = self.local.wall_ms();
        let mut rules = SenderRules::of(&settings, &message, &self.banned_words, at_ms);
        rules.muted |= self.local.is_banned(shard, auction, &message.from);
        let posted = self
            .registry
            .post(auction, epoch, ChatMessage { at_ms, ..message }, &rules)?;
        self.archive_message(auction, &posted);
        Ok(posted)
    }

    async fn archived_records(
        &self,
        list: &str,
        after: Option<Cursor>,
        limit: usize,
    ) -> Result<Vec<Record>, PortError> {
        let entries = self.archive.records(list, after, limit).await;
        entries.map_err(|error| PortError::Refused(Refusal::Other(error.to_string())))
    }

    async fn archived_lists(
        &self,
        lists: &[String],
        after: Option<Cursor>,
        limit: usize,
    ) -> Result<Vec<Vec<ListEntry>>, PortError> {
        let listed = self.archive.lists(lists, after.as_ref(), limit).await;
        listed.map_err(|error| PortError::Refused(Refusal::Other(error.to_string())))
    }

    async fn moderate(&self, shard: ShardId, command: ChatCommand) -> Result<ModerationResult, PortError> {
        let epoch = self.epoch(shard)?;
        self.registry.load_history(command.auction(), epoch).await;
        let result = match &command {
            ChatCommand::Settings(request) => {
                let result = self.local.moderation_command(shard, request.clone()).await?;
                if let Ok(settings) = &result {
                    self.registry
                        .publish_settings(&request.auction, epoch, settings.clone());
                }
                result
            }
            ChatCommand::Delete {
                auction,
                actor,
                position,
            } => self.delete_message(shard, epoch, auction, actor, *position).await,
            ChatCommand::Announce { auction, actor, line } => self.announce(shard, epoch, auction, actor, line).await,
        };
        if result.is_ok()
            && let Some(entry) = records::moderation(&command, self.local.wall_ms())
        {
            self.outbox.push(entry);
        }
        Ok(result)
    }

    fn report_presence(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        report: PresenceReport,
    ) -> Result<RemotePresence, PortError> {
        Ok(self.registry.report_presence(auction, self.epoch(shard)?, &report))
    }

    async fn follow(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        after: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatMessage>, PortError> {
        let (epoch, settings) = (self.epoch(shard)?, self.local.moderation_settings(shard, auction));
        self.registry.load_history(auction, epoch).await;
        Ok(self.registry.follow(auction, epoch, after, settings))
    }
}

#[erased::boxed]
impl Chats for ChatAdapter {
    async fn archive_records(
        &self,
        node: NodeId,
        list: &str,
        after: Option<Cursor>,
        limit: usize,
    ) -> Result<Vec<Record>, PortError> {
        if node == self.me {
            return ChatBackend::archived_records(self, list, after, limit).await;
        }
        self.peers.shard_peer(node)?.archived_records(list, after, limit).await
    }

    async fn archive_lists(
        &self,
        node: NodeId,
        lists: &[String],
        after: Option<Cursor>,
        limit: usize,
    ) -> Result<Vec<Vec<ListEntry>>, PortError> {
        if node == self.me {
            return ChatBackend::archived_lists(self, lists, after, limit).await;
        }
        self.peers.shard_peer(node)?.archived_lists(lists, after, limit).await
    }

    async fn post(&self, node: NodeId, auction: &AuctionId, message: ChatMessage) -> Result<ChatMessage, PortError> {
        let shard = self.shard(auction);
        if node == self.me {
            return ChatBackend::post(self, shard, auction, message).await;
        }
        self.peers.shard_peer(node)?.post_chat(shard, auction, message).await
    }

    async fn moderate(&self, node: NodeId, command: ChatCommand) -> Result<ModerationResult, PortError> {
        let shard = self.shard(command.auction());
        if node == self.me {
            return ChatBackend::moderate(self, shard, command).await;
        }
        self.peers.shard_peer(node)?.moderate(shard, command).await
    }

    async fn report_presence(
        &self,
        node: NodeId,
        auction: &AuctionId,
        report: PresenceReport,
    ) -> Result<RemotePresence, PortError> {
        let shard = self.shard(auction);
        if node == self.me {
            return ChatBackend::report_presence(self, shard, auction, report);
        }
        self.peers
            .shard_peer(node)?
            .report_presence(shard, auction, report)
            .await
    }

    async fn exchange_presence(
        &self,
        node: NodeId,
        auction: &AuctionId,
        reports: BoxStream<'static, PresenceReport>,
    ) -> Subscribed<RemotePresence> {
        let shard = self.shard(auction);
        if node == self.me {
            // Polling in process costs as little as a subscription.
            return self.epoch(shard).map(|_| None);
        }
        let peer = self.peers.shard_peer(node)?;
        peer.exchange_presence(shard, auction, reports).await.map(Some)
    }

    async fn follow(
        &self,
        node: NodeId,
        auction: &AuctionId,
        after: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatMessage>, PortError> {
        let shard = self.shard(auction);
        if node == self.me {
            return ChatBackend::follow(self, shard, auction, after).await;
        }
        self.peers.shard_peer(node)?.subscribe_chat(shard, auction, after).await
    }
}
