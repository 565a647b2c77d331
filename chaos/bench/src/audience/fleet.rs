//! The benchmark's handle on the load processes of one audience.

use super::{
    SOCKETS_PER_PROCESS,
    viewers::{LoadConfig, LoadStats, Protocol},
};
use anyhow::Result;
use harness::process::{LineProcess, supervised_command};
use std::{process::Stdio, time::Duration};
use tokio::time::{self, Instant};

/// How long a load process may take to connect its viewers, or to report.
const TIMEOUT: Duration = Duration::from_secs(300);

/// An audience. Dropping it disconnects the viewers.
pub(super) struct Fleet(Vec<LineProcess>);

impl Fleet {
    /// Spreads `viewers` evenly over the servers at `urls`, and returns when all have joined.
    pub(super) async fn join(urls: &[String], viewers: usize, protocols: &[Protocol]) -> Result<Fleet> {
        let mut processes = Vec::new();
        for first in (0..viewers).step_by(SOCKETS_PER_PROCESS) {
            // Real viewers have their own CPUs, so these yield to the servers.
            let mut command = supervised_command("nice");
            command.arg(std::env::current_exe()?).args(["bench", "audience-load"]);
            command.stdin(Stdio::piped());
            let mut process = LineProcess::start(command)?;
            let config = LoadConfig {
                urls: urls.to_vec(),
                viewers: first..viewers.min(first + SOCKETS_PER_PROCESS),
                protocols: protocols.to_vec(),
            };
            process.send(&serde_json::to_string(&config)?).await?;
            process.expect("ready", TIMEOUT).await?;
            processes.push(process);
        }
        Ok(Fleet(processes))
    }

    /// The totals of all processes. Resets the frame and byte counts.
    pub(super) async fn stats(&mut self) -> Result<LoadStats> {
        let mut total = LoadStats::default();
        for process in &mut self.0 {
            process.send("stats").await?;
            let stats: LoadStats = serde_json::from_str(&process.line(TIMEOUT).await?)?;
            total.joined += stats.joined;
            total.reconnects += stats.reconnects;
            total.receipts += stats.receipts;
            total.gaps += stats.gaps;
            total.frames += stats.frames;
            total.bytes += stats.bytes;
            total.frames_max = total.frames_max.max(stats.frames_max);
            for (position, viewers) in stats.positions {
                *total.positions.entry(position).or_default() += viewers;
            }
            for (result, viewers) in stats.results {
                *total.results.entry(result).or_default() += viewers;
            }
        }
        Ok(total)
    }

    /// Polls until `done` holds or `timeout` has passed, and returns the last totals either way.
    pub(super) async fn wait(&mut self, timeout: Duration, done: impl Fn(&LoadStats) -> bool) -> Result<LoadStats> {
        let deadline = Instant::now() + timeout;
        loop {
            let stats = self.stats().await?;
            if done(&stats) || Instant::now() > deadline {
                return Ok(stats);
            }
            time::sleep(Duration::from_millis(250)).await;
        }
    }
}
