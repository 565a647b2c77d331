//! After a restore, a seller's exposure is too low until the ledger has adopted the batches that were lost.

use super::payout_reports;
use crate::{
    balances::{
        bank,
        risk::{self, ExposureBook, ExposureKey},
    },
    jobs::payments::HOUR_MS,
};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    registry::Registry,
};
use commerce_types::error::Result;
use order_model::{Order, Party};
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<MarkAdopted>().operation::<CheckSellerLimit>();
}

/// Reads a seller's payouts from the provider and the bank files, once for the restore with this epoch. An epoch of 0
/// means no restore.
#[erased::boxed]
pub async fn adopt(cx: &Context, seller: &Id, currency: Currency, epoch: u64) -> Result<()> {
    if epoch == 0 || cx.balance_policy().is_none() {
        return Ok(());
    }
    let key = ExposureKey::new(seller, Party::Seller, currency);
    let book = cx.records.get::<ExposureBook>(seller, &key.book_name()).await?;
    if book.is_some_and(|stored| stored.value.adopted_epoch >= epoch) {
        return Ok(());
    }
    if cx.ports.payments.payouts().is_some() {
        payout_reports::read(cx, seller, currency, HOUR_MS).await?;
    }
    let mark = MarkAdopted { key, epoch };
    while !cx.call(&mark).await? {}
    Ok(())
}

/// Whether an order's pending charge, which may have started before the adoption, is within its seller's limit.
pub(super) async fn charge_fits(cx: &Context, order: &Order, epoch: u64) -> Result<bool> {
    if epoch == 0 || !order.has_limits() || cx.balance_policy().is_none() {
        return Ok(true);
    }
    adopt(cx, &order.seller, order.currency, epoch).await?;
    cx.call(&CheckSellerLimit(order.seller.clone(), order.currency)).await
}

#[derive(Serialize, Deserialize)]
struct MarkAdopted {
    key: ExposureKey,
    epoch: u64,
}

#[erased::boxed]
impl Operation for MarkAdopted {
    const NAME: &'static str = "exposure.mark_adopted";
    /// `false` if more bank transfers must be adopted first.
    type Output = bool;

    fn partition(&self) -> &Id {
        &self.key.user
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        if !bank::catch_up(tx).await? {
            return Ok(false);
        }
        let mut book = self.key.book(tx).await?;
        book.adopted_epoch = book.adopted_epoch.max(self.epoch);
        tx.put(&self.key.book_name(), &book).await.map(|()| true)
    }
}

#[derive(Serialize, Deserialize)]
struct CheckSellerLimit(Id, Currency);

#[erased::boxed]
impl Operation for CheckSellerLimit {
    const NAME: &'static str = "exposure.check_seller_limit";
    const IS_READ_ONLY: bool = true;
    type Output = bool;

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<bool> {
        let exposure = risk::exposure(tx, self.1).await?;
        Ok(exposure.amount <= exposure.charge_limit)
    }
}
