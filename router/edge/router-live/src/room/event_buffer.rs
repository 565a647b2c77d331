//! A room's buffered frames, and each viewer's position in them. No locks, tasks or I/O.
//!
//! Events are encoded once into a ring buffer, and a viewer is only a [`Cursor`] into it. Viewers therefore need no
//! queues, and a slow one cannot grow memory: it falls out of the ring and gets the latest state, followed by a
//! snapshot. Values for which only the latest matters (clock, definition, viewer count) are kept in the versioned
//! [`LatestFrames`]. A read stops at a [`Head`], so that viewers that are served at different times get equal cursors.
//!
//! ```text
//!   feed --push--> [ 41 | 42 | 43 | 44 ]      clock v7   changed v1   counts v3   chat [ 9 | 10 ]
//!                         ^          ^
//!                     slow viewer   viewer (cursors)
//! ```

#[cfg(test)]
mod tests;

use super::chat_buffer::{ChatCursor, ChatRing};
use auction::{AuctionId, AuctionView, Event, EventKind, FeedPosition, Id};
use axum::extract::ws::Utf8Bytes;
use router_core::{
    dto::{EventBody, event_body},
    frames::{ServerFrame, encode},
};
use std::{
    collections::{BTreeMap, HashSet, VecDeque},
    sync::{Arc, OnceLock},
};

/// Maximum frames of one kind in a session's read, so that verdicts can be sent in between.
pub(super) const READ_BATCH: usize = 32;
/// Bids in one `state` frame.
const STATE_BIDS: usize = 5;

/// How a viewer follows an auction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    /// Every event, each in its own frame.
    Events,
    /// One frame per round, with the newest state and bids.
    State,
}

/// Whether the next state makes this event redundant.
fn is_bid(event: &Event) -> bool {
    matches!(event.kind, EventKind::Bid { .. } | EventKind::Raise { .. })
}

/// An event and its encoded frame.
struct Entry {
    event: Arc<Event>,
    frame: Utf8Bytes,
}

/// How an event relates to the end of the buffer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PushOutcome {
    /// It is the next event.
    Next,
    /// It is a duplicate.
    Old,
    /// Earlier events are missing, which violates the feed's contract.
    Gap,
}

/// A gapless ring buffer of an auction's latest events.
pub(super) struct EventBuffer {
    /// Incremented when all viewers must restart from a snapshot.
    pub(super) generation: u64,
    pub(super) epoch: u64,
    /// The newest event's seq.
    pub(super) last: u64,
    entries: VecDeque<Entry>,
    /// After this seq, only bids have been evicted.
    state_base: u64,
    /// The seq of the latest removal of bids, or 0. Viewers get a snapshot after it, because clients up to 0.4.0 cannot
    /// apply its event.
    pub(super) last_removal: u64,
    cap: usize,
}

impl EventBuffer {
    pub(super) fn new(cap: usize) -> EventBuffer {
        EventBuffer {
            generation: 0,
            epoch: 0,
            last: 0,
            entries: VecDeque::new(),
            state_base: 0,
            last_removal: 0,
            cap: cap.max(1),
        }
    }

    pub(super) fn position(&self) -> Option<FeedPosition> {
        (self.generation > 0).then_some(FeedPosition {
            epoch: self.epoch,
            offset: self.last,
        })
    }

    /// Restarts at a snapshot. Viewers are unaffected if the snapshot is exactly at the end of the buffer.
    pub(super) fn restart(&mut self, at: FeedPosition) {
        if self.generation > 0 && self.epoch == at.epoch && self.last == at.offset {
            return;
        }
        self.generation += 1;
        self.epoch = at.epoch;
        self.last = at.offset;
        self.state_base = at.offset;
        self.last_removal = 0;
        self.entries.clear();
    }

    /// The newest `limit` events, oldest first.
    pub(super) fn tail(&self, limit: usize) -> Vec<Arc<Event>> {
        let start = self.entries.len().saturating_sub(limit);
        self.entries.range(start..).map(|entry| entry.event.clone()).collect()
    }

    /// What `push` would do with this event.
    pub(super) fn classify(&self, seq: u64) -> PushOutcome {
        match seq.checked_sub(self.last) {
            Some(1) => PushOutcome::Next,
            Some(0) | None => PushOutcome::Old,
            Some(_) => PushOutcome::Gap,
        }
    }

    pub(super) fn push(&mut self, event: Arc<Event>, frame: Utf8Bytes) -> PushOutcome {
        let position = self.classify(event.seq);
        if position == PushOutcome::Next {
            self.last = event.seq;
            self.note_removal(&event);
            self.entries.push_back(Entry { event, frame });
            if self.entries.len() > self.cap
                && let Some(evicted) = self.entries.pop_front()
                && !is_bid(&evicted.event)
            {
                self.state_base = evicted.event.seq;
            }
        }
        position
    }

    fn note_removal(&mut self, event: &Event) {
        if matches!(event.kind, EventKind::Remove { .. }) {
            self.last_removal = self.last_removal.max(event.seq);
        }
    }

    /// Prepends events from before the initial snapshot, for display and resumption. Ignored unless they are contiguous
    /// with the buffer.
    pub(super) fn prefill(&mut self, before: Vec<(Arc<Event>, Utf8Bytes)>) {
        let joins = before.last().is_some_and(|(e, _)| e.seq == self.base());
        let whole = before.windows(2).all(|w| w[0].0.seq + 1 == w[1].0.seq);
        if joins && whole {
            for (event, frame) in before.into_iter().rev() {
                if self.entries.len() == self.cap {
                    break;
                }
                self.note_removal(&event);
                self.entries.push_front(Entry { event, frame });
            }
            self.state_base = self.state_base.min(self.base());
        }
    }

    /// The oldest offset after which all events are buffered.
    pub(super) fn base(&self) -> u64 {
        self.last - self.entries.len() as u64
    }

    /// The buffered entries after `after`, up to and including `upto`.
    fn between(&self, after: u64, upto: u64) -> impl DoubleEndedIterator<Item = &Entry> {
        let index = |seq: u64| (seq.clamp(self.base(), self.last) - self.base()) as usize;
        self.entries.range(index(after)..index(upto.max(after)))
    }

    /// The events of that range that a `state` frame lists: the newest bids, and all others.
    fn summary(&self, after: u64, upto: u64) -> Vec<EventBody> {
        let mut bids = 0;
        let listed = self.between(after, upto).rev().filter(|entry| {
            bids += usize::from(is_bid(&entry.event));
            bids <= STATE_BIDS || !is_bid(&entry.event)
        });
        let mut events: Vec<EventBody> = listed.map(|entry| event_body(&entry.event)).collect();
        events.reverse();
        events
    }

    /// The buffered events after `seq`.
    pub(super) fn after(&self, seq: u64) -> impl Iterator<Item = &Event> {
        self.between(seq, self.last).map(|entry| &*entry.event)
    }

    /// The newest `n` events up to `seq`.
    pub(super) fn recent(&self, seq: u64, n: usize) -> impl Iterator<Item = &Event> {
        let upto = self.entries.len() - (self.last.saturating_sub(seq) as usize).min(self.entries.len());
        self.entries.range(upto.saturating_sub(n)..upto).map(|e| &*e.event)
    }
}

/// A value of which viewers need only the latest frame.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Topic {
    Changed,
    Clock,
    Lot,
    Names,
    Settings,
    Counts,
    Reactions,
    Redacted,
}

/// The latest frame of each topic, with the version at which it was set. Cheap to clone.
#[derive(Clone, Default)]
pub(super) struct LatestFrames {
    version: u64,
    frames: Arc<BTreeMap<Topic, (u64, Utf8Bytes)>>,
}

impl LatestFrames {
    pub(super) fn set(&mut self, topic: Topic, frame: Utf8Bytes) {
        self.version += 1;
        Arc::make_mut(&mut self.frames).insert(topic, (self.version, frame));
    }

    pub(super) fn get(&self, topic: Topic) -> Option<Utf8Bytes> {
        self.frames.get(&topic).map(|(_, frame)| frame.clone())
    }

    fn read(&self, seen: &mut u64, is_wanted: impl Fn(Topic) -> bool, out: &mut Vec<Utf8Bytes>) {
        for (topic, (version, frame)) in self.frames.iter() {
            if *version > *seen && is_wanted(*topic) {
                out.push(frame.clone());
            }
        }
        *seen = self.version.max(*seen);
    }
}

/// The latest auction state, for viewers that skip events.
pub(super) struct LatestState {
    auction: AuctionId,
    price: u64,
    min_next_bid: u64,
    pub(super) leader: Option<Id>,
    ends_at: Option<u64>,
    seq: u64,
    bids: u64,
    /// The frame for lagging viewers, encoded on first use.
    frame: OnceLock<Utf8Bytes>,
}

impl LatestState {
    pub(super) fn of(view: &AuctionView) -> LatestState {
        LatestState {
            auction: view.id.clone(),
            price: view.price,
            min_next_bid: view.min_next_bid,
            leader: view.leader.clone(),
            ends_at: view.ends_at.map(|s| s.0),
            seq: view.seq,
            bids: view.bids,
            frame: OnceLock::new(),
        }
    }

    /// State mode lists `events`, and the bid count that they no longer imply.
    fn encode(&self, events: Option<Vec<EventBody>>) -> Utf8Bytes {
        encode(&ServerFrame::State {
            a: self.auction.as_str(),
            price: self.price,
            least: self.min_next_bid,
            leader: self.leader.as_ref().map(Id::as_str),
            ends_at: self.ends_at,
            seq: self.seq,
            bids: events.is_some().then_some(self.bids),
            events,
        })
    }

    fn frame(&self) -> Utf8Bytes {
        self.frame.get_or_init(|| self.encode(None)).clone()
    }
}

/// One viewer's read position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub struct Cursor {
    generation: u64,
    pub seq: u64,
    /// The versions of [`LatestFrames`] seen for the definition, the clock and the other topics.
    changed: u64,
    clock: u64,
    others: u64,
    chat: ChatCursor,
}

impl Cursor {
    /// Adds the chat deletions from before the replayed history, which a returning viewer may have missed.
    pub(super) fn replay_deletions(&mut self) {
        self.chat.deletion = 0;
    }
}

/// The end of a room's buffers at one moment.
pub(super) struct Head {
    generation: u64,
    seq: u64,
    state: Option<Arc<LatestState>>,
    frames: LatestFrames,
    chat: ChatCursor,
}

/// What a viewer reads.
#[derive(Clone, Copy)]
pub(super) struct ReadRequest {
    pub(super) mode: Mode,
    /// Unseen events above which the complete stream restarts from a snapshot.
    pub(super) lag_max: u64,
    /// Maximum frames of one kind.
    pub(super) limit: usize,
    /// The user whose withheld chat messages to include.
    pub(super) author: Option<u64>,
    /// Leaves out the events. The other frames keep flowing.
    pub(super) awaits_snapshot: bool,
}

/// The result of a read, apart from its frames.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ReadOutcome {
    /// More frames are ready.
    pub more: bool,
    /// The viewer needs a snapshot, because it lags too far, the feed restarted or a bid was removed.
    pub snapshot: bool,
    /// Chat messages that were evicted before the viewer read them.
    pub skipped: u64,
}

/// Everything that a room sends to its viewers.
pub(super) struct RoomState {
    pub(super) events: EventBuffer,
    pub(super) latest: Option<Arc<LatestState>>,
    pub(super) frames: LatestFrames,
    pub(super) chat: ChatRing,
    /// The room is a show's stage, whose auction is of no interest to viewers.
    pub(super) is_chat_only: bool,
}

impl RoomState {
    pub(super) fn new(events_max: usize, chat_max: usize) -> RoomState {
        RoomState {
            events: EventBuffer::new(events_max),
            latest: None,
            frames: LatestFrames::default(),
            chat: ChatRing::new(chat_max),
            is_chat_only: false,
        }
    }

    /// Appends the next event and updates the latest state.
    pub(super) fn push_event(&mut self, event: Arc<Event>, frame: Utf8Bytes, min_next_bid: u64) -> PushOutcome {
        let bids = self.latest.as_ref().map_or(0, |state| state.bids);
        let state = LatestState {
            auction: event.auction.clone(),
            price: event.price,
            min_next_bid,
            leader: event.leader.clone(),
            ends_at: Some(event.ends_at.0),
            seq: event.seq,
            bids: bids + u64::from(matches!(event.kind, EventKind::Bid { .. })),
            frame: OnceLock::new(),
        };
        let outcome = self.events.push(event, frame);
        if outcome == PushOutcome::Next {
            self.latest = Some(Arc::new(state));
        }
        outcome
    }

    pub(super) fn head(&self) -> Head {
        Head {
            generation: self.events.generation,
            seq: self.events.last,
            state: self.latest.clone(),
            frames: self.frames.clone(),
            chat: self.chat.end(),
        }
    }

    /// A cursor for a viewer that has everything up to `seq`.
    pub(super) fn cursor(&self, seq: u64) -> Cursor {
        Cursor {
            generation: self.events.generation,
            seq,
            changed: self.frames.version,
            clock: 0,
            others: 0,
            chat: self.chat.start(),
        }
    }

    pub(super) fn cursor_without_chat_history(&self, seq: u64) -> Cursor {
        Cursor {
            chat: self.chat.end(),
            ..self.cursor(seq)
        }
    }

    /// The cursor after a catch-up snapshot at `seq`. Chat continues where it was.
    pub(super) fn after_snapshot(&self, old: &Cursor, seq: u64) -> Cursor {
        Cursor {
            others: old.others,
            chat: old.chat,
            ..self.cursor(seq)
        }
    }

    /// The users who have withheld chat messages between two cursors.
    pub(super) fn withheld_authors(&self, from: &Cursor, to: &Cursor) -> HashSet<u64> {
        self.chat.withheld_authors(from.chat, to.chat).collect()
    }

    /// Appends the unseen frames up to `head`, events first. A cursor never moves back.
    pub(super) fn read(
        &self,
        at: &mut Cursor,
        head: &Head,
        request: ReadRequest,
        out: &mut Vec<Utf8Bytes>,
    ) -> ReadOutcome {
        let mut outcome = ReadOutcome::default();
        if !request.awaits_snapshot && !self.is_chat_only {
            outcome = self.read_events(at, head, request, out);
            head.frames.read(&mut at.changed, |topic| topic == Topic::Changed, out);
        }
        if !outcome.more && !self.is_chat_only {
            // A clock frame must follow the event that moved its deadline.
            head.frames.read(&mut at.clock, |topic| topic == Topic::Clock, out);
        }
        let is_other = |topic: Topic| !matches!(topic, Topic::Changed | Topic::Clock);
        head.frames.read(&mut at.others, is_other, out);
        outcome.skipped = self
            .chat
            .read(&mut at.chat, head.chat, request.limit, request.author, out);
        outcome.more |= at.chat.line < head.chat.line;
        outcome
    }

    fn read_events(&self, at: &mut Cursor, head: &Head, request: ReadRequest, out: &mut Vec<Utf8Bytes>) -> ReadOutcome {
        let mut outcome = ReadOutcome::default();
        let is_out_of_reach = match request.mode {
            Mode::Events => at.seq < self.events.base() || head.seq.saturating_sub(at.seq) > request.lag_max,
            Mode::State => at.seq < self.events.state_base.max(self.events.last_removal),
        };
        if at.generation == self.events.generation && at.generation != head.generation {
            // The head predates the viewer's snapshot.
            return outcome;
        }
        if is_out_of_reach || at.generation != self.events.generation {
            // In state mode a `state` frame moves the client's resume offset, so it must not omit any events.
            let state = self.latest.as_deref().filter(|_| request.mode == Mode::Events);
            out.extend(state.map(LatestState::frame));
            outcome.snapshot = true;
        } else if request.mode == Mode::Events {
            for entry in self.events.between(at.seq, head.seq).take(request.limit) {
                out.push(entry.frame.clone());
                at.seq += 1;
                // Only while the removal is the newest event, so that the snapshot replaces no buffered ones.
                outcome.snapshot = at.seq == self.events.last_removal && at.seq == self.events.last;
            }
            outcome.more = at.seq < head.seq;
        } else if let Some(state) = head.state.as_ref().filter(|_| at.seq < head.seq) {
            out.push(state.encode(Some(self.events.summary(at.seq, head.seq))));
            at.seq = head.seq;
        }
        outcome
    }
}
