//! Goodput, latency and recovery time, computed from the operations of an open loop. Pure.

use super::{
    retry::{Failure, Requests},
    workload::Kind,
};
use std::time::Duration;

/// Left out of the peak and of the goodput, because no operation can complete at the very start.
pub(super) const WARM_UP: Duration = Duration::from_secs(1);
/// The cluster has recovered once every window of operations has this share served within `PROMPT`.
const RECOVERED_SHARE: f64 = 0.95;
const RECOVERY_WINDOW: Duration = Duration::from_millis(500);
const PROMPT: Duration = Duration::from_secs(1);

/// One operation. Times count from the start of the overload.
pub(super) struct Sample {
    pub(super) kind: Kind,
    pub(super) due: Duration,
    /// How long after `due` the generator got to it.
    pub(super) lateness: Duration,
    pub(super) ended: Duration,
    pub(super) result: Result<(), Failure>,
    pub(super) requests: Requests,
}

impl Sample {
    pub(super) fn latency(&self) -> Duration {
        self.ended.saturating_sub(self.due)
    }

    pub(super) fn is_prompt(&self) -> bool {
        self.result.is_ok() && self.latency() <= PROMPT
    }
}

#[derive(Clone, Copy)]
pub(super) struct Phases {
    pub(super) overload: Duration,
    pub(super) recovery: Duration,
}

/// Operations served per second during the overload. A backlog that drains afterwards does not count.
pub(super) fn goodput<'a>(samples: impl Iterator<Item = &'a Sample>, phases: Phases) -> f64 {
    let served = samples.filter(|sample| sample.result.is_ok() && (WARM_UP..=phases.overload).contains(&sample.ended));
    served.count() as f64 / (phases.overload - WARM_UP).as_secs_f64()
}

/// The time from the end of the overload until service is prompt again for good, or `None` if it never was.
pub(super) fn recovery(samples: &[Sample], phases: Phases) -> Option<Duration> {
    let mut windows = vec![(0u32, 0u32); phases.recovery.div_duration_f64(RECOVERY_WINDOW).ceil() as usize];
    for sample in samples.iter().filter(|sample| sample.due >= phases.overload) {
        let index = (sample.due - phases.overload).div_duration_f64(RECOVERY_WINDOW) as usize;
        if let Some((offered, prompt)) = windows.get_mut(index) {
            *offered += 1;
            *prompt += u32::from(sample.is_prompt());
        }
    }
    let is_bad = |(offered, prompt): &(u32, u32)| f64::from(*prompt) < RECOVERED_SHARE * f64::from(*offered);
    let recovered_from = windows.iter().rposition(is_bad).map_or(0, |last| last + 1);
    let has_evidence = windows[recovered_from..].iter().any(|(offered, _)| *offered > 0);
    has_evidence.then(|| RECOVERY_WINDOW * recovered_from as u32)
}

/// The quantile by the nearest-rank method.
pub(super) fn quantile(values: impl Iterator<Item = Duration>, quantile: f64) -> Option<Duration> {
    let mut values: Vec<Duration> = values.collect();
    values.sort_unstable();
    let rank = (values.len() as f64 * quantile).ceil() as usize;
    values.get(rank.saturating_sub(1)).copied()
}

#[cfg(test)]
pub(super) mod tests {
    use super::{super::retry::Retry, *};

    pub(in super::super) const PHASES: Phases = Phases {
        overload: Duration::from_secs(2),
        recovery: Duration::from_secs(2),
    };

    pub(in super::super) fn sample(due_ms: u64, latency_ms: u64, result: Result<(), Failure>) -> Sample {
        Sample {
            kind: Kind::Bid,
            due: Duration::from_millis(due_ms),
            lateness: Duration::ZERO,
            ended: Duration::from_millis(due_ms + latency_ms),
            requests: Requests {
                has_timed_out: result == Err(Failure::TimedOut),
                ..Requests::new(Retry::Never)
            },
            result,
        }
    }

    #[test]
    fn goodput_leaves_out_the_warm_up_refusals_and_the_backlog() {
        let samples = [
            sample(0, 10, Ok(())),
            sample(900, 200, Ok(())),
            sample(1_200, 10, Err(Failure::Refused(None))),
            sample(1_900, 500, Ok(())),
        ];
        assert_eq!(goodput(samples.iter(), PHASES), 1.0);
    }

    #[test]
    fn recovery_ends_with_the_last_slow_or_refused_window() {
        let recovery_ms = |bad: Sample| {
            let mut samples: Vec<_> = (0..8).map(|n| sample(2_000 + 250 * n, 20, Ok(()))).collect();
            samples.push(bad);
            recovery(&samples, PHASES).map(|time| time.as_millis())
        };
        assert_eq!(recovery_ms(sample(1_999, 5_000, Err(Failure::TimedOut))), Some(0));
        assert_eq!(recovery_ms(sample(2_600, 1_001, Ok(()))), Some(1_000));
        assert_eq!(recovery_ms(sample(3_400, 1, Err(Failure::Refused(None)))), Some(1_500));
        assert_eq!(recovery_ms(sample(3_900, 1, Err(Failure::NotSent))), None);
    }
}
