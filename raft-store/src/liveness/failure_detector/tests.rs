//! Failure detector tests: sequences of heartbeats and ticks, and the resulting liveness.

use super::*;

const A: NodeId = NodeId(1);

fn status(incarnation: u64) -> HeartbeatStatus {
    HeartbeatStatus {
        incarnation,
        leaving: false,
        unhealthy: false,
        next_interval_ms: 0,
    }
}

fn detector() -> FailureDetector {
    FailureDetector::new(50, 300, 1_000)
}

/// An event in a scenario: a heartbeat with its incarnation, or a tick.
enum Step {
    Heartbeat(u64),
    Tick,
}
use Step::{Heartbeat, Tick};

#[test]
fn liveness_follows_heartbeats() {
    let alive = |since| PeerLiveness::Alive { since };
    let lost = |at| PeerLiveness::Lost { at, exited: false };
    for (name, steps, expected) in [
        ("no heartbeat yet", vec![(1_100, Tick)], PeerLiveness::Unknown),
        ("no heartbeat long after startup", vec![(1_900, Tick)], lost(1_000)),
        (
            "one heartbeat",
            vec![(1_050, Heartbeat(7)), (1_100, Tick)],
            alive(1_050),
        ),
        (
            "silent, not yet lost",
            vec![(1_050, Heartbeat(7)), (1_150, Tick), (1_250, Tick), (1_349, Tick)],
            alive(1_050),
        ),
        (
            "silent, lost",
            vec![(1_050, Heartbeat(7)), (1_150, Tick), (1_250, Tick), (1_350, Tick)],
            lost(1_350),
        ),
        (
            "back",
            vec![
                (1_050, Heartbeat(7)),
                (1_200, Tick),
                (1_350, Tick),
                (1_500, Tick),
                (1_600, Heartbeat(7)),
            ],
            alive(1_600),
        ),
        (
            "a new incarnation, without a gap",
            vec![(1_050, Heartbeat(7)), (1_100, Heartbeat(8))],
            alive(1_100),
        ),
        (
            "we were frozen for two seconds",
            vec![(1_050, Heartbeat(7)), (1_100, Tick), (3_100, Tick)],
            alive(1_050),
        ),
        (
            "we were frozen, and the peer is silent since",
            vec![
                (1_050, Heartbeat(7)),
                (1_100, Tick),
                (3_100, Tick),
                (3_250, Tick),
                (3_349, Tick),
                (3_350, Tick),
            ],
            lost(3_350),
        ),
    ] {
        let mut detector = detector();
        let mut now = 0;
        for (at, step) in steps {
            now = at;
            match step {
                Heartbeat(incarnation) => drop(detector.record_heartbeat(at, A, status(incarnation))),
                Tick => drop(detector.tick(at, 0, true)),
            }
        }
        assert_eq!(detector.liveness(now, A), expected, "{name}");
    }
}

#[test]
fn killed_process_is_detected_without_a_timeout() {
    #[derive(Clone, Copy)]
    enum Signal {
        Heartbeat(u64),
        StreamCloses,
        Refused,
        StreamOpens,
    }
    use Signal::{Heartbeat, Refused, StreamCloses, StreamOpens};
    let exited = |at| PeerLiveness::Lost { at, exited: true };
    let alive = |since| PeerLiveness::Alive { since };
    for (name, signals, expected) in [
        ("its stream closes", vec![StreamCloses], alive(1_000)),
        ("a connection is refused", vec![Refused], alive(1_000)),
        ("both", vec![StreamCloses, Refused], exited(1_003)),
        ("both, the other way round", vec![Refused, StreamCloses], exited(1_003)),
        (
            "a heartbeat in between",
            vec![Refused, Heartbeat(7), StreamCloses],
            alive(1_000),
        ),
        (
            "two streams, one closes",
            vec![StreamOpens, Refused, StreamCloses],
            alive(1_000),
        ),
        (
            "it restarted",
            vec![StreamCloses, Refused, Heartbeat(8), StreamOpens],
            alive(1_004),
        ),
    ] {
        let mut detector = detector();
        detector.record_heartbeat(1_000, A, status(7));
        detector.stream_opened(A);
        let mut now = 1_001;
        for signal in signals {
            now += 1;
            match signal {
                Heartbeat(incarnation) => drop(detector.record_heartbeat(now, A, status(incarnation))),
                StreamCloses => drop(detector.stream_closed(now, A)),
                Refused => drop(detector.connection_refused(now, A)),
                StreamOpens => detector.stream_opened(A),
            }
        }
        assert_eq!(detector.liveness(now, A), expected, "{name}");
    }
    assert!(
        !detector().connection_refused(1_000, A),
        "a peer without any heartbeat may still be starting"
    );
}

fn quiesced(next: u64) -> HeartbeatStatus {
    HeartbeatStatus {
        next_interval_ms: next,
        ..status(7)
    }
}

#[test]
fn quiesced_peer_times_out_by_its_announced_interval() {
    // (name, peer's announced interval, local sleep, ticks, detection time)
    for (name, next, paused, ticks, lost) in [
        ("at the normal rate", 0, 0, vec![1_100, 1_250, 1_299, 1_300], 1_300),
        ("a quiesced peer", 500, 0, (1_100..=2_500).step_by(100).collect(), 2_500),
        (
            "an excessive interval is capped",
            1_000_000,
            0,
            (1_100..=10_000).step_by(100).collect(),
            10_000,
        ),
        ("this node is quiesced too", 500, 500, vec![1_500, 2_000, 2_500], 2_500),
        (
            "this node is quiesced, and was frozen",
            500,
            500,
            vec![1_500, 2_300, 2_800, 3_299, 3_300],
            3_300,
        ),
    ] {
        let mut detector = detector();
        detector.record_heartbeat(1_000, A, quiesced(next));
        let found = ticks
            .into_iter()
            .find(|at| !detector.tick(*at, paused, false).is_empty());
        assert_eq!(found, Some(lost), "{name}");
    }
}

const B: NodeId = NodeId(2);

/// A quiesced node whose peers A and B have both announced an interval of 500 ms.
fn all_quiesced() -> FailureDetector {
    let mut detector = detector();
    detector.record_heartbeat(1_000, A, quiesced(500));
    detector.record_heartbeat(1_000, B, quiesced(500));
    assert_eq!(detector.tick(1_000, 0, false), []);
    assert!(detector.all_quiesced());
    assert_eq!(detector.tick(1_500, 500, false), []);
    detector
}

/// Once a node wakes, it applies the normal timeout to all peers, whatever interval they announced.
#[test]
fn active_node_applies_the_normal_timeout_to_all_peers() {
    let mut local = all_quiesced();
    assert!(
        local.is_fresh(1_749, A, 150) && !local.is_fresh(1_750, A, 150),
        "fresh for its announced interval"
    );
    assert_eq!(
        local.tick(1_700, 0, true),
        [],
        "the timeout counts from this node's wake-up"
    );
    assert!(!local.all_quiesced());
    assert_eq!(
        local.record_heartbeat(1_701, B, quiesced(500)),
        HeartbeatEffect {
            newly_alive: false,
            cluster_woke: false
        }
    );
    assert_eq!(local.tick(1_850, 0, true), []);
    assert_eq!(local.tick(1_999, 0, true), []);
    assert_eq!(
        local.tick(2_000, 0, true),
        [A],
        "a live peer would have responded to the wake-up"
    );
    assert_eq!(
        local.tick(2_001, 0, true),
        [B],
        "the announced interval no longer applies to B either"
    );

    let mut frozen = all_quiesced();
    assert_eq!(frozen.tick(1_700, 0, true), []);
    assert_eq!(frozen.tick(9_000, 0, true), [], "a local freeze is discounted");
    assert_eq!(frozen.tick(9_150, 0, true), []);
    assert_eq!(frozen.tick(9_299, 0, true), []);
    assert_eq!(frozen.tick(9_300, 0, true), [A, B]);
}

#[test]
fn one_active_peer_ends_full_quiescence() {
    let mut peer = all_quiesced();
    assert_eq!(
        peer.record_heartbeat(1_700, B, status(7)),
        HeartbeatEffect {
            newly_alive: false,
            cluster_woke: true
        },
        "the active peer expects a prompt heartbeat"
    );
    assert_eq!(
        peer.record_heartbeat(1_750, B, status(7)),
        HeartbeatEffect {
            newly_alive: false,
            cluster_woke: false
        },
        "once"
    );
    assert!(!peer.all_quiesced() && peer.is_fresh(1_749, A, 150));
    assert!(!peer.is_fresh(2_000, A, 150), "A should have sped up too");
    assert_eq!(
        peer.tick(1_800, 500, false),
        [],
        "this node is quiesced, and A may only be unable to reach B"
    );
    assert_eq!(peer.tick(2_100, 500, false), [B]);
    assert!(peer.all_quiesced(), "a lost peer does not count as active");
    peer.record_heartbeat(2_200, B, quiesced(500));
    assert!(peer.all_quiesced());
}

#[test]
fn each_state_change_is_reported_once() {
    let mut detector = detector();
    assert!(detector.record_heartbeat(1_050, A, status(7)).newly_alive, "new");
    assert!(!detector.record_heartbeat(1_100, A, status(7)).newly_alive, "the same");
    let before = detector.changes();
    assert_eq!(detector.tick(1_200, 0, true), []);
    assert_eq!(detector.tick(1_399, 0, true), []);
    assert_eq!(detector.tick(1_400, 0, true), [A]);
    assert_eq!(detector.tick(1_500, 0, true), [], "already reported");
    assert_eq!((detector.changes(), detector.alive_count()), (before + 1, 0));
    let leaving = HeartbeatStatus {
        leaving: true,
        ..status(7)
    };
    assert!(detector.record_heartbeat(1_600, A, leaving).newly_alive, "back");
    assert!(detector.is_leaving(A));
    assert!(detector.is_fresh(1_649, A, 50) && !detector.is_fresh(1_650, A, 50));
    let (before, unhealthy) = (
        detector.changes(),
        HeartbeatStatus {
            unhealthy: true,
            ..status(7)
        },
    );
    assert!(
        !detector.record_heartbeat(1_660, A, unhealthy).newly_alive && detector.is_unhealthy(A),
        "the same incarnation"
    );
    assert_eq!(detector.changes(), before + 1, "but a different state");
    detector.record_heartbeat(1_670, A, status(7));
    assert!(!detector.is_unhealthy(A));
}

#[test]
fn a_distant_peer_gets_a_longer_lease_than_a_near_one() {
    let far = NodeId(2);
    // Whether this node is active, the peers' announced interval, and the silence after which each peer is lost.
    for (active, next_interval_ms, expected) in [(true, 0, [300, 1_925]), (false, 500, [1_500, 2_125])] {
        let mut detector = detector();
        for node in [A, far] {
            let status = HeartbeatStatus {
                next_interval_ms,
                ..status(7)
            };
            detector.record_heartbeat(1_000, node, status);
        }
        detector.set_extension(far, 1_625);
        let mut lost = Vec::new();
        for now in (1_025..4_000).step_by(25) {
            lost.extend(
                detector
                    .tick(now, 0, active)
                    .into_iter()
                    .map(|node| (node, now - 1_000)),
            );
        }
        assert_eq!(lost, [(A, expected[0]), (far, expected[1])]);
    }
}
