//! Counts of this process's bids since the last sample, for the operator console's charts.
//!
//! The Prometheus recorder has the same totals, but can only be read by rendering every metric as text. Latencies are
//! kept in a log-linear histogram with four buckets per power of two, so a percentile is accurate to 12.5%.

use placement::ShardId;
use std::{
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};

/// Covers latencies of up to 2^26 µs, about a minute. Longer ones count in the last bucket.
const BUCKETS: usize = 100;
const SHARDS: usize = placement::MAX_SHARDS as usize + 1;

struct Counters {
    accepted: AtomicU64,
    rejected: AtomicU64,
    failed: AtomicU64,
    latency: [AtomicU64; BUCKETS],
    shards: [AtomicU64; SHARDS],
}

static COUNTERS: Counters = Counters {
    accepted: AtomicU64::new(0),
    rejected: AtomicU64::new(0),
    failed: AtomicU64::new(0),
    latency: [const { AtomicU64::new(0) }; BUCKETS],
    shards: [const { AtomicU64::new(0) }; SHARDS],
};

/// The bids of one sampling interval.
#[derive(Clone, Debug, Default)]
pub struct BidStats {
    /// Bids that were accepted.
    pub accepted: u64,
    /// Bids that the auction's rules rejected.
    pub rejected: u64,
    /// Bids that got no verdict: they timed out, were shed or found no leader.
    pub failed: u64,
    /// The middle of each non-empty latency bucket in microseconds, with its count.
    pub latency_us: Vec<(u64, u64)>,
    /// The number of bids for each shard that had any.
    pub by_shard: Vec<(ShardId, u64)>,
}

impl BidStats {
    /// Returns the counts and resets them. A process must therefore have only one caller.
    #[must_use]
    pub fn take() -> BidStats {
        let latency = drain(&COUNTERS.latency).map(|(bucket, count)| (bucket_middle_us(bucket), count));
        let by_shard = drain(&COUNTERS.shards).map(|(shard, count)| (ShardId(shard as u32), count));
        BidStats {
            accepted: COUNTERS.accepted.swap(0, Relaxed),
            rejected: COUNTERS.rejected.swap(0, Relaxed),
            failed: COUNTERS.failed.swap(0, Relaxed),
            latency_us: latency.collect(),
            by_shard: by_shard.collect(),
        }
    }
}

/// Resets the non-zero counters, and yields the index and count of each.
fn drain(counters: &[AtomicU64]) -> impl Iterator<Item = (usize, u64)> {
    let used = counters.iter().enumerate().filter(|(_, count)| count.load(Relaxed) > 0);
    used.map(|(index, count)| (index, count.swap(0, Relaxed)))
}

/// How a bid ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum BidOutcome {
    Accepted,
    /// The auction's rules or the edge's checks rejected it.
    Rejected,
    /// It got no verdict because of the service: a timeout, load shedding or a missing leader.
    Failed,
}

/// Counts a bid.
pub fn record(shard: ShardId, outcome: BidOutcome, latency: Duration) {
    let total = match outcome {
        BidOutcome::Accepted => &COUNTERS.accepted,
        BidOutcome::Rejected => &COUNTERS.rejected,
        BidOutcome::Failed => &COUNTERS.failed,
    };
    total.fetch_add(1, Relaxed);
    COUNTERS.latency[bucket_of(latency.as_micros() as u64)].fetch_add(1, Relaxed);
    if let Some(count) = COUNTERS.shards.get(shard.0 as usize) {
        count.fetch_add(1, Relaxed);
    }
}

/// The bucket is the position of the leading bit, followed by the next two bits.
fn bucket_of(us: u64) -> usize {
    let us = us.max(4);
    let shift = us.ilog2() - 2;
    (shift as usize * 4 + (us >> shift) as usize - 4).min(BUCKETS - 1)
}

fn bucket_middle_us(bucket: usize) -> u64 {
    let width = 1u64 << (bucket / 4);
    (4 + bucket as u64 % 4) * width + width / 2
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bucket_is_within_an_eighth_of_its_latencies() {
        for us in (4..5_000).chain([999_999, 1 << 20, 60_000_000]) {
            let middle = bucket_middle_us(bucket_of(us));
            assert!(middle.abs_diff(us) <= us / 8, "{us} is reported as {middle}");
        }
        assert_eq!((bucket_of(0), bucket_of(u64::MAX)), (0, BUCKETS - 1));
    }
}
