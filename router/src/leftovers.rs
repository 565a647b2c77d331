//! Finishes what cluster versions 4 and 5 left pending, in the shards that this node leads.
//!
//! Payouts need the provider and addresses expire over months, so the migration waits for neither. These tasks also
//! cover a cluster that an earlier release has upgraded. They end when the edge is dropped.

use crate::held_money;
use auction::AuctionId;
use commerce::{
    Context,
    orders::migration::{self, OldOrders},
};
use egress::{Effect, Egress};
use marketplace::order::{Order, OrderAction, OrderCommand};
use router_audit::AuditLog;
use router_core::{options::Options, ports::Orders, routing::ShardRouter, util::ids::system_actor};
use std::{
    sync::{
        Arc, Weak,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use tokio::time::sleep;

pub(crate) struct Leftovers {
    pub(crate) options: Arc<Options>,
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) audit: AuditLog,
    pub(crate) commerce: Arc<Context>,
    pub(crate) orders: Arc<dyn Orders>,
    pub(crate) webhook_poll_ms: u64,
    /// The orders whose last payout or refund attempt failed.
    pub(crate) waiting_payouts: AtomicUsize,
}

#[erased::boxed]
impl OldOrders for Leftovers {
    fn uncleared(&self) -> Vec<(AuctionId, Arc<Order>)> {
        self.orders.uncleared_orders()
    }

    async fn clear(&self, auction: &AuctionId, offer: u32) -> bool {
        let command = OrderCommand {
            auction: auction.clone(),
            actor: system_actor(),
            // The leader sets the time.
            now_ms: 0,
            action: OrderAction::Clear { offer },
        };
        let shard = self.routes.shard_of(auction);
        let request = |node| self.orders.order_command(node, shard, auction, Some(command.clone()));
        matches!(self.routes.at_leader(shard, request).await, Ok(Ok(_)))
    }
}

impl Leftovers {
    pub(crate) fn spawn(self: &Arc<Self>, egress: Egress) {
        let leftovers = Arc::downgrade(self);
        let settle = move || settle_orders(leftovers.clone());
        erased::spawn(async move { egress.while_allowed(Effect::PaymentWrite, settle).await });
        let commerce = Arc::downgrade(&self.commerce);
        let webhook_interval = Duration::from_millis(self.webhook_poll_ms);
        erased::spawn(convert_webhooks(commerce.clone(), webhook_interval));
        let retry_interval = Duration::from_millis(self.options.intervals.settlement_retry_ms);
        let audit = self.audit.clone();
        erased::spawn(held_money::list_in_new_shards(commerce.clone(), audit, retry_interval));
        let address_interval = Duration::from_millis(self.options.intervals.address_sweep_ms);
        erased::spawn(erase_addresses(commerce, address_interval));
    }
}

async fn settle_orders(leftovers: Weak<Leftovers>) {
    while let Some(leftovers) = leftovers.upgrade() {
        let waiting = migration::settle_uncleared(&leftovers.commerce, &*leftovers).await;
        leftovers.waiting_payouts.store(waiting, Ordering::Relaxed);
        let interval = Duration::from_millis(leftovers.options.intervals.settlement_retry_ms);
        drop(leftovers);
        sleep(interval).await;
    }
}

async fn convert_webhooks(commerce: Weak<Context>, interval: Duration) {
    loop {
        sleep(interval).await;
        let Some(commerce) = commerce.upgrade() else { return };
        migration::convert_led_webhooks(&commerce).await;
    }
}

async fn erase_addresses(commerce: Weak<Context>, interval: Duration) {
    loop {
        sleep(interval).await;
        let Some(commerce) = commerce.upgrade() else { return };
        migration::erase_expired_checkouts(&commerce).await;
    }
}
