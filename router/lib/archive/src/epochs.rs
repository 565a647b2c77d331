//! Row keys that carry a feed epoch, and the table of each shard's current epoch.
//!
//! A restore starts a new feed epoch, in which the shard's auctions are archived again under the key `AUCTION!EPOCH`. Two
//! histories therefore never share a row, whatever their write timestamps. In the first epoch the key is the plain id.

use crate::{ArchiveError, Cursor, Record, failed};
use std::collections::BTreeMap;

/// The feed epoch of a shard that was never restored.
pub(crate) const FIRST_EPOCH: u64 = 1;
/// The record list with one [`ShardEpoch`] for each restored shard.
pub(crate) const EPOCHS_LIST: &str = "epochs";
/// Sorts before every character of an id, so keys sort like their ids.
const SEPARATOR: char = '!';

/// The key of an auction's rows in an epoch.
pub(crate) fn row_key(auction: &str, epoch: u64) -> String {
    if epoch == FIRST_EPOCH {
        auction.to_owned()
    } else {
        format!("{auction}{SEPARATOR}{epoch}")
    }
}

/// The auction id and the epoch in a row key.
pub(crate) fn parse_key(key: &str) -> (&str, u64) {
    let parts = key.split_once(SEPARATOR);
    let parsed = parts.and_then(|(auction, epoch)| Some((auction, epoch.parse().ok()?)));
    parsed.unwrap_or((key, FIRST_EPOCH))
}

/// Whether a list's records are projected from auctions, and so have row keys as ids. Other records, such as chat, cannot
/// be rebuilt and survive a restore.
pub(crate) fn is_projected(list: &str) -> bool {
    list == "orders" || list.starts_with("orders/")
}

/// A shard's feed epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardEpoch {
    /// Shard id.
    pub shard: u32,
    /// The number of auction shards, from which readers compute an auction's shard.
    pub shard_count: u32,
    /// The feed epoch.
    pub epoch: u64,
}

impl ShardEpoch {
    /// The epoch is the record's version, so a late write cannot lower it.
    pub(crate) fn to_record(self) -> Record {
        Record {
            list: EPOCHS_LIST.into(),
            at_ms: 0,
            id: self.shard.to_string(),
            order: self.epoch,
            body: self.shard_count.to_string(),
        }
    }
}

/// The current epoch of every shard.
#[derive(Debug, Default)]
pub(crate) struct EpochTable {
    shard_count: u32,
    /// Shards in their first epoch are absent.
    pub(crate) by_shard: BTreeMap<u32, u64>,
}

impl EpochTable {
    pub(crate) fn from_records(records: &[Record]) -> Result<EpochTable, ArchiveError> {
        let mut table = EpochTable::default();
        for record in records {
            let invalid = |_| failed(format!("the record {EPOCHS_LIST}/{} is malformed", record.id));
            let shard = record.id.parse::<u32>().map_err(invalid)?;
            table.shard_count = record.body.parse::<u32>().map_err(invalid)?;
            table.by_shard.insert(shard, record.order);
        }
        Ok(table)
    }

    pub(crate) fn of_shard(&self, shard: u32) -> u64 {
        self.by_shard.get(&shard).copied().unwrap_or(FIRST_EPOCH)
    }

    fn of_auction(&self, auction: &str) -> u64 {
        self.of_shard(placement::shard_of(auction, self.shard_count).0)
    }

    pub(crate) fn current_key(&self, auction: &str) -> String {
        row_key(auction, self.of_auction(auction))
    }

    /// Converts a caller's cursor to a position among the stored rows.
    pub(crate) fn stored_cursor(&self, (at_ms, id): Cursor) -> Cursor {
        let key = if id.is_empty() { id } else { self.current_key(&id) };
        (at_ms, key)
    }

    pub(crate) fn is_current(&self, key: &str) -> bool {
        let (auction, epoch) = parse_key(key);
        epoch == self.of_auction(auction)
    }

    /// Whether a row can be deleted. Epochs only increase, so an outdated table never selects a current row.
    pub(crate) fn is_obsolete(&self, key: &str) -> bool {
        let (auction, epoch) = parse_key(key);
        epoch < self.of_auction(auction)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_sort_like_their_ids() {
        assert!([row_key("a", 9), row_key("a-", 1), row_key("a0", 2), row_key("a_", 1)].is_sorted());
    }

    #[test]
    fn rows_of_a_later_epoch_are_hidden_but_not_obsolete() {
        let restored = ShardEpoch {
            shard: 1,
            shard_count: 1,
            epoch: 5,
        };
        let table = EpochTable::from_records(&[restored.to_record()]).unwrap();
        let keys = ["jar", "jar!4", "jar!5", "jar!6"];
        assert_eq!(keys.map(|key| table.is_current(key)), [false, false, true, false]);
        assert_eq!(keys.map(|key| table.is_obsolete(key)), [true, true, false, false]);
    }
}
