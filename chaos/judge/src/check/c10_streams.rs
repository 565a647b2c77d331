//! C10: a viewer receives every event of an auction once and in order, across reconnects, and each matches the log
//! (G8).
//!
//! A connection starts with a snapshot, or with the event after the requested resume version. On a resume, a snapshot
//! is allowed only if the viewer missed more events than the declared window keeps, or if a fault kept the join waiting
//! for a second: an edge whose feed is stalled then sends a snapshot, as G8 permits. At the end of the run all of its
//! `viewers` must be connected and have the log's last event. Its `auction_viewers` may leave once they have that event.

use super::CheckResult;
use crate::{
    history::{Location, Nanos, Subscription, ViewerEvent},
    index::{Fault, HistoryIndex},
};
use std::collections::HashMap;

/// The stall that a resume must outlast. The edge waits longer, because its feed needs time to recover.
const STALL_THRESHOLD: Nanos = 1_000_000_000;

/// The state of one viewer of one auction.
#[derive(Default)]
struct ViewerState {
    /// The latest version received on any connection.
    seen: u64,
    /// The open connection: (id, resume version, whether it has received anything, its history line).
    open: Option<(u64, u64, bool, Location)>,
    /// When that connection opened.
    opened_at: Nanos,
    /// History line of the latest event.
    line: Option<Location>,
}

enum Step<'h> {
    Subscription(&'h Subscription),
    ViewerEvent(&'h ViewerEvent),
}

pub(super) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C10", "viewers' streams have no gap");
    let window = index.meta().window;
    let subscriptions = index
        .subscriptions
        .iter()
        .map(|(sub, location)| (sub.t, *location, Step::Subscription(sub)));
    let events = index
        .events
        .iter()
        .filter(|(evt, _)| evt.ty != "chat")
        .map(|(evt, location)| (evt.t, *location, Step::ViewerEvent(evt)));
    let mut steps: Vec<(Nanos, Location, Step<'_>)> = subscriptions.chain(events).collect();
    steps.sort_by_key(|(t, location, _)| (*t, *location));
    let mut viewers: HashMap<(u64, &str), ViewerState> = HashMap::new();
    for (_, location, step) in &steps {
        match step {
            Step::Subscription(sub) => {
                on_subscription(viewers.entry((sub.p, &sub.a)).or_default(), sub, *location, &mut out);
            }
            Step::ViewerEvent(evt) => {
                out.judged += 1;
                on_event(
                    index,
                    viewers.entry((evt.p, &evt.a)).or_default(),
                    evt,
                    *location,
                    window,
                    &mut out,
                );
            }
        }
    }
    for ((p, a), viewer) in &viewers {
        let last = index.auctions.get(a).map_or(0, |auction| auction.versions.len() as u64);
        if let Some((.., at)) = viewer.open.filter(|_| viewer.seen < last) {
            let lines = [Some(at), viewer.line].into_iter().flatten().collect();
            out.fail(format!("{a}: viewer {p} ends at {} of {last}", viewer.seen), lines);
        }
    }
    let connected = viewers.values().filter(|viewer| viewer.open.is_some()).count() as u64;
    if let Some(all) = index.meta().viewers.filter(|all| connected < *all) {
        out.fail(
            format!("only {connected} of {all} viewers are connected at the end"),
            Vec::new(),
        );
    }
    check_auction_viewers(index, &viewers, &mut out);
    out
}

fn check_auction_viewers(index: &HistoryIndex<'_>, viewers: &HashMap<(u64, &str), ViewerState>, out: &mut CheckResult) {
    let Some(all) = index.meta().auction_viewers else {
        return;
    };
    for (a, auction) in &index.auctions {
        let last = auction.versions.len() as u64;
        let complete = viewers.iter().filter(|(key, v)| key.1 == *a && v.seen == last).count();
        if (complete as u64) < all {
            out.fail(
                format!("{a}: only {complete} of {all} viewers have the last event"),
                vec![],
            );
        }
    }
}

fn on_subscription(viewer: &mut ViewerState, sub: &Subscription, location: Location, out: &mut CheckResult) {
    if sub.ev == "close" {
        viewer.open = None;
        return;
    }
    if sub.from != viewer.seen && sub.from != 0 {
        let lines = viewer.line.into_iter().chain([location]).collect();
        out.fail(
            format!(
                "{}: viewer {} resumes from {}, not from {}",
                sub.a, sub.p, sub.from, viewer.seen
            ),
            lines,
        );
    }
    viewer.open = Some((sub.sub, sub.from, false, location));
    viewer.opened_at = sub.t;
}

fn on_event(
    index: &HistoryIndex<'_>,
    viewer: &mut ViewerState,
    evt: &ViewerEvent,
    location: Location,
    window: u64,
    out: &mut CheckResult,
) {
    let ViewerEvent { a, p, seq, .. } = evt;
    let lines = |line: Option<Location>| line.into_iter().chain([location]).collect::<Vec<_>>();
    let Some((sub, from, started, opened)) = viewer.open else {
        return out.fail(
            format!("{a}: viewer {p} received {seq} while disconnected"),
            vec![location],
        );
    };
    if sub != evt.sub {
        return out.fail(
            format!("{a}: viewer {p} received {seq} on an old connection"),
            vec![opened, location],
        );
    }
    let auction = index.auctions.get(a.as_str());
    if evt.ty == "snap" {
        // A first join may start at any version. A resume may skip ahead only by more than the window.
        let jump = seq.abs_diff(viewer.seen);
        let wait = |fault: &Fault<'_>| fault.to.min(evt.t) - fault.from.max(viewer.opened_at);
        let was_stalled = !started && index.faults.iter().any(|fault| wait(fault) >= STALL_THRESHOLD);
        if from > 0 && jump > 0 && jump <= window && !was_stalled {
            out.fail(
                format!(
                    "{a}: viewer {p} received a snapshot of {seq} within the resume window of {}",
                    viewer.seen
                ),
                vec![opened, location],
            );
        }
        if (started || from > 0) && *seq < viewer.seen {
            out.fail(
                format!("{a}: viewer {p} goes back to {seq} from {}", viewer.seen),
                lines(viewer.line),
            );
        }
    } else if *seq != viewer.seen + 1 {
        let what = if *seq <= viewer.seen { "again" } else { "too early" };
        out.fail(
            format!("{a}: viewer {p} received {seq} {what}, after {}", viewer.seen),
            lines(viewer.line),
        );
    }
    (viewer.open, viewer.seen, viewer.line) = (Some((sub, from, true, opened)), *seq, Some(location));
    check_matches_log(auction, evt, location, out);
}

/// Checks that a received event matches the log.
fn check_matches_log(
    auction: Option<&crate::index::Auction<'_>>,
    evt: &ViewerEvent,
    location: Location,
    out: &mut CheckResult,
) {
    let Some(auction) = auction.filter(|_| evt.seq > 0) else {
        return;
    };
    match auction.version(evt.seq) {
        None => out.fail(
            format!("{}: a viewer received version {}, which is in no log", evt.a, evt.seq),
            vec![location],
        ),
        Some((log, at)) => {
            let differs = evt.h != log.h
                || evt.ct.is_some_and(|ct| ct != log.ct)
                || evt.dl.is_some_and(|dl| dl != log.dl)
                || (evt.ty != "snap" && evt.ty != log.ty);
            if differs {
                out.fail(
                    format!("{}: version {} at a viewer differs from the log", evt.a, evt.seq),
                    vec![*at, location],
                );
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        check::Status,
        history::{History, Meta, Record},
    };

    /// A viewer at version 700 reconnects and receives a snapshot of version `seq`.
    fn check(seq: u64, expected: Status) {
        let sub = |sub, ev: &str, from| {
            Record::Subscription(Subscription {
                t: sub as Nanos * 10,
                p: 1,
                sub,
                a: "x".into(),
                ev: ev.into(),
                from,
                ..Subscription::default()
            })
        };
        let snap = |sub, seq| {
            Record::ViewerEvent(ViewerEvent {
                t: sub as Nanos * 10 + 1,
                p: 1,
                sub,
                a: "x".into(),
                seq,
                ty: "snap".into(),
                ..ViewerEvent::default()
            })
        };
        let meta = Meta {
            window: 256,
            ..Meta::default()
        };
        let received = [sub(1, "open", 0), snap(1, 700), sub(2, "open", 700), snap(2, seq)];
        let records: Vec<Record> = [Record::Meta(meta)].into_iter().chain(received).collect();
        let status = super::check(&HistoryIndex::of(&History::of(&records))).status();
        assert_eq!(status, expected, "from 700 to {seq}");
    }

    #[test]
    fn only_a_second_of_waiting_during_a_fault_excuses_a_snapshot() {
        for (fault_ms, expected) in [(999, Status::Fail), (1_000, Status::Pass)] {
            let (ms, p): (Nanos, u64) = (1_000_000, 1);
            let records = serde_json::json!([
                {"k": "meta", "window": 256},
                {"k": "sub", "t": 0, "p": p, "sub": 1, "ev": "open"},
                {"k": "evt", "t": 1, "p": p, "sub": 1, "ty": "snap", "seq": 7},
                {"k": "nem", "t": 2, "ev": "start"},
                {"k": "sub", "t": ms, "p": p, "sub": 2, "ev": "open", "from": 7},
                {"k": "nem", "t": ms + fault_ms * ms, "ev": "stop"},
                {"k": "evt", "t": 5_000 * ms, "p": p, "sub": 2, "ty": "snap", "seq": 9},
            ]);
            let records: Vec<Record> = serde_json::from_value(records).unwrap_or_else(|error| panic!("{error}"));
            assert_eq!(
                super::check(&HistoryIndex::of(&History::of(&records))).status(),
                expected
            );
        }
    }

    #[test]
    fn a_resume_snapshot_must_be_beyond_the_window() {
        check(1_000, Status::Pass);
        check(900, Status::Fail);
        check(5, Status::Fail);
    }
}
