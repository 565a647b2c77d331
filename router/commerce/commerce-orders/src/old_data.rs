//! The one hook through which ordinary code reaches the data of older releases. [`crate::migration`] implements it.

use crate::close::Close;
use auction::Id;
use commerce_core::context::Context;
use commerce_types::error::{Error, Result};
use order_model::Address;
use std::sync::OnceLock;

/// What a buyer entered for an offer that no order has taken over.
pub struct OldCheckout {
    /// The auction's id and the offer's number, joined by a dot.
    pub offer_name: String,
    /// `None` before checkout and after erasure.
    pub address: Option<Address>,
    /// The buyer's note on a direct payment.
    pub payment_note: String,
    /// The carrier.
    pub carrier: String,
    /// The carrier's tracking number.
    pub tracking_number: String,
}

/// Each method is idempotent. A shard is named by its own partition.
#[erased::boxed]
pub(crate) trait OldData: Send + Sync {
    /// Creates the order of a sale whose close wrote no job.
    async fn import_sale(&self, cx: &Context, close: Close) -> Result<()>;

    /// Turns the old webhook records of a shard that this node leads into jobs.
    async fn convert_webhooks(&self, cx: &Context, shard: &Id) -> Result<()>;

    /// Starts the migrations that a shard has no marker of.
    async fn start_migrations(&self, cx: &Context, shard: &Id) -> Result<()>;

    async fn checkouts_of(&self, cx: &Context, buyer: &Id) -> Result<Vec<OldCheckout>>;

    async fn erase_checkouts(&self, cx: &Context, buyer: &Id) -> Result<()>;
}

#[derive(Default)]
struct InstalledHook(OnceLock<&'static dyn OldData>);

pub(crate) fn install(cx: &Context, hook: &'static dyn OldData) {
    cx.locals.get::<InstalledHook>().0.get_or_init(|| hook);
}

pub(crate) fn hook(cx: &Context) -> Result<&'static dyn OldData> {
    let hook = cx.locals.get::<InstalledHook>().0.get().copied();
    hook.ok_or_else(|| Error::Unavailable("this node has not installed the migration".into()))
}

/// A buyer's checkouts that no order has taken over, for the account's export.
#[erased::boxed]
pub async fn checkouts_of(cx: &Context, buyer: &Id) -> Result<Vec<OldCheckout>> {
    hook(cx)?.checkouts_of(cx, buyer).await
}
