//! The endpoint that queues many drafts at once.
//!
//! Every change returns the whole show, so importing lots one at a time would cost quadratic traffic.

use super::{
    ShowPath, ShowsState,
    lots::{auction_id, check_draft},
};
use auction::{AuctionId, Reason};
use axum::extract::State;
use commerce_shows as shows;
use commerce_shows::{ClaimedDraft, Lot, Show};
use commerce_types::error::Error;
use router_auth::AuthUser;
use router_core::http::{
    Json,
    problem::{Problem, Problems},
};
use serde::Deserialize;
use std::{collections::BTreeMap, sync::Arc};
use utoipa::ToSchema;

const BATCH_LOTS_MAX: usize = 50;

/// Drafts to add to the end of a show's queue.
#[derive(Deserialize, ToSchema)]
pub(crate) struct LotBatch {
    /// In the order in which they will run.
    #[schema(min_items = 1, max_items = 50)]
    lots: Vec<BatchLot>,
}

/// A draft in a batch.
#[derive(Deserialize, ToSchema)]
pub(crate) struct BatchLot {
    /// The id of one of the seller's drafts.
    #[schema(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    auction: String,
    /// A lot of the show, or an earlier one of this batch, whose images and videos this lot shares.
    #[schema(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    media_of: Option<String>,
    /// The seller's own lot number, such as `1a`. It must be unique in the show.
    #[schema(min_length = 1, max_length = 12)]
    label: Option<String>,
}

/// Add up to 50 drafts to a show's queue: all of them, or none. A draft that the show already has keeps its place.
///
/// A lot with `media_of` shares that lot's media while it has none of its own, also in a later show. A change of the
/// original's media changes every copy.
#[utoipa::path(post, path = "/api/v1/shows/{id}/lot-batches", tag = "shows",
    params(("id" = String, Path)), request_body = LotBatch,
    responses((status = 200, body = api::Show), Problems<401, 403, 404, 409, 422>))]
pub(crate) async fn add(
    State(state): State<Arc<ShowsState>>,
    ShowPath(id): ShowPath,
    AuthUser(user): AuthUser,
    Json(batch): Json<LotBatch>,
) -> Result<axum::Json<api::Show>, Problem> {
    if !(1..=BATCH_LOTS_MAX).contains(&batch.lots.len()) {
        let why = format!("must have 1 to {BATCH_LOTS_MAX} entries");
        return Err(Problem::reason(Reason::Invalid)
            .with_field("lots", why)
            .with_limit(BATCH_LOTS_MAX));
    }
    let (mut auctions, mut sources) = (Vec::new(), BTreeMap::new());
    let mut labels = BTreeMap::new();
    for lot in &batch.lots {
        let auction = auction_id("auction", &lot.auction)?;
        if let Some(source) = &lot.media_of {
            sources.insert(auction.clone(), auction_id("media_of", source)?);
        }
        if let Some(label) = &lot.label {
            labels.insert(auction.clone(), shows::parse_label(label)?);
        }
        if !auctions.contains(&auction) {
            auctions.push(auction);
        }
    }
    let stored = state.authorize(&id, &user, "add lots to").await?;
    state.check_addition(&stored.value, &user).await?;
    let append = |show: &mut Show, drafts: &[ClaimedDraft]| {
        for draft in drafts {
            let lot = new_lot(show, draft, sources.get(&draft.view.id))?;
            show.lots.push(lot);
            show.set_label(&draft.view.id, labels.get(&draft.view.id).cloned())?;
        }
        show.check_additions()
    };
    let show = Box::pin(shows::add_lots(&state.commerce, stored, &auctions, append)).await?;
    state.respond(show).await
}

/// A copy of a copy refers to the first lot, so a reader follows one link at most.
fn new_lot(show: &Show, draft: &ClaimedDraft, source: Option<&AuctionId>) -> commerce_types::error::Result<Lot> {
    check_draft(show, &draft.view)?;
    let mut lot = draft.lot();
    if let Some(source) = source {
        let unknown = || Error::invalid("media_of", format!("{source} is not a lot of this show"));
        let shared = show.lot(source).ok_or_else(unknown)?.media_of.clone();
        lot.media_of = Some(shared.unwrap_or_else(|| String::from(source)));
    }
    Ok(lot)
}
