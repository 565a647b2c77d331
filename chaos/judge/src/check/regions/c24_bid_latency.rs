//! C24: a bid costs only the inter-region round trips that placement requires.
//!
//! Those are one from the bidder's region to the home region and, with region survival, one from there to the nearest
//! other region. The median latency of the quiet period's accepted bids may exceed their sum by half the shortest round
//! trip, so no additional trip fits. A median below the sum shows that the network was not as configured.
//!
//! The result is then unknown, as it is for a region with fewer than 10 bids.

use super::{
    super::{CheckResult, ms},
    accepted_bids, median,
};
use crate::{history::RegionSetup, index::HistoryIndex};

const MIN_BIDS: usize = 10;

pub(super) fn check(index: &HistoryIndex<'_>, setup: &RegionSetup, out: &mut CheckResult) {
    let Some((quiet, at)) = index.regions.quiet else {
        return out.unknown("the run has no quiet period".into());
    };
    let others = setup.nodes.keys().filter(|region| **region != setup.home);
    let nearest_ms = others.map(|region| setup.rtt_ms(&setup.home, region)).min();
    let commit_ms = nearest_ms.filter(|_| setup.survives_region).unwrap_or(0);
    let slack_ms = setup.links.iter().map(|link| link.rtt_ms).min().unwrap_or(0) / 2;
    for region in setup.nodes.keys() {
        let bids = accepted_bids(index, region).filter(|(op, ret)| quiet.t <= op.inv.t && ret.t <= quiet.until);
        let latencies: Vec<f64> = bids.map(|(op, ret)| ms(ret.t - op.inv.t)).collect();
        let count = latencies.len();
        out.judged += count as u64;
        let Some(median_ms) = median(latencies).filter(|_| count >= MIN_BIDS) else {
            out.unknown(format!(
                "only {count} bids from {region} were accepted in the quiet period"
            ));
            continue;
        };
        out.figure(format!("{region}_bid_ms_p50"), median_ms);
        let path_ms = setup.rtt_ms(region, &setup.home) + commit_ms;
        let message = format!("bids from {region} took {median_ms:.0} ms, and their path takes {path_ms} ms");
        if median_ms > (path_ms + slack_ms) as f64 {
            out.fail(message, vec![at]);
        } else if median_ms < path_ms as f64 {
            out.unknown(format!("{message}: the delay or the placement was not in effect"));
        }
    }
}
