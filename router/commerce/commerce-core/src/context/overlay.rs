//! The uncommitted writes of a commit group, as its later transactions see them.

use crate::records::Page;
use auction::Id;
use marketplace::record::{Change, Record, RecordWrite};
use std::collections::BTreeMap;

/// The version of a record in an overlay. No stored record has it.
pub(super) const UNCOMMITTED_VERSION: u64 = u64::MAX - 1;

/// The changes to one partition, by kind.
#[derive(Default)]
pub(super) struct Overlay(BTreeMap<String, KindOverlay>);

/// The changes to the records of one kind.
#[derive(Default)]
pub(super) struct KindOverlay {
    /// The stored records are hidden.
    pub(super) is_cleared: bool,
    /// By name. `None` is a deletion.
    pub(super) records: BTreeMap<String, Option<Record>>,
}

impl Overlay {
    pub(super) fn of_kind(&self, kind: &str) -> Option<&KindOverlay> {
        self.0.get(kind)
    }

    /// A record's new state, or `None` if the stored state holds.
    pub(super) fn get(&self, kind: &str, name: &str) -> Option<Option<&Record>> {
        let changes = self.of_kind(kind)?;
        let written = changes.records.get(name).map(Option::as_ref);
        written.or(changes.is_cleared.then_some(None))
    }

    /// Adds a transaction's writes, unless a condition fails. The shard compares versions with the state before the
    /// whole group, so the conditions on records in the overlay are checked here and removed.
    pub(super) fn add(&mut self, partition: &Id, writes: &mut [RecordWrite]) -> bool {
        for write in writes.iter_mut() {
            if let Some(current) = self.get(&write.kind, &write.name)
                && let Some(expected) = write.if_version.take()
                && expected != current.map_or(0, |record| record.version)
            {
                return false;
            }
        }
        for RecordWrite { kind, name, change, .. } in writes.iter() {
            let changes = self.0.entry(kind.clone()).or_default();
            let record = match change {
                Change::Put(value) => Some(Record {
                    kind: kind.clone(),
                    partition: partition.clone(),
                    name: name.clone(),
                    version: UNCOMMITTED_VERSION,
                    value: value.clone(),
                }),
                Change::Delete => None,
                Change::Clear => {
                    (changes.is_cleared, changes.records) = (true, BTreeMap::new());
                    continue;
                }
            };
            changes.records.insert(name.clone(), record);
        }
        true
    }
}

impl KindOverlay {
    /// The stored records that [`KindOverlay::merge`] needs to fill `page`.
    pub(super) fn widen<'a>(&self, page: Page<'a>) -> Page<'a> {
        let deletions = self.records.values().filter(|record| record.is_none());
        let limit = page.limit.saturating_add(deletions.count());
        Page { limit, ..page }
    }

    /// Applies the changes to a widened page of stored records.
    pub(super) fn merge(&self, mut records: Vec<Record>, page: Page<'_>) -> Vec<Record> {
        let order = |a: &str, b: &str| if page.descending { b.cmp(a) } else { a.cmp(b) };
        let is_in_range = |record: &&Record| page.after.is_none_or(|after| order(after, &record.name).is_lt());
        records.retain(|record| !self.is_cleared && !self.records.contains_key(&record.name));
        records.extend(self.records.values().flatten().filter(is_in_range).cloned());
        records.sort_by(|a, b| order(&a.name, &b.name));
        records.truncate(page.limit);
        records
    }
}
