//! Maps a track's RTP timestamps by its earliest arrivals, and measures how far the track has fallen behind them.
//!
//! No frame is captured after it arrives, so this mapping bounds the capture time whatever the publisher reports.

use super::{LAG_MIN_US, MinFilter, ON_TIME_US, RtpTimeMapping, SECOND, STALE_MAPPING_US};

/// A timestamp this far before the previous one is a restart. Retransmissions and B-frames stay below it.
const REORDER_MAX_US: i64 = 5 * SECOND;
/// A track without a packet for this long has paused.
const IDLE_US: i64 = 3 * SECOND;

#[derive(Clone, Copy, Debug)]
pub(super) struct Arrivals {
    reference: RtpTimeMapping,
    /// Arrival time relative to `reference`.
    delay: MinFilter,
    /// The timestamp and arrival time of the latest packet.
    latest: RtpTimeMapping,
}

impl Arrivals {
    /// Starts at a packet that arrived `lag_us` after its capture.
    pub(super) fn new(packet: RtpTimeMapping, lag_us: i64) -> Arrivals {
        Arrivals {
            reference: packet.shifted(lag_us.saturating_neg()),
            delay: MinFilter(Some((0, packet.at))),
            latest: packet,
        }
    }

    /// Records a packet's timestamp and arrival time. Returns whether the timestamps have restarted.
    pub(super) fn push(&mut self, packet: RtpTimeMapping) -> bool {
        let step_us = self.latest.at(packet.rtp).saturating_sub(self.latest.at);
        let early_us = self.mapping().at(packet.rtp).saturating_sub(packet.at);
        if step_us < -REORDER_MAX_US || early_us > STALE_MAPPING_US || packet.rate != self.latest.rate {
            // Nothing shows that the source's queue has emptied.
            let lag_us = self.lag_us();
            *self = Arrivals::new(packet, if lag_us >= LAG_MIN_US { lag_us } else { 0 });
            return true;
        }
        let at = self.reference.at(packet.rtp);
        // Advance the reference point before the timestamp difference can wrap.
        if packet.rtp.wrapping_sub(self.reference.rtp).cast_signed().unsigned_abs() > 1 << 29 {
            self.reference = RtpTimeMapping { at, ..packet };
        }
        self.delay.update(packet.at.saturating_sub(at), packet.at);
        self.latest = packet;
        false
    }

    pub(super) fn mapping(&self) -> RtpTimeMapping {
        self.reference.shifted(self.delay.get().unwrap_or(0))
    }

    /// The age of the latest packet on arrival, according to `mapping`.
    pub(super) fn age_us(&self, mapping: RtpTimeMapping) -> i64 {
        self.latest.at.saturating_sub(mapping.at(self.latest.rtp))
    }

    pub(super) fn lag_us(&self) -> i64 {
        self.age_us(self.mapping())
    }

    /// Whether the latest packet was captured just before `now`.
    pub(super) fn is_on_time(&self, now: i64) -> bool {
        now.saturating_sub(self.mapping().at(self.latest.rtp)) < ON_TIME_US
    }

    pub(super) fn is_active(&self, now: i64) -> bool {
        now.saturating_sub(self.latest.at) < IDLE_US
    }
}
