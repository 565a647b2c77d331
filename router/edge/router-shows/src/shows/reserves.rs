//! The reserves of a show's lots, for the rows of its seller's studio.

use super::{ShowPath, ShowsState};
use auction::{Id, Outcome, Reason};
use axum::extract::State;
use commerce_shows::{self as shows, Lot};
use futures_util::future::try_join_all;
use router_auctions::reserves::{self, OwnReserve};
use router_auth::AuthUser;
use router_core::http::{
    Peer,
    problem::{Problem, Problems},
};
use serde::Serialize;
use std::{collections::BTreeMap, sync::Arc};
use utoipa::ToSchema;

/// Auctions that are read concurrently.
const BATCH_SIZE: usize = 32;

/// The reserves of a show's lots.
#[derive(Serialize, ToSchema)]
pub(crate) struct ShowReserves {
    /// By auction id. Lots without a reserve are absent, and so are those that were sold or cancelled.
    lots: BTreeMap<String, OwnReserve>,
}

/// List the reserves of a show's waiting, running and unsold lots. For its seller only, and not for staff.
///
/// It is meant for display, and omits a reserve that cannot be read during a rolling upgrade. Before an edit, use
/// `GET /api/v1/auctions/{id}/reserve`, which fails instead.
#[utoipa::path(get, path = "/api/v1/shows/{id}/reserves", tag = "shows", params(("id" = String, Path)),
    responses((status = 200, body = ShowReserves), Problems<401, 403, 404, 429>))]
pub(crate) async fn list(
    State(state): State<Arc<ShowsState>>,
    ShowPath(id): ShowPath,
    Peer(peer): Peer,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<ShowReserves>, Problem> {
    state.auctions.limits.check_read(peer, Some(&user))?;
    let mut show = shows::get(&state.commerce, &id).await?.value;
    if show.seller != user.id {
        return Err(Problem::reason(Reason::Auth).with_detail("only the show's seller can read its reserves"));
    }
    state.show_directory.observe(&mut show).await;
    let unsold = Outcome::Unsold.as_str();
    show.lots
        .retain(|lot| lot.outcome.as_deref().is_none_or(|outcome| outcome == unsold));
    let mut lots = BTreeMap::new();
    for batch in show.lots.chunks(BATCH_SIZE) {
        let mut reads = Vec::new();
        for lot in batch {
            reads.push(read(&state, lot, &show.seller));
        }
        for (lot, reserve) in batch.iter().zip(try_join_all(reads).await?) {
            lots.extend(reserve.map(|reserve| (String::from(&lot.auction), reserve)));
        }
    }
    Ok(axum::Json(ShowReserves { lots }))
}

async fn read(state: &ShowsState, lot: &Lot, seller: &Id) -> Result<Option<OwnReserve>, Problem> {
    let reserve = if lot.outcome.is_none() {
        let amount = state.auctions.routes.standing(&lot.auction, seller).await?.reserve;
        OwnReserve { amount, top_bid: None }
    } else if let Some(view) = shows::read_lot(&state.commerce, &lot.auction).await? {
        reserves::describe(&state.auctions, &view).await?
    } else {
        return Ok(None);
    };
    Ok(reserve.amount.is_some().then_some(reserve))
}
