//! Brings back the files that a restore has lost, and ends the block on exports.
//!
//! No API lists what a bank has paid, so the exported files are the only outside record. Each names the one before it.
//! Staff therefore need to know only which was the last.

use super::{
    MAX_TRANSFERS, QUEUE, ledgers,
    reads::{self, BankFile},
    records::{ExportState, FileRows, FileSummary, restore_epoch},
    recovery_code, require_live,
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    payout_accounts::{FILES_PARTITION, TransferCursor, TransferFacts, TransferState, TransferStatus, file_id},
    registry::Registry,
};
use commerce_types::error::{Error, Result};
use serde::{Deserialize, Serialize};

const WATCH_INTERVAL_MS: u64 = 3_600_000;
const MAX_CLOCK_SKEW_MS: u64 = 3_600_000;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<ReadRestore>().operation::<RecoverRows>();
    registry.operation::<Confirmation>().job::<WatchTransfers>();
}

/// A restore that blocks exports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PendingRestore {
    /// The Unix time at which it was made.
    pub restored_ms: u64,
    /// The newest file that the site knows.
    pub last_file: Option<String>,
    /// The files that are known to have been exported, and are lost in whole or in part.
    pub missing_files: Vec<String>,
}

/// Reads the restore that blocks exports, if one does.
#[erased::boxed]
pub async fn restore_status(cx: &Context) -> Result<Option<PendingRestore>> {
    cx.call(&ReadRestore {}).await
}

#[derive(Serialize, Deserialize)]
struct ReadRestore {}

#[erased::boxed]
impl Operation for ReadRestore {
    const NAME: &'static str = "bank.read_restore";
    const IS_READ_ONLY: bool = true;
    type Output = Option<PendingRestore>;

    fn partition(&self) -> &Id {
        &FILES_PARTITION
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<PendingRestore>> {
        let state = ExportState::read(tx).await?;
        let restored_ms = restore_epoch(tx).await?;
        if state.confirmed_epoch >= restored_ms {
            return Ok(None);
        }
        Ok(Some(PendingRestore {
            restored_ms,
            last_file: (state.last_file_ms > 0).then(|| file_id(state.last_file_ms)),
            missing_files: state.missing_files.into_iter().collect(),
        }))
    }
}

/// Adds the lost transfers among the recovery codes of one file, and debits their sellers. Idempotent.
#[erased::boxed]
pub async fn recover(cx: &Context, codes: &[String]) -> Result<BankFile> {
    if codes.len() > MAX_TRANSFERS {
        return Err(Error::invalid(
            "recovery_code",
            format!("a file has at most {MAX_TRANSFERS} transfers"),
        ));
    }
    let mut rows = Vec::new();
    for (at, code) in codes.iter().enumerate() {
        let damaged = || Error::invalid("recovery_code", format!("is damaged in transfer {}", at + 1));
        rows.push(recovery_code::decode(code.trim()).ok_or_else(damaged)?);
    }
    let recovery = RecoverRows(rows);
    let id = file_id(recovery.first()?.file_ms);
    let sellers = cx.call(&recovery).await?;
    ledgers::update_now(cx, &sellers).await;
    reads::file(cx, &id).await
}

#[derive(Serialize, Deserialize)]
struct RecoverRows(Vec<TransferFacts>);

impl RecoverRows {
    fn first(&self) -> Result<&TransferFacts> {
        self.0
            .first()
            .ok_or_else(|| Error::invalid("recovery_code", "the file has no transfers"))
    }

    /// Returns the rows that the file lacked.
    fn add_to(&self, file: &mut FileRows) -> Result<Vec<TransferState>> {
        let mut added = Vec::new();
        for facts in &self.0 {
            let is_same_file = facts.file_ms == file.created_ms
                && facts.currency == file.currency
                && file.rows.first().is_none_or(|known| known.facts.rows == facts.rows);
            match file.rows.binary_search_by_key(&facts.row, |known| known.facts.row) {
                Ok(at) if file.rows[at].facts == *facts => {}
                Err(at) if is_same_file => {
                    let row = TransferState {
                        facts: facts.clone(),
                        status: TransferStatus::Exported,
                        reason: String::new(),
                    };
                    file.rows.insert(at, row.clone());
                    added.push(row);
                }
                _ => {
                    return Err(Error::invalid(
                        "recovery_code",
                        "the transfers belong to different files",
                    ));
                }
            }
        }
        Ok(added)
    }
}

#[erased::boxed]
impl Operation for RecoverRows {
    const NAME: &'static str = "bank.recover_rows";
    /// The sellers of the added transfers.
    type Output = Vec<Id>;

    fn partition(&self) -> &Id {
        &FILES_PARTITION
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Vec<Id>> {
        let first = self.first()?;
        let id = file_id(first.file_ms);
        let mut file = tx.get::<FileRows>(&id).await?.unwrap_or(FileRows {
            created_ms: first.file_ms,
            created_by: None,
            currency: first.currency,
            rows: Vec::new(),
        });
        let added = self.add_to(&mut file)?;
        if added.is_empty() {
            return Ok(Vec::new());
        }
        let epoch = restore_epoch(tx).await?;
        // Every later file would take its time from this one.
        if first.file_ms > tx.now_ms().max(epoch) + MAX_CLOCK_SKEW_MS {
            return Err(Error::invalid("recovery_code", "is dated in the future"));
        }
        if epoch == 0 {
            return Err(Error::WrongState(
                "no restore has lost a file, so this one is from another site".into(),
            ));
        }
        file.save(tx).await?;
        let mut state = ExportState::read(tx).await?;
        state.last_file_ms = state.last_file_ms.max(first.file_ms);
        if file.rows.len() == first.rows as usize {
            state.missing_files.remove(&id);
        } else {
            state.missing_files.insert(id);
        }
        let previous = file_id(first.previous_file_ms);
        if first.previous_file_ms > 0 && tx.get::<FileSummary>(&previous).await?.is_none() {
            state.missing_files.insert(previous);
        }
        state.save(tx).await?;
        ledgers::publish(tx, &added).await
    }
}

/// The staff's statement that the site knows every transfer that went to the bank.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Confirmation {
    /// [`PendingRestore::restored_ms`], so that it cannot confirm a later restore.
    pub restored_ms: u64,
    /// The last file that was exported, by the staff's own records. `None` if there never was one.
    pub last_file: Option<String>,
    /// The missing files whose lost transfers never went to the bank.
    pub unsent_files: Vec<String>,
}

/// Allows exports again. A drill cannot confirm, because its source may still export.
#[erased::boxed]
pub async fn confirm_restore(cx: &Context, confirmation: Confirmation) -> Result<()> {
    require_live(cx)?;
    cx.call(&confirmation).await
}

#[erased::boxed]
impl Operation for Confirmation {
    const NAME: &'static str = "bank.confirm_restore";
    type Output = ();

    fn partition(&self) -> &Id {
        &FILES_PARTITION
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let mut state = ExportState::read(tx).await?;
        let epoch = restore_epoch(tx).await?;
        if self.restored_ms != epoch {
            return Err(Error::Stale("restored_ms: this is not the latest restore".into()));
        }
        if state.confirmed_epoch >= epoch {
            return Ok(());
        }
        if let Some(id) = &self.last_file {
            if tx.get::<FileSummary>(id).await?.is_none() {
                return Err(Error::WrongState(format!(
                    "the site does not know the file {id:.20}; upload it first"
                )));
            }
        } else if state.last_file_ms > 0 {
            return Err(Error::invalid(
                "last_file",
                "is required, because files have been exported",
            ));
        }
        state.missing_files.retain(|id| !self.unsent_files.contains(id));
        if let Some(id) = state.missing_files.first() {
            return Err(Error::WrongState(format!(
                "the file {id} is missing or incomplete; upload it, or state that it was never sent"
            )));
        }
        state.confirmed_epoch = epoch;
        state.save(tx).await
    }
}

/// Watches the transfers of the transaction's seller until they have results.
pub(super) fn watch_transfers(tx: &mut Transaction<'_>) -> Result<()> {
    let due_ms = tx.now_ms() + WATCH_INTERVAL_MS;
    tx.schedule_at(&WatchTransfers {}, due_ms)
}

/// If only the files were restored, a ledger can have a transfer whose file nobody has kept. This job brings it back, so
/// that staff can give it a result.
#[derive(Serialize, Deserialize)]
struct WatchTransfers {}

impl Job for WatchTransfers {
    const TYPE: &'static str = "bank.watch_transfers";

    fn queue(&self) -> String {
        QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for WatchTransfers {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        ledgers::update(cx, attempt.partition).await?;
        let cursor = cx.records.get::<TransferCursor>(attempt.partition, "").await?;
        let open = cursor.map(|stored| stored.value.open).unwrap_or_default();
        if open.is_empty() {
            return Ok(JobOutcome::Done);
        }
        for facts in open {
            let file = cx
                .records
                .get::<FileSummary>(&FILES_PARTITION, &file_id(facts.file_ms))
                .await?;
            if file.is_none_or(|stored| stored.value.transfers < facts.rows) {
                cx.call(&RecoverRows(vec![facts])).await?;
            }
        }
        Ok(JobOutcome::RunAt(cx.now_ms() + WATCH_INTERVAL_MS))
    }
}
