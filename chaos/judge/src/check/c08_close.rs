//! C8: every auction closes once, at its deadline, with the right winner, and viewers learn of it on time (G2, G4, G5).
//!
//! A close is timestamped with the deadline that it closes. It has the winner in `bidder` and the price in `amt`, or ""
//! and 0. A cancelled auction closes at any time without a winner, and needs a cancel request.
//!
//! Lateness is reported only when it is certain. The shard's latest acknowledged bid gives a moment by which the clock
//! had reached that bid's timestamp. From there it advances with real time, unless a fault or clock stall intervenes.
//! For a viewer that connected after the close was due, lateness counts from the connection.
//!
//! A close can also have the right timestamp and fire too soon, which only the harness's clock reveals:
//!
//! ```text
//!   bid invoked ------ clock reads the bid's ct ------------------------ clock reaches the close's ct
//!       inv               (at or after inv)       at least (close.ct - ct) / 1.005 after inv ^
//! ```
//!
//! Outages, stalls and leader changes only stop the clock, so this bound has no exceptions. A close is early if anyone
//! observes it (in an event, snapshot or response) more than 20 ms before the bound. C9 allows the same 20 ms.
//!
//! With a `round_trip_ms` of R above 10, let Q = min(R + R/8 + 5, 400). C8 and C9 then add min(3Q + 300, 1000) + 2Q to
//! `eps_ms`, and C8 allows another 2Q for delivery.

use super::{
    CheckResult, c09_clock,
    timestamps::{Backlogs, idle_ends},
};
use crate::{
    history::{Location, Log, Meta, Nanos},
    index::{Auction, HistoryIndex, sets_lead},
};
use std::collections::HashMap;

/// Allowed lateness of a close at a viewer, in addition to `eps_ms`. G4's 100 ms cover only the commit. This limit also
/// covers delivery, on a machine shared with the load generator. `docs/benchmarks.md` has the measured values.
const MAX_LATENESS_MS: f64 = 250.0;
/// The highest rate, relative to real time, at which a clock can run undetected (G5).
const MAX_CLOCK_RATE: f64 = 1.005;

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C8", "one correct, timely close");
    let mut open = 0;
    for (a, auction) in &index.auctions {
        out.judged += 1;
        let closes: Vec<_> = auction.versions.iter().filter(|(log, _)| log.ty == "close").collect();
        let Some((close, location)) = closes.first() else {
            open += 1;
            continue;
        };
        if closes.len() > 1 {
            out.fail(
                format!("{a}: closed {} times", closes.len()),
                closes.iter().map(|(_, location)| *location).collect(),
            );
        }
        if let Some((_, after)) = auction.version(close.seq + 1).filter(|(log, _)| log.ty != "close") {
            out.fail(format!("{a}: has events after its close"), vec![*location, *after]);
        }
        check_close(index, a, auction, close, *location, &mut out);
    }
    if open > 0 {
        out.unknown(format!("{open} auctions never closed in this history"));
    }
    check_lateness(index, &mut out);
    check_earliness(index, &mut out);
    out
}

fn check_close(
    index: &HistoryIndex<'_>,
    a: &str,
    auction: &Auction<'_>,
    close: &Log,
    location: Location,
    out: &mut CheckResult,
) {
    let before = &auction.versions[..close.seq as usize - 1];
    let last = before.last().copied();
    let no_winner = close.bidder.is_empty() && close.amt.unwrap_or(0) == 0;
    let cancelled = no_winner
        && index
            .ops
            .iter()
            .any(|op| op.inv.a == a && op.inv.arg.as_deref() == Some("cancel"));
    if cancelled {
        return;
    }
    let lines: Vec<Location> = last
        .map(|(_, location)| location)
        .into_iter()
        .chain([location])
        .collect();
    let due = last.map_or(close.dl, |(log, _)| log.dl);
    if close.dl != due {
        out.fail(
            format!("{a}: the close has deadline {}, expected {due}", close.dl),
            lines.clone(),
        );
    }
    if close.ct < close.dl {
        out.fail(format!("{a}: closed {} ms early", close.dl - close.ct), lines);
    } else if close.ct > close.dl {
        out.fail(
            format!("{a}: closed at {}, not at its deadline {}", close.ct, close.dl),
            lines,
        );
    }
    let best = before.iter().rev().find(|(log, _)| sets_lead(log));
    let best = best.filter(|(log, _)| !log.bidder.is_empty());
    let winner = best.map_or(("", 0), |(log, _)| (log.bidder.as_str(), log.amt.unwrap_or(0)));
    if (close.bidder.as_str(), close.amt.unwrap_or(0)) != winner {
        let lines = best
            .map(|(_, location)| *location)
            .into_iter()
            .chain([location])
            .collect();
        out.fail(
            format!(
                "{a}: sold to {:?} at {:?}, which does not match the last bid",
                close.bidder, close.amt
            ),
            lines,
        );
    }
}

/// At a distance, G4 allows the commit two round trips more.
fn max_lateness_ms(meta: &Meta) -> f64 {
    MAX_LATENESS_MS + (c09_clock::eps_ms(meta) + 2 * c09_clock::allowance_ms(meta)) as f64
}

/// Checks a lower bound on each close's lateness at the first viewer that received it.
fn check_lateness(index: &HistoryIndex<'_>, out: &mut CheckResult) {
    let limit = max_lateness_ms(&index.meta());
    let readings = Backlogs::of(index).readings(index);
    // A viewer that was disconnected cannot receive the close before it reconnects.
    let opens = index.subscriptions.iter().filter(|(sub, _)| sub.ev == "open");
    let opened: HashMap<u64, Nanos> = opens.map(|(sub, _)| (sub.sub, sub.t)).collect();
    let mut first: HashMap<&str, (Nanos, Nanos, Location)> = HashMap::new();
    for (evt, location) in index.events.iter().filter(|(evt, _)| evt.ty == "close") {
        let connected_at = opened.get(&evt.sub).copied().unwrap_or(Nanos::MIN);
        first.entry(&evt.a).or_insert((evt.t, connected_at, *location));
    }
    let mut worst: f64 = 0.0;
    for (a, (t, connected_at, location)) in first {
        let Some(auction) = index.auctions.get(a) else { continue };
        let Some((close, at)) = auction.versions.last().filter(|(log, _)| log.ty == "close") else {
            continue;
        };
        let acks = readings.get(&auction.shard).map_or(&[][..], Vec::as_slice);
        // Use the latest bid that was acknowledged by then and timestamped no later than the close.
        let before = &acks[..acks.partition_point(|ack| ack.read <= close.ct)];
        let Some(ack) = before.iter().rfind(|ack| ack.ret <= t) else {
            continue;
        };
        if idle_ends(index, auction.shard)
            .iter()
            .any(|end| ack.read < *end && *end < close.ct)
        {
            continue;
        }
        let (seen, due) = (ack.ret, ack.ret + (close.ct - ack.read) as i64 * 1_000_000);
        // A fault that starts after the limit has passed does not excuse the delay.
        let until = t.min(due + (limit * 1e6) as i64);
        if disturbed(index, seen, until, auction.shard) {
            continue;
        }
        let late = super::ms(t - due.max(connected_at));
        worst = worst.max(late);
        if late > limit {
            out.fail(
                format!("{a}: the close was {late:.0} ms late at its first viewer"),
                vec![*at, location],
            );
        }
    }
    out.figure("close_late_ms_max", worst);
}

/// The shard clock did not read this timestamp before this moment: (timestamp, moment, history lines).
type ClockBound = (u64, Nanos, Vec<Location>);

/// Checks a lower bound on how early each close was first observed.
fn check_earliness(index: &HistoryIndex<'_>, out: &mut CheckResult) {
    let (bounds, seen) = (bounds(index), first_observations(index));
    let (mut worst, mut timed, mut untimed) = (f64::NEG_INFINITY, 0, 0);
    for (a, auction) in &index.auctions {
        let (Some((close, at)), Some((t, location))) = (
            auction.closed.and_then(|seq| auction.version(seq)),
            seen.get(a).copied(),
        ) else {
            continue;
        };
        let bounds = bounds.get(&auction.shard).map_or(&[][..], Vec::as_slice);
        // Only timestamps strictly below the close's give a bound. During an outage the clock is stopped, so a bid can
        // get the close's own timestamp long after the clock reached it.
        let before = &bounds[..bounds.partition_point(|(ct, ..)| *ct < close.ct)];
        let earliest = |(ct, inv, _): &ClockBound| *inv + ((close.ct - ct) as f64 * 1e6 / MAX_CLOCK_RATE) as Nanos;
        let Some(bound) = before.iter().max_by_key(|bound| earliest(bound)) else {
            untimed += 1;
            continue;
        };
        timed += 1;
        let ahead = super::ms(earliest(bound) - t);
        worst = worst.max(ahead);
        if ahead > c09_clock::MAX_GAIN_MS {
            out.fail(
                format!("{a}: the close was observed {ahead:.0} ms before the clock can have reached its deadline"),
                bound.2.iter().copied().chain([*at, location]).collect(),
            );
        }
    }
    out.figure("closes_timed", f64::from(timed));
    if timed > 0 {
        out.figure("close_early_ms_max", worst.max(0.0));
    }
    if untimed > 0 {
        out.unknown(format!(
            "{untimed} closes cannot be timed: their shard has no earlier acknowledgement"
        ));
    }
}

/// Bounds per shard, sorted by timestamp, from acknowledged bids and opens. Every closed auction has an open.
fn bounds(index: &HistoryIndex<'_>) -> HashMap<u32, Vec<ClockBound>> {
    let mut shards: HashMap<u32, Vec<ClockBound>> = HashMap::new();
    let backlogs = Backlogs::of(index);
    for (shard, readings) in backlogs.readings(index) {
        let bounds = readings.into_iter().map(|r| (r.read, r.inv, r.lines));
        shards.entry(shard).or_default().extend(bounds);
    }
    // A retry returns the original result, so the clock was read after the first invocation, not the last.
    let mut called: HashMap<&str, Nanos> = HashMap::new();
    for op in index.ops.iter().filter(|op| op.inv.f == "open") {
        let first = called.entry(&op.inv.a).or_insert(op.inv.t);
        *first = op.inv.t.min(*first);
    }
    for op in index.ops.iter().filter(|op| op.inv.f == "open" && op.ok().is_some()) {
        let auction = index.auctions.get(op.inv.a.as_str());
        if let Some((auction, (log, location))) = auction.and_then(|auction| Some((auction, auction.version(1)?)))
            && log.ty == "open"
            && let Some(first) = called.get(op.inv.a.as_str())
        {
            let (read, line) = backlogs.read(&log.a, log.seq, log.ct);
            let lines = op.lines().into_iter().chain([*location]).chain(line).collect();
            shards.entry(auction.shard).or_default().push((read, *first, lines));
        }
    }
    shards.values_mut().for_each(|bounds| bounds.sort());
    shards
}

/// When each auction was first observed as closed.
fn first_observations<'h>(index: &HistoryIndex<'h>) -> HashMap<&'h str, (Nanos, Location)> {
    let closed = |a: &str, seq: u64| {
        let auction = index.auctions.get(a);
        auction
            .and_then(|auction| auction.closed)
            .is_some_and(|closed| seq >= closed)
    };
    let events = index.events.iter().filter(|(evt, _)| evt.ty != "chat");
    let events = events.map(|(evt, location)| (evt.a.as_str(), evt.seq, evt.t, *location));
    let rets = index.ops.iter().filter_map(|op| {
        let (ret, location) = op.ret?;
        Some((op.inv.a.as_str(), ret.seq?, ret.t, location))
    });
    let mut first: HashMap<&str, (Nanos, Location)> = HashMap::new();
    for (a, _, t, location) in events.chain(rets).filter(|(a, seq, ..)| closed(a, *seq)) {
        let known = first.entry(a).or_insert((t, location));
        *known = (*known).min((t, location));
    }
    first
}

/// Whether a fault, or a clock stall of `shard`, overlaps the interval.
pub(super) fn disturbed(index: &HistoryIndex<'_>, from: Nanos, to: Nanos, shard: u32) -> bool {
    let fault = index.faults.iter().any(|fault| fault.from < to && from < fault.to);
    let held = index
        .stalls
        .iter()
        .any(|(held, _)| held.shard == shard && from < held.t && held.t - (held.dms as i64) * 1_000_000 < to);
    fault || held
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Completion, History, Invocation, Record, ViewerEvent};

    const MS: Nanos = 1_000_000;

    /// An auction opens at shard time 1,000 (invoked at 5,000 ms) and closes at 11,000. The close is observed at `seen`
    /// ms. `bid` is the (invocation time, timestamp) of a bid in the same shard.
    fn failed(bid: Option<(i64, u64)>, seen: i64) -> bool {
        failed_after(&[5_000], bid, seen)
    }

    /// Like `failed`, with the open invoked at each of `calls`. Only the last call is acknowledged.
    fn failed_after(calls: &[i64], bid: Option<(i64, u64)>, seen: i64) -> bool {
        let log = |seq, ty: &str, ct, dl| {
            Record::Log(Log {
                node: 1,
                a: "x".into(),
                seq,
                ty: ty.into(),
                ct,
                dl,
                amt: (ty == "close").then_some(0),
                ..Log::default()
            })
        };
        let inv = |op, f: &str, a: &str, t| {
            Record::Invocation(Invocation {
                t: t * MS,
                p: op,
                op,
                f: f.into(),
                a: a.into(),
                ..Invocation::default()
            })
        };
        let ok = |op, t, ct| {
            Record::Completion(Completion {
                t: t * MS,
                p: op,
                op,
                st: "ok".into(),
                ct,
                ..Completion::default()
            })
        };
        let mut records = Vec::new();
        for (n, t) in calls.iter().enumerate() {
            records.push(inv(10 + n as u64, "open", "x", *t));
        }
        let last = calls.len() as u64 - 1;
        records.push(ok(10 + last, calls[last as usize] + 4, None));
        if let Some((t, ct)) = bid {
            // The bid goes to another auction of the shard, so it does not affect the one that closes.
            records.extend([inv(2, "bid", "y", t), ok(2, t + 5, Some(ct))]);
            records.push(Record::Log(Log {
                a: "y".into(),
                seq: 1,
                ty: "open".into(),
                ..Log::default()
            }));
        }
        let (t, a, ty) = (seen * MS, "x".into(), "close".into());
        records.push(Record::ViewerEvent(ViewerEvent {
            t,
            a,
            ty,
            seq: 2,
            ..ViewerEvent::default()
        }));
        records.extend([log(1, "open", 1_000, 11_000), log(2, "close", 11_000, 11_000)]);
        let history = History::of(&records);
        let mut out = CheckResult::new("C8", "test");
        check_earliness(&HistoryIndex::of(&history), &mut out);
        out.status() == super::super::Status::Fail
    }

    #[test]
    fn a_close_is_early_if_no_allowed_clock_explains_it() {
        for (what, bid, seen, fails) in [
            ("in time", None, 15_000, false),
            // The allowance is 0.5% of 10 s, plus 20 ms.
            ("the fastest allowed clock", None, 14_931, false),
            ("faster than allowed", None, 14_929, true),
            // A bid with timestamp 2,000 reveals 3 s of outage, which moves the bound.
            ("after an outage, in time", Some((9_000, 2_000)), 18_000, false),
            ("the clock counted an outage", Some((9_000, 2_000)), 17_900, true),
            (
                "an unobserved outage makes a close late, not early",
                None,
                18_000,
                false,
            ),
            // A timestamp after the close's gives no bound.
            ("a later timestamp", Some((14_990, 11_001)), 14_991, false),
            (
                "a bid with the close's timestamp",
                Some((14_990, 11_000)),
                14_991,
                false,
            ),
            // The leader failed after the close. Its successor's clock stays at that time and assigns it to bids.
            (
                "the close's timestamp, invoked later",
                Some((15_040, 11_000)),
                15_000,
                false,
            ),
            (
                "the timestamp before it, invoked later",
                Some((15_040, 10_999)),
                15_000,
                true,
            ),
        ] {
            assert_eq!(failed(bid, seen), fails, "{what}");
        }
    }

    #[test]
    fn only_distance_lets_a_close_be_later() {
        let limit = |round_trip_ms| {
            max_lateness_ms(&Meta {
                eps_ms: 350,
                round_trip_ms,
                ..Meta::default()
            })
        };
        // A round trip of 40 ms has an allowance of 50, which gives a lead of 650 and a grace period of 250.
        assert_eq!([None, Some(0), Some(40)].map(limit), [600.0, 600.0, 1_250.0]);
    }

    #[test]
    fn a_retried_open_counts_from_the_first_invocation() {
        assert!(
            !failed_after(&[5_000, 9_000], None, 15_000),
            "opened at the first invocation"
        );
        assert!(failed_after(&[5_000, 9_000], None, 14_000), "too early for either");
    }
}
