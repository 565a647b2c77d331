//! The background tasks of a room: event feed, chat, clock, lag detection, presence, names and fan-out.
//!
//! The feed comes from the nearest replica. If it ends, the room resumes from its last position on the next replica,
//! and viewers notice nothing. A partitioned replica keeps its stream open but silent. The room detects that when
//! verdicts or a periodic leader read show a version that the feed does not reach within a second, and then switches
//! replicas.

use super::{
    Room, RoomStatus, names,
    publish::{publish_change, publish_chat, publish_event, publish_snapshot},
    ticker::tick,
};
use crate::{
    metrics,
    ports::{Freshness, PortError},
    routing::RouteError,
};
use auction::{Event, FeedItem, Id, Reason};
use futures_util::StreamExt;
use std::{
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};
use tokio::{sync::mpsc, time};

/// How often a silent feed is checked for a stall.
const TICK: Duration = Duration::from_millis(100);
/// How long the feed may lag a known version.
const STALL_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the feed is compared with the leader.
const LAG_CHECK_INTERVAL: Duration = Duration::from_secs(2);
const RETRY_DELAY: Duration = Duration::from_millis(50);
/// How often an edge reports its viewer count to the leader.
const PRESENCE_INTERVAL: Duration = Duration::from_secs(2);

/// Spawns the tasks. They end when the room stops.
pub(super) fn open(room: &Arc<Room>, name_lookups: mpsc::Receiver<Id>) {
    spawn(room, follow(room.clone()));
    spawn(room, follow_chat(room.clone()));
    spawn(room, tick(room.clone()));
    spawn(room, check_lag(room.clone()));
    spawn(room, names::publish_names(room.clone(), name_lookups));
    spawn(room, report_presence(room.clone()));
    let shared = room.clone();
    spawn(room, async move { shared.fanout.run().await });
}

fn spawn(room: &Arc<Room>, task: impl Future<Output = ()> + Send + 'static) {
    let stop = room.stop.clone();
    tokio::spawn(async move {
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
                Ok(items) => drain(&room, items).await,
                Err(PortError::NotFound) => FeedEnd::Missing,
                Err(PortError::Refused(why)) if why == Reason::Lost.code() => FeedEnd::Missing,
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
    let mut behind_since = None;
    loop {
        match time::timeout(TICK, items.next()).await {
            Ok(Some(item)) => {
                if !apply_item(room, item).await {
                    tracing::warn!(auction = %room.id, "gap in a feed; switching replicas");
                    metrics::feed_resubscribed(true);
                    return FeedEnd::TryAnother;
                }
            }
            Ok(None) => break,
            Err(_) => {}
        }
        if room.expected.load(Ordering::Relaxed) <= *room.head.borrow() {
            behind_since = None;
        } else if behind_since.get_or_insert_with(Instant::now).elapsed() > STALL_TIMEOUT {
            tracing::warn!(auction = %room.id, "a feed has stalled; switching replicas");
            break;
        }
    }
    metrics::feed_resubscribed(false);
    FeedEnd::TryAnother
}

/// Applies one feed item. Returns false on a gap.
async fn apply_item(room: &Arc<Room>, item: FeedItem) -> bool {
    match item {
        FeedItem::Snapshot { position, view } => {
            let recent = history(room, position.offset).await;
            publish_snapshot(room, position, *view, &recent);
        }
        FeedItem::Changed(view) => publish_change(room, *view),
        FeedItem::Event(event) => return publish_event(room, event),
    }
    true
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

/// Follows the chat at the shard's leader, resuming after the last message.
async fn follow_chat(room: Arc<Room>) {
    let registry = room.registry.clone();
    let mut status = room.status.subscribe();
    if status.wait_for(|d| *d != RoomStatus::Opening).await.is_err() {
        return;
    }
    loop {
        if let Some(node) = registry.routes.leader(room.shard) {
            let after = room.buffers.lock().chat.last;
            if let Ok(mut messages) = registry.chats.follow(node, &room.id, after).await {
                loop {
                    match time::timeout(STALL_TIMEOUT, messages.next()).await {
                        Ok(Some(message)) => publish_chat(&room, &message),
                        Ok(None) => break,
                        // The stream is idle and the leader has changed.
                        Err(_) if registry.routes.leader(room.shard) != Some(node) => break,
                        Err(_) => {}
                    }
                }
            }
        }
        time::sleep(RETRY_DELAY * 4).await;
    }
}

/// Periodically reports reactions to the leader, and also viewer counts while Redis is unavailable.
async fn report_presence(room: Arc<Room>) {
    let registry = room.registry.clone();
    let (mut counted, mut reported) = (None::<Instant>, 0);
    loop {
        time::sleep(Duration::from_millis(registry.options.counts_interval_ms)).await;
        let (reactions, viewers) = (room.take_reactions(), room.viewers());
        let counts = !registry.redis.is_healthy();
        // An empty room is reported only once.
        let due = counts && viewers + reported > 0 && counted.is_none_or(|at| at.elapsed() >= PRESENCE_INTERVAL);
        if reactions.is_none() && !due {
            continue;
        }
        if let Some(node) = registry.routes.leader(room.shard) {
            // Reactions are best effort and are not retried.
            let report = room.presence_report(reactions.unwrap_or_default());
            let request = registry.chats.report_presence(node, &room.id, report);
            let response = time::timeout(Duration::from_millis(registry.options.node_timeout_ms), request).await;
            if let Ok(Ok(others)) = response
                && counts
            {
                room.merge_presence(&others);
                (counted, reported) = (Some(Instant::now()), viewers);
            }
        }
    }
}

/// Reads the leader's version while a live auction has viewers, to detect a stale feed. The read is local to the leader
/// and needs no quorum.
async fn check_lag(room: Arc<Room>) {
    let registry = room.registry.clone();
    loop {
        time::sleep(LAG_CHECK_INTERVAL).await;
        let watched = room.live.load(Ordering::Relaxed) && room.viewers() > 0;
        let Some(node) = registry.routes.leader(room.shard).filter(|_| watched) else {
            continue;
        };
        let read = registry
            .routes
            .auctions
            .read(node, room.shard, &room.id, Freshness::AtLeast(0));
        if let Ok(Ok(view)) = time::timeout(Duration::from_millis(registry.options.node_timeout_ms), read).await {
            room.expect(view.seq);
            *room.reserve_met.lock() = view.reserve_met;
        }
    }
}
