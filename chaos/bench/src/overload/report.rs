//! The figures of one load, and their verdicts against the targets of G21. Pure.

use super::{
    metrics::Metrics,
    retry::Failure,
    tally::{self, Phases, Sample},
    workload::Kind,
};
use crate::resource_usage::CpuTime;
use serde_json::{Value, json};
use std::{fmt::Write as _, time::Duration};

/// A bound that a figure must keep.
#[derive(Clone, Copy)]
pub(super) enum Target {
    AtLeast(f64),
    AtMost(f64),
}

struct Figure {
    name: String,
    value: Value,
    target: Option<Target>,
}

impl Figure {
    /// A figure that has a target but is no number, such as "never", misses it.
    fn misses_target(&self) -> bool {
        match (self.target, self.value.as_f64()) {
            (None, _) => false,
            (Some(Target::AtLeast(bound)), Some(value)) => value < bound,
            (Some(Target::AtMost(bound)), Some(value)) => value > bound,
            (Some(_), None) => true,
        }
    }
}

/// The figures of one load, in the order in which they are printed.
#[derive(Default)]
pub(super) struct Report(Vec<Figure>);

impl Report {
    pub(super) fn add(&mut self, name: impl Into<String>, value: impl Into<Value>) {
        let (name, mut value, target) = (name.into(), value.into(), None);
        if let Some(number) = value.as_f64().filter(|_| value.is_f64()) {
            // Adding zero turns the -0 of an empty sum into 0.
            value = json!((number * 100.0).round() / 100.0 + 0.0);
        }
        self.0.push(Figure { name, value, target });
    }

    pub(super) fn judge(&mut self, name: &str, value: impl Into<Value>, target: Target) {
        self.add(name, value);
        if let Some(figure) = self.0.last_mut() {
            figure.target = Some(target);
        }
    }

    pub(super) fn missed(&self) -> usize {
        self.0.iter().filter(|figure| figure.misses_target()).count()
    }

    /// A table for people.
    pub(super) fn summary(&self, load: &str) -> String {
        let mut text = format!("{load}\n");
        for figure in &self.0 {
            let value = figure.value.as_str().map_or(figure.value.to_string(), String::from);
            let verdict = if figure.misses_target() { "MISSED" } else { "met" };
            let verdict = match figure.target {
                Some(Target::AtLeast(bound)) => format!("  {verdict}: at least {bound}"),
                Some(Target::AtMost(bound)) => format!("  {verdict}: at most {bound}"),
                None => String::new(),
            };
            let _ = writeln!(text, "  {:<34}{value:>12}{verdict}", figure.name);
        }
        text
    }

    pub(super) fn add_to(self, results: &mut Value, prefix: &str) {
        results[format!("{prefix}_targets_missed")] = self.missed().into();
        for figure in self.0 {
            results[format!("{prefix}_{}", figure.name)] = figure.value;
        }
    }
}

/// Everything that was observed during one load.
pub(super) struct Measurement {
    /// Operations per second.
    pub(super) peak: f64,
    /// For a mixed load, the peak of each kind alone.
    pub(super) own_peaks: Vec<(Kind, f64)>,
    pub(super) phases: Phases,
    pub(super) samples: Vec<Sample>,
    /// Of the nodes and of the generator, during the overload.
    pub(super) cpu: CpuTime,
    pub(super) close_lateness: Vec<Option<Duration>>,
    /// The latency of each probe of `/readyz` that succeeded.
    pub(super) health_checks: Vec<Option<Duration>>,
    /// The increase of the nodes' counters.
    pub(super) metrics: Metrics,
}

fn millis(time: Duration) -> u64 {
    time.as_millis() as u64
}

fn millis_or_never(time: Option<Duration>) -> Value {
    time.map_or("never".into(), |time| millis(time).into())
}

impl Measurement {
    pub(super) fn report(&self) -> Report {
        let mut report = Report::default();
        self.add_goodput(&mut report);
        self.add_outcomes(&mut report);
        self.add_clocks(&mut report);
        self.add_internals(&mut report);
        report
    }

    /// The operations that were due during the overload.
    fn offered(&self) -> impl Iterator<Item = &Sample> {
        self.samples.iter().filter(|sample| sample.due < self.phases.overload)
    }

    fn percent(&self, is_counted: impl Fn(&Sample) -> bool) -> f64 {
        let counted = self.offered().filter(|sample| is_counted(sample));
        100.0 * counted.count() as f64 / self.offered().count().max(1) as f64
    }

    fn add_goodput(&self, report: &mut Report) {
        report.add("peak_per_s", self.peak);
        let offered = self.offered().count() as f64 / self.phases.overload.as_secs_f64();
        report.add("offered_per_s", offered);
        let goodput = 100.0 * tally::goodput(self.samples.iter(), self.phases) / self.peak;
        report.judge("goodput_percent", goodput, Target::AtLeast(70.0));
        // One cheap kind could meet the target of the total while the others starve.
        let shares = self.own_peaks.iter().map(|(kind, own_peak)| {
            let samples = self.samples.iter().filter(|sample| sample.kind == *kind);
            let name = format!("{kind:?}").to_lowercase();
            (name, 100.0 * tally::goodput(samples, self.phases) / own_peak)
        });
        let shares: Vec<(String, f64)> = shares.collect();
        for ((name, share), (kind, own_peak)) in shares.iter().zip(&self.own_peaks) {
            report.add(format!("{name}_own_peak_per_s"), *own_peak);
            let name = format!("{name}_goodput_percent");
            match kind {
                Kind::Join | Kind::Sale => report.judge(&name, *share, Target::AtLeast(10.0)),
                _ => report.add(name, *share),
            }
        }
        if let Some((name, share)) = shares.iter().min_by(|a, b| a.1.total_cmp(&b.1)) {
            report.add("worst_kind", name.as_str());
            report.add("worst_goodput_percent", *share);
        }
        let served = || self.offered().filter(|sample| sample.result.is_ok());
        for (name, quantile) in [("served_p50_ms", 0.5), ("served_p99_ms", 0.99)] {
            let latency = tally::quantile(served().map(Sample::latency), quantile);
            report.add(name, latency.map(millis));
        }
    }

    fn add_outcomes(&self, report: &mut Report) {
        let is_refused = |sample: &Sample| matches!(sample.result, Err(Failure::Refused(_)));
        report.add("refused_percent", self.percent(is_refused));
        let refusals = || self.offered().filter_map(|sample| sample.requests.slowest_refusal);
        for (name, quantile) in [("refusal_p50_ms", 0.5), ("refusal_p99_ms", 0.99)] {
            report.add(name, tally::quantile(refusals(), quantile).map(millis));
        }
        for (kind, name) in [(Kind::Sale, "listed_but_unsold"), (Kind::Join, "joined_but_not_loaded")] {
            let operations: Vec<&Sample> = self.offered().filter(|sample| sample.kind == kind).collect();
            let is_unfinished = |sample: &&&Sample| sample.result.is_err() && sample.requests.has_succeeded;
            if !operations.is_empty() {
                report.add(name, operations.iter().filter(is_unfinished).count());
            }
        }
        let failed_checks = self.health_checks.iter().filter(|latency| latency.is_none());
        report.judge("failed_health_checks", failed_checks.count(), Target::AtMost(0.0));
        let slowest_check = self.health_checks.iter().flatten().max();
        report.add("health_check_max_ms", slowest_check.copied().map(millis));
        let timed_out = self.percent(|sample| sample.requests.has_timed_out);
        let not_sent = self.percent(|sample| sample.result == Err(Failure::NotSent));
        let is_error = |sample: &Sample| matches!(sample.result, Err(Failure::Error(_)));
        report.add("timed_out_percent", timed_out);
        report.add("not_sent_percent", not_sent);
        report.add("failed_percent", self.percent(is_error));
        if let Some(Err(Failure::Error(error))) = self.offered().find(|sample| is_error(sample)).map(|one| &one.result)
        {
            report.add("first_error", error.chars().take(200).collect::<String>());
        }
        // What the generator did not send counts against the nodes, so that its saturation cannot pass for success.
        let is_unanswered = |sample: &Sample| {
            sample.requests.has_timed_out || is_error(sample) || sample.result == Err(Failure::NotSent)
        };
        report.judge("unanswered_percent", self.percent(is_unanswered), Target::AtMost(1.0));
        let limited = self.percent(|sample| sample.result == Err(Failure::RateLimited));
        report.judge("rate_limited_percent", limited, Target::AtMost(1.0));
    }

    fn add_clocks(&self, report: &mut Report) {
        let epochs = self.metrics.sum("rushroom_shard_leader_epochs_total");
        report.judge("new_epochs", epochs, Target::AtMost(0.0));
        let stalls = self
            .metrics
            .sum_by("rushroom_shard_clock_stall_seconds_total", "shard", "");
        let stalls_ms = stalls.values().map(|seconds| (seconds * 1e3).round());
        let each: Vec<String> = stalls_ms.clone().map(|ms| format!("{ms:.0}")).collect();
        report.add("stall_ms_by_shard", each.join(" "));
        let longest = stalls_ms.reduce(f64::max);
        report.judge("stall_max_ms", longest, Target::AtMost(250.0));
        for (name, quantile) in [("close_late_p50_ms", 0.5), ("close_late_max_ms", 1.0)] {
            let lateness = self.close_lateness.iter().map(|late| late.unwrap_or(Duration::MAX));
            let late = millis_or_never(tally::quantile(lateness, quantile).filter(|late| *late < Duration::MAX));
            if quantile < 1.0 {
                report.add(name, late);
            } else {
                report.judge(name, late, Target::AtMost(250.0));
            }
        }
        let recovery = millis_or_never(tally::recovery(&self.samples, self.phases));
        report.judge("recovery_ms", recovery, Target::AtMost(10_000.0));
        let later: Vec<&Sample> = self
            .samples
            .iter()
            .filter(|sample| sample.due >= self.phases.overload)
            .collect();
        let prompt = later.iter().filter(|sample| sample.is_prompt()).count();
        report.add(
            "prompt_afterwards_percent",
            100.0 * prompt as f64 / later.len().max(1) as f64,
        );
        report.add("watched_s", self.phases.recovery.as_secs());
    }

    fn add_internals(&self, report: &mut Report) {
        let requests: f64 = self.samples.iter().map(|sample| f64::from(sample.requests.sent)).sum();
        report.add("requests_per_operation", requests / self.samples.len().max(1) as f64);
        // The edge counts failed attempts of every call, but successful ones only for commands.
        let mut attempts = self.metrics.sum_by("rushroom_edge_shard_requests_total", "answer", "");
        attempts.remove("verdict");
        let failed_attempts = attempts.values().sum::<f64>() / requests.max(1.0);
        report.add("failed_attempts_per_request", failed_attempts);
        for outcome in ["admitted", "refused"] {
            let filter = format!("outcome=\"{outcome}\"");
            let classes = self.metrics.sum_by("rushroom_admission_total", "class", &filter);
            for (class, count) in classes.into_iter().filter(|(_, count)| *count > 0.0) {
                report.add(format!("class_{class}_{outcome}"), count as u64);
            }
        }
        report.add("nodes_cores", self.cpu.groups[0] / self.cpu.seconds);
        report.add("generator_cores", self.cpu.groups[1] / self.cpu.seconds);
        let lateness = tally::quantile(self.offered().map(|sample| sample.lateness), 0.99);
        report.add("generator_late_p99_ms", lateness.map(millis));
        report.add("others_percent", self.cpu.others_percent());
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::tally::tests::{PHASES, sample},
        *,
    };

    /// Of four operations in the overload, two are served, one is refused, and the last ends with `last`.
    fn results(last: Failure, close_lateness: Option<Duration>) -> (Value, Vec<String>) {
        let results = [Ok(()), Ok(()), Err(Failure::Refused(None)), Err(last)];
        let mut samples = Vec::from(results.map(|result| sample(1_000, 5, result)));
        samples.push(sample(2_000, 5, Ok(())));
        let mut metrics = Metrics::default();
        metrics
            .add("rushroom_shard_leader_epochs_total 0\nrushroom_shard_clock_stall_seconds_total{shard=\"1\"} 0.04\n");
        let measurement = Measurement {
            peak: 2.5,
            own_peaks: vec![(Kind::Bid, 8.0), (Kind::Read, 100.0)],
            phases: PHASES,
            samples,
            cpu: CpuTime {
                groups: vec![1.0, 1.0],
                seconds: 2.0,
                others: 0.0,
            },
            close_lateness: vec![Some(Duration::from_millis(30)), close_lateness],
            health_checks: vec![close_lateness],
            metrics,
        };
        let (report, mut results) = (measurement.report(), json!({}));
        let missed = report.0.iter().filter(|figure| figure.misses_target());
        let missed = missed.map(|figure| figure.name.clone()).collect();
        report.add_to(&mut results, "bids");
        (results, missed)
    }

    #[test]
    fn quick_refusals_meet_the_targets() {
        let (results, missed) = results(Failure::Refused(None), Some(Duration::from_millis(90)));
        assert_eq!(missed, [""; 0]);
        assert_eq!(results["bids_goodput_percent"], 80.0);
        assert_eq!(results["bids_refused_percent"], 50.0);
        assert_eq!(results["bids_bid_goodput_percent"], 25.0);
        assert_eq!(results["bids_worst_kind"], "read");
        assert_eq!(results["bids_close_late_max_ms"], 90);
    }

    #[test]
    fn a_saturated_generator_a_failed_probe_and_an_unseen_close_miss_them() {
        let (results, missed) = results(Failure::NotSent, None);
        assert_eq!(
            missed,
            ["failed_health_checks", "unanswered_percent", "close_late_max_ms"]
        );
        assert_eq!(results["bids_not_sent_percent"], 25.0);
        assert_eq!(results["bids_close_late_max_ms"], "never");
    }
}
