//! Reads files, and the balances that wait for one.

use super::{
    CONCURRENCY,
    records::{FileAccounts, FileRows, FileStatus, FileSummary, restore_epoch},
    recovery_code, require_live,
};
use auction::{Currency, Id, Money};
use commerce_core::{
    context::{Context, Operation, Transaction},
    payout_accounts::{BankDetails, FILES_PARTITION, TransferStatus, WaitingTransfer},
    records::Page,
    registry::Registry,
};
use commerce_types::error::{Error, Result};
use futures_util::future::try_join_all;
use marketplace::outbox::shard_partition;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<ReadFile>();
}

/// One row of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BankTransfer {
    /// Unique across files and restores.
    pub reference: String,
    /// The seller.
    pub seller: Id,
    /// In minor units.
    pub amount: Money,
    /// `None` in a recovered file, and after 90 days.
    pub account: Option<BankDetails>,
    /// Its progress.
    pub status: TransferStatus,
    /// Why its money is back in the balance, or empty.
    pub reason: String,
    /// Brings the transfer back after a restore. An exported file must include it.
    pub recovery_code: String,
}

/// A file with its transfers.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct BankFile {
    /// Its totals.
    pub summary: FileSummary,
    /// In the order of their references.
    pub transfers: Vec<BankTransfer>,
}

/// Reads a file.
#[erased::boxed]
pub async fn file(cx: &Context, id: &str) -> Result<BankFile> {
    cx.call(&ReadFile {
        id: id.into(),
        is_for_bank: false,
    })
    .await
}

/// Reads a file that may be sent to the bank. Each of its transfers has an account.
#[erased::boxed]
pub async fn download(cx: &Context, id: &str) -> Result<BankFile> {
    require_live(cx)?;
    cx.call(&ReadFile {
        id: id.into(),
        is_for_bank: true,
    })
    .await
}

/// Lists the files before the one with this id, newest first.
#[erased::boxed]
pub async fn list_files(cx: &Context, before: Option<&str>, limit: usize) -> Result<Vec<FileSummary>> {
    let page = Page {
        after: before,
        ..Page::last(limit)
    };
    let stored = cx.records.list::<FileSummary>(&FILES_PARTITION, page).await?;
    Ok(stored.into_iter().map(|stored| stored.value).collect())
}

#[derive(Serialize, Deserialize)]
struct ReadFile {
    id: String,
    is_for_bank: bool,
}

fn check_sendable(status: FileStatus, accounts: Option<&FileAccounts>, epoch: u64) -> Result<()> {
    let why = match accounts {
        _ if status == FileStatus::Canceled => "the file was canceled, and must not be sent",
        Some(stored) if stored.epoch >= epoch => return Ok(()),
        // The restore may have lost its results or its cancellation.
        Some(_) => "the file is from before a restore; record its results, or cancel it if it was never sent",
        None => "the file has no account numbers, because it was recovered after a restore or is over 90 days old",
    };
    Err(Error::WrongState(why.into()))
}

#[erased::boxed]
impl Operation for ReadFile {
    const NAME: &'static str = "bank.read_file";
    const IS_READ_ONLY: bool = true;
    type Output = BankFile;

    fn partition(&self) -> &Id {
        &FILES_PARTITION
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<BankFile> {
        let stored = FileRows::read(tx, &self.id).await?;
        let summary = stored.summary();
        let accounts = tx.get::<FileAccounts>(&self.id).await?;
        if self.is_for_bank {
            let epoch = restore_epoch(tx).await?;
            check_sendable(summary.status, accounts.as_ref(), epoch)?;
        }
        let mut accounts = accounts.into_iter().flat_map(|stored| stored.accounts);
        let transfers = stored.rows.into_iter().map(|row| BankTransfer {
            reference: row.facts.reference(),
            recovery_code: recovery_code::encode(&row.facts),
            seller: row.facts.seller,
            amount: row.facts.amount,
            account: accounts.next(),
            status: row.status,
            reason: row.reason,
        });
        Ok(BankFile {
            summary,
            transfers: transfers.collect(),
        })
    }
}

/// The balances in one currency that wait for an export.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WaitingTotal {
    /// The currency.
    pub currency: Currency,
    /// The number of sellers.
    pub transfers: u64,
    /// Their sum, in minor units.
    pub amount: Money,
    /// The Unix time since which the oldest has waited.
    pub since_ms: u64,
}

/// Sums what waits for an export.
#[erased::boxed]
pub async fn waiting(cx: &Context) -> Result<Vec<WaitingTotal>> {
    let mut totals = BTreeMap::new();
    for one in waiting_transfers(cx).await? {
        let total = totals.entry(one.currency).or_insert(WaitingTotal {
            currency: one.currency,
            transfers: 0,
            amount: 0,
            since_ms: one.since_ms,
        });
        total.transfers += 1;
        total.amount = total.amount.saturating_add(one.amount);
    }
    Ok(totals.into_values().collect())
}

/// Every shard's waiting balances, oldest first. A balance that has been exported costs nothing.
pub(super) async fn waiting_transfers(cx: &Context) -> Result<Vec<WaitingTransfer>> {
    let indexes: Vec<Id> = (1..=cx.ports.cluster.shard_count())
        .filter_map(shard_partition)
        .collect();
    let mut all = Vec::new();
    for chunk in indexes.chunks(CONCURRENCY) {
        let reads = try_join_all(
            chunk
                .iter()
                .map(|index| cx.records.list::<WaitingTransfer>(index, Page::first(usize::MAX))),
        );
        let lists = reads.await?;
        all.extend(lists.into_iter().flatten().map(|stored| stored.value));
    }
    all.sort_by_key(|one| one.since_ms);
    Ok(all)
}
