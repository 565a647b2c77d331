//! A buyer's saved address and card, with which a win is checked out and charged at the close.

use crate::{
    address::Address,
    context::Context,
    error::Result,
    ports::cards::{ChargeSource, SavedCard},
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use auction::Id;
use serde::{Deserialize, Serialize};

pub(crate) fn register(registry: &mut Registry) {
    registry.kind::<Wallet>();
}

/// In an account's partition, with an empty name.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Wallet {
    /// Where wins are shipped.
    pub address: Option<Address>,
    /// The card processor's id of the buyer.
    pub customer: Option<String>,
    /// The card that wins are charged to.
    pub card: Option<SavedCard>,
}

impl RecordKind for Wallet {
    const KIND: &'static str = "wallet";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Verbatim;
    const ERASURE: Erasure = Erasure::Delete;
    const RETENTION: Retention = Retention::UntilDeleted;
}

impl Wallet {
    /// Reads a user's wallet.
    pub async fn of(cx: &Context, user: &Id) -> Result<Wallet> {
        let stored = cx.records.get::<Wallet>(user, "").await?;
        Ok(stored.map(|stored| stored.value).unwrap_or_default())
    }

    /// The saved card, as the source of a charge.
    #[must_use]
    pub fn charge_source(&self) -> Option<ChargeSource> {
        Some(ChargeSource::SavedCard {
            customer: self.customer.clone()?,
            card: self.card.as_ref()?.id.clone(),
        })
    }
}
