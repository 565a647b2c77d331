//! Rewrites sequence numbers and timestamps so that a subscriber sees one continuous RTP stream across source switches.
//!
//! Within one source, outgoing values are the source's plus a constant offset. A gap in the source is thus the same gap
//! for the subscriber, and a NACK maps directly back to the packet cache. When another publisher takes over, `splice`
//! picks new offsets: the sequence number advances by one and the timestamp by a given step.
//!
//! ```text
//!   source     100 101 102 103 | 7000 7001     a new publisher after 103
//!   outgoing   500 501 502 503 |  504  505     a NACK for 503 now fails, because the old source's cache is gone
//! ```
//!
//! Simulcast layers of one publisher share a capture timeline ([`crate::capture`]), and `switch` takes the timestamp
//! offset from it to keep audio and video in sync. The new layer's first frame may be no newer than the last one sent.
//! Timestamps must not go backwards, so they then advance at half speed until they are back on the timeline.

use crate::sequence::nearest;
use crate::stream::gop::ReplayPlan;
use alloc::collections::VecDeque;
use core::ops::Range;

/// Outgoing sequence numbers start in the second cycle, so that earlier packets do not underflow.
const CYCLE: u64 = 1 << 16;

/// Sequence number and timestamp rewriter for one subscriber and track.
#[derive(Clone, Debug, Default)]
pub struct RtpMunger {
    /// Outgoing minus source sequence number, wrapping.
    sequence_offset: u64,
    /// Outgoing minus source timestamp, wrapping.
    timestamp_offset: u32,
    /// First outgoing sequence number of the current source.
    source_start: u64,
    /// Highest outgoing sequence number, and its timestamp.
    newest: Option<(u64, u32)>,
    /// Timestamp compression of the GOP replayed at the start of this source.
    plan: Option<ReplayPlan>,
    /// After a switch to a layer that lags: its first unadjusted timestamp and the lag in ticks.
    lag: Option<(u32, u32)>,
    /// Recent runs of source packets that took no outgoing number, oldest first. Allocates on the first.
    dropped: VecDeque<Range<u64>>,
    /// Whether the subscriber has missed the source's latest packets, so that timestamps may jump ahead.
    is_interrupted: bool,
}

/// Packets before this many runs of dropped ones can no longer be retransmitted.
const DROPPED_RUNS_MAX: usize = 32;
/// Minimum timestamp step across a layer switch: 1 ms at 90 kHz.
const SWITCH_STEP_MIN: u32 = 90;
/// Layers further apart than this (1 s) do not share a timeline.
const LAYER_SKEW_MAX: u32 = 90_000;

impl RtpMunger {
    /// Creates a rewriter whose first outgoing sequence number is `first`.
    pub fn starting_at(first: u16) -> RtpMunger {
        RtpMunger {
            source_start: CYCLE + u64::from(first),
            ..RtpMunger::default()
        }
    }

    /// Starts a new source whose first packet has `sequence` and `timestamp`. The outgoing timestamp advances by `step`
    /// ticks across the switch. `plan` describes the replayed GOP, if any.
    pub fn splice(&mut self, sequence: u64, timestamp: u32, step: u32, plan: Option<ReplayPlan>) {
        let first = plan.as_ref().map_or(timestamp, |p| p.timestamp(timestamp));
        if let Some((newest, last)) = self.newest {
            self.source_start = newest + 1;
            self.timestamp_offset = last.wrapping_add(step).wrapping_sub(first);
        }
        self.sequence_offset = self.source_start.wrapping_sub(sequence);
        (self.plan, self.lag) = (plan, None);
        self.dropped.clear();
        self.is_interrupted = false;
    }

    /// Switches to another simulcast layer of the same publisher, whose first packet has `sequence` and `timestamp`.
    /// `timestamp_offset` maps that layer's timestamps to outgoing ones.
    ///
    /// Returns false and changes nothing if no packet was sent yet, or if the result is implausibly far from the last
    /// outgoing timestamp.
    pub fn switch(&mut self, sequence: u64, timestamp: u32, timestamp_offset: u32, plan: Option<ReplayPlan>) -> bool {
        let Some((newest, last)) = self.newest else {
            return false;
        };
        let first = plan
            .as_ref()
            .map_or(timestamp, |p| p.timestamp(timestamp))
            .wrapping_add(timestamp_offset);
        let lag = last.wrapping_add(SWITCH_STEP_MIN).wrapping_sub(first) as i32;
        if lag.unsigned_abs() > LAYER_SKEW_MAX && !(self.is_interrupted && lag < 0) {
            return false;
        }
        self.dropped.clear();
        self.is_interrupted = false;
        (self.source_start, self.sequence_offset) = (newest + 1, (newest + 1).wrapping_sub(sequence));
        (self.timestamp_offset, self.plan) = (timestamp_offset, plan);
        self.lag = (lag > 0).then_some((first, lag.unsigned_abs()));
        true
    }

    /// Stops following the source. The next `switch` may be any time ahead. Until then, `timestamp_offset` applies.
    pub fn interrupt(&mut self, timestamp_offset: u32) {
        self.timestamp_offset = timestamp_offset;
        self.is_interrupted = true;
    }

    /// Leaves out a source packet without a gap in the outgoing numbers. It must be newer than all packets so far.
    pub fn drop_packet(&mut self, sequence: u64) {
        if let Some(run) = self.dropped.back_mut().filter(|run| run.end == sequence) {
            run.end += 1;
        } else {
            if self.dropped.len() == DROPPED_RUNS_MAX
                && let Some(oldest) = self.dropped.pop_front()
            {
                self.source_start = self.outgoing_number(oldest.end).unwrap_or(self.source_start);
            }
            self.dropped.reserve(DROPPED_RUNS_MAX - self.dropped.len());
            self.dropped.push_back(sequence..sequence + 1);
        }
        self.sequence_offset = self.sequence_offset.wrapping_sub(1);
    }

    /// `None` for a dropped packet.
    fn outgoing_number(&self, sequence: u64) -> Option<u64> {
        let mut later_runs = self.dropped.iter().rev().take_while(|run| sequence < run.end);
        later_runs.try_fold(sequence.wrapping_add(self.sequence_offset), |number, run| {
            (sequence < run.start).then(|| number.wrapping_add(run.end - run.start))
        })
    }

    /// Absorbs the lag after a switch: timestamps start `lag` ticks ahead and advance at half speed for `2 * lag`
    /// ticks.
    fn absorb_lag(&mut self, outgoing: u32) -> u32 {
        let Some((first, lag)) = self.lag else { return outgoing };
        let elapsed = outgoing.wrapping_sub(first);
        if (LAYER_SKEW_MAX * 8..u32::MAX / 2).contains(&elapsed) {
            // Long since caught up. Clear the state before the timestamps wrap.
            self.lag = None;
        }
        if elapsed < lag * 2 {
            first.wrapping_add(lag).wrapping_add(elapsed / 2)
        } else {
            outgoing
        }
    }

    /// Returns a source packet's outgoing sequence number and timestamp, or `None` if it precedes the last switch. The
    /// number is the SRTP packet index: it includes the rollover count, which is 0 for the first packet.
    pub fn rewrite(&mut self, sequence: u64, timestamp: u32) -> Option<(u64, u32)> {
        let number = self.outgoing_number(sequence)?;
        if number < self.source_start || number > self.source_start.wrapping_add(u64::MAX >> 1) {
            return None;
        }
        let planned = match &self.plan {
            Some(plan) if plan.covers(sequence) => plan.timestamp(timestamp),
            _ => timestamp,
        };
        let outgoing = self.absorb_lag(planned.wrapping_add(self.timestamp_offset));
        if self.newest.is_none_or(|(newest, _)| number > newest) {
            self.newest = Some((number, outgoing));
        }
        Some((number - CYCLE, outgoing))
    }

    /// Notes that the newest outgoing packet also carried the source's packets up to `sequence`, which has `timestamp`.
    /// The next one continues the outgoing numbers without a gap. Earlier ones can no longer be rewritten, because they
    /// would reuse an SRTP index.
    pub fn skip_merged(&mut self, sequence: u64, timestamp: u32) {
        let Some((newest, _)) = self.newest else { return };
        self.newest = Some((newest, self.timestamp(timestamp)));
        (self.source_start, self.sequence_offset) = (newest + 1, newest.wrapping_sub(sequence));
    }

    /// Maps a NACKed sequence number back to the source's. `None` if it is outside the range sent from the current
    /// source.
    pub fn source_sequence(&self, number: u16) -> Option<u64> {
        let (newest, _) = self.newest?;
        let number = nearest(newest, number);
        let mut sequence = number.wrapping_sub(self.sequence_offset);
        for run in self.dropped.iter().rev() {
            if sequence < run.end {
                sequence = sequence.wrapping_sub(run.end - run.start);
            }
        }
        (number >= self.source_start && number <= newest).then_some(sequence)
    }

    /// Outgoing minus source timestamp.
    pub fn timestamp_offset(&self) -> u32 {
        self.timestamp_offset
    }

    /// Converts a live source timestamp to an outgoing one, for sender reports.
    pub fn timestamp(&self, timestamp: u32) -> u32 {
        timestamp.wrapping_add(self.timestamp_offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::prelude::*;
    use std::vec::Vec;

    #[test]
    fn dropped_packets_leave_no_gap_and_nacks_still_map_back() {
        let mut munger = RtpMunger::starting_at(0);
        munger.splice(100, 0, 0, None);
        let mut kept = alloc::vec::Vec::new();
        for sequence in 100..600 {
            if sequence % 5 < 2 {
                assert_eq!(munger.rewrite(sequence, 0), Some((kept.len() as u64, 0)));
                kept.push(sequence);
            } else {
                munger.drop_packet(sequence);
            }
        }
        let remembered = kept.len() - 2 * DROPPED_RUNS_MAX;
        for sequence in 100..600 {
            let number = kept
                .binary_search(&sequence)
                .ok()
                .filter(|number| *number >= remembered);
            assert_eq!(munger.rewrite(sequence, 0), number.map(|number| (number as u64, 0)));
        }
        for (number, sequence) in kept.into_iter().enumerate() {
            assert_eq!(
                munger.source_sequence(number as u16),
                (number >= remembered).then_some(sequence)
            );
        }
    }

    #[test]
    fn timestamps_stay_on_the_timeline_across_a_pause() {
        let mut munger = RtpMunger::starting_at(0);
        munger.splice(100, 0, 0, None);
        munger.rewrite(100, 0);
        assert!(!munger.switch(900, 900_000, 0, None));
        munger.interrupt(0);
        assert!(munger.switch(900, 900_000, 0, None));
        assert_eq!(munger.rewrite(900, 900_000), Some((1, 900_000)));
    }

    #[test]
    fn merged_packets_leave_no_gap_and_are_never_rewritten_again() {
        let mut munger = RtpMunger::starting_at(500);
        munger.splice(100, 0, 960, None);
        assert_eq!(munger.rewrite(100, 0), Some((500, 0)));
        assert_eq!(munger.rewrite(101, 960), Some((501, 960)));
        munger.skip_merged(103, 2_880);
        assert_eq!(munger.rewrite(104, 3_840), Some((502, 3_840)));
        assert!((100..=103).all(|sequence| munger.rewrite(sequence, 0).is_none()));
        assert_eq!([501, 502].map(|n| munger.source_sequence(n)), [None, Some(104)]);
    }

    #[test]
    fn a_new_source_continues_the_outgoing_stream() {
        let mut munger = RtpMunger::starting_at(500);
        munger.splice(100, 9_000, 0, None);
        assert_eq!(
            [100, 101, 103].map(|n| munger.rewrite(n, 9_000).unwrap().0),
            [500, 501, 503]
        );
        munger.splice(7_000, 50, 3_000, None);
        assert_eq!(munger.rewrite(7_000, 50), Some((504, 12_000)));
        assert_eq!(munger.rewrite(7_001, 3_050), Some((505, 15_000)));
        assert_eq!(munger.rewrite(6_999, 50), None);
    }

    /// Sends frames 3,000 ticks apart up to timestamp 9,000, then switches to a layer whose timestamps are 50,000
    /// higher and whose first frame maps to `first`. Checks the next five outgoing timestamps.
    #[track_caller]
    fn check_switch(first: u32, expect: [u32; 5]) {
        let mut munger = RtpMunger::starting_at(0);
        munger.splice(100, 0, 0, None);
        for n in 0..4 {
            munger.rewrite(100 + n, n as u32 * 3_000);
        }
        assert!(munger.switch(70, first.wrapping_add(50_000), 0u32.wrapping_sub(50_000), None));
        let outgoing = [0, 1, 2, 3, 4].map(|n| {
            let time = first.wrapping_add(50_000 + n * 3_000);
            munger.rewrite(70 + u64::from(n), time).unwrap()
        });
        assert_eq!(
            outgoing.map(|(number, _)| number),
            [4, 5, 6, 7, 8],
            "sequence numbers continue"
        );
        assert_eq!(outgoing.map(|(_, time)| time), expect, "from {first}");
    }

    #[test]
    fn a_layer_switch_keeps_the_publishers_timeline() {
        check_switch(12_000, [12_000, 15_000, 18_000, 21_000, 24_000]);
        // The new layer starts with the frame just sent, or the one before. Timestamps slow down and soon catch up.
        check_switch(9_000, [9_090, 12_000, 15_000, 18_000, 21_000]);
        check_switch(6_000, [9_090, 10_590, 12_090, 15_000, 18_000]);
    }

    #[test]
    fn rejects_a_switch_between_unrelated_timelines() {
        let mut munger = RtpMunger::starting_at(0);
        assert!(!munger.switch(7, 0, 0, None), "nothing was sent yet");
        munger.splice(100, 0, 0, None);
        munger.rewrite(100, 0);
        for time in [200_000, 0u32.wrapping_sub(200_000)] {
            assert!(!munger.switch(7, time, 0, None));
        }
        assert_eq!(munger.rewrite(101, 3_000), Some((1, 3_000)), "the state is unchanged");
    }

    #[test]
    fn a_nack_maps_back_to_the_current_source_only() {
        let mut munger = RtpMunger::starting_at(65_535);
        munger.splice(100, 0, 0, None);
        for n in 100..110 {
            munger.rewrite(n, 0);
        }
        assert_eq!(
            (
                munger.source_sequence(65_535),
                munger.source_sequence(0),
                munger.source_sequence(8)
            ),
            (Some(100), Some(101), Some(109))
        );
        assert_eq!(
            (munger.source_sequence(9), munger.source_sequence(65_534)),
            (None, None)
        );
        munger.splice(5, 0, 0, None);
        munger.rewrite(5, 0);
        assert_eq!((munger.source_sequence(9), munger.source_sequence(8)), (Some(5), None));
    }

    #[test]
    fn the_packet_index_counts_rollovers_from_the_first_packet() {
        let mut munger = RtpMunger::starting_at(65_534);
        munger.splice(100, 0, 0, None);
        let indexes = [100, 101, 102, 101, 100 + (1 << 16)].map(|n| munger.rewrite(n, 0).unwrap().0);
        assert_eq!(indexes, [65_534, 65_535, 65_536, 65_535, 131_070]);
    }

    #[test]
    fn a_retransmission_keeps_its_sequence_number() {
        let mut munger = RtpMunger::starting_at(1);
        munger.splice(10, 70, 0, None);
        let first = munger.rewrite(10, 70);
        munger.rewrite(11, 80);
        assert_eq!(munger.rewrite(10, 70), first);
    }

    proptest! {
        /// For any sources, outgoing sequence numbers are consecutive and map back to the source's.
        #[test]
        fn sequence_numbers_are_consecutive(start: u16, sources in proptest::collection::vec(
            (1u64 << 16..1 << 40, any::<u32>(), 1usize..300), 1..6))
        {
            let mut munger = RtpMunger::starting_at(start);
            let mut expect = start;
            for (first, time, count) in sources {
                munger.splice(first, time, 3_000, None);
                for n in 0..count as u64 {
                    let (number, _) = munger.rewrite(first + n, time.wrapping_add(n as u32 * 3_000)).unwrap();
                    prop_assert_eq!(number as u16, expect);
                    prop_assert_eq!(munger.source_sequence(number as u16), Some(first + n));
                    expect = expect.wrapping_add(1);
                }
            }
        }

        /// However early or late the new layer starts, timestamps strictly increase and return to the timeline.
        #[test]
        fn timestamps_increase_across_a_layer_switch(last: u32, first in 0u32..80_000, offset: u32) {
            let mut munger = RtpMunger::starting_at(9);
            munger.splice(1, last, 0, None);
            munger.rewrite(1, last);
            let start = last.wrapping_sub(40_000).wrapping_add(first);
            prop_assert!(munger.switch(500, start.wrapping_sub(offset), offset, None));
            let mut before = last;
            for n in 0..100u32 {
                let time = start.wrapping_add(n * 1_500);
                let (_, outgoing) = munger.rewrite(500 + u64::from(n), time.wrapping_sub(offset)).unwrap();
                prop_assert!((outgoing.wrapping_sub(before) as i32) > 0);
                before = outgoing;
                if n == 99 {
                    prop_assert_eq!(outgoing, time);
                }
            }
        }

        /// Timestamps keep the source's pace, including across a splice.
        #[test]
        fn timestamps_keep_their_pace_across_a_splice(times in proptest::collection::vec(any::<u32>(), 1..6)) {
            let mut munger = RtpMunger::starting_at(0);
            let mut outgoing = Vec::new();
            for time in times {
                munger.splice(1 << 20, time, 3_000, None);
                for n in 0..3u32 {
                    outgoing.push(munger.rewrite((1 << 20) + u64::from(n), time.wrapping_add(n * 3_000)).unwrap().1);
                }
            }
            for pair in outgoing.windows(2) {
                prop_assert_eq!(pair[1].wrapping_sub(pair[0]), 3_000);
            }
        }
    }
}
