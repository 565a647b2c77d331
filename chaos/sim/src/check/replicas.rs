//! S2: at the end of a run, all running replicas of each shard have the same state (G2, G27).
//!
//! A live shard keeps logging ticks, so its replicas are seldom at one index at the same moment. The comparison
//! therefore collects digests by log index, until each shard has an index at which it has seen all its replicas.

use crate::world::cluster::Cluster;
use placement::ShardId;
use raft_store::Host;
use std::collections::{BTreeMap, BTreeSet};

/// Deadline for the replicas to reach a common index.
const DEADLINE_MS: u64 = 5_000;

/// A comparison in progress.
pub(crate) struct ReplicaComparison {
    deadline_ms: u64,
    /// Each machine's state digest, by shard and applied index.
    digests: BTreeMap<(ShardId, u64), BTreeMap<usize, [u8; 32]>>,
}

impl ReplicaComparison {
    pub(crate) fn new(cluster: &Cluster) -> ReplicaComparison {
        ReplicaComparison {
            deadline_ms: cluster.now_ms + DEADLINE_MS,
            digests: BTreeMap::new(),
        }
    }

    /// Samples every replica. Returns true once all have been compared.
    pub(crate) fn sample(&mut self, cluster: &Cluster) -> Result<bool, String> {
        let mut uncompared: BTreeMap<ShardId, BTreeSet<usize>> = BTreeMap::new();
        for at in 0..cluster.machines.len() {
            let shards = cluster.query_host(at, |host| self.record(at, host));
            for shard in shards.unwrap_or_default() {
                uncompared.entry(shard).or_default().insert(at);
            }
        }
        for ((shard, index), digests) in &self.digests {
            if digests.values().min() != digests.values().max() {
                return Err(format!("S2: the replicas of shard {} differ at index {index}", shard.0));
            }
            if uncompared
                .get(shard)
                .is_some_and(|machines| machines.iter().all(|at| digests.contains_key(at)))
            {
                uncompared.remove(shard);
            }
        }
        if !uncompared.is_empty() && cluster.now_ms >= self.deadline_ms {
            return Err(format!(
                "S2: the replicas of {:?} reach no common index",
                uncompared.keys()
            ));
        }
        Ok(uncompared.is_empty())
    }

    /// The number of shards of which at least two replicas were seen at the same index.
    pub(crate) fn compared_shards(&self) -> usize {
        let compared = self.digests.iter().filter(|(_, digests)| digests.len() > 1);
        let shards: BTreeSet<ShardId> = compared.map(|((shard, _), _)| *shard).collect();
        shards.len()
    }

    /// Returns the host's shards.
    fn record(&mut self, at: usize, host: &Host) -> Vec<ShardId> {
        let groups = host.status();
        for group in &groups {
            let is_known = self
                .digests
                .get(&(group.shard, group.applied))
                .is_some_and(|it| it.contains_key(&at));
            if !is_known && let Some((index, digest)) = host.digest(group.shard) {
                self.digests.entry((group.shard, index)).or_default().insert(at, digest);
            }
        }
        groups.iter().map(|group| group.shard).collect()
    }
}

/// Runs a scenario's cluster until its replicas have been compared. Fails if there were none to compare.
pub(crate) fn compare(cluster: &mut Cluster) -> Result<(), String> {
    let mut comparison = ReplicaComparison::new(cluster);
    while !comparison.sample(cluster)? {
        cluster.tick_without_exits()?;
    }
    if comparison.compared_shards() == 0 {
        return Err("S2: no shard has two running replicas to compare".into());
    }
    Ok(())
}
