//! Tests of watermarks, leader epochs and clock stalls.

use super::*;

/// Two live auctions, `a` and `b`, each ending at 60,000.
fn two_auctions() -> TestShard {
    let mut fixture = TestShard::live(rush_terms());
    for action in [
        Action::Create(Box::new(definition(rush_terms()))),
        Action::Start { schedule_version: None },
    ] {
        assert_eq!(fixture.execute(0, command("b", "seller", None, action)).outcome, Ok(()));
    }
    fixture
}

fn backlog(list: &[(&str, u64)]) -> Vec<(AuctionId, ShardTime)> {
    list.iter()
        .map(|&(auction, time)| (id(auction), ShardTime(time)))
        .collect()
}

fn bid(auction: &str, arrived: u64, user: &str, amount: u64) -> TimedCommand {
    TimedCommand {
        arrived: ShardTime(arrived),
        command: command(auction, user, None, Action::Bid { amount }),
    }
}

fn types(done: &ApplyOutput) -> Vec<String> {
    done.events
        .iter()
        .map(|e| format!("{} {}@{}", e.auction, e.kind.type_name(), e.shard_time.0))
        .collect()
}

#[test]
fn backlog_delays_only_its_own_auctions_close() {
    let mut fixture = two_auctions();
    let late = ShardEntry {
        at: ShardTime(60_100),
        backlog: backlog(&[("a", 59_990)]),
        ..ShardEntry::default()
    };
    assert_eq!(types(&fixture.apply(late)), ["b close@60000"]);
    assert_eq!(
        (fixture.shard.watermark(&id("a")), fixture.shard.watermark(&id("b"))),
        (ShardTime(59_990), ShardTime(60_100))
    );
    assert_eq!(
        fixture.shard.lagging_below(ShardTime(60_100)).collect::<Vec<_>>(),
        [(id("a"), ShardTime(59_990))]
    );
    assert_eq!(fixture.shard.lagging_below(ShardTime(59_990)).count(), 0);
    assert_eq!(
        fixture.shard.next_deadline(),
        Some(ShardTime(60_000)),
        "still pending, still due"
    );
    // Queued bids execute at their arrival times, so only the one that arrived at the deadline is too late.
    let rest = vec![
        bid("a", 59_990, "ann", 100),
        bid("a", 59_999, "bob", 101),
        bid("a", 60_000, "ann", 500),
    ];
    let done = fixture.apply(ShardEntry {
        at: ShardTime(60_200),
        commands: rest,
        ..ShardEntry::default()
    });
    let outcomes: Vec<_> = done
        .verdicts
        .iter()
        .map(|v| v.outcome.err().map(Reason::code))
        .collect();
    assert_eq!(outcomes, [None, None, Some("closed")]);
    assert_eq!(types(&done), ["a bid@59990", "a bid@59999", "a close@60000"]);
    assert_eq!(fixture.shard.lagging_below(ShardTime(u64::MAX)).count(), 0);
    assert_eq!(fixture.shard.clamped(), 0);
}

#[test]
fn out_of_range_times_are_clamped_and_counted() {
    let mut fixture = two_auctions();
    fixture.tick(1_000);
    let rows = [
        (999, 1_000, 1),
        (1_500, 1_500, 0),
        (1_400, 1_500, 1),
        (9_999, 2_000, 1),
        (2_000, 2_000, 0),
    ];
    let commands = rows.iter().map(|&(arrived, ..)| bid("a", arrived, "ann", 1)).collect();
    let done = fixture.apply(ShardEntry {
        at: ShardTime(2_000),
        commands,
        ..ShardEntry::default()
    });
    let executed_at: Vec<u64> = done.verdicts.iter().map(|v| v.shard_time.0).collect();
    assert_eq!(executed_at, rows.map(|row| row.1));
    assert_eq!(fixture.shard.clamped(), rows.iter().map(|row| row.2).sum::<u64>());
    // An entry whose time goes backwards is clamped too, and does not move the clock.
    fixture.tick(500);
    assert_eq!((fixture.shard.time(), fixture.shard.clamped()), (ShardTime(2_000), 4));
}

#[test]
fn out_of_sequence_entries_are_void() {
    let epoch = |term, sub_epoch| LeaderEpoch { term, sub_epoch };
    let mut shard = Shard::new(RejectionLimits::default());
    let mut apply = |epoch, n| {
        let entry = ShardEntry {
            epoch,
            seq: n,
            at: ShardTime(n.min(99) * 10),
            ..ShardEntry::default()
        };
        (
            shard.apply(&entry) != ApplyResult::Void,
            shard.time().0,
            shard.next_entry_seq(),
        )
    };
    #[rustfmt::skip]
    let rows = [
        // term, turn, n -> applied, top, next n
        (1, 0, 1, false, 0, 1),   // before its marker
        (1, 0, 0, true, 0, 1),    // the marker
        (1, 0, 1, true, 10, 2),
        (1, 0, 1, false, 10, 2),  // a duplicate
        (1, 0, 3, false, 10, 2),  // a gap voids all later entries
        (1, 0, 4, false, 10, 2),
        (1, 0, 2, true, 20, 3),
        (1, 0, 0, false, 20, 3),  // a duplicate marker
        (1, 1, 0, true, 20, 1),   // the next sub-epoch
        (1, 0, 3, false, 20, 1),  // from the previous epoch
        (0, 9, 0, false, 20, 1),  // an older term
        (3, 0, 0, true, 20, 1),
        (1, 1, 1, false, 20, 1),
        (3, 0, 1, true, 20, 2),
        (3, 0, u64::MAX, false, 20, 2),
    ];
    for (term, sub_epoch, n, applied, top, next) in rows {
        assert_eq!(
            apply(epoch(term, sub_epoch), n),
            (applied, top, next),
            "({term}, {sub_epoch}) {n}"
        );
    }
}

#[test]
fn a_void_entry_leaves_no_trace() {
    let mut fixture = two_auctions();
    let digest = fixture.shard.digest();
    let entry = ShardEntry {
        seq: fixture.entry_seq + 2,
        at: ShardTime(99_999),
        commands: vec![bid("a", 5, "ann", 100)],
        ..ShardEntry::default()
    };
    assert_eq!(fixture.shard.apply(&entry), ApplyResult::Void);
    assert_eq!(fixture.shard.digest(), digest);
}

#[test]
fn stall_is_ordered_last_among_events_at_its_time() {
    let mut fixture = two_auctions();
    fixture.execute(
        0,
        command("c", "seller", None, Action::Create(Box::new(definition(rush_terms())))),
    );
    let stalls = vec![ClockStall {
        at: ShardTime(500),
        lost_ms: 80,
    }];
    // `a` lags: its commands at 500 come in the next entry, and its stall event follows them.
    let entry = ShardEntry {
        at: ShardTime(600),
        backlog: backlog(&[("a", 500)]),
        stalls,
        ..ShardEntry::default()
    };
    assert_eq!(types(&fixture.apply(entry)), ["b held@500"]);
    let commands = vec![
        bid("a", 500, "ann", 100),
        bid("a", 500, "bob", 101),
        bid("a", 501, "ann", 102),
    ];
    let done = fixture.apply(ShardEntry {
        at: ShardTime(700),
        commands,
        ..ShardEntry::default()
    });
    assert_eq!(types(&done), ["a bid@500", "a bid@500", "a held@500", "a bid@501"]);
    assert_eq!(
        fixture.shard.snapshot().stalls,
        [],
        "every auction has passed the stall"
    );
    assert_eq!(fixture.shard.clamped(), 0);
}

#[test]
fn stall_at_the_current_time_waits_for_a_later_entry() {
    let mut fixture = two_auctions();
    let stall = ClockStall {
        at: ShardTime(500),
        lost_ms: 80,
    };
    assert_eq!(
        types(&fixture.apply(ShardEntry {
            at: ShardTime(500),
            stalls: vec![stall],
            ..ShardEntry::default()
        })),
        [""; 0]
    );
    assert_eq!(types(&fixture.tick(500)), [""; 0]);
    assert_eq!(types(&fixture.tick(501)), ["a held@500", "b held@500"]);
}

#[test]
fn auction_opened_at_or_after_a_stall_emits_no_stall_event() {
    // The create and start commands are still queued when the stall is logged.
    for (start, want) in [(499, 2), (500, 1), (501, 1)] {
        let mut fixture = two_auctions();
        let stalls = vec![ClockStall {
            at: ShardTime(500),
            lost_ms: 80,
        }];
        fixture.apply(ShardEntry {
            at: ShardTime(600),
            backlog: backlog(&[("c", 400)]),
            stalls,
            ..ShardEntry::default()
        });
        let create = Action::Create(Box::new(definition(rush_terms())));
        let commands =
            [(400, create), (start, Action::Start { schedule_version: None })].map(|(at, action)| TimedCommand {
                arrived: ShardTime(at),
                command: command("c", "seller", None, action),
            });
        fixture.apply(ShardEntry {
            at: ShardTime(700),
            commands: commands.into(),
            ..ShardEntry::default()
        });
        assert_eq!(
            fixture.shard.events(&id("c"), 0, 9).unwrap().len(),
            want,
            "started at {start}"
        );
        assert_eq!(fixture.shard.clamped(), 0);
    }
}

#[test]
fn queries_report_timers_counts_and_events() {
    let mut fixture = two_auctions();
    // after | upto | whether a timer is due in that range. Both auctions end at 60,000.
    for (after, upto, want) in [
        (None, 59_999, false),
        (None, 60_000, true),
        (Some(59_999), 60_000, true),
        (Some(60_000), 99_000, false),
        (Some(u64::MAX), u64::MAX, false),
    ] {
        assert_eq!(
            fixture.shard.has_timer_within(after.map(ShardTime), ShardTime(upto)),
            want,
            "({after:?}, {upto}]"
        );
    }
    assert!(fixture.shard.has_timers());
    assert_eq!(
        (fixture.shard.next_timer(&id("a")), fixture.shard.next_timer(&id("zzz"))),
        (Some(ShardTime(60_000)), None)
    );
    fixture.execute(1, command("a", "seller", None, Action::Pause { for_ms: None }));
    assert_eq!(
        (fixture.shard.next_timer(&id("a")), fixture.shard.next_deadline()),
        (None, Some(ShardTime(60_000)))
    );
    fixture.execute(2, command("b", "seller", None, Action::Pause { for_ms: Some(5_000) }));
    assert_eq!(fixture.shard.next_deadline(), Some(ShardTime(5_002)));
    fixture.execute(
        3,
        command("b", "seller", None, Action::Cancel { reason: String::new() }),
    );
    assert!(!fixture.shard.has_timers());
    assert_eq!(fixture.shard.count(), (2, 1));
    let ids: Vec<_> = fixture.shard.views().map(|view| view.id.to_string()).collect();
    assert_eq!(ids, ["a", "b"]);
    let seqs = |after, limit| {
        let events = fixture.shard.events(&id("b"), after, limit).unwrap();
        events.iter().map(|e| e.seq).collect::<Vec<_>>()
    };
    assert_eq!(seqs(0, 9), [1, 2, 3]);
    assert_eq!(seqs(1, 1), [2]);
    assert_eq!(seqs(3, 9), [0; 0]);
    assert_eq!(seqs(u64::MAX, usize::MAX), [0; 0]);
    let view = fixture.view();
    assert_eq!((view.left_ms, view.ends_at), (Some(59_999), Some(ShardTime(60_000))));
}

#[test]
fn the_timers_of_a_shows_lots_are_tracked_through_pauses_snapshots_and_closes() {
    let mut fixture = TestShard::live_with_rules(2, rush_terms());
    assert!(!fixture.shard.has_show_timers());
    let mut terms = rush_terms();
    terms.duration_ms = 86_400_000;
    for (key, action, has_show_timers) in [
        ("create", Action::Create(Box::new(definition(terms))), false),
        ("show-1", Action::Start { schedule_version: None }, true),
        ("pause", Action::Pause { for_ms: None }, false),
        ("resume", Action::Resume, true),
    ] {
        let verdict = fixture.execute(0, command("lot", "seller", Some(key), action));
        assert_eq!(
            (verdict.outcome, fixture.shard.has_show_timers()),
            (Ok(()), has_show_timers),
            "{key}"
        );
    }
    // The other auction closes, and the lot moves into its slot.
    fixture.tick(80_000_000);
    assert!(fixture.shard.has_show_timers());
    let restored = Shard::from_snapshot(RejectionLimits::default(), fixture.shard.snapshot());
    assert!(restored.is_ok_and(|shard| shard.has_show_timers()));
    fixture.tick(86_400_000);
    assert!(!fixture.shard.has_show_timers());
}
