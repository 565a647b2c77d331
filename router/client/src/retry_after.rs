//! Reads how long a server asks its client to wait (`Retry-After`, RFC 9110, section 10.2.3).

use crate::wire::Problem;
use reqwest::header::{HeaderMap, RETRY_AFTER};
use std::time::Duration;

/// For a `busy` problem that names no delay.
const DEFAULT_BUSY_DELAY: Duration = Duration::from_secs(1);

/// The problem in an error response. Its own `retry_after_ms` is more precise than the header, so it wins.
pub(crate) fn parse_problem(headers: &HeaderMap, body: &[u8]) -> Problem {
    let mut problem: Problem = serde_json::from_slice(body).unwrap_or_default();
    let seconds = headers.get(RETRY_AFTER).and_then(|value| value.to_str().ok());
    let seconds = seconds.and_then(|text| text.trim().parse::<u32>().ok());
    problem.retry_after_ms = problem.retry_after_ms.or(seconds.map(|s| u64::from(s) * 1_000));
    problem
}

/// The delay that a problem asks for, or zero.
pub(crate) fn delay(problem: &Problem) -> Duration {
    problem.retry_after_ms.map_or(Duration::ZERO, Duration::from_millis)
}

/// The delay after an overloaded node's refusal, which had no effect. `None` for any other problem. The retry goes to
/// the same node, because a crowd that fails over at once would overload the next one too.
pub(crate) fn busy_delay(problem: &Problem) -> Option<Duration> {
    (problem.code == "busy").then(|| problem.retry_after_ms.map_or(DEFAULT_BUSY_DELAY, Duration::from_millis))
}
