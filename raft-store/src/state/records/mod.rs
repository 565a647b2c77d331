//! Reads and commits over both halves of a shard's records: the table in memory, and the tree behind it.
//!
//! Each operation copies what it needs under the state lock, and reads the tree without it. The copy pins the tree,
//! so it stays consistent if a merge finishes meanwhile. A failed read is an error and never an absent record.

mod page_in;
mod pinned;
pub(crate) mod stored;

pub(crate) use page_in::{PageIn, apply, apply_blocking};
pub(crate) use pinned::RecordPins;

use super::ReplicatedState;
use block_tree::{BlockSource, View};
use marketplace::record::{KeyScan, KeySource, Record, RecordQuery, RecordReply, RecordTable, ScanKey, Selection};
use std::{collections::BTreeSet, io, ops::Range, sync::Arc};
use stored::RecordReader;

/// A query that has been answered from memory, and may still need the tree.
pub(crate) struct PendingQuery {
    query: RecordQuery,
    from_memory: RecordReply,
    superseded: Arc<BTreeSet<String>>,
    trees: View,
}

impl PendingQuery {
    pub(crate) fn begin(state: &ReplicatedState, query: RecordQuery) -> PendingQuery {
        PendingQuery {
            from_memory: state.records.query(&query),
            superseded: state.records.superseded_names(&query.kind, &query.partition),
            trees: state.trees.clone(),
            query,
        }
    }

    fn reads_file(&self) -> bool {
        let name = match &self.query.select {
            Selection::Name(name) if !self.from_memory.records.is_empty() || self.superseded.contains(name) => {
                return false;
            }
            Selection::Name(name) => Some(name.as_str()),
            Selection::Range { .. } => None,
        };
        stored::may_contain(&self.trees, &self.query.kind, &self.query.partition, name)
    }

    /// Answers from memory, the filters and the block cache. After `None`, the caller must call `read`.
    pub(crate) fn read_cached(&mut self) -> Option<RecordReply> {
        if !self.reads_file() {
            return Some(std::mem::take(&mut self.from_memory));
        }
        self.read_from(BlockSource::Cache).ok()
    }

    /// Answers a query that `read_cached` could not. Blocks.
    pub(crate) fn read(mut self) -> io::Result<RecordReply> {
        self.read_from(BlockSource::CacheOrFile)
    }

    /// Both steps, for a caller that may block.
    pub(crate) fn finish(mut self) -> io::Result<RecordReply> {
        self.read_cached().map_or_else(|| self.read(), Ok)
    }

    fn read_from(&mut self, source: BlockSource) -> io::Result<RecordReply> {
        let RecordQuery {
            kind,
            partition,
            select,
        } = &self.query;
        let mut reader = RecordReader::new(&self.trees, source);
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
                Some(name) => reader.lower_bound(key(name))?,
                None => all.end,
            };
            self.page(reader, (all.start..end).rev(), limit)?
        } else {
            let start = match after {
                Some(name) => reader.upper_bound(key(name))?,
                None => all.start,
            };
            self.page(reader, start..all.end, limit)?
        };
        Ok(std::mem::take(&mut self.from_memory).merge(RecordReply { total, ..from_file }, select))
    }

    fn page(
        &self,
        mut reader: RecordReader,
        positions: impl Iterator<Item = u64>,
        limit: u32,
    ) -> io::Result<RecordReply> {
        let mut failure = None;
        let records = positions.map_while(|position| reader.get(position).map_err(|error| failure = Some(error)).ok());
        let page = RecordReply::page(records.filter(|record| !self.superseded.contains(&record.name)), limit);
        failure.map_or(Ok(page), Err)
    }
}

/// Passes the records of `table`, and its current ones at `positions` of the tree, to `visit` in key order. Blocks.
pub(crate) fn for_each(
    table: &RecordTable,
    trees: &View,
    positions: Range<u64>,
    mut visit: impl FnMut(&Record) -> io::Result<()>,
) -> io::Result<()> {
    let (mut in_memory, mut reader) = (table.iter().peekable(), RecordReader::new(trees, BlockSource::File));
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

/// Returns a function that lists all records of one kind. It blocks, unless the kind is resident.
pub(crate) fn list_kind<'a>(
    state: &ReplicatedState,
    kind: &'a str,
) -> impl FnOnce() -> io::Result<Vec<Record>> + use<'a> {
    let table = state.records.copy_of_kind(kind);
    let trees = state.trees.clone();
    move || {
        let positions = RecordReader::new(&trees, BlockSource::CacheOrFile).of_kind(kind)?;
        let mut all = Vec::new();
        for_each(&table, &trees, positions, |record| {
            all.push(record.clone());
            Ok(())
        })?;
        Ok(all)
    }
}

/// Returns a function that finishes a scan of keys. It blocks, unless the keys are resident.
pub(crate) fn scan_keys(state: &ReplicatedState, scan: KeyScan) -> impl FnOnce() -> io::Result<Vec<ScanKey>> + use<> {
    let mut keys = scan.in_memory(&state.shard, &state.records);
    let trees = state.trees.clone();
    move || {
        let KeySource::Records(kind) = &scan.source else {
            return Ok(keys);
        };
        let mut positions = RecordReader::new(&trees, BlockSource::CacheOrFile).of_kind(kind)?;
        let mut reader = RecordReader::new(&trees, BlockSource::File);
        if let Some((partition, name)) = &scan.after
            && !positions.is_empty()
        {
            positions.start = reader.upper_bound((kind, partition.as_str(), name))?;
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
