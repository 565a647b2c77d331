//! Moves a guest's orders into an account.

use super::OrdersState;
use auction::Reason;
use axum::{extract::State, http::StatusCode};
use router_auth::AuthUser;
use router_core::{
    http::{
        Json,
        problem::{Problem, Problems},
        text::invalid,
    },
    util::ids::{is_guest, is_registered},
};
use serde::Deserialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// Proof that the caller is also this guest.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct GuestClaim {
    /// The guest's access token.
    token: String,
}

/// Move a guest's orders into the caller's account. Idempotent.
///
/// The account gets the guest's orders as buyer and seller, pre-bids, paid orders and strikes. Listings and shows still
/// need the guest's token, which is revoked when the account is erased.
///
/// Bids in running auctions keep the guest's id, and the public history does not link the two ids. While the guest
/// leads, the account cannot raise the guest's maximum. Its bids are rejected with `leading`, unless they reach the
/// buy-now price or the lot is below its reserve. The guest's bids and wins do not count against the account's limit
/// for new bidders.
#[utoipa::path(post, path = "/api/v1/me/guests", tag = "orders", request_body = GuestClaim,
    responses((status = 204), Problems<401, 403, 409, 422>))]
pub(crate) async fn claim(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
    Json(request): Json<GuestClaim>,
) -> Result<StatusCode, Problem> {
    state.limits.check_command(&user)?;
    if !is_registered(&user.id) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires an account"));
    }
    let verified = state.tokens.verify(&request.token);
    let guest = verified.map_err(|why| invalid("token", &why.to_string()))?.id;
    if !is_guest(&guest) {
        return Err(invalid("token", "must be a guest's token"));
    }
    commerce::orders::guests::claim(&state.commerce, &user.id, &guest).await?;
    Ok(StatusCode::NO_CONTENT)
}
