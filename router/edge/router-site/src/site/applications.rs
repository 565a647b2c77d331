//! Endpoints with which a user applies to sell, and an operator decides.

use super::SiteState;
use auction::{Id, Reason, Rights};
use axum::extract::{Path, Query, State, rejection::QueryRejection};
use commerce_core::site::applications::{self, ApplicationStatus, SellerApplication};
use router_auth::{AuthUser, User};
use router_core::{
    http::{
        IfMatch, Json,
        problem::{EdgeCode, Problem, Problems},
        query,
        text::{invalid, text_block},
    },
    sentence,
    util::ids::is_registered,
};
use router_users::vetting::gate;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

const MAX_MESSAGE_CHARS: usize = 1_000;
const MAX_NOTE_CHARS: usize = 500;
/// A time, a hyphen and a user id.
const MAX_CURSOR_BYTES: usize = 81;

/// Where an application stands. A revoked approval is `rejected`, and its user may apply again.
#[derive(Clone, Copy, Serialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub(crate) enum ApprovalStatus {
    Pending,
    Approved,
    Rejected,
}

/// An application to sell.
#[derive(Serialize, ToSchema)]
#[schema(as = SellerApplication)]
pub struct ApplicationBody {
    user: String,
    /// The user's name when the application was made.
    name: String,
    status: ApprovalStatus,
    /// What the user wrote. Empty if an operator decided without being asked.
    message: String,
    /// What the operator wrote to the user.
    note: String,
    /// When it was submitted or decided, in Unix milliseconds.
    changed_ms: u64,
    /// Send it as `If-Match` with a change, to get 412 instead of overwriting a newer one. Without an
    /// application, send `none`.
    etag: String,
}

impl ApplicationBody {
    pub fn new(user: &Id, application: SellerApplication) -> ApplicationBody {
        ApplicationBody {
            etag: application.etag().into(),
            user: user.into(),
            name: router_auth::text::CleanText::new(&application.name).into_string(),
            status: match application.status {
                ApplicationStatus::Pending => ApprovalStatus::Pending,
                ApplicationStatus::Approved => ApprovalStatus::Approved,
                ApplicationStatus::Rejected => ApprovalStatus::Rejected,
            },
            message: application.message,
            note: application.note,
            changed_ms: application.changed_ms,
        }
    }
}

/// Whether a user has the approval to sell.
#[derive(Serialize, ToSchema)]
pub(crate) struct SellerApproval {
    /// Whether the user is approved, or needs no approval. Selling needs the seller role too.
    may_sell: bool,
    #[serde(skip_serializing_if = "Option::is_none")]
    application: Option<ApplicationBody>,
}

async fn approval(
    state: &SiteState,
    user: &User,
    application: Option<SellerApplication>,
) -> Result<axum::Json<SellerApproval>, Problem> {
    let status = application.as_ref().map(|application| application.status);
    let is_needed = gate::needs_approval(&state.commerce, user).await?;
    Ok(axum::Json(SellerApproval {
        may_sell: !is_needed || status == Some(ApplicationStatus::Approved),
        application: application.map(|application| ApplicationBody::new(&user.id, application)),
    }))
}

/// Get the caller's application to sell, and whether the caller may sell.
#[utoipa::path(get, path = "/api/v1/me/seller-application", tag = "site",
    responses((status = 200, body = SellerApproval), Problems<401, 403>))]
pub(crate) async fn own(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<SellerApproval>, Problem> {
    state.limits.check_command(&user)?;
    let application = applications::of(&state.commerce, &user.id).await?;
    approval(&state, &user, application).await
}

/// A request to be approved as a seller.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewSellerApplication {
    /// What the user wants to sell, and how the operator can check it.
    #[schema(min_length = 1, max_length = 1000)]
    message: String,
}

/// Apply to sell, or replace an application that is not approved. Refused where selling is open.
#[utoipa::path(put, path = "/api/v1/me/seller-application", tag = "site", request_body = NewSellerApplication,
    params(("If-Match" = Option<String>, Header)),
    responses((status = 200, body = SellerApproval), Problems<401, 403, 409, 412, 422>))]
pub(crate) async fn submit(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(request): Json<NewSellerApplication>,
) -> Result<axum::Json<SellerApproval>, Problem> {
    state.limits.check_command(&user)?;
    if !user.rights.has(Rights::SELLER) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the seller role"));
    }
    let message = text_block("message", &request.message, MAX_MESSAGE_CHARS)?;
    if message.is_empty() {
        return Err(invalid("message", "is required").with_minimum(1));
    }
    let application = applications::submit_if(&state.commerce, &user.id, &user.name, &message, &precondition).await?;
    approval(&state, &user, Some(application)).await
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ApplicationQuery {
    /// `pending` (the default; oldest first), or `approved` or `rejected` (most recently decided first).
    #[param(pattern = "^(pending|approved|rejected)$")]
    status: Option<String>,
    /// The previous page's `next`.
    cursor: Option<String>,
}

/// A page of applications. It may be empty although another follows.
#[derive(Serialize, ToSchema)]
pub(crate) struct SellerApplicationPage {
    items: Vec<ApplicationBody>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
}

/// List applications to sell. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/seller-applications", tag = "site", params(ApplicationQuery),
    responses((status = 200, body = SellerApplicationPage), Problems<400, 401, 403, 422>))]
pub(crate) async fn list(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<ApplicationQuery>, QueryRejection>,
) -> Result<axum::Json<SellerApplicationPage>, Problem> {
    state.require_auditor(&user)?;
    let ApplicationQuery { status, cursor } = query(params)?;
    let status = match status.as_deref() {
        None | Some("pending") => ApplicationStatus::Pending,
        Some("approved") => ApplicationStatus::Approved,
        Some("rejected") => ApplicationStatus::Rejected,
        Some(_) => return Err(invalid("status", "pending, approved or rejected")),
    };
    let after = cursor.as_deref().filter(|cursor| !cursor.is_empty());
    if after.is_some_and(|cursor| cursor.len() > MAX_CURSOR_BYTES) {
        return Err(Problem::edge(EdgeCode::BadRequest).with_detail("invalid cursor"));
    }
    let page = Box::pin(applications::list(&state.commerce, status, after)).await?;
    let items = page.items.into_iter();
    Ok(axum::Json(SellerApplicationPage {
        items: items
            .map(|(user, application)| ApplicationBody::new(&user, application))
            .collect(),
        next: page.next,
    }))
}

/// An operator's decision on a seller.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct SellerDecision {
    /// `false` declines an application, or revokes an approval.
    approved: bool,
    /// Shown to the user.
    #[serde(default)]
    #[schema(max_length = 500)]
    note: String,
}

/// Approve or reject a seller. An account need not have applied. For operators. Recorded in the audit log.
#[utoipa::path(put, path = "/api/v1/admin/seller-applications/{id}", tag = "site", request_body = SellerDecision,
    params(("id" = String, Path), ("If-Match" = Option<String>, Header)),
    responses((status = 200, body = ApplicationBody), Problems<401, 403, 404, 412, 422>))]
pub(crate) async fn decide(
    State(state): State<Arc<SiteState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(request): Json<SellerDecision>,
) -> Result<axum::Json<ApplicationBody>, Problem> {
    state.require_operator(&user)?;
    let seller = Id::parse(&id).ok_or_else(|| Problem::edge(EdgeCode::NoAccount))?;
    let note = text_block("note", &request.note, MAX_NOTE_CHARS)?;
    let name = if is_registered(&seller) {
        state.accounts.name_of(&seller).await?
    } else {
        None
    };
    let (status, what) = if request.approved {
        (ApplicationStatus::Approved, sentence!("Approved seller {}", seller))
    } else {
        (ApplicationStatus::Rejected, sentence!("Rejected seller {}", seller))
    };
    let entry = state.audit.begin(&user, what, None).await?;
    let result = applications::decide_if(&state.commerce, &seller, name.as_deref(), status, &note, &precondition).await;
    let application = entry.finish(result).await?;
    Ok(axum::Json(ApplicationBody::new(&seller, application)))
}
