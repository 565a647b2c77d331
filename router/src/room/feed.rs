//! The background tasks of a room: event feed, chat, clock, lag detection, presence, names and fan-out.
//!
//! The feed comes from the nearest replica. If it ends, the room resumes from its last position on the next replica,
//! and viewers notice nothing. A partitioned replica keeps its stream open but silent. The room detects that when
//! verdicts or a periodic leader read show a version that the feed does not reach within a second, and then switches
//! replicas.

use super::{
    Room, RoomStatus,
    event_buffer::{LatestState, PushOutcome},
    names,
};
use crate::{
    dto::{AuctionBody, ChatBody, ChatSettingsBody, event_body},
    frames::ServerFrame,
    metrics,
    ports::{ChatEvent, ChatMessage, Freshness, PortError},
    routing::RouteError,
};
use auction::{AuctionView, Event, EventKind, FeedItem, FeedPosition, Id, Phase, Reason};
use futures_util::StreamExt;
use std::{
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};
use tokio::{sync::mpsc, time};

/// Polling interval for the clock and the viewer count.
const TICK: Duration = Duration::from_millis(100);
/// Drift, beyond the estimate's error, at which viewers get a clock correction.
const MAX_DRIFT_MS: u64 = 25;
/// Minimum interval between clock corrections.
const MIN_CORRECTION_INTERVAL: Duration = Duration::from_millis(50);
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
        FeedItem::Snapshot { position, view } => apply_snapshot(room, position, *view).await,
        FeedItem::Changed(view) => publish_change(room, *view),
        FeedItem::Event(event) => return publish(room, event),
    }
    true
}

/// Applies a snapshot, which starts the feed or replaces a position that could not be resumed.
async fn apply_snapshot(room: &Arc<Room>, position: FeedPosition, view: AuctionView) {
    let recent = history(room, position.offset).await;
    recent.iter().for_each(|(event, _)| room.queue_names_of(event));
    [Some(&view.definition.seller), view.leader.as_ref()]
        .into_iter()
        .for_each(|id| room.queue_name(id));
    let continues = {
        // Lock order everywhere: the cached view, then the room state.
        let mut cached = room.cached_view.lock();
        let mut buffers = room.buffers.lock();
        let generation = buffers.events.generation;
        buffers.events.restart(position);
        if buffers.events.generation != generation {
            buffers.events.prefill(recent);
            buffers.latest = Some(LatestState::of(&view));
            if generation > 0 {
                metrics::feed_resubscribed(true);
                // The old epoch's view may have a higher seq and must not win over this one.
                *cached = None;
            }
        }
        buffers.events.generation == generation
    };
    room.deadline.store(view.ends_at.map_or(0, |s| s.0), Ordering::Relaxed);
    room.live
        .store(matches!(view.phase, Phase::Live | Phase::Paused), Ordering::Relaxed);
    if continues && position.offset == 0 {
        // Viewers keep their cursors, and may have missed unnumbered changes.
        publish_change(room, view);
    } else {
        room.cache_view(view);
    }
    room.head.send_replace(position.offset);
    room.status.send_if_modified(|status| {
        let opening = *status == RoomStatus::Opening;
        if opening {
            *status = RoomStatus::Open;
        }
        opening
    });
    publish_clock(room);
    room.fanout.wake();
}

/// Fetches the events just before a snapshot, for display. Empty on failure.
async fn history(room: &Room, offset: u64) -> Vec<(Arc<Event>, axum::extract::ws::Utf8Bytes)> {
    let n = (room.registry.options.snapshot_events_max as u64).min(offset);
    if n == 0 {
        return Vec::new();
    }
    let shards = &room.registry.routes.auctions;
    let request = |node| shards.events(node, room.shard, &room.id, offset - n, n as usize);
    let events = room
        .registry
        .routes
        .nearest(room.shard, request)
        .await
        .unwrap_or_default();
    let frame = |e: &Arc<Event>| {
        room.encode(&ServerFrame::Event {
            a: room.id.as_str(),
            event: event_body(e),
        })
    };
    events
        .into_iter()
        .filter(|e| e.seq <= offset)
        .map(|e| (e.clone(), frame(&e)))
        .collect()
}

/// Publishes a definition change from before the auction went live.
fn publish_change(room: &Arc<Room>, view: AuctionView) {
    let now = room.registry.routes.clocks.clock(room.shard).map(|c| c.now);
    let message = ServerFrame::Changed {
        a: room.id.as_str(),
        auction: AuctionBody::of(&view, room.shard.0, now),
    };
    let frame = room.encode(&message);
    room.cache_view(view);
    room.buffers.lock().changed.set(frame);
    room.fanout.wake();
}

/// Encodes an event once and publishes it to all viewers. Returns false on a gap.
fn publish(room: &Arc<Room>, event: Arc<Event>) -> bool {
    match room.buffers.lock().events.classify(event.seq) {
        PushOutcome::Old => return true,
        PushOutcome::Gap => return false,
        PushOutcome::Next => {}
    }
    let span = tracing::trace_span!("edge.fanout", auction = %room.id, seq = event.seq);
    let _in = span.enter();
    let terms = room
        .cached_view
        .lock()
        .as_ref()
        .map(|v| v.view.definition.terms.clone());
    let least = terms.map_or(event.price, |t| t.min_next_bid(event.price, event.leader.is_some()));
    let frame = room.encode(&ServerFrame::Event {
        a: room.id.as_str(),
        event: event_body(&event),
    });
    room.queue_names_of(&event);
    let latest = LatestState::new(&event, least);
    let seq = event.seq;
    let moved = room.deadline.swap(event.ends_at.0, Ordering::Relaxed) != event.ends_at.0;
    let closed = matches!(event.kind, EventKind::Close { .. });
    room.live.store(!closed, Ordering::Relaxed);
    {
        let mut buffers = room.buffers.lock();
        buffers.events.push(event, frame);
        buffers.latest = Some(latest);
    }
    room.head.send_replace(seq);
    if moved {
        publish_clock(room);
    }
    if closed {
        room.fanout.wake_now();
    } else {
        room.fanout.wake();
    }
    true
}

/// Publishes the current clock frame and returns whether the clock is stalled.
fn publish_clock(room: &Arc<Room>) -> bool {
    let estimate = room.registry.routes.clocks.clock(room.shard);
    let stalled = estimate.is_none_or(|c| c.stalled);
    let cached = room.cached_view.lock();
    let Some(view) = cached.as_ref().map(|v| &v.view) else {
        return stalled;
    };
    let ends_at = match room.deadline.load(Ordering::Relaxed) {
        0 => view.ends_at.map(|s| s.0),
        ms => Some(ms),
    };
    let message = ServerFrame::Clock {
        a: room.id.as_str(),
        // Without a clock sample, fall back to the latest event's time.
        now: estimate.map_or(view.shard_time.0, |c| c.now.0),
        ends_at,
        s: room.registry.uptime.fractional_ms(),
        err_ms: estimate.map_or(0, |c| c.err_ms),
        held: stalled,
    };
    let frame = room.encode(&message);
    drop(cached);
    room.buffers.lock().clock.set(frame);
    stalled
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

fn publish_chat(room: &Room, message: &ChatMessage) {
    let position = (message.chat_epoch, message.cseq);
    if let Some(ChatEvent::Reactions([heart, clap, fire, wow])) = message.event {
        let a = room.id.as_str();
        let frame = room.encode(&ServerFrame::Felt {
            a,
            heart,
            clap,
            fire,
            wow,
        });
        room.buffers.lock().reactions.set(frame);
        room.fanout.wake();
        return;
    }
    if let Some(ChatEvent::Settings(house)) = &message.event {
        let frame = room.encode(&ServerFrame::House {
            a: room.id.as_str(),
            house: ChatSettingsBody::from(&**house),
        });
        room.buffers.lock().settings.set(frame);
        room.fanout.wake();
        return;
    }
    let known = room
        .buffers
        .lock()
        .chat
        .last
        .is_some_and(|(epoch, cseq)| epoch == message.chat_epoch && message.cseq <= cseq);
    if known {
        return;
    }
    if let Some(ChatEvent::Deleted((chat_epoch, cseq))) = message.event {
        let frame = room.encode(&ServerFrame::Gone {
            a: room.id.as_str(),
            chat_epoch,
            cseq,
        });
        room.buffers.lock().chat.delete(position, (chat_epoch, cseq), frame);
    } else {
        let frame = room.encode(&ServerFrame::Chat {
            a: room.id.as_str(),
            chat: ChatBody::from(message),
        });
        room.buffers.lock().chat.push(position, frame);
    }
    room.fanout.wake();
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

fn publish_counts(room: &Room, (viewers, unique_viewers, reserve_met): (u64, u64, Option<bool>)) {
    let unique_viewers = Some(unique_viewers).filter(|count| *count > 0);
    let frame = room.encode(&ServerFrame::Counts {
        a: room.id.as_str(),
        viewers,
        unique_viewers,
        came: unique_viewers,
        reserve_met,
    });
    room.buffers.lock().counts.set(frame);
    room.fanout.wake();
}

/// Publishes clock and viewer count frames, and closes the room when it is idle.
async fn tick(room: Arc<Room>) {
    let options = &room.registry.options;
    let mut clock_changes = room.registry.routes.clocks.clock_changes();
    let (mut was_stalled, mut last_sent_at) = (None, Instant::now());
    let mut sent: Option<(u64, Instant)> = None;
    let mut clock_changed = false;
    let (mut reported, mut counted) = ((0, 0, None), None::<Instant>);
    let mut idle_since = None;
    loop {
        let estimate = room.registry.routes.clocks.clock(room.shard);
        let stalled = estimate.is_none_or(|c| c.stalled);
        // A stall may end before this edge notices it, leaving viewers' countdowns ahead. An announced clock change is
        // passed on immediately. Unannounced drift is corrected at most eight times per `clock_interval_ms`.
        let min_interval = if clock_changed {
            MIN_CORRECTION_INTERVAL
        } else {
            Duration::from_millis(options.clock_interval_ms / 8)
        };
        let may_correct = last_sent_at.elapsed() >= min_interval;
        clock_changed &= !may_correct;
        let drifted = may_correct
            && sent.zip(estimate).is_some_and(|((now, at), c)| {
                let predicted = now + at.elapsed().as_millis() as u64;
                !c.stalled && c.now.0.abs_diff(predicted) > MAX_DRIFT_MS + u64::from(c.err_ms)
            });
        let due = drifted
            || was_stalled != Some(stalled)
            || last_sent_at.elapsed() >= Duration::from_millis(options.clock_interval_ms);
        if room.live.load(Ordering::Relaxed) && due {
            was_stalled = Some(publish_clock(&room));
            sent = estimate.map(|c| (c.now.0, Instant::now()));
            last_sent_at = Instant::now();
            room.fanout.wake_now();
        }
        let viewers = room.people() as u64 + room.remote_viewers.load(Ordering::Relaxed);
        let now = (
            viewers,
            room.unique_viewers.load(Ordering::Relaxed),
            *room.reserve_met.lock(),
        );
        if now != reported && counted.is_none_or(|at| at.elapsed() >= Duration::from_millis(options.counts_interval_ms))
        {
            publish_counts(&room, now);
            (reported, counted) = (now, Some(Instant::now()));
        }
        if room.guards.load(Ordering::Relaxed) > 0 {
            idle_since = None;
        } else if idle_since.get_or_insert_with(Instant::now).elapsed() >= Duration::from_millis(options.room_linger_ms)
            && room.registry.close_idle(&room)
        {
            return;
        }
        // Wake exactly when the clock would count as stalled, so that all edges report the stall together.
        let until_stall = estimate
            .and_then(|c| c.stalls_in_ms)
            .map_or(TICK, |ms| Duration::from_millis(ms.into()));
        tokio::select! {
            () = time::sleep(if clock_changed { MIN_CORRECTION_INTERVAL } else { TICK.min(until_stall) }) => {}
            changed = clock_changes.changed() => match changed {
                Ok(()) => clock_changed = true,
                Err(_) => return,
            },
        }
    }
}
