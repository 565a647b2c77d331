//! Records that are pinned for a commit. A pin holds the tree's records for one key, which may be none.
//!
//! The overlay takes precedence, so a write leaves the pins alone, and a merge updates them. Each pin names the tree
//! that it is valid for, so a read that a merge has overtaken is never used.

use super::stored::RecordReader;
use crate::state::tables::{KeyPin, Pins};
use auction::Id;
use marketplace::record::{Change, Record, RecordCommit, RecordTable, RecordWrite};
use std::io;

/// The records that one write refers to.
#[derive(Clone, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub(super) struct RecordKey {
    pub(super) kind: String,
    pub(super) partition: Id,
    /// `None` for all the partition's records of the kind.
    pub(super) name: Option<String>,
}

impl RecordKey {
    pub(super) fn of(commit: &RecordCommit, write: &RecordWrite) -> RecordKey {
        let (kind, partition) = write.target(&commit.partition);
        RecordKey {
            kind: kind.to_owned(),
            partition,
            name: (write.change != Change::Clear).then(|| write.name.clone()),
        }
    }

    fn is_in_overlay(&self, table: &RecordTable) -> bool {
        let RecordKey { kind, partition, name } = self;
        let is_known =
            |name: &str| table.get(kind, partition, name).is_some() || table.is_superseded(kind, partition, name);
        name.as_deref().is_some_and(is_known)
    }

    fn in_memory<'a>(&self, table: &'a RecordTable) -> Vec<&'a Record> {
        let RecordKey { kind, partition, name } = self;
        match name {
            Some(name) => Vec::from_iter(table.get(kind, partition, name).map(|record| &**record)),
            None => table
                .of_kind(kind)
                .filter(|record| record.partition == *partition)
                .collect(),
        }
    }

    fn read(&self, reader: &mut RecordReader) -> io::Result<Vec<Record>> {
        let RecordKey { kind, partition, name } = self;
        match name {
            Some(name) => Ok(Vec::from_iter(reader.find((kind, partition.as_str(), name))?)),
            None => reader
                .of_partition(kind, partition)?
                .map(|position| reader.get(position))
                .collect(),
        }
    }
}

#[derive(Clone, Debug)]
struct TreeRecords {
    /// The revision at which the tree was merged.
    revision: u64,
    /// Superseded records may be missing.
    records: Vec<Record>,
}

/// The pinned records of one state.
#[derive(Debug, Default)]
pub(crate) struct RecordPins(Pins<RecordKey, TreeRecords>);

impl RecordPins {
    /// A key in the overlay is pinned too, because a merge may page it out before the commit is applied.
    pub(super) fn pin(&self, table: &RecordTable, key: RecordKey) -> PinnedRecords {
        let pinned = PinnedRecords {
            pin: self.0.pin(key),
            revision: table.merged_revision(),
        };
        if pinned.pin.key().is_in_overlay(table) {
            pinned.fill(Vec::new());
        }
        pinned
    }

    /// The current tree's records for a key, if they are pinned.
    pub(super) fn get(&self, table: &RecordTable, key: &RecordKey) -> Option<Vec<Record>> {
        let pinned = self.0.get(key)?;
        (pinned.revision == table.merged_revision()).then_some(pinned.records)
    }

    /// Moves the pins to the tree of `revision`. `freed` is the overlay that `RecordTable::finish_merge` returned.
    pub(crate) fn finish_merge(&self, freed: &RecordTable, revision: u64) {
        self.0.update_loaded(|key, pinned| {
            if pinned.revision != freed.merged_revision() {
                return;
            }
            let is_current = |record: &Record| !freed.is_superseded(&record.kind, &record.partition, &record.name);
            let merged = key
                .in_memory(freed)
                .into_iter()
                .filter(|record| record.version <= revision);
            pinned.records.retain(is_current);
            pinned.records.extend(merged.cloned());
            pinned.revision = revision;
        });
    }
}

/// Once loaded, keeps one key's records in memory until it is dropped.
pub(super) struct PinnedRecords {
    pin: KeyPin<RecordKey, TreeRecords>,
    revision: u64,
}

impl PinnedRecords {
    /// `reader` must be for the tree that was current when the key was pinned.
    pub(super) fn load(&self, reader: &mut RecordReader) -> io::Result<()> {
        if !self.pin.is_loaded(|pinned| pinned.revision >= self.revision) {
            self.fill(self.pin.key().read(reader)?);
        }
        Ok(())
    }

    fn fill(&self, records: Vec<Record>) {
        let revision = self.revision;
        self.pin
            .fill(TreeRecords { revision, records }, |pinned| pinned.revision >= revision);
    }
}
