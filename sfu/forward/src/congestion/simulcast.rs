//! Which layer of a seller's picture a viewer gets.
//!
//! A seller sends its picture several times, in several sizes (simulcast): the layers. A viewer starts with the lowest, which
//! any way carries, and climbs. Before each step the way is *tried*: for a moment as much is sent as the next layer would need, made of
//! packets that the viewer has already, so that a way which doesn't carry it costs nobody a picture. Down it goes at
//! once, to what came through.
//!
//! ```text
//!            calm for a while          carried              a keyframe of it comes
//!   layer 0 ------------------> try ------------> aim at 1 ------------------------> layer 1 ...
//!      ^                         |  strained: a longer while                            |
//!      '-------------------------+------------------------------------------------------' strained: at once
//! ```
//!
//! A viewer's own wish (its window is small, its data is dear) is a bound above all this. A receiver that gives no feedback gets
//! what it wishes for.

use crate::congestion::bandwidth::Sight;

/// Calm before the first try, and after a step, ms.
pub const CALM_MIN: u64 = 500;
/// Calm before a try where tries keep failing, ms.
pub const CALM_MAX: u64 = 60_000;
/// A try that hasn't carried enough by then has failed, ms.
const TRY_FOR: u64 = 1_500;
/// After a step, or a failed try, the queue drains before the way is judged again, ms.
const SETTLE: u64 = 800;
/// A receiver that could give feedback and hasn't by now won't, ms.
const DEAF: u64 = 5_000;
/// A step up that is taken back within this was a failed try, ms.
const REGRET: u64 = 10_000;
/// A layer that is silent for this much longer than the newest packet of another isn't sent any more, ms.
const SILENT: u64 = 1_500;

/// Counts what a track carries a second.
#[derive(Clone, Copy, Debug, Default)]
pub struct Meter {
    since: u64,
    bytes: u64,
    rate: u64,
    heard: u64,
}

impl Meter {
    /// A packet came at `now`, ms.
    pub fn packet(&mut self, bytes: usize, now: u64) {
        const WINDOW: u64 = 500;
        if now >= self.since + WINDOW {
            let fresh = self.bytes * 8_000 / (now - self.since);
            // A keyframe is a second's worth of other pictures: it counts, but not alone.
            self.rate = if self.rate == 0 {
                fresh
            } else {
                (self.rate * 3 + fresh) / 4
            };
            (self.since, self.bytes) = (now, 0);
        }
        self.bytes += bytes as u64;
        self.heard = now;
    }

    /// Bits a second; 0: not known yet.
    pub fn rate(&self) -> u64 {
        self.rate
    }

    /// When the newest packet came, ms.
    pub fn heard(&self) -> u64 {
        self.heard
    }
}

/// One layer as it stands.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Layer {
    /// Its track's number.
    pub track: u8,
    /// Bits a second; 0: not known.
    pub rate: u64,
    /// Rows of its picture; 0: not known.
    pub height: u16,
    /// When its newest packet came, ms.
    pub heard: u64,
}

/// Puts layers in order, the lowest first, and leaves out those that aren't sent any more. By size where all tell it, else by
/// what they carry.
pub fn sort(layers: &mut alloc::vec::Vec<Layer>) {
    let newest = layers.iter().map(|layer| layer.heard).max().unwrap_or(0);
    layers.retain(|layer| layer.heard + SILENT >= newest);
    let sized = layers.iter().all(|layer| layer.height > 0);
    layers.sort_by_key(|layer| (if sized { u64::from(layer.height) } else { layer.rate }, layer.track));
}

/// What a viewer asks for at most.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub enum Wish {
    /// The best that gets through.
    #[default]
    Best,
    /// Not more rows than are shown: the lowest layer that has as many.
    Rows(u16),
    /// One layer, by its track's number.
    Track(u8),
}

impl Wish {
    /// The same with so many layers fewer, down to the lowest.
    pub fn less(self, steps: u8, layers: &[Layer]) -> Wish {
        if steps == 0 || layers.is_empty() {
            return self;
        }
        Wish::Track(layers[self.top(layers).saturating_sub(steps.into())].track)
    }

    /// The highest layer that is wished for, by its place in the order. `layers` isn't empty.
    fn top(self, layers: &[Layer]) -> usize {
        let last = layers.len() - 1;
        match self {
            Wish::Best => last,
            Wish::Rows(rows) => layers.iter().position(|l| l.height >= rows).unwrap_or(last),
            Wish::Track(track) => layers.iter().position(|l| l.track == track).unwrap_or(last),
        }
    }
}

#[derive(Clone, Copy, Debug)]
struct Try {
    /// Bits a second that must come through.
    rate: u64,
    began: u64,
}

/// One viewer's place among the layers.
#[derive(Clone, Copy, Debug)]
pub struct Ladder {
    aim: Option<u8>,
    /// How long feedback is waited for after the start; None: it comes, and nothing is risked without a try.
    deaf_after: Option<u64>,
    started: u64,
    /// Since when nothing was too much.
    calm: u64,
    /// Calm that the next try waits for.
    patience: u64,
    stepped: u64,
    /// Until when a queue that stands is old.
    settled: u64,
    /// The newest step went up.
    rose: bool,
    trying: Option<Try>,
}

impl Ladder {
    /// At the foot. `hears`: the receiver can give feedback.
    pub fn new(hears: bool) -> Ladder {
        Ladder {
            aim: None,
            deaf_after: Some(if hears { DEAF } else { CALM_MIN }),
            started: 0,
            calm: 0,
            patience: CALM_MIN,
            stepped: 0,
            settled: 0,
            rose: false,
            trying: None,
        }
    }

    /// The track that the viewer is to have, `layers` being in order. None: there is none.
    pub fn aim(&mut self, layers: &[Layer], wish: Wish, now: u64) -> Option<u8> {
        if layers.is_empty() {
            return self.aim;
        }
        let top = wish.top(layers);
        let Some(at) = self.place(layers) else {
            // It just came, or its layer isn't sent any more.
            if self.aim.is_none() {
                self.started = now;
            }
            self.step(layers[0].track, now);
            return self.aim;
        };
        let blind = self.deaf_after.is_some_and(|after| now >= self.started + after);
        if at > top || (blind && at < top) {
            self.step(layers[top].track, now);
        } else if at == top {
            self.trying = None;
        } else if self.trying.is_none() && self.deaf_after.is_none() && now >= self.calm + self.patience {
            let rate = layers[at + 1].rate;
            self.trying = (rate > 0).then_some(Try { rate, began: now });
        }
        self.aim
    }

    /// The way was seen at `now`, with these layers in order.
    pub fn sight(&mut self, sight: Sight, layers: &[Layer], now: u64) {
        if self.deaf_after.take().is_some() {
            self.calm = now;
        }
        let Some(at) = self.place(layers) else { return };
        if sight.strained {
            self.strained(sight.rate, layers, at, now);
            return;
        }
        let Some(Try { rate, began }) = self.trying else { return };
        if sight.rate >= rate {
            if let Some(next) = layers.get(at + 1) {
                self.step(next.track, now);
                self.rose = true;
            }
        } else if now >= began + TRY_FOR {
            self.failed(now);
        }
    }

    /// The viewer has the layer that it was to have: from now on the way is judged by that.
    pub fn landed(&mut self, now: u64) {
        self.settled = now + SETTLE;
    }

    fn strained(&mut self, rate: u64, layers: &[Layer], at: usize, now: u64) {
        if self.trying.is_some() {
            self.failed(now);
            return;
        }
        self.calm = now;
        if now < self.settled || at == 0 {
            return;
        }
        if self.rose && now < self.stepped + REGRET {
            self.patience = (self.patience * 2).min(CALM_MAX);
        }
        // What came through, less an eighth for the queue to drain by.
        let room = rate - rate / 8;
        let fits = layers[..at].iter().rposition(|layer| layer.rate <= room).unwrap_or(0);
        self.step(layers[fits].track, now);
    }

    fn failed(&mut self, now: u64) {
        (self.trying, self.calm, self.settled) = (None, now, now + SETTLE);
        self.patience = (self.patience * 2).min(CALM_MAX);
    }

    fn place(&self, layers: &[Layer]) -> Option<usize> {
        layers.iter().position(|layer| Some(layer.track) == self.aim)
    }

    fn step(&mut self, track: u8, now: u64) {
        // A step that held for long was no mistake: the next is tried as soon as the first was.
        if self.rose && now >= self.stepped + REGRET {
            self.patience = CALM_MIN;
        }
        (self.aim, self.stepped, self.calm, self.settled) = (Some(track), now, now, now + SETTLE);
        (self.rose, self.trying) = (false, None);
    }

    /// Bits a second that are to be sent right now, with padding where the layer is less: a try goes on.
    pub fn tries(&self) -> Option<u64> {
        // An eighth more than must come through: pictures aren't even.
        self.trying.map(|attempt| attempt.rate + attempt.rate / 8)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec;
    use alloc::vec::Vec;
    use proptest::prelude::*;

    fn three() -> Vec<Layer> {
        let layer = |track, rate, height| Layer {
            track,
            rate,
            height,
            heard: 0,
        };
        vec![layer(4, 150_000, 180), layer(2, 500_000, 360), layer(3, 1_500_000, 720)]
    }

    /// A viewer over a way that carries `bits` a second at each moment; gives its layers as (ms, track), changes only.
    fn watch(bits: impl Fn(u64) -> u64, wish: Wish, until: u64) -> Vec<(u64, u8)> {
        let (mut ladder, layers, mut seen) = (Ladder::new(true), three(), Vec::<(u64, u8)>::new());
        for now in (0..until).step_by(250) {
            let Some(aim) = ladder.aim(&layers, wish, now) else {
                continue;
            };
            if seen.last().is_none_or(|(_, last)| *last != aim) {
                seen.push((now, aim));
            }
            let own = layers.iter().find(|l| l.track == aim).map_or(0, |l| l.rate);
            let sent = ladder.tries().unwrap_or(0).max(own);
            let sight = Sight {
                rate: sent.min(bits(now)),
                strained: sent > bits(now),
            };
            ladder.sight(sight, &layers, now);
        }
        seen
    }

    #[track_caller]
    fn check(bits: u64, wish: Wish, expect: &[u8]) {
        let seen: Vec<u8> = watch(|_| bits, wish, 30_000).iter().map(|(_, track)| *track).collect();
        assert_eq!(seen, expect, "{bits} {wish:?}");
    }

    #[test]
    fn a_viewer_climbs_to_what_its_way_carries_and_no_further() {
        check(5_000_000, Wish::Best, &[4, 2, 3]);
        check(1_000_000, Wish::Best, &[4, 2]);
        check(400_000, Wish::Best, &[4]);
        check(50_000, Wish::Best, &[4]);
    }

    #[test]
    fn a_wish_is_a_bound() {
        check(5_000_000, Wish::Rows(180), &[4]);
        check(5_000_000, Wish::Rows(181), &[4, 2]);
        check(5_000_000, Wish::Rows(2_160), &[4, 2, 3]);
        check(5_000_000, Wish::Track(2), &[4, 2]);
        check(400_000, Wish::Track(3), &[4]);
    }

    #[test]
    fn less_is_a_layer_less_than_was_wished_for() {
        for (wish, steps, expect) in [
            (Wish::Best, 0, Wish::Best),
            (Wish::Best, 1, Wish::Track(2)),
            (Wish::Rows(300), 1, Wish::Track(4)),
            (Wish::Best, 3, Wish::Track(4)),
        ] {
            assert_eq!(wish.less(steps, &three()), expect, "{wish:?} less {steps}");
        }
        assert_eq!(Wish::Best.less(1, &[]), Wish::Best);
    }

    #[test]
    fn the_top_is_reached_within_seconds() {
        let seen = watch(|_| 5_000_000, Wish::Best, 10_000);
        assert!(seen[2].0 <= 3_000, "{seen:?}");
    }

    #[test]
    fn a_way_that_narrows_costs_a_step_at_once_and_is_tried_again() {
        let seen = watch(
            |now| {
                if (10_000..20_000).contains(&now) {
                    700_000
                } else {
                    5_000_000
                }
            },
            Wish::Best,
            60_000,
        );
        let tracks: Vec<u8> = seen.iter().map(|(_, track)| *track).collect();
        assert_eq!(tracks, [4, 2, 3, 2, 3], "{seen:?}");
        assert!(seen[3].0 <= 10_500, "down at once: {seen:?}");
        assert!(
            (20_000..40_000).contains(&seen[4].0),
            "up when it carries again: {seen:?}"
        );
    }

    #[test]
    fn tries_that_fail_become_rare() {
        let (mut ladder, layers, mut tries, mut trying) = (Ladder::new(true), three(), 0, false);
        for now in (0..600_000).step_by(100) {
            ladder.aim(&layers, Wish::Best, now);
            tries += u64::from(ladder.tries().is_some() && !trying);
            trying = ladder.tries().is_some();
            let sight = Sight {
                rate: 160_000,
                strained: trying,
            };
            ladder.sight(sight, &layers, now);
        }
        assert!((10..20).contains(&tries), "{tries} in ten minutes");
    }

    #[test]
    fn who_gives_no_feedback_gets_what_it_wishes_for() {
        for (hears, after) in [(false, CALM_MIN), (true, DEAF)] {
            let (mut ladder, layers) = (Ladder::new(hears), three());
            // A stream that comes up late: patience is counted from there.
            for (now, wish, expect) in [
                (60_000, Wish::Best, 4),
                (59_999 + after, Wish::Best, 4),
                (60_000 + after, Wish::Best, 3),
                (60_001 + after, Wish::Rows(300), 2),
            ] {
                assert_eq!(ladder.aim(&layers, wish, now), Some(expect), "at {now}");
            }
            assert_eq!(ladder.tries(), None);
        }
    }

    #[test]
    fn layers_are_in_order_and_alive() {
        let mut layers = three();
        layers.reverse();
        sort(&mut layers);
        assert_eq!(layers, three());
        // Without all sizes, by rate.
        layers[0].height = 0;
        layers[0].rate = 9_000_000;
        sort(&mut layers);
        assert_eq!(layers.iter().map(|l| l.track).collect::<Vec<_>>(), [2, 3, 4]);
        // A seller's uplink got narrow: its highest layer stopped.
        (layers[0].heard, layers[1].heard, layers[2].heard) = (5_000, 3_000, 4_000);
        sort(&mut layers);
        assert_eq!(layers.iter().map(|l| l.track).collect::<Vec<_>>(), [2, 4]);
        // A layer that is gone is left at once.
        let mut ladder = Ladder::new(true);
        ladder.aim(&three()[2..], Wish::Best, 0);
        assert_eq!(ladder.aim(&layers, Wish::Best, 1), Some(2));
    }

    #[test]
    fn a_track_is_metered() {
        let mut meter = Meter::default();
        for picture in 0..120 {
            meter.packet(1_000, 10_000 + picture * 33);
        }
        assert!((230_000..250_000).contains(&meter.rate()), "{}", meter.rate());
    }

    proptest! {
        /// Whatever is seen, a viewer aims at a layer that there is, and never above its wish.
        #[test]
        fn the_aim_is_a_layer_within_the_wish(sights in proptest::collection::vec((0u64..3_000_000, any::<bool>(), 0u16..900), 1..200)) {
            let (mut ladder, layers) = (Ladder::new(true), three());
            for (step, (rate, strained, rows)) in sights.into_iter().enumerate() {
                let now = step as u64 * 300;
                let aim = ladder.aim(&layers, Wish::Rows(rows), now);
                let at = layers.iter().position(|l| Some(l.track) == aim);
                prop_assert!(at.is_some_and(|at| at <= Wish::Rows(rows).top(&layers)));
                ladder.sight(Sight { rate, strained }, &layers, now);
            }
        }
    }
}
