//! Appends to a seller's ledger, and keeps the money in it that belongs to no order.

use crate::{
    jobs::payments::schedule_batch,
    records::{LedgerEntry, OpenOrder, SellerEntry, SellerEntryKind, sortable},
    sales_totals,
};
use auction::Currency;
use commerce_core::{
    context::Transaction,
    order_keys,
    records::{Erasure, Export, Page, RecordKind, Retention},
};
use commerce_types::error::Result;
use order_model::{
    FINANCIAL_RECORD, Money, Order, TransferKind,
    batches::BatchState,
    ledger::{Account, Balances, SellerTotals},
};
use serde::{Deserialize, Serialize};

const ORDERS_PER_READ: usize = 200;
/// More currencies than exist.
pub const MAX_CURRENCIES: usize = 500;

/// A payout of a seller's credit that release 0.4.0 has requested.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct CreditPayout {
    /// Its idempotency key.
    pub key: String,
    /// The seller's account at the card processor.
    pub destination: String,
}

/// Named by its currency.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct SellerBook {
    /// Its part of the ledger.
    pub totals: SellerTotals,
    /// The call for `SellerTotals::credit_paying`.
    pub payout: Option<CreditPayout>,
    /// How often the processor has refused such a call. Each retry has a new key.
    pub refusals: u32,
    /// Counts the changes, so that an outdated read of the processor is recognized.
    pub revision: u32,
    /// Takes the place of `payout` and `refusals`, which only release 0.4.0 set.
    #[serde(skip_serializing_if = "is_unused")]
    pub batches: BatchState,
    /// What payments that were marked as paid have added to the balance. It covers payouts as the provider's money does.
    #[serde(skip_serializing_if = "is_unused")]
    pub marked_earnings: Money,
}

fn is_unused<T: Default + PartialEq>(value: &T) -> bool {
    *value == T::default()
}

impl SellerBook {
    /// The book of the transaction's seller, which is empty before their first entry.
    pub async fn read(tx: &mut Transaction<'_>, currency: Currency) -> Result<SellerBook> {
        Ok(tx.get(currency.as_str()).await?.unwrap_or_default())
    }

    /// Whether a call that pays the seller may be in flight.
    #[must_use]
    pub fn has_request(&self) -> bool {
        self.payout.is_some() || self.batches.requested.is_some()
    }
}

impl RecordKind for SellerBook {
    const KIND: &'static str = "seller_book";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("sums of the ledger's entries");
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

pub(super) async fn balances(tx: &mut Transaction<'_>, currency: Currency) -> Result<Balances> {
    Ok(tx.get(currency.as_str()).await?.unwrap_or_default())
}

/// What the seller owes the operator.
pub async fn debt(tx: &mut Transaction<'_>, currency: Currency) -> Result<Money> {
    Ok(Money::from_balance(-balances(tx, currency).await?.of(Account::Debt)))
}

/// The debt that an order's payouts repay, or `None` if they must wait. Only a card processor can pay out a credit, so
/// with another provider no payout may repay what a reversal is about to recover.
pub(crate) async fn deductible_debt(tx: &mut Transaction<'_>, order: &Order) -> Result<Option<Money>> {
    let debt = debt(tx, order.currency).await?;
    if debt.is_zero() || tx.context().ports.payments.charges().is_some() {
        return Ok(Some(debt));
    }
    let has_reversal = |order: &Order| {
        order
            .line_indexes()
            .any(|at| order.has_active(at, TransferKind::Reversal))
    };
    let mut is_reversing = has_reversal(order);
    visit_open_orders(tx, |other| is_reversing |= has_reversal(other)).await?;
    Ok((!is_reversing).then_some(debt))
}

/// Reads every order that was open when the transaction began.
pub(super) async fn visit_open_orders(tx: &mut Transaction<'_>, mut visit: impl FnMut(&Order) + Send) -> Result<()> {
    let mut after = None::<String>;
    loop {
        let page = Page {
            after: after.as_deref(),
            ..Page::first(ORDERS_PER_READ)
        };
        let open = tx.list::<OpenOrder>(page).await?;
        for entry in &open {
            if let Some(order) = tx.get::<Order>(&sortable(entry.value.order)).await? {
                visit(&order);
            }
        }
        after = open.get(ORDERS_PER_READ - 1).map(|entry| entry.name.clone());
        if after.is_none() {
            return Ok(());
        }
    }
}

/// Updates [`SellerBook::marked_earnings`], before the order is written.
pub(crate) async fn count_marked_earnings(tx: &mut Transaction<'_>, order: &Order) -> Result<()> {
    if !order.has_marked_payment() {
        return Ok(());
    }
    let before = tx.get::<Order>(&sortable(order.id)).await?;
    let counted = before.map_or(Money::ZERO, |before| before.marked_earnings());
    let mut book = SellerBook::read(tx, order.currency).await?;
    book.marked_earnings = book.marked_earnings.excess_over(counted) + order.marked_earnings();
    tx.put(order.currency.as_str(), &book).await
}

/// Whether the seller owes the operator nothing.
pub(crate) async fn is_solvent(tx: &mut Transaction<'_>, currency: Currency) -> Result<bool> {
    Ok(debt(tx, currency).await?.is_zero())
}

/// Appends an entry, which counts for the sales report at `reported_ms`. Returns whether it has cleared the seller's
/// debt.
pub(crate) async fn post(tx: &mut Transaction<'_>, entry: &LedgerEntry, reported_ms: u64) -> Result<bool> {
    let currency = entry.currency;
    let postings = &entry.postings;
    let before = balances(tx, currency).await?;
    let balances = before.clone().plus(postings);
    let index = order_keys::index_of(tx.context(), tx.partition())?;
    sales_totals::index::track_balances(tx, &index, currency.as_str(), &before, &balances, entry.at_ms)?;
    Box::pin(super::checkpoints::track(tx, entry.at_ms)).await?;
    tx.put(currency.as_str(), &balances).await?;
    sales_totals::add_entry(tx, currency.as_str(), reported_ms, postings).await?;
    let name = sortable(tx.next_sequence().await?);
    tx.append(&name, entry)?;
    Box::pin(commerce_identity::invoices::accrue(tx, currency, &entry.tax)).await?;
    super::risk::note_change(tx, currency).await?;
    let change = postings.of(Account::Debt);
    let balance = balances.of(Account::Debt);
    let previous = balance - change;
    let is_by_batch = entry
        .seller_entry
        .as_ref()
        .is_some_and(|own| own.kind == SellerEntryKind::CreditPayout);
    if change != 0 && balance.max(previous) > 0 && !is_by_batch {
        schedule_batch(tx, currency)?;
    }
    Ok(previous < 0 && balance >= 0)
}

/// Replaces a seller's book, and posts the difference. Returns what [`post`] does.
pub async fn save_book(
    tx: &mut Transaction<'_>,
    currency: Currency,
    book: SellerBook,
    cause: SellerEntry,
    references: Vec<String>,
) -> Result<bool> {
    let before = tx.get::<SellerBook>(currency.as_str()).await?.unwrap_or_default();
    if book == before {
        return Ok(false);
    }
    let entry = LedgerEntry {
        tax: Vec::new(),
        order: 0,
        cause: None,
        lots: Vec::new(),
        currency,
        at_ms: tx.now_ms(),
        postings: book.totals.position().minus(&before.totals.position()),
        references,
        seller_entry: Some(cause),
    };
    let revision = before.revision + 1;
    tx.put(currency.as_str(), &SellerBook { revision, ..book }).await?;
    match entry.postings.is_empty() {
        true => Ok(false),
        false => post(tx, &entry, entry.at_ms).await,
    }
}
