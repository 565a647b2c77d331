//! End-to-end tests of `chaos-sim`: seeds are deterministic, an injected bug is detected, and bids stay cheap.
//!
//! Needs `--features sim/world`, which the `unit` stage of `make test` turns on.

#![allow(clippy::unwrap_used)]

use std::process::Command;

/// Runs `chaos-sim`, asserts that it succeeds, and returns its counts of passed and failed seeds.
fn sim(args: &str) -> (String, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_chaos-sim"))
        .args(args.split(' '))
        .output()
        .unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(
        output.status.success(),
        "{args}: {stdout}\n{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let counted = |of: &str| {
        stdout
            .lines()
            .find_map(|line| line.strip_prefix(of))
            .unwrap_or_default()
            .to_owned()
    };
    (counted("# pass "), counted("# fail "))
}

#[test]
fn a_seed_always_produces_the_same_trace() {
    assert_eq!(sim("--seeds 10 --twice"), ("10".into(), "0".into()));
}

#[test]
fn a_seed_with_distance_and_loss_always_produces_the_same_trace() {
    assert_eq!(
        sim("--scenario distance --seconds 5 --from 5 --seeds 1 --twice"),
        ("1".into(), "0".into())
    );
}

#[test]
fn lan_timeouts_fail_at_a_distance() {
    sim("--mutant lan-timeouts");
}

#[test]
fn bids_and_ticks_stay_within_their_cost_budgets() {
    assert_eq!(sim("--scenario bid-cost --seeds 1"), ("1".into(), "0".into()));
}

/// `chaos-sim` exits with an error unless a seed detects the mutant.
#[test]
fn a_mutant_is_detected() {
    sim("--mutant ack-before-fsync");
}
