//! Makes the payouts and refunds that cluster versions 4 and 5 had decided, but not confirmed with the provider.
//!
//! Such an order stays `uncleared` in its auction's shard, and the imported order counts the call as made. The shard's
//! leader retries until the provider confirms. Concurrent attempts are harmless, because provider calls are idempotent.

use super::formats::Fulfillment;
use auction::AuctionId;
use commerce_core::context::Context;
use commerce_types::payments::PaymentError;
use futures_util::future::join_all;
use marketplace::order::{Order, OrderStatus};
use std::{sync::Arc, time::Duration};

const CONCURRENT_CALLS: usize = 16;
const PROVIDER_TIMEOUT: Duration = Duration::from_secs(10);

/// The port to the orders that auctions' shards hold.
#[erased::boxed]
pub trait OldOrders: Send + Sync {
    /// The orders with a pending payout or refund, in the shards that this node leads.
    fn uncleared(&self) -> Vec<(AuctionId, Arc<Order>)>;

    /// Records that an offer's payout or refund has been made. Returns `false` if the order may stay uncleared.
    async fn clear(&self, auction: &AuctionId, offer: u32) -> bool;
}

/// Makes one attempt for each uncleared order. Returns how many the provider has not confirmed.
#[erased::boxed]
pub async fn settle_uncleared(cx: &Context, orders: &dyn OldOrders) -> usize {
    let mut waiting = 0;
    for batch in orders.uncleared().chunks(CONCURRENT_CALLS) {
        let attempts: Vec<_> = (batch.iter())
            .map(|(auction, order)| settle(cx, orders, auction, order))
            .collect();
        for ((auction, _), result) in batch.iter().zip(join_all(attempts).await) {
            if let Err(why) = result {
                tracing::warn!(%auction, %why, "payout or refund failed; will retry");
                waiting += 1;
            }
        }
    }
    waiting
}

async fn settle(cx: &Context, orders: &dyn OldOrders, auction: &AuctionId, order: &Order) -> Result<(), PaymentError> {
    let payments = &cx.ports.payments;
    let key = Fulfillment::name(auction, order.offer);
    let call = match order.status {
        // There may be a hold that the order never recorded.
        OrderStatus::Settled | OrderStatus::Lapsed if order.hold.is_empty() => payments.void(&key),
        OrderStatus::Settled => payments.capture(&order.hold),
        OrderStatus::Lapsed => payments.release(&order.hold),
        OrderStatus::AwaitingPayment | OrderStatus::Paid => return Ok(()),
    };
    let result = tokio::time::timeout(PROVIDER_TIMEOUT, call).await;
    result.map_err(|_| PaymentError::Unavailable)??;
    if !orders.clear(auction, order.offer).await {
        tracing::debug!(%auction, "cannot record a payout or refund; will call the provider again");
    }
    Ok(())
}
