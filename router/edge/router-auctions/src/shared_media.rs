//! Deleting a draft deletes its images and videos, so a draft stays for as long as a copy of it shows them.

use crate::AuctionsState;
use auction::{AuctionId, Phase, Rights};
use commerce_shows as shows;
use marketplace::item_media::JobStatus;
use router_auth::User;
use router_core::http::problem::{EdgeCode, Problem};

/// A numbered, duplicated or relisted lot that would lose its media with this auction.
#[erased::boxed]
pub async fn dependent_copy(state: &AuctionsState, original: &AuctionId) -> Result<Option<AuctionId>, Problem> {
    if !has_media(state, original).await? {
        return Ok(None);
    }
    for copy in shows::media_copies(&state.commerce, original).await? {
        let view = shows::read_lot(&state.commerce, &copy).await?;
        // Nobody will see a draft that was cancelled.
        let is_shown = view.is_some_and(|view| view.phase == Phase::Draft || !view.is_private());
        if is_shown && !has_media(state, &copy).await? {
            return Ok(Some(copy));
        }
    }
    Ok(None)
}

/// Refuses the deletion of a draft with a dependent copy. Other refusals are left to the shard.
pub(crate) async fn check_deletable(state: &AuctionsState, user: &User, draft: &AuctionId) -> Result<(), Problem> {
    let view = shows::read_lot(&state.commerce, draft).await?;
    let is_operator = user.rights.has(Rights::OPERATOR);
    if !view.is_some_and(|view| view.phase == Phase::Draft && (is_operator || view.definition.seller == user.id)) {
        return Ok(());
    }
    let Some(copy) = dependent_copy(state, draft).await? else {
        return Ok(());
    };
    let detail = format!("auction {copy} shows this auction's media: delete that auction or the media first");
    Err(Problem::edge(EdgeCode::MediaInUse).with_detail(detail))
}

async fn has_media(state: &AuctionsState, auction: &AuctionId) -> Result<bool, Problem> {
    let (shard, port) = (state.routes.shard_of(auction), &state.media_jobs);
    let read = state
        .routes
        .nearest(shard, |node| port.media_command(node, shard, auction, None));
    let gallery = read.await?.unwrap_or_default();
    Ok(gallery.iter().any(|media| media.status != JobStatus::Deleted))
}
