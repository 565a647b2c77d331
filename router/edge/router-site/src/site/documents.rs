//! Endpoints that publish and read the hosted terms of service and privacy policy.

use super::{
    SiteState,
    summary::{DocumentName, SiteSummary},
};
use auction::Reason;
use axum::{
    extract::{Path, Query, Request, State, rejection::QueryRejection},
    http::HeaderMap,
    response::Response,
};
use commerce_core::site::{Document, DocumentText, SiteEdit};
use commerce_types::etag::Etag;
use router_auth::AuthUser;
use router_core::{
    http::{
        IfMatch, Peer,
        extract::json_body,
        problem::{Problem, Problems},
        public_json::PublicJson,
        query,
        text::{invalid, text_block},
    },
    sentence,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

/// Per language, so that a version fits in one record.
const MAX_TEXT_CHARS: usize = 60_000;
const MAX_BODY_BYTES: usize = 1024 * 1024;

fn not_hosted() -> Problem {
    Problem::reason(Reason::NotFound).with_detail("the site hosts no such document or version")
}

fn parse_document(name: &str) -> Result<Document, Problem> {
    let mut all = [Document::Terms, Document::Privacy].into_iter();
    all.find(|document| document.as_str() == name).ok_or_else(not_hosted)
}

/// A version of a document. In its text, a line that starts with `#` is a heading, and one with `- ` a list item.
#[derive(Serialize, ToSchema)]
pub(crate) struct SiteDocument {
    document: DocumentName,
    version: u64,
    /// Unix milliseconds.
    published_ms: u64,
    /// The English text, or empty.
    en: String,
    /// The Korean text, or empty.
    ko: String,
    /// Send it as `If-Match` with a change, to get 412 instead of overwriting a newer one.
    etag: String,
}

#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct DocumentQuery {
    /// Any version that was ever published. The default is the one in force.
    version: Option<u64>,
}

async fn load(state: &SiteState, document: Document, version: u64) -> Result<Arc<PublicJson>, Problem> {
    let stored = commerce_core::site::document(&state.commerce, document, version).await?;
    let stored = stored.ok_or_else(not_hosted)?;
    let body = SiteDocument {
        document: document.into(),
        version,
        published_ms: stored.published_ms,
        en: stored.text.en,
        ko: stored.text.ko,
        etag: Etag::numbered(version).into(),
    };
    PublicJson::encode(&body).map(Arc::new)
}

/// Get the hosted terms of service or privacy policy.
#[utoipa::path(get, path = "/api/v1/site/documents/{document}", tag = "site",
    params(("document" = String, Path, pattern = "^(terms|privacy)$"), DocumentQuery),
    responses((status = 200, body = SiteDocument), Problems<400, 404, 429>))]
pub(crate) async fn get(
    State(state): State<Arc<SiteState>>,
    Peer(peer): Peer,
    Path(name): Path<String>,
    params: Result<Query<DocumentQuery>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    state.limits.check_names(peer)?;
    let (document, requested) = (parse_document(&name)?, query(params)?.version);
    let site = commerce_core::site::current(&state.commerce).await?;
    let in_force = site.documents.get(&document).map(|publication| publication.version);
    let version = requested.or(in_force).ok_or_else(not_hosted)?;
    let (key, read) = ((document, version), load(&state, document, version));
    let body = state.documents.get(&key, |_, _| true, read).await?;
    Ok(body.respond(&headers))
}

/// A new version of a document. It needs a text in at least one language.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewDocument {
    #[serde(default)]
    #[schema(max_length = 60000)]
    en: String,
    #[serde(default)]
    #[schema(max_length = 60000)]
    ko: String,
    /// A correction, which users who accepted the previous version need not accept again.
    #[serde(default)]
    minor: bool,
}

/// Publish a new version of a document, unless its text is unchanged. For operators. Recorded in the audit log.
#[utoipa::path(put, path = "/api/v1/admin/site/documents/{document}", tag = "site", request_body = NewDocument,
    params(("document" = String, Path, pattern = "^(terms|privacy)$"), ("If-Match" = Option<String>, Header)),
    responses((status = 200, body = SiteSummary), Problems<401, 403, 404, 412, 413, 422>))]
pub(crate) async fn publish(
    State(state): State<Arc<SiteState>>,
    Path(name): Path<String>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    request: Request,
) -> Result<axum::Json<SiteSummary>, Problem> {
    state.require_operator(&user)?;
    let document = parse_document(&name)?;
    let input = json_body::<NewDocument>(request, MAX_BODY_BYTES).await?;
    // Text that is pasted from a word processor has tabs.
    let text = DocumentText {
        en: text_block("en", &input.en.replace('\t', " "), MAX_TEXT_CHARS)?,
        ko: text_block("ko", &input.ko.replace('\t', " "), MAX_TEXT_CHARS)?,
    };
    if text.en.is_empty() && text.ko.is_empty() {
        return Err(invalid("en", "is required unless ko is given").with_minimum(1));
    }
    let edit = SiteEdit::Publish {
        document,
        text,
        is_minor: input.minor,
    };
    let what = sentence!("Published the site's {} page", name).with("minor", input.minor);
    let site = state.edit(&user, edit, &precondition, what).await?;
    Ok(axum::Json(SiteSummary::of(&state, &site)))
}

/// Stop hosting a document and asking for consent to it. For operators. Recorded in the audit log.
#[utoipa::path(delete, path = "/api/v1/admin/site/documents/{document}", tag = "site",
    params(("document" = String, Path, pattern = "^(terms|privacy)$"), ("If-Match" = Option<String>, Header)),
    responses((status = 200, body = SiteSummary), Problems<401, 403, 404, 412>))]
pub(crate) async fn withdraw(
    State(state): State<Arc<SiteState>>,
    Path(name): Path<String>,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
) -> Result<axum::Json<SiteSummary>, Problem> {
    state.require_operator(&user)?;
    let edit = SiteEdit::Withdraw(parse_document(&name)?);
    let what = sentence!("Withdrew the site's {} page", name);
    let site = state.edit(&user, edit, &precondition, what).await?;
    Ok(axum::Json(SiteSummary::of(&state, &site)))
}
