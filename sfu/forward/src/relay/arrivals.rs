//! A child relay's half of congestion control: it reports when the numbered frames of a stream arrived, as a browser
//! does with TWCC.

use crate::congestion::twcc::TwccFeedback;

/// Most frames in one report.
pub const ARRIVALS_MAX: usize = 255;
/// A report is due after this time, or with this many frames, which a parent in slow start is waiting for.
const REPORT_INTERVAL_US: i64 = 50_000;
const REPORT_FRAMES: usize = 32;

/// The arrivals that have not been reported yet.
#[derive(Clone, Debug, Default)]
pub struct ArrivalLog {
    pending: TwccFeedback,
    reported_us: i64,
}

impl ArrivalLog {
    /// Records that the frame with this number has arrived.
    pub fn record(&mut self, number: u16, now_us: i64) {
        let TwccFeedback { first, arrivals } = &mut self.pending;
        // After an outage, or from another parent, the numbers continue elsewhere.
        if usize::from(number.wrapping_sub(*first)) >= ARRIVALS_MAX && arrivals.is_empty() {
            *first = number;
        }
        let index = usize::from(number.wrapping_sub(*first));
        if index < ARRIVALS_MAX {
            arrivals.resize(arrivals.len().max(index + 1), None);
            arrivals[index] = Some(now_us);
        }
    }

    /// Returns the report, if one is due.
    pub fn poll(&mut self, now_us: i64) -> Option<TwccFeedback> {
        let count = self.pending.arrivals.len();
        if count == 0 || (count < REPORT_FRAMES && now_us < self.reported_us + REPORT_INTERVAL_US) {
            return None;
        }
        self.reported_us = now_us;
        let report = core::mem::take(&mut self.pending);
        self.pending.first = report.first.wrapping_add(count as u16);
        Some(report)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use alloc::vec::Vec;

    #[test]
    fn reports_are_contiguous_until_the_numbers_jump() {
        let mut log = ArrivalLog::default();
        let mut now_us = 0;
        let mut report = |numbers: &[u16]| {
            now_us += REPORT_INTERVAL_US;
            numbers.iter().for_each(|number| log.record(*number, now_us));
            let report = log.poll(now_us).unwrap();
            let received: Vec<bool> = report.arrivals.iter().map(Option::is_some).collect();
            (report.first, received)
        };
        assert_eq!(report(&[65_000, 65_002]), (65_000, [true, false, true].into()));
        assert_eq!(report(&[65_004, 65_001]), (65_003, [false, true].into()));
        assert_eq!(report(&[65_535, 1, 0]), (65_535, [true; 3].into()));
        assert_eq!(report(&[0]), (0, [true].into()));
    }
}
