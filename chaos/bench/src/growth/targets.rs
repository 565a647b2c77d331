//! The storage targets: starts, quiet hours and restores must cost what changed, and not all of history.
//!
//! | Figure | Definition | Target |
//! |---|---|---|
//! | `start_cpu_ms`, `start_read_kb` | From the spawn until idle; mean of three copies | 1.5 times the smaller site |
//! | `idle_memory_mib` | Anonymous resident set after that start | 1.3 times |
//! | `quiet_hour_written_kb` | All that the nodes write, with the WAL and the archive, less the backup | 1.5 times |
//! | `quiet_hour_backup_kb` | Growth of an encrypted continuous backup in a directory | 1.5 times |
//! | `restore_node_peak_mib`, `restore_cli_peak_mib` | Peak resident sets | 1.5 times |
//! | `restore_cpu_us_per_order` | The command, and the nodes until they are idle | None |
//!
//! Bytes are `rchar` and `wchar` of `/proc/PID/io`. They include cached reads, the log and HTTP responses, but not the
//! mapped files of the search index. The restored backup has a fresh checkpoint; `chaos bench restore` measures the
//! replay of a log.

mod backup;
mod quiet_hour;
mod restore;
mod usage;

use super::cache::CachedSite;
use crate::resource_usage::{anonymous_mib, round1};
use anyhow::{Context as _, Result};
use serde_json::{Value, json};
use usage::Usage;

/// A start takes only some tens of clock ticks.
const STARTS: u32 = 3;
const SIZES: [&str; 2] = ["small", "large"];

/// Compares pairs of figures with the limit of their ratio, and prints each at once.
pub(super) struct Targets<'a> {
    results: &'a mut Value,
    missed: Vec<&'static str>,
}

impl<'a> Targets<'a> {
    pub(super) fn new(results: &'a mut Value) -> Targets<'a> {
        Targets {
            results,
            missed: Vec::new(),
        }
    }

    fn record(&mut self, name: &str, values: [f64; 2]) {
        for (label, value) in SIZES.into_iter().zip(values) {
            self.results[format!("{name}_{label}")] = json!(round1(value));
        }
    }

    fn compare(&mut self, name: &'static str, values: [f64; 2], target: f64) {
        self.record(name, values);
        let [base, measured] = values;
        let ratio = measured / base;
        let is_met = measured > 0.0 && ratio <= target;
        if !is_met {
            self.missed.push(name);
        }
        self.results[format!("{name}_ratio")] = json!((100.0 * ratio).round() / 100.0);
        self.results["missed_targets"] = json!(self.missed.join(" "));
        let verdict = if is_met { "met" } else { "MISSED" };
        eprintln!("{name:<28}{base:>10.1} → {measured:<10.1} ratio {ratio:.2}, target {target}: {verdict}");
    }

    pub(super) async fn measure_starts(&mut self, small: &CachedSite, large: &CachedSite) -> Result<()> {
        let both = [mean_start(small).await?, mean_start(large).await?];
        self.compare("start_cpu_ms", both.map(|start| start.cpu_ms), 1.5);
        self.compare("start_read_kb", both.map(|start| start.read_kb), 1.5);
        self.compare("idle_memory_mib", both.map(|start| start.memory_mib), 1.3);
        Ok(())
    }

    pub(super) async fn measure_quiet_hours(&mut self, small: &CachedSite, large: &CachedSite) -> Result<()> {
        let measure = |site| Box::pin(quiet_hour::measure(site));
        let (small, large) = tokio::try_join!(measure(small), measure(large)).context("measuring a quiet hour")?;
        let both = [small, large];
        self.compare("quiet_hour_written_kb", both.map(|hour| hour.written_kb), 1.5);
        self.compare("quiet_hour_backup_kb", both.map(|hour| hour.backup_kb), 1.5);
        self.record("quiet_hour_cpu_ms", both.map(|hour| hour.cpu_ms));
        self.record("quiet_checkpoints", both.map(|hour| hour.checkpoints_per_shard));
        Ok(())
    }

    pub(super) async fn measure_restores(&mut self, small: &CachedSite, large: &CachedSite) -> Result<()> {
        let small = Box::pin(restore::measure(small)).await?;
        let large = Box::pin(restore::measure(large)).await?;
        let both = [small, large];
        self.compare("restore_node_peak_mib", both.map(|cost| cost.node_peak_mib), 1.5);
        self.compare("restore_cli_peak_mib", both.map(|cost| cost.cli_peak_mib), 1.5);
        self.record("restore_cli_cpu_ms", both.map(|cost| cost.cli_cpu_ms));
        self.record("restore_cpu_us_per_order", both.map(|cost| cost.cpu_us_per_order));
        Ok(())
    }
}

#[derive(Clone, Copy, Default)]
struct StartCost {
    cpu_ms: f64,
    read_kb: f64,
    memory_mib: f64,
}

/// Each start has its own copy, so that none gains from the cleanup of an earlier one.
async fn mean_start(cached: &CachedSite) -> Result<StartCost> {
    let mut mean = StartCost::default();
    let starts = f64::from(STARTS);
    for _ in 0..STARTS {
        let (_dir, mut site) = cached.open_copy().await?;
        site.start().await?;
        let usage = Usage::of(&site)?;
        mean.cpu_ms += usage.cpu_ms / starts;
        mean.read_kb += usage.read_kb / starts;
        mean.memory_mib += anonymous_mib(site.first_pid()?)? / starts;
        site.stop().await?;
    }
    Ok(mean)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_target_is_missed_by_a_higher_ratio_and_by_an_empty_measurement() {
        let mut results = json!({});
        let mut targets = Targets::new(&mut results);
        targets.compare("at_limit", [10.0, 15.0], 1.5);
        targets.compare("above", [10.0, 15.1], 1.5);
        targets.compare("empty", [10.0, 0.0], 1.5);
        assert_eq!(results["missed_targets"], "above empty");
        assert_eq!(results["above_ratio"], 1.51);
    }
}
