//! Checkers of a cluster that spans regions. They judge nothing unless the run's metadata has `regions`.

mod c23_quiet;
mod c24_bid_latency;
mod c25_last_bids;
mod c26_region_loss;
#[cfg(test)]
mod tests;

use super::CheckResult;
use crate::{
    history::{Completion, RegionSetup},
    index::{HistoryIndex, Op},
};

type Checker = fn(&HistoryIndex<'_>, &RegionSetup, &mut CheckResult);

pub(super) fn check(index: &HistoryIndex<'_>) -> [CheckResult; 4] {
    let checkers: [(_, _, Checker); 4] = [
        ("C23", "distance causes no false alarm", c23_quiet::check),
        ("C24", "bids take the shortest path", c24_bid_latency::check),
        ("C25", "the countdown is fair", c25_last_bids::check),
        ("C26", "a region's loss is survived", c26_region_loss::check),
    ];
    let setup = index.meta().regions;
    checkers.map(|(id, name, check)| {
        let mut out = CheckResult::new(id, name);
        if let Some(setup) = &setup {
            check(index, setup, &mut out);
        }
        out
    })
}

/// The bids from `region` that were accepted, and were no repetition of an earlier attempt.
fn accepted_bids<'a, 'h>(
    index: &'a HistoryIndex<'h>,
    region: &'a str,
) -> impl Iterator<Item = (&'a Op<'h>, &'h Completion)> {
    let is_from_region = move |op: &&Op<'h>| op.inv.f == "bid" && op.inv.region.as_deref() == Some(region);
    let accepted = index.ops.iter().filter(is_from_region);
    accepted.filter_map(|op| Some((op, op.ok().filter(|ret| !ret.dup)?)))
}

fn median(mut values: Vec<f64>) -> Option<f64> {
    values.sort_by(f64::total_cmp);
    values.get(values.len() / 2).copied()
}
