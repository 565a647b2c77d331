//! Instant join: the newest picture group, replayed from the shared ring to a newcomer.
//!
//! Why the timestamps are squeezed: a player takes the first picture's arrival as its timestamp's due moment. If a second's
//! worth of pictures came in a burst with their true timestamps, the player would stay a second behind for good. So
//! the replayed pictures get timestamps a tick apart, ending at the newest picture's true one, and live goes on from
//! there unchanged.
//!
//! ```text
//!   true      0   3000  6000  9000 | 12000 (live)
//!   squeezed 8730 8820  8910  9000 | 12000           step 90: a millisecond
//! ```

use alloc::vec::Vec;

/// Pictures that a replay may hold; a longer group isn't replayed.
pub const PICTURES_MAX: usize = 300;

/// Where the newest picture group of a track starts.
///
/// A relay gets its first group in one burst, from its parent's ring. Nobody starts with it before it is whole: who did would
/// get the later pictures with their true timestamps, and stay behind.
#[derive(Clone, Debug, Default)]
pub struct Group {
    start: Option<Start>,
    burst: Option<Burst>,
}

/// A keyframe's first packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Start {
    sequence: u64,
    timestamp: u32,
    /// Since when it has been here, ms.
    since: u64,
}

#[derive(Clone, Copy, Debug)]
enum Burst {
    /// The parent was asked.
    Asked,
    /// It is on its way: the number that ends it, since when the parent has had its keyframe, and that, once it is here.
    Comes {
        newest: u64,
        since: u64,
        keyframe: Option<Start>,
    },
}

impl Group {
    /// Takes note of a packet that starts a keyframe, at `now` ms. Several packets of one picture may say so (H.264's parameter
    /// sets, and the slice behind them): the first of them does.
    pub fn keyframe(&mut self, sequence: u64, timestamp: u32, now: u64) {
        let start = Start {
            sequence,
            timestamp,
            since: now,
        };
        match &mut self.burst {
            Some(Burst::Comes { newest, keyframe, .. }) if sequence <= *newest => note(keyframe, start),
            _ => note(&mut self.start, start),
        }
    }

    /// The parent is asked for its newest group.
    pub fn ask(&mut self) {
        self.burst = Some(Burst::Asked);
    }

    /// The parent says what comes: packets up to `newest`, the first of which it has had since `since` (ms). None: no group,
    /// the track goes on with the next packet. Only after an ask.
    pub fn comes(&mut self, burst: Option<(u64, u64)>) {
        if let Some(Burst::Asked) = self.burst {
            self.burst = burst.map(|(newest, since)| Burst::Comes {
                newest,
                since,
                keyframe: None,
            });
        }
    }

    /// Takes note of any packet, after `keyframe`.
    pub fn packet(&mut self, sequence: u64) {
        match self.burst {
            Some(Burst::Comes { newest, .. }) if sequence < newest => {}
            Some(Burst::Comes { since, keyframe, .. }) => {
                self.burst = None;
                if let Some(keyframe) = keyframe {
                    note(&mut self.start, Start { since, ..keyframe });
                }
            }
            // What the parent said was lost.
            Some(Burst::Asked) => self.burst = None,
            None => {}
        }
    }

    /// A group is asked for, or on its way.
    pub fn is_coming(&self) -> bool {
        self.burst.is_some()
    }

    /// Since when the newest keyframe has been here, ms.
    pub fn since(&self) -> Option<u64> {
        self.start.map(|start| start.since)
    }

    /// The first packet of the newest keyframe.
    pub fn start(&self) -> Option<u64> {
        self.start.map(|start| start.sequence)
    }

    /// The packet to start a newcomer with: the keyframe, if it isn't older than `age_max` ms and still in the ring. Where a
    /// group is on its way, whatever it begins with.
    pub fn replay_from(&self, now: u64, age_max: u64, oldest: u64) -> Option<u64> {
        if self.is_coming() {
            return Some(oldest);
        }
        let start = self.start?;
        (now.saturating_sub(start.since) <= age_max && start.sequence >= oldest).then_some(start.sequence)
    }
}

/// Keeps the newest picture's first packet.
fn note(kept: &mut Option<Start>, start: Start) {
    let is_better = |old: &Start| match start.timestamp == old.timestamp {
        true => start.sequence < old.sequence,
        false => start.sequence > old.sequence,
    };
    if kept.as_ref().is_none_or(is_better) {
        *kept = Some(start);
    }
}

/// The timestamps of one replay.
#[derive(Clone, Debug)]
pub struct Plan {
    until: u64,
    step: u32,
    /// True and squeezed timestamp of each picture, oldest first.
    pictures: Vec<(u32, u32)>,
}

impl Plan {
    /// Plans the replay of `packets` (sequence, timestamp), in order. None: too many pictures, or no packet.
    pub fn squeeze(packets: impl Iterator<Item = (u64, u32)>, step: u32) -> Option<Plan> {
        let mut plan = Plan {
            until: 0,
            step,
            pictures: Vec::new(),
        };
        for (sequence, timestamp) in packets {
            plan.until = sequence;
            if plan.pictures.last().is_none_or(|(last, _)| *last != timestamp) {
                plan.pictures.push((timestamp, timestamp));
            }
            if plan.pictures.len() > PICTURES_MAX {
                return None;
            }
        }
        let (last, _) = *plan.pictures.last()?;
        let count = plan.pictures.len() as u32;
        for (index, (timestamp, squeezed)) in plan.pictures.iter_mut().enumerate() {
            let tight = last.wrapping_sub((count - 1 - index as u32) * step);
            // Pictures that lie closer than a step keep their own time.
            *squeezed = if (tight.wrapping_sub(*timestamp) as i32) > 0 {
                tight
            } else {
                *timestamp
            };
        }
        Some(plan)
    }

    /// The packet belongs to the replayed group.
    pub fn covers(&self, sequence: u64) -> bool {
        sequence <= self.until
    }

    /// The squeezed form of a true timestamp. A picture that the plan doesn't know (all its packets were late) lies
    /// just after the one before it.
    pub fn timestamp(&self, timestamp: u32) -> u32 {
        let later = |pair: &&(u32, u32)| (timestamp.wrapping_sub(pair.0) as i32) >= 0;
        match self.pictures.iter().rev().find(later) {
            Some((known, squeezed)) => squeezed.wrapping_add(timestamp.wrapping_sub(*known).min(self.step / 2)),
            None => self
                .pictures
                .first()
                .map_or(timestamp, |(_, squeezed)| squeezed.wrapping_sub(1)),
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::subscriber::rtp_munger::Offsets;

    fn group(first: u32) -> impl Iterator<Item = (u64, u32)> {
        (0..8u64).map(move |n| (100 + n, first.wrapping_add(n as u32 / 2 * 3_000)))
    }

    #[test]
    fn a_replay_ends_at_the_true_time() {
        for first in [0u32, u32::MAX - 4_000] {
            let plan = Plan::squeeze(group(first), 90).unwrap();
            let got: Vec<u32> = (0..4u32)
                .map(|n| plan.timestamp(first.wrapping_add(n * 3_000)).wrapping_sub(first))
                .collect();
            assert_eq!(got, [8_730, 8_820, 8_910, 9_000]);
            assert!(plan.covers(107) && !plan.covers(108));
        }
    }

    #[test]
    fn live_goes_on_from_the_replay_with_its_own_time() {
        let mut leg = Offsets::starting_at(7);
        let plan = Plan::squeeze(group(0), 90);
        leg.splice(100, 0, 0, plan);
        assert_eq!(leg.place(100, 0), Some((7, 8_730)));
        assert_eq!(leg.place(107, 9_000), Some((14, 9_000)));
        assert_eq!(leg.place(108, 12_000), Some((15, 12_000)));
        // Asked for again: as the first time.
        assert_eq!(leg.place(102, 3_000), Some((9, 8_820)));
    }

    #[test]
    fn an_unknown_picture_lies_between_its_neighbours() {
        let plan = Plan::squeeze([(1, 0), (5, 9_000)].into_iter(), 90).unwrap();
        let middle = plan.timestamp(3_000);
        assert!(plan.timestamp(0) < middle && middle < plan.timestamp(9_000));
    }

    #[test]
    fn only_a_fresh_group_that_is_still_held_is_replayed() {
        let mut group = Group::default();
        assert_eq!(group.replay_from(0, 2_000, 0), None);
        group.keyframe(50, 5, 1_000);
        group.keyframe(40, 4, 1_001);
        assert_eq!(group.replay_from(3_000, 2_000, 50), Some(50));
        assert_eq!(group.replay_from(3_001, 2_000, 50), None);
        assert_eq!(group.replay_from(1_000, 2_000, 51), None);
    }

    #[test]
    fn a_picture_that_says_it_twice_starts_with_its_first_packet() {
        // In order, and with the first packet late; live, and in a parent's burst.
        for order in [[50, 52], [52, 50]] {
            let (mut live, mut relayed) = (Group::default(), Group::default());
            live.keyframe(40, 4, 900);
            relayed.ask();
            relayed.comes(Some((53, 900)));
            for sequence in order {
                live.keyframe(sequence, 5, 1_000);
                relayed.keyframe(sequence, 5, 1_000);
            }
            relayed.packet(53);
            assert_eq!((live.start(), relayed.start()), (Some(50), Some(50)), "{order:?}");
        }
    }

    #[test]
    fn a_parents_group_counts_once_it_is_whole_and_is_as_old_as_at_the_parent() {
        let mut group = Group::default();
        group.ask();
        group.comes(Some((12, 700)));
        group.keyframe(10, 1, 1_000);
        for number in [10, 11] {
            group.packet(number);
            assert_eq!((group.start(), group.is_coming()), (None, true), "at {number}");
            assert_eq!(group.replay_from(1_000, 2_000, 10), Some(10), "a newcomer waits for it");
        }
        group.packet(12);
        assert_eq!(
            (group.start(), group.since(), group.is_coming()),
            (Some(10), Some(700), false)
        );
    }

    #[test]
    fn a_burst_whose_end_is_lost_ends_with_what_comes_after_it() {
        let mut group = Group::default();
        group.ask();
        group.comes(Some((12, 700)));
        group.keyframe(10, 1, 1_000);
        group.keyframe(13, 2, 1_010);
        group.packet(13);
        assert_eq!((group.start(), group.since()), (Some(13), Some(1_010)));
    }

    #[test]
    fn a_lost_word_of_the_parent_holds_nothing_up() {
        let mut group = Group::default();
        group.ask();
        group.keyframe(10, 1, 1_000);
        group.packet(10);
        assert_eq!((group.start(), group.is_coming()), (Some(10), false));
        // It comes after all, or a parent has no group.
        group.comes(Some((12, 700)));
        assert!(!group.is_coming());
        group.ask();
        group.comes(None);
        assert!(!group.is_coming());
    }

    #[test]
    fn a_group_without_end_is_not_replayed() {
        let long = (0..=PICTURES_MAX as u64).map(|n| (n, n as u32 * 3_000));
        assert!(Plan::squeeze(long, 90).is_none());
        assert!(Plan::squeeze(core::iter::empty(), 90).is_none());
    }
}
