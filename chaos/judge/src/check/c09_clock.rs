//! C9: a shard clock never gains on the harness's clock, and loses only the time of faults and reported stalls (G5).
//!
//! Let offset = shard clock - harness clock. The shard clock was read between a bid's invocation and its
//! acknowledgement, so each acknowledged bid bounds the offset to [reading - ret, reading - inv]. The reading is
//! normally the bid's timestamp; see `timestamps` for the exception. Two disjoint intervals prove that the offset
//! changed.
//!
//! - It may rise by at most 20 ms, because a gain takes bidding time away.
//! - It may fall by eps, plus the length of each fault or stall, plus eps for each of those. It may fall by any
//!   amount while the shard has no open auction.
//! - Eps is the clock's lead plus its grace period, and grows with the run's round trip. A fault or stall costs 600 ms
//!   more if the shard may have ticked sparsely then, because all its deadlines were over an hour away.
//!
//! Let A(t) be the total length of faults and stalls up to t, plus eps for each that has begun. The fall from i to j is
//! too large iff (lo_i + A(inv_i)) - (hi_j + A(ret_j)) > eps, so a running maximum checks all pairs in one pass.

use super::{
    CheckResult,
    timestamps::{self, Backlogs, ClockReading},
};
use crate::{
    history::{Meta, Nanos},
    index::HistoryIndex,
};
use std::collections::HashSet;

/// Largest proven gain that does not count as a jump.
pub(super) const MAX_GAIN_MS: f64 = 20.0;
/// A shard ticks sparsely only while all its deadlines are further away than this (G5).
const SPARSE_BEYOND_MS: u64 = 3_600_000;
/// What sparse ticks add to the clock's lead.
const SPARSE_EXTRA_MS: f64 = 600.0;

/// Q of G4 and G5: the most that a node allows for the run's longest round trip. 0 on a LAN.
pub(super) fn allowance_ms(meta: &Meta) -> u64 {
    match meta.round_trip_ms {
        None | Some(0..=10) => 0,
        Some(round_trip_ms) => (round_trip_ms.saturating_add(round_trip_ms / 8 + 5)).min(400),
    }
}

/// The history's `eps_ms`, which is that of a LAN, plus what distance adds to the lead and to the grace period.
pub(super) fn eps_ms(meta: &Meta) -> u64 {
    match allowance_ms(meta) {
        0 => meta.eps_ms,
        q => meta.eps_ms + (3 * q + 300).min(1_000) + 2 * q,
    }
}

impl ClockReading {
    /// Lower and upper bound of the clock offset, in milliseconds.
    fn offset_bounds(&self) -> (f64, f64) {
        let read = self.read as f64;
        (read - super::ms(self.ret), read - super::ms(self.inv))
    }
}

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C9", "the clock neither jumps nor slips");
    let eps = eps_ms(&index.meta()) as f64;
    let mut worst = (0.0_f64, 0.0_f64);
    for (shard, readings) in Backlogs::of(index).readings(index) {
        let allowance = LossAllowance::of(index, shard, eps, &readings);
        out.judged += readings.len() as u64;
        let idle_ends = timestamps::idle_ends(index, shard);
        let (rise, fall) = sweep(shard, &readings, &idle_ends, &allowance, &mut out);
        worst = (worst.0.max(rise), worst.1.max(fall));
    }
    out.figure("certain_rise_ms_max", worst.0);
    out.figure("certain_fall_ms_max", worst.1);
    timestamps::check_backlogs(index, &mut out);
    check_stall_share(index, &mut out);
    out
}

fn sweep(
    shard: u32,
    readings: &[ClockReading],
    idle_ends: &[u64],
    allowance: &LossAllowance,
    out: &mut CheckResult,
) -> (f64, f64) {
    let (mut min_hi, mut max_lo): (Option<(f64, &ClockReading)>, Option<(f64, &ClockReading)>) = (None, None);
    let (mut rise_max, mut fall_max) = (0.0_f64, 0.0_f64);
    for reading in readings {
        let (lo, hi) = reading.offset_bounds();
        let pair = |other: &ClockReading| other.lines.iter().chain(&reading.lines).copied().collect::<Vec<_>>();
        if let Some((lowest, other)) = min_hi {
            let gain = lo - lowest;
            rise_max = rise_max.max(gain);
            if gain > MAX_GAIN_MS {
                out.fail(
                    format!("shard {shard}: the clock gained at least {gain:.1} ms"),
                    pair(other),
                );
                // Restart here, so that one jump yields one finding.
                min_hi = None;
            }
        }
        let busy_period = |reading: &ClockReading| idle_ends.partition_point(|end| *end <= reading.read);
        max_lo.take_if(|(_, other)| busy_period(other) != busy_period(reading));
        let adjusted_hi = hi + allowance.at(reading.ret);
        if let Some((highest, other)) = max_lo {
            fall_max = fall_max.max(highest - adjusted_hi);
            if highest - adjusted_hi > allowance.eps {
                let lost = highest - adjusted_hi;
                out.fail(
                    format!("shard {shard}: the clock lost {lost:.1} ms beyond faults and reported stalls"),
                    pair(other),
                );
                max_lo = None;
            }
        }
        if min_hi.is_none_or(|(lowest, _)| hi < lowest) {
            min_hi = Some((hi, reading));
        }
        let adjusted_lo = lo + allowance.at(reading.inv);
        if max_lo.is_none_or(|(highest, _)| adjusted_lo > highest) {
            max_lo = Some((adjusted_lo, reading));
        }
    }
    (rise_max, fall_max)
}

/// A(t) of the module documentation: the time that the clock may have lost by a given moment.
struct LossAllowance {
    eps: f64,
    /// Merged, disjoint intervals: (from, to, milliseconds covered by earlier intervals).
    spans: Vec<(Nanos, Nanos, f64)>,
    starts: Vec<Nanos>,
    /// Those of `starts` at which the shard may have ticked sparsely.
    sparse_starts: Vec<Nanos>,
}

impl LossAllowance {
    fn of(index: &HistoryIndex<'_>, shard: u32, eps: f64, readings: &[ClockReading]) -> LossAllowance {
        let mut spans: Vec<(Nanos, Nanos)> = index.faults.iter().map(|fault| (fault.from, fault.to)).collect();
        spans.extend(stalls(index, shard).map(|(t, dms)| (t - dms * 1_000_000, t)));
        let mut starts: Vec<Nanos> = spans.iter().map(|(from, _)| *from).collect();
        starts.sort_unstable();
        spans.sort_unstable();
        let mut merged: Vec<(Nanos, Nanos, f64)> = Vec::new();
        for (from, to) in spans {
            match merged.last_mut() {
                Some(last) if from <= last.1 => last.1 = last.1.max(to),
                _ => {
                    let before = merged
                        .last()
                        .map_or(0.0, |(from, to, lost)| lost + super::ms(to - from));
                    merged.push((from, to, before));
                }
            }
        }
        LossAllowance {
            eps,
            spans: merged,
            sparse_starts: while_sparse(index, shard, readings, &starts),
            starts,
        }
    }

    fn at(&self, t: Nanos) -> f64 {
        let n = self.spans.partition_point(|(from, ..)| *from <= t);
        let lost = n.checked_sub(1).map_or(0.0, |i| {
            let (from, to, before) = self.spans[i];
            before + super::ms(to.min(t) - from)
        });
        let count_started = |starts: &[Nanos]| starts.partition_point(|from| *from <= t) as f64;
        lost + self.eps * count_started(&self.starts) + SPARSE_EXTRA_MS * count_started(&self.sparse_starts)
    }
}

/// Selects the `moments` at which a shard may have had open auctions, but no deadline within `SPARSE_BEYOND_MS`.
fn while_sparse(index: &HistoryIndex<'_>, shard: u32, readings: &[ClockReading], moments: &[Nanos]) -> Vec<Nanos> {
    // Intervals of shard time in which an auction's deadline may have been far, and in which it was certainly near.
    let (mut far, mut near) = (Vec::new(), Vec::new());
    for auction in index.auctions.values().filter(|auction| auction.shard == shard) {
        let Some((open, _)) = auction.version(1) else { continue };
        let close = auction.closed.and_then(|seq| auction.version(seq));
        let closed = close.map_or(u64::MAX, |(close, _)| close.ct);
        let far_until = auction
            .versions
            .iter()
            .filter_map(|(log, _)| Some(log.dl.saturating_sub(SPARSE_BEYOND_MS)).filter(|until| *until > log.ct));
        let near_from = far_until.max().map_or(open.ct, |until| until.min(closed));
        far.extend((open.ct < near_from).then_some((open.ct, near_from)));
        near.push((near_from, closed));
    }
    near.sort_unstable();
    let may_be_sparse = |moment: &Nanos| {
        // The clock was between the readings of the bids before and after the moment.
        let from = readings.iter().rfind(|r| r.ret <= *moment).map_or(0, |r| r.read);
        let to = readings.iter().find(|r| r.inv >= *moment).map_or(u64::MAX, |r| r.read);
        far.iter().any(|(far_from, far_to)| {
            let mut first = from.max(*far_from);
            for (near_from, near_to) in &near {
                if (*near_from..*near_to).contains(&first) {
                    first = *near_to;
                }
            }
            first <= to && first < *far_to
        })
    };
    moments.iter().copied().filter(may_be_sparse).collect()
}

/// The reported clock stalls of a shard: (time observed, length in milliseconds).
fn stalls<'b>(index: &'b HistoryIndex<'_>, shard: u32) -> impl Iterator<Item = (Nanos, i64)> + 'b {
    index
        .stalls
        .iter()
        .filter(move |(stall, _)| stall.shard == shard)
        .map(|(stall, _)| (stall.t, stall.dms as i64))
}

/// Marks the run inconclusive if stalls take too much of the fault-free time: the machine was too slow to test clocks.
fn check_stall_share(index: &HistoryIndex<'_>, out: &mut CheckResult) {
    let mut faulty = 0;
    let mut until = Nanos::MIN;
    for fault in &index.faults {
        faulty += (fault.to - fault.from.max(until)).max(0);
        until = until.max(fault.to);
    }
    let fault_free_ms = super::ms(index.last.saturating_sub(index.first).max(0) - faulty);
    let shards: HashSet<u32> = index.auctions.values().map(|auction| auction.shard).collect();
    // A stall is observed at `t`, after its end. It belongs to a fault if it began by a second after that fault's end.
    let outside = |t: Nanos, length_ms: u64| {
        let began_by = t - length_ms as Nanos * 1_000_000;
        !index
            .faults
            .iter()
            .any(|fault| fault.from <= t && began_by <= fault.to + 1_000_000_000)
    };
    let stalled_ms: u64 = index
        .stalls
        .iter()
        .filter(|(stall, _)| outside(stall.t, stall.dms))
        .map(|(stall, _)| stall.dms)
        .sum();
    let share = stalled_ms as f64 / (fault_free_ms * shards.len().max(1) as f64).max(1.0);
    out.figure("held_percent", share * 100.0);
    let max_percent = index.meta().stall_max_percent.unwrap_or(1);
    if fault_free_ms > 0.0 && share * 100.0 > max_percent as f64 {
        out.unknown(format!(
            "the clocks stalled for {:.1}% of the fault-free time",
            share * 100.0
        ));
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{check::Status, history::History};
    use serde_json::json;

    /// Whether C9 passes if the clock loses `lost_ms` beyond the length of one fault, with these deadlines on the shard.
    fn may_lose(lost_ms: i64, round_trip_ms: Option<u64>, deadlines: &[u64]) -> bool {
        let mut records = vec![json!({"k": "meta", "eps_ms": 350, "round_trip_ms": round_trip_ms})];
        for (n, dl) in deadlines.iter().enumerate() {
            records.push(json!({"k": "log", "a": n.to_string(), "seq": 1, "ty": "open", "ct": 0, "dl": dl}));
        }
        for (ev, ms) in [("start", 2_000_i64), ("stop", 3_000)] {
            records.push(json!({"k": "nem", "t": ms * 1_000_000, "id": 1, "ev": ev, "f": "kill"}));
        }
        for (op, ms, ct) in [(1, 1_000, 1_000), (2, 6_000 + lost_ms, 5_000)] {
            let t = ms * 1_000_000;
            records.extend([
                json!({"k": "inv", "t": t, "p": op, "op": op, "f": "bid", "a": "0", "idem": op.to_string()}),
                json!({"k": "ret", "t": t, "p": op, "op": op, "st": "ok", "ct": ct}),
            ]);
        }
        let history = History::of(&serde_json::from_value::<Vec<_>>(records.into()).unwrap());
        check(&HistoryIndex::of(&history)).status() == Status::Pass
    }

    #[test]
    fn distance_and_sparse_ticks_widen_the_bound_only_where_they_apply() {
        let (near, far) = (60_000, 7_200_000);
        for (what, round_trip_ms, deadlines, bound) in [
            ("a LAN", None, &[near][..], 2 * 350),
            ("no distance", Some(0), &[near], 2 * 350),
            ("a distance", Some(40), &[near], 2 * 900),
            ("the longest lead", Some(1_000), &[near], 2 * 2_150),
            ("only far deadlines", None, &[far, far], 2 * 350 + 600),
            ("one near deadline", None, &[far, near], 2 * 350),
            ("exactly an hour", None, &[SPARSE_BEYOND_MS], 2 * 350),
            ("near before the fault", None, &[SPARSE_BEYOND_MS + 900], 2 * 350),
        ] {
            assert!(may_lose(bound, round_trip_ms, deadlines), "{what}");
            assert!(!may_lose(bound + 1, round_trip_ms, deadlines), "{what}");
        }
    }

    #[test]
    fn a_clock_may_stop_only_while_no_auction_is_open() {
        // Two bids that are 9 s apart, but only 2 s in shard time. The first auction closes at 2,000.
        for (second_opens, status) in [(2_000, Status::Pass), (1_999, Status::Fail)] {
            let mut records = vec![json!({"k": "log", "a": "x", "seq": 2, "ty": "close", "ct": 2_000})];
            for (op, a, opens, ms, ct) in [(1, "x", 0, 1_000, 1_000), (2, "y", second_opens, 10_000, 3_000)] {
                let t: i64 = ms * 1_000_000;
                records.extend([
                    json!({"k": "log", "a": a, "seq": 1, "ty": "open", "ct": opens}),
                    json!({"k": "inv", "t": t, "p": op, "op": op, "f": "bid", "a": a}),
                    json!({"k": "ret", "t": t, "p": op, "op": op, "st": "ok", "ct": ct}),
                ]);
            }
            let history = History::of(&serde_json::from_value::<Vec<_>>(records.into()).unwrap());
            assert_eq!(check(&HistoryIndex::of(&history)).status(), status);
        }
    }
}
