//! Seeds for randomized tests that do not use `proptest!`. They follow proptest's variable, so one number repeats a run.

/// The seed of this test run: `PROPTEST_RNG_SEED`, or 0 if it is unset. Panics if it is not a number.
pub fn of_run() -> u64 {
    let Ok(text) = std::env::var("PROPTEST_RNG_SEED") else {
        return 0;
    };
    text.parse()
        .unwrap_or_else(|_| panic!("PROPTEST_RNG_SEED must be a number, not {text:?}"))
}

/// The seeds `0..count`, and those of the `count` seeds from [`of_run`] that are not among them. The fixed seeds always
/// run, because tests assert that they reach rare cases.
pub fn fixed_and_varied(count: u64) -> Vec<u64> {
    let first = of_run();
    (0..count)
        .chain(first.max(count)..first.saturating_add(count))
        .collect()
}
