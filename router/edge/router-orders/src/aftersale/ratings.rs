//! Ratings, and sellers' public reputation.
//!
//! Every viewer of a room requests the seller's reputation. An edge reads it from the shard at most once per
//! [`MAX_AGE`], and serves the same encoded bytes to everyone.

use super::{AfterSaleState, OfferParams, OfferQuery, dto::OrderRating};
use crate::order_audit;
use auction::{Id, Reason};
use axum::{
    extract::{Path, State},
    http::{HeaderMap, StatusCode},
    response::Response,
};
use commerce::orders::aftersale::ratings;
use marketplace::account::AccountOp;
use router_auth::AuthUser;
use router_core::{
    http::{
        AuctionPath, IfMatch, Json, Peer,
        problem::{EdgeCode, Problem, Problems},
        public_json::PublicJson,
        text::text_block,
    },
    sentence,
    util::{ids::is_registered, shared_cache::SharedCache},
};
use serde::{Deserialize, Serialize};
use std::{net::IpAddr, sync::Arc, time::Duration};
use utoipa::ToSchema;

/// The sellers whose reputation an edge caches.
pub const CACHE_CAPACITY: usize = 512;
const MAX_AGE: Duration = Duration::from_secs(10);
const MAX_COMMENT_CHARS: usize = 500;

/// `None` for an account that does not exist, which is cached too.
pub type ReputationCache = SharedCache<Id, Option<Arc<EncodedReputation>>, Problem>;

/// The bodies of both public endpoints.
pub struct EncodedReputation {
    totals: PublicJson,
    recent: PublicJson,
}

/// A seller's totals. Every rating is shown on its order, but not every one counts here:
///
/// - Each buyer counts once, with their latest rating. An account, the guests that it has claimed and the accounts with
///   the same card are one buyer.
/// - Each card counts once, and a card that the seller has saved does not count.
/// - An order's prices must reach 2% of its currency's limit for new bidders, which is 20 US dollars by default. A site
///   without any limits has no minimum.
/// - If the buyer has got back more than half of the prices, or has won a chargeback, only 1 or 2 stars count.
///
/// If a rating stops counting or is removed, the buyer's previous one takes its place.
#[derive(Serialize, ToSchema)]
pub(crate) struct SellerReputation {
    /// Lots that are paid and not refunded in full.
    sold_count: u64,
    /// The buyers whose rating counts: each buyer's latest, without 3 to 5 stars for a refunded sale.
    rating_count: u64,
    /// From 1 to 5, with two decimals. Absent without ratings.
    #[serde(skip_serializing_if = "Option::is_none")]
    average_rating: Option<f64>,
}

/// A seller's latest ratings.
#[derive(Serialize, ToSchema)]
pub(crate) struct SellerRatings {
    /// At most 20 of those that count, newest first.
    items: Vec<OrderRating>,
}

impl AfterSaleState {
    async fn load_reputation(&self, seller: &Id) -> Result<Option<Arc<EncodedReputation>>, Problem> {
        if is_registered(seller) {
            match self.accounts.command(seller, AccountOp::Read).await {
                // An erased account has no issuer.
                Ok(account) if account.issuer.is_empty() => return Ok(None),
                Err(Problem { code: "no_account", .. }) => return Ok(None),
                account => drop(account?),
            }
        }
        let (totals, recent) = ratings::read_reputation(&self.commerce, seller).await?;
        let hundredths = (totals.stars * 100 + totals.ratings / 2).checked_div(totals.ratings);
        let totals = SellerReputation {
            sold_count: totals.sold,
            rating_count: totals.ratings,
            average_rating: hundredths.map(|hundredths| hundredths as f64 / 100.0),
        };
        let items = recent.into_iter().map(Into::into).collect();
        Ok(Some(Arc::new(EncodedReputation {
            totals: PublicJson::encode(&totals)?,
            recent: PublicJson::encode(&SellerRatings { items })?,
        })))
    }

    async fn reputation(&self, seller: &str, peer: IpAddr) -> Result<Arc<EncodedReputation>, Problem> {
        let not_found = || Problem::edge(EdgeCode::NoAccount);
        let seller = Id::parse(seller).ok_or_else(not_found)?;
        // Only a miss counts against the limit, so an audience behind one address is served and a scan of ids is not.
        let load = async {
            self.limits.check_names(peer)?;
            self.load_reputation(&seller).await
        };
        let cached = self.reputations.get(&seller, |_, age| age < MAX_AGE, load).await?;
        cached.ok_or_else(not_found)
    }
}

/// Get a seller's sold count and average rating, by account or guest id. It may be ten seconds old.
#[utoipa::path(get, path = "/api/v1/sellers/{id}/reputation", tag = "after_sale",
    params(("id" = String, Path)),
    responses((status = 200, body = SellerReputation), (status = 304), Problems<404, 429, 503>))]
pub(crate) async fn reputation(
    State(state): State<Arc<AfterSaleState>>,
    Peer(peer): Peer,
    Path(seller): Path<String>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    Ok(state.reputation(&seller, peer).await?.totals.respond(&headers))
}

/// List a seller's latest ratings, by account or guest id. The list may be ten seconds old.
#[utoipa::path(get, path = "/api/v1/sellers/{id}/ratings", tag = "after_sale",
    params(("id" = String, Path)),
    responses((status = 200, body = SellerRatings), (status = 304), Problems<404, 429, 503>))]
pub(crate) async fn recent(
    State(state): State<Arc<AfterSaleState>>,
    Peer(peer): Peer,
    Path(seller): Path<String>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    Ok(state.reputation(&seller, peer).await?.recent.respond(&headers))
}

/// A rating to give.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewRating {
    #[schema(minimum = 1, maximum = 5)]
    stars: u8,
    /// Shown on the seller's profile.
    #[serde(default)]
    #[schema(max_length = 500)]
    comment: String,
}

/// Rate an order that is delivered, refunded, or undelivered 14 days after its payment, or change the rating within 30
/// days. For the buyer. The lots of one order share a rating.
///
/// A rating is public with its lot. It does not name the buyer, but the auction's result names its winner. A seller
/// cannot rate their own sale. A lot that the buyer withdrew before shipping cannot be rated, unless the seller missed
/// the deadline to ship or refund.
#[utoipa::path(put, path = "/api/v1/orders/{id}/rating", tag = "after_sale",
    request_body = NewRating, params(("id" = String, Path), OfferQuery, ("If-Match" = Option<String>, Header)),
    responses((status = 200, body = OrderRating), Problems<400, 401, 403, 404, 409, 412, 422, 503>))]
pub(crate) async fn rate(
    State(state): State<Arc<AfterSaleState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    params: OfferParams,
    Json(request): Json<NewRating>,
) -> Result<axum::Json<OrderRating>, Problem> {
    let (target, caller) = state.admit(auction, params, &user)?;
    let comment = text_block("comment", &request.comment, MAX_COMMENT_CHARS)?;
    let (seller, rating) =
        ratings::rate(&state.commerce, &target, &caller, request.stars, comment, &precondition).await?;
    state.reputations.invalidate(&seller);
    Ok(axum::Json(rating.into()))
}

/// Remove an order's rating. The buyer cannot give another. For operators who are not a party to the order. Idempotent,
/// and recorded in the audit log.
#[utoipa::path(delete, path = "/api/v1/admin/orders/{id}/rating", tag = "after_sale",
    params(("id" = String, Path), OfferQuery, ("If-Match" = Option<String>, Header)),
    responses((status = 204), Problems<400, 401, 403, 404, 409, 412, 503>))]
pub(crate) async fn remove(
    State(state): State<Arc<AfterSaleState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    params: OfferParams,
) -> Result<StatusCode, Problem> {
    let (target, caller) = state.admit(auction, params, &user)?;
    if !caller.is_operator {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator role"));
    }
    let what = sentence!("Removed the rating of order {}", order_audit::label(&target));
    let entry = state.audit.begin(&user, what, None).await?;
    let result = ratings::remove(&state.commerce, &target, &caller, &precondition).await;
    state.reputations.invalidate(&entry.finish(result).await?);
    Ok(StatusCode::NO_CONTENT)
}
