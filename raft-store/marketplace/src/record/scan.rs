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
    /// The records of this kind. The scan may include some that were deleted since the last merge.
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
        match &self.source {
            KeySource::Records(kind) => self.record_keys(records, kind),
            KeySource::UnclosedAuctions => {
                let after = self.after.as_ref().map(|(auction, _)| auction);
                let ids = auctions.unclosed_ids(after, self.limit);
                ids.into_iter().map(|id| (id, String::new())).collect()
            }
        }
    }

    fn record_keys(&self, records: &RecordTable, kind: &str) -> Vec<ScanKey> {
        let mut keys = Vec::new();
        let Some(partitions) = records.by_kind.get(kind) else {
            return keys;
        };
        let first_partition = match &self.after {
            Some((partition, _)) => Bound::Included(partition),
            None => Bound::Unbounded,
        };
        for (partition, by_name) in partitions.range::<Id, _>((first_partition, Bound::Unbounded)) {
            let first_name = match &self.after {
                Some((after_partition, name)) if after_partition == partition => Bound::Excluded(name.as_str()),
                _ => Bound::Unbounded,
            };
            for (name, _) in by_name.range::<str, _>((first_name, Bound::Unbounded)) {
                if keys.len() == self.limit {
                    return keys;
                }
                keys.push((partition.clone(), name.clone()));
            }
        }
        keys
    }
}
