//! Tests C8 and C9 on a leader failure with a backlog, and on clocks that really jump by the same amount. The watermark
//! of `x` is 208 ms behind, and the next leader epoch begins at 1000.
//!
//! ```text
//!   harness  4600      4990 5000 ......... 5400 ......... 5550   5551            7550
//!   clock     600       990 1000 --------- fault, grace - 1000   1001            3000: `z` closes
//!                            x has watermark 792 at version 2
//! ```

use super::super::{Status, c08_close, c09_clock};
use crate::{
    history::{
        Backlog, Completion, FaultEvent, History, Invocation, Log, Meta, Nanos, Record, Subscription, ViewerEvent,
    },
    index::HistoryIndex,
};

const MS: Nanos = 1_000_000;
const BASE: u64 = 1_000;
const WATERMARK: u64 = 792;
const Z_CLOSES: u64 = 3_000;

/// A bid: (auction, version created, timestamp, invocation time, completion time). Harness times are in ms.
type Bid = (&'static str, u64, u64, i64, i64);

/// Bids before the leader fails.
const BEFORE: [Bid; 3] = [
    ("y", 2, 600, 4_598, 4_603),
    ("x", 2, 700, 4_699, 4_704),
    ("y", 3, 990, 4_989, 4_995),
];
/// A bid on the backlogged auction during the grace period, and one on another auction just after it.
const IN_GRACE: Bid = ("x", 3, WATERMARK, 5_540, 5_548);
const AFTER: Bid = ("y", 4, 1_002, 5_551, 5_556);

struct Scenario {
    bids: Vec<Bid>,
    backlogs: Vec<Backlog>,
    /// Whether a bid on `x` was in flight when the leader failed.
    bid_in_flight: bool,
    /// When the close of `z` was observed, in ms.
    seen: i64,
    /// When the viewer of that close connected, in ms.
    connected_at: Option<i64>,
}

fn backlog() -> Backlog {
    Backlog {
        t: 5_401 * MS,
        node: 1,
        term: 2,
        base: BASE,
        a: "x".into(),
        ct: WATERMARK,
        seq: 2,
        ..Backlog::default()
    }
}

impl Scenario {
    fn of(more: &[Bid], backlogs: Vec<Backlog>) -> Scenario {
        Scenario {
            bids: BEFORE.iter().chain(more).copied().collect(),
            backlogs,
            bid_in_flight: true,
            seen: 7_555,
            connected_at: None,
        }
    }

    fn to_records(&self) -> Vec<Record> {
        let mut records = vec![Record::Meta(Meta {
            eps_ms: 350,
            ..Meta::default()
        })];
        for a in ["x", "y", "z"] {
            records.push(log(a, 1, "open", 100, "", Z_CLOSES));
        }
        records.push(log("z", 2, "close", Z_CLOSES, "", Z_CLOSES));
        for (n, bid) in self.bids.iter().enumerate() {
            records.extend(bid_records(n as u64 + 10, *bid));
        }
        if self.bid_in_flight {
            records.push(call(1, "x", 4_792));
        }
        for (ev, t) in [("start", 5_000), ("stop", 5_400)] {
            records.push(Record::FaultEvent(FaultEvent {
                t: t * MS,
                ev: ev.into(),
                ..FaultEvent::default()
            }));
        }
        records.extend(self.backlogs.iter().cloned().map(Record::Backlog));
        if let Some(t) = self.connected_at {
            records.push(Record::Subscription(Subscription {
                t: t * MS,
                sub: 7,
                a: "z".into(),
                ev: "open".into(),
                ..Subscription::default()
            }));
        }
        records.push(Record::ViewerEvent(ViewerEvent {
            t: self.seen * MS,
            sub: 7,
            a: "z".into(),
            seq: 2,
            ty: "close".into(),
            ..ViewerEvent::default()
        }));
        records
    }

    /// Whether C8 and C9 fail.
    fn fails(&self) -> (bool, bool) {
        let history = History::of(&self.to_records());
        let index = HistoryIndex::of(&history);
        let failed = |outcome: super::CheckResult| outcome.status() == Status::Fail;
        (failed(c08_close::check(&index)), failed(c09_clock::check(&index)))
    }
}

fn log(a: &str, seq: u64, ty: &str, ct: u64, idem: &str, dl: u64) -> Record {
    Record::Log(Log {
        node: 1,
        a: a.into(),
        seq,
        ty: ty.into(),
        idem: idem.into(),
        bidder: if idem.is_empty() { "" } else { "ann" }.into(),
        amt: (ty == "close").then_some(0),
        ct,
        dl,
        ..Log::default()
    })
}

fn call(op: u64, a: &str, t: i64) -> Record {
    Record::Invocation(Invocation {
        t: t * MS,
        p: op,
        op,
        f: "bid".into(),
        a: a.into(),
        idem: Some(format!("i{op}")),
        bidder: Some("ann".into()),
        ..Invocation::default()
    })
}

fn bid_records(op: u64, (a, seq, ct, inv, ret): Bid) -> [Record; 3] {
    let ret = Record::Completion(Completion {
        t: ret * MS,
        p: op,
        op,
        st: "ok".into(),
        seq: Some(seq),
        ct: Some(ct),
        ..Completion::default()
    });
    [call(op, a, inv), ret, log(a, seq, "bid", ct, &format!("i{op}"), 9_000)]
}

fn check(what: &str, scenario: &Scenario, c8: bool, c9: bool) {
    assert_eq!(scenario.fails(), (c8, c9), "{what}: whether C8 and C9 fail");
}

#[test]
fn a_reported_backlog_is_not_a_clock_jump() {
    check("no backlog", &Scenario::of(&[AFTER], vec![]), false, false);
    let honest = Scenario::of(&[IN_GRACE, AFTER], vec![backlog()]);
    check("a reported backlog", &honest, false, false);
    // Without a backlog record for this auction, the timestamp is taken as a reading.
    check(
        "an unreported backlog",
        &Scenario::of(&[IN_GRACE, AFTER], vec![]),
        true,
        true,
    );
    let another = Backlog {
        a: "y".into(),
        seq: 4,
        ..backlog()
    };
    check(
        "a backlog of another auction",
        &Scenario::of(&[IN_GRACE, AFTER], vec![another]),
        true,
        true,
    );
    // A timestamp from the previous epoch is a reading, however far below the base. Had the clock already reached the
    // base, it would have gone backwards.
    let late = Backlog { seq: 3, ..backlog() };
    check(
        "evaluated in the previous epoch",
        &Scenario::of(&[IN_GRACE, AFTER], vec![late]),
        true,
        true,
    );
}

#[test]
fn a_backlog_does_not_hide_a_real_jump() {
    // The clock resumes at 1208 instead of 1000. The bid after the grace period and the close of `z` both show it.
    let mut jump = Scenario::of(&[IN_GRACE, ("y", 4, 1_210, 5_551, 5_556)], vec![backlog()]);
    jump.seen = 7_347;
    check("the clock jumped", &jump, true, true);
    // After the grace period, the backlogged auction's own timestamps are ordinary readings.
    let own = Scenario::of(&[IN_GRACE, ("x", 4, 1_210, 5_551, 5_556), AFTER], vec![backlog()]);
    check("in the backlogged auction", &own, false, true);
    // The tolerance is exactly 20 ms, as without a backlog.
    let by = |ms| Scenario::of(&[IN_GRACE, ("y", 4, BASE + 16 + ms, 5_551, 5_556)], vec![backlog()]);
    check("20 ms proven gain", &by(20), false, false);
    check("21 ms proven gain", &by(21), false, true);
    // Timestamping from the watermark after the clock has resumed would give bidders extra time.
    let given = Scenario::of(&[("x", 3, WATERMARK, 5_700, 5_705), AFTER], vec![backlog()]);
    check(
        "timestamped from the watermark after the grace period",
        &given,
        true,
        true,
    );
}

#[test]
fn inconsistent_backlog_records_fail() {
    let with = |backlogs: Vec<Backlog>| Scenario::of(&[IN_GRACE, AFTER], backlogs);
    let base = |base| with(vec![Backlog { base, ..backlog() }]);
    check(
        "a base too high: the clock would have jumped",
        &base(BASE + 208),
        false,
        true,
    );
    check("a base too low", &base(WATERMARK + 1), true, true);
    check("a base at the watermark", &base(WATERMARK), true, true);
    let other = |other: Backlog| with(vec![backlog(), Backlog { node: 2, ..other }]);
    check("two replicas agree", &other(backlog()), false, false);
    for (what, mismatch) in [
        (
            "another base",
            Backlog {
                base: BASE + 1,
                ..backlog()
            },
        ),
        (
            "another watermark",
            Backlog {
                ct: WATERMARK - 1,
                ..backlog()
            },
        ),
        ("another version", Backlog { seq: 1, ..backlog() }),
    ] {
        check(what, &other(mismatch), false, true);
    }
    let next = |base| Backlog {
        term: 3,
        base,
        seq: 3,
        ..backlog()
    };
    check(
        "the next epoch has the same base",
        &with(vec![backlog(), next(BASE)]),
        false,
        false,
    );
    check(
        "the next epoch has a lower base",
        &with(vec![backlog(), next(BASE - 1)]),
        false,
        true,
    );
    let over = with(vec![Backlog {
        ct: WATERMARK + 1,
        ..backlog()
    }]);
    check("timestamped below the watermark", &over, false, true);
    let under = with(vec![Backlog { ct: 699, ..backlog() }]);
    check("a watermark below an earlier timestamp", &under, false, true);
    let mut idle = Scenario::of(&[IN_GRACE, AFTER], vec![backlog()]);
    idle.bid_in_flight = false;
    // The only bid on `x` was invoked after the leader change.
    check("no command was in flight", &idle, false, true);
}

#[test]
fn later_bids_do_not_hide_a_late_close() {
    let seen = |seen| Scenario {
        seen,
        ..Scenario::of(&[AFTER, ("y", 5, 3_600, 8_149, 8_154)], vec![])
    };
    // By the bid acknowledged at 5,556 with timestamp 1,002, the close is due by 7,554.
    check("600 ms late", &seen(8_154), false, false);
    check("601 ms late", &seen(8_155), true, false);
    // Lateness counts from the viewer's connection only if that is after the close was due.
    let connected_at = |from, at| Scenario {
        connected_at: Some(from),
        ..seen(at)
    };
    check(
        "601 ms late, watched since then",
        &connected_at(7_554, 8_155),
        true,
        false,
    );
    check(
        "600 ms after the stream was opened",
        &connected_at(8_500, 9_100),
        false,
        false,
    );
    check(
        "601 ms after the stream was opened",
        &connected_at(8_500, 9_101),
        true,
        false,
    );
}
