//! A seller's unfinished orders, as bans and erasure need them.

pub(crate) mod volume;

use super::{
    operations::{ApplyAsSystem, LoadOrder},
    provider,
    records::OpenOrder,
    store::for_each_open_order,
};
use auction::Id;
use commerce_core::context::{Context, Transaction};
use commerce_types::error::Result;
use order_model::{Action, CancelReason, Order};

/// The number of unfinished orders in the transaction's partition.
pub async fn open_orders(tx: &mut Transaction<'_>) -> Result<u64> {
    tx.count::<OpenOrder>().await
}

/// The number of a seller's unfinished orders.
#[erased::boxed]
pub async fn open_order_count(cx: &Context, seller: &Id) -> Result<u64> {
    cx.records.count::<OpenOrder>(seller).await
}

/// Cancels all unpaid lots of a seller who can no longer sell. Idempotent.
#[erased::boxed]
pub async fn cancel_unpaid(cx: &Context, seller: &Id) -> Result<()> {
    for_each_open_order(cx, seller, |order| async move {
        let load = LoadOrder {
            seller: seller.clone(),
            order,
        };
        provider::close_pages(cx, &mut cx.call(&load).await?, None).await?;
        let (seller, reason) = (load.seller, CancelReason::SellerUnavailable);
        let action = Action::CancelUnpaid { reason };
        cx.call(&ApplyAsSystem { seller, order, action }).await.map(drop)
    })
    .await
}

/// Cancels the unpaid lots of an order whose buyer is erased. That counts as the buyer's own cancellation, so an erasure
/// does not avoid a strike.
#[erased::boxed]
pub async fn cancel_for_erased_buyer(cx: &Context, mut order: Order) -> Result<()> {
    if !order.lines.iter().any(|line| line.state().is_unpaid()) {
        return Ok(());
    }
    provider::close_pages(cx, &mut order, None).await?;
    let cancel = ApplyAsSystem {
        seller: order.seller.clone(),
        order: order.id,
        action: Action::CancelUnpaid {
            reason: CancelReason::Buyer,
        },
    };
    cx.call(&cancel).await.map(drop)
}
