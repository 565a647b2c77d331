//! Has the sellers' ledgers follow the transfer log, and compares the two.
//!
//! This only keeps balances current. An export does not depend on it, because it follows the log itself.

use super::{CONCURRENCY, QUEUE};
use crate::balances::{MAX_CURRENCIES, SellerBook, bank};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    payout_accounts::{TransferCursor, TransferState},
    records::Page,
    registry::Registry,
};
use commerce_types::error::Result;
use futures_util::future::join_all;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const ENTRIES_PER_READ: usize = 200;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<FollowLog>().job::<UpdateLedgers>();
}

/// Logs changed transfers, schedules the update of their ledgers, and returns their sellers.
pub(super) async fn publish(tx: &mut Transaction<'_>, changed: &[TransferState]) -> Result<Vec<Id>> {
    let mut sellers = Vec::new();
    for transfer in changed {
        transfer.log(tx).await?;
        sellers.push(transfer.facts.seller.clone());
    }
    if !sellers.is_empty() {
        let sequence = tx.next_sequence().await?;
        tx.schedule(&UpdateLedgers {
            sequence,
            sellers: sellers.clone(),
        })?;
    }
    Ok(sellers)
}

/// Does the job's work at once, so that the caller's next read of a balance has the change.
pub(super) async fn update_now(cx: &Context, sellers: &[Id]) {
    if let Err(error) = update_all(cx, sellers).await {
        tracing::warn!(%error, "cannot post a bank transfer to its seller's ledger; a job will retry");
    }
}

async fn update_all(cx: &Context, sellers: &[Id]) -> Result<()> {
    let mut results = Vec::new();
    for chunk in sellers.chunks(CONCURRENCY) {
        let updates = join_all(chunk.iter().map(|seller| update(cx, seller)));
        results.extend(updates.await);
    }
    results.into_iter().collect()
}

#[erased::boxed]
pub(super) async fn update(cx: &Context, seller: &Id) -> Result<()> {
    let follow = FollowLog(seller.clone());
    while !cx.call(&follow).await? {}
    Ok(())
}

/// Updates the staff's list for each of the seller's currencies.
pub(super) async fn relist(tx: &mut Transaction<'_>) -> Result<()> {
    for book in tx.list::<SellerBook>(Page::first(MAX_CURRENCIES)).await? {
        if let Some(currency) = Currency::parse(&book.name) {
            bank::list_due(tx, currency).await?;
        }
    }
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct FollowLog(Id);

#[erased::boxed]
impl Operation for FollowLog {
    const NAME: &'static str = "bank.follow_log";
    /// Whether the ledger has reached the end of the log.
    type Output = bool;

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        let is_current = bank::follow_log(tx).await?;
        relist(tx).await?;
        Ok(is_current)
    }
}

#[derive(Serialize, Deserialize)]
struct UpdateLedgers {
    sequence: u64,
    sellers: Vec<Id>,
}

impl Job for UpdateLedgers {
    const TYPE: &'static str = "bank.update_ledgers";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    fn key(&self) -> String {
        self.sequence.to_string()
    }
}

#[erased::boxed]
impl RunJob for UpdateLedgers {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        update_all(cx, &self.sellers).await.map(|()| JobOutcome::Done)
    }
}

/// A currency in which the files and a ledger differ on what was exported and has not come back.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Disagreement {
    /// The currency.
    pub currency: Currency,
    /// According to the files, in minor units.
    pub in_files: i128,
    /// According to the ledger.
    pub in_ledger: i128,
    /// The ledger had entries of the log still to adopt.
    pub is_behind: bool,
}

/// Compares all of a seller's transfers with their ledger.
#[erased::boxed]
pub async fn disagreements(cx: &Context, seller: &Id) -> Result<Vec<Disagreement>> {
    let cursor = cx.records.get::<TransferCursor>(seller, "").await?;
    let books = cx
        .records
        .list::<SellerBook>(seller, Page::first(MAX_CURRENCIES))
        .await?;
    let mut latest = BTreeMap::new();
    let mut after = None::<String>;
    loop {
        let entries = TransferState::logged(cx, seller, after.as_deref(), ENTRIES_PER_READ).await?;
        let is_last = entries.len() < ENTRIES_PER_READ;
        for entry in entries {
            latest.insert(entry.value.facts.reference(), entry.value.report());
            after = Some(entry.name);
        }
        if is_last {
            break;
        }
    }
    let is_behind = cursor.and_then(|stored| stored.value.after) < after;
    let empty = |currency| Disagreement {
        currency,
        in_files: 0,
        in_ledger: 0,
        is_behind,
    };
    let mut sums = BTreeMap::<Currency, Disagreement>::new();
    for report in latest.values() {
        sums.entry(report.currency).or_insert(empty(report.currency)).in_files += i128::from(report.net());
    }
    for book in books {
        if let Some(currency) = Currency::parse(&book.name) {
            let totals = book.value.batches.bank;
            sums.entry(currency).or_insert(empty(currency)).in_ledger = i128::from(totals.paying + totals.paid);
        }
    }
    Ok(sums.into_values().filter(|sum| sum.in_files != sum.in_ledger).collect())
}
