//! A room's buffered frames, and each viewer's position in them. No locks, tasks or I/O.
//!
//! Events are encoded once into a ring buffer, and a viewer is only a [`Cursor`] into it. Viewers therefore need no
//! queues, and a slow one cannot grow memory: it falls out of the ring and gets the latest state, followed by a
//! snapshot. Values for which only the latest matters (clock, definition, viewer count) are kept in a versioned
//! [`LatestFrame`].
//!
//! ```text
//!   feed --push--> [ 41 | 42 | 43 | 44 ]      clock v7   changed v1   counts v3   chat [ 9 | 10 ]
//!                         ^          ^
//!                     slow viewer   viewer (cursors)
//! ```

use crate::frames::ServerFrame;
use auction::{AuctionId, AuctionView, Event, FeedPosition, Id};
use axum::extract::ws::Utf8Bytes;
use std::{cell::OnceCell, collections::VecDeque, sync::Arc};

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
    cap: usize,
}

impl EventBuffer {
    pub(super) fn new(cap: usize) -> EventBuffer {
        EventBuffer {
            generation: 0,
            epoch: 0,
            last: 0,
            entries: VecDeque::new(),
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
        self.entries.clear();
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
            self.entries.push_back(Entry { event, frame });
            if self.entries.len() > self.cap {
                self.entries.pop_front();
            }
        }
        position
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
                self.entries.push_front(Entry { event, frame });
            }
        }
    }

    /// The oldest offset after which all events are buffered.
    pub(super) fn base(&self) -> u64 {
        self.last - self.entries.len() as u64
    }

    /// The frames after `seq`, or `None` if some were evicted.
    pub(super) fn after(&self, seq: u64) -> Option<impl Iterator<Item = &Utf8Bytes>> {
        let skip = seq.max(self.base()) - self.base();
        (seq >= self.base()).then(|| self.entries.iter().skip(skip as usize).map(|e| &e.frame))
    }

    /// The newest `n` events up to `seq`.
    pub(super) fn recent(&self, seq: u64, n: usize) -> impl Iterator<Item = &Event> {
        let upto = self.entries.len() - (self.last.saturating_sub(seq) as usize).min(self.entries.len());
        self.entries.range(upto.saturating_sub(n)..upto).map(|e| &*e.event)
    }
}

/// The latest frame of one kind, with a version counter.
#[derive(Default)]
pub(super) struct LatestFrame {
    version: u64,
    frame: Option<Utf8Bytes>,
}

impl LatestFrame {
    pub(super) fn set(&mut self, frame: Utf8Bytes) {
        self.version += 1;
        self.frame = Some(frame);
    }

    fn read(&self, last_read: &mut u64, out: &mut Vec<Utf8Bytes>) {
        if *last_read != self.version {
            *last_read = self.version;
            out.extend(self.frame.clone());
        }
    }
}

/// A ring buffer of the latest chat frames, with room-local numbering.
pub(super) struct ChatRing {
    next: u64,
    lines: VecDeque<((u64, u64), Utf8Bytes)>,
    cap: usize,
    /// The `(chat_epoch, cseq)` of the latest message.
    pub(super) last: Option<(u64, u64)>,
}

impl ChatRing {
    pub(super) fn new(cap: usize) -> ChatRing {
        ChatRing {
            next: 0,
            lines: VecDeque::new(),
            cap: cap.max(1),
            last: None,
        }
    }

    pub(super) fn push(&mut self, position: (u64, u64), line: Utf8Bytes) {
        self.last = Some(position);
        self.next += 1;
        self.lines.push_back((position, line));
        if self.lines.len() > self.cap {
            self.lines.pop_front();
        }
    }

    /// Replaces a deleted message with its deletion frame, and appends that frame for viewers that already have the
    /// message.
    pub(super) fn delete(&mut self, position: (u64, u64), deleted: (u64, u64), deletion: Utf8Bytes) {
        if let Some(line) = self.lines.iter_mut().find(|(at, _)| *at == deleted) {
            line.1 = deletion.clone();
        }
        self.push(position, deletion);
    }

    /// The start position of a new viewer that gets `n` messages of history.
    fn tail(&self, n: usize) -> u64 {
        self.next - (n.min(self.lines.len()) as u64)
    }

    fn read(&self, last_read: &mut u64, max: usize, out: &mut Vec<Utf8Bytes>) -> u64 {
        let oldest = self.next - self.lines.len() as u64;
        let skipped = oldest.saturating_sub(*last_read);
        *last_read = (*last_read).max(oldest);
        let from = (*last_read - oldest) as usize;
        let upto = (from + max).min(self.lines.len());
        out.extend(self.lines.range(from..upto).map(|(_, line)| line.clone()));
        *last_read = oldest + upto as u64;
        skipped
    }
}

/// The latest auction state for lagging viewers. Encoded on first use.
pub(super) struct LatestState {
    auction: AuctionId,
    price: u64,
    min_next_bid: u64,
    leader: Option<Id>,
    ends_at: Option<u64>,
    seq: u64,
    frame: OnceCell<Utf8Bytes>,
}

impl LatestState {
    pub(super) fn new(event: &Event, min_next_bid: u64) -> LatestState {
        LatestState {
            auction: event.auction.clone(),
            price: event.price,
            min_next_bid,
            leader: event.leader.clone(),
            ends_at: Some(event.ends_at.0),
            seq: event.seq,
            frame: OnceCell::new(),
        }
    }

    pub(super) fn of(view: &AuctionView) -> LatestState {
        LatestState {
            auction: view.id.clone(),
            price: view.price,
            min_next_bid: view.min_next_bid,
            leader: view.leader.clone(),
            ends_at: view.ends_at.map(|s| s.0),
            seq: view.seq,
            frame: OnceCell::new(),
        }
    }

    fn frame(&self) -> Utf8Bytes {
        let encode = || {
            crate::frames::encode(&ServerFrame::State {
                a: self.auction.as_str(),
                price: self.price,
                least: self.min_next_bid,
                leader: self.leader.as_ref().map(Id::as_str),
                ends_at: self.ends_at,
                seq: self.seq,
            })
        };
        self.frame.get_or_init(encode).clone()
    }
}

/// One viewer's read position.
#[derive(Clone, Debug, Default)]
pub(crate) struct Cursor {
    generation: u64,
    pub(crate) seq: u64,
    changed: u64,
    clock: u64,
    chat: u64,
    counts: u64,
    names: u64,
    settings: u64,
    reactions: u64,
    extra: u64,
}

/// The result of a read, apart from its frames.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ReadOutcome {
    /// More frames are ready.
    pub(crate) more: bool,
    /// The viewer needs a snapshot, because it lags too far or the feed restarted.
    pub(crate) snapshot: bool,
    /// Chat messages that were evicted before the viewer read them.
    pub(crate) skipped: u64,
}

/// Everything that a room sends to its viewers.
pub(super) struct RoomState {
    pub(super) events: EventBuffer,
    pub(super) latest: Option<LatestState>,
    pub(super) changed: LatestFrame,
    pub(super) clock: LatestFrame,
    pub(super) counts: LatestFrame,
    pub(super) names: LatestFrame,
    pub(super) settings: LatestFrame,
    pub(super) reactions: LatestFrame,
    pub(super) extra: std::collections::BTreeMap<&'static str, (u64, Utf8Bytes)>,
    pub(super) chat: ChatRing,
}

/// Maximum frames of one kind per read, so that verdicts can be sent in between.
const READ_BATCH: usize = 32;
/// Chat messages sent to a new viewer.
const CHAT_HISTORY: usize = 50;

impl RoomState {
    /// A cursor for a viewer that has everything up to `seq`.
    pub(super) fn cursor(&self, seq: u64) -> Cursor {
        Cursor {
            generation: self.events.generation,
            seq,
            changed: self.changed.version,
            clock: 0,
            chat: self.chat.tail(CHAT_HISTORY),
            counts: 0,
            names: 0,
            settings: 0,
            reactions: 0,
            extra: 0,
        }
    }

    /// The cursor after a catch-up snapshot at `seq`. Chat continues where it was.
    pub(super) fn after_snapshot(&self, old: &Cursor, seq: u64) -> Cursor {
        Cursor {
            chat: old.chat,
            counts: old.counts,
            names: old.names,
            settings: old.settings,
            reactions: old.reactions,
            extra: old.extra,
            ..self.cursor(seq)
        }
    }

    /// Appends a bounded batch of the frames that this viewer has not seen, events first.
    pub(super) fn read(&self, at: &mut Cursor, lag_max: u64, out: &mut Vec<Utf8Bytes>) -> ReadOutcome {
        let mut outcome = ReadOutcome::default();
        let behind = self.events.last.saturating_sub(at.seq);
        let frames = self
            .events
            .after(at.seq)
            .filter(|_| behind <= lag_max && at.generation == self.events.generation);
        match frames {
            Some(frames) => {
                let before = out.len();
                out.extend(frames.take(READ_BATCH).cloned());
                let sent = (out.len() - before) as u64;
                at.seq += sent;
                outcome.more = at.seq < self.events.last;
            }
            None => {
                out.extend(self.latest.as_ref().map(LatestState::frame));
                outcome.snapshot = true;
            }
        }
        self.changed.read(&mut at.changed, out);
        self.read_non_events(at, &mut outcome, out);
        outcome
    }

    /// Appends the frames other than events. They keep flowing while a viewer waits for a snapshot.
    pub(super) fn read_non_events(&self, at: &mut Cursor, outcome: &mut ReadOutcome, out: &mut Vec<Utf8Bytes>) {
        if !outcome.more {
            // A clock frame must follow the event that moved its deadline.
            self.clock.read(&mut at.clock, out);
        }
        self.names.read(&mut at.names, out);
        self.settings.read(&mut at.settings, out);
        outcome.skipped = self.chat.read(&mut at.chat, READ_BATCH, out);
        outcome.more |= at.chat < self.chat.next;
        self.counts.read(&mut at.counts, out);
        self.reactions.read(&mut at.reactions, out);
        let seen = at.extra;
        for (version, frame) in self.extra.values().filter(|(version, _)| *version > seen) {
            at.extra = at.extra.max(*version);
            out.push(frame.clone());
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used, clippy::expect_used)]
    use super::*;
    use auction::{EventKind, Id, ShardTime};

    fn event(seq: u64) -> (Arc<Event>, Utf8Bytes) {
        let event = Event {
            auction: Id::parse("a").unwrap(),
            seq,
            shard_time: ShardTime(seq),
            ends_at: ShardTime(100),
            actor: None,
            id: None,
            price: seq,
            leader: None,
            kind: EventKind::Raise { commitment: None },
            at_ms: None,
            hash: [0; 32],
        };
        (Arc::new(event), format!("e{seq}").into())
    }

    fn buffers(cap: usize, from: u64, upto: u64) -> RoomState {
        let mut buffers = RoomState {
            events: EventBuffer::new(cap),
            latest: None,
            changed: LatestFrame::default(),
            clock: LatestFrame::default(),
            counts: LatestFrame::default(),
            names: LatestFrame::default(),
            settings: LatestFrame::default(),
            reactions: LatestFrame::default(),
            extra: Default::default(),
            chat: ChatRing::new(4),
        };
        buffers.events.restart(FeedPosition { epoch: 7, offset: from });
        push(&mut buffers, from + 1, upto);
        buffers
    }

    fn push(buffers: &mut RoomState, from: u64, upto: u64) {
        for seq in from..=upto {
            let (event, frame) = event(seq);
            assert_eq!(buffers.events.push(event, frame), PushOutcome::Next);
        }
        buffers.latest = Some(LatestState::new(&event(upto).0, upto + 1));
    }

    fn read(buffers: &RoomState, at: &mut Cursor) -> (Vec<String>, ReadOutcome) {
        let mut out = Vec::new();
        let outcome = buffers.read(at, 64, &mut out);
        (out.iter().map(|f| short(f)).collect(), outcome)
    }

    /// Abbreviates a frame for comparison.
    fn short(frame: &str) -> String {
        let state = serde_json::from_str::<serde_json::Value>(frame)
            .ok()
            .filter(|v| v["t"] == "state");
        state.map_or_else(|| frame.to_owned(), |v| format!("state{}", v["seq"]))
    }

    #[test]
    fn a_viewer_reads_each_event_once_in_order() {
        let mut buffers = buffers(8, 0, 3);
        let mut at = buffers.cursor(1);
        assert_eq!(read(&buffers, &mut at).0, ["e2", "e3"]);
        assert!(read(&buffers, &mut at).0.is_empty());
        push(&mut buffers, 4, 5);
        assert_eq!(read(&buffers, &mut at).0, ["e4", "e5"]);
    }

    #[test]
    fn duplicates_and_gaps_are_rejected() {
        let mut buffers = buffers(8, 0, 3);
        for (seq, expected) in [
            (3, PushOutcome::Old),
            (1, PushOutcome::Old),
            (5, PushOutcome::Gap),
            (4, PushOutcome::Next),
        ] {
            let (event, frame) = event(seq);
            assert_eq!(buffers.events.push(event, frame), expected, "seq {seq}");
        }
    }

    #[test]
    fn a_viewer_out_of_reach_gets_the_newest_state_and_needs_a_snapshot() {
        let mut buffers = buffers(4, 0, 2);
        let mut at = buffers.cursor(1);
        push(&mut buffers, 3, 10);
        let (frames, outcome) = read(&buffers, &mut at);
        assert_eq!(frames, ["state10"]);
        assert!(outcome.snapshot);
        let mut at = buffers.after_snapshot(&at, 10);
        push(&mut buffers, 11, 11);
        assert_eq!(
            read(&buffers, &mut at),
            (vec!["e11".to_owned()], ReadOutcome::default())
        );
    }

    #[test]
    fn too_far_behind_is_coalesced_even_if_the_ring_holds_it() {
        let mut buffers = buffers(1_000, 0, 1);
        let mut at = buffers.cursor(1);
        push(&mut buffers, 2, 66);
        assert_eq!(
            read(&buffers, &mut at),
            (
                vec!["state66".to_owned()],
                ReadOutcome {
                    snapshot: true,
                    ..ReadOutcome::default()
                }
            )
        );
        let mut at = buffers.cursor(2);
        let (frames, outcome) = read(&buffers, &mut at);
        assert_eq!(
            (frames.len(), outcome.more),
            (READ_BATCH, true),
            "within the lag limit, events arrive in batches"
        );
    }

    #[test]
    fn a_restart_at_the_same_position_needs_no_snapshot() {
        let mut buffers = buffers(8, 0, 3);
        let mut at = buffers.cursor(3);
        buffers.events.restart(FeedPosition { epoch: 7, offset: 3 });
        push(&mut buffers, 4, 4);
        assert_eq!(read(&buffers, &mut at).0, ["e4"]);
        // A restart at another offset forces a snapshot.
        buffers.events.restart(FeedPosition { epoch: 7, offset: 9 });
        assert!(read(&buffers, &mut at).1.snapshot);
        // So does another epoch, even at the same offset.
        let mut at = buffers.cursor(9);
        buffers.events.restart(FeedPosition { epoch: 8, offset: 9 });
        assert!(read(&buffers, &mut at).1.snapshot);
    }

    #[test]
    fn recent_events_end_at_the_snapshot() {
        let mut buffers = buffers(8, 10, 10);
        buffers.events.prefill((6..=10).map(event).collect());
        push(&mut buffers, 11, 12);
        let recent = |seq, n| buffers.events.recent(seq, n).map(|e| e.seq).collect::<Vec<_>>();
        assert_eq!(recent(12, 3), [10, 11, 12]);
        assert_eq!(recent(11, 2), [10, 11]);
        assert_eq!(recent(99, 2), [11, 12]);
        assert_eq!(recent(0, 5), [0; 0]);
        assert_eq!(buffers.events.base(), 5);
    }

    #[test]
    fn non_contiguous_history_is_ignored() {
        for before in [vec![6, 7, 8], vec![7, 9, 10], vec![]] {
            let mut buffers = buffers(8, 10, 10);
            buffers.events.prefill(before.into_iter().map(event).collect());
            assert_eq!(buffers.events.base(), 10);
        }
    }

    #[test]
    fn latest_frames_coalesce_and_skipped_chat_is_counted() {
        let mut buffers = buffers(8, 0, 0);
        let mut at = buffers.cursor(0);
        buffers.clock.set("clock1".into());
        buffers.clock.set("clock2".into());
        for n in 1..=6 {
            buffers.chat.push((1, n), format!("c{n}").into());
        }
        let (frames, outcome) = read(&buffers, &mut at);
        assert_eq!(frames, ["clock2", "c3", "c4", "c5", "c6"]);
        assert_eq!(outcome.skipped, 2);
        assert!(read(&buffers, &mut at).0.is_empty());
    }

    /// An operation on a room with one viewer.
    #[derive(Clone, Debug)]
    enum Op {
        Events(u64),
        /// The feed restarts this far past the end of the buffer, optionally in a new epoch.
        Restart(u64, bool),
        Read,
    }

    fn op() -> impl proptest::strategy::Strategy<Value = Op> {
        use proptest::prelude::*;
        prop_oneof![
            5 => (1u64..20).prop_map(Op::Events),
            1 => (0u64..5, any::<bool>()).prop_map(|(by, epoch)| Op::Restart(by, epoch)),
            4 => Just(Op::Read),
        ]
    }

    proptest::proptest! {
        /// A viewer gets every event once and in order, or is told to take a snapshot.
        #[test]
        fn a_viewer_never_misses_an_event_silently(ops in proptest::collection::vec(op(), 1..80), cap in 1usize..40) {
            let mut buffers = buffers(cap, 0, 0);
            let mut at = buffers.cursor(0);
            let mut last_read = 0;
            for step in ops.into_iter().chain(std::iter::repeat_n(Op::Read, 4)) {
                match step {
                    Op::Events(n) => {
                        let last = buffers.events.last;
                        push(&mut buffers, last + 1, last + n);
                    }
                    Op::Restart(by, other) => {
                        let epoch = buffers.events.epoch + u64::from(other);
                        let offset = buffers.events.last + by;
                        buffers.events.restart(FeedPosition { epoch, offset });
                    }
                    Op::Read => {
                        let (frames, outcome) = read(&buffers, &mut at);
                        for frame in frames.iter().filter(|f| f.starts_with('e')) {
                            last_read += 1;
                            proptest::prop_assert_eq!(frame, &format!("e{last_read}"));
                        }
                        if outcome.snapshot {
                            // Restart from a snapshot of the current state.
                            last_read = buffers.events.last;
                            at = buffers.after_snapshot(&at, last_read);
                        }
                    }
                }
            }
            while read(&buffers, &mut at).1.more {}
            proptest::prop_assert_eq!(at.seq, buffers.events.last, "a viewer that reads gets to the end");
        }
    }
}
