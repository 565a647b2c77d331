//! The staff's credits that wait for an approval, and so are not in the ledger. `staff::credits` writes them.

use auction::{Currency, Id};
use commerce_core::{
    context::Transaction,
    records::{Erasure, Export, RecordKind, Retention},
};
use commerce_types::error::Result;
use order_model::{FINANCIAL_RECORD, Money};
use serde::{Deserialize, Serialize};

/// A credit by an operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StaffCredit {
    /// The operator.
    pub by: Id,
    /// Why.
    pub reason: String,
    /// The currency.
    pub currency: Currency,
    /// The amount.
    pub amount: Money,
    /// It records a payment of the seller's debt. Otherwise it is an adjustment.
    pub is_debt_payment: bool,
}

/// A credit that waits.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PendingCredit {
    /// Unique in the seller's partition.
    pub id: u64,
    /// The Unix time from which its author may approve it.
    pub due_ms: u64,
    /// The credit.
    pub credit: StaffCredit,
}

#[derive(Serialize, Deserialize)]
pub(crate) struct ImmediateCredit {
    pub(crate) at_ms: u64,
    pub(crate) currency: Currency,
    pub(crate) amount: Money,
}

/// In a seller's partition, with an empty name.
#[derive(Default, Serialize, Deserialize)]
pub struct StaffCredits {
    /// Oldest first.
    pub pending: Vec<PendingCredit>,
    /// Those of the last period that did not wait.
    pub(crate) immediate: Vec<ImmediateCredit>,
    /// How many have not waited, in all periods.
    pub(crate) immediate_count: u64,
}

impl RecordKind for StaffCredits {
    const KIND: &'static str = "staff_credits";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("the ledger has each credit once it is posted");
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

impl StaffCredits {
    pub(crate) async fn read(tx: &mut Transaction<'_>) -> Result<StaffCredits> {
        Ok(tx.get("").await?.unwrap_or_default())
    }
}
