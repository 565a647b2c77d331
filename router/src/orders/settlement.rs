//! Payouts and refunds for offers that have ended.
//!
//! The order records the decision first, and the edge that handled the request then calls the provider. That edge may
//! crash or time out, and no client would retry, because the order looks finished. So the order stays `uncleared` in
//! its shard until the provider confirms, and the shard's leader keeps retrying. Concurrent attempts are harmless,
//! because provider calls are idempotent.

use super::payments::Unpaid;
use crate::{edge::State, item_media::worker::system, routing::GiveUp};
use auction::{
    AuctionId,
    order::{Ask, Order, Ordered, Stage, Step},
};
use futures_util::future::join_all;
use std::{
    sync::{Weak, atomic::Ordering},
    time::Duration,
};
use tokio::time;

const TOGETHER: usize = 16;
const PATIENCE: Duration = Duration::from_secs(10);

/// The idempotency key of the current offer's authorization.
pub(crate) fn key(auction: &AuctionId, order: &Order) -> String {
    format!("{auction}.{}", order.offer)
}

/// Applies the command, if any, at the shard's leader and returns the order.
pub(crate) async fn deal(state: &State, auction: &AuctionId, ask: Option<Ask>) -> Result<Ordered, GiveUp> {
    let (shard, shards) = (state.routes.shard_of(auction), &state.ports.shards);
    let told = |node| shards.deal(node, shard, auction, ask.clone());
    state.routes.at_leader(shard, told).await
}

/// Pays out or refunds an ended offer, and marks the order as cleared.
pub(crate) async fn clear(state: &State, auction: &AuctionId, order: &Order) -> Result<(), Unpaid> {
    let (payments, key) = (&state.ports.payments, key(auction, order));
    let moved = match order.stage {
        Stage::Settled => payments.settle(&order.hold),
        // There may be a hold that the order never recorded.
        Stage::Free if order.hold.is_empty() => payments.void(&key),
        Stage::Free => payments.release(&order.hold),
        Stage::Open | Stage::Held => return Ok(()),
    };
    time::timeout(PATIENCE, moved)
        .await
        .map_err(|_| Unpaid::Unavailable)??;
    if let Some(actor) = system().filter(|_| order.uncleared) {
        let ask = Ask {
            auction: auction.clone(),
            actor,
            now_ms: 0,
            step: Step::Clear { offer: order.offer },
        };
        // If this fails, the retry loop calls the provider again.
        let _ = deal(state, auction, Some(ask)).await;
    }
    Ok(())
}

/// Retries uncleared orders until the edge is dropped.
pub(crate) async fn run(state: Weak<State>) {
    while let Some(state) = state.upgrade() {
        let mut waiting = 0;
        for some in state.ports.shards.uncleared().chunks(TOGETHER) {
            let told = join_all(some.iter().map(|(auction, order)| clear(&state, auction, order))).await;
            for ((auction, _), told) in some.iter().zip(told) {
                if let Err(why) = told {
                    tracing::warn!(%auction, %why, "an order's money hasn't moved: asked for again");
                    waiting += 1;
                }
            }
        }
        state.uncleared.store(waiting, Ordering::Relaxed);
        let rest = Duration::from_millis(state.options.clearing_ms);
        drop(state);
        time::sleep(rest).await;
    }
}

/// A warning for operators while payouts or refunds are pending.
pub(crate) fn ails(state: &State) -> Option<String> {
    let waiting = state.uncleared.load(Ordering::Relaxed);
    (waiting > 0).then(|| format!("payouts and refunds that wait for the payment provider: {waiting}"))
}
