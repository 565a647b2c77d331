//! C27: under overload, clocks and closes stay on time, goodput stays up, refusals are quick and have no effect, and
//! the cluster recovers when the load ends (G21).
//!
//! The load is a mix of bids, joins, reads and sales at two to four times the cluster's peak, from clients that do not
//! retry. Under it:
//!
//! - The cluster serves at least half of its peak rate.
//! - 95% of the requests are served within 5 s, or refused within 2 s.
//! - A shard's clock stalls for at most 250 ms in all.
//! - The close of an auction without bids reaches its first viewer at most 250 ms late.
//! - From 3 s after the load ends, 95% of the requests are served within 1 s.
//!
//! A refused or rejected write must never have an effect, an acknowledged one must, and every quiet close must reach a
//! viewer. The limits on time leave out whatever overlaps a fault or the 3 s after it, because a failover stalls clocks
//! and loses requests at any load. C8, C9 and C12 bound those.
//!
//! C27 is *unknown* unless the crowd sent twice the peak, a write was refused, a quiet auction closed during the
//! overload, and requests were sent after the recovery.

#[cfg(test)]
mod tests;

use super::{CheckResult, ms};
use crate::{
    history::{CrowdRequest, Location, Nanos, OverloadPeriod},
    index::HistoryIndex,
};
use std::collections::BTreeMap;

const MS: Nanos = 1_000_000;
/// A fault also disturbs this long after its end, while shards return to a restarted node.
const SETTLE_TIME: Nanos = 3_000 * MS;
/// Also the limit of a shard's total stall.
const LATENESS_MAX: Nanos = 250 * MS;
const REFUSAL_TIME_MAX: Nanos = 2_000 * MS;
const RECOVERY_TIME: Nanos = 3_000 * MS;
/// After the recovery, a request must be served within this time.
const PROMPT: Nanos = 1_000 * MS;
const GOODPUT_MIN_PERCENT: f64 = 50.0;
/// The share of requests that may go unanswered during the overload, or be slow after it.
const TOLERANCE_PERCENT: f64 = 5.0;
/// The crowd must really send this multiple of the peak.
const LOAD_MIN: f64 = 2.0;

/// The overload, and the disturbed intervals sorted by their start.
struct Timeline<'h> {
    period: &'h OverloadPeriod,
    at: Location,
    disturbed: Vec<(Nanos, Nanos)>,
}

impl Timeline<'_> {
    fn is_calm(&self, from: Nanos, to: Nanos) -> bool {
        !self.disturbed.iter().any(|(start, end)| *start <= to && from <= *end)
    }

    fn is_overloaded(&self, t: Nanos) -> bool {
        (self.period.t..self.period.until).contains(&t)
    }

    /// The length of the overload outside disturbed intervals.
    fn calm_seconds(&self) -> f64 {
        let (mut calm, mut from) = (0, self.period.t);
        for (start, end) in &self.disturbed {
            calm += (self.period.until.min(*start) - from).max(0);
            from = from.max(*end);
        }
        ms(calm + (self.period.until - from).max(0)) / 1e3
    }
}

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C27", "overload is shed");
    let Some((period, at)) = index.overload.period else {
        return out;
    };
    let disturbed = index.faults.iter().map(|fault| (fault.from, fault.to + SETTLE_TIME));
    let timeline = Timeline {
        period,
        at,
        disturbed: disturbed.collect(),
    };
    check_effects(index, &mut out);
    if timeline.calm_seconds() < 1.0 || period.peak_per_s <= 0.0 {
        out.unknown("the run has no peak, or less than a second of overload without a fault".into());
        return out;
    }
    check_goodput(index, &timeline, &mut out);
    check_answers(index, &timeline, &mut out);
    check_stalls(index, &timeline, &mut out);
    check_closes(index, &timeline, &mut out);
    check_recovery(index, &timeline, &mut out);
    out
}

fn is_served(request: &CrowdRequest) -> bool {
    matches!(request.st.as_str(), "ok" | "rejected")
}

fn check_effects(index: &HistoryIndex<'_>, out: &mut CheckResult) {
    let mut refused_writes = 0;
    for (request, at) in &index.overload.requests {
        out.judged += 1;
        let CrowdRequest { f, a, st, .. } = request;
        match (st.as_str(), request.applied) {
            ("busy" | "rejected", Some(true)) => out.fail(format!("{a}: a {f} was {st}, but took effect"), vec![*at]),
            // This also shows that the harness can see an effect.
            ("ok", Some(false)) => out.fail(format!("{a}: an acknowledged {f} had no effect"), vec![*at]),
            ("busy", Some(false)) => refused_writes += 1,
            _ => {}
        }
    }
    out.figure("refused_writes", f64::from(refused_writes));
    if refused_writes == 0 {
        out.unknown("no write was refused as busy".into());
    }
}

fn check_goodput(index: &HistoryIndex<'_>, timeline: &Timeline<'_>, out: &mut CheckResult) {
    let at_peak = timeline.period.peak_per_s * timeline.calm_seconds();
    let relative_to_peak = |time_of: fn(&CrowdRequest) -> Option<Nanos>| {
        let times = index.overload.requests.iter().filter_map(|(it, _)| time_of(it));
        let counted = times.filter(|t| timeline.is_overloaded(*t) && timeline.is_calm(*t, *t));
        counted.count() as f64 / at_peak
    };
    let load = relative_to_peak(|request| (request.st != "unsent").then_some(request.t));
    let goodput = 100.0 * relative_to_peak(|request| is_served(request).then_some(request.until));
    out.figure("peak_per_s", timeline.period.peak_per_s);
    out.figure("load", load);
    out.figure("goodput_percent", goodput);
    if load < LOAD_MIN {
        out.unknown(format!("the crowd sent only {load:.1} times the peak"));
    } else if goodput < GOODPUT_MIN_PERCENT {
        out.fail(format!("goodput fell to {goodput:.0}% of the peak"), vec![timeline.at]);
    }
}

/// The percentage of bad ones among the sent, undisturbed requests that are selected, with the first few of them.
fn share(
    index: &HistoryIndex<'_>,
    timeline: &Timeline<'_>,
    is_selected: impl Fn(Nanos) -> bool,
    is_bad: impl Fn(&CrowdRequest) -> bool,
) -> Option<(f64, Vec<Location>)> {
    let sent = index.overload.requests.iter().filter(|(it, _)| it.st != "unsent");
    let selected = sent.filter(|(it, _)| is_selected(it.t) && timeline.is_calm(it.t, it.until));
    let total = selected.clone().count();
    let bad = selected.filter(|(it, _)| is_bad(it)).map(|(_, at)| *at);
    (total > 0).then(|| (100.0 * bad.clone().count() as f64 / total as f64, bad.take(3).collect()))
}

fn check_answers(index: &HistoryIndex<'_>, timeline: &Timeline<'_>, out: &mut CheckResult) {
    let is_unanswered = |it: &CrowdRequest| !is_served(it) && (it.st != "busy" || it.until - it.t > REFUSAL_TIME_MAX);
    let Some((percent, lines)) = share(index, timeline, |t| timeline.is_overloaded(t), is_unanswered) else {
        return out.unknown("every request of the overload overlaps a fault".into());
    };
    out.figure("unanswered_percent", percent);
    if percent > TOLERANCE_PERCENT {
        let message = format!("{percent:.1}% of the requests were neither served nor refused in time");
        out.fail(message, lines);
    }
}

fn check_recovery(index: &HistoryIndex<'_>, timeline: &Timeline<'_>, out: &mut CheckResult) {
    let is_after = |t| t >= timeline.period.until + RECOVERY_TIME;
    let is_slow = |it: &CrowdRequest| !is_served(it) || it.until - it.t > PROMPT;
    let Some((percent, lines)) = share(index, timeline, is_after, is_slow) else {
        return out.unknown("no undisturbed request shows the recovery".into());
    };
    out.figure("slow_after_percent", percent);
    if percent > TOLERANCE_PERCENT {
        let message = format!("3 s after the overload, {percent:.1}% of the requests were still refused or slow");
        out.fail(message, lines);
    }
}

fn check_stalls(index: &HistoryIndex<'_>, timeline: &Timeline<'_>, out: &mut CheckResult) {
    let mut shards: BTreeMap<u32, (Nanos, Vec<Location>)> = BTreeMap::new();
    for (stall, at) in &index.stalls {
        // A stall is observed after its end.
        let began = stall.t - stall.dms as Nanos * MS;
        if began < timeline.period.until && stall.t > timeline.period.t && timeline.is_calm(began, stall.t) {
            let (total, lines) = shards.entry(stall.shard).or_default();
            *total += stall.t - began;
            lines.push(*at);
        }
    }
    let longest = shards.values().map(|(total, _)| *total).max();
    out.figure("stall_ms_max", ms(longest.unwrap_or(0)));
    for (shard, (total, lines)) in shards.into_iter().filter(|(_, (total, _))| *total > LATENESS_MAX) {
        out.fail(
            format!("shard {shard}: the clock stalled for {:.0} ms", ms(total)),
            lines,
        );
    }
}

fn check_closes(index: &HistoryIndex<'_>, timeline: &Timeline<'_>, out: &mut CheckResult) {
    let (mut timed, mut worst) = (0, 0);
    for (close, at) in &index.overload.closes {
        out.judged += 1;
        let Some(seen) = close.seen else {
            out.fail(format!("{}: no viewer saw the close", close.a), vec![*at]);
            continue;
        };
        // A fault that starts after the limit has passed does not excuse the delay.
        if !timeline.is_calm(close.t, close.due + LATENESS_MAX) {
            continue;
        }
        timed += u32::from(timeline.is_overloaded(close.due));
        worst = worst.max(seen - close.due);
        if seen - close.due > LATENESS_MAX {
            let message = format!("{}: the close was {:.0} ms late", close.a, ms(seen - close.due));
            out.fail(message, vec![*at]);
        }
    }
    out.figure("closes_timed", f64::from(timed));
    out.figure("close_late_ms_max", ms(worst));
    if timed == 0 {
        out.unknown("no quiet auction closed during the overload without a fault".into());
    }
}
