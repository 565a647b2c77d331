//! Divides the single file of releases up to 0.5.0 into lists and chat logs.
//!
//! The chat logs keep that file's name and table. A node that went from 0.6.0 back to 0.5.0 has list tables beside them
//! again, and is divided a second time.

use super::recovery::create_list_tables;
use super::{BODIES, CHECKPOINTS, EVENTS, GENERATION, LISTS, RECORDS, SUMMARIES, UNINDEXED, chat_logs};
use crate::node_local::is_node_local;
use redb::{Key, ReadTransaction, ReadableTable, TableDefinition, TableError, TableHandle, Value, WriteTransaction};

pub(super) fn has_only_chat_logs(txn: &ReadTransaction) -> Result<bool, redb::Error> {
    let tables: Vec<_> = txn.list_tables()?.collect();
    Ok(matches!(&tables[..], [only] if only.name() == RECORDS.name()))
}

/// The search index stays valid, because its generation and its queue are copied too.
pub(super) fn copy_lists(old: &ReadTransaction, new: &WriteTransaction) -> Result<(), redb::Error> {
    create_list_tables(new)?;
    copy_rows(old, new, SUMMARIES, |_| true)?;
    copy_rows(old, new, LISTS, |_| true)?;
    copy_rows(old, new, BODIES, |_| true)?;
    copy_rows(old, new, EVENTS, |_| true)?;
    copy_rows(old, new, RECORDS, |(list, ..)| !is_node_local(list))?;
    copy_rows(old, new, CHECKPOINTS, |_| true)?;
    copy_rows(old, new, UNINDEXED, |_| true)?;
    copy_rows(old, new, GENERATION, |()| true)
}

pub(super) fn copy_chat_logs(old: &ReadTransaction, new: &WriteTransaction) -> Result<(), redb::Error> {
    chat_logs::create_table(new)?;
    copy_rows(old, new, RECORDS, |(list, ..)| is_node_local(list))
}

fn copy_rows<K: Key + 'static, V: Value + 'static>(
    old: &ReadTransaction,
    new: &WriteTransaction,
    table: TableDefinition<'_, K, V>,
    is_wanted: impl Fn(K::SelfType<'_>) -> bool,
) -> Result<(), redb::Error> {
    let source = match old.open_table(table) {
        Err(TableError::TableDoesNotExist(_)) => return Ok(()),
        source => source?,
    };
    let mut target = new.open_table(table)?;
    for row in ReadableTable::iter(&source)? {
        let (key, value) = row?;
        if is_wanted(key.value()) {
            target.insert(key.value(), value.value())?;
        }
    }
    Ok(())
}
