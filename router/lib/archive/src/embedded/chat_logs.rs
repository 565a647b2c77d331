//! The records that have no other copy: chat messages, moderation logs and the audit entries of old releases.
//!
//! A record is never deleted, and only a higher version replaces it. Merging any copies of the records, in any order,
//! therefore gives the latest ones. A handover and a salvage both rely on that.

mod damaged_pages;
mod salvage;

use super::{Key, RECORDS, db_file::DbFile, scan_list};
use crate::{Cursor, Record};
use damaged_pages::DamagedPages;
use redb::{Durability, ReadableDatabase, ReadableTable, Table, WriteTransaction};
use salvage::DamagedFile;
use std::path::Path;

/// Releases up to 0.5.0 keep the lists in this file too.
const FILE: &str = "archive.redb";

pub(super) struct ChatLogs {
    pub(super) file: DbFile,
    damaged_pages: DamagedPages,
}

pub(super) fn create_table(txn: &WriteTransaction) -> Result<(), redb::Error> {
    txn.open_table(RECORDS)?;
    Ok(())
}

/// Stores a record unless the table has a later version, so that a retried message cannot replace its wiped version.
pub(super) fn merge(table: &mut Table<'_, Key, (u64, &'static str)>, record: &Record) -> Result<(), redb::Error> {
    let key = (record.list.as_str(), !record.at_ms, record.id.as_str());
    if table.get(key)?.is_none_or(|stored| stored.value().0 <= record.order) {
        table.insert(key, (record.order, record.body.as_str()))?;
    }
    Ok(())
}

fn record(list: &str, at_ms: u64, id: &str, (order, body): (u64, &str)) -> Record {
    Record {
        list: list.to_owned(),
        at_ms,
        id: id.to_owned(),
        order,
        body: body.to_owned(),
    }
}

impl ChatLogs {
    pub(super) fn new(dir: &Path, cache_bytes: usize) -> ChatLogs {
        ChatLogs {
            file: DbFile::new(dir.join(FILE), cache_bytes),
            damaged_pages: DamagedPages::in_dir(dir),
        }
    }

    pub(super) fn put(&self, records: &[Record]) -> Result<(), redb::Error> {
        self.file.write(Durability::Immediate, |txn| {
            self.damaged_pages.erase_wiped(records)?;
            let mut table = txn.open_table(RECORDS)?;
            records.iter().try_for_each(|record| merge(&mut table, record))
        })
    }

    pub(super) fn records(&self, list: &str, after: Option<&Cursor>, limit: usize) -> Result<Vec<Record>, redb::Error> {
        let table = self.file.db()?.begin_read()?.open_table(RECORDS)?;
        scan_list(&table, list, after, limit, |at_ms, id, value: (u64, &str)| {
            Ok(record(list, at_ms, id, value))
        })
    }

    /// Pages through the records of all lists.
    pub(super) fn all_records(&self, after: Option<&Record>, limit: usize) -> Result<Vec<Record>, redb::Error> {
        let table = self.file.db()?.begin_read()?.open_table(RECORDS)?;
        let start = after.map_or(("", 0, ""), |last| (last.list.as_str(), !last.at_ms, last.id.as_str()));
        let mut found = Vec::new();
        for row in table.range(start..)? {
            if found.len() == limit {
                break;
            }
            let (key, value) = row?;
            let (list, inverted_ms, id) = key.value();
            if (list, inverted_ms, id) != start {
                found.push(record(list, !inverted_ms, id, value.value()));
            }
        }
        Ok(found)
    }

    /// Replaces the corrupt file with one that has all its readable records. Returns whether none can be missing.
    pub(super) fn salvage(&self) -> Result<bool, redb::Error> {
        let mut damaged = DamagedFile::scan(&self.file.path)?;
        let is_complete = damaged.is_complete();
        self.file.replace(|txn| {
            let mut table = txn.open_table(RECORDS)?;
            for block in damaged.blocks() {
                for record in damaged.take_records(block)? {
                    merge(&mut table, &record)?;
                }
            }
            // Creating the new file has shown that the device works.
            damaged.confirm_read_errors()?;
            if !is_complete {
                self.damaged_pages.append(damaged.unverified_text())?;
            }
            Ok(())
        })?;
        Ok(is_complete)
    }

    pub(super) fn warning(&self) -> Option<String> {
        if let Some(reason) = self.file.closed_reason() {
            return Some(format!("the chat logs in the archive are unavailable: {reason}"));
        }
        self.damaged_pages.warning()
    }
}
