//! Handles: unique user names that address a public profile page.
//!
//! ```text
//!   h-ann   leads: m-28b0…     in the handle's shard: points to the owner
//!   m-28b0… handle: h-ann      in the account's shard: points back
//! ```
//!
//! As with linked identities, the two records live in different shards, and a handle is owned only if both agree. A
//! half-finished claim blocks others for at most `CLAIM_GRACE_MS`.

use super::{AccountsState, aliases, profile};
use auction::{Id, Reason};
use axum::extract::{Path, State};
use marketplace::account::{AccountOp, LinkOp};
use router_auth::AuthUser;
use router_core::{
    http::{
        Json, Peer,
        problem::{EdgeCode, Problem, Problems},
    },
    util::time::wall_ms,
};
use router_site::social::user_directory;
use router_users::account_store::handles::record_id;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// How long a claim is protected before its account must have confirmed it.
const CLAIM_GRACE_MS: u64 = 60_000;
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

/// Claim a handle and release the previous one. Returns 409 `handle_taken` if it is in use.
#[utoipa::path(put, path = "/api/v1/me/handle", tag = "handles", request_body = HandleRequest,
    responses((status = 200, body = profile::AccountBody), Problems<401, 403, 404, 409, 422>))]
pub(crate) async fn take(
    State(state): State<Arc<AccountsState>>,
    AuthUser(user): AuthUser,
    Json(request): Json<HandleRequest>,
) -> Result<axum::Json<profile::AccountBody>, Problem> {
    let invalid = || {
        Problem::reason(Reason::Invalid)
            .with_detail("handle: must be 3 to 20 of a-z, 0-9 and _, starting with a letter")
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
    if let Some(record) = &requested {
        claim(&state, record, &user.id).await?;
    }
    let account = state
        .accounts
        .own_command(&user, AccountOp::Link(LinkOp::SetHandle { handle: requested }))
        .await?;
    aliases::release(&state, &user.id, &before.handle).await;
    user_directory::update(&state.social, &account, None).await;
    Ok(axum::Json(profile::AccountBody::from(&*account)))
}

/// Points a handle's record at `who`, unless another account owns it.
async fn claim(state: &Arc<AccountsState>, record: &Id, who: &Id) -> Result<(), Problem> {
    if try_point_to(state, record, who, None).await? {
        return Ok(());
    }
    let pointer = state.accounts.command(record, AccountOp::Read).await?;
    let is_free =
        state.accounts.handle_owner(&pointer).await?.is_none() && wall_ms() >= pointer.created_ms + CLAIM_GRACE_MS;
    // Compare and swap against the owner just read, because another user may be claiming it too.
    if is_free && try_point_to(state, record, who, pointer.alias_of.clone()).await? {
        return Ok(());
    }
    Err(Problem::edge(EdgeCode::HandleTaken))
}

/// Tries to point a handle's record at `who`, replacing the expected previous owner `from`. Returns whether it
/// succeeded.
async fn try_point_to(state: &AccountsState, record: &Id, who: &Id, from: Option<Id>) -> Result<bool, Problem> {
    let to = Some(who.clone());
    match state
        .accounts
        .command(record, AccountOp::Link(LinkOp::SetAlias { to, from }))
        .await
    {
        Ok(_) => Ok(true),
        Err(problem) if problem.code == "identity_taken" => Ok(false),
        Err(problem) => Err(problem),
    }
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
