//! Endpoints that record and report a user's consent to the hosted documents.

use super::{
    SiteState,
    summary::{DocumentName, DocumentRef},
};
use auction::Id;
use axum::extract::{Path, State};
use commerce_core::site::{
    Document,
    consents::{self, Consent, Consents},
};
use router_auth::AuthUser;
use router_core::http::{
    Json,
    problem::{Problem, Problems},
    text::invalid,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// The acceptance of one version of a document.
#[derive(Serialize, ToSchema)]
pub struct AcceptedDocument {
    document: DocumentName,
    version: u64,
    /// Unix milliseconds.
    accepted_ms: u64,
}

impl AcceptedDocument {
    pub fn all(consents: &Consents) -> Vec<AcceptedDocument> {
        let describe = |consent: &Consent| AcceptedDocument {
            document: consent.document.into(),
            version: consent.version,
            accepted_ms: consent.accepted_ms,
        };
        consents.accepted.iter().map(describe).collect()
    }
}

/// A user's consent to the hosted documents.
#[derive(Serialize, ToSchema)]
pub struct ConsentRecord {
    /// Oldest first.
    accepted: Vec<AcceptedDocument>,
    /// What the user has yet to accept.
    pending: Vec<DocumentRef>,
}

async fn respond(state: &SiteState, consents: Consents) -> Result<axum::Json<ConsentRecord>, Problem> {
    let site = commerce_core::site::current(&state.commerce).await?;
    let pending = consents.pending(&site).into_iter();
    Ok(axum::Json(ConsentRecord {
        accepted: AcceptedDocument::all(&consents),
        pending: pending
            .map(|(document, version)| DocumentRef::new(document, version))
            .collect(),
    }))
}

/// Get what the caller has accepted, and has yet to accept.
#[utoipa::path(get, path = "/api/v1/me/consents", tag = "site",
    responses((status = 200, body = ConsentRecord), Problems<401, 403>))]
pub(crate) async fn own(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<ConsentRecord>, Problem> {
    state.limits.check_command(&user)?;
    let consents = Consents::of(&state.commerce, &user.id).await?;
    respond(&state, consents).await
}

/// The versions that the user has seen and accepts. At least one is required.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewConsent {
    #[schema(maximum = 9_007_199_254_740_991_u64)]
    terms: Option<u64>,
    #[schema(maximum = 9_007_199_254_740_991_u64)]
    privacy: Option<u64>,
}

/// Accept the hosted documents. Fails with `stale` if a version is not the one in force. A repeat changes nothing.
#[utoipa::path(post, path = "/api/v1/me/consents", tag = "site", request_body = NewConsent,
    responses((status = 200, body = ConsentRecord), Problems<401, 403, 409, 422>))]
pub(crate) async fn accept(
    State(state): State<Arc<SiteState>>,
    AuthUser(user): AuthUser,
    Json(request): Json<NewConsent>,
) -> Result<axum::Json<ConsentRecord>, Problem> {
    state.limits.check_command(&user)?;
    let mut versions = Vec::new();
    versions.extend(request.terms.map(|version| (Document::Terms, version)));
    versions.extend(request.privacy.map(|version| (Document::Privacy, version)));
    if versions.is_empty() {
        return Err(invalid("terms", "is required unless privacy is given"));
    }
    let consents = Box::pin(consents::accept(&state.commerce, &user.id, &versions)).await?;
    respond(&state, consents).await
}

/// Get what any user or guest has accepted. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/users/{id}/consents", tag = "site", params(("id" = String, Path)),
    responses((status = 200, body = ConsentRecord), Problems<401, 403, 422>))]
pub async fn of_user(
    State(state): State<Arc<SiteState>>,
    Path(id): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<ConsentRecord>, Problem> {
    state.require_auditor(&user)?;
    let id = Id::parse(&id).ok_or_else(|| invalid("id", "must be a user id"))?;
    let consents = Consents::of(&state.commerce, &id).await?;
    respond(&state, consents).await
}
