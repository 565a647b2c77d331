//! Handles: unique user names that address a public profile page.
//!
//! ```text
//!   h-ann   leads: m-28b0…     in the handle's shard: points to the owner
//!   m-28b0… handle: h-ann      in the account's shard: points back
//! ```
//!
//! As with linked identities, the two records live in different shards, and a handle is owned only if both agree. A
//! handle whose account does not point back is only reserved.

pub(crate) mod reservation;

use super::{AccountsState, profile};
use axum::extract::{Path, State};
use commerce::Error;
use marketplace::account::{AccountOp, LinkOp};
use router_auth::AuthUser;
use router_core::http::{
    IfMatch, Json, Peer,
    problem::{EdgeCode, Problem, Problems},
};
use router_site::social::user_directory;
use router_users::account_store::handles::record_id;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// Handles that could be used to impersonate staff.
const RESERVED: [&str; 8] = [
    "admin",
    "help",
    "moderator",
    "operator",
    "rushroom",
    "security",
    "support",
    "system",
];

/// A request to change the caller's handle.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = HandleChange)]
pub(crate) struct HandleRequest {
    /// `null` releases the current handle.
    #[schema(pattern = "^[a-z][a-z0-9_]{2,19}$")]
    handle: Option<String>,
}

/// A handle and its owner.
#[derive(Serialize, ToSchema)]
#[schema(as = Handle)]
pub(crate) struct HandleBody {
    handle: String,
    /// The owner's account id.
    id: String,
    name: String,
}

/// Claim a handle and release the previous one, which stays reserved for the caller for 180 days. Returns 409
/// `handle_taken` if it is in use or reserved, and `handle_limit` for a sixth handle within 180 days.
///
/// The profile page is at `/u/{handle}`. A reserved handle leads nowhere. After an erasure, nobody can take the
/// account's handles for 180 days.
#[utoipa::path(put, path = "/api/v1/me/handle", tag = "handles", request_body = HandleRequest,
    params(("If-Match" = Option<String>, Header)),
    responses((status = 200, body = profile::AccountBody), Problems<401, 403, 404, 409, 412, 422>))]
pub(crate) async fn take(
    State(state): State<Arc<AccountsState>>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(request): Json<HandleRequest>,
) -> Result<axum::Json<profile::AccountBody>, Problem> {
    let invalid = || {
        let length = request.handle.as_ref().map_or(0, |handle| handle.chars().count());
        let error = Error::invalid("handle", "must be 3 to 20 of a-z, 0-9 and _, starting with a letter");
        Problem::from(error.outside(length as u64, 3..=20))
    };
    let requested = match &request.handle {
        Some(handle) if RESERVED.contains(&handle.as_str()) => return Err(Problem::edge(EdgeCode::HandleTaken)),
        Some(handle) => Some(record_id(handle).ok_or_else(invalid)?),
        None => None,
    };
    let before = state.accounts.own_command(&user, AccountOp::Read).await?;
    if before.handle == requested {
        return Ok(axum::Json(profile::AccountBody::from(&*before)));
    }
    precondition.check(&profile::etag_of(&before))?;
    if let Some(handle) = &request.handle {
        state.name_policy.chosen(handle)?;
    }
    Box::pin(reservation::renew(&state.accounts, &before)).await?;
    if let Some(record) = &requested {
        Box::pin(reservation::claim(&state.accounts, record, &user.id)).await?;
    }
    let account = state
        .accounts
        .own_command(&user, AccountOp::Link(LinkOp::SetHandle { handle: requested }))
        .await?;
    user_directory::update(&state.social, &account, None).await;
    Ok(axum::Json(profile::AccountBody::from(&*account)))
}

/// Look up the owner of a handle.
#[utoipa::path(get, path = "/api/v1/handles/{id}", tag = "handles", params(("id" = String, Path)),
    responses((status = 200, body = HandleBody), Problems<404, 429>))]
pub(crate) async fn find(
    State(state): State<Arc<AccountsState>>,
    Peer(peer): Peer,
    Path(handle): Path<String>,
) -> Result<axum::Json<HandleBody>, Problem> {
    state.limits.check_names(peer)?;
    let account = state.accounts.find_by_handle(&handle).await?;
    Ok(axum::Json(HandleBody {
        handle,
        id: (&account.id).into(),
        name: account.name.clone(),
    }))
}
