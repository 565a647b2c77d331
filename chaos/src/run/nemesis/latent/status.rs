//! Compares what `admin status` says about the shards with what the bidders see.

use crate::run::{testbed::Testbed, workload::SharedAuctions};
use anyhow::Result;
use serde_json::Value;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(700);
/// A shorter disagreement may be a failover, or a response in flight.
const TOLERANCE: Duration = Duration::from_secs(4);

struct Sample {
    at: Duration,
    can_commit: bool,
    /// The sum of the prices that the bidders know. It changes with every accepted bid.
    prices: u64,
}

/// Polls node `id` until `fault` ends. Also returns a sentence for each time that its status was wrong.
pub(super) async fn watch<T>(
    testbed: &Testbed,
    id: u64,
    auctions: &SharedAuctions,
    fault: impl Future<Output = T>,
) -> (T, Vec<String>) {
    let began = Instant::now();
    let mut samples = Vec::new();
    let poll = async {
        loop {
            match can_commit(testbed, id).await {
                Ok(can_commit) => samples.push(Sample {
                    at: began.elapsed(),
                    can_commit,
                    prices: auctions.ids().iter().map(|a| auctions.min_bid(a)).sum(),
                }),
                Err(error) => tracing::warn!("node {id} reports no status: {error:#}"),
            }
            sleep(POLL_INTERVAL).await;
        }
    };
    let outcome = tokio::select! {
        outcome = fault => outcome,
        never = poll => never,
    };
    (outcome, disagreements(&samples))
}

/// Whether every auction shard can commit.
async fn can_commit(testbed: &Testbed, id: u64) -> Result<bool> {
    let output = testbed
        .admin_command_at(id)?
        .args(["--json", "status"])
        .output()
        .await?;
    let status: Value = serde_json::from_slice(&output.stdout)?;
    let shards = status["shards"].as_array().into_iter().flatten();
    let mut auction_shards = shards.filter(|shard| shard["id"] != 0);
    Ok(auction_shards.all(|shard| shard["can_commit"] == true))
}

fn disagreements(samples: &[Sample]) -> Vec<String> {
    if samples.is_empty() {
        return vec!["gave no response".into()];
    }
    let mut found = Vec::new();
    for run in samples.chunk_by(|a, b| a.can_commit == b.can_commit) {
        let steady: Vec<&[Sample]> = run.chunk_by(|a, b| a.prices == b.prices).collect();
        let (claim, span) = if run[0].can_commit {
            let stalls = steady.iter().map(|same| same[same.len() - 1].at - same[0].at);
            ("can commit, while no bid was accepted", stalls.max())
        } else {
            let changes = steady.get(1).zip(steady.last());
            let span = changes.map(|(first, last)| last[0].at - first[0].at);
            ("cannot commit, while bids were accepted", span)
        };
        if let Some(span) = span.filter(|span| *span > TOLERANCE) {
            found.push(format!("said that the shard {claim} for {} s", span.as_secs()));
        }
    }
    found
}

#[cfg(test)]
mod tests {
    use super::*;

    /// One sample a second. A `+` is a status that can commit, and a digit the prices.
    fn count(statuses: &str, prices: &str) -> usize {
        let seconds = statuses.chars().zip(prices.bytes()).zip(0..);
        let sample = |((status, prices), second): ((char, u8), u64)| Sample {
            at: Duration::from_secs(second),
            can_commit: status == '+',
            prices: prices.into(),
        };
        disagreements(&seconds.map(sample).collect::<Vec<_>>()).len()
    }

    #[test]
    fn only_a_lasting_disagreement_counts() {
        assert_eq!(count("+++++++++", "012345678"), 0);
        assert_eq!(count("+++------+", "0111111122"), 0, "an outage that the status shows");
        assert_eq!(count("+++++++++", "011111123"), 1, "an outage that it hides");
        assert_eq!(count("+-------+", "012345678"), 1, "an outage that it invents");
        assert_eq!(count("", ""), 1);
    }
}
