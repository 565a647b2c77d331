//! Writes and reads an auction's rows.
//!
//! The search index takes the place of word and price rows, and a value is packed and stored once: a list row holds its
//! distance in time from the auction's row in `all`, and a user's order record is empty and stands for the one in
//! `orders`. Readers also accept the unpacked rows of releases up to 0.4.0, in the same file.

use super::packing::{is_packed, pack, unpack};
use super::{BODIES, EVENTS, EVENTS_PER_BLOCK, GENERATION, Key, LISTS, RECORDS, SUMMARIES, UNINDEXED};
use crate::search::{BY_END, BY_START, PRICE_LIST_PREFIX, WORD_LIST_PREFIX};
use crate::{AuctionSummary, AuctionWrite, epochs::parse_key};
use redb::{ReadTransaction, ReadableTable, TableError, WriteTransaction};

/// The lists whose rows are in the index, in key order.
pub(super) const INDEXED_LISTS: [&str; 2] = [BY_START, BY_END];
pub(super) const USER_ORDERS_PREFIX: &str = "orders/";

/// `None` until the index is enabled.
pub(super) fn generation(txn: &ReadTransaction) -> Result<Option<u64>, redb::Error> {
    match txn.open_table(GENERATION) {
        Err(TableError::TableDoesNotExist(_)) => Ok(None),
        table => stored_generation(&table?),
    }
}

pub(super) fn stored_generation(table: &impl ReadableTable<(), u64>) -> Result<Option<u64>, redb::Error> {
    Ok(table.get(())?.map(|row| row.value()))
}

/// The search fields that a list row's value stands for. Empty if a sweep has deleted them.
pub(super) fn resolve(
    lists: &impl ReadableTable<Key, &'static str>,
    (_, inverted_ms, auction): (&str, u64, &str),
    value: &str,
) -> Result<String, redb::Error> {
    let Ok(since_start_ms) = value.parse::<u64>() else {
        return Ok(unpack(value, &[]));
    };
    let row = lists.get((BY_START, inverted_ms.wrapping_add(since_start_ms), auction))?;
    Ok(row.map(|row| unpack(row.value(), &[])).unwrap_or_default())
}

pub(super) fn summary_json(txn: &ReadTransaction, auction: &str) -> Result<Option<String>, redb::Error> {
    let summaries = txn.open_table(SUMMARIES)?;
    let row = summaries.get(auction)?;
    Ok(row.map(|row| unpack(row.value(), &[auction])))
}

/// The strings that an order shares with its auction's summary. They are final once the auction has closed.
fn order_strings(summary: &AuctionSummary) -> [&str; 3] {
    [
        parse_key(&summary.auction).0,
        summary.title.as_str(),
        summary.seller.as_str(),
    ]
}

/// A record's JSON. Only orders are packed.
pub(super) fn record_body(txn: &ReadTransaction, id: &str, stored: String) -> Result<String, redb::Error> {
    if !is_packed(&stored) {
        return Ok(stored);
    }
    let summary = summary_json(txn, id)?.and_then(|json| serde_json::from_str::<AuctionSummary>(&json).ok());
    Ok(summary.map_or_else(String::new, |summary| unpack(&stored, &order_strings(&summary))))
}

pub(super) fn search_fields(
    lists: &impl ReadableTable<Key, &'static str>,
    key: (&str, u64, &str),
) -> Result<Option<String>, redb::Error> {
    lists.get(key)?.map(|row| resolve(lists, key, row.value())).transpose()
}

/// Queues a changed or deleted list row for the index.
pub(super) fn mark_unindexed(txn: &WriteTransaction, key: (&str, u64, &str)) -> Result<(), redb::Error> {
    if INDEXED_LISTS.contains(&key.0) {
        txn.open_table(UNINDEXED)?.insert(key, ())?;
    }
    Ok(())
}

pub(super) fn put(txn: &WriteTransaction, writes: &[AuctionWrite]) -> Result<(), redb::Error> {
    let mut summaries = txn.open_table(SUMMARIES)?;
    let mut events = txn.open_table(EVENTS)?;
    let mut bodies = txn.open_table(BODIES)?;
    let mut records = txn.open_table(RECORDS)?;
    for write in writes {
        let auction = write.summary.auction.as_str();
        for block in write.events.chunks(EVENTS_PER_BLOCK) {
            let key = (auction, block[0].0);
            let lines: Vec<&str> = block.iter().map(|(_, body)| body.as_str()).collect();
            // A repeated write must not replace a longer block.
            let stored_lines = events.get(key)?.map_or(0, |stored| stored.value().lines().count());
            if lines.len() >= stored_lines {
                events.insert(key, lines.join("\n").as_str())?;
            }
        }
        put_list_rows(txn, write)?;
        if let Some(body) = &write.body {
            bodies.insert(auction, body.as_str())?;
        }
        let summary = serde_json::to_string(&write.summary).unwrap_or_default();
        summaries.insert(auction, pack(&summary, &[auction]).as_str())?;
        for record in &write.records {
            let body = if record.list.starts_with(USER_ORDERS_PREFIX) {
                String::new()
            } else {
                pack(&record.body, &order_strings(&write.summary))
            };
            records.insert(
                (record.list.as_str(), !record.at_ms, record.id.as_str()),
                (record.order, body.as_str()),
            )?;
        }
    }
    Ok(())
}

fn put_list_rows(txn: &WriteTransaction, write: &AuctionWrite) -> Result<(), redb::Error> {
    let mut lists = txn.open_table(LISTS)?;
    let auction = write.summary.auction.as_str();
    for (list, at_ms) in &write.delete {
        lists.remove((list.as_str(), !at_ms, auction))?;
    }
    for (list, at_ms) in &write.put {
        let key = (list.as_str(), !at_ms, auction);
        if list == BY_START {
            lists.insert(key, pack(&write.search_fields, &[]).as_str())?;
        } else if !list.starts_with(WORD_LIST_PREFIX) && !list.starts_with(PRICE_LIST_PREFIX) {
            let reference = at_ms.wrapping_sub(write.summary.at_ms).to_string();
            lists.insert(key, reference.as_str())?;
        }
    }
    for (list, at_ms) in write.delete.iter().chain(&write.put) {
        mark_unindexed(txn, (list.as_str(), !at_ms, auction))?;
    }
    Ok(())
}
