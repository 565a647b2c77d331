//! Measures the link of a subscriber without TWCC, from the loss and round-trip time of its RTCP receiver reports.

use super::bandwidth::{LinkSignal, rate_bps};

/// A fifth, in 256ths.
const HEAVY_LOSS: u8 = 51;
/// Growth of the round trip between two reports that indicates a filling queue.
const RTT_GROWTH_US: i64 = 80_000;
/// Reports that follow another more closely cover too few packets.
const INTERVAL_MIN_US: i64 = 400_000;
/// Consecutive bad reports that are congestion. An outage or a longer path spoils only one.
const BAD_REPORTS: u32 = 2;

#[derive(Clone, Copy, Debug, Default)]
pub(super) struct ReportMonitor {
    reported_us: Option<i64>,
    sent_bytes: i64,
    rtt_us: Option<i64>,
    bad_reports: u32,
}

impl ReportMonitor {
    pub(super) fn on_sent(&mut self, bytes: i64) {
        self.sent_bytes += bytes;
    }

    pub(super) fn on_report(&mut self, fraction_lost: u8, rtt_us: Option<i64>, now_us: i64) -> Option<LinkSignal> {
        let span_us = self.reported_us.map(|before| now_us - before);
        if span_us.is_some_and(|span_us| span_us < INTERVAL_MIN_US) {
            return None;
        }
        self.reported_us = Some(now_us);
        let bytes = core::mem::take(&mut self.sent_bytes);
        let before_us = core::mem::replace(&mut self.rtt_us, rtt_us);
        let growth_us = rtt_us.zip(before_us).map_or(0, |(rtt, before)| (rtt - before).max(0));
        if fraction_lost <= HEAVY_LOSS && growth_us < RTT_GROWTH_US {
            self.bad_reports = 0;
            return Some(LinkSignal::Clear);
        }
        self.bad_reports += 1;
        let bps = rate_bps(bytes * (256 - i64::from(fraction_lost)) / 256, span_us? + growth_us);
        (self.bad_reports >= BAD_REPORTS).then_some(LinkSignal::Congested {
            bps,
            queue_us: growth_us,
        })
    }
}
