//! Runs the fuzz driver on a few thousand seeded inputs as part of the ordinary test suite.
//!
//! For real fuzzing, run `cargo +nightly fuzz run apply` in raft-store/auction.

#[path = "../fuzz/drive.rs"]
mod drive;

/// Pseudorandom bytes for a seed (xorshift).
fn bytes(seed: u64) -> Vec<u8> {
    let mut state = seed.wrapping_mul(0x9e37_79b9_7f4a_7c15) | 1;
    let mut next = || {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        (state >> 24) as u8
    };
    let length = 16 + usize::from(next()) * 8;
    (0..length).map(|_| next()).collect()
}

#[test]
fn arbitrary_entries_preserve_the_invariants() {
    let (mut events, mut closes) = (0, 0);
    for seed in 0..4_000 {
        let Ok(made) = std::panic::catch_unwind(|| drive::drive(&bytes(seed))) else {
            panic!("input {seed}: replay with drive(&bytes({seed}))")
        };
        events += made.0;
        closes += made.1;
    }
    // Guards against inputs that are too shallow to test anything.
    assert!(events > 5_000 && closes > 1_000, "{events} events, {closes} closes");
}

#[test]
fn empty_and_single_byte_inputs() {
    assert_eq!(drive::drive(&[]), (0, 0));
    for byte in 0..=255 {
        drive::drive(&[byte]);
        drive::drive(&[byte; 400]);
    }
}
