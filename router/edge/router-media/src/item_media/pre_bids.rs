//! A pre-bid is an offer for the item that the lot's photos showed, so adding or deleting one discards it.

use super::{ItemMediaState, worker};
use auction::{AuctionId, Id};
use commerce_shows as shows;
use commerce_shows::pre_bids;
use futures_util::future::try_join_all;
use marketplace::item_media::JobStatus;
use router_core::http::problem::Problem;

/// Copies that are checked concurrently.
const BATCH_SIZE: usize = 32;

/// Discards the pre-bids on an auction and on the copies that show its media, if `user` is its seller. Call it before
/// the change, so that a failure in between leaves no pre-bid on the changed item.
#[erased::boxed]
pub(super) async fn discard(state: &ItemMediaState, auction: &AuctionId, user: &Id) -> Result<(), Problem> {
    let cx = &state.commerce;
    if cx.ports.cluster.seller_of(auction).await?.as_ref() != Some(user) {
        return Ok(());
    }
    pre_bids::discard(cx, auction).await?;
    let copies = shows::media_copies(cx, auction).await?;
    for batch in copies.chunks(BATCH_SIZE) {
        let mut discards = Vec::new();
        for copy in batch {
            discards.push(discard_on_copy(state, copy));
        }
        try_join_all(discards).await?;
    }
    Ok(())
}

async fn discard_on_copy(state: &ItemMediaState, copy: &AuctionId) -> Result<(), Problem> {
    let own = worker::read_replica(state, copy).await?.unwrap_or_default();
    if own.iter().all(|media| media.status != JobStatus::Ready) {
        pre_bids::discard(&state.commerce, copy).await?;
    }
    Ok(())
}
