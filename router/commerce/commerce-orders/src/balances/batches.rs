//! Stores payout batches with their ledger entries, webhooks and inbox entries, and lists them.

use super::{Funds, SellerBook, book::MAX_CURRENCIES, save_book};
use crate::{
    jobs::payments::{schedule_batch, wake_seller},
    records::{SellerEntry, SellerEntryKind, sortable},
};
use api::webhook::PayoutEventData;
use auction::{Currency, Id};
use commerce_core::{
    context::{Operation, Transaction},
    inbox::{self, Activity, ActivityKind, Area},
    payout_accounts::{TransferState, TransferStatus},
    records::{Erasure, Export, Page, RecordKind, Retention},
    registry::Registry,
    webhooks::{self, WebhookEvent},
};
use commerce_types::{
    error::{Cause, Error, Result},
    ids::short_hash,
    payouts::PayoutReport,
};
use order_model::{
    FINANCIAL_RECORD, Money,
    batches::{BatchStatus, PayoutBatch},
};
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<PayoutBatch>().kind::<BatchLink>();
    registry.operation::<ListBatches>();
}

/// Named by a hash of the provider's id of a batch.
#[derive(Serialize, Deserialize)]
struct BatchLink {
    batch: String,
}

impl RecordKind for BatchLink {
    const KIND: &'static str = "payout_batch_link";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("an index of the payouts");
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

/// The name of the batch with this id at the provider. The first call assigns it.
async fn name_of(tx: &mut Transaction<'_>, reference: &str) -> Result<String> {
    let hash = short_hash(reference, 16);
    if let Some(link) = tx.get::<BatchLink>(&hash).await? {
        return Ok(link.batch);
    }
    let link = BatchLink {
        batch: sortable(tx.next_sequence().await?),
    };
    tx.put(&hash, &link).await?;
    Ok(link.batch)
}

/// Stores a book whose payouts have changed.
pub(crate) async fn save(
    tx: &mut Transaction<'_>,
    currency: Currency,
    book: SellerBook,
    references: Vec<String>,
) -> Result<()> {
    let cause = SellerEntry {
        kind: SellerEntryKind::CreditPayout,
        by: None,
        reason: String::new(),
    };
    let has_cleared_debt = save_book(tx, currency, book, cause, references).await?;
    if has_cleared_debt { wake_seller(tx) } else { Ok(()) }
}

/// Turns the payouts of releases before 0.5.0 into batches, unless that has been done.
pub(crate) async fn import(tx: &mut Transaction<'_>, currency: Currency, reports: &[PayoutReport]) -> Result<()> {
    let mut book = SellerBook::read(tx, currency).await?;
    if book.batches.is_imported {
        return Ok(());
    }
    let paying_key = book.payout.take().map(|payout| payout.key);
    for batch in book
        .batches
        .import(&mut book.totals, paying_key.as_deref(), reports, tx.now_ms())
    {
        let name = name_of(tx, &batch.reference).await?;
        tx.put(&name, &batch).await?;
    }
    save(tx, currency, book, Vec::new()).await
}

/// Follows the provider's report of a payout.
pub(crate) async fn adopt(tx: &mut Transaction<'_>, report: &PayoutReport) -> Result<()> {
    let name = name_of(tx, &report.id).await?;
    let known = tx.get::<PayoutBatch>(&name).await?;
    let mut book = SellerBook::read(tx, report.currency).await?;
    let batch = book.batches.adopt(&mut book.totals, known.clone(), report, tx.now_ms());
    if known.as_ref() == Some(&batch) {
        return Ok(());
    }
    tx.put(&name, &batch).await?;
    save(tx, report.currency, book, vec![report.id.clone()]).await?;
    announce(tx, known.as_ref(), &batch).await?;
    schedule_batch(tx, report.currency)
}

/// Follows an entry of the bank files' log, and returns the status of its batch.
pub(super) async fn adopt_transfer(tx: &mut Transaction<'_>, transfer: &TransferState) -> Result<BatchStatus> {
    let report = transfer.report();
    let name = name_of(tx, &report.id).await?;
    let mut book = SellerBook::read(tx, report.currency).await?;
    let known = match tx.get::<PayoutBatch>(&name).await? {
        Some(known) => known,
        None => book
            .batches
            .open_transfer(&mut book.totals, &report, &transfer.facts.destination),
    };
    let is_canceled = transfer.status == TransferStatus::Canceled;
    let batch = book
        .batches
        .adopt_transfer(&mut book.totals, known.clone(), &report, is_canceled, tx.now_ms());
    if batch != known {
        tx.put(&name, &batch).await?;
        save(tx, report.currency, book, vec![report.id]).await?;
        match is_canceled {
            true => publish(tx, "payout.failed", &batch).await?,
            false => announce(tx, Some(&known), &batch).await?,
        }
        schedule_batch(tx, report.currency)?;
    }
    Ok(batch.status)
}

async fn announce(tx: &mut Transaction<'_>, before: Option<&PayoutBatch>, batch: &PayoutBatch) -> Result<()> {
    match batch.status {
        status if before.is_some_and(|known| known.status == status) => {}
        BatchStatus::Requested => {}
        BatchStatus::Accepted => publish(tx, "payout.accepted", batch).await?,
        BatchStatus::Paid | BatchStatus::ByHand => {
            publish(tx, "payout.paid", batch).await?;
            notify(tx, ActivityKind::PaidOut, batch, batch.amount).await?;
        }
        BatchStatus::Failed => {
            publish(tx, "payout.failed", batch).await?;
            notify(tx, ActivityKind::PayoutReturned, batch, batch.amount).await?;
        }
    }
    let reversed_before = before.map_or(Money::ZERO, |known| known.reversed);
    if batch.reversed > reversed_before {
        publish(tx, "payout.reversed", batch).await?;
        notify(
            tx,
            ActivityKind::PayoutReturned,
            batch,
            batch.reversed - reversed_before,
        )
        .await?;
    }
    Ok(())
}

async fn publish(tx: &mut Transaction<'_>, kind: &str, batch: &PayoutBatch) -> Result<()> {
    let data = PayoutEventData {
        id: batch.id(),
        seller: tx.partition().as_str().into(),
        currency: batch.currency.as_str().into(),
        amount: batch.amount.get(),
        reversed: batch.reversed.get(),
        status: batch.status.as_str().into(),
        sequence: tx.next_published_sequence().await?,
    };
    // The id covers the sequence. Otherwise a receiver would drop an event after a restore as a duplicate, and keep a
    // state of the lost history.
    let occurrence = format!("{} {} {}", batch.key, data.sequence, tx.now_ms());
    let event = WebhookEvent::new(kind, &occurrence, &data, tx.now_ms());
    webhooks::publish(tx, &event)
}

async fn notify(tx: &mut Transaction<'_>, kind: ActivityKind, batch: &PayoutBatch, amount: Money) -> Result<()> {
    let occasion = format!("{} {} {amount} {}", batch.key, batch.reversed, tx.now_ms());
    let activity = Activity {
        area: Area::Sales,
        amount: Some((amount.get(), batch.currency)),
        ..Activity::new(kind, occasion, tx.now_ms())
    };
    inbox::add(tx, &activity).await
}

/// Records that an operator has paid part of the payable balance outside the provider.
pub async fn pay_by_hand(
    tx: &mut Transaction<'_>,
    currency: Currency,
    amount: Money,
    cause: SellerEntry,
) -> Result<()> {
    let funds = Funds::read(tx, currency).await?;
    let state = &funds.book.batches;
    if funds.book.has_request() || tx.now_ms() < state.in_doubt_until_ms.max(state.bank.quoted_until_ms) {
        let why = "a payout may be in flight; hold the seller's payouts, and try again in a few minutes";
        return Err(Error::WrongState(why.into()).because(Cause::PayoutInFlight));
    }
    if amount.is_zero() || amount > funds.allowed {
        let why = format!(
            "must be above 0 and at most {}, which a batch could send now",
            funds.allowed
        );
        return Err(Error::invalid("amount", why).exceeding(Cause::PayoutTooLarge, funds.allowed.get()));
    }
    let new = funds.new_batch(tx.partition(), amount);
    let mut book = funds.book;
    let batch = book.batches.pay_by_hand(&mut book.totals, new);
    let name = sortable(tx.next_sequence().await?);
    tx.append(&name, &batch)?;
    save_book(tx, currency, book, cause, Vec::new()).await?;
    announce(tx, None, &batch).await?;
    schedule_batch(tx, currency)
}

/// Lets the money of failed, reversed and refused batches be sent again.
pub async fn resume(tx: &mut Transaction<'_>) -> Result<()> {
    for stored in tx.list::<SellerBook>(Page::first(MAX_CURRENCIES)).await? {
        let mut book = tx.get::<SellerBook>(&stored.name).await?.unwrap_or_default();
        book.batches.resume();
        tx.put(&stored.name, &book).await?;
    }
    Ok(())
}

/// Reads a page of a seller's batches, newest first.
#[derive(Serialize, Deserialize)]
pub struct ListBatches {
    /// The seller.
    pub seller: Id,
    /// The previous page's `next`.
    pub before: Option<u64>,
    /// The most batches. The first page also has the requested ones, of which each currency has at most one.
    pub limit: usize,
}

/// A page of batches.
#[derive(Serialize, Deserialize)]
pub struct BatchPage {
    /// Newest first.
    pub batches: Vec<PayoutBatch>,
    /// `None` on the last page.
    pub next: Option<u64>,
}

#[erased::boxed]
impl Operation for ListBatches {
    const NAME: &'static str = "balance.list_batches";
    const IS_READ_ONLY: bool = true;
    type Output = BatchPage;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<BatchPage> {
        let mut batches = Vec::new();
        if self.before.is_none() {
            let books = tx.list::<SellerBook>(Page::first(MAX_CURRENCIES)).await?;
            batches.extend(books.into_iter().filter_map(|book| book.value.batches.requested));
        }
        let after = self.before.map(sortable);
        let page = Page {
            after: after.as_deref(),
            ..Page::last(self.limit + 1)
        };
        let mut stored = tx.list::<PayoutBatch>(page).await?;
        let has_more = stored.len() > self.limit;
        stored.truncate(self.limit);
        let next = stored
            .last()
            .filter(|_| has_more)
            .and_then(|last| last.name.parse().ok());
        batches.extend(stored.into_iter().map(|batch| batch.value));
        Ok(BatchPage { batches, next })
    }
}
