//! Reads and commits over both halves of a shard's records: the table in memory, and the snapshot file behind it.
//!
//! Each operation copies what it needs under the state lock, and reads the file without it. The copy includes the
//! file's index, so it stays consistent if a newer snapshot replaces the file meanwhile. A failed read is an error and
//! never an absent record.

use super::ReplicatedState;
use crate::storage::snapshot::records::{RecordReader, StoredRecords};
use auction::Id;
use marketplace::{
    outbox,
    record::{
        Change, KeyScan, KeySource, Record, RecordCommit, RecordQuery, RecordReply, RecordTable, ScanKey, Selection,
    },
};
use std::{collections::BTreeSet, io, ops::Range, sync::Arc};

/// A query that has been answered from memory, and may still need the file.
pub(crate) struct PendingQuery {
    query: RecordQuery,
    from_memory: RecordReply,
    superseded: Arc<BTreeSet<String>>,
    stored: Arc<StoredRecords>,
}

impl PendingQuery {
    pub(crate) fn begin(state: &ReplicatedState, query: RecordQuery) -> PendingQuery {
        PendingQuery {
            from_memory: state.records.query(&query),
            superseded: state.records.superseded_names(&query.kind, &query.partition),
            stored: state.stored_records.clone(),
            query,
        }
    }

    /// Whether `finish` blocks.
    pub(crate) fn reads_file(&self) -> bool {
        let name = match &self.query.select {
            Selection::Name(name) if !self.from_memory.records.is_empty() || self.superseded.contains(name) => {
                return false;
            }
            Selection::Name(name) => Some(name.as_str()),
            Selection::Range { .. } => None,
        };
        self.stored.may_contain(&self.query.kind, &self.query.partition, name)
    }

    pub(crate) fn finish(self) -> io::Result<RecordReply> {
        if !self.reads_file() {
            return Ok(self.from_memory);
        }
        let RecordQuery {
            kind,
            partition,
            select,
        } = &self.query;
        let mut reader = self.stored.cached_reader();
        let key = |name| (kind.as_str(), partition.as_str(), name);
        let (after, limit, descending) = match select {
            Selection::Name(name) => return Ok(RecordReply::page(reader.find(key(name.as_str()))?.into_iter(), 1)),
            Selection::Range {
                after,
                limit,
                descending,
            } => (after.as_deref(), *limit, *descending),
        };
        let all = reader.of_partition(kind, partition)?;
        let total = (all.end - all.start).saturating_sub(self.superseded.len() as u64);
        let from_file = if total == 0 {
            RecordReply::default()
        } else if descending {
            let end = match after {
                Some(name) => reader.partition_point(|other| other < key(name))?,
                None => all.end,
            };
            self.page(reader, (all.start..end).rev(), limit)?
        } else {
            let start = match after {
                Some(name) => reader.partition_point(|other| other <= key(name))?,
                None => all.start,
            };
            self.page(reader, start..all.end, limit)?
        };
        Ok(self.from_memory.merge(RecordReply { total, ..from_file }, select))
    }

    fn page(
        &self,
        mut reader: RecordReader<'_>,
        positions: impl Iterator<Item = u64>,
        limit: u32,
    ) -> io::Result<RecordReply> {
        let mut failure = None;
        let records = positions.map_while(|position| reader.get(position).map_err(|error| failure = Some(error)).ok());
        let page = RecordReply::page(records.filter(|record| !self.superseded.contains(&record.name)), limit);
        failure.map_or(Ok(page), Err)
    }
}

/// The records that a commit needs from the file.
pub(crate) struct CommitReads {
    stored: Arc<StoredRecords>,
    partition: Id,
    /// Kinds and names. Without a name, all the partition's records of that kind.
    keys: Vec<(String, Option<String>)>,
}

/// The result of `CommitReads`.
pub(crate) struct PagedIn {
    stored: Arc<StoredRecords>,
    records: Vec<Record>,
}

impl CommitReads {
    /// Blocks.
    pub(crate) fn read(self) -> io::Result<PagedIn> {
        let (mut reader, mut records) = (self.stored.cached_reader(), Vec::new());
        for (kind, name) in &self.keys {
            if let Some(name) = name {
                records.extend(reader.find((kind.as_str(), self.partition.as_str(), name.as_str()))?);
                continue;
            }
            for position in reader.of_partition(kind, &self.partition)? {
                records.push(reader.get(position)?);
            }
        }
        let stored = self.stored.clone();
        Ok(PagedIn { stored, records })
    }
}

/// Applies a commit, or changes nothing and returns the reads whose result it needs as `paged_in`.
pub(crate) fn commit(
    state: &mut ReplicatedState,
    commit: &RecordCommit,
    paged_in: Option<PagedIn>,
) -> Result<bool, CommitReads> {
    let stored = &state.stored_records;
    // A snapshot that finished during the reads has paged out more records.
    if let Some(paged_in) = paged_in.filter(|paged_in| Arc::ptr_eq(&paged_in.stored, stored)) {
        return Ok(state
            .records
            .with_paged_in(paged_in.records, |records| outbox::apply_commit(records, commit)));
    }
    let writes = state.records.writes_to_page_in(commit);
    let keys: Vec<_> = writes
        .map(|write| {
            (
                &write.kind,
                (write.change != Change::Clear).then_some(write.name.as_str()),
            )
        })
        .filter(|(kind, name)| stored.may_contain(kind, &commit.partition, *name))
        .map(|(kind, name)| (kind.clone(), name.map(String::from)))
        .collect();
    if keys.is_empty() {
        return Ok(outbox::apply_commit(&mut state.records, commit));
    }
    let (stored, partition) = (stored.clone(), commit.partition.clone());
    Err(CommitReads {
        stored,
        partition,
        keys,
    })
}

/// Passes the records of `table`, and its current ones at `positions` of `stored`, to `visit` in key order. Blocks.
pub(crate) fn for_each(
    table: &RecordTable,
    stored: &StoredRecords,
    positions: Range<u64>,
    mut visit: impl FnMut(&Record) -> io::Result<()>,
) -> io::Result<()> {
    let (mut in_memory, mut reader) = (table.iter().peekable(), stored.reader());
    for position in positions {
        let record = reader.get(position)?;
        while let Some(earlier) = in_memory.next_if(|other| other.key() < record.key()) {
            visit(earlier)?;
        }
        if !table.is_superseded(&record.kind, &record.partition, &record.name) {
            visit(&record)?;
        }
    }
    in_memory.try_for_each(visit)
}

/// Returns a function that lists all records of one kind. It blocks if the file has any.
pub(crate) fn list_kind<'a>(
    state: &ReplicatedState,
    kind: &'a str,
) -> impl FnOnce() -> io::Result<Vec<Record>> + use<'a> {
    let (table, stored) = (state.records.copy_of_kind(kind), state.stored_records.clone());
    move || {
        let positions = if stored.has_kind(kind) {
            stored.reader().of_kind(kind)?
        } else {
            0..0
        };
        let mut all = Vec::new();
        for_each(&table, &stored, positions, |record| {
            all.push(record.clone());
            Ok(())
        })?;
        Ok(all)
    }
}

/// Returns a function that finishes a scan of keys. It blocks if the file has records of the kind.
pub(crate) fn scan_keys(state: &ReplicatedState, scan: KeyScan) -> impl FnOnce() -> io::Result<Vec<ScanKey>> + use<> {
    let mut keys = scan.in_memory(&state.shard, &state.records);
    let stored = state.stored_records.clone();
    move || {
        let kind = match &scan.source {
            KeySource::Records(kind) if stored.has_kind(kind) => kind.as_str(),
            _ => return Ok(keys),
        };
        let mut reader = stored.reader();
        let mut positions = reader.of_kind(kind)?;
        if let Some((partition, name)) = &scan.after {
            positions.start = reader.partition_point(|key| key <= (kind, partition.as_str(), name.as_str()))?;
        }
        for position in positions.take(scan.limit) {
            let record = reader.get(position)?;
            keys.push((record.partition, record.name));
        }
        keys.sort_unstable();
        keys.dedup();
        keys.truncate(scan.limit);
        Ok(keys)
    }
}

#[cfg(test)]
mod tests;
