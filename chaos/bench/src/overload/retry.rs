//! Why a request failed, and when a client repeats it.
//!
//! As on the page, a refused request waits as long as it is told, and one that times out is tried up to four times.
//! With `--no-retries`, either failure ends the operation. The exception is a sale that has been listed, whose parties
//! would not walk away after a refusal.

use std::time::Duration;
use tokio::time;

/// `CALL_MS`, `TRIES` and the pause of `router/web/src/net/client.ts`.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(8);
const PAGE_TRIES: u32 = 4;
const PAGE_PAUSE: Duration = Duration::from_millis(200);
/// How long the page repeats a request that is `busy` (`net/busy.ts`), and a connection or a join (`core/backoff.ts`).
pub(super) const REQUEST_PATIENCE: Duration = Duration::from_secs(30);
pub(super) const JOIN_PATIENCE: Duration = Duration::from_secs(300);

#[derive(Clone, PartialEq, Debug)]
pub(super) enum Failure {
    /// The node did not execute the request (503). An overloaded one says when to retry.
    Refused(Option<Duration>),
    /// No response in time, or the node's own `timeout`. The outcome is unknown.
    TimedOut,
    /// A limit per user or address applied (429), so the load has too few users.
    RateLimited,
    /// The generator ran out of sockets or fell behind its schedule.
    NotSent,
    /// A broken connection or an unexpected response.
    Error(String),
}

impl Failure {
    /// Classifies a problem document by its HTTP status.
    pub(super) fn of_problem(status: u64, retry_after: Option<Duration>, text: &[u8]) -> Failure {
        match status {
            503 => Failure::Refused(retry_after),
            504 => Failure::TimedOut,
            429 => Failure::RateLimited,
            _ => Failure::Error(format!("{status}: {}", String::from_utf8_lossy(text))),
        }
    }

    /// The HTTP status of an unexpected response.
    pub(super) fn status(&self) -> Option<u16> {
        let Failure::Error(text) = self else { return None };
        text.split_once(':')?.0.parse().ok()
    }

    pub(super) fn error(cause: impl std::fmt::Display) -> Failure {
        Failure::Error(cause.to_string())
    }
}

impl std::fmt::Display for Failure {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{self:?}")
    }
}

impl std::error::Error for Failure {}

/// Which failures a client retries.
#[derive(Clone, Copy, PartialEq, Debug)]
pub(super) enum Retry {
    Never,
    Refusals,
    /// Refusals and timeouts, as the page does.
    LikePage,
}

impl Retry {
    /// The pause before the next try, or `None` if the client gives up. `failures` counts those that are not `busy`.
    fn pause(self, failure: &Failure, failures: u32, patience_left: Duration) -> Option<Duration> {
        let pause = match (self, failure) {
            (Retry::Never, _) => return None,
            (_, Failure::Refused(Some(after))) => return (*after <= patience_left).then_some(*after),
            (_, Failure::Refused(None)) | (Retry::LikePage, Failure::TimedOut) => PAGE_PAUSE * failures,
            _ => return None,
        };
        (failures < PAGE_TRIES).then_some(pause)
    }
}

/// The requests of one operation.
pub(super) struct Requests {
    pub(super) retry: Retry,
    pub(super) sent: u32,
    pub(super) has_succeeded: bool,
    pub(super) has_timed_out: bool,
    /// The longest that a refusal took to arrive.
    pub(super) slowest_refusal: Option<Duration>,
}

impl Requests {
    pub(super) fn new(retry: Retry) -> Requests {
        Requests {
            retry,
            sent: 0,
            has_succeeded: false,
            has_timed_out: false,
            slowest_refusal: None,
        }
    }

    /// Makes a request with the timeout, and repeats it if the policy says so.
    pub(super) async fn send<T, F>(&mut self, request: impl Fn() -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        self.send_within(REQUEST_PATIENCE, request).await
    }

    /// Like `send`, and repeats a request that is `busy` for as long as `patience`.
    pub(super) async fn send_within<T, F>(&mut self, patience: Duration, request: impl Fn() -> F) -> Result<T, Failure>
    where
        F: Future<Output = Result<T, Failure>>,
    {
        let first_sent = time::Instant::now();
        let mut failures = 0;
        loop {
            self.sent += 1;
            let began = time::Instant::now();
            let failure = match time::timeout(REQUEST_TIMEOUT, request()).await {
                Ok(Ok(response)) => {
                    self.has_succeeded = true;
                    return Ok(response);
                }
                Ok(Err(failure)) => failure,
                Err(_) => Failure::TimedOut,
            };
            self.has_timed_out |= failure == Failure::TimedOut;
            if let Failure::Refused(_) = failure {
                self.slowest_refusal = self.slowest_refusal.max(Some(began.elapsed()));
            }
            failures += u32::from(!matches!(failure, Failure::Refused(Some(_))));
            let patience_left = patience.saturating_sub(first_sent.elapsed());
            let pause = self.retry.pause(&failure, failures, patience_left);
            time::sleep(pause.ok_or(failure)?).await;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_client_waits_as_long_as_it_is_told_until_its_patience_ends() {
        let advice = Duration::from_millis(1_300);
        let busy = Failure::Refused(Some(advice));
        for (retry, failure, failures, patience_left, pause) in [
            (Retry::Never, &busy, 0, REQUEST_PATIENCE, None),
            (Retry::Refusals, &busy, 3, REQUEST_PATIENCE, Some(advice)),
            (Retry::LikePage, &busy, 0, advice / 2, None),
            (Retry::Refusals, &Failure::TimedOut, 1, REQUEST_PATIENCE, None),
            (
                Retry::LikePage,
                &Failure::TimedOut,
                2,
                REQUEST_PATIENCE,
                Some(2 * PAGE_PAUSE),
            ),
            (Retry::LikePage, &Failure::TimedOut, 4, REQUEST_PATIENCE, None),
            (Retry::LikePage, &Failure::NotSent, 1, REQUEST_PATIENCE, None),
        ] {
            assert_eq!(
                retry.pause(failure, failures, patience_left),
                pause,
                "{retry:?} {failure}"
            );
        }
    }
}
