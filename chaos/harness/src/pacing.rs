//! The pacing of load, shared by the overload benchmark and the overload plan.
//!
//! Their clients differ: the benchmark's minimises CPU time per request, and the plan's records every request for the
//! checker.

use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// A closed-loop client pauses after a failure, so that refusals do not take the CPU and lower the peak.
pub const FAILURE_PAUSE: Duration = Duration::from_millis(100);
/// An operation that cannot begin this soon after it was due is not sent. Sending it late would close the loop.
pub const LATENESS_MAX: Duration = Duration::from_millis(250);

/// Calls `spawn` at even intervals for `duration` after `from`, with the time at which each operation was due. After a
/// delay it catches up, and skips no operation.
pub async fn open_loop(per_s: f64, from: Instant, duration: Duration, mut spawn: impl FnMut(Instant)) {
    for n in 0..(per_s * duration.as_secs_f64()).ceil() as u64 {
        let due = from + Duration::from_secs_f64(n as f64 / per_s);
        if Instant::now() < due {
            sleep_until(due).await;
        }
        spawn(due);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_open_loop_is_never_early_and_keeps_its_schedule_after_a_delay() {
        let from = Instant::now();
        let mut offsets = Vec::new();
        let spawn = |due: Instant| {
            assert!(Instant::now() >= due);
            if due == from {
                std::thread::sleep(Duration::from_millis(150));
            }
            offsets.push(due - from);
        };
        open_loop(8.0, from, Duration::from_millis(300), spawn).await;
        assert_eq!(offsets, [0, 125, 250].map(Duration::from_millis));
    }
}
