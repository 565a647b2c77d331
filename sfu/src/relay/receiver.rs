//! The child's side of the trunk: tracks each stream's parent, NACKs missing packets, and fails over to the standby.
//!
//! ```text
//!   parent --media, or a keepalive every 20 ms--> receiving
//!      |  silent for `trunk_silence`
//!      '--> request each track from the standby at its next sequence number --> no keyframe needed, viewers unaffected
//! ```
//!
//! The parent changes only when the new one's first packet arrives. A planned switch therefore loses nothing, and a
//! parent that was merely slow continues. The upstream task watches `StreamHub::parent` and updates the leases
//! afterwards.
//!
//! This module is sans-IO. `RelaySocket` holds it under a lock and owns the socket and the clock.

use crate::metrics;
use crate::stream::{Live, Stage, Track};
use forward::gaps::{Gaps, Timing};
use forward::sequence::nearest32;
use forward::trunk::{Frame, NACK_MAX};
use std::collections::HashMap;
use std::sync::atomic::Ordering;
use std::sync::{Arc, Weak};

/// A stream request is retried after 1.5 round trips, but no sooner than this.
const REPEAT_MIN: u64 = 20;
/// Retries of a stream request before the upstream task has to find another parent.
const REPEATS_MAX: u32 = 8;
/// Extended sequence numbers start in the second cycle, so that packets preceding the first cannot underflow.
const CYCLE: u64 = 1 << 32;

/// The state of the trunk to one parent.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Hearing {
    /// 0 until measured.
    pub(crate) round_trip: u64,
    /// Whether expected traffic has stopped.
    pub(crate) is_silent: bool,
}

/// A frame and the parent node to send it to.
pub(crate) type Ask = (u64, Frame<'static>);

struct Asked {
    node: u64,
    ask: u32,
    at: u64,
    repeats: u32,
}

struct IncomingTrack {
    newest: u64,
    gaps: Gaps,
}

/// The receive state of one relayed stream.
struct Incoming {
    stage: Weak<Stage>,
    live: Weak<Live>,
    /// The node that is currently sending the stream.
    feeder: Option<u64>,
    /// A stream request that has not been answered with packets yet.
    asked: Option<Asked>,
    /// The node to fail over to.
    spare: Option<u64>,
    tracks: HashMap<u8, IncomingTrack>,
}

/// A parent's announcement of where a track starts (`Frame::Begin`).
#[derive(Clone, Copy, Debug)]
pub(crate) struct Begins {
    pub(crate) track: u8,
    pub(crate) first: u32,
    pub(crate) newest: u32,
    pub(crate) age: u32,
}

/// The destination of a received packet.
pub(crate) struct Arrival {
    pub(crate) stage: Arc<Stage>,
    pub(crate) live: Arc<Live>,
    pub(crate) track: Arc<Track>,
    /// Extended sequence number.
    pub(crate) sequence: u64,
}

/// All streams that this node receives over trunks, by stream number.
pub(crate) struct Intake {
    streams: HashMap<u64, Incoming>,
    asks: u32,
}

impl Incoming {
    fn ask(&mut self, stream: u64, node: u64, ask: u32, now: u64) -> Ask {
        self.asked = Some(Asked {
            node,
            ask,
            at: now,
            repeats: 0,
        });
        if self.feeder != Some(node) {
            self.tracks.values_mut().for_each(|track| track.gaps.retry(now));
        }
        (node, self.want(stream, ask))
    }

    fn want(&self, stream: u64, ask: u32) -> Frame<'static> {
        let next = |(number, track): (&u8, &IncomingTrack)| (*number, (track.newest + 1) as u32);
        Frame::Want {
            stream,
            ask,
            next: self.tracks.iter().map(next).collect(),
        }
    }

    /// Notes traffic from `node`, which may make it the parent. `is_start` marks a `Frame::Begin`.
    fn fed_by(&mut self, node: u64, begins: bool) {
        match &self.asked {
            // The current parent keeps sending its old tracks, so only a `Frame::Begin` shows that it received a new
            // request.
            Some(asked) if asked.node == node && (begins || self.feeder != Some(node)) => self.asked = None,
            // The parent was only slow.
            None if self.feeder.is_none() => {}
            _ => return,
        }
        self.takes_from(Some(node));
    }

    fn takes_from(&mut self, node: Option<u64>) {
        self.feeder = node;
        if let Some(stage) = self.stage.upgrade() {
            stage
                .feeder
                .send_if_modified(|feeder| std::mem::replace(feeder, node) != node);
        }
    }

    /// Retries an unanswered stream request, or fails over from a silent parent.
    fn look(&mut self, stream: u64, asks: &mut u32, now: u64, hear: &impl Fn(u64) -> Hearing) -> Option<Ask> {
        if let Some(asked) = &mut self.asked {
            let patience = (hear(asked.node).round_trip * 3 / 2).max(REPEAT_MIN);
            if now < asked.at + patience {
                return None;
            }
            (asked.at, asked.repeats) = (now, asked.repeats + 1);
            let (node, ask) = (asked.node, asked.ask);
            if asked.repeats <= REPEATS_MAX {
                return Some((node, self.want(stream, ask)));
            }
            self.asked = None;
        }
        let feeder = self.feeder.filter(|feeder| hear(*feeder).is_silent)?;
        let Some(spare) = self.spare.take().filter(|spare| *spare != feeder) else {
            self.takes_from(None);
            return None;
        };
        tracing::info!(parent = feeder, spare, "a parent fell silent, its spare is asked");
        metrics::taken_over();
        *asks = asks.wrapping_add(1);
        Some(self.ask(stream, spare, *asks, now))
    }

    /// Queues the NACKs that are due.
    fn nack(&mut self, stream: u64, now: u64, hear: &impl Fn(u64) -> Hearing, out: &mut Vec<Ask>) {
        let (Some(live), Some(stage), Some(node)) = (self.live.upgrade(), self.stage.upgrade(), self.source()) else {
            return;
        };
        // Stop NACKing a layer that is no longer wanted. It starts afresh if it is wanted again.
        let wanted = stage.news.borrow().tracks;
        self.tracks.retain(|track, _| wanted.has(*track));
        let round_trip = hear(node).round_trip;
        for (number, track) in &mut self.tracks {
            let (mut due, before) = (Vec::new(), track.gaps.lost());
            track.gaps.due(now, round_trip, &mut due);
            let lost = track.gaps.lost();
            if lost > before {
                metrics::packets_lost(lost - before);
                if let Some(track) = live.track(*number) {
                    track.lost.store(lost, Ordering::Relaxed);
                }
            }
            for part in due.chunks(NACK_MAX) {
                let sequences = part.iter().map(|number| *number as u32).collect();
                let track = *number;
                out.push((
                    node,
                    Frame::Nack {
                        stream,
                        track,
                        sequences,
                    },
                ));
            }
        }
    }

    /// The node to send NACKs and keyframe requests to.
    fn source(&self) -> Option<u64> {
        self.asked.as_ref().map(|asked| asked.node).or(self.feeder)
    }
}

impl Intake {
    /// `request_id` should be random, because parents may still hold leases of this node's previous process.
    pub(crate) fn new(asks: u32) -> Intake {
        Intake {
            streams: HashMap::new(),
            asks,
        }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.streams.is_empty()
    }

    /// Selects `parent` for a stream and returns the request to send, if one is needed. `is_feeding` is whether the
    /// parent reports that it is already sending. `has_more` is whether there are tracks that it has not been asked
    /// for.
    pub(crate) fn expect(
        &mut self,
        (stage, live): (&Arc<Stage>, &Arc<Live>),
        parent: u64,
        (is_feeding, has_more): (bool, bool),
        now: u64,
    ) -> Option<Ask> {
        self.streams.retain(|_, incoming| incoming.live.strong_count() > 0);
        let incoming = self.streams.entry(live.number).or_insert_with(|| Incoming {
            stage: Arc::downgrade(stage),
            live: Arc::downgrade(live),
            feeder: None,
            asked: None,
            spare: None,
            tracks: HashMap::new(),
        });
        let is_asked = incoming.asked.as_ref().is_some_and(|asked| asked.node == parent);
        let is_fed = incoming.feeder == Some(parent) && is_feeding;
        if (is_asked || is_fed) && !has_more {
            return None;
        }
        let wanted = stage.news.borrow().tracks;
        for track in live.tracks.load().iter() {
            if wanted.has(track.number) && !incoming.tracks.contains_key(&track.number) {
                track.ask_group();
            }
        }
        self.asks = self.asks.wrapping_add(1);
        Some(incoming.ask(live.number, parent, self.asks, now))
    }

    /// Sets the node that a stream fails over to.
    pub(crate) fn stand_by(&mut self, stream: u64, spare: Option<u64>) {
        if let Some(incoming) = self.streams.get_mut(&stream) {
            incoming.spare = spare;
        }
    }

    /// The node to send a stream's keyframe requests to.
    pub(crate) fn source(&self, stream: u64) -> Option<u64> {
        self.streams.get(&stream)?.source()
    }

    /// Looks up a track, provided that `node` is its stream's current parent.
    pub(crate) fn fed(&self, node: u64, stream: u64, track: u8) -> Option<Arc<Track>> {
        let incoming = self.streams.get(&stream)?;
        (incoming.feeder == Some(node))
            .then(|| incoming.live.upgrade())?
            .and_then(|live| live.track(track))
    }

    /// Handles a parent's `Frame::Begin`.
    pub(crate) fn begins(&mut self, node: u64, stream: u64, word: Begins, now: u64) {
        let Some(incoming) = self.streams.get_mut(&stream) else {
            return;
        };
        incoming.fed_by(node, true);
        let Some(track) = incoming.live.upgrade().and_then(|live| live.track(word.track)) else {
            return;
        };
        let first = CYCLE + u64::from(word.first);
        let newest = nearest32(first, word.newest);
        let held = incoming.tracks.entry(word.track).or_insert_with(|| IncomingTrack {
            newest: first - 1,
            gaps: Gaps::new(Timing::TRUNK),
        });
        held.gaps.begin(first);
        let since = now.saturating_sub(u64::from(word.age));
        track.group_comes((first <= newest).then_some((newest, since)));
    }

    /// Registers a received packet. Returns `None` for an unknown stream or track.
    pub(crate) fn media(&mut self, node: u64, (stream, number): (u64, u8), sequence: u32, now: u64) -> Option<Arrival> {
        let incoming = self.streams.get_mut(&stream)?;
        let (Some(stage), Some(live)) = (incoming.stage.upgrade(), incoming.live.upgrade()) else {
            self.streams.remove(&stream);
            return None;
        };
        let track = live.track(number)?;
        incoming.fed_by(node, false);
        let held = incoming.tracks.entry(number).or_insert_with(|| IncomingTrack {
            newest: CYCLE + u64::from(sequence),
            gaps: Gaps::new(Timing::TRUNK),
        });
        let extended = nearest32(held.newest, sequence);
        held.newest = held.newest.max(extended);
        held.gaps.packet(extended, now);
        Some(Arrival {
            stage,
            live,
            track,
            sequence: extended,
        })
    }

    /// Returns the stream requests and NACKs that are due.
    pub(crate) fn tick(&mut self, now: u64, hear: impl Fn(u64) -> Hearing) -> Vec<Ask> {
        let mut out = Vec::new();
        self.streams.retain(|_, incoming| incoming.live.strong_count() > 0);
        for (stream, incoming) in &mut self.streams {
            out.extend(incoming.look(*stream, &mut self.asks, now, &hear));
            incoming.nack(*stream, now, &hear, &mut out);
        }
        out
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::testing::fixtures::stage;

    /// A relay that receives stream 1 from node 7, with node 8 as its standby.
    struct Relay {
        intake: Intake,
        stage: Arc<Stage>,
        live: Arc<Live>,
    }

    impl Relay {
        fn new() -> Relay {
            let (stage, live, ..) = stage();
            let mut relay = Relay {
                intake: Intake::new(0),
                stage,
                live,
            };
            assert_eq!(relay.expect(7, 0), Some((7, want(1, &[]))));
            relay.media(7, 100, 1);
            relay.intake.stand_by(1, Some(8));
            relay
        }

        fn expect(&mut self, parent: u64, now: u64) -> Option<Ask> {
            let from = (&self.stage, &self.live);
            self.intake.expect(from, parent, (false, false), now)
        }

        fn media(&mut self, node: u64, sequence: u32, now: u64) {
            assert!(self.intake.media(node, (1, 0), sequence, now).is_some());
        }

        fn feeder(&self) -> Option<u64> {
            *self.stage.feeder.borrow()
        }

        /// The frames due at `now` while the `silent` nodes send nothing.
        fn tick(&mut self, now: u64, silent: &[u64]) -> Vec<Ask> {
            self.intake.tick(now, |node| Hearing {
                round_trip: 10,
                is_silent: silent.contains(&node),
            })
        }
    }

    fn want(ask: u32, next: &[(u8, u32)]) -> Frame<'static> {
        Frame::Want {
            stream: 1,
            ask,
            next: next.to_vec(),
        }
    }

    #[test]
    fn the_spare_is_asked_for_what_comes_next_once_the_parent_is_silent() {
        let mut relay = Relay::new();
        assert_eq!(relay.tick(10, &[]), []);
        assert_eq!(relay.tick(70, &[7]), [(8, want(2, &[(0, 101)]))]);
        assert_eq!(relay.feeder(), Some(7), "until something comes");
        assert_eq!(relay.tick(75, &[7]), []);
        relay.media(8, 101, 80);
        assert_eq!((relay.feeder(), relay.tick(85, &[7])), (Some(8), vec![]));
        relay.media(7, 101, 90);
        assert_eq!(
            relay.feeder(),
            Some(8),
            "a former parent that comes back is heard, and not followed"
        );
    }

    #[test]
    fn what_the_dead_parent_owed_is_asked_of_the_spare() {
        let mut relay = Relay::new();
        relay.media(7, 102, 2);
        for now in (10..100).step_by(10) {
            relay.tick(now, &[]);
        }
        assert_eq!(relay.tick(100, &[]), [], "asked for often enough");
        let nack = Frame::Nack {
            stream: 1,
            track: 0,
            sequences: vec![101],
        };
        assert_eq!(relay.tick(110, &[7]), [(8, want(2, &[(0, 103)])), (8, nack)]);
    }

    #[test]
    fn a_spare_that_never_answers_is_given_up_and_the_puller_told() {
        let mut relay = Relay::new();
        let asked: Vec<u64> = (70..400).filter(|now| !relay.tick(*now, &[7]).is_empty()).collect();
        assert_eq!(asked, [70, 90, 110, 130, 150, 170, 190, 210, 230]);
        assert_eq!(relay.feeder(), None);
        relay.media(7, 101, 400);
        assert_eq!(relay.feeder(), Some(7), "it was only slow");
    }

    #[test]
    fn a_better_parent_is_followed_from_its_first_packet_on() {
        let mut relay = Relay::new();
        assert_eq!(relay.expect(9, 10), Some((9, want(2, &[(0, 101)]))));
        assert_eq!(relay.expect(9, 11), None, "asked already");
        relay.media(7, 101, 12);
        assert_eq!(relay.feeder(), Some(7));
        relay.media(9, 102, 13);
        assert_eq!(relay.feeder(), Some(9));
        assert!(relay.expect(9, 14).is_some(), "it says that it isn't feeding us");
    }

    #[test]
    fn a_lost_first_packet_is_asked_for_where_the_beginning_was_told() {
        let (stage, live, track, _counts) = stage();
        let mut intake = Intake::new(0);
        intake.expect((&stage, &live), 7, (false, false), 0);
        let word = Begins {
            track: 0,
            first: 50,
            newest: 52,
            age: 400,
        };
        intake.begins(7, 1, word, 1_000);
        assert!(track.read(|state| state.group.is_coming()));
        intake.media(7, (1, 0), 51, 1_000);
        let asks = intake.tick(1_005, |_| Hearing::default());
        let nack = Frame::Nack {
            stream: 1,
            track: 0,
            sequences: vec![50],
        };
        assert_eq!(asks, [(7, nack)]);
    }
}
