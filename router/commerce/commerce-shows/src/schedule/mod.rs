//! What leads to a later show: weekly series, saved shows, and notices of a seller's schedule.

mod follower_notices;
pub mod saved;
mod saver_notices;
mod series;

use crate::model::Show;
use commerce_core::{context::Context, registry::Registry};
use commerce_types::error::Result;

pub(crate) fn register(registry: &mut Registry) {
    saved::register(registry);
    saver_notices::register(registry);
    follower_notices::register(registry);
}

/// Sends the notices that are due, and continues the show's series. Returns when to run again.
#[erased::boxed]
pub(crate) async fn publish(cx: &Context, show: &Show) -> Result<Option<u64>> {
    let (savers, followers, series) = tokio::join!(
        saver_notices::send_due(cx, show),
        follower_notices::send_due(cx, show),
        series::advance(cx, show)
    );
    Ok([savers?, followers?, series?].into_iter().flatten().min())
}
