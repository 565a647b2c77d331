//! The endpoint that removes many lots at once, for example to undo an import.

use super::{
    ShowPath, ShowsState,
    lots::{auction_id, auction_ids_schema},
};
use auction::{Action, AuctionId, Command, Phase, Reason};
use axum::extract::State;
use commerce_shows as shows;
use commerce_shows::Show;
use futures_util::future::try_join_all;
use router_auctions::shared_media::dependent_copy;
use router_auth::{AuthUser, User};
use router_core::http::{
    Json,
    problem::{EdgeCode, Problem, Problems},
};
use serde::Deserialize;
use std::{collections::BTreeSet, sync::Arc};
use utoipa::{ToSchema, openapi::ArrayBuilder};

const REMOVED_LOTS_MAX: usize = 1_000;
/// Drafts that are deleted concurrently.
const BATCH_SIZE: usize = 50;

/// Waiting lots to remove from a show.
#[derive(Deserialize, ToSchema)]
pub(crate) struct LotRemoval {
    #[schema(schema_with = lots_schema)]
    lots: Vec<String>,
    /// Also delete the caller's drafts among them, unless another show has one or a remaining lot shares its media.
    #[serde(default)]
    delete_drafts: bool,
}

fn lots_schema() -> ArrayBuilder {
    let ids = auction_ids_schema("Auction ids. One that the show lacks is no error, so a retry is safe.");
    ids.min_items(Some(1)).max_items(Some(REMOVED_LOTS_MAX))
}

/// Remove up to 1,000 waiting lots from a show: all of them, or none if one has started.
///
/// The deletions of `delete_drafts` follow the removal, so repeat the request after a 504.
#[utoipa::path(post, path = "/api/v1/shows/{id}/lot-removals", tag = "shows",
    params(("id" = String, Path)), request_body = LotRemoval,
    responses((status = 200, body = api::Show), Problems<401, 403, 404, 409, 422, 504>))]
pub(crate) async fn remove(
    State(state): State<Arc<ShowsState>>,
    ShowPath(id): ShowPath,
    AuthUser(user): AuthUser,
    Json(removal): Json<LotRemoval>,
) -> Result<axum::Json<api::Show>, Problem> {
    if !(1..=REMOVED_LOTS_MAX).contains(&removal.lots.len()) {
        let why = format!("must have 1 to {REMOVED_LOTS_MAX} entries");
        return Err(Problem::reason(Reason::Invalid)
            .with_field("lots", why)
            .with_limit(REMOVED_LOTS_MAX));
    }
    let lots: Result<BTreeSet<AuctionId>, Problem> = removal.lots.iter().map(|lot| auction_id("lots", lot)).collect();
    let lots = lots?;
    state.authorize(&id, &user, "remove lots from").await?;
    let show = shows::update(&state.commerce, &id, |show: &mut Show| show.remove_all(&lots)).await?;
    if removal.delete_drafts {
        // The lots are removed, so a failure must make the client retry, and not read as a rejection.
        let deleted = Box::pin(delete_drafts(&state, &user, &show, lots)).await;
        deleted.map_err(|_| Problem::edge(EdgeCode::Timeout))?;
    }
    state.respond(show).await
}

async fn delete_drafts(state: &ShowsState, user: &User, show: &Show, lots: BTreeSet<AuctionId>) -> Result<(), Problem> {
    let shared: BTreeSet<&str> = show.lots.iter().filter_map(|lot| lot.media_of.as_deref()).collect();
    let mut drafts: Vec<AuctionId> = lots.into_iter().filter(|lot| !shared.contains(lot.as_str())).collect();
    // The second pass deletes the originals whose copies the first one has deleted.
    for _ in 0..2 {
        let mut originals = Vec::new();
        for batch in drafts.chunks(BATCH_SIZE) {
            let mut deletions = Vec::new();
            for draft in batch {
                deletions.push(delete_draft(state, user, draft));
            }
            originals.extend(try_join_all(deletions).await?.into_iter().flatten());
        }
        drafts = originals;
    }
    state.auctions.auction_lists.invalidate().await;
    Ok(())
}

/// Returns the draft if it stays because a copy shows its media.
async fn delete_draft(state: &ShowsState, user: &User, id: &AuctionId) -> Result<Option<AuctionId>, Problem> {
    let view = shows::read_lot(&state.commerce, id).await?;
    let is_own_draft = view.is_some_and(|view| view.phase == Phase::Draft && view.definition.seller == user.id);
    if !is_own_draft || shows::show_of(&state.commerce, id).await?.is_some() {
        return Ok(None);
    }
    if dependent_copy(&state.auctions, id).await?.is_some() {
        return Ok(Some(id.clone()));
    }
    let command = Command {
        auction: id.clone(),
        actor: user.actor(),
        id: auction::Id::parse(&format!("edge-{:016x}", rand::random::<u64>())),
        first_sent: None,
        action: Action::Delete { version: None },
    };
    // A rejection means that it is no longer a draft.
    if state.auctions.submitter.submit(command).await?.outcome.is_ok() {
        state.auctions.accounts.unindex_auction(user.id.clone(), id.clone());
    }
    Ok(None)
}
