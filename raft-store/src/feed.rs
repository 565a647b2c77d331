//! The change feed: streams an auction's committed events to subscribers on this replica.
//!
//! A subscriber is called a follower here. It is an edge (`router::room`), not a Raft follower. An auction's events are
//! numbered from 1 and stay in the state as long as the auction does, so a subscriber needs only a bounded buffer and
//! gap detection.
//!
//! ```text
//!   apply (state's write lock) --publish--> auction's channel --(ring of `RING`)--> subscriber: next = last + 1?
//!                                                                                        | yes: deliver it
//!   state's event log  <---------------- read after `last` (read lock) ------------------' no: catch up here
//! ```
//!
//! **No gaps or duplicates.** `follow` subscribes and reads the history under one read lock, and `publish` runs under
//! the write lock. Each event is therefore in the history, the channel, or both; sequence numbers drop duplicates.
//!
//! **A slow subscriber never blocks `apply`.** The ring overwrites unread events, and the subscriber catches up from
//! the event log. If it is more than `CATCH_UP` events behind, it restarts from a snapshot.
//!
//! A subscriber may resume from an offset that this replica has not applied yet, after switching from a faster replica.
//! It gets exactly the events after that offset, as they are applied.
//!
//! A cold auction has no new events. Its subscriber gets the stored ones and then waits. An unreadable record fails or
//! ends the feed, so that the edge can try another replica.
//!
//! **The archiver** needs all auctions, so it gets the set of changed ids (`Changes`) instead of events, and reads them
//! at its own pace. Its backlog is at most one id per auction.
//!
//! Encoding, coalescing and fan-out to viewers happen on the edge.

use crate::{host::ReadError, metrics, port::Log};
use auction::{AuctionId, AuctionView, Done, Event, FeedItem, Phase, Position, Settled, Shard};
use futures_util::stream::{self, BoxStream, StreamExt};
use parking_lot::Mutex;
use std::{
    collections::{BTreeSet, HashMap, VecDeque},
    sync::{
        Arc, OnceLock, Weak,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::sync::{
    Notify,
    broadcast::{self, error::RecvError},
};

/// Capacity of each auction's broadcast channel.
pub const RING: usize = 256;

/// A subscriber that is more events behind than this restarts from a snapshot.
pub const CATCH_UP: usize = 4_096;

/// An update on an auction's broadcast channel.
#[derive(Clone, Debug)]
enum News {
    Event(Arc<Event>),
    Changed(Arc<AuctionView>),
    /// A Raft snapshot replaced the state, so catch up from the event log.
    Reset,
}

type Rooms = Mutex<HashMap<AuctionId, broadcast::Sender<News>>>;

/// The set of a shard's auctions that changed since it was last taken.
#[derive(Debug, Default)]
pub struct Changes {
    changed: Mutex<Changed>,
    news: Notify,
}

/// A batch of changes.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Changed {
    /// The changed auctions.
    pub auctions: BTreeSet<AuctionId>,
    /// The whole state was replaced, so any auction may have changed.
    pub all: bool,
}

impl Changes {
    fn tell(&self, change: impl FnOnce(&mut Changed)) {
        change(&mut self.changed.lock());
        self.news.notify_one();
    }

    /// Takes the changes so far, without waiting.
    pub fn take(&self) -> Changed {
        std::mem::take(&mut *self.changed.lock())
    }

    /// Waits for changes and takes them. Supports a single consumer.
    pub async fn next(&self) -> Changed {
        loop {
            let changed = self.take();
            if changed != Changed::default() {
                return changed;
            }
            self.news.notified().await;
        }
    }
}

/// The feed of one replica of one shard.
#[derive(Debug)]
pub struct Feed {
    epoch: AtomicU64,
    /// The archiver's change set. Nothing is recorded until it subscribes.
    changes: OnceLock<Arc<Changes>>,
    /// One broadcast channel per auction, from its first subscriber until its last one leaves.
    rooms: Arc<Rooms>,
}

impl Feed {
    /// Creates a feed. `epoch` changes only when the shard is restored or unsafely recovered.
    #[must_use]
    pub fn new(epoch: u64) -> Self {
        Self {
            epoch: AtomicU64::new(epoch),
            changes: OnceLock::new(),
            rooms: Arc::default(),
        }
    }

    /// The epoch of all positions in this feed.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::Relaxed)
    }

    /// Number of auctions with subscribers.
    #[must_use]
    pub fn rooms(&self) -> usize {
        self.rooms.lock().len()
    }

    /// Subscribes to the ids of auctions that change from now on.
    pub fn changes(&self) -> Arc<Changes> {
        self.changes.get_or_init(Arc::default).clone()
    }

    /// Records a change that has no feed event, such as an order update.
    pub fn changed(&self, auction: &AuctionId) {
        if let Some(changes) = self.changes.get() {
            changes.tell(|changed| changed.auctions.extend([auction.clone()]));
        }
    }

    /// Publishes the output of an applied entry. Called under the state's write lock, and never waits for a subscriber.
    pub fn publish(&self, done: &Done, shard: &Shard) {
        if done.events.is_empty() && done.changed.is_empty() {
            return;
        }
        if let Some(changes) = self.changes.get() {
            let auctions = done.events.iter().map(|event| &event.auction).chain(&done.changed);
            changes.tell(|changed| changed.auctions.extend(auctions.cloned()));
        }
        let rooms = self.rooms.lock();
        if rooms.is_empty() {
            return;
        }
        // A send fails only if there is no subscriber.
        for event in &done.events {
            if let Some(room) = rooms.get(&event.auction) {
                let _ = room.send(News::Event(event.clone()));
            }
        }
        for auction in &done.changed {
            if let Some(room) = rooms.get(auction)
                && let Some(view) = shard.view(auction)
            {
                let _ = room.send(News::Changed(Arc::new(view)));
            }
        }
    }

    /// Notifies subscribers that a snapshot replaced the state. They catch up from the event log, or are disconnected
    /// if the epoch changed. Called under the state's write lock.
    pub fn reset(&self, epoch: u64) {
        if let Some(changes) = self.changes.get() {
            changes.tell(|changed| changed.all = true);
        }
        if self.epoch.swap(epoch, Ordering::Relaxed) != epoch {
            self.close();
            return;
        }
        for room in self.rooms.lock().values() {
            let _ = room.send(News::Reset);
        }
    }

    /// Ends all subscriptions, so that the subscribers move to another replica.
    pub fn close(&self) {
        if let Some(changes) = self.changes.get() {
            changes.tell(|changed| changed.all = true);
        }
        self.rooms.lock().clear();
    }

    /// Subscribes to an auction. The stream resumes without a gap after `from`, or starts with a snapshot.
    ///
    /// # Errors
    /// If the auction is not on this replica, or is unreadable.
    pub async fn follow(
        &self,
        log: Arc<dyn Log>,
        auction: &AuctionId,
        from: Option<Position>,
    ) -> Result<BoxStream<'static, FeedItem>, ReadError> {
        let here = {
            let state = log.state().read();
            match state.shard.view(auction) {
                Some(view) => Ok(self.follower(&log, view, from, |after| events_of(&state.shard, auction, after))),
                None if state.lost.auctions.contains_key(auction) => return Err(ReadError::Lost),
                // Use the same lock, or the auction could be paged out between the two lookups.
                None => Err(log.cold(auction, state.shard.cold().count)),
            }
        };
        let follower = match here {
            Ok(follower) => follower,
            Err(number) => {
                let settled = log.settled(number.ok_or(ReadError::NotFound)?).await?;
                self.follower(&log, settled.view(), from, |after| settled_after(&settled, after))
            }
        };
        let items = stream::unfold(follower, |mut follower| async move {
            Some((follower.next().await?, follower))
        });
        Ok(items.boxed())
    }

    /// Creates a subscriber from an auction's current `view`. `after` returns its events after an offset.
    fn follower(
        &self,
        log: &Arc<dyn Log>,
        view: AuctionView,
        from: Option<Position>,
        after: impl FnOnce(u64) -> Vec<Arc<Event>>,
    ) -> Follower {
        let news = self.join(&view.id);
        let epoch = self.epoch();
        let resume = from.filter(|from| from.epoch == epoch).map(|from| from.offset);
        let mut follower = Follower {
            epoch,
            auction: view.id.clone(),
            news,
            last: resume.unwrap_or(0),
            ready: VecDeque::new(),
            _seat: Seat::take(&self.rooms, &view.id),
            log: log.clone(),
        };
        match resume {
            None => follower.restart(view),
            Some(last) => follower.catch_up(after(last), view),
        }
        follower
    }

    fn join(&self, auction: &AuctionId) -> broadcast::Receiver<News> {
        let mut rooms = self.rooms.lock();
        rooms
            .entry(auction.clone())
            .or_insert_with(|| broadcast::channel(RING).0)
            .subscribe()
    }
}

/// Up to `CATCH_UP` events, and one extra to signal that there are more.
fn events_of(shard: &Shard, auction: &AuctionId, after: u64) -> Vec<Arc<Event>> {
    shard.events(auction, after, CATCH_UP + 1).unwrap_or_default().to_vec()
}

fn settled_after(settled: &Settled, after: u64) -> Vec<Arc<Event>> {
    let later = settled.events().iter().filter(|event| event.seq > after);
    later.take(CATCH_UP + 1).cloned().collect()
}

/// A subscription guard. Dropping an auction's last one removes its channel.
struct Seat {
    rooms: Weak<Rooms>,
    auction: AuctionId,
}

impl Seat {
    fn take(rooms: &Arc<Rooms>, auction: &AuctionId) -> Self {
        metrics::followers(1);
        Self {
            rooms: Arc::downgrade(rooms),
            auction: auction.clone(),
        }
    }
}

impl Drop for Seat {
    fn drop(&mut self) {
        metrics::followers(-1);
        let Some(rooms) = self.rooms.upgrade() else { return };
        let mut rooms = rooms.lock();
        // Field order drops this subscriber's receiver before its guard.
        if rooms.get(&self.auction).is_some_and(|room| room.receiver_count() == 0) {
            rooms.remove(&self.auction);
        }
    }
}

struct Follower {
    epoch: u64,
    auction: AuctionId,
    news: broadcast::Receiver<News>,
    /// Sequence number of the last event delivered.
    last: u64,
    /// Catch-up items that are not delivered yet, at most `CATCH_UP`.
    ready: VecDeque<FeedItem>,
    _seat: Seat,
    log: Arc<dyn Log>,
}

impl Follower {
    async fn next(&mut self) -> Option<FeedItem> {
        loop {
            if let Some(item) = self.ready.pop_front() {
                return Some(item);
            }
            match self.news.recv().await {
                Ok(News::Event(event)) if event.seq <= self.last => {}
                Ok(News::Event(event)) if event.seq == self.last + 1 => {
                    self.last = event.seq;
                    return Some(FeedItem::Event(event));
                }
                Ok(News::Changed(view)) if view.seq >= self.last => {
                    return Some(FeedItem::Changed(Box::new((*view).clone())));
                }
                Ok(News::Changed(_)) => {}
                Ok(News::Event(_) | News::Reset) | Err(RecvError::Lagged(_)) => self.resync().await?,
                Err(RecvError::Closed) => return None,
            }
        }
    }

    /// Catches up from the state or the cold store. `None` ends the feed: the auction is gone or unreadable.
    async fn resync(&mut self) -> Option<()> {
        metrics::resync();
        let log = self.log.clone();
        let here = {
            let state = log.state().read();
            match state.shard.view(&self.auction) {
                Some(view) => Ok((events_of(&state.shard, &self.auction, self.last), view)),
                None => Err(log.cold(&self.auction, state.shard.cold().count)),
            }
        };
        let (events, view) = match here {
            Ok(here) => here,
            Err(number) => {
                let settled = log.settled(number?).await.ok()?;
                (settled_after(&settled, self.last), settled.view())
            }
        };
        // Definition changes have no sequence number, so resend the latest in case it was missed.
        let unborn = matches!(view.phase, Phase::Draft | Phase::Scheduled);
        let changed = unborn.then(|| FeedItem::Changed(Box::new(view.clone())));
        self.catch_up(events, view);
        self.ready.extend(changed);
        Some(())
    }

    /// Queues the events after `last`, or a snapshot if there are too many. If this replica has not reached `last` yet,
    /// `next` drops events until it does.
    fn catch_up(&mut self, events: Vec<Arc<Event>>, view: AuctionView) {
        let complete = events.first().is_none_or(|event| event.seq == self.last + 1);
        if !complete || events.len() > CATCH_UP {
            self.restart(view);
            return;
        }
        if let Some(newest) = events.last() {
            self.last = newest.seq;
        }
        self.ready.extend(events.into_iter().map(FeedItem::Event));
    }

    /// Restarts the stream from a snapshot.
    fn restart(&mut self, view: AuctionView) {
        self.last = view.seq;
        let position = Position {
            epoch: self.epoch,
            offset: view.seq,
        };
        self.ready.push_back(FeedItem::Snapshot {
            position,
            view: Box::new(view),
        });
    }
}
