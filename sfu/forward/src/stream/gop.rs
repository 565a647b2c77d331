//! GOP cache: replays the latest group of pictures from the packet cache, so that a new subscriber need not wait for a
//! keyframe.
//!
//! A player anchors its playout clock to the arrival of the first frame. If a second of frames arrived in a burst with
//! their original timestamps, it would stay a second behind. The replayed timestamps are therefore compressed to one
//! step apart, ending at the newest frame's original timestamp. Live packets continue from there unchanged.
//!
//! ```text
//!   original      0  3000  6000  9000 | 12000 (live)
//!   compressed 8730  8820  8910  9000 | 12000           step: 90 ticks (1 ms)
//! ```

use alloc::vec::Vec;

/// A GOP with more frames than this is not replayed.
pub const FRAMES_MAX: usize = 300;

/// Tracks where the latest GOP of a track starts.
///
/// A relay receives its first GOP in one burst from its parent's cache. No subscriber starts until that burst is
/// complete, because the remaining frames would keep their original timestamps and leave it behind live.
#[derive(Clone, Debug, Default)]
pub struct GopTracker {
    start: Option<KeyframeStart>,
    burst: Option<ParentBurst>,
}

/// A keyframe's first packet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct KeyframeStart {
    sequence: u64,
    timestamp: u32,
    /// Arrival time (ms).
    since: u64,
}

#[derive(Clone, Copy, Debug)]
enum ParentBurst {
    /// The GOP was requested from the parent.
    Requested,
    /// The burst is arriving. Holds its last sequence number, when the parent received its keyframe, and that keyframe
    /// once it arrives here.
    Arriving {
        newest: u64,
        since: u64,
        keyframe: Option<KeyframeStart>,
    },
}

impl GopTracker {
    /// Records a packet that starts a keyframe, received at `now` (ms). If several packets of one frame qualify (H.264
    /// parameter sets and the IDR slice), the lowest sequence number counts.
    pub fn keyframe(&mut self, sequence: u64, timestamp: u32, now: u64) {
        let start = KeyframeStart {
            sequence,
            timestamp,
            since: now,
        };
        match &mut self.burst {
            Some(ParentBurst::Arriving { newest, keyframe, .. }) if sequence <= *newest => keep_newest(keyframe, start),
            _ => keep_newest(&mut self.start, start),
        }
    }

    /// Records that the latest GOP was requested from the parent.
    pub fn on_request(&mut self) {
        self.burst = Some(ParentBurst::Requested);
    }

    /// Applies the parent's response: the burst's last sequence number and when the parent received its first packet
    /// (ms). `None` means that it has no GOP. Ignored unless a request is outstanding.
    pub fn on_begin(&mut self, burst: Option<(u64, u64)>) {
        if let Some(ParentBurst::Requested) = self.burst {
            self.burst = burst.map(|(newest, since)| ParentBurst::Arriving {
                newest,
                since,
                keyframe: None,
            });
        }
    }

    /// Records any packet. For the start of a keyframe, call [`Self::keyframe`] first.
    pub fn packet(&mut self, sequence: u64) {
        match self.burst {
            Some(ParentBurst::Arriving { newest, .. }) if sequence < newest => {}
            Some(ParentBurst::Arriving { since, keyframe, .. }) => {
                self.burst = None;
                if let Some(keyframe) = keyframe {
                    keep_newest(&mut self.start, KeyframeStart { since, ..keyframe });
                }
            }
            // The parent's response was lost.
            Some(ParentBurst::Requested) => self.burst = None,
            None => {}
        }
    }

    /// Whether a GOP is requested or still arriving.
    pub fn is_pending(&self) -> bool {
        self.burst.is_some()
    }

    /// Arrival time of the latest keyframe (ms).
    pub fn since(&self) -> Option<u64> {
        self.start.map(|start| start.since)
    }

    /// Sequence number of the latest keyframe's first packet.
    pub fn start(&self) -> Option<u64> {
        self.start.map(|start| start.sequence)
    }

    /// The sequence number at which a new subscriber starts: the latest keyframe, if it is at most `age_max` ms old and
    /// not before `oldest`, the start of the cache. While a GOP is arriving, returns `oldest`.
    pub fn replay_from(&self, now: u64, age_max: u64, oldest: u64) -> Option<u64> {
        if self.is_pending() {
            return Some(oldest);
        }
        let start = self.start?;
        (now.saturating_sub(start.since) <= age_max && start.sequence >= oldest).then_some(start.sequence)
    }
}

/// Keeps the first packet of the newest keyframe.
fn keep_newest(kept: &mut Option<KeyframeStart>, start: KeyframeStart) {
    let is_better = |old: &KeyframeStart| match start.timestamp == old.timestamp {
        true => start.sequence < old.sequence,
        false => start.sequence > old.sequence,
    };
    if kept.as_ref().is_none_or(is_better) {
        *kept = Some(start);
    }
}

/// The timestamp compression of one GOP replay.
#[derive(Clone, Debug)]
pub struct ReplayPlan {
    last_sequence: u64,
    step: u32,
    /// Original and compressed timestamp of each frame, oldest first.
    frames: Vec<(u32, u32)>,
}

impl ReplayPlan {
    /// Plans the replay of `packets`, given in order as (sequence number, timestamp). `None` if there is no packet or
    /// too many frames.
    pub fn compress(packets: impl Iterator<Item = (u64, u32)>, step: u32) -> Option<ReplayPlan> {
        let mut plan = ReplayPlan {
            last_sequence: 0,
            step,
            frames: Vec::new(),
        };
        for (sequence, timestamp) in packets {
            plan.last_sequence = sequence;
            if plan.frames.last().is_none_or(|(last, _)| *last != timestamp) {
                plan.frames.push((timestamp, timestamp));
            }
            if plan.frames.len() > FRAMES_MAX {
                return None;
            }
        }
        let (last, _) = *plan.frames.last()?;
        let count = plan.frames.len() as u32;
        for (index, (timestamp, compressed)) in plan.frames.iter_mut().enumerate() {
            let packed = last.wrapping_sub((count - 1 - index as u32) * step);
            // Frames that are already closer than one step keep their timestamps.
            *compressed = if (packed.wrapping_sub(*timestamp) as i32) > 0 {
                packed
            } else {
                *timestamp
            };
        }
        Some(plan)
    }

    /// Whether the packet belongs to the replayed GOP.
    pub fn covers(&self, sequence: u64) -> bool {
        sequence <= self.last_sequence
    }

    /// Returns the compressed timestamp. A frame that is not in the plan, because all its packets arrived late, is
    /// interpolated between its neighbours. Receivers would merge two frames that had the same timestamp.
    pub fn timestamp(&self, timestamp: u32) -> u32 {
        let is_reached = |pair: &(u32, u32)| (timestamp.wrapping_sub(pair.0) as i32) >= 0;
        let Some(index) = self.frames.iter().rposition(is_reached) else {
            let first = self.frames.first();
            return first.map_or(timestamp, |(_, compressed)| compressed.wrapping_sub(1));
        };
        let (known, compressed) = self.frames[index];
        let elapsed = timestamp.wrapping_sub(known);
        let offset = match self.frames.get(index + 1) {
            Some((next, next_compressed)) => {
                let compressed_gap = next_compressed.wrapping_sub(compressed).min(self.step);
                (u64::from(elapsed) * u64::from(compressed_gap) / u64::from(next.wrapping_sub(known))) as u32
            }
            None => elapsed.min(self.step / 2),
        };
        compressed.wrapping_add(offset)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::subscriber::rtp_munger::RtpMunger;

    fn gop(first: u32) -> impl Iterator<Item = (u64, u32)> {
        (0..8u64).map(move |n| (100 + n, first.wrapping_add(n as u32 / 2 * 3_000)))
    }

    #[test]
    fn a_replay_ends_at_the_original_timestamp() {
        for first in [0u32, u32::MAX - 4_000] {
            let plan = ReplayPlan::compress(gop(first), 90).unwrap();
            let got: Vec<u32> = (0..4u32)
                .map(|n| plan.timestamp(first.wrapping_add(n * 3_000)).wrapping_sub(first))
                .collect();
            assert_eq!(got, [8_730, 8_820, 8_910, 9_000]);
            assert!(plan.covers(107) && !plan.covers(108));
        }
    }

    #[test]
    fn live_packets_follow_the_replay_unchanged() {
        let mut munger = RtpMunger::starting_at(7);
        let plan = ReplayPlan::compress(gop(0), 90);
        munger.splice(100, 0, 0, plan);
        assert_eq!(munger.rewrite(100, 0), Some((7, 8_730)));
        assert_eq!(munger.rewrite(107, 9_000), Some((14, 9_000)));
        assert_eq!(munger.rewrite(108, 12_000), Some((15, 12_000)));
        // A retransmission gets the same values as the original.
        assert_eq!(munger.rewrite(102, 3_000), Some((9, 8_820)));
    }

    #[test]
    fn unplanned_frames_get_distinct_timestamps_between_their_neighbours() {
        for first in [0u32, u32::MAX - 4_000] {
            let frame = |n: u32| first.wrapping_add(n * 3_000);
            let plan = ReplayPlan::compress([(1, frame(0)), (65, frame(64))].into_iter(), 90).unwrap();
            let replayed: Vec<u32> = (0..=64).map(|n| plan.timestamp(frame(n)).wrapping_sub(first)).collect();
            assert!(replayed.is_sorted_by(|a, b| a < b), "{replayed:?}");
        }
    }

    #[test]
    fn replays_only_a_recent_gop_that_is_still_cached() {
        let mut gop = GopTracker::default();
        assert_eq!(gop.replay_from(0, 2_000, 0), None);
        gop.keyframe(50, 5, 1_000);
        gop.keyframe(40, 4, 1_001);
        assert_eq!(gop.replay_from(3_000, 2_000, 50), Some(50));
        assert_eq!(gop.replay_from(3_001, 2_000, 50), None);
        assert_eq!(gop.replay_from(1_000, 2_000, 51), None);
    }

    #[test]
    fn a_keyframe_flagged_twice_starts_at_its_first_packet() {
        // In order and reordered, both live and within a parent's burst.
        for order in [[50, 52], [52, 50]] {
            let (mut live, mut relayed) = (GopTracker::default(), GopTracker::default());
            live.keyframe(40, 4, 900);
            relayed.on_request();
            relayed.on_begin(Some((53, 900)));
            for sequence in order {
                live.keyframe(sequence, 5, 1_000);
                relayed.keyframe(sequence, 5, 1_000);
            }
            relayed.packet(53);
            assert_eq!((live.start(), relayed.start()), (Some(50), Some(50)), "{order:?}");
        }
    }

    #[test]
    fn a_relayed_gop_is_usable_once_complete_and_keeps_its_age() {
        let mut gop = GopTracker::default();
        gop.on_request();
        gop.on_begin(Some((12, 700)));
        gop.keyframe(10, 1, 1_000);
        for number in [10, 11] {
            gop.packet(number);
            assert_eq!((gop.start(), gop.is_pending()), (None, true), "at {number}");
            assert_eq!(
                gop.replay_from(1_000, 2_000, 10),
                Some(10),
                "a new subscriber waits for the burst"
            );
        }
        gop.packet(12);
        assert_eq!(
            (gop.start(), gop.since(), gop.is_pending()),
            (Some(10), Some(700), false)
        );
    }

    #[test]
    fn a_later_packet_ends_a_burst_whose_tail_was_lost() {
        let mut gop = GopTracker::default();
        gop.on_request();
        gop.on_begin(Some((12, 700)));
        gop.keyframe(10, 1, 1_000);
        gop.keyframe(13, 2, 1_010);
        gop.packet(13);
        assert_eq!((gop.start(), gop.since()), (Some(13), Some(1_010)));
    }

    #[test]
    fn a_lost_parent_response_does_not_block_the_track() {
        let mut gop = GopTracker::default();
        gop.on_request();
        gop.keyframe(10, 1, 1_000);
        gop.packet(10);
        assert_eq!((gop.start(), gop.is_pending()), (Some(10), false));
        // A late response is ignored, and a parent without a GOP ends the wait.
        gop.on_begin(Some((12, 700)));
        assert!(!gop.is_pending());
        gop.on_request();
        gop.on_begin(None);
        assert!(!gop.is_pending());
    }

    #[test]
    fn an_oversized_or_empty_gop_is_not_replayed() {
        let long = (0..=FRAMES_MAX as u64).map(|n| (n, n as u32 * 3_000));
        assert!(ReplayPlan::compress(long, 90).is_none());
        assert!(ReplayPlan::compress(core::iter::empty(), 90).is_none());
    }
}
