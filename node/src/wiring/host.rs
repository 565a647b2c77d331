//! Adapts `raft_store::Host` to the shard backend trait, and caches the leader of each local shard.

use crate::grpc::Local;
use crate::grpc::Reading;
use arc_swap::ArcSwap;
use async_trait::async_trait;
use auction::{
    AuctionId, AuctionView, Command, Event, FeedItem, Id, Position, Reason, Reply, Verdict,
    goods::{self, Job, Sought},
    house::{self, House, Ruled},
    order::{self, Ordered},
    people::{Person, Told, Wish},
};
use futures_util::stream::BoxStream;
use placement::{NodeId, ShardId};
use raft_store::{Fresh, Host, ReadError};
use router::ports::{Freshness, PortError};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

/// Minimum interval between refreshes of `Roles`, which coalesces the elections of many shards.
const LOOK: Duration = Duration::from_millis(10);

/// Implements `Local` for the `Host`.
pub(crate) struct HostShards(pub(crate) Host);

fn port_error(error: ReadError) -> PortError {
    match error {
        ReadError::NotFound => PortError::NotFound,
        ReadError::NotLeader { hint } => PortError::NotLeader { hint },
        // The caller should retry at the leader.
        ReadError::NotHere | ReadError::Behind => PortError::NotLeader { hint: None },
        // Use the error code, because it is passed on to clients.
        ReadError::Lost => PortError::Refused(Reason::Lost.code().to_owned()),
        ReadError::Damaged | ReadError::Unavailable => PortError::Refused(error.to_string()),
    }
}

#[async_trait]
impl Local for HostShards {
    async fn submit(&self, shard: ShardId, epoch: u64, command: Command) -> Reply {
        self.0.submit(shard, epoch, command).await
    }

    fn settled(&self, shard: ShardId, command: &Command) -> Option<Verdict> {
        self.0.settled(shard, command)
    }

    fn wanted(&self, shard: ShardId) {
        self.0.wanted(shard);
    }

    async fn past(&self, shard: ShardId, auction: &AuctionId) -> Option<AuctionView> {
        self.0.past(shard, auction).await
    }

    async fn read(&self, shard: ShardId, auction: &AuctionId, fresh: Freshness) -> Result<AuctionView, PortError> {
        let fresh = match fresh {
            Freshness::Linear => Fresh::Linear,
            Freshness::AtLeast(seq) => Fresh::AtLeast(seq),
        };
        self.0.read(shard, auction, fresh).await.map_err(port_error)
    }

    async fn list(&self, shard: ShardId) -> Result<Vec<AuctionView>, PortError> {
        self.0.list(shard).map_err(port_error)
    }

    fn over(&self, shard: ShardId, after: Option<&AuctionId>, limit: usize) -> Result<Vec<AuctionId>, PortError> {
        self.0.over(shard, after, limit).map_err(port_error)
    }

    async fn events(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        after: u64,
        limit: usize,
    ) -> Result<Vec<Arc<Event>>, PortError> {
        self.0.events(shard, auction, after, limit).await.map_err(port_error)
    }

    async fn follow(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        from: Option<Position>,
    ) -> Result<BoxStream<'static, FeedItem>, PortError> {
        self.0.follow(shard, auction, from).await.map_err(port_error)
    }

    async fn person(&self, shard: ShardId, person: Id, wish: Wish) -> Result<Told, PortError> {
        self.0.person(shard, person, wish).await.map_err(port_error)
    }

    fn listening(&self) -> Vec<Arc<Person>> {
        self.0.listening()
    }

    fn uncleared(&self) -> Vec<(AuctionId, Arc<order::Order>)> {
        self.0.uncleared()
    }

    async fn deal(&self, shard: ShardId, auction: &AuctionId, ask: Option<order::Ask>) -> Result<Ordered, PortError> {
        self.0.deal(shard, auction, ask).await.map_err(port_error)
    }

    fn undone(&self) -> Vec<Job> {
        self.0.undone()
    }

    fn jobs(&self, sought: &Sought, limit: usize) -> Vec<Job> {
        self.0.jobs(sought, limit)
    }

    async fn goods(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        ask: Option<goods::Ask>,
    ) -> Result<goods::Shown, PortError> {
        self.0.goods(shard, auction, ask).await.map_err(port_error)
    }

    fn house(&self, shard: ShardId, auction: &AuctionId) -> Result<Arc<House>, Reason> {
        self.0.house(shard, auction)
    }

    fn bars(&self, shard: ShardId, auction: &AuctionId, who: &Id) -> bool {
        self.0.bars(shard, auction, who)
    }

    async fn order(&self, shard: ShardId, ask: house::Ask) -> Result<Ruled, PortError> {
        self.0.order(shard, ask).await.map_err(port_error)
    }

    fn wall_ms(&self) -> u64 {
        self.0.wall_ms()
    }

    fn readings(&self) -> Vec<Reading> {
        let readings = self.0.readings().into_iter();
        let ours = readings.map(|r| Reading {
            shard: r.shard,
            office: r.office,
            now: r.now,
            top: r.top,
            timers: r.timers,
            drains: r.drains,
        });
        ours.collect()
    }

    fn at_rest(&self) -> Option<watch::Receiver<u64>> {
        self.0.at_rest()
    }
}

/// A lock-free snapshot of each local replica's term and leader, for lookups on the bid path.
#[derive(Clone, Default)]
pub(crate) struct Roles(Arc<ArcSwap<BTreeMap<ShardId, Role>>>);

/// One replica's view of its shard's leadership.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Role {
    /// The replica's current term.
    pub(crate) term: u64,
    /// The leader, if the replica knows one.
    pub(crate) leader: Option<NodeId>,
}

impl Roles {
    /// The local replica's view, or `None` if the shard has no replica here.
    pub(crate) fn of(&self, shard: ShardId) -> Option<Role> {
        self.0.load().get(&shard).copied()
    }

    /// Keeps the snapshot up to date, and calls `changed` after each change of a leader or term.
    pub(crate) async fn follow(self, host: Host, changed: impl Fn() + Send) {
        let mut changes = host.leadership_changes();
        loop {
            changes.borrow_and_update();
            let newest: BTreeMap<_, _> = host
                .leaders()
                .into_iter()
                .map(|(shard, term, leader)| (shard, Role { term, leader }))
                .collect();
            if **self.0.load() != newest {
                self.0.store(Arc::new(newest));
                changed();
            }
            tokio::time::sleep(LOOK).await;
            if changes.changed().await.is_err() {
                return;
            }
        }
    }
}
