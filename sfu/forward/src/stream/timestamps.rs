//! Repairs a lone wrong RTP timestamp where a stream enters the SFU.
//!
//! Receivers, HLS and the recorder all take a frame from the future as proof that every later frame is late. The first
//! frame after a jump therefore continues its predecessor. If the jump is real, the next frame shows it.

/// A smaller error is harmless.
const TOLERANCE_MS: i64 = 100;
/// How far B-frames may have stepped before the first second has shown their usual steps.
const LEARNING_STEP_MS: i64 = 500;
const LEARNING_FRAMES: u32 = 30;

#[derive(Clone, Copy, Debug)]
struct LatestPacket {
    sequence: u64,
    /// As it was passed on.
    timestamp: u32,
    arrived_ms: u64,
}

/// Checks the timestamps of one SSRC.
#[derive(Clone, Debug)]
pub struct TimestampFilter {
    ticks_per_ms: i64,
    latest: Option<LatestPacket>,
    frames: u32,
    /// The last step forward, and the longest step back, which only B-frames make.
    step_ticks: i64,
    reorder_ticks: i64,
    /// The latest timestamp that was replaced, and its replacement, for the other packets of its frame.
    replaced: Option<(u32, u32)>,
}

impl TimestampFilter {
    /// `clock_rate` is in Hz.
    pub fn new(clock_rate: u32) -> TimestampFilter {
        TimestampFilter {
            ticks_per_ms: i64::from(clock_rate / 1_000),
            latest: None,
            frames: 0,
            step_ticks: 0,
            reorder_ticks: 0,
            replaced: None,
        }
    }

    /// Returns the timestamp to use for a packet with a payload.
    pub fn repair(&mut self, sequence: u64, timestamp: u32, now_ms: u64) -> u32 {
        let replacement = self.replaced.filter(|(wrong, _)| *wrong == timestamp);
        // A correct frame can later have the wrong one's timestamp.
        let is_current = |latest: LatestPacket, right: u32| sequence <= latest.sequence || latest.timestamp == right;
        let replacement = replacement.filter(|(_, right)| self.latest.is_some_and(|latest| is_current(latest, *right)));
        let mut timestamp = replacement.map_or(timestamp, |(_, right)| right);
        match self.latest {
            Some(latest) if sequence <= latest.sequence => return timestamp,
            Some(latest) if timestamp != latest.timestamp => {
                timestamp = self.check(latest, sequence, timestamp, now_ms);
            }
            _ => {}
        }
        self.latest = Some(LatestPacket {
            sequence,
            timestamp,
            arrived_ms: now_ms,
        });
        timestamp
    }

    fn check(&mut self, latest: LatestPacket, sequence: u64, timestamp: u32, now_ms: u64) -> u32 {
        self.frames = self.frames.saturating_add(1);
        let step = i64::from(timestamp.wrapping_sub(latest.timestamp).cast_signed());
        let slack = match self.frames {
            ..LEARNING_FRAMES => LEARNING_STEP_MS * self.ticks_per_ms,
            _ => 2 * self.reorder_ticks + TOLERANCE_MS * self.ticks_per_ms,
        };
        let idle = now_ms.saturating_sub(latest.arrived_ms) as i64 * self.ticks_per_ms;
        let usual = self.step_ticks * (sequence - latest.sequence) as i64;
        if (-slack..=usual.max(idle) + slack).contains(&step) {
            self.reorder_ticks = self.reorder_ticks.max(-step).min(LEARNING_STEP_MS * self.ticks_per_ms);
            self.replaced = self.replaced.filter(|(wrong, _)| *wrong != timestamp);
            if step > 0 && sequence == latest.sequence + 1 {
                self.step_ticks = step.min(TOLERANCE_MS * self.ticks_per_ms);
            }
            return timestamp;
        }
        if self.replaced.is_some_and(|(_, right)| right == latest.timestamp) {
            self.replaced = None;
            return timestamp;
        }
        let right = latest.timestamp.wrapping_add(self.step_ticks.max(1) as u32);
        self.replaced = Some((timestamp, right));
        right
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;
    use proptest::prelude::*;

    const FRAME_TICKS: u32 = 3_600;

    /// Sends three packets for each frame, 40 ms apart, and returns the frames' timestamps.
    fn filtered(timestamps: &[u32]) -> Vec<u32> {
        let mut filter = TimestampFilter::new(90_000);
        let send = |(timestamp, frame): (&u32, u64)| {
            let repaired = [0, 2, 1].map(|packet| filter.repair(3 * frame + packet, *timestamp, 40 * frame));
            assert_eq!(repaired, [repaired[0]; 3]);
            repaired[0]
        };
        timestamps.iter().zip(0..).map(send).collect()
    }

    fn steady(first: u32) -> Vec<u32> {
        (0..200).map(|frame| first.wrapping_add(frame * FRAME_TICKS)).collect()
    }

    proptest! {
        #[test]
        fn one_wrong_timestamp_is_off_by_little_and_moves_no_other(
            first: u32,
            frame in 30..199_usize,
            error in prop_oneof![-400_000..400_000_i32, any::<i32>(), (-100..100).prop_map(|frames| frames * 3_600)],
        ) {
            let correct = steady(first);
            let mut sent = correct.clone();
            sent[frame] = sent[frame].wrapping_add_signed(error);
            let mut repaired = filtered(&sent);
            let remaining = repaired[frame].wrapping_sub(correct[frame]).cast_signed();
            prop_assert!(remaining.abs() <= 140 * 90, "{remaining}");
            repaired[frame] = correct[frame];
            prop_assert_eq!(repaired, correct);
        }
    }

    #[test]
    fn a_lasting_jump_and_b_frames_pass() {
        let restarted = [steady(1 << 30), steady(0)].concat();
        assert_eq!(filtered(&restarted)[201..], restarted[201..]);
        let pattern = |gop: u32| [8, 4, 2, 1, 3, 6, 5, 7].map(|frame| (8 * gop + frame) * FRAME_TICKS);
        let reordered: Vec<u32> = (0..30).flat_map(pattern).collect();
        assert_eq!(filtered(&reordered), reordered);
    }
}
