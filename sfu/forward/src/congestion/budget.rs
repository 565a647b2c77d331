//! The token bucket that every packet to one subscriber draws on.
//!
//! Priority is the right to overdraw: audio always may, retransmissions may a little, and video and padding may not.

/// The most debt that is remembered, and the most that retransmissions may cause, as time at the current rate.
const DEBT_MAX_US: i64 = 1_000_000;
const REPAIR_DEBT_US: i64 = 25_000;
/// Retransmissions earn half of the video's bytes, and can save up this much. No feedback changes that.
const REPAIR_CREDIT_MAX_BYTES: i64 = 128 * 1_024;
/// What a GOP replay may send at once. It fits a queue of 60 kB.
pub(super) const REPLAY_BURST_BYTES: i64 = 48 * 1_024;

pub(super) fn bytes_in(bps: i64, span_us: i64) -> i64 {
    bps.saturating_mul(span_us) / 8_000_000
}

#[derive(Clone, Copy, Debug)]
pub(super) struct SendBudget {
    bps: i64,
    bytes: i64,
    repair_bytes: i64,
}

impl Default for SendBudget {
    fn default() -> SendBudget {
        SendBudget {
            bps: 0,
            bytes: REPLAY_BURST_BYTES,
            repair_bytes: REPAIR_CREDIT_MAX_BYTES,
        }
    }
}

impl SendBudget {
    pub(super) fn refill(&mut self, bps: i64, depth_bytes: i64, elapsed_us: i64) {
        self.bps = bps;
        self.bytes = (self.bytes.max(-bytes_in(bps, DEBT_MAX_US)) + bytes_in(bps, elapsed_us)).min(depth_bytes);
    }

    pub(super) fn clear(&mut self) {
        self.bytes = 0;
    }

    pub(super) fn has_room(&self) -> bool {
        self.bytes > 0
    }

    pub(super) fn allows_repair(&self, is_paced: bool) -> bool {
        self.repair_bytes > 0 && (!is_paced || self.bytes > -bytes_in(self.bps, REPAIR_DEBT_US))
    }

    pub(super) fn spend(&mut self, bytes: i64) {
        self.bytes -= bytes;
    }

    pub(super) fn earn_repair(&mut self, video_bytes: i64) {
        self.repair_bytes = (self.repair_bytes + video_bytes / 2).min(REPAIR_CREDIT_MAX_BYTES);
    }

    pub(super) fn spend_repair(&mut self, bytes: i64) {
        self.repair_bytes -= bytes;
    }
}
