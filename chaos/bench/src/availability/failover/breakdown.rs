//! Splits a failover into phases, from the surviving nodes' logs. The remainder is spent in the edges and the client.
//!
//! ```text
//!   kill --> failure detected --> first campaign --> leader epoch begins --> bid accepted
//! ```
//!
//! The nodes and the harness share one wall clock, and only differences of a few seconds are used.

use anyhow::{Context as _, Result};
use std::{
    collections::BTreeMap,
    fs::File,
    io::{Read as _, Seek as _, SeekFrom},
    path::PathBuf,
    time::{SystemTime, UNIX_EPOCH},
};

const DAY_MS: f64 = 86_400_000.0;

/// The end of each log and the time of day, just before a kill.
pub(super) struct LogMark {
    wall_ms: f64,
    /// (node, log file, length)
    ends: Vec<(u64, PathBuf, u64)>,
}

/// One shard's election. Times are milliseconds after the mark.
#[derive(Clone, Copy, Default, PartialEq, Debug)]
pub(super) struct Election {
    pub(super) first_campaign: Option<f64>,
    pub(super) campaigns: u32,
    pub(super) first_epoch: Option<f64>,
    /// The leader of the first new epoch.
    pub(super) leader: Option<u64>,
    /// Leader epochs that began. More than one means that leadership was lost again.
    pub(super) epochs: u32,
}

/// The phases of one failover.
#[derive(Default, PartialEq, Debug)]
pub(super) struct Breakdown {
    /// When the first and the last survivor detected the failure.
    pub(super) detected: Option<(f64, f64)>,
    pub(super) shards: BTreeMap<u32, Election>,
}

impl LogMark {
    pub(super) fn now(logs: Vec<(u64, PathBuf)>) -> Result<LogMark> {
        let ends = logs.into_iter().map(|(node, log)| {
            let end = std::fs::metadata(&log).with_context(|| format!("{}", log.display()))?;
            Ok((node, log, end.len()))
        });
        Ok(LogMark {
            ends: ends.collect::<Result<_>>()?,
            wall_ms: SystemTime::now().duration_since(UNIX_EPOCH)?.as_secs_f64() * 1e3 % DAY_MS,
        })
    }

    /// Parses what was logged since the mark.
    pub(super) fn breakdown(&self) -> Result<Breakdown> {
        let mut breakdown = Breakdown::default();
        for (node, log, end) in &self.ends {
            let mut text = String::new();
            let mut file = File::open(log)?;
            file.seek(SeekFrom::Start(*end))?;
            file.read_to_string(&mut text)?;
            text.lines()
                .for_each(|line| breakdown.add_line(*node, line, self.wall_ms));
        }
        Ok(breakdown)
    }
}

impl Breakdown {
    fn add_line(&mut self, node: u64, line: &str, wall_ms: f64) {
        let Some(at) = time_of_day(line) else { return };
        let at = (at - wall_ms).rem_euclid(DAY_MS);
        if line.contains("peer process exited") || line.contains("peer heartbeats timed out") {
            let (first, last) = self.detected.unwrap_or((at, at));
            self.detected = Some((first.min(at), last.max(at)));
            return;
        }
        let Some(shard) = field(line, "shard=") else { return };
        let is_campaign = line.contains("starting an election");
        let is_new_epoch = line.contains(": leader epoch started");
        if !is_campaign && !is_new_epoch {
            return;
        }
        let election = self.shards.entry(shard).or_default();
        let first = |known: Option<f64>| Some(known.map_or(at, |known| known.min(at)));
        if is_campaign {
            (election.first_campaign, election.campaigns) = (first(election.first_campaign), election.campaigns + 1);
        } else {
            if election.first_epoch.is_none_or(|known| at < known) {
                election.leader = Some(node);
            }
            (election.first_epoch, election.epochs) = (first(election.first_epoch), election.epochs + 1);
        }
    }
}

/// The time of day in milliseconds, from a line that begins like `2026-11-22T20:41:11.802311Z`.
fn time_of_day(line: &str) -> Option<f64> {
    let (clock, _) = line.split_once('T')?.1.split_once('Z')?;
    let mut parts = clock.split(':').map(|part| part.parse::<f64>().ok());
    let (hours, minutes, seconds) = (parts.next()??, parts.next()??, parts.next()??);
    Some(((hours * 60.0 + minutes) * 60.0 + seconds) * 1e3)
}

fn field(line: &str, name: &str) -> Option<u32> {
    let text = line.split_once(name)?.1;
    text.split(' ').next()?.parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn parses_phases_from_node_logs() {
        let lines = "2026-11-22T23:59:59.900000Z  INFO raft_store::liveness: peer process exited node=1\n\
            2026-11-22T23:59:59.912000Z  INFO raft_store::liveness: peer process exited node=1\n\
            2026-11-22T23:59:59.915500Z  INFO raft_store::liveness::ticker: starting an election at once: the leader's process exited shard=7\n\
            2026-11-23T00:00:00.020000Z  INFO raft_store::liveness::ticker: starting an election shard=7\n\
            2026-11-23T00:00:00.031000Z  INFO raft_store::proposer::leader_loop: leader epoch started shard=7 term=3 turn=0 base=12\n\
            2026-11-23T00:00:00.040000Z  INFO raft_store::proposer::leader_loop: leader epoch ended shard=7 term=3 turn=0\n\
            2026-11-23T00:00:00.041000Z  INFO raft_store::proposer::leader_loop: leader epoch started shard=7 term=4 turn=0 base=12\n\
            thread 'main' has said something else entirely";
        let mut breakdown = Breakdown::default();
        lines
            .lines()
            .for_each(|line| breakdown.add_line(2, line, DAY_MS - 110.0));
        let round = |ms: f64| ms.round();
        assert_eq!(
            breakdown.detected.map(|(a, b)| (round(a), round(b))),
            Some((10.0, 22.0))
        );
        let election = breakdown.shards[&7];
        assert_eq!(
            (election.first_campaign.map(round), election.campaigns),
            (Some(26.0), 2)
        );
        assert_eq!(
            (election.first_epoch.map(round), election.epochs),
            (Some(141.0), 2),
            "across midnight"
        );
        assert_eq!(election.leader, Some(2));
        assert_eq!(breakdown.shards.len(), 1);
    }
}
