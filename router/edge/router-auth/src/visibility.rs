//! Decides who may see an auction, and reads auctions with that check.

use super::User;
use auction::{AuctionId, AuctionView, Id, Reason, Rights};
use router_core::{http::problem::Problem, ports::Freshness, routing::ShardRouter};
use site_types::ids::RoomId;

/// Authorizes a read. A private auction is visible to its seller and operators only, a deleted one to nobody.
/// A show's stage is a draft, but public.
pub fn authorize_view(view: &AuctionView, user: Option<(&Id, Rights)>) -> Result<(), Problem> {
    if view.definition.is_deleted() {
        return Err(Problem::reason(Reason::NotFound));
    }
    let is_privileged = user.is_some_and(|(id, rights)| *id == view.definition.seller || rights.has(Rights::OPERATOR));
    if !is_privileged && !RoomId::is_public(view) {
        return Err(Problem::reason(Reason::NotOpen));
    }
    Ok(())
}

/// Reads an auction and checks it with `check`. Any sufficiently fresh replica can grant access. A denial is
/// confirmed at the leader, because a replica may not know yet that the auction has opened.
pub async fn authorize_read(
    routes: &ShardRouter,
    auction: &AuctionId,
    fresh: Freshness,
    check: impl Fn(&AuctionView) -> Result<(), Problem>,
) -> Result<AuctionView, Problem> {
    let mut view = routes.read(auction, fresh).await?;
    if fresh != Freshness::Linearizable && check(&view).is_err() {
        view = routes.read(auction, Freshness::Linearizable).await?;
    }
    check(&view).map(|()| view)
}

/// Reads an auction and checks that the caller may see it.
#[erased::boxed]
pub async fn read_visible(
    routes: &ShardRouter,
    auction: &AuctionId,
    freshness: Freshness,
    user: Option<&User>,
) -> Result<AuctionView, Problem> {
    let user = user.map(|user| (&user.id, user.rights));
    authorize_read(routes, auction, freshness, |view| authorize_view(view, user)).await
}
