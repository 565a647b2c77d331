//! The background tasks of a room: event feed, chat, clock, lag detection, presence, names and fan-out.
//!
//! The feed comes from the nearest replica. If it ends, the room resumes from its last position on the next replica,
//! and viewers notice nothing. A partitioned replica keeps its stream open but silent. The room detects that when
//! verdicts or a periodic leader read show a version that the feed does not reach within a second, and then switches
//! replicas.

use super::{
    Door, Room,
    event_buffer::{Newest, Pushed},
    names,
};
use crate::{
    dto::{AuctionBody, ChatBody, EventBody, HouseBody, Say},
    metrics,
    ports::{ChatAct, ChatLine, Freshness, PortError},
    routing::GiveUp,
};
use auction::{AuctionView, Event, EventKind, FeedItem, Id, Phase, Position, Reason};
use futures_util::StreamExt;
use std::{
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};
use tokio::{sync::mpsc, time};

/// Polling interval for the clock and the viewer count.
const TICK: Duration = Duration::from_millis(100);
/// Drift, beyond the estimate's error, at which viewers get a clock correction.
const STRAY_MS: u64 = 25;
/// Minimum interval between clock corrections.
const NEWS_PACE: Duration = Duration::from_millis(50);
/// How long the feed may lag a known version.
const STUCK: Duration = Duration::from_secs(1);
/// How often the feed is compared with the leader.
const DOUBT: Duration = Duration::from_secs(2);
const AGAIN: Duration = Duration::from_millis(50);
/// How often an edge reports its viewer count to the leader.
const COUNT: Duration = Duration::from_secs(2);

/// Spawns the tasks. They end when the room stops.
pub(super) fn open(room: &Arc<Room>, unnamed: mpsc::Receiver<Id>) {
    spawn(room, follow(room.clone()));
    spawn(room, chat(room.clone()));
    spawn(room, tick(room.clone()));
    spawn(room, doubt(room.clone()));
    spawn(room, names::tell(room.clone(), unnamed));
    spawn(room, feel(room.clone()));
    let told = room.clone();
    spawn(room, async move { told.audience.run().await });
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
enum End {
    /// The stream ended, stalled or had a gap. Try another replica.
    Elsewhere,
    /// The replica does not have the auction.
    Missing,
}

async fn follow(room: Arc<Room>) {
    let state = room.state.clone();
    for turn in 0usize.. {
        let near = state.routes.near(room.shard);
        if let Some(node) = near.get(turn % near.len().max(1)) {
            // Changes before the first event have no sequence number, so offset 0 needs a new snapshot.
            let from = room.board.lock().journal.position().filter(|at| at.offset > 0);
            let shards = &state.ports.shards;
            let wait = Duration::from_millis(state.options.ask_ms);
            let followed = time::timeout(wait, shards.follow(*node, room.shard, &room.id, from)).await;
            let end = match followed.unwrap_or(Err(PortError::Unreachable(node.0))) {
                Ok(items) => drain(&room, items).await,
                Err(PortError::NotFound) => End::Missing,
                Err(PortError::Refused(why)) if why == Reason::Lost.code() => End::Missing,
                Err(error) => {
                    tracing::debug!(auction = %room.id, node = node.0, %error, "a feed can't be followed here");
                    End::Elsewhere
                }
            };
            if matches!(end, End::Missing)
                && let Some(why) = missing(&room).await
            {
                state.rooms.close(&room, why);
                return;
            }
        }
        time::sleep(AGAIN).await;
    }
}

/// Confirms at the leader that the auction does not exist, because a replica may just be behind.
async fn missing(room: &Room) -> Option<GiveUp> {
    let read = room.state.routes.read(&room.id, Freshness::Linear).await;
    read.err().filter(|why| matches!(why, GiveUp::NotFound | GiveUp::Lost))
}

async fn drain(room: &Arc<Room>, mut items: futures_util::stream::BoxStream<'static, FeedItem>) -> End {
    let mut behind_since = None;
    loop {
        match time::timeout(TICK, items.next()).await {
            Ok(Some(item)) => {
                if !take(room, item).await {
                    tracing::warn!(auction = %room.id, "a feed left events out; following another replica");
                    metrics::refollowed(true);
                    return End::Elsewhere;
                }
            }
            Ok(None) => break,
            Err(_) => {}
        }
        if room.expected.load(Ordering::Relaxed) <= *room.head.borrow() {
            behind_since = None;
        } else if behind_since.get_or_insert_with(Instant::now).elapsed() > STUCK {
            tracing::warn!(auction = %room.id, "a feed stands still; following another replica");
            break;
        }
    }
    metrics::refollowed(false);
    End::Elsewhere
}

/// Applies one feed item. Returns false on a gap.
async fn take(room: &Arc<Room>, item: FeedItem) -> bool {
    match item {
        FeedItem::Snapshot { position, view } => begin(room, position, *view).await,
        FeedItem::Changed(view) => change(room, *view),
        FeedItem::Event(event) => return publish(room, event),
    }
    true
}

/// Applies a snapshot, which starts the feed or replaces a position that could not be resumed.
async fn begin(room: &Arc<Room>, position: Position, view: AuctionView) {
    let recent = history(room, position.offset).await;
    recent.iter().for_each(|(event, _)| room.appear_in(event));
    [Some(&view.definition.seller), view.leader.as_ref()]
        .into_iter()
        .for_each(|id| room.appears(id));
    let goes_on = {
        // Lock order everywhere: the cached view, then the room state.
        let mut viewed = room.viewed.lock();
        let mut board = room.board.lock();
        let generation = board.journal.generation;
        board.journal.restart(position);
        if board.journal.generation != generation {
            board.journal.prefill(recent);
            board.newest = Some(Newest::of(&view));
            if generation > 0 {
                metrics::refollowed(true);
                // The old epoch's view may have a higher seq and must not win over this one.
                *viewed = None;
            }
        }
        board.journal.generation == generation
    };
    room.deadline.store(view.ends_at.map_or(0, |s| s.0), Ordering::Relaxed);
    room.live
        .store(matches!(view.phase, Phase::Live | Phase::Paused), Ordering::Relaxed);
    if goes_on && position.offset == 0 {
        // Viewers keep their cursors, and may have missed unnumbered changes.
        change(room, view);
    } else {
        room.viewed(view);
    }
    room.head.send_replace(position.offset);
    room.door.send_if_modified(|door| {
        let opening = *door == Door::Opening;
        if opening {
            *door = Door::Open;
        }
        opening
    });
    clock(room);
    room.audience.wake();
}

/// Fetches the events just before a snapshot, for display. Empty on failure.
async fn history(room: &Room, offset: u64) -> Vec<(Arc<Event>, axum::extract::ws::Utf8Bytes)> {
    let n = (room.state.options.recent_max as u64).min(offset);
    if n == 0 {
        return Vec::new();
    }
    let shards = &room.state.ports.shards;
    let ask = |node| shards.events(node, room.shard, &room.id, offset - n, n as usize);
    let events = room.state.routes.nearest(room.shard, ask).await.unwrap_or_default();
    let frame = |e: &Arc<Event>| {
        room.encode(&Say::Event {
            a: room.id.as_str(),
            event: (&**e).into(),
        })
    };
    events
        .into_iter()
        .filter(|e| e.seq <= offset)
        .map(|e| (e.clone(), frame(&e)))
        .collect()
}

/// Publishes a definition change from before the auction went live.
fn change(room: &Arc<Room>, view: AuctionView) {
    let now = room.state.ports.shards.clock(room.shard).map(|c| c.now);
    let say = Say::Changed {
        a: room.id.as_str(),
        auction: AuctionBody::of(&view, room.shard.0, now),
    };
    let frame = room.encode(&say);
    room.viewed(view);
    room.board.lock().changed.set(frame);
    room.audience.wake();
}

/// Encodes an event once and publishes it to all viewers. Returns false on a gap.
fn publish(room: &Arc<Room>, event: Arc<Event>) -> bool {
    match room.board.lock().journal.place(event.seq) {
        Pushed::Old => return true,
        Pushed::Gap => return false,
        Pushed::Next => {}
    }
    let span = tracing::trace_span!("edge.fanout", auction = %room.id, seq = event.seq);
    let _in = span.enter();
    let terms = room.viewed.lock().as_ref().map(|v| v.view.definition.terms.clone());
    let least = terms.map_or(event.price, |t| t.least(event.price, event.leader.is_some()));
    let frame = room.encode(&Say::Event {
        a: room.id.as_str(),
        event: EventBody::from(&*event),
    });
    room.appear_in(&event);
    let newest = Newest::new(&event, least);
    let seq = event.seq;
    let moved = room.deadline.swap(event.ends_at.0, Ordering::Relaxed) != event.ends_at.0;
    let closed = matches!(event.kind, EventKind::Close { .. });
    room.live.store(!closed, Ordering::Relaxed);
    {
        let mut board = room.board.lock();
        board.journal.push(event, frame);
        board.newest = Some(newest);
    }
    room.head.send_replace(seq);
    if moved {
        clock(room);
    }
    if closed {
        room.audience.wake_now();
    } else {
        room.audience.wake();
    }
    true
}

/// Publishes the current clock frame and returns whether the clock is stalled.
fn clock(room: &Arc<Room>) -> bool {
    let estimate = room.state.ports.shards.clock(room.shard);
    let held = estimate.is_none_or(|c| c.held);
    let viewed = room.viewed.lock();
    let Some(view) = viewed.as_ref().map(|v| &v.view) else {
        return held;
    };
    let ends_at = match room.deadline.load(Ordering::Relaxed) {
        0 => view.ends_at.map(|s| s.0),
        ms => Some(ms),
    };
    let say = Say::Clock {
        a: room.id.as_str(),
        // Without a clock sample, fall back to the latest event's time.
        now: estimate.map_or(view.ct.0, |c| c.now.0),
        ends_at,
        s: room.state.monotonic_ms(),
        err_ms: estimate.map_or(0, |c| c.err_ms),
        held,
    };
    let frame = room.encode(&say);
    drop(viewed);
    room.board.lock().clock.set(frame);
    held
}

/// Follows the chat at the shard's leader, resuming after the last message.
async fn chat(room: Arc<Room>) {
    let state = room.state.clone();
    let mut door = room.door.subscribe();
    if door.wait_for(|d| *d != Door::Opening).await.is_err() {
        return;
    }
    loop {
        if let Some(node) = state.routes.leader(room.shard) {
            let after = room.board.lock().chat.last;
            if let Ok(mut lines) = state.ports.chats.follow(node, &room.id, after).await {
                loop {
                    match time::timeout(STUCK, lines.next()).await {
                        Ok(Some(line)) => say(&room, &line),
                        Ok(None) => break,
                        // The stream is idle and the leader has changed.
                        Err(_) if state.routes.leader(room.shard) != Some(node) => break,
                        Err(_) => {}
                    }
                }
            }
        }
        time::sleep(AGAIN * 4).await;
    }
}

fn say(room: &Room, line: &ChatLine) {
    let place = (line.chat_epoch, line.cseq);
    if let Some(ChatAct::Felt([heart, clap, fire, wow])) = line.act {
        let a = room.id.as_str();
        let frame = room.encode(&Say::Felt {
            a,
            heart,
            clap,
            fire,
            wow,
        });
        room.board.lock().felt.set(frame);
        room.audience.wake();
        return;
    }
    if let Some(ChatAct::House(house)) = &line.act {
        let frame = room.encode(&Say::House {
            a: room.id.as_str(),
            house: HouseBody::from(&**house),
        });
        room.board.lock().house.set(frame);
        room.audience.wake();
        return;
    }
    let known = room
        .board
        .lock()
        .chat
        .last
        .is_some_and(|(epoch, cseq)| epoch == line.chat_epoch && line.cseq <= cseq);
    if known {
        return;
    }
    if let Some(ChatAct::Gone((chat_epoch, cseq))) = line.act {
        let frame = room.encode(&Say::Gone {
            a: room.id.as_str(),
            chat_epoch,
            cseq,
        });
        room.board.lock().chat.take_back(place, (chat_epoch, cseq), frame);
    } else {
        let frame = room.encode(&Say::Chat {
            a: room.id.as_str(),
            chat: ChatBody::from(line),
        });
        room.board.lock().chat.push(place, frame);
    }
    room.audience.wake();
}

/// Periodically reports reactions to the leader, and also viewer counts while Redis is unavailable.
async fn feel(room: Arc<Room>) {
    let state = room.state.clone();
    let (mut counted, mut said) = (None::<Instant>, 0);
    loop {
        time::sleep(Duration::from_millis(state.options.counts_ms)).await;
        let (felt, viewers) = (room.take_felt(), room.viewers());
        let counts = !state.commons.answers();
        // An empty room is reported only once.
        let due = counts && viewers + said > 0 && counted.is_none_or(|at| at.elapsed() >= COUNT);
        if felt.is_none() && !due {
            continue;
        }
        if let Some(node) = state.routes.leader(room.shard) {
            // Reactions are best effort and are not retried.
            let crowd = room.crowd(felt.unwrap_or_default());
            let told = state.ports.chats.react(node, &room.id, crowd);
            let told = time::timeout(Duration::from_millis(state.options.ask_ms), told).await;
            if let Ok(Ok(others)) = told
                && counts
            {
                room.others(&others);
                (counted, said) = (Some(Instant::now()), viewers);
            }
        }
    }
}

/// Reads the leader's version while a live auction has viewers, to detect a stale feed. The read is local to the leader
/// and needs no quorum.
async fn doubt(room: Arc<Room>) {
    let state = room.state.clone();
    loop {
        time::sleep(DOUBT).await;
        let watched = room.live.load(Ordering::Relaxed) && room.viewers() > 0;
        let Some(node) = state.routes.leader(room.shard).filter(|_| watched) else {
            continue;
        };
        let read = state
            .ports
            .shards
            .read(node, room.shard, &room.id, Freshness::AtLeast(0));
        if let Ok(Ok(view)) = time::timeout(Duration::from_millis(state.options.ask_ms), read).await {
            room.expect(view.seq);
            *room.reserve_met.lock() = view.reserve_met;
        }
    }
}

/// Publishes clock and viewer count frames, and closes the room when it is idle.
async fn tick(room: Arc<Room>) {
    let options = &room.state.options;
    let mut news = room.state.ports.shards.clock_news();
    let (mut was_held, mut spoke) = (None, Instant::now());
    let mut told: Option<(u64, Instant)> = None;
    let mut heard_news = false;
    let (mut said, mut counted) = ((0, 0, None), None::<Instant>);
    let mut idle_since = None;
    loop {
        let estimate = room.state.ports.shards.clock(room.shard);
        let held = estimate.is_none_or(|c| c.held);
        // A stall may end before this edge notices it, leaving viewers' countdowns ahead. An announced clock change is
        // passed on immediately. Unannounced drift is corrected at most eight times per `clock_ms`.
        let quiet = if heard_news {
            NEWS_PACE
        } else {
            Duration::from_millis(options.clock_ms / 8)
        };
        let may_correct = spoke.elapsed() >= quiet;
        heard_news &= !may_correct;
        let strayed = may_correct
            && told.zip(estimate).is_some_and(|((now, at), c)| {
                let foretold = now + at.elapsed().as_millis() as u64;
                !c.held && c.now.0.abs_diff(foretold) > STRAY_MS + u64::from(c.err_ms)
            });
        let due = strayed || was_held != Some(held) || spoke.elapsed() >= Duration::from_millis(options.clock_ms);
        if room.live.load(Ordering::Relaxed) && due {
            was_held = Some(clock(&room));
            told = estimate.map(|c| (c.now.0, Instant::now()));
            spoke = Instant::now();
            room.audience.wake_now();
        }
        let viewers = room.viewers() as u64 + room.elsewhere.load(Ordering::Relaxed);
        let now = (viewers, room.came.load(Ordering::Relaxed), *room.reserve_met.lock());
        if now != said && counted.is_none_or(|at| at.elapsed() >= Duration::from_millis(options.counts_ms)) {
            let frame = room.encode(&Say::Counts {
                a: room.id.as_str(),
                viewers,
                came: Some(now.1).filter(|came| *came > 0),
                reserve_met: now.2,
            });
            room.board.lock().counts.set(frame);
            (said, counted) = (now, Some(Instant::now()));
            room.audience.wake();
        }
        if room.interest.load(Ordering::Relaxed) > 0 {
            idle_since = None;
        } else if idle_since.get_or_insert_with(Instant::now).elapsed() >= Duration::from_millis(options.room_linger_ms)
            && room.state.rooms.close_idle(&room)
        {
            return;
        }
        // Wake exactly when the clock would count as stalled, so that all edges report the stall together.
        let silence = estimate
            .and_then(|c| c.held_in_ms)
            .map_or(TICK, |ms| Duration::from_millis(ms.into()));
        tokio::select! {
            () = time::sleep(if heard_news { NEWS_PACE } else { TICK.min(silence) }) => {}
            changed = news.changed() => match changed {
                Ok(()) => heard_news = true,
                Err(_) => return,
            },
        }
    }
}
