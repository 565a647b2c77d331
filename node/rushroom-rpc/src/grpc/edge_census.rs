//! Counts the edges that have recently sent commands to each shard, so that they can share its admission credit.

use parking_lot::Mutex;
use placement::ShardId;
use std::{
    collections::HashMap,
    sync::atomic::{AtomicU64, Ordering},
    time::{Duration, Instant},
};

/// How long an edge counts after a command.
const TTL: Duration = Duration::from_secs(2);
/// How often a busy edge renews its entry.
const RENEW_INTERVAL: Duration = Duration::from_millis(500);

/// The time of each command stream's latest command, by shard.
#[derive(Default)]
pub struct EdgeCensus(Mutex<HashMap<ShardId, HashMap<u64, Instant>>>);

impl EdgeCensus {
    pub fn record(&self, shard: ShardId, stream: u64, now: Instant) {
        let mut shards = self.0.lock();
        let streams = shards.entry(shard).or_default();
        if streams.insert(stream, now).is_none() {
            streams.retain(|_, at| now.saturating_duration_since(*at) < TTL);
        }
    }

    /// The number of edges that use a shard. This node's own edge has no stream, and always counts.
    pub(crate) fn edges(&self, shard: ShardId, now: Instant) -> u32 {
        let shards = self.0.lock();
        let times = shards.get(&shard).into_iter().flat_map(HashMap::values);
        1 + times.filter(|at| now.saturating_duration_since(**at) < TTL).count() as u32
    }
}

/// One command stream's view of the census. It keeps the census's lock off the path of most commands.
pub(super) struct CensusEntry {
    pub(super) stream: u64,
    renewed: HashMap<ShardId, Instant>,
}

impl CensusEntry {
    pub(super) fn register() -> CensusEntry {
        static NEXT_STREAM: AtomicU64 = AtomicU64::new(0);
        CensusEntry {
            stream: NEXT_STREAM.fetch_add(1, Ordering::Relaxed),
            renewed: HashMap::new(),
        }
    }

    /// Notes a command for `shard`, and returns whether the census must be updated.
    pub(super) fn renew(&mut self, shard: ShardId, now: Instant) -> bool {
        let is_fresh = |at: &Instant| now.saturating_duration_since(*at) < RENEW_INTERVAL;
        let is_due = !self.renewed.get(&shard).is_some_and(is_fresh);
        if is_due {
            self.renewed.insert(shard, now);
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_edge_counts_only_for_the_shards_that_it_used_recently() {
        let (census, start) = (EdgeCensus::default(), Instant::now());
        census.record(ShardId(1), 7, start);
        census.record(ShardId(1), 7, start);
        census.record(ShardId(1), 8, start + TTL / 2);
        let counts = |now| [1, 2].map(|shard| census.edges(ShardId(shard), now));
        assert_eq!(counts(start + TTL / 2), [3, 1]);
        assert_eq!(counts(start + TTL), [2, 1]);
    }
}
