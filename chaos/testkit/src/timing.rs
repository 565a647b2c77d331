//! Wall-clock limits in tests.
//!
//! `make test` runs unoptimised tests in parallel, so elapsed time there says nothing about the code under test.
//! `make test-full` sets `TEST_TIMING=1`, which enforces the limits. Outcome assertions run in both suites.

use std::time::Duration;

/// Longer than any step of a test takes on a loaded machine.
const HANG_GUARD: Duration = Duration::from_secs(60);

/// Whether latency and throughput limits are enforced (`TEST_TIMING=1`).
pub fn enforced() -> bool {
    std::env::var_os("TEST_TIMING").is_some_and(|value| value == "1")
}

/// An upper bound on elapsed time: `strict` when limits are [`enforced`], otherwise at least 60 s.
///
/// Do not use it for an interval that the test expects to expire.
pub fn limit(strict: Duration) -> Duration {
    if enforced() { strict } else { strict.max(HANG_GUARD) }
}
