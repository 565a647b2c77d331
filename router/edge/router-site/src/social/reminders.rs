//! Endpoints of the reminders for queued lots. `commerce_shows::reminders` stores and sends them.

use super::Social;
use auction::Id;
use axum::{extract::State, http::StatusCode};
use commerce_core::records::{Page, RecordStore, Stored};
use commerce_shows::reminders::{self, REMINDERS_MAX, Reminder};
use router_auth::AuthUser;
use router_core::http::{
    AuctionPath,
    problem::{Problem, Problems},
};
pub use router_core::user_summary::LotReminder;
use serde::Serialize;
use std::{cmp::Reverse, sync::Arc};
use utoipa::ToSchema;

/// The caller's reminders, most recently set first.
#[derive(Serialize, ToSchema)]
pub(crate) struct LotReminders {
    items: Vec<LotReminder>,
}

/// A user's reminders, most recently set first.
#[erased::boxed]
pub async fn of_user(records: &RecordStore, user: &Id) -> Result<Vec<LotReminder>, Problem> {
    let mut stored = records.list::<Reminder>(user, Page::first(REMINDERS_MAX)).await?;
    stored.sort_by_key(|reminder| Reverse(reminder.value.set_at_ms));
    let row = |reminder: Stored<Reminder>| LotReminder {
        auction: reminder.name,
        show: reminder.value.show.to_string(),
        title: reminder.value.title,
        sent_at_ms: reminder.value.sent_at_ms,
    };
    Ok(stored.into_iter().map(row).collect())
}

/// List the caller's reminders for queued lots.
#[utoipa::path(get, path = "/api/v1/me/reminders", tag = "shows",
    responses((status = 200, body = LotReminders), Problems<401, 403>))]
pub(crate) async fn list(
    State(state): State<Arc<Social>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<LotReminders>, Problem> {
    state.check_member(&user)?;
    let items = of_user(&state.commerce.records, &user.id).await?;
    Ok(axum::Json(LotReminders { items }))
}

/// Ask to be notified when a queued lot is next in its live show. A user has up to 200 reminders, and a further one
/// replaces the oldest.
///
/// The reminder is also sent if the lot starts sooner. The user gets the push message
/// `{kind: "reminder", show, auction, title}` and an entry in `/api/v1/me/notifications`. It is sent once, unless a
/// node fails while sending it. It follows its lot through reordering and into another show.
///
/// Returns 409 once the lot has started, and 404 if no show has it in its queue. At the limit, reminders that were sent
/// are replaced first.
#[utoipa::path(put, path = "/api/v1/me/reminders/{id}", tag = "shows",
    params(("id" = String, Path)),
    responses((status = 204), Problems<401, 403, 404, 409, 503>))]
pub(crate) async fn set(
    State(state): State<Arc<Social>>,
    AuthUser(user): AuthUser,
    AuctionPath(lot): AuctionPath,
) -> Result<StatusCode, Problem> {
    state.check_member(&user)?;
    Box::pin(reminders::set(&state.commerce, &user.id, &lot)).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Delete the caller's reminder for a lot. Idempotent.
#[utoipa::path(delete, path = "/api/v1/me/reminders/{id}", tag = "shows",
    params(("id" = String, Path)),
    responses((status = 204), Problems<401, 403, 404>))]
pub(crate) async fn delete(
    State(state): State<Arc<Social>>,
    AuthUser(user): AuthUser,
    AuctionPath(lot): AuctionPath,
) -> Result<StatusCode, Problem> {
    state.check_member(&user)?;
    Box::pin(reminders::delete(&state.commerce, &user.id, &lot)).await?;
    Ok(StatusCode::NO_CONTENT)
}
