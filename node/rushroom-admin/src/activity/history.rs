//! One node's ring of activity samples.

use admission::Class;
use placement::ShardId;
use proto::cluster::v1 as pb;
use router::BidStats;
use std::collections::{BTreeMap, VecDeque};

/// Samples kept: ten minutes, and a margin for the seconds that a summary leaves out.
const CAPACITY: usize = 602;
/// The number of samples over which the rates of shards and nodes are measured.
pub(super) const WINDOW: usize = 10;

/// What the node measured at the end of a second.
#[derive(Default)]
pub(super) struct Reading {
    pub(super) second: u64,
    pub(super) bids: BidStats,
    pub(super) sockets: u64,
    pub(super) viewers: u64,
    pub(super) refused: Vec<(Class, u64)>,
    /// The running total of each local replica.
    pub(super) stall_totals_ms: BTreeMap<ShardId, u64>,
}

/// The shards that had bids or stalls in one second.
struct ShardSample {
    bids: Vec<(ShardId, u64)>,
    stalls_ms: Vec<(ShardId, u64)>,
}

#[derive(Default)]
pub(super) struct History {
    samples: VecDeque<pb::ActivitySample>,
    shard_samples: VecDeque<ShardSample>,
    refusals: VecDeque<Vec<(Class, u64)>>,
    stall_totals_ms: BTreeMap<ShardId, u64>,
}

impl History {
    pub(super) fn push(&mut self, reading: Reading) {
        let mut stalls_ms = Vec::new();
        for (shard, total) in &reading.stall_totals_ms {
            // A total restarts from zero when its replica is reopened.
            let added = total.saturating_sub(self.stall_totals_ms.get(shard).copied().unwrap_or(0));
            if added > 0 {
                stalls_ms.push((*shard, added));
            }
        }
        self.stall_totals_ms = reading.stall_totals_ms;
        self.samples.push_back(pb::ActivitySample {
            second: reading.second,
            accepted: reading.bids.accepted,
            rejected: reading.bids.rejected,
            failed: reading.bids.failed,
            latency_us: reading.bids.latency_us.into_iter().collect(),
            sockets: reading.sockets,
            viewers: reading.viewers,
            stall_ms: stalls_ms.iter().map(|(_, ms)| *ms).max().unwrap_or(0),
        });
        let bids = reading.bids.by_shard;
        self.shard_samples.push_back(ShardSample { bids, stalls_ms });
        self.refusals.push_back(reading.refused);
        if self.samples.len() > CAPACITY {
            self.samples.pop_front();
        }
        if self.shard_samples.len() > WINDOW {
            self.shard_samples.pop_front();
            self.refusals.pop_front();
        }
    }

    /// The newest `count` samples, oldest first.
    pub(super) fn latest(&self, count: usize) -> Vec<pb::ActivitySample> {
        let older = self.samples.len().saturating_sub(count);
        self.samples.iter().skip(older).cloned().collect()
    }

    /// The refusals over the window, by the name of their class.
    pub(super) fn refused(&self) -> BTreeMap<String, u64> {
        let mut totals = BTreeMap::new();
        for (class, count) in self.refusals.iter().flatten() {
            *totals.entry(class.name().to_owned()).or_default() += count;
        }
        totals
    }

    /// Each active shard's totals over the window. `live` counts the live auctions of the shards that this node leads.
    pub(super) fn shards(&self, live: impl Iterator<Item = (ShardId, u64)>) -> Vec<pb::ShardActivity> {
        let mut totals: BTreeMap<ShardId, pb::ShardActivity> = BTreeMap::new();
        for (shard, count) in live.filter(|(_, count)| *count > 0) {
            totals.entry(shard).or_default().auctions_live = count;
        }
        for sample in &self.shard_samples {
            for (shard, bids) in &sample.bids {
                totals.entry(*shard).or_default().bids += bids;
            }
            for (shard, ms) in &sample.stalls_ms {
                totals.entry(*shard).or_default().stall_ms += ms;
            }
        }
        let named = totals.into_iter().map(|(shard, total)| pb::ShardActivity {
            shard: shard.0,
            ..total
        });
        named.collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(second: u64, stall_total_ms: u64) -> Reading {
        Reading {
            second,
            bids: BidStats {
                by_shard: vec![(ShardId(2), 3)],
                ..BidStats::default()
            },
            stall_totals_ms: BTreeMap::from([(ShardId(1), stall_total_ms)]),
            ..Reading::default()
        }
    }

    #[test]
    fn stall_totals_become_stalls_per_second() {
        let mut history = History::default();
        for (second, total) in [(1, 0), (2, 300), (3, 300), (4, 0), (5, 20)] {
            history.push(reading(second, total));
        }
        let stalls: Vec<u64> = history.latest(4).iter().map(|sample| sample.stall_ms).collect();
        assert_eq!(stalls, [300, 0, 0, 20]);
        assert_eq!(history.shards(std::iter::empty())[0].stall_ms, 320);
    }

    #[test]
    fn old_samples_are_dropped() {
        let mut history = History::default();
        for second in 0..1_000 {
            history.push(reading(second, 0));
        }
        assert_eq!(history.latest(usize::MAX).len(), CAPACITY);
        let shards = history.shards([(ShardId(2), 4), (ShardId(3), 0)].into_iter());
        let rows: Vec<_> = shards
            .iter()
            .map(|row| (row.shard, row.bids, row.auctions_live))
            .collect();
        assert_eq!(rows, [(2, 30, 4)]);
    }
}
