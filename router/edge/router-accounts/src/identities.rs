//! Endpoints that link additional login identities to an account and unlink them. See [`router_auth::login::link`] for
//! the protocol.

use super::{AccountsState, aliases, home, profile};
use auction::Id;
use axum::extract::{Path, State};
use marketplace::account::{AccountOp, DEFAULT_RIGHTS, LinkOp, is_home_of};
use router_auth::{AuthUser, login::link};
use router_core::{
    http::{
        Json,
        problem::{EdgeCode, Problem, Problems},
    },
    util::time::wall_ms,
};
use router_outbound::unlink;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// Authorizes the start of identity linking.
#[derive(Serialize, ToSchema)]
#[schema(as = LinkTicket)]
pub(crate) struct Ticket {
    /// For `/auth/{provider}?link=`. Valid for ten minutes.
    ticket: String,
}

/// Start linking an identity. `/auth/{provider}?link={ticket}` then redirects the browser to the provider and back,
/// with `#linked=PROOF`.
#[utoipa::path(post, path = "/api/v1/me/identities/ticket", tag = "identities",
    responses((status = 200, body = Ticket), Problems<401, 403, 404>))]
pub(crate) async fn create_ticket(
    State(state): State<Arc<AccountsState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<Ticket>, Problem> {
    let account = state.accounts.own_command(&user, AccountOp::Read).await?;
    let ticket = link::ticket(&state.signer, &account.id, wall_ms());
    Ok(axum::Json(Ticket { ticket }))
}

/// The proof that the provider callback returned.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = LinkProof)]
pub(crate) struct Proof {
    /// The value after `#linked=` in the URL.
    proof: String,
}

/// Link an identity to the caller's account. Returns `identity_taken` if the identity has its own account with
/// activity.
///
/// An account can have eight identities. Activity means auctions, bids or roles.
#[utoipa::path(post, path = "/api/v1/me/identities", tag = "identities", request_body = Proof,
    responses((status = 200, body = profile::AccountBody), Problems<401, 403, 404, 409, 422>))]
pub(crate) async fn add(
    State(state): State<Arc<AccountsState>>,
    AuthUser(user): AuthUser,
    Json(body): Json<Proof>,
) -> Result<axum::Json<profile::AccountBody>, Problem> {
    let account = state.accounts.own_command(&user, AccountOp::Read).await?;
    let stale =
        || Problem::reason(auction::Reason::Invalid).with_field("proof", "invalid, expired or for another account");
    let verified = link::verify_proof(&state.signer, &body.proof, &user.id, wall_ms()).ok_or_else(stale)?;
    let identity = verified.id().ok_or_else(stale)?;
    if identity == user.id || is_home_of(&user.id, &identity) {
        return Ok(axum::Json(profile::AccountBody::from(&*account)));
    }
    // Update the identity first: a rejection leaves nothing to undo, and its pointer alone grants no access.
    let identity = home::link(&state, &identity, &user.id).await?;
    let add = LinkOp::Add {
        identity,
        issuer: verified.issuer,
        subject: verified.subject,
    };
    let account = state.accounts.own_command(&user, AccountOp::Link(add)).await?;
    tracing::info!(account = %user.id, "linked an identity");
    Ok(axum::Json(profile::AccountBody::from(&*account)))
}

/// Unlink an identity, other than the one that created the account. Sessions stay valid. Returns `blocked` if an
/// operator has banned the account or removed its bidder or seller role.
#[utoipa::path(delete, path = "/api/v1/me/identities/{id}", tag = "identities", params(("id" = String, Path)),
    responses((status = 200, body = profile::AccountBody), Problems<401, 403, 404>))]
pub(crate) async fn remove(
    State(state): State<Arc<AccountsState>>,
    AuthUser(user): AuthUser,
    Path(id): Path<String>,
) -> Result<axum::Json<profile::AccountBody>, Problem> {
    let before = state.accounts.own_command(&user, AccountOp::Read).await?;
    // Unlinking would let the user evade the ban or restriction with a fresh account.
    if before.ban_reason.is_some() || !before.rights.has(DEFAULT_RIGHTS) {
        return Err(Problem::edge(EdgeCode::Blocked));
    }
    let known = Id::parse(&id).filter(|id| before.linked.contains_key(id));
    let identity = known.ok_or_else(|| Problem::edge(EdgeCode::NoAccount))?;
    let leaving = Vec::from_iter(before.linked.get(&identity).map(aliases::provider_user));
    unlink::plan(&state.commerce, &leaving).await?;
    let account = state
        .accounts
        .own_command(
            &user,
            AccountOp::Link(LinkOp::Remove {
                identity: identity.clone(),
            }),
        )
        .await?;
    aliases::release(&state, &user.id, [&identity]).await;
    unlink::start(&state.commerce, &leaving).await;
    Ok(axum::Json(profile::AccountBody::from(&*account)))
}
