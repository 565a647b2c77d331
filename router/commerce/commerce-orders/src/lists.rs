//! Lists: a seller's sales and ledger, a buyer's purchases, and an order's history.

use super::{
    guests::party_ids,
    handover::hand_over,
    records::{LedgerEntry, LineRef, Purchase, Sale, list_name, sortable},
    store,
};
use auction::{AuctionId, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    records::{Page, Stored},
    registry::Registry,
};
use commerce_types::error::Result;
use futures_util::future::try_join_all;
use order_model::{Event, LineIndex, Order, ledger::Balances};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

/// More events than an order normally has.
const EVENTS_PER_READ: usize = 100;
/// More currencies than exist.
const MAX_CURRENCIES: usize = 500;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<LoadOrders>().operation::<ReadLedger>();
}

/// One line in a list.
#[derive(Clone, Debug)]
pub struct ListedLine {
    /// Pass it as `before` to continue after this line.
    pub cursor: String,
    /// The line's order.
    pub order: Arc<Order>,
    /// The line's index.
    pub line: LineIndex,
}

fn newest_before(before: Option<&str>, limit: usize) -> Page<'_> {
    Page {
        after: before,
        ..Page::last(limit)
    }
}

/// The lines that a user has sold, newest first. A list shorter than `limit` is the last.
#[erased::boxed]
pub async fn sales(cx: &Context, user: &Id, before: Option<&str>, limit: usize) -> Result<Vec<ListedLine>> {
    let (ids, page) = (party_ids(cx, user).await?, newest_before(before, limit));
    let lists = try_join_all(ids.iter().map(|id| cx.records.list::<LineRef>(id, page))).await?;
    let entry = |stored: Stored<LineRef>| (stored.name, (stored.partition, stored.value));
    resolve(cx, lists.into_iter().flatten().map(entry).collect(), limit).await
}

/// The lines that a user has bought or was offered, newest first. A job adds a line moments after the close.
#[erased::boxed]
pub async fn purchases(cx: &Context, user: &Id, before: Option<&str>, limit: usize) -> Result<Vec<ListedLine>> {
    let (ids, mut before, mut lines) = (party_ids(cx, user).await?, before.map(String::from), Vec::new());
    loop {
        let wanted = limit - lines.len();
        let page = newest_before(before.as_deref(), wanted);
        let lists = try_join_all(ids.iter().map(|id| cx.records.list::<Purchase>(id, page))).await?;
        let entry = |stored: Stored<Purchase>| (stored.name, (stored.value.seller, stored.value.at));
        let entries: BTreeMap<_, _> = lists.into_iter().flatten().map(entry).collect();
        let oldest = entries.keys().rev().nth(wanted.saturating_sub(1)).cloned();
        // After a restore of the seller's shard, an entry can name an order that is lost or has gone to someone else.
        let found = resolve(cx, entries, wanted).await?.into_iter();
        lines.extend(found.filter(|listed| listed.cursor == list_name(&listed.order.lines[listed.line])));
        lines.retain(|listed: &ListedLine| ids.contains(&listed.order.lines[listed.line].buyer));
        if oldest.is_none() || lines.len() == limit {
            return Ok(lines);
        }
        before = oldest;
    }
}

/// Every offer of a seller's auction, newest first. Does no authorization.
#[erased::boxed]
pub async fn offers_of(cx: &Context, seller: &Id, auction: &AuctionId) -> Result<Vec<ListedLine>> {
    let mut sale = cx.records.get::<Sale>(seller, auction.as_str()).await?;
    if sale.is_none() && hand_over(cx, auction).await? {
        sale = cx.records.get::<Sale>(seller, auction.as_str()).await?;
    }
    let offers = sale.into_iter().flat_map(|sale| sale.value.offers);
    let entries = offers.map(|offer| (sortable(offer.number.into()), (seller.clone(), offer.at)));
    resolve(cx, entries.collect(), usize::MAX).await
}

/// Reads the orders of the last `limit` entries, with one operation per seller.
async fn resolve(cx: &Context, entries: BTreeMap<String, (Id, LineRef)>, limit: usize) -> Result<Vec<ListedLine>> {
    let entries: Vec<(String, (Id, LineRef))> = entries.into_iter().rev().take(limit).collect();
    let mut by_seller: BTreeMap<Id, BTreeSet<u64>> = BTreeMap::new();
    for (_, (seller, at)) in &entries {
        by_seller.entry(seller.clone()).or_default().insert(at.order);
    }
    let reads: Vec<_> = by_seller
        .into_iter()
        .map(|(seller, ids)| LoadOrders { seller, ids })
        .collect();
    let calls: Vec<_> = reads.iter().map(|read| cx.call(read)).collect();
    let orders = try_join_all(calls).await?;
    let orders = orders.into_iter().flatten();
    let orders: BTreeMap<_, _> = orders
        .map(|order| ((order.seller.clone(), order.id), Arc::new(order)))
        .collect();
    let listed = |(cursor, (seller, at)): (String, (Id, LineRef))| {
        let order = orders
            .get(&(seller, at.order))
            .filter(|order| at.line.0 < order.lines.len())?;
        Some(ListedLine {
            cursor,
            order: order.clone(),
            line: at.line,
        })
    };
    Ok(entries.into_iter().filter_map(listed).collect())
}

/// Reads those of a seller's orders that exist.
#[derive(Serialize, Deserialize)]
struct LoadOrders {
    seller: Id,
    ids: BTreeSet<u64>,
}

#[erased::boxed]
impl Operation for LoadOrders {
    const NAME: &'static str = "order.load_many";
    const IS_READ_ONLY: bool = true;
    type Output = Vec<Order>;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Vec<Order>> {
        let mut orders = Vec::new();
        for id in &self.ids {
            match store::load(tx, *id).await {
                Err(commerce_types::error::Error::NotFound(_)) => {}
                order => orders.push(order?),
            }
        }
        Ok(orders)
    }
}

/// An order's events, oldest first. The caller has read the order, and so may see them.
#[erased::boxed]
pub async fn history(cx: &Context, order: &Order) -> Result<Vec<Event>> {
    let prefix = format!("{}.", sortable(order.id));
    let (mut events, mut after) = (Vec::new(), prefix.clone());
    loop {
        let page = Page {
            after: Some(&after),
            ..Page::first(EVENTS_PER_READ)
        };
        let mut stored = cx.records.list::<Event>(&order.seller, page).await?;
        stored.retain(|event| event.name.starts_with(&prefix));
        let next = stored.get(EVENTS_PER_READ - 1).map(|event| event.name.clone());
        events.extend(stored.into_iter().map(|event| event.value));
        match next {
            Some(next) => after = next,
            None => return Ok(events),
        }
    }
}

/// One consistent view of a seller's ledger.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct LedgerPage {
    /// The current balances, by currency.
    pub balances: BTreeMap<String, Balances>,
    /// Entries with their cursors, newest first.
    pub entries: Vec<(String, LedgerEntry)>,
}

/// Reads a seller's balances and a page of entries. The caller must be the seller or staff.
#[derive(Serialize, Deserialize)]
pub struct ReadLedger {
    /// The seller.
    pub seller: Id,
    /// The cursor of the last entry of the previous page.
    pub before: Option<String>,
    /// Maximum number of entries.
    pub limit: usize,
}

#[erased::boxed]
impl Operation for ReadLedger {
    const NAME: &'static str = "ledger.read";
    const IS_READ_ONLY: bool = true;
    type Output = LedgerPage;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<LedgerPage> {
        let balances = tx.list::<Balances>(Page::first(MAX_CURRENCIES)).await?;
        let entries = tx
            .list::<LedgerEntry>(newest_before(self.before.as_deref(), self.limit))
            .await?;
        Ok(LedgerPage {
            balances: balances.into_iter().map(|stored| (stored.name, stored.value)).collect(),
            entries: entries.into_iter().map(|stored| (stored.name, stored.value)).collect(),
        })
    }
}
