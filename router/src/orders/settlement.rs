//! Moves the money of offers that have ended: to the seller who delivered, or back to the buyer.
//!
//! The order decides first, and the provider is asked afterwards, by the edge that heard the step. That edge may die in between, or get no answer,
//! and nobody has a reason to ask again: the order looks done. So it stays `uncleared` in its shard until the provider has answered, and the
//! shard's leader goes on asking. Two who ask at once do no harm: `Payments` does nothing twice.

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

/// Orders about which the provider is asked at a time.
const TOGETHER: usize = 16;
/// A provider that takes longer gives no answer.
const PATIENCE: Duration = Duration::from_secs(10);

/// What an offer's hold is asked for under.
pub(crate) fn key(auction: &AuctionId, order: &Order) -> String {
    format!("{auction}.{}", order.offer)
}

/// How an order stands, by the leader of its shard; after `ask`, if something is asked of it.
pub(crate) async fn deal(state: &State, auction: &AuctionId, ask: Option<Ask>) -> Result<Ordered, GiveUp> {
    let (shard, shards) = (state.routes.shard_of(auction), &state.ports.shards);
    let told = |node| shards.deal(node, shard, auction, ask.clone());
    state.routes.at_leader(shard, told).await
}

/// Has the money of an offer that has ended moved, and tells its order.
pub(crate) async fn clear(state: &State, auction: &AuctionId, order: &Order) -> Result<(), Unpaid> {
    let (payments, key) = (&state.ports.payments, key(auction, order));
    let moved = match order.stage {
        Stage::Settled => payments.settle(&order.hold),
        // Something may be held of which the order never heard.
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
        // If the order doesn't hear it, the provider is asked once more.
        let _ = deal(state, auction, Some(ask)).await;
    }
    Ok(())
}

/// Clears what was left, as long as the edge lives.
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

/// What waits for the provider, in words for operators.
pub(crate) fn ails(state: &State) -> Option<String> {
    let waiting = state.uncleared.load(Ordering::Relaxed);
    (waiting > 0).then(|| format!("payouts and refunds that wait for the payment provider: {waiting}"))
}
