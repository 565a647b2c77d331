//! A seller's account at the card processor, which receives their payouts.
//!
//! `processor::onboarding` writes it.

use crate::{
    context::{Context, Transaction},
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use auction::Id;
use commerce_types::error::Result;
use serde::{Deserialize, Serialize};

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    registry.kind::<PayoutAccount>();
}

/// In the seller's partition, with an empty name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayoutAccount {
    /// The processor's id of the account. An operator's reset deletes the record, and the next one has another id.
    pub id: String,
    /// Whether it can receive payouts. The processor can withdraw that.
    pub is_ready: bool,
}

impl RecordKind for PayoutAccount {
    const KIND: &'static str = "payout_account";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Section("payout_account");
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

impl PayoutAccount {
    /// Reads a seller's account.
    #[erased::boxed]
    pub async fn of(cx: &Context, seller: &Id) -> Result<Option<PayoutAccount>> {
        let stored = cx.records.get::<PayoutAccount>(seller, "").await?;
        Ok(stored.map(|stored| stored.value))
    }

    /// The id of the account of the transaction's partition, if it can receive payouts.
    pub async fn ready_id(tx: &mut Transaction<'_>) -> Result<Option<String>> {
        let account = tx.get::<PayoutAccount>("").await?;
        Ok(account.filter(|account| account.is_ready).map(|account| account.id))
    }
}
