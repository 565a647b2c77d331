//! The edge's `Chats` port. Hosts the chats of the shards that this node leads, and reaches the others over gRPC.
//!
//! The chat epoch is the shard leader's Raft term, so it is unique and increasing. A node that loses leadership closes
//! its chats. Subscribers move to the new leader, whose higher epoch signals that messages may be missing.
//!
//! Messages and moderation actions are queued for the archive.

use super::Roles;
use crate::grpc::{Chatroom, Local, Peers};
use archive::{Archive, Entry, Journal, Note, Place};
use async_trait::async_trait;
use auction::{
    Actor, AuctionId, Reason,
    house::{House, Ruled},
};
use futures_util::stream::BoxStream;
use placement::{ClusterMap, NodeId, ShardId};
use router::chat::{ChatRefusal, ChatRegistry, Rules};
use router::ports::{ChatLine, ChatOrder, Chats, PortError};
use router::presence::{PresenceReport, RemotePresence};
use router::records;
use std::{sync::Arc, time::Duration};
use tokio::sync::watch;

const EVICTION_INTERVAL: Duration = Duration::from_secs(5);

/// Access to all chats from this node.
#[derive(Clone)]
pub(crate) struct ChatPort {
    /// This node.
    pub(crate) me: NodeId,
    /// The chats hosted on this node.
    pub(crate) hall: ChatRegistry,
    /// The local replicas, which store the moderation settings.
    pub(crate) local: Arc<dyn Local>,
    /// The leader and term of each local shard.
    pub(crate) roles: Roles,
    /// The cluster map, for the number of shards.
    pub(crate) map: watch::Receiver<Arc<ClusterMap>>,
    /// Other nodes.
    pub(crate) peers: Arc<Peers>,
    /// Words that are banned in all chats.
    pub(crate) banned: Arc<[String]>,
    /// The archive of messages and moderation actions.
    pub(crate) archive: Archive,
    /// The outbox for writes to the archive.
    pub(crate) journal: Journal,
}

impl ChatPort {
    fn shard(&self, auction: &AuctionId) -> ShardId {
        placement::shard_of(auction.as_str(), self.map.borrow().shards)
    }

    /// The chat epoch of a shard that this node leads.
    fn epoch(&self, shard: ShardId) -> Result<u64, PortError> {
        match self.roles.of(shard) {
            Some(role) if role.leader == Some(self.me) => Ok(role.term),
            Some(role) => Err(PortError::NotLeader { hint: role.leader }),
            None => Err(PortError::NotLeader { hint: None }),
        }
    }

    /// Returns the room's moderation settings if `actor` is one of its moderators.
    fn kept(&self, shard: ShardId, auction: &AuctionId, actor: &Actor) -> Result<Arc<House>, Reason> {
        let house = self.local.house(shard, auction)?;
        if house.is_kept_by(actor) {
            Ok(house)
        } else {
            Err(Reason::Auth)
        }
    }

    fn take_back(&self, shard: ShardId, epoch: u64, auction: &AuctionId, actor: &Actor, place: (u64, u64)) -> Ruled {
        let house = self.kept(shard, auction, actor)?;
        let gone = self.hall.delete(auction, epoch, place, &actor.id);
        let gone = gone.ok_or(Reason::Stale)?;
        self.journal
            .note(records::chat_message(auction, &gone, Some(&actor.id)));
        Ok(house)
    }

    fn announce(&self, shard: ShardId, epoch: u64, auction: &AuctionId, actor: &Actor, line: &ChatLine) -> Ruled {
        let house = self.kept(shard, auction, actor)?;
        let line = ChatLine {
            at_ms: self.local.wall_ms(),
            ..line.clone()
        };
        let said = self.hall.post(auction, epoch, line, &Rules::default());
        let said = said.map_err(|refusal| match refusal {
            ChatRefusal::Rate => Reason::Rate,
            _ => Reason::Invalid,
        })?;
        self.note(auction, &said);
        Ok(house)
    }

    /// Queues a message for the archive, in the sender's history first, so that this never lags behind the room's.
    fn note(&self, auction: &AuctionId, said: &ChatLine) {
        let own = records::own_chat_message(auction, said);
        let notes = own.into_iter().chain([records::chat_message(auction, said, None)]);
        notes.for_each(|note| self.journal.note(note));
    }

    /// Closes the chats of shards that this node no longer leads.
    pub(crate) fn retain(&self) {
        self.hall.retain(|auction| self.epoch(self.shard(auction)).is_ok());
    }

    /// Keeps the chats without subscribers within `max_bytes`, until it is aborted.
    pub(crate) async fn evict_idle(self, max_bytes: usize) {
        // The chat rules of a cold auction are gone, and with them every way to add a message.
        let is_finished = |auction: &AuctionId| self.local.house(self.shard(auction), auction).is_err();
        loop {
            tokio::time::sleep(EVICTION_INTERVAL).await;
            self.hall.evict_idle(max_bytes, is_finished);
        }
    }
}

#[async_trait]
impl Chatroom for ChatPort {
    async fn say(&self, shard: ShardId, auction: &AuctionId, line: ChatLine) -> Result<ChatLine, PortError> {
        let epoch = self.epoch(shard)?;
        self.hall.load_history(auction, epoch).await;
        let house = self.local.house(shard, auction);
        // Reject messages to an unknown auction.
        let house = house.map_err(|reason| PortError::Refused(reason.code().into()))?;
        let at_ms = self.local.wall_ms();
        let mut rules = Rules::of(&house, &line, &self.banned, at_ms);
        rules.muted |= self.local.bars(shard, auction, &line.from);
        let placed = self
            .hall
            .post(auction, epoch, ChatLine { at_ms, ..line }, &rules)
            .map_err(|refusal| PortError::Refused(refusal.to_string()))?;
        self.note(auction, &placed);
        Ok(placed)
    }

    async fn notes(&self, list: &str, after: Option<Place>, limit: usize) -> Result<Vec<Note>, PortError> {
        let notes = self.archive.notes(list, after, limit).await;
        notes.map_err(|why| PortError::Refused(why.to_string()))
    }

    async fn listed(&self, lists: &[String], after: Option<Place>, limit: usize) -> Result<Vec<Vec<Entry>>, PortError> {
        let listed = self.archive.lists(lists, after.as_ref(), limit).await;
        listed.map_err(|why| PortError::Refused(why.to_string()))
    }

    async fn order(&self, shard: ShardId, order: ChatOrder) -> Result<Ruled, PortError> {
        let epoch = self.epoch(shard)?;
        self.hall.load_history(order.auction(), epoch).await;
        let ruled = match &order {
            ChatOrder::House(ask) => {
                let ruled = self.local.order(shard, ask.clone()).await?;
                if let Ok(house) = &ruled {
                    self.hall.publish_settings(&ask.auction, epoch, house.clone());
                }
                ruled
            }
            ChatOrder::TakeBack { auction, actor, place } => self.take_back(shard, epoch, auction, actor, *place),
            ChatOrder::Announce { auction, actor, line } => self.announce(shard, epoch, auction, actor, line),
        };
        if let Ok(house) = &ruled {
            let notes = records::moderation(&order, house, self.local.wall_ms());
            notes.into_iter().for_each(|note| self.journal.note(note));
        }
        Ok(ruled)
    }

    fn react(&self, shard: ShardId, auction: &AuctionId, crowd: PresenceReport) -> Result<RemotePresence, PortError> {
        Ok(self.hall.react(auction, self.epoch(shard)?, &crowd))
    }

    async fn follow(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        after: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatLine>, PortError> {
        let (epoch, house) = (self.epoch(shard)?, self.local.house(shard, auction).ok());
        self.hall.load_history(auction, epoch).await;
        Ok(self.hall.follow(auction, epoch, after, house))
    }
}

#[async_trait]
impl Chats for ChatPort {
    async fn notes(
        &self,
        node: NodeId,
        list: &str,
        after: Option<Place>,
        limit: usize,
    ) -> Result<Vec<Note>, PortError> {
        if node == self.me {
            return Chatroom::notes(self, list, after, limit).await;
        }
        self.peers.get(node)?.notes(list, after, limit).await
    }

    async fn listed(
        &self,
        node: NodeId,
        lists: &[String],
        after: Option<Place>,
        limit: usize,
    ) -> Result<Vec<Vec<Entry>>, PortError> {
        if node == self.me {
            return Chatroom::listed(self, lists, after, limit).await;
        }
        self.peers.get(node)?.listed(lists, after, limit).await
    }

    async fn say(&self, node: NodeId, auction: &AuctionId, line: ChatLine) -> Result<ChatLine, PortError> {
        let shard = self.shard(auction);
        if node == self.me {
            return Chatroom::say(self, shard, auction, line).await;
        }
        self.peers.get(node)?.say(shard, auction, line).await
    }

    async fn order(&self, node: NodeId, order: ChatOrder) -> Result<Ruled, PortError> {
        let shard = self.shard(order.auction());
        if node == self.me {
            return Chatroom::order(self, shard, order).await;
        }
        self.peers.get(node)?.order(shard, order).await
    }

    async fn react(
        &self,
        node: NodeId,
        auction: &AuctionId,
        crowd: PresenceReport,
    ) -> Result<RemotePresence, PortError> {
        let shard = self.shard(auction);
        if node == self.me {
            return Chatroom::react(self, shard, auction, crowd);
        }
        self.peers.get(node)?.react(shard, auction, crowd).await
    }

    async fn follow(
        &self,
        node: NodeId,
        auction: &AuctionId,
        after: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatLine>, PortError> {
        let shard = self.shard(auction);
        if node == self.me {
            return Chatroom::follow(self, shard, auction, after).await;
        }
        self.peers.get(node)?.follow_chat(shard, auction, after).await
    }
}
