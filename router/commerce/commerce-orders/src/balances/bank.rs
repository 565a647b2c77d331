//! A ledger's side of payouts by bank file: it lists what an export may take, and adopts what exports have taken.

use super::{Funds, SellerBook, balance_destination, batches};
use auction::Currency;
use commerce_core::{
    context::Transaction,
    payout_accounts::{BankAccount, FILES_PARTITION, TransferCursor, TransferState, WaitingTransfer},
    records::{Erasure, Export, RecordKind, Retention},
};
use commerce_types::error::Result;
use order_model::{Money, batches::BatchStatus};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const ENTRIES_PER_COMMIT: usize = 20;

/// What the next export depends on. It has an empty name.
#[derive(Default, Serialize, Deserialize)]
pub struct ExportState {
    /// Changes whenever an amount that was read from a balance may have been exported since.
    pub revision: u64,
    /// The time of the newest file, or 0.
    pub last_file_ms: u64,
    /// The latest restore that staff have confirmed.
    pub confirmed_epoch: u64,
    /// The files that recovered rows refer to, and that are unknown or incomplete.
    pub missing_files: BTreeSet<String>,
}

impl RecordKind for ExportState {
    const KIND: &'static str = "bank_export_state";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("belongs to the site");
    const ERASURE: Erasure = Erasure::Keep("a financial record without the accounts' details");
    const RETENTION: Retention = Retention::Permanent;
}

impl ExportState {
    /// Reads it in a transaction on [`FILES_PARTITION`].
    pub async fn read(tx: &mut Transaction<'_>) -> Result<ExportState> {
        Ok(tx.get("").await?.unwrap_or_default())
    }

    /// Stores it under a new revision.
    pub async fn save(mut self, tx: &mut Transaction<'_>) -> Result<()> {
        self.revision = tx.next_published_sequence().await?;
        tx.put("", &self).await
    }
}

/// Adopts the seller's next entries of the transfer log. Returns `false` if more may follow.
pub async fn follow_log(tx: &mut Transaction<'_>) -> Result<bool> {
    let mut cursor = tx.get::<TransferCursor>("").await?.unwrap_or_default();
    let entries = TransferState::logged(
        tx.context(),
        tx.partition(),
        cursor.after.as_deref(),
        ENTRIES_PER_COMMIT,
    )
    .await?;
    for entry in &entries {
        let status = Box::pin(batches::adopt_transfer(tx, &entry.value)).await?;
        cursor.open.retain(|open| *open != entry.value.facts);
        if status == BatchStatus::Accepted {
            cursor.open.push(entry.value.facts.clone());
        }
        cursor.after = Some(entry.name.clone());
        tx.put("", &cursor).await?;
    }
    Ok(entries.len() < ENTRIES_PER_COMMIT)
}

/// [`follow_log`] for a seller who may have transfers. Whatever pays a balance in another way must call it first.
pub async fn catch_up(tx: &mut Transaction<'_>) -> Result<bool> {
    let cx = tx.context();
    if cx.pays_by_bank_file() || may_have_had_account(tx).await? {
        return follow_log(tx).await;
    }
    Ok(true)
}

/// A restore can lose the account that a file has paid.
async fn may_have_had_account(tx: &mut Transaction<'_>) -> Result<bool> {
    let is_restored = tx.context().ports.cluster.rollback_horizon_ms() > 0 || tx.last_restore().await?.is_some();
    Ok(is_restored || tx.get::<BankAccount>("").await?.is_some())
}

/// Whether the provider must not pay the seller, because an unconfirmed restore may have lost a file that has.
pub(crate) async fn blocks_provider(tx: &mut Transaction<'_>) -> Result<bool> {
    let cx = tx.context();
    if cx.pays_by_bank_file() || !may_have_had_account(tx).await? {
        return Ok(false);
    }
    let stored = cx.records.get::<ExportState>(&FILES_PARTITION, "").await?;
    let state = stored.map(|stored| stored.value).unwrap_or_default();
    let restored_ms = cx.last_restore(&FILES_PARTITION).await?.map_or(0, |last| last.epoch);
    let is_unconfirmed = state.confirmed_epoch < restored_ms.max(cx.ports.cluster.rollback_horizon_ms());
    Ok(is_unconfirmed && (state.last_file_ms > 0 || tx.get::<BankAccount>("").await?.is_some()))
}

/// Returns what an export may take from the balance now, and keeps the staff's list in agreement with that.
pub async fn list_due(tx: &mut Transaction<'_>, currency: Currency) -> Result<Money> {
    let mut due = Money::ZERO;
    if tx.context().pays_by_bank_file()
        && let Some(account) = balance_destination(tx).await?
    {
        let funds = Funds::read(tx, currency).await?;
        let is_stopped = funds.lacks_account || funds.book.has_request() || funds.book.batches.is_paused(&account);
        if !is_stopped && funds.next_batch_ms <= tx.now_ms() {
            due = funds.allowed;
        }
    }
    let mut book = SellerBook::read(tx, currency).await?;
    let bank = &mut book.batches.bank;
    if bank.listed == due {
        return Ok(due);
    }
    if bank.listed.is_zero() {
        bank.listed_ms = tx.now_ms();
    }
    bank.listed = due;
    let waiting = WaitingTransfer {
        seller: tx.partition().clone(),
        currency,
        amount: due.get(),
        since_ms: bank.listed_ms,
    };
    waiting.index(tx)?;
    tx.put(currency.as_str(), &book).await?;
    Ok(due)
}
