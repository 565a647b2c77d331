//! Election timer tests: when a leader sends heartbeats or quiesces, and when a follower campaigns.

use super::*;

const O: TimerOptions = TimerOptions {
    heartbeat_ms: 50,
    fresh_ack_ms: 150,
    lease_ms: 300,
    stagger_ms: 75,
    quiesce_after_ms: 2_000,
    campaign_ms: 0,
};

fn leader(acked: Option<u64>, matched: bool) -> LeaderStatus {
    LeaderStatus {
        last_index: 7,
        acked,
        matched,
    }
}

/// The times of a leader's heartbeats, given its follower's acknowledgements. Ticks every 25 ms from 10,000.
fn heartbeat_times(acked: impl Fn(u64) -> Option<u64>) -> Vec<u64> {
    let mut timer = ElectionTimer::new(0);
    let options = TimerOptions {
        quiesce_after_ms: 0,
        ..O
    };
    let tick = |now: &u64| {
        timer.tick_leader(*now, &options, leader(acked(*now), true), || true) == Some(TimerAction::Heartbeat)
    };
    (10_000..10_401).step_by(25).filter(tick).collect()
}

#[test]
fn leader_sends_heartbeats_only_when_acks_are_stale() {
    assert!(
        heartbeat_times(|now| Some(now - 100)).is_empty(),
        "tick entries replace heartbeats"
    );
    assert_eq!(
        heartbeat_times(|_| None).first(),
        Some(&10_000),
        "a follower that never acknowledged"
    );
    assert_eq!(
        heartbeat_times(|_| Some(9_900)),
        (10_050..10_401).step_by(50).collect::<Vec<_>>(),
        "one that stopped"
    );
    // A follower that acknowledges each heartbeat gets one every `fresh_ack_ms`.
    let mut timer = ElectionTimer::new(0);
    let (mut acked, mut heartbeats) = (9_900, 0);
    for now in (10_000..13_000).step_by(25) {
        let options = TimerOptions {
            quiesce_after_ms: 0,
            ..O
        };
        if timer.tick_leader(now, &options, leader(Some(acked), true), || true) == Some(TimerAction::Heartbeat) {
            (acked, heartbeats) = (now, heartbeats + 1);
        }
    }
    assert_eq!(heartbeats, 20, "3,000 ms at one each 150");
}

#[test]
fn leader_quiesces_once_all_followers_agree() {
    // (name, events after the quiesce request, action on the next tick)
    type Then = fn(&mut ElectionTimer);
    let cases: [(&str, Then, Option<TimerAction>); 6] = [
        ("nothing yet", |_| {}, None),
        ("one of two", |w| w.record_quiesce_response(20_000, true), None),
        (
            "both",
            |w| (0..2).for_each(|_| w.record_quiesce_response(20_000, true)),
            Some(TimerAction::Quiesce),
        ),
        (
            "one no",
            |w| {
                [true, false]
                    .into_iter()
                    .for_each(|agreed| w.record_quiesce_response(20_000, agreed));
            },
            Some(TimerAction::Heartbeat),
        ),
        (
            "responses to an older request",
            |w| (0..2).for_each(|_| w.record_quiesce_response(19_000, true)),
            None,
        ),
        (
            "both, but there was activity",
            |w| {
                (0..2).for_each(|_| w.record_quiesce_response(20_000, true));
                w.record_activity(20_010);
            },
            Some(TimerAction::Heartbeat),
        ),
    ];
    for (name, then, next) in cases {
        let mut timer = ElectionTimer::new(0);
        // The first tick sees a new index, which counts as activity.
        assert_eq!(timer.tick_leader(10_000, &O, leader(Some(9_990), true), || true), None);
        assert_eq!(
            timer.tick_leader(20_000, &O, leader(Some(19_990), true), || true),
            Some(TimerAction::RequestQuiesce),
            "{name}"
        );
        timer.quiesce_requested(20_000, 2);
        then(&mut timer);
        assert_eq!(
            timer.tick_leader(20_025, &O, leader(Some(19_870), true), || true),
            next,
            "{name}"
        );
    }
}

#[test]
fn busy_leader_does_not_request_quiescence() {
    for (name, idle, matched, is_idle, requests) in [
        ("idle", 2_000, true, true, true),
        ("not for long enough", 1_999, true, true, false),
        ("a follower lags", 5_000, false, true, false),
        ("a timer is pending", 5_000, true, false, false),
    ] {
        let mut timer = ElectionTimer::new(0);
        timer.tick_leader(10_000, &O, leader(Some(10_000), true), || true);
        let now = 10_000 + idle;
        let next = timer.tick_leader(now, &O, leader(Some(now), matched), || is_idle);
        assert_eq!(next == Some(TimerAction::RequestQuiesce), requests, "{name}");
    }
}

#[test]
fn unanswered_quiesce_request_expires_and_heartbeats_resume() {
    let mut timer = ElectionTimer::new(0);
    timer.tick_leader(10_000, &O, leader(Some(10_000), true), || true);
    assert_eq!(
        timer.tick_leader(12_000, &O, leader(Some(12_000), true), || true),
        Some(TimerAction::RequestQuiesce)
    );
    timer.quiesce_requested(12_000, 2);
    assert_eq!(timer.tick_leader(12_149, &O, leader(Some(12_000), true), || true), None);
    assert_eq!(
        timer.tick_leader(12_150, &O, leader(Some(12_000), true), || true),
        Some(TimerAction::Heartbeat)
    );
    assert_eq!(
        timer.tick_leader(12_200, &O, leader(Some(12_150), true), || true),
        None,
        "the idle timer restarts"
    );
}

/// The first campaign of a follower whose last leader message came at 10,000. Ticks every 5 ms.
fn first_campaign(leader: Option<PeerLiveness>, rank: u64) -> Option<(TimerAction, u64)> {
    let mut timer = ElectionTimer::new(0);
    let follower = FollowerStatus {
        last_contact: 10_000,
        leader,
        rank,
        has_longer_log: false,
        is_stalled: false,
        leaving: false,
        jitter: 0,
    };
    (10_000..12_001)
        .step_by(5)
        .find_map(|now| Some((timer.tick_follower(now, &O, follower)?, now)))
}

#[test]
fn followers_campaign_in_succession_order() {
    let alive = |since| Some(PeerLiveness::Alive { since });
    let lost = |at| Some(PeerLiveness::Lost { at, exited: false });
    for (name, leader, rank, at) in [
        ("no leader is known", None, 0, 10_300),
        ("no leader is known, second", None, 1, 10_375),
        ("its node is lost", lost(10_290), 0, 10_300),
        ("its node is lost, second", lost(10_290), 1, 10_365),
        (
            "lost late: a quiesced shard gets no message for hours",
            lost(11_000),
            0,
            11_000,
        ),
        ("lost late, third", lost(11_000), 2, 11_150),
        ("its node started again", alive(10_100), 0, 10_300),
        ("its node started again, later", alive(10_500), 1, 10_575),
        ("its node is alive", alive(9_000), 0, 10_900),
        ("its node may be starting", Some(PeerLiveness::Unknown), 1, 10_975),
    ] {
        assert_eq!(
            first_campaign(leader, rank),
            Some((TimerAction::Campaign, at)),
            "{name}"
        );
    }
}

#[test]
fn node_that_is_shutting_down_never_campaigns() {
    for leaving in [false, true] {
        let follower = FollowerStatus {
            last_contact: 10_000,
            leader: None,
            rank: 0,
            has_longer_log: true,
            is_stalled: false,
            leaving,
            jitter: 0,
        };
        let action = ElectionTimer::new(0).tick_follower(12_000, &O, follower);
        assert_eq!(action, (!leaving).then_some(TimerAction::Campaign), "leaves: {leaving}");
    }
}

#[test]
fn forced_campaign_does_not_wait_for_the_lease() {
    for (name, rank, at) in [("first", 0, 10_005), ("second", 1, 10_080), ("third", 2, 10_155)] {
        let exited_at = PeerLiveness::Lost {
            at: 10_005,
            exited: true,
        };
        assert_eq!(
            first_campaign(Some(exited_at), rank),
            Some((TimerAction::ForceCampaign, at)),
            "{name}"
        );
    }
}

#[test]
fn failed_campaign_backs_off_with_jitter() {
    let mut timer = ElectionTimer::new(0);
    let follower = |jitter| FollowerStatus {
        last_contact: 10_000,
        leader: None,
        rank: 0,
        has_longer_log: false,
        is_stalled: false,
        leaving: false,
        jitter,
    };
    assert_eq!(
        timer.tick_follower(10_300, &O, follower(80)),
        Some(TimerAction::Campaign)
    );
    assert_eq!(timer.tick_follower(10_379, &O, follower(80)), None);
    assert_eq!(
        timer.tick_follower(10_380, &O, follower(80)),
        Some(TimerAction::Campaign),
        "75 and 80 % 75"
    );
}

/// The time of the next campaign after a forced one failed.
fn next_campaign_after_forced(rank: u64, has_longer_log: bool, jitter: u64) -> Option<u64> {
    let mut timer = ElectionTimer::new(0);
    let follower = |leader, rank, has_longer_log| FollowerStatus {
        last_contact: 10_000,
        leader,
        rank,
        has_longer_log,
        is_stalled: false,
        leaving: false,
        jitter,
    };
    let exited_at = PeerLiveness::Lost {
        at: 10_005,
        exited: true,
    };
    assert_eq!(
        timer.tick_follower(10_155, &O, follower(Some(exited_at), 0, false)),
        Some(TimerAction::ForceCampaign)
    );
    let mut again = (10_156..12_001)
        .filter_map(|now| Some((now, timer.tick_follower(now, &O, follower(None, rank, has_longer_log))?)));
    again.next().map(|(now, _)| now)
}

#[test]
fn rejected_forced_campaign_is_retried_at_once_with_the_longer_log() {
    for (name, rank, has_longer_log, jitter, at) in [
        ("one step plus jitter", 0, false, 30, 10_155 + 75 + 30),
        ("its log is the longer one", 0, true, 30, 10_156),
        ("its log is the shorter one", 3, false, 0, 10_155 + 75),
    ] {
        assert_eq!(
            next_campaign_after_forced(rank, has_longer_log, jitter),
            Some(at),
            "{name}"
        );
    }
}

/// openraft ignores a forced campaign if the dead leader's log never matched the local one. Repeating it would
/// leave the shard leaderless until that node returns.
#[test]
fn ignored_forced_campaign_falls_back_to_a_normal_one() {
    let mut timer = ElectionTimer::new(0);
    let mut tick = |now, at| {
        let follower = FollowerStatus {
            last_contact: 10_000,
            leader: Some(PeerLiveness::Lost { at, exited: true }),
            rank: 0,
            has_longer_log: false,
            is_stalled: false,
            leaving: false,
            jitter: 0,
        };
        timer.tick_follower(now, &O, follower)
    };
    assert_eq!(tick(10_005, 10_005), Some(TimerAction::ForceCampaign));
    let mut again = (10_006..12_001).filter_map(|now| Some((now, tick(now, 10_005)?)));
    assert_eq!(
        again.next(),
        Some((10_300, TimerAction::Campaign)),
        "when the lease expires"
    );
    assert_eq!(again.next(), Some((10_375, TimerAction::Campaign)), "a step later");
    drop(again);
    assert_eq!(
        tick(12_100, 12_090),
        Some(TimerAction::ForceCampaign),
        "when the next leader exits"
    );
}

/// A former leader has received no leader message since its own election. It must not take the shard back before
/// its successor's first heartbeat.
#[test]
fn former_leader_waits_for_its_successor() {
    let mut timer = ElectionTimer::new(0);
    timer.tick_leader(60_000, &O, leader(Some(59_990), true), || false);
    let follower = |has_longer_log| FollowerStatus {
        last_contact: 10_000,
        leader: None,
        rank: 0,
        has_longer_log,
        is_stalled: false,
        leaving: false,
        jitter: 0,
    };
    let mut ticks = (60_001..61_000).filter(|now| timer.clone().tick_follower(*now, &O, follower(false)).is_some());
    assert_eq!(ticks.next(), Some(60_300));
    assert_eq!(
        timer.tick_follower(60_001, &O, follower(true)),
        Some(TimerAction::Campaign),
        "the other candidate cannot win"
    );
}

#[test]
fn longer_log_campaigns_early_only_without_a_leader() {
    for (name, leader, expected) in [
        ("a live leader", Some(PeerLiveness::Alive { since: 9_000 }), None),
        (
            "one that is silent",
            Some(PeerLiveness::Lost {
                at: 10_000,
                exited: false,
            }),
            None,
        ),
        (
            "one that has exited",
            Some(PeerLiveness::Lost {
                at: 10_000,
                exited: true,
            }),
            Some(TimerAction::ForceCampaign),
        ),
        ("none", None, Some(TimerAction::Campaign)),
    ] {
        let follower = FollowerStatus {
            last_contact: 9_990,
            leader,
            rank: 0,
            has_longer_log: true,
            is_stalled: false,
            leaving: false,
            jitter: 0,
        };
        assert_eq!(
            ElectionTimer::new(0).tick_follower(10_001, &O, follower),
            expected,
            "{name}"
        );
    }
}

#[test]
fn intervals_follow_the_round_trip_unless_they_are_pinned() {
    let defaults = RaftOptions::default();
    assert_eq!(TimerOptions::new(&defaults, 0), O);
    let distant = TimerOptions {
        heartbeat_ms: 325,
        fresh_ack_ms: 425,
        lease_ms: 1_725,
        stagger_ms: 625,
        campaign_ms: 550,
        ..O
    };
    assert_eq!(TimerOptions::new(&defaults, 275), distant);
    let pinned = RaftOptions {
        adapt_lease: false,
        adapt_stagger: false,
        ..defaults
    };
    let pinned = TimerOptions::new(&pinned, 275);
    assert_eq!((pinned.lease_ms, pinned.stagger_ms), (300, 75));
    assert_eq!((pinned.heartbeat_ms, pinned.fresh_ack_ms), (150, 150));
}

#[test]
fn a_distant_replica_with_the_longer_log_lets_its_campaign_finish() {
    let (mut timer, options) = (ElectionTimer::new(0), TimerOptions::new(&RaftOptions::default(), 275));
    let follower = FollowerStatus {
        last_contact: 10_000,
        leader: None,
        rank: 0,
        has_longer_log: true,
        is_stalled: false,
        leaving: false,
        jitter: 0,
    };
    let campaigns = (10_000..11_200).filter(|now| timer.tick_follower(*now, &options, follower).is_some());
    assert_eq!(campaigns.collect::<Vec<_>>(), [10_000, 10_550, 11_100]);
}
