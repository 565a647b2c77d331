//! What a node sends to the nodes below it: a beginning from the ring, live packets, and what they missed.
//!
//! ```text
//!   child: want --> its cursors go through the rings, some packets at a time --> caught up: live packets go to it, too
//!                      '-- a track that it has: from its next number on        (it came over from another parent)
//!                      '-- a track that it hasn't: from the newest keyframe on (its first viewers see a picture at once)
//! ```
//!
//! Packets are told apart by the origin's numbers, the same at every node. So a child may ask any node that has the stream,
//! and what it gets twice it knows.

use crate::metrics::{self, Way};
use crate::relay::crypto::End;
use crate::relay::socket::Carrier;
use crate::stream::{Live, Stage, Stored, Track};
use forward::sequence::nearest32;
use forward::trunk::Frame;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};

/// Packets of a track that a child that catches up gets at each tick: 3,200 a second, some 30 Mbit/s.
const PACE: usize = 16;

/// Where a child is in a track's ring.
struct Cursor {
    track: u8,
    /// None: the track's beginning isn't here yet.
    next: Option<u64>,
}

/// A child that catches up.
struct Runner {
    node: u64,
    stream: u64,
    stage: Weak<Stage>,
    live: Weak<Live>,
    cursors: Vec<Cursor>,
}

/// Streams that are up here, and who catches up with them.
#[derive(Default)]
pub(crate) struct Feeding {
    streams: Mutex<HashMap<u64, (Weak<Stage>, Weak<Live>)>>,
    runners: Mutex<Vec<Runner>>,
}

impl Feeding {
    pub(crate) fn is_busy(&self) -> bool {
        !self.runners.lock().is_empty()
    }
}

impl Carrier {
    /// A stream is up here: nodes below may ask for it.
    pub(crate) fn register(&self, stage: &Arc<Stage>, live: &Arc<Live>) {
        let mut streams = self.feeding.streams.lock();
        streams.retain(|_, (_, live)| live.strong_count() > 0);
        streams.insert(live.number, (Arc::downgrade(stage), Arc::downgrade(live)));
    }

    /// A stream that this node may ask for.
    fn served(&self, node: u64, stream: u64) -> Option<(Arc<Stage>, Arc<Live>)> {
        let (stage, live) = self.feeding.streams.lock().get(&stream).cloned()?;
        let (stage, live) = (stage.upgrade()?, live.upgrade()?);
        let is_leased = stage.demand.lock().is_leased(node);
        is_leased.then_some((stage, live))
    }

    /// A child asks for a stream's packets; `next`: of the tracks that it has.
    pub(crate) fn wanted(&self, node: u64, stream: u64, ask: u32, next: &[(u8, u32)]) {
        let Some((stage, live)) = self.served(node, stream) else {
            return;
        };
        if !stage.demand.lock().ask(node, ask) {
            return;
        }
        let (tracks, wanted) = (live.tracks.load(), stage.wanted_by(node));
        let cursor = |track: &Arc<Track>| {
            let known = next.iter().find(|(number, _)| *number == track.number);
            let next = known.and_then(|(_, next)| resume(track, *next));
            if let Some(next) = next {
                self.begin(node, stream, track.number, (next, next.saturating_sub(1), 0));
            }
            Cursor {
                track: track.number,
                next,
            }
        };
        let runner = Runner {
            node,
            stream,
            stage: Arc::downgrade(&stage),
            live: Arc::downgrade(&live),
            cursors: tracks
                .iter()
                .filter(|track| wanted.has(track.number))
                .map(cursor)
                .collect(),
        };
        let mut runners = self.feeding.runners.lock();
        runners.retain(|other| (other.node, other.stream) != (node, stream));
        runners.push(runner);
        drop(runners);
        self.run_on();
    }

    /// Tells a child where a track begins: first number, newest, and the first one's age in ms.
    fn begin(&self, node: u64, stream: u64, track: u8, (first, newest, age): (u64, u64, u64)) {
        let frame = Frame::Begin {
            stream,
            track,
            first: first as u32,
            newest: newest as u32,
            age: u32::try_from(age).unwrap_or(u32::MAX),
        };
        self.send(node, End::Parent, &frame);
    }

    /// Each child that catches up gets its next packets.
    pub(crate) fn run_on(&self) {
        let mut runners = self.feeding.runners.lock();
        runners.retain_mut(|runner| !self.advance(runner));
    }

    /// True: it has caught up, or is gone.
    fn advance(&self, runner: &mut Runner) -> bool {
        let (Some(stage), Some(live)) = (runner.stage.upgrade(), runner.live.upgrade()) else {
            return true;
        };
        if !stage.demand.lock().is_leased(runner.node) {
            return true;
        }
        let mut is_behind = false;
        for cursor in &mut runner.cursors {
            if let Some(track) = live.track(cursor.track) {
                self.find_beginning(runner.node, (&*stage, &*live), &track, cursor);
                is_behind |= match cursor.next {
                    Some(_) => self.send_some(runner.node, &live, &track, cursor, PACE) == PACE,
                    // Sound needs no beginning, and a layer may not be sent at all: once it is, its packets go down like all others.
                    None => track.codec.is_video() && track.layer.is_empty(),
                };
            }
        }
        if is_behind {
            return false;
        }
        stage.demand(|demand| demand.feed(runner.node));
        // What came in before that took effect.
        for cursor in &mut runner.cursors {
            if let Some(track) = live.track(cursor.track) {
                self.send_some(runner.node, &live, &track, cursor, usize::MAX);
            }
        }
        true
    }

    fn find_beginning(&self, node: u64, (stage, live): (&Stage, &Live), track: &Track, cursor: &mut Cursor) {
        if cursor.next.is_some() {
            return;
        }
        let Some(beginning) = track.beginning(self.clock.ms(), stage.replay_age_ms) else {
            return;
        };
        let (first, newest) = (beginning.first, beginning.newest);
        cursor.next = Some(first);
        self.begin(node, live.number, track.number, (first, newest, beginning.age));
        if first > newest {
            // Nothing to start a picture with.
            stage.ask_keyframe(live, track);
        }
    }

    /// Sends a child up to `most` packets from the ring; gives how many.
    fn send_some(&self, node: u64, live: &Live, track: &Track, cursor: &mut Cursor, most: usize) -> usize {
        let Some(next) = cursor.next else { return 0 };
        let mut packets: Vec<(u64, Arc<Stored>)> = Vec::new();
        track.read(|state| {
            let Some(newest) = state.ring.newest() else { return };
            let held = (next.max(state.ring.oldest())..=newest)
                .filter_map(|number| state.ring.get(number).map(|stored| (number, stored.clone())));
            packets.extend(held.take(most));
        });
        if let Some((last, _)) = packets.last() {
            cursor.next = Some(last + 1);
        }
        for (number, stored) in &packets {
            self.send(node, End::Parent, &self.frame(live, track.number, *number, stored));
        }
        metrics::packets_out(Way::Trunk, packets.len() as u64);
        packets.len()
    }

    /// A child needs a keyframe.
    pub(crate) fn keyframe_wanted(&self, node: u64, stream: u64, track: u8) {
        if let Some((stage, live)) = self.served(node, stream)
            && let Some(track) = live.track(track)
        {
            stage.ask_keyframe(&live, &track);
        }
    }

    /// A child missed packets.
    pub(crate) fn retransmit(&self, node: u64, stream: u64, track: u8, sequences: &[u32]) {
        let Some((_, live)) = self.served(node, stream) else {
            return;
        };
        let Some(track) = live.track(track) else { return };
        let mut sent = 0;
        for sequence in sequences {
            let found = track.read(|state| {
                let number = nearest32(state.ring.newest()?, *sequence);
                state.ring.get(number).map(|stored| (number, stored.clone()))
            });
            if let Some((number, stored)) = found {
                self.send(node, End::Parent, &self.frame(&live, track.number, number, &stored));
                sent += 1;
            }
        }
        metrics::retransmitted(Way::Trunk, sent);
    }
}

/// Where a child goes on that has a track up to a number. None: the ring doesn't reach back so far, it starts anew.
fn resume(track: &Track, next: u32) -> Option<u64> {
    track.read(|state| {
        let newest = state.ring.newest()?;
        let next = nearest32(newest, next);
        (next >= state.ring.oldest()).then_some(next)
    })
}
