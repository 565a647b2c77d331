//! Chooses the packets that get TWCC numbers on an uncongested link, where feedback on all of them would waste CPU.
//!
//! A sample is one frame. A frame that turns out to be large is sampled too, because it is the first to queue.

use super::budget::bytes_in;

/// The packets of one frame leave within this time.
const FRAME_SPAN_US: i64 = 10_000;
/// With a longer period, a queue could fill unseen, and the next sample would wait in it.
const PERIOD_US: i64 = 240_000;
/// A frame is large once it has the bytes of this much of the stream.
const LARGE_FRAME_US: i64 = 70_000;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct FrameSampler {
    frame_began_us: i64,
    frame_bytes: i64,
    sampled_frame_us: i64,
}

impl FrameSampler {
    /// Counts a packet, and returns whether it is part of a sample.
    pub(super) fn on_packet(&mut self, bytes: i64, stream_bps: i64, now_us: i64) -> bool {
        if now_us >= self.frame_began_us + FRAME_SPAN_US {
            self.frame_began_us = now_us;
            self.frame_bytes = 0;
        }
        self.frame_bytes += bytes;
        let is_due = self.frame_began_us >= self.sampled_frame_us + PERIOD_US;
        if is_due || self.frame_bytes > bytes_in(stream_bps, LARGE_FRAME_US) {
            self.sampled_frame_us = self.frame_began_us;
        }
        self.sampled_frame_us == self.frame_began_us
    }
}
