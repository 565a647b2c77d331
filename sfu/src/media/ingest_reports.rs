//! Keeps the latest report on each auction's encoder, for the edges to share.
//!
//! An encoder and its seller's studio may reach different edges, and a stream that failed to start has no origin. The
//! edges therefore pick one SFU for each auction. The SFU does not interpret a report.

use parking_lot::Mutex;
use std::collections::HashMap;
use std::time::{Duration, Instant};

/// Maximum auctions with a report. The oldest report makes room for a new one.
const AUCTIONS_MAX: usize = 4_096;
/// A longer report is ignored.
const REPORT_BYTES_MAX: usize = 512;

/// The latest report for each auction, in memory.
#[derive(Default)]
pub struct IngestReports(Mutex<HashMap<String, (String, Instant)>>);

impl IngestReports {
    /// Replaces an auction's report.
    pub fn put(&self, auction: &str, report: String, now: Instant) {
        if report.len() > REPORT_BYTES_MAX {
            return;
        }
        let mut reports = self.0.lock();
        reports.insert(auction.to_owned(), (report, now));
        if reports.len() > AUCTIONS_MAX {
            let oldest = reports.values().map(|(_, at)| *at).min();
            reports.retain(|_, (_, at)| Some(*at) != oldest);
        }
    }

    /// An auction's report and its age.
    pub fn get(&self, auction: &str, now: Instant) -> Option<(String, Duration)> {
        let (report, at) = self.0.lock().get(auction).cloned()?;
        Some((report, now.saturating_duration_since(at)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_number_and_the_size_of_reports_are_bounded() {
        let (reports, start) = (IngestReports::default(), Instant::now());
        let at = |seconds: usize| start + Duration::from_secs(seconds as u64);
        for n in 0..=AUCTIONS_MAX {
            reports.put(&n.to_string(), "report".into(), at(n));
        }
        reports.put("1", "x".repeat(REPORT_BYTES_MAX + 1), at(2));
        assert_eq!(reports.get("0", at(3)), None);
        assert_eq!(reports.get("1", at(3)), Some(("report".into(), Duration::from_secs(2))));
    }
}
