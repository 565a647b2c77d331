//! What this node's own shards and chats can be asked, as the gRPC servers see it: the `Host` behind a trait, so that
//! the wire is tested without a cluster.

use archive::{Entry, Note, Place};
use async_trait::async_trait;
use auction::{
    AuctionId, AuctionView, Command, Event, FeedItem, Id, Office, Position, Reason, Reply, Stamp, Verdict,
    goods::{self, Job, Sought},
    house::{self, House, Ruled},
    order::{self, Ordered},
    people::{Person, Told, Wish},
};
use futures_util::stream::BoxStream;
use placement::ShardId;
use proto::cluster::v1::StatusReply;
use router::{
    crowd::{Crowd, Others},
    ports::{ChatLine, ChatOrder, Freshness, PortError},
};
use std::sync::Arc;
use tokio::sync::watch;

/// A clock that this node leads, read now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Reading {
    /// The shard.
    pub(crate) shard: ShardId,
    /// Whose stamps.
    pub(crate) office: Office,
    /// The reading.
    pub(crate) now: Stamp,
    /// The newest stamp applied.
    pub(crate) top: Stamp,
    /// A timer pends.
    pub(crate) timers: bool,
    /// Commands that the shard drains in `lanes.lane_ms`.
    pub(crate) drains: u32,
}

/// The shards that this node holds.
#[async_trait]
pub(crate) trait Local: Send + Sync + 'static {
    /// A command to this node's replica.
    async fn submit(&self, shard: ShardId, epoch: u64, command: Command) -> Reply;
    /// A command's verdict, if this node's replica knows it whoever leads.
    fn settled(&self, shard: ShardId, command: &Command) -> Option<Verdict>;
    /// A command goes to the leader of this shard, which is on another node.
    fn wanted(&self, shard: ShardId);
    /// An auction that is over for good, if this node's replica knows that it is: it stays so, whoever leads.
    async fn past(&self, shard: ShardId, auction: &AuctionId) -> Option<AuctionView>;
    /// One auction.
    async fn read(&self, shard: ShardId, auction: &AuctionId, fresh: Freshness) -> Result<AuctionView, PortError>;
    /// The auctions that aren't over.
    async fn list(&self, shard: ShardId) -> Result<Vec<AuctionView>, PortError>;
    /// The ids of those that are, after one, in order.
    fn over(&self, shard: ShardId, after: Option<&AuctionId>, limit: usize) -> Result<Vec<AuctionId>, PortError>;
    /// Events after `after`.
    async fn events(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<Arc<Event>>, PortError>;
    /// The feed.
    async fn follow(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        from: Option<Position>,
    ) -> Result<BoxStream<'static, FeedItem>, PortError>;
    /// What is asked of an account.
    async fn person(&self, _shard: ShardId, _person: Id, _wish: Wish) -> Result<Told, PortError> {
        Err(PortError::NotFound)
    }
    /// Those whose accounts this node leads, and who hear of their auctions while they are away.
    fn listening(&self) -> Vec<Arc<Person>> {
        Vec::new()
    }
    /// Orders of shards that this node leads whose money may still have to move.
    fn uncleared(&self) -> Vec<(AuctionId, Arc<order::Order>)> {
        Vec::new()
    }
    /// Pictures and films that somebody should take on.
    fn undone(&self) -> Vec<Job> {
        Vec::new()
    }
    /// Work on pictures and films in the shards that this node leads.
    fn jobs(&self, _sought: &Sought, _limit: usize) -> Vec<Job> {
        Vec::new()
    }
    /// An item's pictures and films, after what is asked of them.
    async fn goods(
        &self,
        _shard: ShardId,
        _auction: &AuctionId,
        _ask: Option<goods::Ask>,
    ) -> Result<goods::Shown, PortError> {
        Ok(Err(Reason::NotFound))
    }
    /// How a sale's order stands, after what is asked of it.
    async fn deal(
        &self,
        _shard: ShardId,
        _auction: &AuctionId,
        _ask: Option<order::Ask>,
    ) -> Result<Ordered, PortError> {
        Err(PortError::NotFound)
    }
    /// The rules of a room, as this node's replica has them.
    fn house(&self, _shard: ShardId, _auction: &AuctionId) -> Result<Arc<House>, Reason> {
        Err(Reason::NotFound)
    }
    /// Whether somebody is shut out of an auction.
    fn bars(&self, _shard: ShardId, _auction: &AuctionId, _who: &Id) -> bool {
        false
    }
    /// Says something of a room's chat.
    async fn order(&self, _shard: ShardId, _ask: house::Ask) -> Result<Ruled, PortError> {
        Err(PortError::NotFound)
    }
    /// Wall time, ms.
    fn wall_ms(&self) -> u64 {
        0
    }
    /// The clocks that this node leads.
    fn readings(&self) -> Vec<Reading>;
    /// Some if nothing on this node is awake, so that there is nothing to read: it changes when something wakes.
    fn at_rest(&self) -> Option<watch::Receiver<u64>>;
}

/// The chats of auctions that this node leads.
#[async_trait]
pub(crate) trait Chatroom: Send + Sync + 'static {
    /// Does what somebody who keeps order wants.
    async fn order(&self, _shard: ShardId, _order: ChatOrder) -> Result<Ruled, PortError> {
        Err(PortError::NotFound)
    }
    /// What this node's archive keeps of what was said and done.
    async fn notes(&self, _list: &str, _after: Option<Place>, _limit: usize) -> Result<Vec<Note>, PortError> {
        Ok(Vec::new())
    }
    /// What it has of each of these lists of auctions.
    async fn listed(
        &self,
        _lists: &[String],
        _after: Option<Place>,
        _limit: usize,
    ) -> Result<Vec<Vec<Entry>>, PortError> {
        Ok(Vec::new())
    }
    /// Takes what an edge says of its viewers, and tells it of the others.
    fn react(&self, _shard: ShardId, _auction: &AuctionId, _crowd: Crowd) -> Result<Others, PortError> {
        Ok(Others::default())
    }
    /// Says a line.
    async fn say(&self, shard: ShardId, auction: &AuctionId, line: ChatLine) -> Result<ChatLine, PortError>;
    /// The lines after a place.
    async fn follow(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        after: Option<(u64, u64)>,
    ) -> Result<BoxStream<'static, ChatLine>, PortError>;
}

/// What an operator can ask of this node.
#[async_trait]
pub(crate) trait Operated: Send + Sync + 'static {
    /// Its own state.
    async fn status(&self) -> StatusReply;
    /// What its peers compare their settings with.
    fn settings(&self) -> Option<proto::cluster::v1::SettingsReport> {
        None
    }
    /// Dies as by `kill -9`, if that may be asked (demo).
    fn stop(&self) -> Result<(), PortError>;
}
