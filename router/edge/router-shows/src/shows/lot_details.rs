//! The public view of a show's lot. A waiting lot is a draft, which the auction endpoints show only to its seller.

use super::ShowsState;
use auction::{Id, Reason};
use axum::extract::{Path, State};
use commerce_shows as shows;
use commerce_types::ids::ShowId;
use router_auctions::queries::auction_body;
use router_auth::Caller;
use router_core::{
    dto::{AuctionBody, MediaBody},
    http::{
        Peer,
        problem::{Problem, Problems},
    },
    ports::Freshness,
    viewer_state::SaleTerms,
};
use router_media::item_media::gallery;
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// What a shopper needs to decide on a lot.
#[derive(Serialize, ToSchema)]
pub(crate) struct LotDetails {
    auction: AuctionBody,
    /// The item's images and videos, in display order. A copy without its own has those of the lot's `media_of`.
    media: Vec<MediaBody>,
    /// Neither shipping fee can rise once the lot has taken a pre-bid.
    #[serde(flatten)]
    terms: SaleTerms,
}

/// Get a lot of a show, with its description, media and terms of sale. It need not have started.
#[utoipa::path(get, path = "/api/v1/shows/{id}/lots/{lot}", tag = "shows",
    params(("id" = String, Path), ("lot" = String, Path)),
    responses((status = 200, body = LotDetails), Problems<404, 429>))]
pub(crate) async fn get(
    State(state): State<Arc<ShowsState>>,
    path: Result<Path<(String, String)>, axum::extract::rejection::PathRejection>,
    Peer(peer): Peer,
    Caller(user): Caller,
) -> Result<axum::Json<LotDetails>, Problem> {
    let not_found = || Problem::reason(Reason::NotFound).with_detail("the show has no such lot");
    let ids = path
        .ok()
        .and_then(|Path((show, lot))| Some((ShowId::parse(&Id::parse(&show)?)?, Id::parse(&lot)?)));
    let (id, auction) = ids.ok_or_else(not_found)?;
    let (auctions, item_media) = (&state.auctions, &state.show_directory.item_media);
    auctions.limits.check_read(peer, user.as_ref())?;
    let show = shows::get(&state.commerce, &id).await?.value;
    let lot = show.lot(&auction).ok_or_else(not_found)?;
    // A pre-bid names this version, so an older one would be rejected.
    let view = auctions.routes.read(&auction, Freshness::Linearizable).await?;
    let terms = auctions.lot_terms.of_lot(&view).await?;
    let max_age = auctions.options.public_cache_ttl();
    let mut media = Box::pin(gallery::public(item_media, &auction, max_age)).await?;
    if media.is_empty()
        && let Some(original) = lot.media_of.as_deref().and_then(Id::parse)
    {
        media = Box::pin(gallery::public(item_media, &original, max_age)).await?;
    }
    Ok(axum::Json(LotDetails {
        auction: auction_body(&auctions.routes, &view),
        media,
        terms,
    }))
}
