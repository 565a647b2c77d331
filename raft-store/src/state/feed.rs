//! The change feed: streams an auction's committed events to subscribers on this replica.
//!
//! A subscriber is an edge (`router_live::room`). An auction's events are numbered from 1 and stay in the state as long as
//! the auction does, so a subscriber needs only a bounded buffer and gap detection.
//!
//! ```text
//!   apply (state's write lock) --publish--> auction's channel --(bounded ring)----> subscriber: next = last + 1?
//!                                                                                        | yes: deliver it
//!   state's event log  <---------------- read after `last` (read lock) ------------------' no: catch up here
//! ```
//!
//! **No gaps or duplicates.** `subscribe` subscribes and reads the history under one read lock, and `publish` runs
//! under the write lock. Each event is therefore in the history, the channel, or both; sequence numbers drop
//! duplicates.
//!
//! **A slow subscriber never blocks `apply`.** The ring overwrites unread events, and the subscriber catches up from
//! the event log. If it is more than `MAX_CATCH_UP` events behind, it restarts from a snapshot.
//!
//! A subscriber may resume from an offset that this replica has not applied yet, after switching from a faster replica.
//! It gets exactly the events after that offset, as they are applied.
//!
//! A cold auction has no new events. Its subscriber gets the stored ones and then waits. An unreadable record fails or
//! ends the feed, so that the edge can try another replica.
//!
//! **The archiver** needs all auctions, so it gets the set of changed ids (`ChangeTracker`) instead of events, and
//! reads them at its own pace. Its backlog is at most one id per auction.
//!
//! Encoding, coalescing and fan-out to viewers happen on the edge.

use crate::{error::ReadError, metrics, state::replicated_log::ReplicatedLog};
use auction::{ApplyOutput, AuctionId, AuctionView, Event, FeedItem, FeedPosition, FinalizedAuction, Phase, Shard};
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
pub const CHANNEL_CAPACITY: usize = 256;

/// A subscriber that is more events behind than this restarts from a snapshot.
pub const MAX_CATCH_UP: usize = 4_096;

/// An update on an auction's broadcast channel.
#[derive(Clone, Debug)]
enum FeedUpdate {
    Event(Arc<Event>),
    Changed(Arc<AuctionView>),
    /// A Raft snapshot replaced the state, so catch up from the event log.
    Reset,
}

type Channels = Mutex<HashMap<AuctionId, broadcast::Sender<FeedUpdate>>>;

/// The set of a shard's auctions that changed since it was last taken.
#[derive(Debug, Default)]
pub struct ChangeTracker {
    changed: Mutex<ChangeSet>,
    notify: Notify,
}

/// A batch of changes.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct ChangeSet {
    /// The changed auctions.
    pub auctions: BTreeSet<AuctionId>,
    /// The whole state was replaced, so any auction may have changed.
    pub all: bool,
}

impl ChangeTracker {
    fn record(&self, change: impl FnOnce(&mut ChangeSet)) {
        change(&mut self.changed.lock());
        self.notify.notify_one();
    }

    /// Takes the changes so far, without waiting.
    pub fn take(&self) -> ChangeSet {
        std::mem::take(&mut *self.changed.lock())
    }

    /// Waits for changes and takes them. Supports a single consumer.
    pub async fn next(&self) -> ChangeSet {
        loop {
            let changed = self.take();
            if changed != ChangeSet::default() {
                return changed;
            }
            self.notify.notified().await;
        }
    }
}

/// The feed of one replica of one shard.
#[derive(Debug)]
pub struct EventFeed {
    epoch: AtomicU64,
    /// The archiver's change set. Nothing is recorded until it subscribes.
    changes: OnceLock<Arc<ChangeTracker>>,
    /// One broadcast channel per auction, from its first subscriber until its last one leaves.
    channels: Arc<Channels>,
}

impl EventFeed {
    /// Creates a feed. `epoch` changes only when the shard is restored, unsafely recovered or rolled back.
    #[must_use]
    pub fn new(epoch: u64) -> Self {
        Self {
            epoch: AtomicU64::new(epoch),
            changes: OnceLock::new(),
            channels: Arc::default(),
        }
    }

    /// The epoch of all positions in this feed.
    #[must_use]
    pub fn epoch(&self) -> u64 {
        self.epoch.load(Ordering::Relaxed)
    }

    /// Number of auctions with subscribers.
    #[must_use]
    pub fn channel_count(&self) -> usize {
        self.channels.lock().len()
    }

    /// Subscribes to the ids of auctions that change from now on.
    pub fn changes(&self) -> Arc<ChangeTracker> {
        self.changes.get_or_init(Arc::default).clone()
    }

    /// Records a change that has no feed event, such as an order update.
    pub fn mark_changed(&self, auction: &AuctionId) {
        if let Some(changes) = self.changes.get() {
            changes.record(|changed| changed.auctions.extend([auction.clone()]));
        }
    }

    /// Publishes the output of an applied entry. Called under the state's write lock, and never waits for a subscriber.
    pub fn publish(&self, done: &ApplyOutput, shard: &Shard) {
        if done.events.is_empty() && done.changed.is_empty() {
            return;
        }
        if let Some(changes) = self.changes.get() {
            let auctions = done.events.iter().map(|event| &event.auction).chain(&done.changed);
            changes.record(|changed| changed.auctions.extend(auctions.cloned()));
        }
        let channels = self.channels.lock();
        if channels.is_empty() {
            return;
        }
        // A send fails only if there is no subscriber.
        for event in &done.events {
            if let Some(channel) = channels.get(&event.auction) {
                let _ = channel.send(FeedUpdate::Event(event.clone()));
            }
        }
        for auction in &done.changed {
            if let Some(channel) = channels.get(auction)
                && let Some(view) = shard.view(auction)
            {
                let _ = channel.send(FeedUpdate::Changed(Arc::new(view)));
            }
        }
    }

    /// Notifies subscribers that a snapshot replaced the state. They catch up from the event log, or are disconnected
    /// if the epoch changed. Called under the state's write lock.
    pub fn reset(&self, epoch: u64) {
        if let Some(changes) = self.changes.get() {
            changes.record(|changed| changed.all = true);
        }
        if self.epoch.swap(epoch, Ordering::Relaxed) != epoch {
            self.close();
            return;
        }
        for channel in self.channels.lock().values() {
            let _ = channel.send(FeedUpdate::Reset);
        }
    }

    /// Ends all subscriptions, so that the subscribers move to another replica.
    pub fn close(&self) {
        if let Some(changes) = self.changes.get() {
            changes.record(|changed| changed.all = true);
        }
        self.channels.lock().clear();
    }

    /// Subscribes to an auction. The stream resumes without a gap after `from`, or starts with a snapshot.
    ///
    /// # Errors
    /// If the auction is not on this replica, or is unreadable.
    #[erased::boxed]
    pub async fn subscribe(
        &self,
        log: Arc<dyn ReplicatedLog>,
        auction: &AuctionId,
        from: Option<FeedPosition>,
    ) -> Result<BoxStream<'static, FeedItem>, ReadError> {
        let in_memory = {
            let state = log.state().read();
            match state.shard.view(auction) {
                Some(view) => {
                    Ok(self.new_subscriber(&log, view, from, |after| events_after(&state.shard, auction, after)))
                }
                None if state.lost_auctions.auctions.contains_key(auction) => return Err(ReadError::Lost),
                // Read the count under the same lock, or the auction could be paged out between the two lookups.
                None => Err(state.shard.cold().count),
            }
        };
        let subscriber = match in_memory {
            Ok(subscriber) => subscriber,
            Err(cold_count) => {
                let finalized = log.load_cold(auction, cold_count).await?;
                self.new_subscriber(&log, finalized.view(), from, |after| {
                    cold_events_after(&finalized, after)
                })
            }
        };
        let items = stream::unfold(subscriber, |mut subscriber| async move {
            Some((subscriber.next().await?, subscriber))
        });
        Ok(items.boxed())
    }

    /// Creates a subscriber from an auction's current `view`. `after` returns its events after an offset.
    fn new_subscriber(
        &self,
        log: &Arc<dyn ReplicatedLog>,
        view: AuctionView,
        from: Option<FeedPosition>,
        after: impl FnOnce(u64) -> Vec<Arc<Event>>,
    ) -> Subscriber {
        let updates = self.join_channel(&view.id);
        let epoch = self.epoch();
        let resume = from.filter(|from| from.epoch == epoch).map(|from| from.offset);
        let mut subscriber = Subscriber {
            epoch,
            auction: view.id.clone(),
            updates,
            last: resume.unwrap_or(0),
            ready: VecDeque::new(),
            _guard: SubscriptionGuard::new(&self.channels, &view.id),
            log: log.clone(),
        };
        match resume {
            None => subscriber.restart(view),
            Some(last) => subscriber.catch_up(after(last), view),
        }
        subscriber
    }

    fn join_channel(&self, auction: &AuctionId) -> broadcast::Receiver<FeedUpdate> {
        let mut channels = self.channels.lock();
        channels
            .entry(auction.clone())
            .or_insert_with(|| broadcast::channel(CHANNEL_CAPACITY).0)
            .subscribe()
    }
}

/// Up to `MAX_CATCH_UP` events, and one extra to signal that there are more.
fn events_after(shard: &Shard, auction: &AuctionId, after: u64) -> Vec<Arc<Event>> {
    shard
        .events(auction, after, MAX_CATCH_UP + 1)
        .unwrap_or_default()
        .to_vec()
}

fn cold_events_after(finalized: &FinalizedAuction, after: u64) -> Vec<Arc<Event>> {
    let later = finalized.events().iter().filter(|event| event.seq > after);
    later.take(MAX_CATCH_UP + 1).cloned().collect()
}

/// A subscription guard. Dropping an auction's last one removes its channel.
struct SubscriptionGuard {
    channels: Weak<Channels>,
    auction: AuctionId,
}

impl SubscriptionGuard {
    fn new(channels: &Arc<Channels>, auction: &AuctionId) -> Self {
        metrics::feed_subscribers(1);
        Self {
            channels: Arc::downgrade(channels),
            auction: auction.clone(),
        }
    }
}

impl Drop for SubscriptionGuard {
    fn drop(&mut self) {
        metrics::feed_subscribers(-1);
        let Some(channels) = self.channels.upgrade() else {
            return;
        };
        let mut channels = channels.lock();
        // Field order drops this subscriber's receiver before its guard.
        if channels
            .get(&self.auction)
            .is_some_and(|channel| channel.receiver_count() == 0)
        {
            channels.remove(&self.auction);
        }
    }
}

struct Subscriber {
    epoch: u64,
    auction: AuctionId,
    updates: broadcast::Receiver<FeedUpdate>,
    /// Sequence number of the last event delivered.
    last: u64,
    /// Catch-up items that are not delivered yet, at most `MAX_CATCH_UP`.
    ready: VecDeque<FeedItem>,
    _guard: SubscriptionGuard,
    log: Arc<dyn ReplicatedLog>,
}

impl Subscriber {
    async fn next(&mut self) -> Option<FeedItem> {
        loop {
            if let Some(item) = self.ready.pop_front() {
                return Some(item);
            }
            match self.updates.recv().await {
                Ok(FeedUpdate::Event(event)) if event.seq <= self.last => {}
                Ok(FeedUpdate::Event(event)) if event.seq == self.last + 1 => {
                    self.last = event.seq;
                    return Some(FeedItem::Event(event));
                }
                Ok(FeedUpdate::Changed(view)) if view.seq >= self.last => {
                    return Some(FeedItem::Changed(Box::new((*view).clone())));
                }
                Ok(FeedUpdate::Changed(_)) => {}
                Ok(FeedUpdate::Event(_) | FeedUpdate::Reset) | Err(RecvError::Lagged(_)) => self.resync().await?,
                Err(RecvError::Closed) => return None,
            }
        }
    }

    /// Catches up from the state or the cold store. `None` ends the feed: the auction is gone or unreadable.
    async fn resync(&mut self) -> Option<()> {
        metrics::feed_resync();
        let log = self.log.clone();
        let in_memory = {
            let state = log.state().read();
            match state.shard.view(&self.auction) {
                Some(view) => Ok((events_after(&state.shard, &self.auction, self.last), view)),
                None => Err(state.shard.cold().count),
            }
        };
        let (events, view) = match in_memory {
            Ok(in_memory) => in_memory,
            Err(cold_count) => {
                let finalized = log.load_cold(&self.auction, cold_count).await.ok()?;
                (cold_events_after(&finalized, self.last), finalized.view())
            }
        };
        // Definition changes have no sequence number, so resend the latest in case it was missed.
        let not_started = matches!(view.phase, Phase::Draft | Phase::Scheduled);
        let changed = not_started.then(|| FeedItem::Changed(Box::new(view.clone())));
        self.catch_up(events, view);
        self.ready.extend(changed);
        Some(())
    }

    /// Queues the events after `last`, or a snapshot if there are too many. If this replica has not reached `last` yet,
    /// `next` drops events until it does.
    fn catch_up(&mut self, events: Vec<Arc<Event>>, view: AuctionView) {
        let complete = events.first().is_none_or(|event| event.seq == self.last + 1);
        if !complete || events.len() > MAX_CATCH_UP {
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
        let position = FeedPosition {
            epoch: self.epoch,
            offset: view.seq,
        };
        self.ready.push_back(FeedItem::Snapshot {
            position,
            view: Box::new(view),
        });
    }
}
