//! The background tasks of a room: event feed, chat, clock, lag detection, presence, names, show and fan-out.
//!
//! The feed comes from the nearest replica. If it ends, the room resumes from its last position on the next replica,
//! and viewers notice nothing. A partitioned replica keeps its stream open but silent. The room detects that when
//! verdicts or the leader's head show a version that the feed does not reach within a second, and then switches
//! replicas.

mod bid_screen;
mod chat_screen;
mod leader;
mod screens;

pub(crate) use chat_screen::ChatRefusal;
pub(super) use screens::Screens;

use super::{
    Room, lot, names,
    publish::{publish_change, publish_event, publish_snapshot},
    ticker::tick,
};
use auction::{Event, EventKind, FeedItem, Reason};
use futures_util::StreamExt;
use router_core::{
    metrics,
    ports::{Freshness, PortError, Refusal},
    routing::RouteError,
};
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::time;

/// How long the feed may lag a known version.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
const RETRY_DELAY: Duration = Duration::from_millis(50);

/// Spawns the tasks. They end when the room stops.
pub(super) fn open(room: &Arc<Room>) {
    spawn(room, follow(room.clone()));
    spawn(room, leader::follow_chat(room.clone()));
    spawn(room, tick(room.clone()));
    spawn(room, leader::follow_head(room.clone()));
    spawn(room, names::publish_names(room.clone()));
    spawn(room, leader::exchange_presence(room.clone()));
    let shared = room.clone();
    spawn(room, async move {
        leader::opened(&shared).await;
        lot::publish_show(&shared).await;
    });
    let shared = room.clone();
    spawn(room, async move { shared.fanout.run().await });
}

fn spawn(room: &Arc<Room>, task: impl Future<Output = ()> + Send + 'static) {
    let stop = room.stop.clone();
    erased::spawn(async move {
        tokio::select! {
            () = stop.cancelled() => {}
            () = task => {}
        }
    });
}

/// Why a subscription to one replica ended.
enum FeedEnd {
    /// The stream ended, stalled or had a gap. Try another replica.
    TryAnother,
    /// The replica does not have the auction.
    Missing,
}

async fn follow(room: Arc<Room>) {
    let registry = room.registry.clone();
    for attempt in 0usize.. {
        let replicas = registry.routes.replicas_by_preference(room.shard);
        if let Some(node) = replicas.get(attempt % replicas.len().max(1)) {
            // Changes before the first event have no sequence number, so offset 0 needs a new snapshot.
            let from = room.buffers.lock().events.position().filter(|at| at.offset > 0);
            let shards = &registry.routes.auctions;
            let wait = Duration::from_millis(registry.options.node_timeout_ms);
            let followed = time::timeout(wait, shards.follow(*node, room.shard, &room.id, from)).await;
            let end = match followed.unwrap_or(Err(PortError::Unreachable(node.0))) {
                Ok(items) => {
                    room.screens.is_following.store(true, Ordering::Relaxed);
                    let end = drain(&room, items).await;
                    room.screens.is_following.store(false, Ordering::Relaxed);
                    end
                }
                Err(PortError::NotFound) => FeedEnd::Missing,
                Err(PortError::Refused(Refusal::Reason(Reason::Lost))) => FeedEnd::Missing,
                Err(error) => {
                    tracing::debug!(auction = %room.id, node = node.0, %error, "failed to subscribe to a feed");
                    FeedEnd::TryAnother
                }
            };
            if matches!(end, FeedEnd::Missing)
                && let Some(why) = confirm_missing(&room).await
            {
                registry.close(&room, why);
                return;
            }
        }
        time::sleep(RETRY_DELAY).await;
    }
}

/// Confirms at the leader that the auction does not exist, because a replica may just be behind.
async fn confirm_missing(room: &Room) -> Option<RouteError> {
    let read = room.registry.routes.read(&room.id, Freshness::Linearizable).await;
    read.err()
        .filter(|why| matches!(why, RouteError::NotFound | RouteError::Lost))
}

async fn drain(room: &Arc<Room>, mut items: futures_util::stream::BoxStream<'static, FeedItem>) -> FeedEnd {
    // The version that the feed must reach, and by when.
    let mut target: Option<(u64, time::Instant)> = None;
    loop {
        let (head, expected) = (*room.head.borrow(), room.expected.load(Ordering::Relaxed));
        target = target
            .filter(|(seq, _)| head < expected.min(*seq))
            .or_else(|| (head < expected).then(|| (expected, time::Instant::now() + STALL_TIMEOUT)));
        let stalled = async move {
            match target {
                Some((_, deadline)) => time::sleep_until(deadline).await,
                None => std::future::pending().await,
            }
        };
        let item = tokio::select! {
            biased;
            item = items.next() => item,
            () = room.fell_behind.notified() => continue,
            () = stalled => {
                tracing::warn!(auction = %room.id, "a feed has stalled; switching replicas");
                None
            }
        };
        let Some(item) = item else { break };
        if !apply_item(room, item).await {
            tracing::warn!(auction = %room.id, "gap in a feed; switching replicas");
            metrics::feed_resubscribed(true);
            return FeedEnd::TryAnother;
        }
    }
    metrics::feed_resubscribed(false);
    FeedEnd::TryAnother
}

/// Applies one feed item. Returns false on a gap.
async fn apply_item(room: &Arc<Room>, item: FeedItem) -> bool {
    match item {
        FeedItem::Snapshot { position, view } => {
            room.screens.bids.lock().restart(&view);
            let previous = room.buffers.lock().events.position();
            if previous.is_some_and(|previous| previous.epoch != position.epoch) {
                // A restore has truncated the history, so the old versions will not come again.
                room.expected.store(0, Ordering::Relaxed);
            }
            let recent = history(room, position.offset).await;
            publish_snapshot(room, position, *view, &recent);
        }
        FeedItem::Changed(view) => publish_change(room, *view),
        FeedItem::Event(event) => {
            room.screens.bids.lock().observe(&event);
            let is_opening = matches!(event.kind, EventKind::Open(_));
            let is_contiguous = publish_event(room, event);
            if is_opening && !room.registry.options.bidders.new_bidder_limits.is_empty() {
                spawn(room, load_final_terms(room.clone()));
            }
            return is_contiguous;
        }
    }
    true
}

/// Refreshes the cached view once the auction opens, so that a new bidder's first bid does not wait for a replica.
/// After a failure, that bid reads the terms itself.
async fn load_final_terms(room: Arc<Room>) {
    if let Err(problem) = room.snapshot(1).await {
        tracing::debug!(auction = %room.id, code = problem.code, "cannot read an auction that has just opened");
    }
}

/// Fetches the events just before a snapshot, for display. Empty on failure.
async fn history(room: &Room, offset: u64) -> Vec<Arc<Event>> {
    let n = (room.registry.options.snapshot_events_max as u64).min(offset);
    if n == 0 {
        return Vec::new();
    }
    let shards = &room.registry.routes.auctions;
    let request = |node| shards.events(node, room.shard, &room.id, offset - n, n as usize);
    let events = room.registry.routes.nearest(room.shard, request).await;
    events.unwrap_or_default()
}
