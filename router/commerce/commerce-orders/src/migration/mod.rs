//! Everything that reads or converts the commerce data of older releases. `router/commerce/README.md` describes it.
//!
//! Only the code that assembles a node imports this module. The rest reaches it through [`crate::old_data`].
//!
//! ```text
//!   progress         starts what a shard lacks, and reports what remains
//!   import           creates the orders of old sales           formats   the records of releases 0.1.0 and 0.2.0
//!   convert          an old sale -> a line of an order         privacy   their export, erasure and expiry
//!   ledgers          raises the orders' format                 payouts   the payouts and refunds that were pending
//!   exposures        counts old orders for the limits          webhooks  the webhooks that were pending
//!   order_keys       indexes old orders and ledgers            webhook_events   the events that a state implies
//!   push             the jobs that sent push messages          holds     the money of held and banned sellers
//! ```

mod convert;
mod exposures;
mod formats;
mod holds;
mod import;
mod ledgers;
mod order_keys;
mod payouts;
mod privacy;
mod progress;
mod push;
mod webhook_events;
mod webhooks;

pub use formats::{AddressPointer, Fulfillment};
pub use holds::{BanTimes, list_held_money};
pub use payouts::{OldOrders, settle_uncleared};
pub use privacy::erase_expired_checkouts;
pub use progress::{MigrationProgress, advance, start_jobs};
pub use webhooks::convert_led_webhooks;

use crate::{
    close::Close,
    old_data::{self, OldCheckout, OldData},
};
use auction::Id;
use commerce_core::{context::Context, registry::Registry};
use commerce_types::error::Result;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<Fulfillment>().kind::<AddressPointer>();
    exposures::register(registry);
    holds::register(registry);
    import::register(registry);
    ledgers::register(registry);
    order_keys::register(registry);
    privacy::register(registry);
    push::register(registry);
    webhooks::register(registry);
}

/// Connects a node's ordinary code to the migration.
pub fn install(cx: &Context) {
    old_data::install(cx, &Migration);
}

struct Migration;

#[erased::boxed]
impl OldData for Migration {
    async fn import_sale(&self, cx: &Context, close: Close) -> Result<()> {
        import::import(cx, close).await
    }

    async fn convert_webhooks(&self, cx: &Context, shard: &Id) -> Result<()> {
        webhooks::convert_shard(cx, shard).await
    }

    async fn start_migrations(&self, cx: &Context, shard: &Id) -> Result<()> {
        progress::start_shard(cx, shard).await
    }

    async fn checkouts_of(&self, cx: &Context, buyer: &Id) -> Result<Vec<OldCheckout>> {
        privacy::checkouts_of(cx, buyer).await
    }

    async fn erase_checkouts(&self, cx: &Context, buyer: &Id) -> Result<()> {
        privacy::erase_checkouts(cx, buyer).await
    }
}
