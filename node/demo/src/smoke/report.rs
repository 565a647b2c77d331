//! The smoke test's report, its pass criteria, and the estimate of the shard clock's step across a failover.
//! `clock_step_ms` is a lower bound on the time that the clock gained, or lost beyond the outage itself.
//! `close_late_ms_max` is the time on the harness's clock from `ends_at` until a viewer receives the close.

use serde::Serialize;

/// The report, serialized as JSON.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
pub(crate) struct Report {
    /// Bids acknowledged as accepted.
    pub(crate) accepted: u64,
    /// Bids rejected.
    pub(crate) refused: u64,
    /// Bids without a verdict, even after a retry.
    pub(crate) unknown: u64,
    /// Acknowledged bids that are missing or different in some replica's log.
    pub(crate) acked_lost: u64,
    /// Bids that are in a log more than once.
    pub(crate) duplicates: u64,
    /// Every auction closed once, its last bidder won, and all viewers saw that close.
    pub(crate) winners_ok: bool,
    /// Time from the kill until a bid sent after it was accepted.
    pub(crate) failover_ms: Option<u64>,
    /// Maximum delay of a close event at a viewer.
    pub(crate) close_late_ms_max: Option<u64>,
    /// Lower bound on the shard clock's step across the kill.
    pub(crate) clock_step_ms: Option<u64>,
    /// Frames that the viewer in the other region received before the kill.
    pub(crate) frames_before_kill: u64,
    /// Frames that it received after the kill.
    pub(crate) frames_after_kill: u64,
    /// Every export verifies, and all replicas agree.
    pub(crate) hash_chain_ok: bool,
    /// The id of the killed node.
    pub(crate) killed_node: u64,
    /// Frames that the second viewer received from the killed node before the kill.
    pub(crate) second_frames_before_kill: u64,
    /// Frames that it received from another node after the kill.
    pub(crate) second_frames_after_kill: u64,
    /// Time from the kill until the second viewer's first complete frame on a new connection.
    pub(crate) second_again_ms: Option<u64>,
    /// Panics in the nodes' logs.
    pub(crate) panics: u64,
}

const FAILOVER_MS_MAX: u64 = 1_500;
const CLOSE_LATE_MS_MAX: u64 = 250;
const CLOCK_STEP_MS_MAX: u64 = 400;
/// Minimum frame count for video to count as playing: about one second.
const FRAMES_MIN: u64 = 15;

impl Report {
    /// One line for each failed check. Latency limits depend on the machine, so the caller may leave them out.
    pub(crate) fn failures(&self, latency_limits: bool) -> Vec<String> {
        let mut failures = self.wrong_outcomes();
        if latency_limits {
            failures.extend(self.exceeded_limits());
        }
        failures
    }

    fn exceeded_limits(&self) -> impl Iterator<Item = String> {
        [
            // A missing failover time is already reported as a wrong outcome.
            ("failover_ms", self.failover_ms.or(Some(0)), FAILOVER_MS_MAX),
            ("close_late_ms_max", self.close_late_ms_max, CLOSE_LATE_MS_MAX),
            ("clock_step_ms", self.clock_step_ms, CLOCK_STEP_MS_MAX),
        ]
        .into_iter()
        .filter_map(|(name, value, max)| match value {
            Some(value) => (value > max).then(|| format!("{name} is {value}, above {max}")),
            None => Some(format!("{name} could not be measured")),
        })
    }

    fn wrong_outcomes(&self) -> Vec<String> {
        let mut failures = Vec::new();
        let mut require = |holds: bool, what: String| {
            if !holds {
                failures.push(what);
            }
        };
        require(self.accepted > 0, "no bid was accepted".into());
        require(
            self.acked_lost == 0,
            format!("{} acknowledged bids are lost", self.acked_lost),
        );
        require(
            self.duplicates == 0,
            format!("{} bids were applied twice", self.duplicates),
        );
        require(self.unknown == 0, format!("{} bids never got a verdict", self.unknown));
        require(self.panics == 0, format!("{} panics in the nodes' logs", self.panics));
        require(self.winners_ok, "an auction has a wrong winner, or none".into());
        require(self.hash_chain_ok, "a hash chain is invalid, or replicas differ".into());
        require(self.failover_ms.is_some(), "no bid was accepted after the kill".into());
        for (frames, label) in [
            (self.frames_before_kill, "frames before the kill"),
            (self.frames_after_kill, "frames after the kill"),
            (self.second_frames_before_kill, "frames from the node to be killed"),
            (
                self.second_frames_after_kill,
                "frames after the kill for the viewer of the killed node",
            ),
        ] {
            require(frames >= FRAMES_MIN, format!("only {frames} {label}"));
        }
        require(
            self.second_again_ms.is_some(),
            "the viewer of the killed node never received video again".into(),
        );
        failures
    }
}

/// A clock sample from an acknowledged bid: the shard's clock read `ct` at some time in `sent..=got`. All in ms.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) struct ClockSample {
    /// Harness time before the first byte was sent.
    pub(crate) sent: f64,
    /// Harness time when the verdict was read.
    pub(crate) got: f64,
    /// The bid's timestamp on the shard's clock.
    pub(crate) ct: f64,
}

/// A lower bound on the shard clock's step across an outage of `outage` ms, from samples before and after it: the
/// larger of the time that it gained and the time that it lost beyond the outage.
///
/// Each sample bounds the offset (shard time minus harness time) to `[ct - got, ct - sent]`. A step is certain only if
/// no single offset fits both sides.
pub(crate) fn clock_step(before: &[ClockSample], after: &[ClockSample], outage: f64) -> Option<u64> {
    let lower_bound = |w: &ClockSample| w.ct - w.got;
    let upper_bound = |w: &ClockSample| w.ct - w.sent;
    let max = |side: &[ClockSample]| side.iter().map(lower_bound).reduce(f64::max);
    let min = |side: &[ClockSample]| side.iter().map(upper_bound).reduce(f64::min);
    let gained = max(after)? - min(before)?;
    let lost = max(before)? - min(after)? - outage;
    Some(gained.max(lost).max(0.0).round() as u64)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn good() -> Report {
        Report {
            accepted: 10,
            winners_ok: true,
            failover_ms: Some(700),
            close_late_ms_max: Some(40),
            clock_step_ms: Some(0),
            frames_before_kill: 200,
            frames_after_kill: 300,
            second_frames_before_kill: 30,
            second_frames_after_kill: 300,
            second_again_ms: Some(3_000),
            hash_chain_ok: true,
            ..Report::default()
        }
    }

    #[test]
    fn each_criterion_can_fail_the_run() {
        assert_eq!(good().failures(true), Vec::<String>::new());
        let table: &[fn(&mut Report)] = &[
            |r| r.accepted = 0,
            |r| r.acked_lost = 1,
            |r| r.duplicates = 1,
            |r| r.winners_ok = false,
            |r| r.failover_ms = Some(1_501),
            |r| r.failover_ms = None,
            |r| r.close_late_ms_max = Some(251),
            |r| r.close_late_ms_max = None,
            |r| r.clock_step_ms = Some(401),
            |r| r.clock_step_ms = None,
            |r| r.frames_before_kill = 0,
            |r| r.frames_after_kill = 3,
            |r| r.second_frames_before_kill = 3,
            |r| r.second_frames_after_kill = 3,
            |r| r.second_again_ms = None,
            |r| r.unknown = 1,
            |r| r.panics = 1,
            |r| r.hash_chain_ok = false,
        ];
        for (i, break_it) in table.iter().enumerate() {
            let mut report = good();
            break_it(&mut report);
            assert_eq!(report.failures(true).len(), 1, "row {i}");
        }
    }

    #[test]
    fn without_latency_limits_only_outcomes_fail() {
        let mut report = Report {
            failover_ms: Some(9_000),
            close_late_ms_max: Some(9_000),
            clock_step_ms: None,
            ..good()
        };
        assert_eq!(report.failures(false), Vec::<String>::new());
        report.failover_ms = None;
        assert_eq!(report.failures(false), ["no bid was accepted after the kill"]);
    }

    #[test]
    fn the_clock_step_is_a_lower_bound() {
        let w = |sent: f64, got: f64, ct: f64| ClockSample { sent, got, ct };
        // before | after | outage | step
        let table: &[(&[ClockSample], &[ClockSample], f64, Option<u64>)] = &[
            (
                &[w(0.0, 10.0, 1_005.0)],
                &[w(1_000.0, 1_010.0, 2_005.0)],
                500.0,
                Some(0),
            ),
            // The clock stalled for the whole outage, which is allowed.
            (
                &[w(0.0, 10.0, 1_005.0)],
                &[w(1_000.0, 1_010.0, 1_505.0)],
                500.0,
                Some(0),
            ),
            // It lost 300 ms more than the outage.
            (
                &[w(0.0, 10.0, 1_005.0)],
                &[w(1_000.0, 1_010.0, 1_205.0)],
                500.0,
                Some(290),
            ),
            // It gained 200 ms.
            (
                &[w(0.0, 10.0, 1_005.0)],
                &[w(1_000.0, 1_010.0, 2_205.0)],
                500.0,
                Some(190),
            ),
            // A slow response gives only a loose bound.
            (
                &[w(0.0, 400.0, 1_005.0)],
                &[w(1_000.0, 1_010.0, 2_205.0)],
                500.0,
                Some(190),
            ),
            (&[], &[w(1_000.0, 1_010.0, 2_205.0)], 500.0, None),
        ];
        for (before, after, outage, expect) in table {
            assert_eq!(clock_step(before, after, *outage), *expect, "{before:?} {after:?}");
        }
    }
}
