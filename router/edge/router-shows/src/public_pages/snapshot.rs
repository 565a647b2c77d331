//! An auction's public state, for clients that poll through a CDN instead of holding a WebSocket.

use super::PublicPagesState;
use auction::AuctionId;
use axum::{extract::State, http::HeaderMap, response::Response};
use commerce_types::ids::RoomId;
use router_auctions::queries::auction_body;
use router_auth::visibility::authorize_view;
use router_core::{
    dto::AuctionBody,
    http::{
        AuctionPath,
        problem::{Problem, Problems},
        public_json::PublicJson,
    },
    ports::Freshness,
    routing::RouteError,
    util::shared_cache::SharedCache,
};
use std::sync::Arc;

/// Auctions whose snapshots are cached.
pub const CAPACITY: usize = 1_024;

/// The inner error means that the auction is private or does not exist. It is cached too.
type Snapshot = Result<Arc<PublicJson>, Problem>;

pub type SnapshotCache = SharedCache<AuctionId, Snapshot, Problem>;

/// Get an auction's public state, up to a second old. A CDN may cache it for another second.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/snapshot", tag = "snapshot", params(("id" = String, Path)),
    responses((status = 200, body = AuctionBody, headers(("etag" = String, description = "For `If-None-Match`"))),
        (status = 304), Problems<404, 409, 503>))]
pub async fn snapshot(
    State(state): State<Arc<PublicPagesState>>,
    AuctionPath(auction): AuctionPath,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let cached = state
        .snapshots
        .get(&auction, |_, age| state.is_fresh(age), load(&state, &auction));
    Ok(cached.await??.respond(&headers))
}

async fn load(state: &PublicPagesState, auction: &AuctionId) -> Result<Snapshot, Problem> {
    let RoomId::Auction(auction) = &RoomId::of(auction) else {
        return Ok(Err(RouteError::NotFound.into()));
    };
    let view = match state.rooms.current_view(auction).await {
        Some(view) => view,
        None => match state.routes.read(auction, Freshness::AtLeast(0)).await {
            Ok(view) => view,
            Err(RouteError::NotFound) => return Ok(Err(RouteError::NotFound.into())),
            Err(why) => return Err(why.into()),
        },
    };
    let body = authorize_view(&view, None).and_then(|()| PublicJson::encode(&auction_body(&state.routes, &view)));
    Ok(body.map(Arc::new))
}
