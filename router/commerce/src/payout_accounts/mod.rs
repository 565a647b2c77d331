//! A seller's account at the card processor, which receives their payouts.

use crate::{
    context::Transaction,
    error::Result,
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use serde::{Deserialize, Serialize};

pub(crate) fn register(registry: &mut Registry) {
    registry.kind::<PayoutAccount>();
}

/// In the seller's partition, with an empty name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayoutAccount {
    /// The processor's id of the account.
    pub id: String,
    /// Whether it can receive payouts.
    pub is_ready: bool,
}

impl RecordKind for PayoutAccount {
    const KIND: &'static str = "payout_account";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Verbatim;
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

impl PayoutAccount {
    /// The id of the account of the transaction's partition, if it can receive payouts.
    pub(crate) async fn ready_id(tx: &mut Transaction<'_>) -> Result<Option<String>> {
        let account = tx.get::<PayoutAccount>("").await?;
        Ok(account.filter(|account| account.is_ready).map(|account| account.id))
    }
}
