//! A seller's unfinished orders, as bans and erasure need them.

use super::{
    effects::ApplyAsSystem,
    model::{Action, CancelReason},
    records::OpenOrder,
};
use crate::{
    context::{Context, Transaction},
    error::Result,
    records::Page,
};
use auction::Id;

const PAGE_SIZE: usize = 200;

/// The number of unfinished orders in the transaction's partition.
pub async fn open_orders(tx: &mut Transaction<'_>) -> Result<u64> {
    tx.count::<OpenOrder>().await
}

/// The number of a seller's unfinished orders.
pub async fn open_order_count(cx: &Context, seller: &Id) -> Result<u64> {
    cx.records.count::<OpenOrder>(seller).await
}

/// Cancels all unpaid lots of a seller who can no longer sell. Idempotent.
pub async fn cancel_unpaid(cx: &Context, seller: &Id) -> Result<()> {
    let mut after = None;
    loop {
        let page = Page {
            after: after.as_deref(),
            ..Page::first(PAGE_SIZE)
        };
        let open = cx.records.list::<OpenOrder>(seller, page).await?;
        for entry in &open {
            let (seller, order, reason) = (seller.clone(), entry.value.order, CancelReason::SellerUnavailable);
            let action = Action::CancelUnpaid { reason };
            cx.call(&ApplyAsSystem { seller, order, action }).await?;
        }
        if open.len() < PAGE_SIZE {
            return Ok(());
        }
        after = open.last().map(|entry| entry.name.clone());
    }
}
