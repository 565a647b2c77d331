//! Accounts, chat moderation, orders and item media. Their commands use the Raft log but bypass the shard's clock.

use super::{Host, ReadError, confirmed};
use crate::{
    cold::Lies,
    port::ProposeError,
    types::{Answer, Payload},
    versions,
};
use auction::{
    AuctionId, Id, Reason,
    goods::{self, Job, Sought},
    house::{self, House, Ruled},
    order::{self, Ordered},
    people::{Ask, Person, Refusal, Told, Wish},
};
use placement::ShardId;
use std::sync::Arc;

impl Host {
    /// Executes an account command on `shard`, or returns its refusal. Safe to retry after a lost response.
    ///
    /// # Errors
    /// If this node is not the leader, there is no quorum, or the cluster version is below 3 (no accounts).
    pub async fn person(&self, shard: ShardId, person: Id, wish: Wish) -> Result<Told, ReadError> {
        if wish == Wish::Look {
            let seat = self.inner.seat(shard).ok_or(ReadError::NotHere)?;
            let group = &seat.group;
            confirmed(group).await?;
            let state = group.replica.state.read();
            return Ok(state.people.get(&person).cloned().ok_or(Refusal::NoSuch));
        }
        let ask = Ask {
            person,
            now_ms: self.wall_ms(),
            wish,
        };
        let since = if ask.wish.is_first() {
            versions::PEOPLE
        } else {
            versions::ORDERS
        };
        match self.have_logged(shard, since, Payload::Person(ask)).await? {
            Answer::Person(told) => Ok(told),
            _ => Err(ReadError::Unavailable),
        }
    }

    /// Accounts with push notifications enabled, in the shards that this node leads.
    #[must_use]
    pub fn listening(&self) -> Vec<Arc<Person>> {
        let seats = self.inner.seats();
        let mut all = Vec::new();
        for seat in seats.iter().filter(|seat| seat.group.led().leading) {
            all.extend(seat.group.replica.state.read().people.listening().cloned());
        }
        all
    }

    /// Local read of a room's chat moderation settings.
    ///
    /// # Errors
    /// `NotFound` if the replica has no such auction. `Closed` if the auction is cold, which also ends its chat.
    pub fn house(&self, shard: ShardId, auction: &AuctionId) -> Result<Arc<House>, Reason> {
        let seat = self.inner.seat(shard).ok_or(Reason::NotFound)?;
        let found = seat.group.replica.look(auction, |state| {
            let seller = state.shard.seller_here(auction)?;
            Some(state.houses.get(auction, seller))
        });
        match found {
            Lies::Here(house) => Ok(house),
            Lies::Cold(_) | Lies::Lost => Err(Reason::Closed),
            Lies::Nowhere => Err(Reason::NotFound),
        }
    }

    /// Local read of whether `who` is banned from an auction.
    #[must_use]
    pub fn bars(&self, shard: ShardId, auction: &AuctionId, who: &Id) -> bool {
        let seat = self.inner.seat(shard);
        seat.is_some_and(|seat| seat.group.replica.state.read().shard.bars(auction, who))
    }

    /// Executes a chat moderation action.
    ///
    /// # Errors
    /// As `person`.
    pub async fn order(&self, shard: ShardId, ask: house::Ask) -> Result<Ruled, ReadError> {
        let now_ms = self.wall_ms();
        let ask = house::Ask { now_ms, ..ask };
        let since = if ask.order.is_first() {
            versions::PEOPLE
        } else {
            versions::ORDERS
        };
        match self.have_logged(shard, since, Payload::House(ask)).await? {
            Answer::House(ruled) => Ok(ruled),
            _ => Err(ReadError::Unavailable),
        }
    }

    /// Returns a sale's order after applying the command `ask`. Without a command, this is a linearizable read.
    ///
    /// # Errors
    /// As for `person`. An inner `NotFound` means that the auction did not sell.
    pub async fn deal(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        ask: Option<order::Ask>,
    ) -> Result<Ordered, ReadError> {
        let Some(ask) = ask else {
            let seat = self.inner.seat(shard).ok_or(ReadError::NotHere)?;
            confirmed(&seat.group).await?;
            let order = seat.group.replica.order(auction).await?;
            return Ok(order.ok_or(Reason::NotFound));
        };
        let now_ms = self.wall_ms();
        let ask = order::Ask { now_ms, ..ask };
        match self.have_logged(shard, versions::ORDERS, Payload::Order(ask)).await? {
            Answer::Order(ordered) => Ok(ordered),
            _ => Err(ReadError::Unavailable),
        }
    }

    /// Orders with an outstanding payment operation, in the shards that this node leads.
    #[must_use]
    pub fn uncleared(&self) -> Vec<(AuctionId, Arc<order::Order>)> {
        let mut all = Vec::new();
        for seat in self.inner.seats().iter().filter(|seat| seat.group.led().leading) {
            all.extend(seat.group.replica.state.read().orders.uncleared());
        }
        all
    }

    /// Returns an item's media after applying the command `ask`. Without a command, this is a local read.
    ///
    /// # Errors
    /// As for `person`. An inner `NotFound` means that the item has no media.
    pub async fn goods(
        &self,
        shard: ShardId,
        auction: &AuctionId,
        ask: Option<goods::Ask>,
    ) -> Result<goods::Shown, ReadError> {
        let Some(ask) = ask else {
            let seat = self.inner.seat(shard).ok_or(ReadError::NotHere)?;
            let state = seat.group.replica.state.read();
            let gallery = state.galleries.get(auction);
            return Ok(gallery.map(|gallery| gallery.goods.clone()).ok_or(Reason::NotFound));
        };
        let now_ms = self.wall_ms();
        let ask = goods::Ask { now_ms, ..ask };
        match self.have_logged(shard, versions::ORDERS, Payload::Goods(ask)).await? {
            Answer::Goods(shown) => Ok(shown),
            _ => Err(ReadError::Unavailable),
        }
    }

    /// Local read of the media processing jobs that a worker can claim.
    #[must_use]
    pub fn undone(&self) -> Vec<Job> {
        let now_ms = self.wall_ms();
        let mut undone = Vec::new();
        for seat in self.inner.seats() {
            undone.extend(seat.group.replica.state.read().galleries.jobs(&Sought::Free, now_ms));
        }
        undone
    }

    /// The first `limit` media processing jobs that match the filter, in the shards that this node leads.
    #[must_use]
    pub fn jobs(&self, sought: &Sought, limit: usize) -> Vec<Job> {
        let (now_ms, seats) = (self.wall_ms(), self.inner.seats());
        let mut jobs = Vec::new();
        for seat in seats.iter().filter(|seat| seat.group.led().leading) {
            jobs.extend(seat.group.replica.state.read().galleries.jobs(sought, now_ms));
        }
        goods::first(jobs, limit)
    }

    /// Cluster wall time: the median of the nodes' clocks.
    #[must_use]
    pub fn wall_ms(&self) -> u64 {
        self.inner.pulse.fleet().wall().ms
    }

    /// Commits a payload that bypasses the shard's clock. This node must be the leader.
    async fn have_logged(&self, shard: ShardId, since: u32, payload: Payload) -> Result<Answer, ReadError> {
        self.knows(since, &payload)?;
        let seat = self.inner.seat(shard).ok_or(ReadError::NotHere)?;
        let known = seat.group.led();
        if !known.leading {
            return Err(ReadError::NotLeader { hint: known.leader });
        }
        let logged = seat.group.decree(known.term, payload).await;
        logged.map_err(|error| match error {
            ProposeError::NotLeader { .. } => ReadError::NotLeader { hint: None },
            ProposeError::Unknown => ReadError::Unavailable,
        })
    }

    /// Rejects a payload below cluster version `since`, because older builds cannot decode it and would stop.
    fn knows(&self, since: u32, payload: &Payload) -> Result<(), ReadError> {
        let version = self.inner.map.borrow().cluster_version();
        if version >= since {
            return Ok(());
        }
        let what = match payload {
            Payload::Order(_) => "orders",
            Payload::Goods(_) => "pictures and films",
            Payload::House(_) => "rules of rooms",
            _ => "accounts",
        };
        tracing::warn!(version, needs = since, what, "this waits for `cluster upgrade`");
        Err(ReadError::Unavailable)
    }
}
