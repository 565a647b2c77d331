//! C26: while a whole region is dead or isolated, bidding and video resume in the others (G9, G10).
//!
//! Bidding has resumed with the first accepted bid, and each remaining region must get one. Video has resumed when
//! every viewer has a frame newer than all that it had. Both count from the start of the fault, and ignore the first
//! round trip after it took hold, in which packets from the lost region can still arrive. C3 checks that no
//! acknowledged bid is lost.
//!
//! The limits are `rto_max_ms` and `frozen_max_ms`.

use super::{
    super::{CheckResult, ms},
    accepted_bids,
};
use crate::{
    history::{Location, Nanos, RegionLoss, RegionSetup},
    index::HistoryIndex,
};
use std::collections::BTreeMap;

pub(super) fn check(index: &HistoryIndex<'_>, setup: &RegionSetup, out: &mut CheckResult) {
    let meta = index.meta();
    for fault in meta.required_faults.iter().filter(|fault| fault.ends_with("-region")) {
        if !index.regions.losses.iter().any(|(loss, _)| loss.f == *fault) {
            out.unknown(format!("no region was lost to {fault}"));
        }
    }
    for (loss, at) in &index.regions.losses {
        out.judged += 1;
        let drained = loss.t + setup.longest_round_trip_ms() as Nanos * 1_000_000;
        let recoveries = [
            ("bidding", bidding_resumed(index, setup, loss, drained), meta.rto_max_ms),
            ("video", video_resumed(index, loss, drained), meta.frozen_max_ms),
        ];
        for (what, resumed, limit_ms) in recoveries {
            judge(what, resumed, limit_ms, (loss, *at), out);
        }
    }
}

/// Why a service has no time of recovery.
enum NotResumed {
    NeverUsed,
    MissingFor(String),
}

fn judge(
    what: &str,
    resumed: Result<Nanos, NotResumed>,
    limit_ms: Option<u64>,
    (loss, at): (&RegionLoss, Location),
    out: &mut CheckResult,
) {
    let fault = &loss.f;
    match resumed.map(|t| ms(t - loss.began)) {
        Ok(took_ms) => {
            out.figure(format!("{}_{what}_ms", fault.replace('-', "_")), took_ms);
            if let Some(limit) = limit_ms.filter(|limit| took_ms > *limit as f64) {
                let message = format!("{what} resumed {took_ms:.0} ms after {fault}; the limit is {limit} ms");
                out.fail(message, vec![at]);
            }
        }
        Err(NotResumed::NeverUsed) => out.unknown(format!("there was no {what} before {fault}")),
        Err(NotResumed::MissingFor(who)) => {
            out.fail(format!("{what} did not resume for {who} during {fault}"), vec![at]);
        }
    }
}

fn bidding_resumed(
    index: &HistoryIndex<'_>,
    setup: &RegionSetup,
    loss: &RegionLoss,
    drained: Nanos,
) -> Result<Nanos, NotResumed> {
    let mut firsts = Vec::new();
    for region in setup.nodes.keys().filter(|region| **region != loss.region) {
        let times = || accepted_bids(index, region).map(|(_, ret)| ret.t);
        if !times().any(|t| t < loss.began) {
            return Err(NotResumed::NeverUsed);
        }
        let first = times().filter(|t| (drained..loss.until).contains(t)).min();
        firsts.push(first.ok_or_else(|| NotResumed::MissingFor(region.clone()))?);
    }
    firsts.into_iter().min().ok_or(NotResumed::NeverUsed)
}

fn video_resumed(index: &HistoryIndex<'_>, loss: &RegionLoss, drained: Nanos) -> Result<Nanos, NotResumed> {
    let frames = || index.frames.iter().map(|(frame, _)| frame);
    let mut newest: BTreeMap<u64, u64> = BTreeMap::new();
    for frame in frames().filter(|frame| frame.t < drained) {
        let n = newest.entry(frame.p).or_default();
        *n = frame.n.max(*n);
    }
    let mut last = None;
    for (viewer, n) in newest {
        let fresh = frames().filter(|frame| frame.p == viewer && frame.n > n && frame.t < loss.until);
        let first = fresh.map(|frame| frame.t).min();
        last = last.max(Some(
            first.ok_or_else(|| NotResumed::MissingFor(format!("viewer {viewer}")))?,
        ));
    }
    last.ok_or(NotResumed::NeverUsed)
}
