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
//!
//! Let A(t) be the total length of faults and stalls up to t, plus eps for each that has begun. The fall from i to j is
//! too large iff (lo_i + A(inv_i)) - (hi_j + A(ret_j)) > eps, so a running maximum checks all pairs in one pass.

use super::{
    CheckResult,
    timestamps::{self, Backlogs, ClockReading},
};
use crate::{history::Nanos, index::HistoryIndex};
use std::collections::HashSet;

/// Largest proven gain that does not count as a jump.
pub(super) const MAX_GAIN_MS: f64 = 20.0;

impl ClockReading {
    /// Lower and upper bound of the clock offset, in milliseconds.
    fn offset_bounds(&self) -> (f64, f64) {
        let read = self.read as f64;
        (read - super::ms(self.ret), read - super::ms(self.inv))
    }
}

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C9", "the clock neither jumps nor slips");
    let eps = index.meta().eps_ms as f64;
    let mut worst = (0.0_f64, 0.0_f64);
    for (shard, readings) in Backlogs::of(index).readings(index) {
        let allowance = LossAllowance::of(index, shard, eps);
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
            rise_max = rise_max.max(lo - lowest);
            if lo - lowest > MAX_GAIN_MS {
                out.fail(
                    format!("shard {shard}: the clock gained at least {:.1} ms", lo - lowest),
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
}

impl LossAllowance {
    fn of(index: &HistoryIndex<'_>, shard: u32, eps: f64) -> LossAllowance {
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
            starts,
        }
    }

    fn at(&self, t: Nanos) -> f64 {
        let n = self.spans.partition_point(|(from, ..)| *from <= t);
        let lost = n.checked_sub(1).map_or(0.0, |i| {
            let (from, to, before) = self.spans[i];
            before + super::ms(to.min(t) - from)
        });
        lost + self.eps * self.starts.partition_point(|from| *from <= t) as f64
    }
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
    let outside = |t: Nanos| {
        !index
            .faults
            .iter()
            .any(|fault| fault.from <= t && t <= fault.to + 1_000_000_000)
    };
    let stalled_ms: u64 = index
        .stalls
        .iter()
        .filter(|(stall, _)| outside(stall.t))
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
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{check::Status, history::History};
    use serde_json::json;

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
