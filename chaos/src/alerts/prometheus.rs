//! Runs a real Prometheus with the repository's alert rules, with their durations scaled down.
//!
//! ```text
//!   rules file --`for` and ranges divided--> DIR/alerts.yml --> prometheus (child process on loopback)
//!   targets.json: scrape targets, reloaded every second     GET /api/v1/alerts: firing alerts
//! ```
//!
//! Expressions, thresholds and labels are unchanged. A range keeps at least five scrapes, and no `for` exceeds ten
//! seconds. Alertmanager is not involved, since routing is up to the operator.

use anyhow::{Context as _, Result, ensure};
use serde::Deserialize;
use std::{
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

/// Bounds of a scaled range selector.
const RANGE_MS: (u64, u64) = (5_000, 60_000);
/// Bounds of a scaled `for` clause.
const FOR_MS: (u64, u64) = (1_000, 10_000);
const START_TIMEOUT: Duration = Duration::from_secs(30);

/// A Prometheus child process, killed on drop.
pub(super) struct Prometheus {
    child: Child,
    url: String,
    targets: PathBuf,
    http: reqwest::Client,
}

#[derive(Deserialize)]
struct AlertsResponse {
    data: Data,
}

#[derive(Deserialize)]
struct Data {
    alerts: Vec<Alert>,
}

#[derive(Deserialize)]
struct Alert {
    labels: std::collections::BTreeMap<String, String>,
    annotations: std::collections::BTreeMap<String, String>,
    state: String,
}

impl Prometheus {
    /// Starts Prometheus on `port` with durations divided by `divisor`, and waits until it is ready.
    pub(super) async fn start(rules: &Path, dir: &Path, port: u16, divisor: u64) -> Result<Prometheus> {
        std::fs::create_dir_all(dir)?;
        let dir = dir.canonicalize()?;
        let text = std::fs::read_to_string(rules).with_context(|| rules.display().to_string())?;
        std::fs::write(dir.join("alerts.yml"), scale(&text, divisor))?;
        let targets = dir.join("targets.json");
        std::fs::write(&targets, "[]")?;
        let config = format!(
            "global: {{scrape_interval: 1s, scrape_timeout: 900ms, evaluation_interval: 1s}}\nrule_files: [alerts.yml]\n\
             scrape_configs:\n  - job_name: rushroom\n    file_sd_configs:\n      - files: ['{}']\n        refresh_interval: 1s\n",
            targets.display()
        );
        std::fs::write(dir.join("prometheus.yml"), config)?;
        let log = std::fs::File::create(dir.join("prometheus.log"))?;
        let child = Command::new("prometheus")
            .arg(format!("--config.file={}", dir.join("prometheus.yml").display()))
            .arg(format!("--storage.tsdb.path={}", dir.join("data").display()))
            .arg(format!("--web.listen-address=127.0.0.1:{port}"))
            .arg("--log.level=warn")
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .context("starting prometheus (Debian's package has it)")?;
        let http = reqwest::Client::builder().timeout(Duration::from_secs(5)).build()?;
        let mut this = Prometheus {
            child,
            url: format!("http://127.0.0.1:{port}"),
            targets,
            http,
        };
        let until = Instant::now() + START_TIMEOUT;
        while !this.is_ready().await {
            ensure!(
                this.child.try_wait()?.is_none(),
                "prometheus exited: see {}",
                dir.join("prometheus.log").display()
            );
            ensure!(Instant::now() < until, "prometheus isn't ready");
            tokio::time::sleep(Duration::from_millis(100)).await;
        }
        Ok(this)
    }

    async fn is_ready(&self) -> bool {
        let response = self.http.get(format!("{}/-/ready", self.url)).send().await;
        response.is_ok_and(|response| response.status().is_success())
    }

    /// Replaces the scrape targets.
    pub(super) fn scrape(&self, targets: &[String]) -> Result<()> {
        let hosts: Vec<&str> = targets.iter().map(|t| t.trim_start_matches("http://")).collect();
        let next = self.targets.with_extension("tmp");
        std::fs::write(&next, serde_json::json!([{ "targets": hosts }]).to_string())?;
        std::fs::rename(&next, &self.targets)?;
        Ok(())
    }

    /// The firing alerts, as (name, summary). One with a `cause` or `kind` label is named `NAME/LABEL`.
    pub(super) async fn firing(&self) -> Result<Vec<(String, String)>> {
        let response = self.http.get(format!("{}/api/v1/alerts", self.url)).send().await?;
        let response: AlertsResponse = serde_json::from_str(&response.text().await?)?;
        let firing = response.data.alerts.into_iter().filter(|alert| alert.state == "firing");
        let field = |map: &std::collections::BTreeMap<String, String>, key| map.get(key).cloned().unwrap_or_default();
        let name = |alert: &Alert| {
            let parts = ["alertname", "cause", "kind"]
                .into_iter()
                .filter_map(|key| alert.labels.get(key).cloned());
            parts.collect::<Vec<_>>().join("/")
        };
        Ok(firing.map(|a| (name(&a), field(&a.annotations, "summary"))).collect())
    }

    /// Waits until each target has been scraped twice. An increase before a counter's first sample would be invisible.
    pub(super) async fn await_baseline(&self, targets: &[String]) -> Result<()> {
        let deadline = Instant::now() + START_TIMEOUT;
        for target in targets {
            while !self.has_baseline(target).await? {
                ensure!(Instant::now() < deadline, "Prometheus is not scraping {target}");
                tokio::time::sleep(Duration::from_millis(200)).await;
            }
        }
        Ok(())
    }

    async fn has_baseline(&self, target: &str) -> Result<bool> {
        let instance = target.trim_start_matches("http://");
        let query = format!("sum_over_time(up{{instance=\"{instance}\"}}[5s]) >= 2");
        let url = reqwest::Url::parse_with_params(&format!("{}/api/v1/query", self.url), [("query", query)])?;
        let response: serde_json::Value = self.http.get(url).send().await?.json().await?;
        Ok(response["data"]["result"][0].is_object())
    }

    pub(super) async fn is_firing(&self, alert: &str) -> Result<bool> {
        Ok(self.firing().await?.iter().any(|(name, _)| name == alert))
    }
}

impl Drop for Prometheus {
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
    }
}

/// Divides every `for` clause and range selector.
fn scale(text: &str, divisor: u64) -> String {
    let mut out = String::new();
    for line in text.lines() {
        let indent = &line[..line.len() - line.trim_start().len()];
        match line.trim().strip_prefix("for:").and_then(|d| millis(d.trim())) {
            Some(ms) => out.push_str(&format!("{indent}for: {}ms", (ms / divisor).clamp(FOR_MS.0, FOR_MS.1))),
            None => out.push_str(&scale_ranges(line, divisor)),
        }
        out.push('\n');
    }
    out
}

fn scale_ranges(line: &str, divisor: u64) -> String {
    let mut out = String::new();
    let mut rest = line;
    while let Some((before, after)) = rest.split_once('[') {
        out.push_str(before);
        out.push('[');
        match after.split_once(']') {
            Some((inside, tail)) => {
                match millis(inside) {
                    Some(ms) => out.push_str(&format!("{}ms", (ms / divisor).clamp(RANGE_MS.0, RANGE_MS.1))),
                    None => out.push_str(inside),
                }
                out.push(']');
                rest = tail;
            }
            None => rest = after,
        }
    }
    out + rest
}

/// Parses a duration of one number and one unit, such as `5m`.
fn millis(text: &str) -> Option<u64> {
    let at = text.find(|c: char| !c.is_ascii_digit())?;
    let (number, unit) = text.split_at(at);
    let unit = match unit {
        "s" => 1_000,
        "m" => 60_000,
        "h" => 3_600_000,
        "d" => 86_400_000,
        _ => return None,
    };
    Some(number.parse::<u64>().ok()? * unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_durations_are_scaled() {
        let table = [
            ("        for: 5m", "        for: 5000ms"),
            ("        for: 1d", "        for: 10000ms"),
            ("        for: 15s", "        for: 1000ms"),
            (
                "  expr: sum(rate(x_total{a=~\"b|c\"}[5m])) > 0.01",
                "  expr: sum(rate(x_total{a=~\"b|c\"}[5000ms])) > 0.01",
            ),
            (
                "  expr: rate(x[1h]) / rate(y[10m])",
                "  expr: rate(x[60000ms]) / rate(y[10000ms])",
            ),
            ("  runbook_url: a[b] for: c", "  runbook_url: a[b] for: c"),
        ];
        for (rule, expected) in table {
            assert_eq!(scale(rule, 60).trim_end_matches('\n'), expected);
        }
    }
}
