//! Scans of a whole shard's keys, across partitions.

use super::RecordTable;
use alloc::{string::String, vec::Vec};
use auction::{Id, Shard};
use core::ops::Bound;

/// A record's partition and name, or an auction's id and an empty name.
pub type ScanKey = (Id, String);

/// What a scan lists.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum KeySource {
    /// The records of this kind. The scan may include some that were deleted since the last snapshot.
    Records(String),
    /// The auctions that are not closed.
    UnclosedAuctions,
}

/// One page of a shard's keys, in ascending order.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct KeyScan {
    /// What to list.
    pub source: KeySource,
    /// Start after this key.
    pub after: Option<ScanKey>,
    /// Maximum number of keys. A shorter page is the last.
    pub limit: usize,
}

impl KeyScan {
    /// Executes the scan on the state in memory.
    #[must_use]
    pub fn in_memory(&self, auctions: &Shard, records: &RecordTable) -> Vec<ScanKey> {
        let first = self.after.as_ref().map(|(partition, _)| partition);
        let KeySource::Records(kind) = &self.source else {
            let ids = auctions.unclosed_ids(first, self.limit).into_iter();
            return ids.map(|id| (id, String::new())).collect();
        };
        let from = (first.map_or(Bound::Unbounded, Bound::Included), Bound::Unbounded);
        let partitions = records.by_kind.get(kind).into_iter();
        let partitions = partitions.flat_map(|all| all.range::<Id, _>(from));
        let keys = partitions.flat_map(|(partition, all)| {
            let after = self.after.as_ref().filter(|(first, _)| first == partition);
            let start = after.map_or(Bound::Unbounded, |(_, name)| Bound::Excluded(name.as_str()));
            let names = all.range::<str, _>((start, Bound::Unbounded));
            names.map(move |(name, _)| (partition.clone(), name.clone()))
        });
        keys.take(self.limit).collect()
    }
}
