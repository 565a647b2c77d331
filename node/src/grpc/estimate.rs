//! Estimates each shard leader's clock from ping round trips (Cristian's algorithm).
//!
//! ```text
//!   this node:  t0 ---- ping ---->            t1
//!   leader:               `now`  ---- pong --->      `now` was read at some time between t0 and t1
//! ```
//!
//! A reading is assigned to the midpoint of its round trip, with half the RTT as its error. Within one leader epoch the
//! sample with the lowest RTT is used, until a newer one contradicts it. That happens after a clock stall: the clock
//! then lags behind the prediction, and the newest sample replaces the old one.
//!
//! The estimate is extrapolated for at most `hold` after the last pong, and then reported as stalled (`held`). A silent
//! leader's clock may have stalled, and viewers must not be shown less time than they have.
//!
//! The local time is passed in as an argument, in microseconds, which keeps the logic deterministic.

use super::local::Reading;
use auction::{Office, Stamp};
use parking_lot::Mutex;
use placement::{NodeId, ShardId};
use router::ports::ClockEstimate;
use std::collections::HashMap;
use std::time::{Duration, Instant};
use tokio::sync::watch;

/// The estimate of one shard's remote clock. All times are in microseconds.
#[derive(Clone, Copy, Debug)]
struct Followed {
    node: NodeId,
    office: Office,
    /// The local time at the midpoint of the best sample. `now` is that sample's reading.
    at: u64,
    now: u64,
    /// Half the best sample's RTT.
    err: u64,
    /// The local time of the latest pong. `last` is its reading.
    heard: u64,
    last: u64,
    /// The clock is stalled: the latest reading equals the previous one.
    still: bool,
    /// The admission credit that the leader reported.
    drains: u32,
}

impl Followed {
    fn foretold(&self, t: u64) -> u64 {
        if t >= self.at {
            self.now + (t - self.at)
        } else {
            self.now.saturating_sub(self.at - t)
        }
    }

    /// Adds a reading `now` taken during `sent..=received`. Returns whether it is a discontinuity: it contradicts the
    /// prediction, or the clock has stalled or resumed.
    fn sample(&mut self, now: u64, sent: u64, received: u64) -> bool {
        // Readings are truncated to milliseconds, so allow one more.
        let slack = self.err + 1_000;
        let agrees = now + slack >= self.foretold(sent) && now <= self.foretold(received) + slack;
        let err = (received - sent) / 2;
        // Age out the best sample, because clock rates drift and network paths change.
        let age_bonus = sent.saturating_sub(self.at) / 2_000;
        if !agrees || err <= self.err + age_bonus {
            (self.at, self.now, self.err) = (sent + err, now, err);
        }
        let still = now == self.last && received.saturating_sub(self.heard) > 20_000;
        let news = !agrees || still != self.still;
        self.still = still;
        (self.heard, self.last) = (received, now);
        news
    }

    fn read(&self, t: u64, hold: u64) -> ClockEstimate {
        let stale = t.saturating_sub(self.heard) > hold;
        let now = if self.still || stale {
            self.last
        } else {
            self.foretold(t).max(self.last)
        };
        ClockEstimate {
            now: Stamp(now / 1_000),
            err_ms: (self.err.div_ceil(1_000)) as u32,
            held: stale || self.still,
            // Rounded up to just after the time at which silence counts as a stall.
            held_in_ms: (!stale && !self.still).then(|| ((self.heard + hold).saturating_sub(t) / 1_000) as u32 + 1),
        }
    }
}

/// This node's estimates of all shard clocks. One mutex suffices, because it guards only a little arithmetic.
pub(crate) struct Clocks {
    started: Instant,
    hold: u64,
    followed: Mutex<HashMap<ShardId, Followed>>,
    /// Counts clock discontinuities across all shards.
    news: watch::Sender<u64>,
}

impl Clocks {
    /// Creates an empty set of estimates. One that gets no reading for `hold` counts as stalled.
    pub(crate) fn new(hold: Duration) -> Clocks {
        Clocks {
            started: Instant::now(),
            hold: hold.as_micros() as u64,
            followed: Mutex::default(),
            news: watch::Sender::new(0),
        }
    }

    /// Subscribes to discontinuities in any shard's clock.
    pub(crate) fn news(&self) -> watch::Receiver<u64> {
        self.news.subscribe()
    }

    /// Notifies subscribers that a local replica saw a leader change, before the new leader's first reading.
    pub(crate) fn another_leads(&self) {
        self.news.send_modify(|n| *n = n.wrapping_add(1));
    }

    /// Local monotonic time in microseconds.
    pub(crate) fn mono(&self) -> u64 {
        self.started.elapsed().as_micros() as u64
    }

    /// Records readings that `node` took between the local times `sent` and `received`. A quiesced node has none.
    pub(crate) fn heard(&self, node: NodeId, readings: &[Reading], sent: u64, received: u64) {
        let mut news = false;
        let mut followed = self.followed.lock();
        if readings.is_empty() {
            // Reset the admission credit, because a value left by an old overload understates the node's capacity.
            let of_node = followed.values_mut().filter(|f| f.node == node);
            of_node.for_each(|f| f.drains = 0);
        }
        for reading in readings {
            let (now, err) = (reading.now.0 * 1_000, (received - sent) / 2);
            match followed.get_mut(&reading.shard) {
                // Ignore a reading from an older epoch: it comes from a deposed leader.
                Some(old) if old.office > reading.office => {}
                Some(old) if old.office == reading.office => {
                    news |= old.sample(now, sent, received);
                    old.drains = reading.drains;
                }
                _ => {
                    let fresh = Followed {
                        node,
                        office: reading.office,
                        at: sent + err,
                        now,
                        err,
                        heard: received,
                        last: now,
                        still: false,
                        drains: reading.drains,
                    };
                    followed.insert(reading.shard, fresh);
                    news = true;
                }
            }
        }
        drop(followed);
        if news {
            self.news.send_modify(|n| *n = n.wrapping_add(1));
        }
    }

    /// Estimates a shard's clock at the local time `t`.
    pub(crate) fn read(&self, shard: ShardId, t: u64) -> Option<ClockEstimate> {
        self.followed.lock().get(&shard).map(|f| f.read(t, self.hold))
    }

    /// The shard's admission credit: how many commands its leader can drain in `lanes.lane_ms`.
    pub(crate) fn drains(&self, shard: ShardId) -> Option<u32> {
        let followed = self.followed.lock();
        followed.get(&shard).map(|f| f.drains).filter(|drains| *drains > 0)
    }

    /// The leader and term of the shard's latest reading, or `None` if that is older than `hold`.
    pub(crate) fn leader(&self, shard: ShardId, t: u64) -> Option<(NodeId, u64)> {
        let followed = self.followed.lock();
        followed
            .get(&shard)
            .filter(|f| t.saturating_sub(f.heard) <= self.hold)
            .map(|f| (f.node, f.office.term))
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    /// Feeds (sent, received, reading) samples in ms, and expects (time, error, stalled) at `ask`.
    fn check(samples: &[(u64, u64, u64)], ask: u64, expect: (u64, u32, bool)) {
        let clocks = Clocks::new(Duration::from_millis(200));
        for (sent, received, now) in samples {
            clocks.heard(NodeId(2), &[reading(1, *now)], sent * 1_000, received * 1_000);
        }
        let read = clocks.read(ShardId(1), ask * 1_000).unwrap();
        assert_eq!((read.now.0, read.err_ms, read.held), expect, "{samples:?} at {ask}");
    }

    fn reading(term: u64, now: u64) -> Reading {
        let office = Office { term, turn: 0 };
        Reading {
            shard: ShardId(1),
            office,
            now: Stamp(now),
            top: Stamp(now),
            timers: true,
            drains: 400,
        }
    }

    #[test]
    fn the_shortest_round_trip_wins_until_it_is_contradicted() {
        check(&[(0, 10, 1_000)], 15, (1_010, 5, false));
        // A consistent sample with a higher RTT changes nothing.
        check(&[(0, 10, 1_000), (100, 160, 1_140)], 160, (1_155, 5, false));
        // One with a lower RTT replaces the estimate.
        check(&[(0, 60, 1_000), (100, 104, 1_102)], 104, (1_104, 2, false));
        // The clock stalled in between, so the newest sample wins.
        check(&[(0, 10, 1_000), (100, 160, 1_020)], 160, (1_050, 30, false));
        // A stalled clock is not extrapolated.
        check(&[(0, 10, 1_000), (100, 110, 1_000)], 150, (1_000, 5, true));
        // A silent leader counts as stalled at its last reading.
        check(&[(0, 10, 1_000)], 211, (1_000, 5, true));
    }

    /// Like `check`, but expects the number of discontinuities and the time until silence counts as a stall.
    fn check_news(samples: &[(u64, u64, u64)], ask: u64, expect: (u64, Option<u32>)) {
        let clocks = Clocks::new(Duration::from_millis(200));
        for (sent, received, now) in samples {
            clocks.heard(NodeId(2), &[reading(1, *now)], sent * 1_000, received * 1_000);
        }
        let read = clocks.read(ShardId(1), ask * 1_000).unwrap();
        assert_eq!(
            (*clocks.news().borrow(), read.held_in_ms),
            expect,
            "{samples:?} at {ask}"
        );
    }

    #[test]
    fn only_what_could_not_be_foretold_is_news() {
        check_news(&[(0, 10, 1_000)], 10, (1, Some(201)));
        check_news(
            &[(0, 10, 1_000), (60, 70, 1_060), (120, 130, 1_121)],
            140,
            (1, Some(191)),
        );
        // A past stall, an ongoing stall, and a resumed clock.
        check_news(&[(0, 10, 1_000), (100, 110, 1_020)], 110, (2, Some(201)));
        check_news(&[(0, 10, 1_000), (60, 70, 1_000)], 80, (2, None));
        check_news(
            &[(0, 10, 1_000), (60, 70, 1_000), (120, 130, 1_040)],
            130,
            (3, Some(201)),
        );
        check_news(&[(0, 10, 1_000)], 211, (1, None));
    }

    #[test]
    fn what_a_storm_left_is_forgotten_when_the_node_rests() {
        let clocks = Clocks::new(Duration::from_millis(200));
        clocks.heard(NodeId(1), &[reading(3, 500)], 0, 2_000);
        clocks.heard(NodeId(2), &[], 2_000, 4_000);
        assert_eq!(clocks.drains(ShardId(1)), Some(400), "another node's rest says nothing");
        clocks.heard(NodeId(1), &[], 4_000, 6_000);
        assert_eq!(clocks.drains(ShardId(1)), None);
        clocks.heard(NodeId(1), &[reading(3, 900)], 6_000, 8_000);
        assert_eq!(clocks.drains(ShardId(1)), Some(400));
    }

    #[test]
    fn a_newer_office_counts_and_an_older_one_is_ignored() {
        let clocks = Clocks::new(Duration::from_millis(200));
        clocks.heard(NodeId(1), &[reading(3, 500)], 0, 2_000);
        clocks.heard(NodeId(2), &[reading(4, 400)], 10_000, 12_000);
        clocks.heard(NodeId(1), &[reading(3, 900)], 20_000, 22_000);
        assert_eq!(clocks.leader(ShardId(1), 23_000), Some((NodeId(2), 4)));
        assert_eq!(clocks.read(ShardId(1), 12_000).unwrap().now, Stamp(401));
        assert_eq!(clocks.leader(ShardId(1), 300_000), None);
        assert_eq!(clocks.leader(ShardId(2), 0), None);
    }
}
