//! Wall-clock limits in tests.
//!
//! `make test` runs unoptimised tests in parallel, so elapsed time there says nothing about the code under test.
//! `make test-release` sets `TEST_TIMING=1`, which enforces the limits. Outcome assertions run in both suites.

use std::time::Duration;

/// Longer than any step of a test takes on a loaded machine.
const HANG_GUARD: Duration = Duration::from_secs(60);

/// Whether latency and throughput limits are enforced (`TEST_TIMING=1`).
pub fn enforced() -> bool {
    std::env::var_os("TEST_TIMING").is_some_and(|value| value == "1")
}

/// An upper bound on elapsed time: `strict` when limits are [`enforced`], otherwise at least 60 s.
///
/// For an interval that the test expects to expire, use [`window_ms`].
pub fn limit(strict: Duration) -> Duration {
    if enforced() { strict } else { strict.max(HANG_GUARD) }
}

/// An interval that must outlast some steps of a test and then expire, such as a short auction or a request deadline:
/// `strict_ms` when limits are [`enforced`], otherwise three times as long. The test waits for it, so it cannot be a
/// hang guard.
pub fn window_ms(strict_ms: u64) -> u64 {
    if enforced() { strict_ms } else { 3 * strict_ms }
}
