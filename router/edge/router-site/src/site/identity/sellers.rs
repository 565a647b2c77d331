//! Endpoints with which a seller gives their identity, and staff verify it.

use super::bodies::{IdentityRevision, IdentityStanding, parse_identity};
use crate::site::SiteState;
use auction::{Id, Reason, Rights};
use axum::extract::{Path, Query, State, rejection::QueryRejection};
use commerce_core::context::Context;
use commerce_identity::{
    changes::{self, Decision},
    queue, retention, revision_of, selling,
    status::{Duty, IdentityStatus, Standing, Submission},
    status_of,
};
use futures_util::future::try_join_all;
use router_audit::PersonalData;
use router_auth::AuthUser;
use router_core::{
    http::{
        IfMatch, Json,
        problem::{EdgeCode, Problem, Problems},
        query,
        text::text_block,
    },
    sentence,
};
use router_users::seller_bodies::LegalIdentity;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

const MAX_NOTE_CHARS: usize = 500;
/// A time, a hyphen and a user id.
const MAX_CURSOR_BYTES: usize = 81;

/// Where a seller's identity stands. Times are in Unix milliseconds.
#[derive(Serialize, ToSchema)]
pub(crate) struct SellerIdentityState {
    user: String,
    standing: IdentityStanding,
    /// Whether only a trader's identity is accepted, because the seller has reached the threshold for disclosure.
    needs_trader: bool,
    /// The end of the grace period, if it is running.
    due_ms: Option<u64>,
    /// The newest revision.
    latest: Option<IdentityRevision>,
    /// An earlier, verified revision, which lots get until `latest` is verified.
    in_force: Option<IdentityRevision>,
    /// What staff wrote to the seller.
    note: String,
    /// How long the identity would be kept after an erasure of the account.
    retention_days: u32,
    /// What an erasure has kept.
    retained: Option<IdentityRevision>,
    /// When `retained` will be deleted.
    retained_until_ms: Option<u64>,
    /// Send it as `If-Match` with a change, to get 412 instead of overwriting a newer one.
    etag: String,
}

async fn read_revision(
    cx: &Context,
    seller: &Id,
    submission: Option<&Submission>,
) -> Result<Option<IdentityRevision>, Problem> {
    let Some(submission) = submission else { return Ok(None) };
    let identity = revision_of(cx, seller, submission.revision).await?;
    Ok(identity.map(|identity| IdentityRevision::new(submission, identity)))
}

async fn render(cx: &Context, seller: &Id, status: &IdentityStatus) -> Result<SellerIdentityState, Problem> {
    let (duty, standing) = selling::standing(cx, seller, status).await?;
    let earlier = status
        .in_force()
        .filter(|in_force| Some(*in_force) != status.latest.as_ref());
    let retained = status.retained.as_ref().map(|retained| &retained.submission);
    Ok(SellerIdentityState {
        user: seller.into(),
        standing: standing.into(),
        needs_trader: duty == Duty::TraderIdentity,
        due_ms: status.due_ms.filter(|_| standing == Standing::Due),
        latest: read_revision(cx, seller, status.latest.as_ref()).await?,
        in_force: read_revision(cx, seller, earlier).await?,
        note: status.note.clone(),
        retention_days: retention::days(cx, status),
        retained: read_revision(cx, seller, retained).await?,
        retained_until_ms: status.retained.as_ref().map(|retained| retained.until_ms),
        etag: status.etag().into(),
    })
}

async fn read(cx: &Context, seller: &Id) -> Result<axum::Json<SellerIdentityState>, Problem> {
    let status = status_of(cx, seller).await?;
    Ok(axum::Json(render(cx, seller, &status).await?))
}

fn parse_seller(id: &str) -> Result<Id, Problem> {
    Id::parse(id).ok_or_else(|| Problem::edge(EdgeCode::NoAccount))
}

/// Get the caller's legal identity, and whether the site requires it.
#[utoipa::path(get, path = "/api/v1/me/seller-identity", tag = "site",
    responses((status = 200, body = SellerIdentityState), Problems<401, 403>))]
pub(crate) async fn own(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<SellerIdentityState>, Problem> {
    state.limits.check_command(&user)?;
    read(&state.commerce, &user.id).await
}

/// Submit the caller's legal identity for verification. Lots that have started keep the earlier one.
#[utoipa::path(put, path = "/api/v1/me/seller-identity", tag = "site", request_body = LegalIdentity,
    params(("If-Match" = Option<String>, Header)),
    responses((status = 200, body = SellerIdentityState), Problems<401, 403, 409, 412, 422>))]
pub(crate) async fn submit(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(request): Json<LegalIdentity>,
) -> Result<axum::Json<SellerIdentityState>, Problem> {
    state.limits.check_command(&user)?;
    if !user.rights.has(Rights::SELLER) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the seller role"));
    }
    changes::submit_if(&state.commerce, &user.id, parse_identity(&request)?, &precondition).await?;
    read(&state.commerce, &user.id).await
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct IdentityQuery {
    /// The previous page's `next`.
    cursor: Option<String>,
}

/// A page of identities. It may be empty although another follows.
#[derive(Serialize, ToSchema)]
pub(crate) struct SellerIdentityPage {
    items: Vec<SellerIdentityState>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
}

/// List the identities that await verification, oldest first. For operators. Recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/admin/seller-identities", tag = "site", params(IdentityQuery),
    responses((status = 200, body = SellerIdentityPage), Problems<400, 401, 403>))]
pub(crate) async fn list(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<IdentityQuery>, QueryRejection>,
) -> Result<axum::Json<SellerIdentityPage>, Problem> {
    state.require_operator(&user)?;
    let IdentityQuery { cursor } = query(params)?;
    let after = cursor.as_deref().filter(|cursor| !cursor.is_empty());
    if after.is_some_and(|cursor| cursor.len() > MAX_CURSOR_BYTES) {
        return Err(Problem::edge(EdgeCode::BadRequest).with_detail("invalid cursor"));
    }
    let page = queue::list(&state.commerce, after).await?;
    let mut reads = Vec::new();
    for (seller, status) in &page.items {
        reads.push(render(&state.commerce, seller, status));
    }
    let items = try_join_all(reads).await?;
    let sellers = items.iter().map(|item| item.user.clone()).collect();
    state
        .audit
        .record_read(&user, PersonalData::LegalIdentity, sellers)
        .await?;
    Ok(axum::Json(SellerIdentityPage { items, next: page.next }))
}

/// Get a seller's identity, also while it is retained after an erasure. For operators. Recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/admin/seller-identities/{id}", tag = "site", params(("id" = String, Path)),
    responses((status = 200, body = SellerIdentityState), Problems<401, 403, 404>))]
pub(crate) async fn of_seller(
    State(state): State<Arc<SiteState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<SellerIdentityState>, Problem> {
    state.require_operator(&user)?;
    let body = read(&state.commerce, &parse_seller(&id)?).await?;
    if body.latest.is_some() || body.retained.is_some() {
        state
            .audit
            .record_read(&user, PersonalData::LegalIdentity, vec![id])
            .await?;
    }
    Ok(body)
}

/// An operator's decision on an identity.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct IdentityDecision {
    /// The revision that you checked: that of `latest` or of `in_force`. Any other is `stale`.
    #[schema(maximum = 9_007_199_254_740_991_u64)]
    revision: u64,
    /// `false` rejects it, or revokes its verification. Its details then leave lots within a minute, though their
    /// buyers still see them, and only a verified identity is accepted or disclosed.
    verified: bool,
    /// Shown to the seller.
    #[serde(default)]
    #[schema(max_length = 500)]
    note: String,
}

/// Verify or reject a seller's identity. For operators. Recorded in the audit log.
#[utoipa::path(put, path = "/api/v1/admin/seller-identities/{id}", tag = "site", request_body = IdentityDecision,
    params(("id" = String, Path), ("If-Match" = Option<String>, Header)),
    responses((status = 200, body = SellerIdentityState), Problems<401, 403, 404, 409, 412, 422>))]
pub(crate) async fn decide(
    State(state): State<Arc<SiteState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(request): Json<IdentityDecision>,
) -> Result<axum::Json<SellerIdentityState>, Problem> {
    state.require_operator(&user)?;
    let seller = parse_seller(&id)?;
    let decision = Decision {
        revision: request.revision,
        is_verified: request.verified,
        note: text_block("note", &request.note, MAX_NOTE_CHARS)?,
    };
    let what = match request.verified {
        true => sentence!(
            "Verified revision {} of the identity of seller {}",
            request.revision,
            seller
        ),
        false => sentence!(
            "Rejected revision {} of the identity of seller {}",
            request.revision,
            seller
        ),
    };
    let entry = state.audit.begin(&user, what, None).await?;
    entry
        .finish(changes::decide_if(&state.commerce, &seller, decision, &precondition).await)
        .await?;
    read(&state.commerce, &seller).await
}
