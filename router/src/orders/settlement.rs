//! Payouts and refunds for offers that have ended.
//!
//! The order records the decision first, and the edge that handled the request then calls the provider. That edge may
//! crash or time out, and no client would retry, because the order looks finished. So the order stays `uncleared` in
//! its shard until the provider confirms, and the shard's leader keeps retrying. Concurrent attempts are harmless,
//! because provider calls are idempotent.

use super::payments::PaymentError;
use crate::{edge::AppState, item_media::worker::system_actor, routing::RouteError};
use auction::AuctionId;
use futures_util::future::join_all;
use marketplace::order::{Order, OrderAction, OrderCommand, OrderResult, OrderStatus};
use std::{
    sync::{Weak, atomic::Ordering},
    time::Duration,
};
use tokio::time;

const BATCH_SIZE: usize = 16;
const PROVIDER_TIMEOUT: Duration = Duration::from_secs(10);

/// The idempotency key of the current offer's authorization.
pub(crate) fn key(auction: &AuctionId, order: &Order) -> String {
    format!("{auction}.{}", order.offer)
}

/// Applies the command, if any, at the shard's leader and returns the order.
pub(crate) async fn order_command(
    state: &AppState,
    auction: &AuctionId,
    command: Option<OrderCommand>,
) -> Result<OrderResult, RouteError> {
    let (shard, shards) = (state.routes.shard_of(auction), &state.ports.shards);
    let request = |node| shards.order_command(node, shard, auction, command.clone());
    state.routes.at_leader(shard, request).await
}

/// Pays out or refunds an ended offer, and marks the order as cleared.
pub(crate) async fn settle_payment(state: &AppState, auction: &AuctionId, order: &Order) -> Result<(), PaymentError> {
    let (payments, key) = (&state.ports.payments, key(auction, order));
    let call = match order.status {
        OrderStatus::Settled => payments.capture(&order.hold),
        // There may be a hold that the order never recorded.
        OrderStatus::Lapsed if order.hold.is_empty() => payments.void(&key),
        OrderStatus::Lapsed => payments.release(&order.hold),
        OrderStatus::AwaitingPayment | OrderStatus::Paid => return Ok(()),
    };
    time::timeout(PROVIDER_TIMEOUT, call)
        .await
        .map_err(|_| PaymentError::Unavailable)??;
    if let Some(actor) = system_actor().filter(|_| order.uncleared) {
        let command = OrderCommand {
            auction: auction.clone(),
            actor,
            now_ms: 0,
            action: OrderAction::Clear { offer: order.offer },
        };
        // If this fails, the retry loop calls the provider again.
        let _ = order_command(state, auction, Some(command)).await;
    }
    Ok(())
}

/// Retries uncleared orders until the edge is dropped.
pub(crate) async fn run(state: Weak<AppState>) {
    while let Some(state) = state.upgrade() {
        let mut waiting = 0;
        for batch in state.ports.shards.uncleared_orders().chunks(BATCH_SIZE) {
            let results = join_all(
                batch
                    .iter()
                    .map(|(auction, order)| settle_payment(&state, auction, order)),
            )
            .await;
            for ((auction, _), result) in batch.iter().zip(results) {
                if let Err(why) = result {
                    tracing::warn!(%auction, %why, "payout or refund failed; will retry");
                    waiting += 1;
                }
            }
        }
        state.uncleared.store(waiting, Ordering::Relaxed);
        let interval = Duration::from_millis(state.options.settlement_retry_ms);
        drop(state);
        time::sleep(interval).await;
    }
}

/// A warning for operators while payouts or refunds are pending.
pub(crate) fn warning(state: &AppState) -> Option<String> {
    let waiting = state.uncleared.load(Ordering::Relaxed);
    (waiting > 0).then(|| format!("payouts and refunds waiting for the payment provider: {waiting}"))
}
