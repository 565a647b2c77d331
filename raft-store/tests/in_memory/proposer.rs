//! The proposer over an in-memory log in paused time: batching, timers, admission control, and the replies to commands
//! when proposals fail or leadership changes.

use crate::in_memory::fake_log::{FakeLog, Fault, bid, definition, follows, id, leads, seller};
use auction::{Action, Command, EventKind, FeedItem, Phase, Reason, Reply, Verdict, WallTime};
use futures_util::{StreamExt, future::join_all};
use metrics::{Counter, Gauge, Histogram, HistogramFn, Key, KeyName, Metadata, Recorder, SharedString, Unit};
use raft_store::{
    Leadership, ReplicatedLog,
    codec::{EncodedCommand, ProtoCodec as _},
    health::AdmissionLevel,
    proposer::ProposerHandle,
};
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};

const LATENCY: Duration = Duration::from_millis(3);

/// Retries a command until it gets a verdict, as an edge does.
async fn submit_until_verdict(proposer: &ProposerHandle, command: Command) -> Verdict {
    for _ in 0..200 {
        match proposer.submit(command.clone()).await {
            Reply::Verdict(verdict) => return verdict,
            _ => tokio::time::sleep(Duration::from_millis(10)).await,
        }
    }
    panic!("no verdict in 200 tries: {command:?}");
}

/// Starts a 10 s auction `lamp` on a log that commits in `LATENCY`.
async fn live() -> (Arc<FakeLog>, ProposerHandle) {
    live_over(LATENCY).await
}

async fn live_over(latency: Duration) -> (Arc<FakeLog>, ProposerHandle) {
    let log = FakeLog::new(latency);
    let proposer = log.proposer();
    // Wait out the new leader's grace period, after which the clock runs.
    tokio::time::sleep(Duration::from_millis(200)).await;
    let lamp = id("lamp");
    let create = Action::Create(Box::new(definition(10_000)));
    assert_eq!(
        submit_until_verdict(&proposer, seller(&lamp, "1", create))
            .await
            .outcome,
        Ok(())
    );
    assert_eq!(
        submit_until_verdict(&proposer, seller(&lamp, "2", Action::Start { schedule_version: None }))
            .await
            .outcome,
        Ok(())
    );
    (log, proposer)
}

fn phase(log: &FakeLog) -> Phase {
    log.state().read().shard.view(&id("lamp")).unwrap().phase
}

#[tokio::test(start_paused = true)]
async fn bid_gets_a_verdict_and_auction_closes_on_its_timer() {
    let (log, proposer) = live().await;
    let lamp = id("lamp");
    let started = tokio::time::Instant::now();
    assert_eq!(
        submit_until_verdict(&proposer, bid(&lamp, "ann", "b1", 150))
            .await
            .outcome,
        Ok(())
    );
    let mut feed = log.feed.subscribe(log.clone(), &lamp, None).await.unwrap();
    let close = loop {
        match feed.next().await.unwrap() {
            FeedItem::Event(event) if matches!(event.kind, EventKind::Close { .. }) => break event,
            _ => {}
        }
    };
    let took = started.elapsed().as_millis();
    assert!(
        (9_990..10_050).contains(&took),
        "closed after {took} ms of a 10 s auction"
    );
    assert_eq!((close.price, close.leader.clone()), (150, Some(id("ann"))));
    let late = submit_until_verdict(&proposer, bid(&lamp, "bob", "b2", 500)).await;
    assert_eq!(late.outcome, Err(Reason::Closed));
    assert_eq!(log.state().read().shard.clamped(), 0);
}

/// Group commit: an entry costs far more than a bid, so commands that arrive while one is in flight share the next.
#[tokio::test(start_paused = true)]
async fn commands_arriving_during_a_proposal_share_the_next_entry() {
    let (log, proposer) = live().await;
    let lamp = id("lamp");
    let before = log.proposals.load(Ordering::Relaxed);
    let bids = (0..20_u64).map(|n| {
        let (user, key) = (if n % 2 == 0 { "ann" } else { "bob" }, format!("b{n}"));
        let command = bid(&lamp, user, &key, 150 + n);
        let proposer = &proposer;
        async move {
            tokio::time::sleep(Duration::from_millis(n.min(1))).await;
            proposer.submit(command).await
        }
    });
    for reply in join_all(bids).await {
        assert!(
            matches!(&reply, Reply::Verdict(verdict) if verdict.outcome.is_ok()),
            "{reply:?}"
        );
    }
    let entries = log.proposals.load(Ordering::Relaxed) - before;
    // One of them may be a tick entry.
    assert!((2..=3).contains(&entries), "{entries} entries for 20 bids");
}

#[tokio::test(start_paused = true)]
async fn a_shard_without_timers_and_work_proposes_nothing() {
    let (log, proposer) = live().await;
    tokio::time::sleep(Duration::from_secs(11)).await;
    assert!(matches!(phase(&log), Phase::Closed(_)));
    let before = log.proposed();
    tokio::time::sleep(Duration::from_secs(3_600)).await;
    assert_eq!(log.proposed(), before);
    assert!(!proposer.reading().unwrap().has_timers);
}

#[tokio::test(start_paused = true)]
async fn live_auction_ticks_ten_times_a_second() {
    let (log, _proposer) = live().await;
    tokio::time::sleep(Duration::from_secs(1)).await;
    let before = log.proposed();
    tokio::time::sleep(Duration::from_secs(5)).await;
    let ticks = log.proposed() - before;
    assert!((45..=52).contains(&ticks), "{ticks} ticks in 5 s");
}

#[tokio::test(start_paused = true)]
async fn leader_reports_frequent_clock_stalls() {
    for (latency, stalls_too_often) in [(LATENCY, false), (Duration::from_millis(700), true)] {
        let (log, proposer) = live_over(latency).await;
        tokio::time::sleep(Duration::from_secs(11)).await;
        assert_eq!(
            proposer.stalls_too_often(),
            stalls_too_often,
            "commits take {latency:?}"
        );
        assert_eq!(
            matches!(phase(&log), Phase::Live),
            stalls_too_often,
            "the clock stalls without a quorum"
        );
    }
}

/// Collects the samples of the close delay histogram, in milliseconds.
#[derive(Clone, Default)]
struct CloseDelays(Arc<parking_lot::Mutex<Vec<f64>>>);

impl HistogramFn for CloseDelays {
    fn record(&self, value: f64) {
        self.0.lock().push(value);
    }
}

impl Recorder for CloseDelays {
    fn describe_counter(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_gauge(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}
    fn describe_histogram(&self, _: KeyName, _: Option<Unit>, _: SharedString) {}

    fn register_counter(&self, _: &Key, _: &Metadata<'_>) -> Counter {
        Counter::noop()
    }

    fn register_gauge(&self, _: &Key, _: &Metadata<'_>) -> Gauge {
        Gauge::noop()
    }

    fn register_histogram(&self, key: &Key, _: &Metadata<'_>) -> Histogram {
        match key.name() {
            "rushroom_shard_close_delay_seconds" => Histogram::from_arc(Arc::new(self.clone())),
            _ => Histogram::noop(),
        }
    }
}

/// A commit of 700 ms outlasts the clock's lead, so most of it does not pass in shard time.
#[tokio::test(start_paused = true)]
async fn close_delay_includes_a_clock_stall() {
    for (latency, expected_s) in [(LATENCY, 0.003..0.1), (Duration::from_millis(700), 0.7..f64::MAX)] {
        let delays = CloseDelays::default();
        let _guard = metrics::set_default_local_recorder(&delays);
        let (_log, proposer) = live_over(latency).await;
        // The stalling clock would take many minutes to reach the deadline, so the seller closes the auction.
        let cancel = seller(
            &id("lamp"),
            "3",
            Action::Cancel {
                reason: "broken".into(),
            },
        );
        assert_eq!(submit_until_verdict(&proposer, cancel).await.outcome, Ok(()));
        let samples = delays.0.lock().clone();
        assert!(
            matches!(samples[..], [delay] if expected_s.contains(&delay)),
            "{samples:?}"
        );
    }
}

#[tokio::test(start_paused = true)]
async fn follower_replies_with_a_leader_hint() {
    let log = FakeLog::new(LATENCY);
    log.set_leadership(follows(3));
    let proposer = log.proposer();
    let reply = proposer.submit(bid(&id("lamp"), "ann", "b1", 1)).await;
    assert_eq!(reply, Reply::NotLeader { hint: Some(2), term: 3 });
    assert_eq!(proposer.reading(), None);
}

#[tokio::test(start_paused = true)]
async fn rejected_proposal_starts_a_new_leader_epoch() {
    for fault in [Fault::Reject, Fault::Forget] {
        let (log, proposer) = live().await;
        let lamp = id("lamp");
        *log.fault.lock() = Some(fault);
        let first = proposer.submit(bid(&lamp, "ann", "b1", 150)).await;
        assert!(!matches!(first, Reply::Verdict(_)), "{fault:?}: {first:?}");
        let verdict = submit_until_verdict(&proposer, bid(&lamp, "ann", "b1", 150)).await;
        assert_eq!((verdict.outcome, verdict.duplicate), (Ok(()), fault == Fault::Forget));
        assert_eq!(log.state().read().shard.view(&lamp).unwrap().bids, 1);
        let epoch = proposer.reading().unwrap().epoch;
        assert_eq!((epoch.term, epoch.sub_epoch), (1, 1));
        // The clock stalled from the failure until the end of the grace period.
        assert!(proposer.stalled_total_ms() >= 150);
    }
}

/// The leader rejects a bid in an auction's last 50 ms, and an edge that is 240 ms away resends it.
#[tokio::test(start_paused = true)]
async fn grace_period_lasts_until_a_distant_edge_has_resent() {
    const ROUND_TRIP_MS: u64 = 240;
    for (known_round_trip_ms, counts) in [(ROUND_TRIP_MS, true), (0, false)] {
        let (log, proposer) = live().await;
        log.edge_round_trip_ms.store(known_round_trip_ms, Ordering::Relaxed);
        let lamp = id("lamp");
        let ends_at = log.state().read().shard.view(&lamp).unwrap().ends_at.unwrap();
        while ends_at.since(proposer.reading().unwrap().now) > 50 {
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
        *log.fault.lock() = Some(Fault::Reject);
        let first = proposer.submit(bid(&lamp, "ann", "b1", 150)).await;
        assert!(!matches!(first, Reply::Verdict(_)), "{first:?}");
        // The rejection and the retry take one round trip, and a redirect takes another.
        tokio::time::sleep(Duration::from_millis(2 * ROUND_TRIP_MS)).await;
        let verdict = submit_until_verdict(&proposer, bid(&lamp, "ann", "b1", 150)).await;
        assert_eq!(verdict.outcome.is_ok(), counts, "{verdict:?}");
    }
}

/// Consecutive leader epochs that end before the clock advances all measure their stall from the same
/// `top_received_at`. The outage must be counted once, not once per epoch.
#[tokio::test(start_paused = true)]
async fn clock_stall_is_counted_once_across_epochs() {
    const OUTAGE: Duration = Duration::from_secs(10);
    let (log, proposer) = live().await;
    let lamp = id("lamp");
    *log.received_at.lock() = std::time::Instant::now().checked_sub(OUTAGE);
    for (turn, amount) in (1..=4).zip(150..) {
        // Only commands create entries during the grace period, so this ends the epoch before the clock advances.
        *log.fault.lock() = Some(Fault::Reject);
        let reply = proposer.submit(bid(&lamp, "ann", "b", amount)).await;
        assert!(!matches!(reply, Reply::Verdict(_)), "{reply:?}");
        let leading = async {
            while proposer.reading().is_none_or(|reading| reading.epoch.sub_epoch < turn) {
                tokio::time::sleep(Duration::from_millis(1)).await;
            }
        };
        tokio::time::timeout(Duration::from_secs(1), leading).await.unwrap();
    }
    let stalled = proposer.stalled_total_ms();
    let outage = OUTAGE.as_millis() as u64;
    assert!(
        (outage..outage + 2_000).contains(&stalled),
        "{stalled} ms of one outage"
    );
}

/// A leader counts the outage that deposes it. If it is elected again, its new epoch measures the same outage.
#[tokio::test(start_paused = true)]
async fn clock_stall_is_counted_once_when_the_stalled_leader_is_elected_again() {
    const OUTAGE: Duration = Duration::from_secs(10);
    let (log, proposer) = live().await;
    let lamp = id("lamp");
    tokio::time::sleep(Duration::from_secs(1)).await;
    *log.fault.lock() = Some(Fault::Stall);
    let deposed = async {
        tokio::time::sleep(OUTAGE).await;
        log.set_leadership(follows(2));
    };
    tokio::join!(proposer.submit(bid(&lamp, "ann", "b", 150)), deposed);
    *log.fault.lock() = None;
    *log.received_at.lock() = std::time::Instant::now().checked_sub(OUTAGE);
    log.set_leadership(leads(3));
    submit_until_verdict(&proposer, bid(&lamp, "ann", "b", 150)).await;
    let stalled = proposer.stalled_total_ms();
    let outage = OUTAGE.as_millis() as u64;
    assert!(
        (outage..outage + 2_000).contains(&stalled),
        "{stalled} ms of one outage"
    );
}

#[tokio::test(start_paused = true)]
async fn losing_leadership_fails_all_pending_commands() {
    let (log, proposer) = live().await;
    let lamp = id("lamp");
    *log.fault.lock() = Some(Fault::Stall);
    let sends = (0..300).map(|k| proposer.submit(bid(&lamp, &format!("p{k}"), "b", 200 + k)));
    let deposed = async {
        tokio::time::sleep(Duration::from_millis(20)).await;
        log.set_leadership(follows(2));
    };
    let (replies, ()) = tokio::join!(join_all(sends), deposed);
    let unknown = replies.iter().filter(|reply| **reply == Reply::Unknown).count();
    let elsewhere = replies
        .iter()
        .filter(|reply| **reply == Reply::NotLeader { hint: Some(2), term: 2 })
        .count();
    let busy = replies
        .iter()
        .filter(|reply| matches!(reply, Reply::Busy { .. }))
        .count();
    assert_eq!(unknown, 256, "a full window was in flight");
    assert!(
        elsewhere > 0 && elsewhere + busy == 44,
        "{elsewhere} waited, {busy} were shed"
    );
    // Leading again in a later term, the replica accepts a retry of the first bid.
    *log.fault.lock() = None;
    log.set_leadership(leads(3));
    assert_eq!(
        submit_until_verdict(&proposer, bid(&lamp, "p0", "b", 200))
            .await
            .outcome,
        Ok(())
    );
}

#[tokio::test(start_paused = true)]
async fn log_gets_the_original_senders_bytes_and_not_those_of_a_joined_retry() {
    let (log, proposer) = live().await;
    let original = bid(&id("lamp"), "ann", "b1", 150);
    let request = original.to_bytes();
    let retry = Command {
        first_sent: Some(auction::ShardTime(1)),
        ..original
    };
    log.encoded.lock().clear();
    let received = EncodedCommand::decode(request.clone()).unwrap();
    let (first, second) = tokio::join!(proposer.submit(received), proposer.submit(retry));
    assert!(matches!(&first, Reply::Verdict(v) if v.outcome == Ok(())), "{first:?}");
    assert_eq!(first, second);
    let logged: Vec<_> = log.encoded.lock().iter().map(|bytes| bytes.as_ptr()).collect();
    assert_eq!(logged, [request.as_ptr()]);
}

#[tokio::test(start_paused = true)]
async fn retried_command_is_idempotent() {
    let (log, proposer) = live().await;
    let lamp = id("lamp");
    let sends = (0..20).map(|_| proposer.submit(bid(&lamp, "ann", "b1", 150)));
    let other = proposer.submit(bid(&lamp, "ann", "b1", 151));
    let (replies, other) = tokio::join!(join_all(sends), other);
    for reply in &replies {
        assert!(
            matches!(reply, Reply::Verdict(v) if v.outcome == Ok(()) && v.seq == 2),
            "{reply:?}"
        );
    }
    assert_eq!(other, Reply::NotExecuted);
    let again = submit_until_verdict(&proposer, bid(&lamp, "ann", "b1", 150)).await;
    assert_eq!((again.outcome, again.duplicate), (Ok(()), true));
    assert_eq!(
        submit_until_verdict(&proposer, bid(&lamp, "ann", "b1", 151))
            .await
            .outcome,
        Err(Reason::DupBody)
    );
    assert_eq!(log.state().read().shard.view(&lamp).unwrap().bids, 1);
}

#[tokio::test(start_paused = true)]
async fn a_scheduled_auction_starts_at_its_wall_time() {
    let log = FakeLog::new(LATENCY);
    let proposer = log.proposer();
    let lamp = id("lamp");
    submit_until_verdict(
        &proposer,
        seller(&lamp, "1", Action::Create(Box::new(definition(10_000)))),
    )
    .await;
    submit_until_verdict(
        &proposer,
        seller(
            &lamp,
            "2",
            Action::Schedule {
                start_wall_ms: 1_005_000,
            },
        ),
    )
    .await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    assert_eq!(phase(&log), Phase::Scheduled, "its wall time has not come");
    log.wall.store(1_005_000, Ordering::Relaxed);
    tokio::time::sleep(Duration::from_millis(1_020)).await;
    assert_eq!(phase(&log), Phase::Live);
    let (ms, error_ms) = (1_005_000, 3);
    assert_eq!(
        *log.walls.lock(),
        [WallTime { ms, error_ms }],
        "recorded in the entry that starts it"
    );
}

#[tokio::test(start_paused = true)]
async fn leadership_transfer_pauses_admission_and_resumes_on_failure() {
    let (log, proposer) = live().await;
    let lamp = id("lamp");
    let (reply, still) = tokio::join!(
        proposer.submit(bid(&lamp, "ann", "b1", 150)),
        proposer.pause_and_drain()
    );
    assert!(still && matches!(reply, Reply::Verdict(_)));
    let at = log.proposed();
    let late = proposer.submit(bid(&lamp, "bob", "b2", 160));
    tokio::pin!(late);
    let soon = tokio::time::timeout(Duration::from_millis(40), &mut late).await;
    assert!(soon.is_err(), "the bid waits for admission: {soon:?}");
    assert_eq!(log.proposed(), at);
    assert!(matches!(late.await, Reply::Verdict(Verdict { outcome: Ok(()), .. })));
}

/// Submits a bid under leadership `now`, which changes to `then` after 20 ms. Returns the reply and its latency in ms.
async fn bid_across_leader_change(now: Leadership, then: Option<Leadership>) -> (Reply, u128) {
    let log = FakeLog::new(LATENCY);
    log.set_leadership(now);
    let proposer = log.proposer();
    let started = tokio::time::Instant::now();
    let changes = async {
        tokio::time::sleep(Duration::from_millis(20)).await;
        then.into_iter().for_each(|then| log.set_leadership(then));
    };
    let (reply, ()) = tokio::join!(proposer.submit(bid(&id("lamp"), "ann", "b", 1)), changes);
    (reply, started.elapsed().as_millis())
}

#[tokio::test(start_paused = true)]
async fn bid_waits_for_admission_during_a_leader_change() {
    let no_leader = Leadership {
        leader: None,
        ..follows(3)
    };
    let elsewhere = Reply::NotLeader { hint: Some(2), term: 4 };
    assert_eq!(
        bid_across_leader_change(no_leader, Some(follows(4))).await,
        (elsewhere, 20),
        "redirected once the leader is known"
    );
    let (reply, after) = bid_across_leader_change(no_leader, Some(leads(4))).await;
    assert!(matches!(reply, Reply::Verdict(_)), "executed locally: {reply:?}");
    assert!((23..40).contains(&after), "once the leader epoch has begun: {after} ms");
    let lost = Reply::NotLeader { hint: None, term: 3 };
    assert_eq!(
        bid_across_leader_change(no_leader, None).await,
        (lost, 100),
        "the wait is bounded"
    );
}

/// Low disk space only restricts admission. Retries keep their verdicts, auctions still close, and refused command ids
/// succeed once there is space again.
#[tokio::test(start_paused = true)]
async fn full_disk_restricts_admission() {
    let (log, proposer) = live().await;
    let (lamp, vase) = (id("lamp"), id("vase"));
    assert_eq!(
        submit_until_verdict(&proposer, bid(&lamp, "ann", "b1", 150))
            .await
            .outcome,
        Ok(())
    );
    let create = || seller(&vase, "1", Action::Create(Box::new(definition(10_000))));
    let refused = |reply: Reply| matches!(reply, Reply::DiskFull { retry_after_ms } if retry_after_ms > 0);
    proposer.set_admission_level(AdmissionLevel::NoNewAuctions);
    assert!(refused(proposer.submit(create()).await));
    assert_eq!(
        submit_until_verdict(&proposer, bid(&lamp, "bob", "b2", 160))
            .await
            .outcome,
        Ok(())
    );
    proposer.set_admission_level(AdmissionLevel::NoBids);
    let at = log.proposed();
    assert!(refused(proposer.submit(bid(&lamp, "ann", "b3", 170)).await));
    assert_eq!(log.proposed(), at, "nothing was logged for it");
    assert!(
        submit_until_verdict(&proposer, bid(&lamp, "bob", "b2", 160))
            .await
            .duplicate
    );
    assert_eq!(
        submit_until_verdict(&proposer, bid(&lamp, "cec", "b4", 1))
            .await
            .outcome,
        Err(Reason::Low)
    );
    proposer.set_admission_level(AdmissionLevel::All);
    assert_eq!(
        submit_until_verdict(&proposer, bid(&lamp, "ann", "b3", 170))
            .await
            .outcome,
        Ok(())
    );
    assert_eq!(submit_until_verdict(&proposer, create()).await.outcome, Ok(()));
    proposer.set_admission_level(AdmissionLevel::NoBids);
    tokio::time::sleep(Duration::from_secs(12)).await;
    assert!(
        matches!(phase(&log), Phase::Closed { .. }),
        "a close bypasses admission control: {:?}",
        phase(&log)
    );
}

/// A scheduled start waits while bids are not admitted, because no one could bid.
#[tokio::test(start_paused = true)]
async fn due_start_waits_for_disk_space() {
    let log = FakeLog::new(LATENCY);
    let proposer = log.proposer();
    tokio::time::sleep(Duration::from_millis(200)).await;
    log.wall.store(1_000_000, Ordering::Relaxed);
    let lamp = id("lamp");
    submit_until_verdict(
        &proposer,
        seller(&lamp, "1", Action::Create(Box::new(definition(10_000)))),
    )
    .await;
    let schedule = Action::Schedule {
        start_wall_ms: 1_005_000,
    };
    submit_until_verdict(&proposer, seller(&lamp, "2", schedule)).await;
    proposer.set_admission_level(AdmissionLevel::NoBids);
    log.wall.store(1_006_000, Ordering::Relaxed);
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(phase(&log), Phase::Scheduled);
    proposer.set_admission_level(AdmissionLevel::All);
    tokio::time::sleep(Duration::from_millis(1_020)).await;
    assert_eq!(phase(&log), Phase::Live);
}

#[tokio::test(start_paused = true)]
async fn hot_auction_is_shed_and_a_quiet_one_is_not() {
    let (log, proposer) = live().await;
    let (lamp, vase) = (id("lamp"), id("vase"));
    submit_until_verdict(
        &proposer,
        seller(&vase, "1", Action::Create(Box::new(definition(10_000)))),
    )
    .await;
    submit_until_verdict(&proposer, seller(&vase, "2", Action::Start { schedule_version: None })).await;
    let hot = (0..20_000).map(|k| proposer.submit(bid(&lamp, &format!("p{k}"), "b", 200 + k)));
    let quiet = async {
        tokio::task::yield_now().await;
        proposer.submit(bid(&vase, "ann", "b", 150)).await
    };
    let (hot, quiet) = tokio::join!(join_all(hot), quiet);
    let busy = hot.iter().filter(|reply| matches!(reply, Reply::Busy { .. })).count();
    assert!(busy > 0, "all 20,000 concurrent bids were admitted");
    assert!(matches!(quiet, Reply::Verdict(v) if v.outcome == Ok(())));
    assert_eq!(log.state().read().shard.clamped(), 0);
}

#[tokio::test(start_paused = true)]
async fn shutdown_fails_pending_commands() {
    let (log, proposer) = live().await;
    *log.fault.lock() = Some(Fault::Stall);
    let stop = async {
        tokio::time::sleep(Duration::from_millis(10)).await;
        proposer.shutdown().await;
    };
    let (reply, ()) = tokio::join!(proposer.submit(bid(&id("lamp"), "ann", "b1", 150)), stop);
    assert_eq!(reply, Reply::Unknown);
}
