//! Endpoints of a user's saved shows. `commerce_shows::schedule::saved` stores them.

use super::Social;
use auction::Id;
use axum::{extract::State, http::StatusCode};
use commerce_core::{context::Context, records::Page};
use commerce_shows::{
    no_such_show,
    schedule::saved::{self, SAVED_SHOWS_MAX, SavedShow},
};
use commerce_types::ids::ShowId;
use router_auth::AuthUser;
use router_core::http::{
    AuctionPath,
    problem::{Problem, Problems},
};
use serde::Serialize;
use std::{cmp::Reverse, sync::Arc};
use utoipa::ToSchema;

/// A show that the user has saved. It may have ended.
#[derive(Serialize, ToSchema)]
pub struct SavedShowEntry {
    pub show: String,
    /// Unix milliseconds.
    saved_at_ms: u64,
}

/// A user's saved shows, most recently saved first.
#[erased::boxed]
pub async fn of_user(cx: &Context, user: &Id) -> Result<Vec<SavedShowEntry>, Problem> {
    let mut stored = cx.records.list::<SavedShow>(user, Page::first(SAVED_SHOWS_MAX)).await?;
    stored.sort_by_key(|saved| Reverse(saved.value.saved_at_ms));
    let entries = stored.into_iter().map(|saved| SavedShowEntry {
        show: saved.name,
        saved_at_ms: saved.value.saved_at_ms,
    });
    Ok(entries.collect())
}

/// Save a show, to be notified when it starts, is rescheduled or is cancelled. A user has up to 100 saved shows, and a
/// further one replaces the one with the earliest start.
///
/// Returns 409 once the show has started or ended. The notices are `show_started`, `show_canceled` and
/// `show_rescheduled`. After a `show_rescheduled`, the next one waits for 15 minutes, which doubles each time up to 8
/// hours.
#[utoipa::path(put, path = "/api/v1/me/saved-shows/{id}", tag = "shows", params(("id" = String, Path)),
    responses((status = 204), Problems<401, 403, 404, 409, 503>))]
pub(crate) async fn save(
    State(state): State<Arc<Social>>,
    AuthUser(user): AuthUser,
    AuctionPath(id): AuctionPath,
) -> Result<StatusCode, Problem> {
    state.check_member(&user)?;
    let show = ShowId::parse(&id).ok_or_else(no_such_show)?;
    saved::save(&state.commerce, &user.id, &show).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Remove a show from the caller's saved shows. Idempotent.
#[utoipa::path(delete, path = "/api/v1/me/saved-shows/{id}", tag = "shows", params(("id" = String, Path)),
    responses((status = 204), Problems<401, 403, 404>))]
pub(crate) async fn unsave(
    State(state): State<Arc<Social>>,
    AuthUser(user): AuthUser,
    AuctionPath(id): AuctionPath,
) -> Result<StatusCode, Problem> {
    state.check_member(&user)?;
    if let Some(show) = ShowId::parse(&id) {
        saved::unsave(&state.commerce, &user.id, &show).await?;
    }
    Ok(StatusCode::NO_CONTENT)
}
