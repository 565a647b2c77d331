//! `chaos-sim` as a program: a seed is the same world each time, and a world with a mistake in it is found out.
//!
//! Needs `--features sim/world`, which the `unit` stage of `make test` turns on.

#![allow(clippy::unwrap_used)]

use std::process::Command;

/// What `chaos-sim` says of itself: seeds that passed, and seeds that failed.
fn sim(words: &str) -> (String, String) {
    let output = Command::new(env!("CARGO_BIN_EXE_chaos-sim"))
        .args(words.split(' '))
        .output()
        .unwrap();
    let said = String::from_utf8_lossy(&output.stdout).into_owned();
    assert!(
        output.status.success(),
        "{words}: {said}\n{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let counted = |of: &str| {
        said.lines()
            .find_map(|line| line.strip_prefix(of))
            .unwrap_or_default()
            .to_owned()
    };
    (counted("# pass "), counted("# fail "))
}

#[test]
fn a_seed_is_the_same_world_each_time() {
    assert_eq!(sim("--seeds 10 --twice"), ("10".into(), "0".into()));
}

/// It fails unless a seed finds the mistake.
#[test]
fn a_planted_mistake_is_found() {
    sim("--plant ack-before-fsync");
}
