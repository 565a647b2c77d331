//! The export, erasure and expiry of the checkouts that cluster version 5 stored.
//!
//! They outlast the migration: a sale may have failed to import, and the checkout of an offer that a
//! second-chance offer replaced never is.

use super::formats::{AddressPointer, Fulfillment};
use crate::old_data::OldCheckout;
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    records::{Page, Stored},
    registry::Registry,
};
use commerce_types::error::Result;
use futures_util::future::try_join_all;
use serde::{Deserialize, Serialize};

const PAGE_SIZE: usize = 500;
const ERASURE_BATCH: usize = 16;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<RedactCheckout>();
}

/// A buyer's checkouts that no order has taken over.
#[erased::boxed]
pub(super) async fn checkouts_of(cx: &Context, buyer: &Id) -> Result<Vec<OldCheckout>> {
    let (mut found, mut after) = (Vec::new(), None::<String>);
    loop {
        let page = Page {
            after: after.as_deref(),
            ..Page::first(PAGE_SIZE)
        };
        let pointers = cx.records.list::<AddressPointer>(buyer, page).await?;
        for pointer in &pointers {
            if let Some(seller) = Id::parse(&pointer.value.seller) {
                let stored = cx.records.get::<Fulfillment>(&seller, &pointer.name).await?;
                found.extend(stored.filter(|stored| !stored.value.is_migrated).map(to_checkout));
            }
        }
        if pointers.len() < PAGE_SIZE {
            return Ok(found);
        }
        after = pointers.last().map(|pointer| pointer.name.clone());
    }
}

fn to_checkout(stored: Stored<Fulfillment>) -> OldCheckout {
    OldCheckout {
        offer_name: stored.name,
        address: stored.value.address,
        payment_note: stored.value.payment_note,
        carrier: stored.value.carrier,
        tracking_number: stored.value.tracking_number,
    }
}

/// Erases the personal data of all of a buyer's checkouts. An interrupted call continues where it stopped.
pub(super) async fn erase_checkouts(cx: &Context, buyer: &Id) -> Result<()> {
    loop {
        let pointers = cx
            .records
            .list::<AddressPointer>(buyer, Page::first(ERASURE_BATCH))
            .await?;
        if pointers.is_empty() {
            return Ok(());
        }
        let erasures: Vec<_> = pointers.iter().map(|pointer| erase(cx, pointer, u64::MAX)).collect();
        try_join_all(erasures).await?;
    }
}

/// Erases the expired checkouts whose buyers are in the shards that this node leads.
#[erased::boxed]
pub async fn erase_expired_checkouts(cx: &Context) {
    let cutoff_ms = cx.now_ms().saturating_sub(cx.options.address_retention_ms);
    let mut expired = cx.records.led::<AddressPointer>().await;
    expired.retain(|pointer| pointer.value.checkout_ms < cutoff_ms);
    for pointer in &expired {
        if let Err(error) = erase(cx, pointer, cutoff_ms).await {
            tracing::warn!(order = pointer.name, %error, "failed to erase an expired address; will retry");
        }
    }
}

/// The pointer goes last, so that an interrupted erasure finds the address again.
async fn erase(cx: &Context, pointer: &Stored<AddressPointer>, before_ms: u64) -> Result<()> {
    if let Some(seller) = Id::parse(&pointer.value.seller) {
        let name = pointer.name.clone();
        if !cx
            .call(&RedactCheckout {
                seller,
                name,
                before_ms,
            })
            .await?
        {
            return Ok(());
        }
    }
    cx.records.delete_unchanged(pointer).await.map(drop)
}

/// Returns `false`, and erases nothing, if the checkout was renewed at `before_ms` or later.
#[derive(Serialize, Deserialize)]
struct RedactCheckout {
    seller: Id,
    name: String,
    before_ms: u64,
}

#[erased::boxed]
impl Operation for RedactCheckout {
    const NAME: &'static str = "checkout.redact";
    type Output = bool;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        match tx.get::<Fulfillment>(&self.name).await? {
            Some(stored) if stored.checkout_ms.is_some_and(|at_ms| at_ms >= self.before_ms) => Ok(false),
            Some(stored) => tx.put(&self.name, &stored.redacted()).await.map(|()| true),
            None => Ok(true),
        }
    }
}
