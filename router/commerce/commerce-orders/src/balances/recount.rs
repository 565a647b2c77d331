//! Repairs the running sums, for the consistency check. Each repair derives what it writes in its own transaction.

use super::{
    CountedOrder, MAX_CURRENCIES,
    risk::{self, CountedClaim, ExposureBook, ExposureKey, SyncBuyerClaim},
    sums::reindex_order,
};
use crate::{jobs::payments::schedule_batch, records::sortable};
use auction::{Currency, Id};
use commerce_core::{
    context::{Operation, Transaction},
    records::Page,
    registry::Registry,
};
use commerce_types::error::Result;
use order_model::{
    Order, Party,
    exposure::{Claim, ClaimSums},
    outlook::Outlook,
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const RECORDS_PER_READ: usize = 500;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<Recount>();
}

/// What to count again, and whose.
#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Recount {
    /// What the order with this id adds to its seller's sums. `Outlooks` and `Exposures` then correct those.
    Order(Id, u64),
    /// What an order adds to its buyer's exposure. `Exposures` then corrects the sums.
    BuyerClaim(SyncBuyerClaim),
    /// A seller's upcoming payouts, from what each order adds.
    Outlooks(Id),
    /// A user's exposures, from their claims.
    Exposures(Id),
}

#[erased::boxed]
impl Operation for Recount {
    const NAME: &'static str = "balance.recount";
    type Output = ();

    fn partition(&self) -> &Id {
        match self {
            Recount::Order(user, _) | Recount::Outlooks(user) | Recount::Exposures(user) => user,
            Recount::BuyerClaim(sync) => &sync.exposure.user,
        }
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        match self {
            Recount::Order(_, id) => recount_order(tx, *id).await,
            Recount::BuyerClaim(sync) => recount_buyer_claim(tx, sync).await,
            Recount::Outlooks(_) => recount_outlooks(tx).await,
            Recount::Exposures(_) => recount_exposures(tx).await,
        }
    }
}

async fn recount_order(tx: &mut Transaction<'_>, id: u64) -> Result<()> {
    let Some(order) = tx.get::<Order>(&sortable(id)).await? else {
        return Ok(());
    };
    reindex_order(tx, &order).await?;
    let key = ExposureKey::new(&order.seller, Party::Seller, order.currency);
    let kept = book_to_keep(tx, &key, &key.claim_name(&order.seller, id)).await?;
    risk::count_for_seller(tx, &order).await?;
    if let Some(book) = kept {
        tx.put(&key.book_name(), &book).await?;
    }
    key.note_change(tx).await
}

async fn recount_buyer_claim(tx: &mut Transaction<'_>, sync: &SyncBuyerClaim) -> Result<()> {
    let key = &sync.exposure;
    let kept = book_to_keep(tx, key, &key.claim_name(&sync.order.seller, sync.order.order)).await?;
    sync.apply(tx).await?;
    if let Some(book) = kept {
        tx.put(&key.book_name(), &book).await?;
    }
    Ok(())
}

/// The book, if the claim is lost. It may still include that claim, and counting it twice would hold charges or raise
/// an automatic limit.
async fn book_to_keep(tx: &mut Transaction<'_>, key: &ExposureKey, claim_name: &str) -> Result<Option<ExposureBook>> {
    if tx.get::<CountedClaim>(claim_name).await?.is_some() {
        return Ok(None);
    }
    tx.get(&key.book_name()).await
}

fn page_after(after: Option<&str>) -> Page<'_> {
    Page {
        after,
        ..Page::first(RECORDS_PER_READ)
    }
}

async fn recount_outlooks(tx: &mut Transaction<'_>) -> Result<()> {
    let mut sums = BTreeMap::<String, Outlook>::new();
    for stored in tx.list::<Outlook>(Page::first(MAX_CURRENCIES)).await? {
        sums.insert(stored.name, Outlook::default());
    }
    let mut after = None::<String>;
    loop {
        let page = tx.list::<CountedOrder>(page_after(after.as_deref())).await?;
        after = page.get(RECORDS_PER_READ - 1).map(|last| last.name.clone());
        for counted in page {
            let Some(order) = tx.get::<Order>(&counted.name).await? else {
                tx.delete::<CountedOrder>(&counted.name).await?;
                continue;
            };
            let sum = sums.entry(order.currency.as_str().into()).or_default();
            sum.replace(&Outlook::default(), &counted.value.outlook, tx.now_ms());
        }
        if after.is_none() {
            break;
        }
    }
    for (name, sum) in sums {
        tx.put(&name, &sum).await?;
        if let Some(currency) = Currency::parse(&name) {
            schedule_batch(tx, currency)?;
        }
    }
    Ok(())
}

async fn recount_exposures(tx: &mut Transaction<'_>) -> Result<()> {
    let mut books = BTreeMap::<String, ExposureBook>::new();
    for mut stored in tx.list::<ExposureBook>(Page::first(2 * MAX_CURRENCIES)).await? {
        stored.value.sums = ClaimSums::default();
        books.insert(stored.name, stored.value);
    }
    let mut after = None::<String>;
    loop {
        let page = tx.list::<CountedClaim>(page_after(after.as_deref())).await?;
        after = page.get(RECORDS_PER_READ - 1).map(|last| last.name.clone());
        for counted in page {
            if let Some((key, _)) = ExposureKey::of_claim(tx.partition(), &counted.name) {
                let book = books.entry(key.book_name()).or_default();
                book.sums.replace(&Claim::default(), &counted.value.claim, tx.now_ms());
            }
        }
        if after.is_none() {
            break;
        }
    }
    for (name, book) in books {
        tx.put(&name, &book).await?;
        if let Some(key) = ExposureKey::of_book(tx.partition(), &name) {
            key.note_change(tx).await?;
            if key.party == Party::Seller {
                schedule_batch(tx, key.currency)?;
            }
        }
    }
    Ok(())
}
