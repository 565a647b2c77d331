//! Reads auction lists: the stored ones, and those of searches, which merge the index with the rows queued for it.
//!
//! The index supplies only keys. Each row is read from redb, so a changed or deleted auction is never returned as it was.

use super::{Inner, Key, LISTS, UNINDEXED, rows, scan_list, segments::Segments};
use crate::search::{Search, SearchFilter};
use crate::{Cursor, ListEntry};
use redb::{ReadOnlyTable, ReadTransaction, ReadableDatabase, ReadableTable};
use std::{
    collections::BTreeMap,
    panic::{AssertUnwindSafe, catch_unwind},
};

/// After rejecting this many rows, a read returns candidates unfiltered, so that the caller's budget limits the scan.
const REJECTED_ROWS_MAX: usize = 1_000;

#[derive(Debug, thiserror::Error)]
enum LookupError {
    #[error(transparent)]
    Rows(#[from] redb::Error),
    #[error(transparent)]
    Index(#[from] tantivy::TantivyError),
}

impl Inner {
    pub(super) fn list(&self, list: &str, after: Option<&Cursor>, limit: usize) -> Result<Vec<ListEntry>, redb::Error> {
        stored_list(&self.db()?.begin_read()?, list, after, limit)
    }

    pub(super) fn search(
        &self,
        search: &Search,
        after: Option<&Cursor>,
        limit: usize,
    ) -> Result<Vec<ListEntry>, redb::Error> {
        // The snapshot precedes the index, so each of its rows is in its queue or in the index.
        let txn = self.db()?.begin_read()?;
        let list = search.source_list();
        let Some(segments) = rows::generation(&txn)?.and_then(|generation| self.index.usable(generation)) else {
            return stored_list(&txn, list, after, limit);
        };
        let mut page = SearchPage {
            lists: txn.open_table(LISTS)?,
            list,
            filter: SearchFilter::new(search),
            after: after.map_or((0, ""), |(at_ms, id)| (!at_ms, id.as_str())),
            limit,
            found: BTreeMap::new(),
            rows_read: 0,
            rejected: 0,
        };
        let error = match catch_unwind(AssertUnwindSafe(|| page.add_indexed(&segments))) {
            Ok(Ok(())) => {
                page.add_queued(&txn)?;
                // The caller counts the rows that it receives.
                self.rows_read.add(page.rows_read - page.found.len());
                return Ok(page.found.into_values().collect());
            }
            Ok(Err(LookupError::Rows(error))) => return Err(error),
            Ok(Err(LookupError::Index(error))) => error.to_string(),
            Err(_) => "the lookup panicked".to_owned(),
        };
        tracing::warn!(%error, "cannot read the search index; verifying its files");
        self.index.withdraw();
        stored_list(&txn, list, after, limit)
    }
}

fn stored_list(
    txn: &ReadTransaction,
    list: &str,
    after: Option<&Cursor>,
    limit: usize,
) -> Result<Vec<ListEntry>, redb::Error> {
    let lists = txn.open_table(LISTS)?;
    scan_list(&lists, list, after, limit, |at_ms, auction, value: &str| {
        Ok(ListEntry {
            at_ms,
            auction: auction.into(),
            search_fields: rows::resolve(&lists, (list, !at_ms, auction), value)?.into(),
        })
    })
}

/// The first `limit` matches after a position. Positions have inverted times, as stored keys do.
struct SearchPage<'a> {
    lists: ReadOnlyTable<Key, &'static str>,
    list: &'static str,
    filter: SearchFilter,
    after: (u64, &'a str),
    limit: usize,
    found: BTreeMap<(u64, String), ListEntry>,
    rows_read: usize,
    rejected: usize,
}

impl SearchPage<'_> {
    fn add_indexed(&mut self, segments: &Segments) -> Result<(), LookupError> {
        let mut candidates = segments.candidates(&self.filter.condition(), !self.after.0)?;
        while self.found.len() < self.limit
            && let Some(group) = candidates.next_group()?
        {
            for (at_ms, auction) in group {
                if !self.ends_before(!at_ms, &auction) {
                    self.add(!at_ms, &auction)?;
                }
            }
        }
        Ok(())
    }

    fn add_queued(&mut self, txn: &ReadTransaction) -> Result<(), redb::Error> {
        let queue = txn.open_table(UNINDEXED)?;
        for row in queue.range((self.list, self.after.0, self.after.1)..)? {
            let (key, _) = row?;
            let (list, inverted_ms, auction) = key.value();
            if list != self.list || self.ends_before(inverted_ms, auction) {
                break;
            }
            self.add(inverted_ms, auction)?;
        }
        Ok(())
    }

    fn ends_before(&self, inverted_ms: u64, auction: &str) -> bool {
        let last = self.found.keys().next_back();
        self.found.len() == self.limit && last.is_none_or(|last| (last.0, last.1.as_str()) < (inverted_ms, auction))
    }

    fn add(&mut self, inverted_ms: u64, auction: &str) -> Result<(), redb::Error> {
        if (inverted_ms, auction) <= self.after {
            return Ok(());
        }
        self.rows_read += 1;
        let Some(fields) = rows::search_fields(&self.lists, (self.list, inverted_ms, auction))? else {
            return Ok(());
        };
        if self.rejected < REJECTED_ROWS_MAX && !self.filter.matches_row(&fields) {
            self.rejected += 1;
            return Ok(());
        }
        let entry = ListEntry {
            at_ms: !inverted_ms,
            auction: auction.into(),
            search_fields: fields.into(),
        };
        self.found.insert((inverted_ms, auction.to_owned()), entry);
        if self.found.len() > self.limit {
            self.found.pop_last();
        }
        Ok(())
    }
}
