//! Records what the bank has done with a file. A transfer only moves forward, so results can be repeated.
//!
//! ```text
//!   exported -> paid -> returned
//!       '-> failed or canceled
//! ```

use super::{
    ledgers,
    reads::{self, BankFile},
    records::{FileRows, FileStatus},
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    payout_accounts::{FILES_PARTITION, TransferState, TransferStatus},
    registry::Registry,
};
use commerce_types::error::{Error, Result};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

const MAX_REASON_CHARS: usize = 200;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<ChangeFile>();
}

/// What the bank has done with a transfer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub enum Outcome {
    /// It was made.
    Paid,
    /// It was not made, or has come back. The seller can read the reason.
    Failed(String),
}

/// The outcome of one transfer.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TransferResult {
    /// The transfer's reference.
    pub reference: String,
    /// Its outcome.
    pub outcome: Outcome,
}

/// A file after results were recorded.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Recorded {
    /// The file.
    pub file: BankFile,
    /// The number of transfers whose status has changed.
    pub changed: u32,
}

/// Records all of these results, or none.
#[erased::boxed]
pub async fn record_results(cx: &Context, id: &str, results: Vec<TransferResult>) -> Result<Recorded> {
    let mut outcomes = BTreeMap::new();
    for TransferResult { reference, outcome } in results {
        let is_paid = outcome == Outcome::Paid;
        let earlier = outcomes.insert(reference.clone(), outcome);
        if earlier.is_some_and(|earlier| (earlier == Outcome::Paid) != is_paid) {
            return Err(Error::invalid(
                "results",
                format!("{reference:.20} is listed as both paid and failed"),
            ));
        }
    }
    change_file(cx, id, FileChange::Results(outcomes)).await
}

/// Records one outcome for every transfer that has none.
#[erased::boxed]
pub async fn record_rest(cx: &Context, id: &str, outcome: Outcome) -> Result<Recorded> {
    change_file(cx, id, FileChange::Rest(outcome)).await
}

/// Returns the money of a file that was never sent to the balances.
#[erased::boxed]
pub async fn cancel(cx: &Context, id: &str) -> Result<BankFile> {
    Ok(change_file(cx, id, FileChange::Cancel).await?.file)
}

async fn change_file(cx: &Context, id: &str, change: FileChange) -> Result<Recorded> {
    let sellers = cx.call(&ChangeFile { id: id.into(), change }).await?;
    ledgers::update_now(cx, &sellers).await;
    Ok(Recorded {
        file: reads::file(cx, id).await?,
        changed: sellers.len() as u32,
    })
}

#[derive(Serialize, Deserialize)]
enum FileChange {
    Results(BTreeMap<String, Outcome>),
    Rest(Outcome),
    Cancel,
}

impl FileChange {
    fn check(&self, file: &FileRows) -> Result<()> {
        let summary = file.summary();
        match self {
            Self::Cancel if summary.paid + summary.failed > 0 => Err(Error::WrongState(
                "the file has results, so it was sent; record the remaining ones".into(),
            )),
            Self::Cancel => Ok(()),
            _ if summary.status == FileStatus::Canceled => Err(Error::WrongState(
                "the file was canceled; if the bank has paid it, charge the amounts to its sellers' balances".into(),
            )),
            Self::Rest(_) => Ok(()),
            Self::Results(outcomes) => {
                let known: BTreeSet<String> = file.rows.iter().map(|row| row.facts.reference()).collect();
                match outcomes.keys().find(|reference| !known.contains(*reference)) {
                    Some(unknown) => Err(Error::invalid("results", format!("{unknown:.20} is not in this file"))),
                    None => Ok(()),
                }
            }
        }
    }

    fn apply(&self, row: &mut TransferState) -> Result<()> {
        match self {
            Self::Results(outcomes) => match outcomes.get(&row.facts.reference()) {
                Some(outcome) => record(row, outcome),
                None => Ok(()),
            },
            _ if row.status != TransferStatus::Exported => Ok(()),
            Self::Rest(outcome) => record(row, outcome),
            Self::Cancel => {
                row.status = TransferStatus::Canceled;
                row.reason = "staff canceled the bank file before it was sent".into();
                Ok(())
            }
        }
    }
}

fn record(row: &mut TransferState, outcome: &Outcome) -> Result<()> {
    use TransferStatus::{Canceled, Exported, Failed, Paid, Returned};
    match (row.status, outcome) {
        (Exported, Outcome::Paid) => row.status = Paid,
        (Exported | Paid, Outcome::Failed(reason)) => {
            row.status = if row.status == Paid { Returned } else { Failed };
            row.reason = reason
                .chars()
                .filter(|c| !c.is_control())
                .take(MAX_REASON_CHARS)
                .collect();
        }
        (Failed | Canceled, Outcome::Paid) => {
            return Err(Error::WrongState(format!(
                "{} is recorded as {}, and its money is back in the balance; if the bank has paid it, record a manual \
                 payout for the seller",
                row.facts.reference(),
                row.status.as_str()
            )));
        }
        (Paid | Returned, Outcome::Paid) | (Failed | Returned | Canceled, Outcome::Failed(_)) => {}
    }
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct ChangeFile {
    id: String,
    change: FileChange,
}

#[erased::boxed]
impl Operation for ChangeFile {
    const NAME: &'static str = "bank.change_file";
    /// The sellers whose transfers have changed.
    type Output = Vec<Id>;

    fn partition(&self) -> &Id {
        &FILES_PARTITION
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Vec<Id>> {
        let mut file = FileRows::read(tx, &self.id).await?;
        self.change.check(&file)?;
        let mut changed = Vec::new();
        for row in &mut file.rows {
            let before = row.status;
            self.change.apply(row)?;
            if row.status != before {
                changed.push(row.clone());
            }
        }
        file.save(tx).await?;
        ledgers::publish(tx, &changed).await
    }
}
