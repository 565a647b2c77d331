//! Watches the open auctions that have an audience. One is read only when it changes, gains a listener or starts soon.

use super::{
    PushService,
    audiences::{Audiences, Listener},
    backlog,
    stalled_shards::StalledShards,
};
use auction::{AuctionId, AuctionView, Event, Phase};
use commerce_core::inbox::ActivityKind;
use futures_util::{
    StreamExt as _,
    stream::{self, AbortHandle, BoxStream, SelectAll},
};
use marketplace::{
    account::{Account, Relations},
    topic::Topic,
};
use router_core::{
    notices::{self, PollState},
    ports::Freshness,
    routing::{RouteError, ShardRouter},
    util::time::wall_ms,
};
use site_types::notices::AuctionNotice;
use std::{
    collections::{BTreeSet, HashMap, HashSet},
    mem,
    pin::pin,
    sync::{Arc, Weak},
    time::Duration,
};
use tokio::{sync::watch, task, time};

/// How far the first read for a listener looks back. It covers a failover.
const RECENT_MS: u64 = 30_000;
const MAX_CONCURRENT_READS: usize = 8;
/// A new leader reads its subscribers' auctions newest first, this many a round, so that old ones delay no notification.
const MAX_JOINED_PER_ROUND: usize = 2_048;
/// Recent events scanned for earlier leading bidders.
const MAX_EVENTS: usize = 500;

type Notify<'a> = &'a (dyn Fn(&Account, &AuctionView, ActivityKind) + Sync);

struct WatchedAuction {
    last: PollState,
    watch: AbortHandle,
    /// Its key in `Tracker::announcements`.
    announce_at_ms: Option<u64>,
}

struct AuctionRead {
    view: AuctionView,
    /// The first event, which is read only for new listeners.
    opening: Option<Arc<Event>>,
    /// The latest events.
    events: Vec<Arc<Event>>,
}

#[derive(Default)]
struct Tracker {
    audiences: Audiences,
    watched: HashMap<AuctionId, WatchedAuction>,
    changes: SelectAll<BoxStream<'static, AuctionId>>,
    /// To be read in the next round.
    due: HashSet<AuctionId>,
    /// When scheduled auctions count as starting soon.
    announcements: BTreeSet<(u64, AuctionId)>,
}

/// Runs a round every `interval`, until the edge is dropped.
pub(super) async fn run(state: Weak<PushService>, interval: Duration, notify: Notify<'_>) {
    let mut tracker = Tracker::default();
    let (publisher, unclosed) = watch::channel(Arc::new(backlog::UnclosedAuctions::assumed_at(wall_ms())));
    erased::spawn(backlog::keep_listing(state.clone(), publisher));
    loop {
        let mut pause = pin!(time::sleep(interval));
        loop {
            tokio::select! {
                () = &mut pause => break,
                Some(auction) = tracker.changes.next() => tracker.due.extend([auction]),
            }
        }
        let Some(state) = state.upgrade() else { return };
        let now_ms = wall_ms();
        let led = state.accounts.port.push_changes(&tracker.audiences.cursors);
        for change in tracker.audiences.advance(led) {
            tracker.audiences.apply(change, now_ms);
            task::coop::consume_budget().await;
        }
        let earlier = unclosed.borrow().clone();
        backlog::prune(&mut tracker.audiences, &earlier, &state.routes).await;
        tracker.read_due(&state.routes, now_ms, notify).await;
    }
}

impl Tracker {
    fn take_due(&mut self, now_ms: u64) -> HashSet<AuctionId> {
        for auction in mem::take(&mut self.audiences.deserted) {
            if !self.audiences.by_auction.contains_key(&auction) {
                self.forget(&auction);
            }
        }
        let mut due = mem::take(&mut self.due);
        while self.announcements.first().is_some_and(|(at_ms, _)| *at_ms <= now_ms) {
            due.extend(self.announcements.pop_first().map(|(_, auction)| auction));
        }
        let limit = due.len() + MAX_JOINED_PER_ROUND;
        while due.len() < limit
            && let Some((_, auction)) = self.audiences.joined.pop_last()
        {
            if self.audiences.by_auction.contains_key(&auction) {
                due.insert(auction);
            }
        }
        due
    }

    async fn read_due(&mut self, routes: &Arc<ShardRouter>, now_ms: u64, notify: Notify<'_>) {
        let stalled = &StalledShards::default();
        let mut reads = Vec::new();
        for auction in self.take_due(now_ms) {
            let Some(audience) = self.audiences.by_auction.get(&auction) else {
                continue;
            };
            let has_newcomer = audience.values().any(|listener| listener.new_since_ms.is_some());
            let seq = self.watched.get(&auction).map(|watched| watched.last.seq);
            let routes = routes.clone();
            reads.push(async move {
                let reading = read(&routes, &auction, seq, has_newcomer);
                let result = stalled.guard(routes.shard_of(&auction), reading).await;
                (auction, result)
            });
        }
        let mut results = stream::iter(reads).buffer_unordered(MAX_CONCURRENT_READS);
        while let Some((auction, result)) = results.next().await {
            match result {
                Ok(found) => {
                    let current = PollState::of(&found.view, now_ms);
                    self.notify_audience(&found, &current, notify);
                    self.keep_watching(routes, &found.view, current, now_ms);
                }
                Err(RouteError::NotFound | RouteError::Lost) => self.forget(&auction),
                Err(_) => self.due.extend([auction]),
            }
            task::coop::consume_budget().await;
        }
    }

    fn notify_audience(&mut self, found: &AuctionRead, current: &PollState, notify: Notify<'_>) {
        let AuctionRead { view, events, .. } = found;
        let Some(audience) = self.audiences.by_auction.get_mut(&view.id) else {
            return;
        };
        let last = self.watched.get(&view.id).map_or(current, |watched| &watched.last);
        let seen = events.partition_point(|event| event.seq <= last.seq);
        let mut leaders = notices::leaders_in(&events[seen..]);
        leaders.extend(last.leader.clone());
        let restored = notices::restored_leader(&events[seen..]);
        for listener in audience.values_mut() {
            let kind = if let Some(new_since_ms) = listener.new_since_ms.take() {
                missed_notification(found, current, listener, new_since_ms)
            } else {
                let who = (&listener.account.id, listener.entry.relations);
                notices::notification_for((last, current), &leaders, who, &view.definition.seller)
            };
            let is_restored = restored == Some(&listener.account.id);
            if let Some(kind) = kind.or(is_restored.then_some(AuctionNotice::LeadRestored)) {
                notify(&listener.account, view, kind.into());
            }
        }
    }

    fn keep_watching(&mut self, routes: &Arc<ShardRouter>, view: &AuctionView, last: PollState, now_ms: u64) {
        let auction = &view.id;
        if matches!(view.phase, Phase::Closed(_)) {
            return self.forget(auction);
        }
        let watch = self.take_watch(auction).unwrap_or_else(|| {
            // Its first item covers the changes since the read.
            let (changes, watch) = stream::abortable(routes.changes(Topic::Auction(auction.clone())));
            let auction = auction.clone();
            self.changes.push(changes.map(move |_| auction.clone()).boxed());
            watch
        });
        let wait_ms = notices::ms_until_soon(view, now_ms);
        let announce_at_ms = now_ms
            .checked_add(wait_ms)
            .filter(|_| view.phase == Phase::Scheduled && wait_ms > 0);
        self.announcements
            .extend(announce_at_ms.map(|at_ms| (at_ms, auction.clone())));
        let watched = WatchedAuction {
            last,
            watch,
            announce_at_ms,
        };
        self.watched.insert(auction.clone(), watched);
    }

    fn take_watch(&mut self, auction: &AuctionId) -> Option<AbortHandle> {
        let watched = self.watched.remove(auction)?;
        if let Some(at_ms) = watched.announce_at_ms {
            self.announcements.remove(&(at_ms, auction.clone()));
        }
        Some(watched.watch)
    }

    fn forget(&mut self, auction: &AuctionId) {
        self.audiences.by_auction.remove(auction);
        if let Some(watch) = self.take_watch(auction) {
            watch.abort();
        }
    }
}

/// What a listener may have missed just before this node learned of them.
fn missed_notification(
    found: &AuctionRead,
    current: &PollState,
    listener: &Listener,
    new_since_ms: u64,
) -> Option<AuctionNotice> {
    let Listener { account, entry, .. } = listener;
    let since_ms = new_since_ms.saturating_sub(RECENT_MS).max(entry.since_ms);
    let (mut before, mut missed) = current.rewound(found.opening.as_deref(), &found.events, since_ms);
    // A first bid is indexed after its verdict, by which time it may have been outbid, or have won.
    if since_ms == entry.since_ms {
        missed = notices::leaders_in(&found.events);
        if missed.contains(&account.id) && entry.relations.any(Relations::BIDS) {
            before.phase = Phase::Live;
        }
    }
    let who = (&account.id, entry.relations);
    notices::notification_for((&before, current), &missed, who, &found.view.definition.seller)
}

/// Reads an auction and its events after `seq`, or earlier ones too if it `has_newcomer`.
async fn read(
    routes: &ShardRouter,
    auction: &AuctionId,
    seq: Option<u64>,
    has_newcomer: bool,
) -> Result<AuctionRead, RouteError> {
    // A watch reports a change once, and a follower may not have it yet.
    let freshness = seq.map_or(Freshness::AtLeast(0), |_| Freshness::Linearizable);
    let view = routes.read(auction, freshness).await?;
    let oldest = view.seq.saturating_sub(MAX_EVENTS as u64);
    let from = oldest.max(seq.filter(|_| !has_newcomer).unwrap_or(0));
    let events = routes.events(auction, from, MAX_EVENTS, view.seq).await?;
    let opening = match from {
        _ if !has_newcomer => None,
        0 => events.first().cloned(),
        _ => routes.events(auction, 0, 1, 1).await?.pop(),
    };
    Ok(AuctionRead { view, opening, events })
}
