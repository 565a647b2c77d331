//! The parent's side of the trunk: catches children up from the ring buffer, and serves their NACKs and keyframe
//! requests.
//!
//! ```text
//!   Frame::Want --> paced catch-up through each track's ring --> caught up: the child receives live packets
//!                     '-- a track that the child has: from its next sequence number   (it is changing parents)
//!                     '-- a new track: from the latest keyframe                       (its first viewers start at once)
//! ```
//!
//! Packets keep the origin's sequence numbers on every node. A child can therefore resume from any node that has the
//! stream, and can detect duplicates.

use crate::metrics::{self, Way};
use crate::relay::crypto::End;
use crate::relay::socket::Carrier;
use crate::stream::{Live, Stage, Stored, Track};
use forward::sequence::nearest32;
use forward::trunk::Frame;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};

/// Packets per track and tick during catch-up: 3,200 a second, or about 30 Mbit/s.
const PACE: usize = 16;

/// A child's position in a track's ring.
struct Cursor {
    track: u8,
    /// `None` until this node has a start point for the track.
    next: Option<u64>,
}

/// A child that is catching up with a stream.
struct Runner {
    node: u64,
    stream: u64,
    stage: Weak<Stage>,
    live: Weak<Live>,
    cursors: Vec<Cursor>,
}

/// The streams that this node can serve, and the catch-ups in progress.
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
    /// Makes a live stream available to child relays.
    pub(crate) fn register(&self, stage: &Arc<Stage>, live: &Arc<Live>) {
        let mut streams = self.feeding.streams.lock();
        streams.retain(|_, (_, live)| live.strong_count() > 0);
        streams.insert(live.number, (Arc::downgrade(stage), Arc::downgrade(live)));
    }

    /// Looks up a stream, provided that `node` holds a lease on it.
    fn served(&self, node: u64, stream: u64) -> Option<(Arc<Stage>, Arc<Live>)> {
        let (stage, live) = self.feeding.streams.lock().get(&stream).cloned()?;
        let (stage, live) = (stage.upgrade()?, live.upgrade()?);
        let is_leased = stage.demand.lock().is_leased(node);
        is_leased.then_some((stage, live))
    }

    /// Handles a child's `Frame::Want`. `next` holds the next sequence number of each track that the child already has.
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

    /// Tells a child where a track starts: the first and newest sequence numbers, and the first packet's age in
    /// milliseconds.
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

    /// Sends the next burst of every catch-up.
    pub(crate) fn run_on(&self) {
        let mut runners = self.feeding.runners.lock();
        runners.retain_mut(|runner| !self.advance(runner));
    }

    /// Sends one burst. Returns true if the child has caught up, or its stream or lease has ended.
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
                    // Audio needs no start point, and a simulcast layer may be inactive. Both are simply forwarded live
                    // once they arrive.
                    None => track.codec.is_video() && track.layer.is_empty(),
                };
            }
        }
        if is_behind {
            return false;
        }
        stage.demand(|demand| demand.feed(runner.node));
        // Send the packets that arrived before live forwarding took effect.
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
            // No recent GOP is cached.
            stage.ask_keyframe(live, track);
        }
    }

    /// Sends a child up to `limit` cached packets and returns the count.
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

    /// Handles a child's keyframe request.
    pub(crate) fn keyframe_wanted(&self, node: u64, stream: u64, track: u8) {
        if let Some((stage, live)) = self.served(node, stream)
            && let Some(track) = live.track(track)
        {
            stage.ask_keyframe(&live, &track);
        }
    }

    /// Handles a child's NACK.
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

/// Extends a child's next sequence number. Returns `None` if it has left the ring, so that the child must start afresh.
fn resume(track: &Track, next: u32) -> Option<u64> {
    track.read(|state| {
        let newest = state.ring.newest()?;
        let next = nearest32(newest, next);
        (next >= state.ring.oldest()).then_some(next)
    })
}
