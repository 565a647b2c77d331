//! Encodes what a room receives from the shard into frames, buffers them and wakes the fan-out.

use super::{
    Room, RoomStatus, Stage,
    chat_sampler::ChatSampler,
    event_buffer::{LatestState, PushOutcome, Topic},
    ticker::publish_clock,
};
use auction::{AuctionView, Event, EventKind, FIRST_SENT_BACKDATE_MS, FeedPosition, Id, Phase, ShardTime};
use axum::extract::ws::Utf8Bytes;
use router_core::{
    dto::{AuctionBody, ChatBody, ChatSettingsBody, event_body},
    frames::{RedactedUser, ServerFrame},
    metrics,
    ports::{ChatEvent, ChatMessage},
    presence::viewer_hash,
    util::time::wall_ms,
};
use std::{
    collections::{BTreeSet, VecDeque},
    hash::{BuildHasher as _, RandomState},
    sync::{Arc, atomic::Ordering},
};

/// The audience, over all edges, from which a busy chat is sampled.
const MIN_SAMPLED_AUDIENCE: u64 = 200;

/// Applies a snapshot, which starts the feed or replaces a position that could not be resumed.
/// `recent` holds the events just before it, for display.
pub(super) fn publish_snapshot(room: &Arc<Room>, position: FeedPosition, view: AuctionView, recent: &[Arc<Event>]) {
    let frame = |e: &Event| {
        room.encode(&ServerFrame::Event {
            a: room.id.as_str(),
            event: event_body(e),
        })
    };
    let recent = recent.iter().filter(|e| e.seq <= position.offset);
    let recent: Vec<_> = recent.map(|e| (e.clone(), frame(e))).collect();
    recent.iter().for_each(|(event, _)| note_removal(room, event));
    let continues = {
        // Lock order everywhere: the cached view, then the room state.
        let mut cached = room.cached_view.lock();
        let mut buffers = room.buffers.lock();
        let generation = buffers.events.generation;
        buffers.events.restart(position);
        if buffers.events.generation != generation {
            buffers.events.prefill(recent);
            buffers.latest = Some(Arc::new(LatestState::of(&view)));
            if generation > 0 {
                metrics::feed_resubscribed(true);
                // The old epoch's view may have a higher seq and must not win over this one.
                *cached = None;
            }
        }
        buffers.events.generation == generation
    };
    room.deadline.store(view.ends_at.map_or(0, |s| s.0), Ordering::Relaxed);
    set_live(room, matches!(view.phase, Phase::Live | Phase::Paused), view.shard_time);
    let stage = match view.phase {
        Phase::Draft | Phase::Scheduled => Stage::Waiting,
        Phase::Live | Phase::Paused => Stage::Open,
        Phase::Closed(_) => Stage::Closed,
    };
    if continues && position.offset == 0 {
        // Viewers keep their cursors, and may have missed unnumbered changes.
        publish_change(room, view);
    } else {
        room.cache_view(view);
    }
    room.head.send_replace(position.offset);
    set_stage(room, stage);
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

/// Clients date a bid by their latest clock frame, and a removal expires the bids that may predate it. So they need a
/// frame as soon as its time would be accepted, without waiting for the next heartbeat.
fn note_removal(room: &Room, event: &Event) {
    if matches!(event.kind, EventKind::Remove { .. }) {
        let due = event.shard_time.plus(FIRST_SENT_BACKDATE_MS);
        room.clock_due_ms.store(due.0, Ordering::Relaxed);
    }
}

fn set_stage(room: &Room, stage: Stage) {
    room.stage
        .send_if_modified(|old| std::mem::replace(old, stage) != stage);
}

/// Records whether the room's auction was live at shard time `at`.
fn set_live(room: &Room, is_live: bool, at: ShardTime) {
    // Before the flag, so that the ticker cannot take the idle shard's clock for a stalled one.
    if is_live && !room.live.load(Ordering::Relaxed) {
        room.registry.routes.clocks.note_live_auction(room.shard, at);
    }
    room.live.store(is_live, Ordering::Relaxed);
}

/// Publishes a definition change from before the auction went live.
pub(super) fn publish_change(room: &Arc<Room>, view: AuctionView) {
    let now = room.registry.routes.clocks.clock(room.shard).map(|c| c.now);
    let message = ServerFrame::Changed {
        a: room.id.as_str(),
        auction: AuctionBody::of(&view, room.shard.0, now),
    };
    let frame = room.encode(&message);
    room.cache_view(view);
    room.buffers.lock().frames.set(Topic::Changed, frame);
    room.fanout.wake();
}

/// Encodes an event once and publishes it to all viewers. Returns false on a gap.
pub(super) fn publish_event(room: &Arc<Room>, event: Arc<Event>) -> bool {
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
    note_removal(room, &event);
    let seq = event.seq;
    let moved = room.deadline.swap(event.ends_at.0, Ordering::Relaxed) != event.ends_at.0;
    let closed = matches!(event.kind, EventKind::Close { .. });
    set_live(room, !closed, event.shard_time);
    room.buffers.lock().push_event(event, frame, least);
    room.head.send_replace(seq);
    if closed || seq == 1 {
        set_stage(room, if closed { Stage::Closed } else { Stage::Open });
    }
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

/// Chat messages that a room remembers in order to drop their repeats, as many as the leader does.
const REMEMBERED_MESSAGES: usize = 200;

/// Drops repeated chat messages, and selects those that a large room shows to everybody.
#[derive(Default)]
pub(super) struct ChatFilter {
    moderators: BTreeSet<Id>,
    sampler: ChatSampler,
    /// The chat epoch of each recent message, and a hash of its sender, id and text.
    recent: VecDeque<(u64, u64)>,
    hasher: RandomState,
}

impl ChatFilter {
    /// Whether an earlier leader has sent this message. A leader without that one's history numbers a retry again.
    fn is_repeat(&mut self, message: &ChatMessage) -> bool {
        let key = self.hasher.hash_one((&message.from, &message.id, &message.text));
        let is_earlier_copy = |(epoch, known): &(u64, u64)| *known == key && *epoch != message.chat_epoch;
        if self.recent.iter().any(is_earlier_copy) {
            return true;
        }
        if self.recent.len() == REMEMBERED_MESSAGES {
            self.recent.pop_front();
        }
        self.recent.push_back((message.chat_epoch, key));
        false
    }
}

fn is_shown_to_all(room: &Room, message: &ChatMessage, author: u64) -> bool {
    if room.total_viewers() < MIN_SAMPLED_AUDIENCE
        || message.is_announcement
        || room.seller().as_ref() == Some(&message.from)
    {
        return true;
    }
    // With the leader's timestamp all edges pick the same sample, so moderators see what other edges' viewers see.
    let at_ms = if message.at_ms > 0 { message.at_ms } else { wall_ms() };
    let mut filter = room.chat_filter.lock();
    filter.moderators.contains(&message.from) || filter.sampler.admit(author, at_ms)
}

/// Publishes a chat message, a deletion, new settings or reaction totals. Ignores duplicates. Returns whether it
/// showed a message to everybody.
pub(super) fn publish_chat(room: &Room, message: &ChatMessage) -> bool {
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
        room.buffers.lock().frames.set(Topic::Reactions, frame);
        room.fanout.wake();
        return false;
    }
    if let Some(ChatEvent::Settings(settings)) = &message.event {
        let frame = room.encode(&ServerFrame::ChatSettings {
            a: room.id.as_str(),
            settings: ChatSettingsBody::from(&**settings),
        });
        room.chat_filter.lock().moderators.clone_from(&settings.moderators);
        room.buffers.lock().frames.set(Topic::Settings, frame);
        room.fanout.wake();
        return false;
    }
    let known = room
        .buffers
        .lock()
        .chat
        .last
        .is_some_and(|(epoch, cseq)| epoch == message.chat_epoch && message.cseq <= cseq);
    if known {
        return false;
    }
    if let Some(ChatEvent::Deleted(deleted)) = message.event {
        publish_deletion(room, Some(position), deleted);
        return false;
    }
    if room.chat_filter.lock().is_repeat(message) {
        room.buffers.lock().chat.last = Some(position);
        return false;
    }
    let frame = chat_frame(room, message);
    let author = viewer_hash(message.from.as_str());
    let is_shown = is_shown_to_all(room, message, author);
    if is_shown {
        room.buffers.lock().chat.push(position, frame);
    } else {
        room.buffers.lock().chat.withhold(position, author, frame);
    }
    room.fanout.wake();
    is_shown
}

fn chat_frame(room: &Room, message: &ChatMessage) -> Utf8Bytes {
    room.encode(&ServerFrame::Chat {
        a: room.id.as_str(),
        chat: ChatBody::from(message),
    })
}

pub(super) fn publish_deletion(room: &Room, position: Option<(u64, u64)>, (chat_epoch, cseq): (u64, u64)) {
    let a = room.id.as_str();
    let frame = room.encode(&ServerFrame::Gone { a, chat_epoch, cseq });
    room.buffers.lock().chat.delete(position, (chat_epoch, cseq), frame);
    room.fanout.wake();
}

pub(super) fn publish_redacted(room: &Room, users: Vec<RedactedUser>) {
    let a = room.id.as_str();
    let frame = room.encode(&ServerFrame::Redacted { a, users });
    room.buffers.lock().frames.set(Topic::Redacted, frame);
    room.fanout.wake();
}

/// Changes a message for the viewers that join later.
pub(super) fn replace_chat(room: &Room, message: &ChatMessage) {
    let frame = chat_frame(room, message);
    let position = (message.chat_epoch, message.cseq);
    room.buffers.lock().chat.replace(position, &frame);
}
