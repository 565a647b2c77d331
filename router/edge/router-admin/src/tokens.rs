//! Creates, lists and revokes [API tokens](router_auth::api_token), for `rushroom admin token` and over HTTP.
//!
//! Only a person can create or revoke a token. No scope allows it, so a leaked token cannot replace itself.

use super::{
    AdminState,
    handlers::{Access, authorize, check_access},
};
use api::admin::{AdminAccess, ApiTokenList, CreatedApiToken};
use auction::{Reason, Rights};
use axum::{
    extract::{Path, State},
    http::{HeaderMap, StatusCode},
};
use commerce::records::{Page, RecordStore};
use router_audit::{AuditLog, AuditedAction};
use router_auth::{
    Caller,
    api_token::{self, api_scopes},
    extract::bearer,
    invalid_token,
};
use router_core::{
    audit_text::Sentence,
    http::{
        Json, Peer,
        problem::{Problem, Problems},
    },
    sentence,
    util::time::wall_ms,
};
use router_users::api_tokens::{self, TokenRecord};
use std::sync::Arc;

pub use api::admin::{ApiTokenInfo, NewApiToken};

const TOKENS_MAX: u64 = 500;
/// Ten years.
const LIFETIME_MAX_S: u64 = 10 * 365 * 86_400;
/// The creator's name comes from the command line, and is cut to this many characters.
const CREATOR_MAX: usize = 200;

/// A token operation failed.
#[derive(Clone, Debug, thiserror::Error)]
#[error("[{}] {}", self.0.code, self.0.detail.as_deref().unwrap_or(self.0.title))]
pub struct ApiTokenError(Problem);

impl From<Problem> for ApiTokenError {
    fn from(problem: Problem) -> ApiTokenError {
        ApiTokenError(problem)
    }
}

impl From<commerce::Error> for ApiTokenError {
    fn from(error: commerce::Error) -> ApiTokenError {
        ApiTokenError(error.into())
    }
}

impl From<ApiTokenError> for Problem {
    fn from(error: ApiTokenError) -> Problem {
        error.0
    }
}

/// The cluster's API tokens. The caller must have authorized the operator.
pub struct ApiTokens {
    pub records: RecordStore,
    pub audit: AuditLog,
}

impl ApiTokens {
    /// Creates a token, and returns it with its description. This is the only time that the token is available.
    #[erased::boxed]
    pub async fn create(&self, who: &str, request: NewApiToken) -> Result<(String, ApiTokenInfo), ApiTokenError> {
        let (name, partition) = (request.name.as_str(), api_tokens::partition()?);
        let token = api_token::generate(name);
        let record = new_record(who, &request, &token)?;
        if self.records.count::<TokenRecord>(&partition).await? >= TOKENS_MAX {
            let detail = format!("a cluster has at most {TOKENS_MAX} API tokens; revoke one first");
            return Err(Problem::reason(Reason::Invalid).with_detail(detail).into());
        }
        let insert = |existing: Option<TokenRecord>| match existing {
            Some(other) if other.hash != record.hash => {
                Err(Problem::reason(Reason::Taken).with_detail(format!("an API token named {name} exists already")))
            }
            _ => Ok(record.clone()),
        };
        let what = sentence!("Created API token {} with scopes {}", name, record.scopes.join(", "));
        let entry = self.begin(who, what).await?;
        let result = self.records.try_update(&partition, name, insert).await;
        entry.finish(result).await?;
        Ok((token, describe(name.to_owned(), record)))
    }

    /// All tokens by name, including expired ones.
    #[erased::boxed]
    pub async fn list(&self) -> Result<Vec<ApiTokenInfo>, ApiTokenError> {
        let partition = api_tokens::partition()?;
        let stored = self.records.list::<TokenRecord>(&partition, Page::first(1_000)).await?;
        Ok(stored.into_iter().map(|one| describe(one.name, one.value)).collect())
    }

    /// Deletes a token. No edge accepts it once this returns.
    #[erased::boxed]
    pub async fn revoke(&self, who: &str, name: &str) -> Result<(), ApiTokenError> {
        let partition = api_tokens::partition()?;
        if api_token::actor_id(name).is_none() || self.records.get::<TokenRecord>(&partition, name).await?.is_none() {
            let detail = "there is no API token with this name";
            return Err(Problem::reason(Reason::NotFound).with_detail(detail).into());
        }
        let entry = self.begin(who, sentence!("Revoked API token {}", name)).await?;
        let result = self.records.delete::<TokenRecord>(&partition, name).await;
        entry.finish(result).await?;
        Ok(())
    }

    async fn begin(&self, who: &str, what: Sentence) -> Result<AuditedAction, Problem> {
        tracing::info!(target: "rushroom::audit", who, %what, "changing an API token");
        self.audit.begin_as(who, what, None).await
    }
}

/// Validates a request.
fn new_record(who: &str, request: &NewApiToken, token: &str) -> Result<TokenRecord, Problem> {
    let invalid = |field: &str, why: &str| Problem::reason(Reason::Invalid).with_field(field, why);
    if api_token::actor_id(&request.name).is_none() {
        return Err(invalid("name", "1 to 48 of A-Z a-z 0-9 _ -"));
    }
    let known: Vec<&str> = api_scopes().map(|(scope, _)| scope).collect();
    if request.scopes.is_empty() || request.scopes.iter().any(|scope| !known.contains(&scope.as_str())) {
        return Err(invalid("scopes", &format!("one or more of {}", known.join(", "))));
    }
    if request.expires_in_s.is_some_and(|s| !(1..=LIFETIME_MAX_S).contains(&s)) {
        return Err(invalid("expires_in_s", "between one second and ten years"));
    }
    let scopes = known.into_iter().map(String::from);
    let now_ms = wall_ms();
    Ok(TokenRecord {
        hash: api_token::hash(token),
        scopes: scopes.filter(|scope| request.scopes.contains(scope)).collect(),
        created_by: who.chars().take(CREATOR_MAX).collect(),
        created_ms: now_ms,
        expires_ms: request.expires_in_s.map(|s| now_ms + s * 1_000),
    })
}

fn describe(name: String, record: TokenRecord) -> ApiTokenInfo {
    ApiTokenInfo {
        name,
        scopes: record.scopes,
        created_by: record.created_by,
        created_ms: record.created_ms,
        expires_ms: record.expires_ms,
    }
}

/// List the API tokens.
#[utoipa::path(get, path = "/api/v1/admin/tokens", tag = "admin",
    responses((status = 200, body = ApiTokenList), Problems<401, 403>))]
pub(crate) async fn list(
    State(state): State<Arc<AdminState>>,
    Caller(user): Caller,
) -> Result<axum::Json<ApiTokenList>, Problem> {
    authorize(&state, user.as_ref(), Access::Read)?;
    let items = state.api_tokens.list().await?;
    Ok(axum::Json(ApiTokenList { items }))
}

/// Create an API token. An API token cannot do this.
#[utoipa::path(post, path = "/api/v1/admin/tokens", tag = "admin", request_body = NewApiToken,
    responses((status = 201, body = CreatedApiToken), Problems<401, 403, 409, 422>))]
pub(crate) async fn create(
    State(state): State<Arc<AdminState>>,
    Caller(user): Caller,
    Json(request): Json<NewApiToken>,
) -> Result<(StatusCode, axum::Json<CreatedApiToken>), Problem> {
    let who = authorize(&state, user.as_ref(), Access::Write)?;
    let (token, info) = state.api_tokens.create(&who, request).await?;
    Ok((StatusCode::CREATED, axum::Json(CreatedApiToken { token, info })))
}

/// Revoke an API token, with immediate effect on all edges. An API token cannot do this.
#[utoipa::path(delete, path = "/api/v1/admin/tokens/{id}", tag = "admin", params(("id" = String, Path, description = "The token's name")),
    responses((status = 204), Problems<401, 403, 404>))]
pub(crate) async fn revoke(
    State(state): State<Arc<AdminState>>,
    Path(name): Path<String>,
    Caller(user): Caller,
) -> Result<StatusCode, Problem> {
    let who = authorize(&state, user.as_ref(), Access::Write)?;
    state.api_tokens.revoke(&who, &name).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Get the caller's scopes. For operators, auditors and any API token.
#[utoipa::path(get, path = "/api/v1/admin/access", tag = "admin",
    responses((status = 200, body = AdminAccess), Problems<401, 403>))]
pub(crate) async fn access(
    State(state): State<Arc<AdminState>>,
    Peer(peer): Peer,
    headers: HeaderMap,
) -> Result<axum::Json<AdminAccess>, Problem> {
    let (options, token) = (&state.options, bearer(&headers)?);
    let (who, scopes, manages_tokens) = match token.filter(|token| api_token::is_api_token(token)) {
        Some(token) => {
            let (id, scopes) = state.authorizer.api_token_scopes(token, peer).await?;
            (id.to_string(), scopes, false)
        }
        None => access_of_person(&state, token).await?,
    };
    Ok(axum::Json(AdminAccess {
        who,
        scopes,
        manages_tokens,
        enabled: options.admin,
        demo: options.demo,
        starts_nodes: state.admin.demo_control_dir().is_some(),
    }))
}

/// A person's name and scopes, and whether they are an operator.
async fn access_of_person(state: &AdminState, token: Option<&str>) -> Result<(String, Vec<String>, bool), Problem> {
    let (authorizer, demo) = (&state.authorizer, state.options.demo);
    let user = match token.map(|token| authorizer.tokens.verify(token)) {
        Some(token) => Some(authorizer.confirm_staff(token.map_err(invalid_token)?).await?),
        None => None,
    };
    let who = check_access(demo, user.as_ref(), Access::Read)?;
    let is_operator = check_access(demo, user.as_ref(), Access::Write).is_ok();
    let all = api_scopes().map(|(scope, _)| scope);
    let scopes = all.filter(|scope| is_operator || api_token::covers(Rights::AUDITOR, scope));
    Ok((who, scopes.map(String::from).collect(), is_operator))
}
