//! `chaos alerts`: makes alerts fire and resolve through real faults, against a cluster and a real Prometheus.
//!
//! ```text
//!   scenarios: node death, disk stall, upgrade ...      Prometheus (the repository's rules, durations scaled down)
//!        |  on three real processes                          ^ scrapes          | /api/v1/alerts
//!        '--> inject the fault --> wait until it fires --> repair --> wait until it resolves --> one row of the report
//! ```
//!
//! The faults include SIGKILL, SIGSTOP, delayed fdatasync (`strace`), a full disk, a flipped bit in the WAL and an
//! expiring certificate. An alert that this cluster cannot raise has only its unit test in `alerts.test.yml`.
//!
//! A scenario names an alert as `NAME`, or `NAME/CAUSE` if it has several. The run fails if one does not fire or does not resolve.

mod backup;
mod faults;
mod load;
mod overload;
mod prometheus;
mod scenarios;
mod storage;

use anyhow::{Context as _, Result};
use client::Api;
use harness::cluster::{self, Cluster};
use judge::check::Status;
use prometheus::Prometheus;
use std::{
    collections::BTreeMap,
    fmt::Write as _,
    path::PathBuf,
    process::{Command, Output},
    time::{Duration, Instant},
};

/// Timeout for an alert to fire or resolve.
const ALERT_TIMEOUT: Duration = Duration::from_secs(90);
/// How long a node may take to stop or to be ready.
const NODE_TIMEOUT: Duration = Duration::from_secs(40);
const SHARDS: u32 = 8;

/// Options of `chaos alerts`.
#[derive(clap::Args, Clone, Debug)]
pub(crate) struct Options {
    /// Prometheus rules file.
    #[arg(long, default_value = "node/deploy/monitoring/alerts.yml")]
    rules: PathBuf,
    /// Output directory for report.json and the data and logs of the nodes and Prometheus.
    #[arg(long)]
    out: PathBuf,
    /// Run only these scenarios.
    #[arg(long, value_delimiter = ',')]
    only: Vec<String>,
    /// Divide the rules' durations by this factor.
    #[arg(long, default_value_t = 60)]
    shorter: u64,
}

/// The observed firing and resolution of one alert.
#[derive(Clone, Debug)]
struct AlertResult {
    /// The fault that triggered it.
    how: &'static str,
    /// Time from the fault until it fired.
    fired_s: f64,
    /// Time from the repair until it resolved.
    resolved_s: Option<f64>,
    /// Its rendered summary annotation.
    summary: String,
}

/// The cluster, Prometheus and results that all scenarios share.
struct AlertTest {
    cluster: Cluster,
    prometheus: Prometheus,
    api: Api,
    dir: PathBuf,
    seen: BTreeMap<String, AlertResult>,
    /// When the current fault was injected or repaired.
    since: Instant,
}

impl AlertTest {
    /// Restarts the timer. Call it just before injecting or repairing a fault.
    fn start_timer(&mut self) {
        self.since = Instant::now();
    }

    /// Waits until all of `alerts` have fired. `how` describes the fault for the report.
    async fn expect_firing(&mut self, how: &'static str, alerts: &[&str]) -> Result<()> {
        let mut left: Vec<&str> = alerts.to_vec();
        while !left.is_empty() {
            for (name, summary) in self.prometheus.firing().await? {
                if let Some(at) = left.iter().position(|requested| *requested == name) {
                    left.swap_remove(at);
                    let fired_s = self.since.elapsed().as_secs_f64();
                    tracing::info!(alert = name, fired_s, summary, "alert fired");
                    let seen = AlertResult {
                        how,
                        fired_s,
                        resolved_s: None,
                        summary,
                    };
                    self.seen.insert(name, seen);
                }
            }
            anyhow::ensure!(self.since.elapsed() < ALERT_TIMEOUT, "{how}: {left:?} never fired");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
        Ok(())
    }

    /// Waits until none of `alerts` is firing.
    async fn expect_resolved(&mut self, alerts: &[&str]) -> Result<()> {
        loop {
            let firing: Vec<String> = self
                .prometheus
                .firing()
                .await?
                .into_iter()
                .map(|(name, _)| name)
                .collect();
            let still: Vec<&&str> = alerts
                .iter()
                .filter(|alert| firing.iter().any(|f| f == **alert))
                .collect();
            let resolved_s = self.since.elapsed().as_secs_f64();
            for alert in alerts.iter().filter(|alert| !still.contains(alert)) {
                if let Some(seen) = self.seen.get_mut(*alert) {
                    seen.resolved_s.get_or_insert(resolved_s);
                }
            }
            if still.is_empty() {
                return Ok(());
            }
            anyhow::ensure!(self.since.elapsed() < ALERT_TIMEOUT, "{still:?} did not resolve");
            tokio::time::sleep(Duration::from_millis(200)).await;
        }
    }

    fn scrape_all(&self) -> Result<()> {
        self.prometheus.scrape(&self.cluster.urls())
    }
}

fn admin(test: &mut AlertTest, args: &str) -> Result<Output> {
    let grpc = test.cluster.grpc(1)?;
    let out = Command::new(test.cluster.binary())
        .args(["admin", "--node", &grpc, "--who", "alerts"])
        .args(args.split_whitespace())
        .output()?;
    Ok(out)
}

fn ensure_success(out: &Output) -> Result<()> {
    anyhow::ensure!(out.status.success(), "{}", String::from_utf8_lossy(&out.stderr));
    Ok(())
}

/// Runs the scenarios and reports the result for each alert.
pub(crate) async fn run(options: &Options, out: &mut String) -> Result<Status> {
    std::fs::create_dir_all(&options.out)?;
    let dir = options.out.canonicalize()?;
    for id in 1..=3 {
        // Remove the data of an earlier run.
        let home = dir.join(format!("node{id}"));
        if home.exists() {
            std::fs::remove_dir_all(&home)?;
        }
    }
    let disk = faults::SmallDisk::mount(&dir.join("node3").join("data"))?;
    let binary = cluster::binary()?;
    let front = cluster::free_port()?;
    let mut cluster = Cluster::start(
        &binary,
        &cluster::Options {
            dir: dir.clone(),
            shards: SHARDS,
            tls: false,
            proxy_ports: vec![(3, front)],
            extra_config:
                "\n[log]\nsegment_bytes = 1048576\nlow_water_bytes = 33554432\n\n[raft]\ncold_after_ms = 500\n".into(),
        },
    )?;
    let api = cluster.api(Duration::from_secs(6), 1)?;
    let proxy = faults::PartitionProxy::open(front, cluster.grpc(3)?).await?;
    cluster.all_ready().await?;
    let port = cluster::free_port()?;
    let prometheus = Prometheus::start(&options.rules, &dir.join("prometheus"), port, options.shorter).await?;
    let mut test = AlertTest {
        cluster,
        prometheus,
        api,
        dir: dir.clone(),
        seen: BTreeMap::new(),
        since: Instant::now(),
    };
    test.scrape_all()?;
    test.prometheus.await_baseline(&test.cluster.urls()).await?;
    let failures = scenarios::run_all(&mut test, &proxy, &disk, &options.only).await?;
    let panics = test.cluster.panics();
    let seen = std::mem::take(&mut test.seen);
    drop(test);
    drop(disk);
    let report = report_table(&seen, &failures, out);
    std::fs::write(dir.join("report.json"), serde_json::to_string_pretty(&report)?).context("report.json")?;
    panics
        .iter()
        .for_each(|line| out.push_str(&format!("fail: a node panicked: {line}\n")));
    let is_all_resolved = seen.values().all(|alert| alert.resolved_s.is_some());
    let good = panics.is_empty() && failures.is_empty() && is_all_resolved;
    Ok(if good { Status::Pass } else { Status::Fail })
}

fn report_table(seen: &BTreeMap<String, AlertResult>, failures: &[String], out: &mut String) -> serde_json::Value {
    let _ = writeln!(out, "{:<28} {:>8} {:>10}  by", "alert", "fired s", "resolved s");
    let mut rows = Vec::new();
    for (name, one) in seen {
        let resolved = one.resolved_s.map_or("-".into(), |seconds| format!("{seconds:.1}"));
        let _ = writeln!(out, "{name:<28} {:>8.1} {resolved:>10}  {}", one.fired_s, one.how);
        rows.push(serde_json::json!({
            "alert": name, "fired_s": one.fired_s, "rested_s": one.resolved_s, "how": one.how, "summary": one.summary,
        }));
    }
    for failure in failures {
        let _ = writeln!(out, "fail: {failure}");
    }
    let resolved = seen.values().filter(|s| s.resolved_s.is_some()).count();
    let _ = writeln!(out, "{} alerts fired, {resolved} resolved", seen.len());
    serde_json::json!({ "alerts": rows, "troubles": failures })
}

#[cfg(test)]
mod tests {
    /// The scenarios run only before a release, so a renamed alert must show here.
    #[test]
    fn every_expected_alert_has_a_rule() {
        let path = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("../node/deploy/monitoring/alerts.yml");
        let rules = std::fs::read_to_string(path).unwrap();
        let source = concat!(
            include_str!("alerts/scenarios.rs"),
            include_str!("alerts/backup.rs"),
            include_str!("alerts/overload.rs"),
            include_str!("alerts/storage.rs")
        );
        let expected: Vec<_> = source.split('"').filter(|text| text.starts_with("Rushroom")).collect();
        assert!(expected.len() > 30, "{expected:?}");
        for alert in expected {
            let (name, cause) = alert.split_once('/').unwrap_or((alert, ""));
            let has_cause = |rule: &str| rule.contains(cause) || rule.contains("$labels.kind");
            let is_match = |rule: &str| rule.lines().next() == Some(name) && has_cause(rule);
            assert!(rules.split("- alert: ").any(is_match), "{alert}");
        }
    }
}
