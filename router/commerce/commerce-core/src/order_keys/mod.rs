//! The index of order numbers and tracking numbers: a local secondary index, in each shard's own partition.
//!
//! A key commits with its order, so it costs no commit, is erased with its source, and is restored to the same moment.
//! A lookup reads one range in every shard.

use crate::{
    context::{Context, Transaction},
    ports::Consistency,
    records::{Erasure, Export, Page, RecordKind, Retention, kind, write},
    registry::Registry,
};
use auction::Id;
use commerce_types::{
    error::{Error, Result},
    ids::short_hash,
};
use futures_util::future::try_join_all;
use marketplace::{outbox::shard_partition, record::Change};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The lines that a lookup returns, which is as many as a parcel can have.
const MATCHES_MAX: usize = 100;
/// Most shards have no match, so the first read is short.
const FIRST_READ: usize = 2;

/// Registers this feature's record kinds.
pub fn register(registry: &mut Registry) {
    registry.kind::<IndexedOrder>().kind::<BackfillStarted>();
}

/// The order that a key leads to. Named by [`key_name`].
#[derive(Serialize, Deserialize)]
pub struct IndexedOrder {
    /// The seller, whose partition has the order.
    pub seller: Id,
    /// The order's id.
    pub order: u64,
}

impl RecordKind for IndexedOrder {
    const KIND: &'static str = "order_key";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the orders");
    const ERASURE: Erasure = Erasure::Custom("a tracking number's key is deleted in the commit that erases the number");
    const RETENTION: Retention = Retention::Until("the order no longer has the number");
}

/// The name of the key from `number` to a line, given the line's name in lists. Only letters and digits count.
#[must_use]
pub fn key_name(number: &str, line_name: &str) -> String {
    let plain: String = number.chars().filter(|letter| letter.is_alphanumeric()).collect();
    format!("{}.{line_name}", short_hash(&plain.to_lowercase(), 8))
}

/// The partition of the indexes that a seller's commits must maintain.
pub fn index_of(cx: &Context, seller: &Id) -> Result<Id> {
    let index = shard_partition(cx.ports.cluster.shard_number(seller));
    index.ok_or_else(no_cluster_map)
}

fn no_cluster_map() -> Error {
    Error::Unavailable("this node has no cluster map yet".into())
}

/// The partitions of all shards' indexes.
fn indexes(cx: &Context) -> Result<impl Iterator<Item = Id> + use<>> {
    match cx.ports.cluster.shard_count() {
        0 => Err(no_cluster_map()),
        count => Ok((1..=count).filter_map(shard_partition)),
    }
}

/// Whether the indexes in a shard's own partition cover all of its orders and ledgers.
#[erased::boxed]
pub async fn is_shard_complete(cx: &Context, index: Id) -> Result<bool> {
    let records = cx.records.with_consistency(Consistency::Leader);
    let started = records.get::<BackfillStarted>(&index, "").await?;
    Ok(started.is_some_and(|started| started.value.is_done))
}

/// Whether a later [`find`] covers every order.
#[erased::boxed]
pub async fn is_complete(cx: &Context) -> Result<bool> {
    let reads: Vec<_> = indexes(cx)?.map(|index| is_shard_complete(cx, index)).collect();
    Ok(!try_join_all(reads).await?.contains(&false))
}

/// Changes the keys of one of the transaction's orders from the names in `old` to those in `new`.
pub fn replace(tx: &mut Transaction<'_>, order: u64, old: &BTreeSet<String>, new: &BTreeSet<String>) -> Result<()> {
    if old == new {
        return Ok(());
    }
    let seller = tx.partition().clone();
    let index = index_of(tx.context(), &seller)?;
    for name in old.difference(new) {
        tx.buffer_in(&index, write(IndexedOrder::KIND, name, None, Change::Delete));
    }
    let value = IndexedOrder { seller, order };
    for name in new.difference(old) {
        let put = Change::Put(kind::encode(&value)?);
        tx.buffer_in(&index, write(IndexedOrder::KIND, name, None, put));
    }
    Ok(())
}

/// The newest lines that have a number, newest first, with their names in lists.
#[erased::boxed]
pub async fn find(cx: &Context, number: &str) -> Result<Vec<(String, IndexedOrder)>> {
    let prefix = key_name(number, "");
    let reads: Vec<_> = indexes(cx)?.map(|index| find_in(cx, index, &prefix)).collect();
    let found: BTreeMap<_, _> = try_join_all(reads).await?.into_iter().flatten().collect();
    Ok(found.into_iter().rev().take(MATCHES_MAX).collect())
}

async fn find_in(cx: &Context, index: Id, prefix: &str) -> Result<Vec<(String, IndexedOrder)>> {
    let end = format!("{prefix}~");
    let mut found = Vec::new();
    for limit in [FIRST_READ, MATCHES_MAX] {
        let page = Page {
            after: Some(&end),
            ..Page::last(limit)
        };
        found.clear();
        for key in cx.records.list::<IndexedOrder>(&index, page).await? {
            if let Some(line_name) = key.name.strip_prefix(prefix) {
                found.push((line_name.to_owned(), key.value));
            }
        }
        if found.len() < limit {
            break;
        }
    }
    Ok(found)
}

/// In a shard's own partition, with an empty name. It commits with the first job, so a restore removes both or neither.
#[derive(Serialize, Deserialize)]
pub struct BackfillStarted {
    /// Whether the migration has indexed all older orders and ledgers.
    #[serde(default)]
    pub is_done: bool,
}

impl RecordKind for BackfillStarted {
    const KIND: &'static str = "order_key_backfill";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("it belongs to no user");
    const ERASURE: Erasure = Erasure::Keep("it belongs to no user");
    const RETENTION: Retention = Retention::Permanent;
}
