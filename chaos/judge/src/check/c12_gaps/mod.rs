//! C12: availability (G9, G10). Finds the longest time without a definite response while a client was waiting, and (in
//! `video`) the longest video freeze.
//!
//! Both are always measured. They fail the run only if its metadata sets a limit (`rto_max_ms`, `frozen_max_ms`),
//! because the acceptable value depends on the plan's faults. Time without a quorum (an `outage` fault) does not count,
//! and neither do requests to the edge of a lost region. A `busy` refusal is no service, so it does not end a gap.

mod video;

use super::{CheckResult, NO_RESPONSE};
use crate::{
    history::{Location, Nanos},
    index::{Fault, HistoryIndex, Op},
};
use std::collections::HashMap;

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C12", "availability");
    let meta = index.meta();
    let (longest, at) = longest_gap(index, &mut out);
    out.figure("leaderless_ms_max", super::ms(longest));
    if let Some(limit) = meta.rto_max_ms.filter(|limit| super::ms(longest) > *limit as f64) {
        out.fail(
            format!(
                "{NO_RESPONSE} for {:.0} ms; the limit is {limit} ms",
                super::ms(longest)
            ),
            at,
        );
    }
    video::check(index, &mut out);
    out
}

/// A client that times out and retries within this interval counts as waiting throughout.
const RETRY_WINDOW: Nanos = 1_000_000_000;
/// This many unanswered operations indicate an outage rather than one lost request.
const MIN_UNANSWERED: u32 = 3;

/// An interval in which operations were in flight and none got a definite response.
struct Gap {
    since: Nanos,
    at: Location,
    /// Operations invoked during the interval.
    invoked: u32,
    /// When the latest of them timed out.
    last_timeout: (Nanos, Location),
}

/// Whether `op` was in flight to a region's edge while that region was lost. Bidders do not fail over to another region,
/// so they would keep waiting on a lot that all others have left. C26 checks the remaining regions.
fn is_sent_to_lost_region(index: &HistoryIndex<'_>, op: &Op<'_>) -> bool {
    let returned = op.ret.map_or(Nanos::MAX, |(ret, _)| ret.t);
    let mut losses = index.regions.losses.iter();
    losses
        .any(|(loss, _)| op.inv.region.as_ref() == Some(&loss.region) && op.inv.t < loss.until && loss.began < returned)
}

/// The longest such interval over all auctions. Bids are also examined on their own, so that successful reads cannot
/// hide an outage of writes.
fn longest_gap(index: &HistoryIndex<'_>, out: &mut CheckResult) -> (Nanos, Vec<Location>) {
    let mut points: HashMap<(&str, bool), Vec<(Nanos, bool, bool, Location)>> = HashMap::new();
    for (op, only_bids) in index.ops.iter().flat_map(|op| [(op, false), (op, true)]) {
        if (only_bids && op.inv.f != "bid") || is_sent_to_lost_region(index, op) {
            continue;
        }
        let list = points.entry((&op.inv.a, only_bids)).or_default();
        list.push((op.inv.t, true, false, op.inv_at));
        if let Some((ret, location)) = op.ret {
            let is_definite = ret.st != "unk" && !ret.is_unsent() && ret.code.as_deref() != Some("busy");
            list.push((ret.t, false, is_definite, location));
        }
    }
    let outages: Vec<_> = index.faults.iter().filter(|f| f.nem.d["outage"] == true).collect();
    let mut worst = (0, Vec::new());
    let mut record_gap = |gap: &Gap, (t, location): (Nanos, Location)| {
        let overlap = |fault: &&Fault<'_>| (fault.to.min(t) - fault.from.max(gap.since)).max(0);
        let length = t - gap.since - outages.iter().map(overlap).sum::<Nanos>();
        if length > worst.0 {
            worst = (length, vec![gap.at, location]);
        }
    };
    if index.meta().rto_max_ms.is_some() {
        out.judged += points.values().map(Vec::len).sum::<usize>() as u64;
    }
    for ((_, only_bids), points) in &mut points {
        points.sort_unstable_by_key(|(t, is_invocation, ..)| (*t, *is_invocation));
        let mut in_flight = 0u32;
        let mut gap: Option<Gap> = None;
        for (t, is_invocation, definite, location) in points.iter().copied() {
            let begin = |invoked| Gap {
                since: t,
                at: location,
                invoked,
                last_timeout: (t, location),
            };
            if is_invocation {
                // All earlier operations timed out long ago, so this invocation starts a new interval.
                if let Some(ended) = gap.take_if(|gap| in_flight == 0 && t - gap.last_timeout.0 > RETRY_WINDOW)
                    && ended.invoked >= MIN_UNANSWERED
                {
                    record_gap(&ended, ended.last_timeout);
                }
                in_flight += 1;
                gap.get_or_insert_with(|| begin(0)).invoked += 1;
                continue;
            }
            in_flight = in_flight.saturating_sub(1);
            match &mut gap {
                Some(gap) if !definite => gap.last_timeout = (t, location),
                Some(ended) => {
                    if ended.invoked >= MIN_UNANSWERED || !*only_bids {
                        record_gap(ended, (t, location));
                    }
                    gap = (in_flight > 0).then(|| begin(in_flight));
                }
                None => {}
            }
        }
        if let Some(unfinished) = gap.filter(|gap| gap.invoked >= MIN_UNANSWERED) {
            record_gap(&unfinished, unfinished.last_timeout);
        }
    }
    worst
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::History;
    use serde_json::json;

    #[test]
    fn only_an_outage_shortens_a_gap() {
        for (outage, expected) in [(false, 9), (true, 3)] {
            let records = json!([
                {"k": "inv", "t": 1, "p": 1, "op": 1, "f": "read", "a": "x"},
                {"k": "nem", "t": 2, "ev": "start", "d": {"outage": outage}},
                {"k": "nem", "t": 8, "ev": "stop"},
                {"k": "ret", "t": 10, "p": 1, "op": 1, "st": "ok"},
            ]);
            let history = History::of(&serde_json::from_value::<Vec<_>>(records).unwrap());
            let (gap, _) = longest_gap(&HistoryIndex::of(&history), &mut CheckResult::new("C12", ""));
            assert_eq!(gap, expected);
        }
    }

    #[test]
    fn a_busy_refusal_does_not_end_a_gap() {
        for (code, expected) in [("busy", 9), ("unsent", 9), ("low", 4)] {
            let records = json!([
                {"k": "inv", "t": 1, "p": 1, "op": 1, "f": "read", "a": "x"},
                {"k": "ret", "t": 5, "p": 1, "op": 1, "st": "fail", "code": code},
                {"k": "inv", "t": 6, "p": 1, "op": 2, "f": "read", "a": "x"},
                {"k": "ret", "t": 10, "p": 1, "op": 2, "st": "ok"},
            ]);
            let history = History::of(&serde_json::from_value::<Vec<_>>(records).unwrap());
            let (gap, _) = longest_gap(&HistoryIndex::of(&history), &mut CheckResult::new("C12", ""));
            assert_eq!(gap, expected, "{code}");
        }
    }

    #[test]
    fn only_requests_to_a_lost_region_are_excused() {
        for (region, lost_until, expected) in [("lost", 8, 0), ("other", 8, 7), ("lost", 3, 7)] {
            let records = json!([
                {"k": "region_loss", "began": 1, "t": 2, "until": lost_until, "region": "lost", "f": "kill-region"},
                {"k": "inv", "t": 3, "p": 1, "op": 1, "f": "read", "a": "x", "region": region},
                {"k": "ret", "t": 10, "p": 1, "op": 1, "st": "ok"},
            ]);
            let history = History::of(&serde_json::from_value::<Vec<_>>(records).unwrap());
            let (gap, _) = longest_gap(&HistoryIndex::of(&history), &mut CheckResult::new("C12", ""));
            assert_eq!(gap, expected, "{region} until {lost_until}");
        }
    }
}
