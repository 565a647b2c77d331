//! Retries the payouts and refunds of offers that have ended.
//!
//! The order records the decision first, and the edge that handled the request then calls the provider. That edge may
//! crash or time out, and no client would retry, because the order looks finished. So the order stays `uncleared` in
//! its shard until the provider confirms, and the shard's leader keeps retrying. Concurrent attempts are harmless,
//! because provider calls are idempotent.

use super::service::OrderService;
use futures_util::future::join_all;
use std::{
    sync::{Weak, atomic::Ordering},
    time::Duration,
};
use tokio::time;

const BATCH_SIZE: usize = 16;

/// Retries uncleared orders until the edge is dropped.
#[erased::boxed]
pub async fn run(orders: Weak<OrderService>) {
    while let Some(orders) = orders.upgrade() {
        let mut waiting = 0;
        for batch in orders.port.uncleared_orders().chunks(BATCH_SIZE) {
            let results = join_all(
                batch
                    .iter()
                    .map(|(auction, order)| orders.settle_payment(auction, order)),
            )
            .await;
            for ((auction, _), result) in batch.iter().zip(results) {
                if let Err(why) = result {
                    tracing::warn!(%auction, %why, "payout or refund failed; will retry");
                    waiting += 1;
                }
            }
        }
        orders.uncleared.store(waiting, Ordering::Relaxed);
        let interval = Duration::from_millis(orders.options.intervals.settlement_retry_ms);
        drop(orders);
        time::sleep(interval).await;
    }
}

/// The number of orders whose last payout or refund attempt failed.
pub fn waiting(orders: &OrderService) -> usize {
    orders.uncleared.load(Ordering::Relaxed)
}
