//! The stored files. They share one partition, so an export and an import of results are each one commit.

pub(super) use crate::balances::bank::ExportState;
use auction::{Currency, Id, Money};
use commerce_core::{
    context::Transaction,
    payout_accounts::{BankDetails, TransferState, TransferStatus, file_id},
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::error::{Error, Result};
use serde::{Deserialize, Serialize};

pub(super) const STAFF_RECORD: Export = Export::Omitted("belongs to the site");
pub(super) const WITHOUT_DETAILS: Erasure = Erasure::Keep("a financial record without the accounts' details");

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<ExportState>().kind::<FileSummary>();
    registry.kind::<FileRows>().kind::<FileAccounts>();
}

/// The time of the latest restore or rollback of the transaction's shard, or 0.
pub(super) async fn restore_epoch(tx: &mut Transaction<'_>) -> Result<u64> {
    let restored_ms = tx.last_restore().await?.map_or(0, |restore| restore.epoch);
    Ok(restored_ms.max(tx.context().ports.cluster.rollback_horizon_ms()))
}

/// The progress of a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FileStatus {
    /// A transfer has no result.
    Open,
    /// Every transfer has one.
    Settled,
    /// It was never sent.
    Canceled,
}

impl FileStatus {
    /// The status's name in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Open => "open",
            Self::Settled => "settled",
            Self::Canceled => "canceled",
        }
    }
}

/// A file without its transfers. Named by its id.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct FileSummary {
    /// Its id, with which its references start.
    pub id: String,
    /// The currency of all its transfers.
    pub currency: Currency,
    /// Unix time.
    pub created_ms: u64,
    /// The operator who exported it. `None` if it was recovered after a restore.
    pub created_by: Option<Id>,
    /// Its progress.
    pub status: FileStatus,
    /// The number of transfers.
    pub transfers: u32,
    /// Their sum, in minor units.
    pub amount: Money,
    /// The transfers without a result.
    pub open: u32,
    /// The transfers that are paid.
    pub paid: u32,
    /// The transfers that have failed or were returned.
    pub failed: u32,
}

impl RecordKind for FileSummary {
    const KIND: &'static str = "bank_file";
    const FORMAT: u32 = 1;
    const EXPORT: Export = STAFF_RECORD;
    const ERASURE: Erasure = WITHOUT_DETAILS;
    const RETENTION: Retention = Retention::Permanent;
}

/// A file's transfers, in the order of their rows. Named by its id.
#[derive(Serialize, Deserialize)]
pub(super) struct FileRows {
    pub(super) created_ms: u64,
    pub(super) created_by: Option<Id>,
    pub(super) currency: Currency,
    pub(super) rows: Vec<TransferState>,
}

impl RecordKind for FileRows {
    const KIND: &'static str = "bank_file_rows";
    const FORMAT: u32 = 1;
    const EXPORT: Export = STAFF_RECORD;
    const ERASURE: Erasure = WITHOUT_DETAILS;
    const RETENTION: Retention = Retention::Permanent;
}

impl FileRows {
    pub(super) async fn read(tx: &mut Transaction<'_>, id: &str) -> Result<FileRows> {
        let stored = tx.get::<FileRows>(id).await?;
        stored.ok_or_else(|| Error::NotFound("there is no such bank file".into()))
    }

    pub(super) async fn save(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let summary = self.summary();
        tx.put(&summary.id, self).await?;
        tx.put(&summary.id, &summary).await
    }

    pub(super) fn summary(&self) -> FileSummary {
        let count = |status: TransferStatus| self.rows.iter().filter(|row| row.status == status).count() as u32;
        let open = count(TransferStatus::Exported);
        let status = if open > 0 {
            FileStatus::Open
        } else if count(TransferStatus::Canceled) > 0 {
            FileStatus::Canceled
        } else {
            FileStatus::Settled
        };
        FileSummary {
            id: file_id(self.created_ms),
            currency: self.currency,
            created_ms: self.created_ms,
            created_by: self.created_by.clone(),
            status,
            transfers: self.rows.len() as u32,
            amount: self.rows.iter().map(|row| row.facts.amount).sum(),
            open,
            paid: count(TransferStatus::Paid),
            failed: count(TransferStatus::Failed) + count(TransferStatus::Returned),
        }
    }
}

/// The account of each row, as it was exported. Named by the file's id.
#[derive(Serialize, Deserialize)]
pub(super) struct FileAccounts {
    pub(super) accounts: Vec<BankDetails>,
    /// [`restore_epoch`] at the export.
    pub(super) epoch: u64,
}

impl RecordKind for FileAccounts {
    const KIND: &'static str = "bank_file_accounts";
    const FORMAT: u32 = 1;
    const EXPORT: Export = STAFF_RECORD;
    const ERASURE: Erasure = Erasure::Keep("needed to trace a returned transfer, and deleted after 90 days");
    const RETENTION: Retention = Retention::Until("90 days after the export");
}
