//! A seller's unfinished orders, as bans and erasure need them.

use super::{
    effects::{ApplyAsSystem, LoadOrder},
    provider,
    records::OpenOrder,
};
use auction::Id;
use commerce_core::{
    context::{Context, Transaction},
    records::Page,
};
use commerce_types::error::Result;
use order_model::{Action, CancelReason};

const PAGE_SIZE: usize = 200;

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

/// Visits the id of each unfinished order, even after one has failed, and returns the first error.
pub(super) async fn for_each_open_order<F>(cx: &Context, seller: &Id, visit: impl Fn(u64) -> F) -> Result<()>
where
    F: Future<Output = Result<()>>,
{
    let mut result = Ok(());
    let mut after = None;
    loop {
        let page = Page {
            after: after.as_deref(),
            ..Page::first(PAGE_SIZE)
        };
        let open = cx.records.list::<OpenOrder>(seller, page).await?;
        for entry in &open {
            result = result.and(visit(entry.value.order).await);
        }
        if open.len() < PAGE_SIZE {
            return result;
        }
        after = open.last().map(|entry| entry.name.clone());
    }
}
