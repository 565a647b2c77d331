//! C25: from each region, at least 99 % of the bids sent at a displayed 50 ms count.
//!
//! Only an accepted bid counts. A rejection as too low may come from a cached price, and so does not prove that the bid
//! arrived in time. A bid that the harness sent late is judged too, but one that it sent early is not. With packet loss
//! the share is only measured, because no countdown can allow for a retransmission.
//!
//! The result is unknown if a region sent fewer than `last_bids`.

use super::{super::CheckResult, median};
use crate::{
    history::{LastBid, RegionSetup},
    index::HistoryIndex,
};

const MIN_PERCENT: usize = 99;
/// Late bids that a finding quotes.
const QUOTED: usize = 5;

pub(super) fn check(index: &HistoryIndex<'_>, setup: &RegionSetup, out: &mut CheckResult) {
    for region in setup.nodes.keys() {
        let is_judged = |bid: &LastBid| bid.region == *region && bid.shown_ms <= LastBid::SHOWN_MS;
        let bids: Vec<_> = index
            .regions
            .last_bids
            .iter()
            .filter(|(bid, _)| is_judged(bid))
            .collect();
        let sent = bids.len();
        if setup.loss_percent == 0.0 {
            out.judged += sent as u64;
        }
        if (sent as u64) < setup.last_bids {
            out.unknown(format!(
                "{region} sent only {sent} of {} last-moment bids",
                setup.last_bids
            ));
        }
        if sent == 0 {
            continue;
        }
        let margins: Vec<f64> = bids.iter().filter_map(|(bid, _)| Some(bid.margin_ms? as f64)).collect();
        let accepted = margins.len();
        out.figure(
            format!("{region}_counted_percent"),
            100.0 * accepted as f64 / sent as f64,
        );
        out.figure(format!("{region}_margin_ms_p50"), median(margins).unwrap_or(0.0));
        if accepted * 100 < sent * MIN_PERCENT && setup.loss_percent == 0.0 {
            let late = bids.iter().filter(|(bid, _)| bid.margin_ms.is_none());
            out.fail(
                format!("only {accepted} of {sent} last-moment bids from {region} counted"),
                late.map(|(_, at)| *at).take(QUOTED).collect(),
            );
        }
    }
}
