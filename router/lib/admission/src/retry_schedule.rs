//! Books each refused request a time to return, so that retries arrive at a fraction of the rate that is served.
//!
//! A client's own retry budget cannot bound a crowd, in which each client has one request. Random backoff cannot either:
//! the retries of a large enough backlog keep a node busy refusing them, which is a metastable failure (Bronson et al.,
//! HotOS 2021). This is the virtual scheduling algorithm of GCRA, with the rate taken from the recent admissions.

use std::time::Duration;
use tokio::time::Instant;

/// The rate of retries, relative to that of admissions. The rest is left for new requests.
const RETRY_SHARE: f64 = 0.3;
/// After this long without a refusal, the gate has room, and a single one need not wait behind the earlier crowd.
const RESET_AFTER: Duration = Duration::from_secs(5);
/// The time constant of the moving average of admissions.
const RATE_WINDOW: Duration = Duration::from_secs(1);
const DELAY_MIN: Duration = Duration::from_millis(250);

/// The retries of one class at one gate.
pub(crate) struct RetrySchedule {
    /// How long the class's clients keep retrying. A later time would never be used.
    horizon: Duration,
    next_free: Instant,
    refused_at: Instant,
    admissions_per_s: f64,
    averaged_at: Instant,
}

impl RetrySchedule {
    pub(crate) fn new(horizon: Duration, now: Instant) -> RetrySchedule {
        RetrySchedule {
            horizon,
            next_free: now,
            refused_at: now,
            admissions_per_s: 0.0,
            averaged_at: now,
        }
    }

    pub(crate) fn admissions_per_s(&self, now: Instant) -> f64 {
        let age = now.saturating_duration_since(self.averaged_at);
        self.admissions_per_s * (-age.div_duration_f64(RATE_WINDOW)).exp()
    }

    pub(crate) fn count_admission(&mut self, now: Instant) {
        self.admissions_per_s = self.admissions_per_s(now) + 1.0 / RATE_WINDOW.as_secs_f64();
        self.averaged_at = self.averaged_at.max(now);
    }

    /// The delay until the next free time.
    pub(crate) fn peek(&self, now: Instant) -> Duration {
        if now >= self.refused_at + RESET_AFTER {
            return DELAY_MIN;
        }
        self.next_free.saturating_duration_since(now).max(DELAY_MIN)
    }

    /// Takes the next free time, and returns the delay until then. If the schedule is full, it books nothing, and
    /// `jitter`, from 0 to 1, spreads the clients that return nevertheless. `per_s_min` is the rate during a stall, whose
    /// few admissions say nothing about the capacity after it.
    pub(crate) fn book(&mut self, now: Instant, per_s_min: f64, jitter: f64) -> Duration {
        let delay = self.peek(now);
        self.refused_at = now;
        if delay > self.horizon {
            return delay + self.horizon.mul_f64(jitter / 2.0);
        }
        let retries_per_s = (RETRY_SHARE * self.admissions_per_s(now)).max(per_s_min);
        self.next_free = now + delay + Duration::from_secs_f64(1.0 / retries_per_s);
        delay
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HORIZON: Duration = Duration::from_secs(30);

    /// A schedule after ten seconds of 100 admissions a second, and the time then.
    fn serving() -> (RetrySchedule, Instant) {
        let began = Instant::now();
        let mut schedule = RetrySchedule::new(HORIZON, began);
        for n in 0..=1_000 {
            schedule.count_admission(began + Duration::from_millis(10 * n));
        }
        (schedule, began + Duration::from_secs(10))
    }

    #[test]
    fn a_crowd_of_any_size_returns_at_a_share_of_the_admissions() {
        let (mut schedule, now) = serving();
        let delays: Vec<Duration> = (0..100_000).map(|_| schedule.book(now, 1.0, 1.0)).collect();
        for second in 1..30 {
            let returning = delays.iter().filter(|delay| delay.as_secs() == second).count();
            assert!((30..=31).contains(&returning), "{returning} in second {second}");
        }
        assert!(schedule.peek(now) < HORIZON + Duration::from_secs(1));
        assert_eq!(schedule.book(now + RESET_AFTER, 1.0, 1.0), DELAY_MIN);
    }
}
