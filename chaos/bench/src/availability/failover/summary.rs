//! Aggregates the failover samples of one or more runs.
//!
//! A hundred kills take a long time, so a measurement can be split into runs that share a file. The file has a JSON
//! line for each sample and each run, so that quantiles are computed over all samples.

use anyhow::{Context as _, Result, ensure};
use serde::{Deserialize, Serialize};
use std::{
    fmt,
    fs::{self, OpenOptions},
    io::Write as _,
    path::{Path, PathBuf},
};

/// One shard's failover. Times are milliseconds after the kill.
#[derive(Clone, Serialize, Deserialize, Debug, Default)]
pub(super) struct Sample {
    pub(super) shard: u32,
    /// When the first bid sent after the kill was accepted.
    pub(super) ms: f64,
    /// When the last survivor detected the failure.
    #[serde(rename = "noticed")]
    pub(super) detected_ms: Option<f64>,
    /// When the first campaign began.
    #[serde(rename = "stood")]
    pub(super) first_campaign_ms: Option<f64>,
    /// Number of campaigns.
    #[serde(rename = "stands")]
    pub(super) campaigns: u32,
    /// When the first new leader epoch began.
    #[serde(rename = "office")]
    pub(super) first_epoch_ms: Option<f64>,
    /// Number of new leader epochs.
    #[serde(rename = "offices")]
    pub(super) epochs: u32,
    /// The new leader.
    pub(super) leader: Option<u64>,
    /// When the bid in flight at the kill got its response.
    #[serde(rename = "freed")]
    pub(super) in_flight_answered_ms: Option<f64>,
    /// When the accepted bid was sent.
    #[serde(rename = "called")]
    pub(super) accepted_sent_ms: f64,
    /// The edges that responded to the bid in flight and to the accepted bid.
    pub(super) edges: [Option<u64>; 2],
    /// How far the clock advanced too much, lost too much or drifted. Positive values violate G5.
    #[serde(rename = "eaten")]
    pub(super) excess_advance_ms: Option<f64>,
    #[serde(rename = "given")]
    pub(super) excess_loss_ms: Option<f64>,
    #[serde(rename = "outran")]
    pub(super) drift_ms: Option<f64>,
}

impl Sample {
    fn breaks_g5(&self) -> bool {
        [self.excess_advance_ms, self.excess_loss_ms, self.drift_ms]
            .into_iter()
            .flatten()
            .any(|ms| ms > 0.0)
    }
}

impl fmt::Display for Sample {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let at = |ms: Option<f64>| ms.map_or("-".into(), |ms| format!("{ms:.0}"));
        write!(
            f,
            "shard {} after {:.0} ms: detected {}, campaign {} ({} times), node {} leads {} ({} epochs), in-flight bid answered {}, \
             next bid sent {:.0}, via nodes {:?}{}",
            self.shard,
            self.ms,
            at(self.detected_ms),
            at(self.first_campaign_ms),
            self.campaigns,
            self.leader.unwrap_or(0),
            at(self.first_epoch_ms),
            self.epochs,
            at(self.in_flight_answered_ms),
            self.accepted_sent_ms,
            self.edges,
            if self.breaks_g5() { "; violates G5" } else { "" },
        )
    }
}

/// The totals of one run.
#[derive(Serialize, Deserialize, Debug, Default)]
struct Run {
    kills: usize,
    acked: usize,
    acked_lost: usize,
}

#[derive(Serialize, Deserialize)]
enum Line {
    /// The number of shards, which all runs in a file must share.
    Of(u32),
    Sample(Box<Sample>),
    Run(Run),
}

/// The samples of this run and of earlier ones in the same file.
#[derive(Default)]
pub(super) struct Summary {
    file: Option<PathBuf>,
    shards: u32,
    samples: Vec<Sample>,
    runs: Vec<Run>,
    /// Lines not yet written to the file.
    new: Vec<Line>,
}

impl Summary {
    /// Loads earlier runs from `file`, if it exists. They must have the same number of shards.
    pub(super) fn open(file: Option<&Path>, shards: u32) -> Result<Summary> {
        let mut summary = Summary {
            file: file.map(Path::to_path_buf),
            shards,
            ..Summary::default()
        };
        let Some(file) = file.filter(|file| file.exists()) else {
            summary.new.push(Line::Of(shards));
            return Ok(summary);
        };
        for line in fs::read_to_string(file)?.lines() {
            match serde_json::from_str(line).with_context(|| format!("{}: {line}", file.display()))? {
                Line::Of(of) => ensure!(of == shards, "{} has runs with {of} shards", file.display()),
                Line::Sample(sample) => summary.samples.push(*sample),
                Line::Run(run) => summary.runs.push(run),
            }
        }
        Ok(summary)
    }

    pub(super) fn add(&mut self, samples: Vec<Sample>) {
        self.new.extend(samples.iter().cloned().map(Box::new).map(Line::Sample));
        self.samples.extend(samples);
    }

    /// Appends this run to the file and returns the figures over all runs.
    pub(super) fn close(mut self, kills: usize, acked: usize, acked_lost: usize) -> Result<serde_json::Value> {
        let run = || Run {
            kills,
            acked,
            acked_lost,
        };
        self.new.push(Line::Run(run()));
        self.runs.push(run());
        if let Some(file) = &self.file {
            let mut text = String::new();
            for line in &self.new {
                text += &serde_json::to_string(line)?;
                text.push('\n');
            }
            let mut file = OpenOptions::new().create(true).append(true).open(file)?;
            file.write_all(text.as_bytes())?;
        }
        Ok(self.figures())
    }

    fn figures(&self) -> serde_json::Value {
        let times = |of: fn(&Sample) -> Option<f64>| {
            let mut times: Vec<f64> = self.samples.iter().filter_map(of).collect();
            times.sort_by(f64::total_cmp);
            times
        };
        let all = times(|sample| Some(sample.ms));
        let detected_ms = times(|sample| sample.detected_ms);
        let first_epoch_ms = times(|sample| sample.first_epoch_ms);
        let answer = times(|sample| Some(sample.ms - sample.first_epoch_ms?));
        let most = |of: fn(&Sample) -> Option<f64>| rank(&times(of), 1.0);
        let total = |of: fn(&Run) -> usize| self.runs.iter().map(of).sum::<usize>();
        serde_json::json!({
            "bench": "failover", "failover_ms_p50": rank(&all, 0.5), "failover_ms_p99": rank(&all, 0.99),
            "failover_ms_max": rank(&all, 1.0), "kills": total(|run| run.kills), "shards": self.shards,
            "shards_lost": all.len(), "runs": self.runs.len(),
            "acked": total(|run| run.acked), "acked_lost": total(|run| run.acked_lost),
            "noticed_ms_p50": rank(&detected_ms, 0.5), "noticed_ms_p99": rank(&detected_ms, 0.99),
            "office_ms_p50": rank(&first_epoch_ms, 0.5), "office_ms_p99": rank(&first_epoch_ms, 0.99), "office_ms_max": rank(&first_epoch_ms, 1.0),
            "answer_after_office_ms_p50": rank(&answer, 0.5), "answer_after_office_ms_p99": rank(&answer, 0.99),
            "stood_again": self.samples.iter().filter(|sample| sample.campaigns > 1).count(),
            "g5_broken": self.samples.iter().filter(|sample| sample.breaks_g5()).count(),
            "g5_judged": self.samples.iter().filter(|sample| sample.excess_advance_ms.is_some()).count(),
            "g5_eaten_margin_ms": most(|sample| sample.excess_advance_ms), "g5_given_margin_ms": most(|sample| sample.excess_loss_ms),
        })
    }
}

/// A quantile of sorted values, rounding the rank up.
fn rank(times: &[f64], quantile: f64) -> Option<f64> {
    let last = times.len().checked_sub(1)?;
    let at = times.get((last as f64 * quantile).ceil() as usize)?;
    Some((at * 10.0).round() / 10.0)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(ms: f64, excess_advance_ms: f64) -> Sample {
        Sample {
            ms,
            first_epoch_ms: Some(ms / 2.0),
            excess_advance_ms: Some(excess_advance_ms),
            ..Sample::default()
        }
    }

    #[test]
    fn runs_add_up_in_a_file_and_quantiles_are_of_samples() {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("sum");
        let mut one = Summary::open(Some(&file), 16).unwrap();
        one.add((1..=99).map(|n| sample(f64::from(n), -1.0)).collect());
        one.close(2, 1_000, 0).unwrap();
        let mut two = Summary::open(Some(&file), 16).unwrap();
        two.add(vec![sample(1_000.0, 0.5), sample(2_000.0, -3.0)]);
        let figures = two.close(1, 500, 1).unwrap();
        for (key, value) in [
            ("failover_ms_p50", 51.0),
            ("failover_ms_p99", 1_000.0),
            ("failover_ms_max", 2_000.0),
            ("office_ms_max", 1_000.0),
            ("kills", 3.0),
            ("acked", 1_500.0),
            ("acked_lost", 1.0),
            ("g5_broken", 1.0),
            ("g5_eaten_margin_ms", 0.5),
        ] {
            assert_eq!(figures[key].as_f64(), Some(value), "{key}");
        }
        assert!(Summary::open(Some(&file), 128).is_err(), "a different number of shards");
    }
}
