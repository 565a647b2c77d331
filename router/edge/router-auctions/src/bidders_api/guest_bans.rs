//! Site-wide bans of guests.
//!
//! A guest has no account to refuse at the next refresh, and their token lasts for weeks. Every edge therefore polls the
//! list of bans, and rejects those guests' tokens. Active auctions get the ban at once, through their shards.

use super::{BiddersState, standing::BidderRecord};
use crate::bidders::set_banned_everywhere;
use axum::extract::{Path, State};
use commerce_core::bidders::guest_bans;
use router_auth::{AuthUser, User};
use router_core::{
    http::{
        Json,
        problem::{Problem, Problems},
        text::{invalid, text_line},
    },
    sentence,
    util::{ids::is_guest, polling::next_poll},
};
use router_users::revocations::{PlannedRevocation, Reach};
use serde::Deserialize;
use std::{
    sync::{Arc, Weak},
    time::Duration,
};
use utoipa::ToSchema;

const MAX_REASON_CHARS: usize = 300;

/// Why a guest is banned.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct GuestBan {
    /// For the audit log.
    #[schema(max_length = 300, pattern = r"^[^\x00-\x1f\x7f-\x9f]*$")]
    reason: String,
}

/// Ban a guest from the whole site. For moderators and operators. Recorded in the audit log.
///
/// The ban applies at once in every active auction and show. Each edge polls the list of bans every 10 seconds, and
/// then rejects the guest's token with 401. The list holds 5,000 guests. The guest's chat messages stay unless they are
/// removed too.
#[utoipa::path(put, path = "/api/v1/admin/guests/{id}/ban", tag = "bidders", request_body = GuestBan,
    params(("id" = String, Path, pattern = "^guest-[A-Za-z0-9_-]{1,58}$")),
    responses((status = 200, body = BidderRecord), Problems<401, 403, 409, 422>))]
pub(crate) async fn ban(
    State(state): State<Arc<BiddersState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
    Json(request): Json<GuestBan>,
) -> Result<axum::Json<BidderRecord>, Problem> {
    set_ban(&state, &user, &id, Some(&request.reason)).await
}

/// Lift a guest's ban. For moderators and operators. Recorded in the audit log.
#[utoipa::path(delete, path = "/api/v1/admin/guests/{id}/ban", tag = "bidders",
    params(("id" = String, Path, pattern = "^guest-[A-Za-z0-9_-]{1,58}$")),
    responses((status = 200, body = BidderRecord), Problems<401, 403, 422>))]
pub(crate) async fn unban(
    State(state): State<Arc<BiddersState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<BidderRecord>, Problem> {
    set_ban(&state, &user, &id, None).await
}

/// Bans a guest for `reason`, or lifts the ban if there is none.
async fn set_ban(
    state: &BiddersState,
    user: &User,
    id: &str,
    reason: Option<&str>,
) -> Result<axum::Json<BidderRecord>, Problem> {
    let (guest, auctions) = (state.authorize_staff(user, id)?, &state.auctions);
    if !is_guest(&guest) {
        return Err(invalid(
            "id",
            "must be a guest; ban an account with PUT /api/v1/admin/users/{id}",
        ));
    }
    let reason = reason.map(|reason| text_line("reason", reason, MAX_REASON_CHARS, false));
    let reason = reason.transpose()?;
    let is_banned = reason.is_some();
    let token_ttl_ms = is_banned.then_some(auctions.options.token_ttl_ms);
    let what = sentence!("{} user {}", if is_banned { "Banned" } else { "Unbanned" }, guest);
    let entry = auctions.audit.begin(user, what, reason.as_deref()).await?;
    if is_banned {
        // Left to its job, so that the streams end when every edge has polled the ban and refuses a reconnect.
        drop(PlannedRevocation::store(&auctions.commerce, &guest, Reach::Streams).await?);
    }
    let banned = guest_bans::set(&auctions.commerce, &guest, token_ttl_ms).await;
    state.tokens.set_banned_guests(entry.finish(banned).await?);
    set_banned_everywhere(auctions, user, &guest, is_banned).await?;
    BidderRecord::for_staff(state, &guest).await
}

/// Copies the bans to this edge until it is dropped. After a failed read it keeps those that it has.
#[erased::boxed]
pub async fn poll(state: Weak<BiddersState>, interval: Duration) {
    while let Some(state) = next_poll(&state, interval).await {
        match guest_bans::list(&state.auctions.commerce).await {
            Ok(banned) => state.tokens.set_banned_guests(banned),
            Err(error) => tracing::debug!(%error, "cannot read the banned guests"),
        }
    }
}
