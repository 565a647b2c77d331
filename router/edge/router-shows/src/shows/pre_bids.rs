//! The endpoints that list pre-bids: their numbers for a show's seller, and a shopper's own.

use super::{ShowPath, ShowsState, lots::auction_id};
use auction::{AuctionId, Id, Reason, Rights};
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce_core::{guest_owner::party_ids, records::Page};
use commerce_shows as shows;
use commerce_shows::{
    Lot,
    pre_bids::{self, PlacedPreBid},
};
use commerce_types::ids::ShowId;
use futures_util::future::try_join_all;
use router_auth::AuthUser;
use router_core::http::{
    Peer,
    problem::{Problem, Problems},
    query,
};
use serde::{Deserialize, Serialize};
use std::{collections::BTreeMap, sync::Arc};
use utoipa::{IntoParams, ToSchema};

/// The entries of a shopper's index that a list considers.
const OWN_PRE_BIDS_MAX: usize = 1_000;
/// Auctions that are read concurrently.
const BATCH_SIZE: usize = 32;

/// The lots whose pre-bids to count.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct CountQuery {
    /// Count only this lot, at its auction instead of in the show's index.
    #[param(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    lot: Option<String>,
}

/// The demand for a show's waiting lots.
#[derive(Serialize, ToSchema)]
pub(crate) struct PreBidCounts {
    /// The number of pre-bids by auction id. Lots without any are absent.
    counts: BTreeMap<String, u64>,
}

/// Count the pre-bids on a show's waiting lots. For the seller, who learns neither the bidders nor the amounts.
///
/// The show's index can lag briefly. The count for one `lot` is exact.
#[utoipa::path(get, path = "/api/v1/shows/{id}/pre-bids", tag = "shows", params(("id" = String, Path), CountQuery),
    responses((status = 200, body = PreBidCounts), Problems<400, 401, 403, 404, 422, 429>))]
pub(crate) async fn counts(
    State(state): State<Arc<ShowsState>>,
    ShowPath(id): ShowPath,
    Peer(peer): Peer,
    AuthUser(user): AuthUser,
    params: Result<Query<CountQuery>, QueryRejection>,
) -> Result<axum::Json<PreBidCounts>, Problem> {
    state.auctions.limits.check_read(peer, Some(&user))?;
    let cx = &state.commerce;
    let show = shows::get(cx, &id).await?.value;
    if show.seller != user.id && !user.rights.has(Rights::OPERATOR) {
        return Err(Problem::reason(Reason::Auth).with_detail("only the show's seller can count its pre-bids"));
    }
    let mut counts = match query(params)?.lot {
        Some(lot) => {
            let lot = auction_id("lot", &lot)?;
            let count = cx.ports.cluster.pre_bidders(&lot).await?.len();
            BTreeMap::from([(lot, count)])
        }
        None => pre_bids::counts(cx, &id).await?,
    };
    counts.retain(|lot, count| *count > 0 && show.lot(lot).is_some_and(Lot::is_waiting));
    let counts = counts
        .iter()
        .map(|(lot, count)| (String::from(lot), *count as u64))
        .collect();
    Ok(axum::Json(PreBidCounts { counts }))
}

/// The pre-bids to list.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct OwnQuery {
    /// Only those in this show.
    show: Option<String>,
}

/// A pre-bid that waits for its lot.
#[derive(Serialize, ToSchema)]
pub(crate) struct OwnPreBid {
    /// The show's id.
    show: String,
    show_title: String,
    lot: api::Lot,
    /// The hidden maximum, in minor units.
    amount: u64,
}

/// The caller's pre-bids.
#[derive(Serialize, ToSchema)]
pub(crate) struct OwnPreBids {
    /// Grouped by show, in the order of its queue.
    items: Vec<OwnPreBid>,
}

/// List the caller's pre-bids on the waiting lots of shows, including those placed as a guest.
#[utoipa::path(get, path = "/api/v1/me/pre-bids", tag = "shows", params(OwnQuery),
    responses((status = 200, body = OwnPreBids), Problems<400, 401, 403, 429>))]
pub(crate) async fn own(
    State(state): State<Arc<ShowsState>>,
    Peer(peer): Peer,
    AuthUser(user): AuthUser,
    params: Result<Query<OwnQuery>, QueryRejection>,
) -> Result<axum::Json<OwnPreBids>, Problem> {
    state.auctions.limits.check_read(peer, Some(&user))?;
    let (cx, only) = (&state.commerce, query(params)?.show);
    let mut by_show: BTreeMap<ShowId, BTreeMap<AuctionId, Id>> = BTreeMap::new();
    // The account comes first, and its pre-bid replaces that of a guest.
    for bidder in party_ids(cx, &user.id).await? {
        for placed in cx
            .records
            .list::<PlacedPreBid>(&bidder, Page::first(OWN_PRE_BIDS_MAX))
            .await?
        {
            let show = placed.value.show;
            let is_wanted = only
                .as_deref()
                .map_or(!show.is_rehearsal(), |only| only == show.as_id().as_str());
            if let Some(lot) = Id::parse(&placed.name).filter(|_| is_wanted) {
                by_show.entry(show).or_default().entry(lot).or_insert(placed.partition);
            }
        }
    }
    let mut items = Vec::new();
    for (show, bidders) in &by_show {
        items.extend(Box::pin(standing_in(&state, show, bidders)).await?);
    }
    Ok(axum::Json(OwnPreBids { items }))
}

/// Those of the indexed pre-bids that still stand. Only the auctions know that, and the amounts.
async fn standing_in(
    state: &ShowsState,
    id: &ShowId,
    bidders: &BTreeMap<AuctionId, Id>,
) -> Result<Vec<OwnPreBid>, Problem> {
    let Some(mut show) = shows::find(&state.commerce, id).await?.map(|stored| stored.value) else {
        return Ok(Vec::new());
    };
    show.lots
        .retain(|lot| lot.is_waiting() && bidders.contains_key(&lot.auction));
    let (lookups, mut items) = (state.show_directory.look_up(&show, &show.lots).await, Vec::new());
    for batch in show.lots.chunks(BATCH_SIZE) {
        let mut reads = Vec::new();
        for lot in batch {
            reads.push(state.auctions.routes.standing(&lot.auction, &bidders[&lot.auction]));
        }
        let standings = try_join_all(reads).await?;
        for (lot, standing) in batch.iter().zip(standings) {
            items.extend(standing.pre_bid.map(|amount| OwnPreBid {
                show: String::from(id),
                show_title: show.details.title.clone(),
                lot: lookups.lot(lot),
                amount,
            }));
        }
    }
    Ok(items)
}
