//! Endpoints for login, token refresh and logout.
//!
//! The browser makes two requests: one is redirected to the provider, and the other is the callback with the code. The
//! callback returns a single-use refresh token in the URL fragment, which is never sent to a server, and the page
//! exchanges it immediately. Cookies never authenticate a user. They only bind a flow to the browser that started it.

use super::{AccountsState, home, refresh_retry};
use auction::Id;
use axum::{
    extract::{Path, Query, State, rejection::QueryRejection},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use marketplace::account::{Account, AccountOp, LinkOp, is_home_of};
use router_auth::{
    JsonWebKeySet, VerifiedToken, granted_rights,
    login::{
        LoginError, ProviderEntry, VerifiedIdentity,
        flow_cookies::{CookieChange, FlowCookies},
        flow_state::LoginFlow,
        link, percent_encode,
    },
    refresh_token::RefreshToken,
};
use router_core::{
    dto::SessionBody,
    http::{
        Peer, RenamedJson,
        cookies::request_cookies,
        problem::{EdgeCode, Problem, Problems},
        query,
    },
    util::{ids::base32, time::wall_ms},
};
use router_outbound::unlink;
use router_site::social::user_directory;
use router_users::{revocations::Reach, vetting::standing};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// Lets the page check that the URL fragment was issued to this browser. Otherwise a link could log a victim in to an
/// attacker's account.
const ARRIVED: &str = "rushroom-arrived";
/// Number of trailing characters of the fragment that the cookie repeats.
const ARRIVED_TAIL: usize = 16;
const ARRIVED_S: u64 = 60;
/// Maximum length of `login_hint`.
const HINT_MAX: usize = 128;

/// An identity provider.
#[derive(Serialize, ToSchema)]
#[schema(as = Provider)]
pub(crate) struct ProviderBody {
    /// The `{provider}` in `/auth/{provider}`.
    id: String,
    /// Display name.
    label: String,
    /// The `issuer` of the accounts and identities from this provider.
    issuer: String,
}

/// List the identity providers.
#[utoipa::path(get, path = "/api/v1/auth/providers", tag = "signin",
    responses((status = 200, body = Vec<ProviderBody>)))]
pub(crate) async fn providers(State(state): State<Arc<AccountsState>>) -> axum::Json<Vec<ProviderBody>> {
    let to_body = |entry: &ProviderEntry| ProviderBody {
        id: entry.id.clone(),
        label: entry.label.clone(),
        issuer: entry.issuer.clone(),
    };
    axum::Json(state.providers.iter().map(to_body).collect())
}

/// Get the public keys that verify the cluster's tokens (RFC 7517).
#[utoipa::path(get, path = "/.well-known/jwks.json", tag = "signin",
    responses((status = 200, body = JsonWebKeySet)))]
pub(crate) async fn jwks(State(state): State<Arc<AccountsState>>) -> axum::Json<JsonWebKeySet> {
    axum::Json(state.tokens.jwks())
}

#[derive(Deserialize, Default)]
#[serde(default)]
pub(crate) struct LoginQuery {
    back: Option<String>,
    login_hint: Option<String>,
    prompt: Option<String>,
    errors: Option<String>,
    /// A link ticket, to add the identity to an existing account.
    link: Option<String>,
    /// Set after the redirect to the public URL, to prevent a redirect loop.
    here: Option<u8>,
}

/// Start a login. Redirects (303) to the provider, which redirects back to `/auth/{provider}/callback`.
///
/// `back` is the path on this site to return to. `link` is a ticket from `/api/v1/me/identities/ticket`.
///
/// A browser remembers up to ten logins for a week, so each tab returns to its own page. A user who spends over ten
/// minutes at the provider is redirected through it once more. A link is never restarted, and needs a new ticket.
#[utoipa::path(get, path = "/auth/{provider}", tag = "signin",
    params(("provider" = String, Path), ("back" = Option<String>, Query),
    ("login_hint" = Option<String>, Query), ("link" = Option<String>, Query),
    ("errors" = Option<String>, Query, description = "`detailed` enables further failure codes and `#banned=TOKEN`."),
    ("prompt" = Option<String>, Query, description = "`select_account` lets the user choose another account.")),
    responses((status = 303), Problems<400, 404, 422, 429>))]
pub(crate) async fn begin(
    State(state): State<Arc<AccountsState>>,
    Peer(peer): Peer,
    Path(id): Path<String>,
    params: Result<Query<LoginQuery>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    state.limits.check_guest(peer)?;
    let params = query(params)?;
    let entry = find_provider(&state, &id)?;
    let base = state.routes.public_url(&state.options.public_url);
    let back = params.back.unwrap_or_else(|| "/".into());
    let hint = params.login_hint.filter(|hint| hint.len() <= HINT_MAX);
    // The cookie must be set on the host that receives the callback.
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    let public_host = base.split("://").nth(1).unwrap_or_default();
    if params.here.is_none() && host != Some(public_host) {
        let mut to = format!("{base}/auth/{id}?here=1&back={}", percent_encode(&back));
        for (name, value) in [
            ("link", &params.link),
            ("prompt", &params.prompt),
            ("errors", &params.errors),
            ("login_hint", &hint),
        ] {
            if let Some(value) = value {
                to = format!("{to}&{name}={}", percent_encode(value));
            }
        }
        return Ok(see_other(&to));
    }
    let redirect = format!("{base}/auth/{id}/callback");
    let invalid = |field: &str, why: &str| Problem::reason(auction::Reason::Invalid).with_field(field, why);
    let now = wall_ms();
    let ticket = params.link.as_deref();
    let is_detailed = params.errors.as_deref() == Some("detailed");
    let account = ticket.and_then(|ticket| link::verify_ticket(&state.signer, ticket, now));
    let bad_ticket = ticket.filter(|_| account.is_none());
    if bad_ticket.is_some_and(|ticket| !is_detailed || !link::is_ticket(&state.signer, ticket)) {
        return Err(invalid("link", "invalid or expired ticket"));
    }
    let mut begun = LoginFlow::begin(
        &state.signer,
        &id,
        &back,
        &redirect,
        account.as_ref(),
        now,
        rand::random(),
    );
    if is_detailed {
        begun = begun.and_then(|(flow, cookie)| flow.with_detailed_errors(&state.signer, &cookie));
    }
    let (mut flow, cookie) = begun.ok_or_else(|| invalid("back", "must be a path on this server"))?;
    if bad_ticket.is_some() {
        return Ok(flow_failed(&flow, &LoginError::Expired("the link ticket")));
    }
    // The provider's session is often that of an identity which the account already has.
    flow.chooses_account = account.is_some() || params.prompt.as_deref() == Some("select_account");
    let changes = flow_cookies(&state, &redirect, &headers).add(&flow, &cookie);
    Ok(match entry.provider.authorization_url(&flow, hint.as_deref()).await {
        Ok(to) => with_cookies(see_other(&to), &base, changes),
        Err(failure) => flow_failed(&flow, &failure),
    })
}

#[derive(Deserialize, Default)]
#[serde(default)]
pub(crate) struct CallbackQuery {
    code: Option<String>,
    state: Option<String>,
    iss: Option<String>,
    error: Option<String>,
}

/// Finish a login. Redirects (303) to the original page with `#signed-in=KEY` for `/api/v1/auth/refresh`,
/// `#linked=PROOF` for `/api/v1/me/identities`, or `#sign-in-failed=CODE`. An expired or used login is sent through
/// the provider once more.
/// With `errors=detailed`, a banned user gets `#banned=TOKEN`, which can only read, export and delete their account.
///
/// `CODE` is `denied` (the user cancelled, or the provider refused them), `provider` (it is down, or sent an invalid
/// response) or `unproven` (the response belongs to no login of this browser).
///
/// `errors=detailed` adds `blocked` (the account is banned and erased), `expired` (the login expired twice in a row, or
/// a link has expired or is complete), `misconfigured` (the site's client secret, scopes, algorithms or clock are
/// wrong) and `unavailable` (the cluster could not store the session).
#[utoipa::path(get, path = "/auth/{provider}/callback", tag = "signin",
    params(("provider" = String, Path), ("code" = Option<String>, Query),
    ("state" = Option<String>, Query), ("iss" = Option<String>, Query), ("error" = Option<String>, Query)),
    responses((status = 303), Problems<400, 404, 429>))]
pub(crate) async fn callback(
    State(state): State<Arc<AccountsState>>,
    Peer(peer): Peer,
    Path(id): Path<String>,
    params: Result<Query<CallbackQuery>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    state.limits.check_guest(peer)?;
    let params = query(params)?;
    let entry = find_provider(&state, &id)?;
    let base = state.routes.public_url(&state.options.public_url);
    let redirect = format!("{base}/auth/{id}/callback");
    let cookies = flow_cookies(&state, &redirect, &headers);
    let Some(flow) = cookies.find(&id, params.state.as_deref().unwrap_or_default()) else {
        let failure = LoginError::Invalid("no flow cookie matches the state");
        return Ok(failed(&id, cookies.fallback_path(), &failure, failure.basic_code()));
    };
    let mut changes = cookies.finish(&state.signer, flow);
    let mut outcome = finish_login(&state, entry, flow, &params, &headers).await;
    if matches!(outcome, Err(LoginError::Expired(_)))
        && let Some((next, cookie)) = flow.restart(&state.signer, wall_ms(), rand::random())
    {
        match entry.provider.authorization_url(&next, None).await {
            Ok(to) => {
                changes.extend(cookies.add(&next, &cookie));
                return Ok(with_cookies(see_other(&to), &base, changes));
            }
            Err(failure) => outcome = Err(failure),
        }
    }
    Ok(match outcome {
        Ok(fragment) => {
            router_core::metrics::login_succeeded(&id);
            let mut response = with_cookies(see_other(&format!("{}#{fragment}", flow.return_path)), &base, changes);
            let tail = &fragment[fragment.len().saturating_sub(ARRIVED_TAIL)..];
            let secure = secure(&base);
            let arrived = format!("{ARRIVED}={tail}; Path=/; Max-Age={ARRIVED_S}; SameSite=Lax{secure}");
            if let Ok(arrived) = HeaderValue::from_str(&arrived) {
                response.headers_mut().append(header::SET_COOKIE, arrived);
            }
            response
        }
        Err(failure) => with_cookies(flow_failed(flow, &failure), &base, changes),
    })
}

/// Validates the callback and returns the URL fragment for the page: a refresh token, link proof or data token.
async fn finish_login(
    state: &Arc<AccountsState>,
    entry: &ProviderEntry,
    flow: &LoginFlow,
    params: &CallbackQuery,
    headers: &HeaderMap,
) -> Result<String, LoginError> {
    if let Some(error) = &params.error {
        return Err(LoginError::from_callback(error));
    }
    if !flow.is_open(wall_ms()) {
        return Err(LoginError::Expired("the flow"));
    }
    let code = params.code.as_deref().ok_or(LoginError::Invalid("no code"))?;
    let exchanged = entry.provider.exchange_code(flow, code, params.iss.as_deref()).await;
    entry.health.observe(flow, exchanged.as_ref().err());
    let verified = exchanged?;
    unlink::remember(&state.commerce, &verified).await;
    if let Some(account) = &flow.link {
        let proof = link::proof(&state.signer, account, &verified, wall_ms());
        return Ok(format!("linked={proof}"));
    }
    let (email, is_email_verified) = (verified.email.clone(), verified.is_email_verified);
    let identity = verified.id().ok_or(LoginError::Invalid("no subject"))?;
    let key = match sign_in(state, verified, device(headers)).await {
        Err(LoginError::Blocked) if flow.has_detailed_errors => {
            return Ok(format!("banned={}", data_token(state, &identity).await?));
        }
        result => result?,
    };
    // A linked identity's address would redirect the user's e-mail, and outlast the link.
    let email = email.filter(|_| key.account == identity || is_home_of(&key.account, &identity));
    if let Ok(account) = state.accounts.command(&key.account, AccountOp::Read).await {
        user_directory::update(&state.social, &account, email.as_deref()).await;
        commerce::inbox::staff::enroll(&state.commerce, &account.id, account.rights).await;
    }
    if let Some(address) = email.filter(|_| is_email_verified) {
        router_inbox::email_settings::adopt_at_sign_in(&state.commerce, &key.account, &address, headers).await;
    }
    tracing::info!(account = %key.account, provider = entry.id, "signed in");
    Ok(format!("signed-in={}", key.encode(&state.signer)))
}

/// The token with which a banned user exports or erases their data. An erased account has none.
async fn data_token(state: &AccountsState, identity: &Id) -> Result<String, LoginError> {
    let found = state.accounts.find_by_identity(identity).await;
    let found = found.map_err(|problem| LoginError::Unavailable(problem.code))?;
    let ttl_ms = state.options.access_token_ttl_ms;
    let token = found.and_then(|account| state.tokens.mint_data_token(&account.id, ttl_ms));
    token.ok_or(LoginError::Blocked)
}

/// Creates a session in the identity's own account, or in the account that it is linked to.
async fn sign_in(
    state: &Arc<AccountsState>,
    verified: VerifiedIdentity,
    device: String,
) -> Result<RefreshToken, LoginError> {
    let identity = verified.id().ok_or(LoginError::Invalid("no subject"))?;
    let session = Id::parse(&format!("s-{}", base32(rand::random(), 12)));
    let session = session.ok_or(LoginError::Invalid("no session"))?;
    let command = AccountOp::SignIn {
        name: state.name_policy.initial(verified.name.as_deref()).into_string(),
        issuer: verified.issuer,
        subject: verified.subject,
        session: session.clone(),
        device: device.clone(),
        idle_timeout_ms: state.options.session_ttl_ms,
    };
    let failed = |problem: Problem| match problem.code {
        "blocked" => LoginError::Blocked,
        code => LoginError::Unavailable(code),
    };
    let rotation = 0;
    let found = home::sign_in(state, &identity, command.clone()).await.map_err(failed)?;
    // A home id takes the identity's place.
    let identity = found.id.clone();
    let Some(account) = found.alias_of.clone() else {
        let account = identity;
        return Ok(RefreshToken {
            account,
            session,
            rotation,
        });
    };
    let enter = AccountOp::Link(LinkOp::SignIn {
        by: identity.clone(),
        session: session.clone(),
        device,
        idle_timeout_ms: state.options.session_ttl_ms,
    });
    match state.accounts.command(&account, enter).await {
        Ok(_) => {
            return Ok(RefreshToken {
                account,
                session,
                rotation,
            });
        }
        Err(problem) if problem.is(EdgeCode::NoAccount) => {}
        Err(problem) => return Err(failed(problem)),
    }
    // The link is dangling: the account was deleted or does not list this identity.
    super::aliases::release(state, &account, [&identity]).await;
    let found = home::sign_in_at(state, &identity, command).await.map_err(failed)?;
    let own = found.alias_of.is_none().then_some(identity);
    let account = own.ok_or(LoginError::Unavailable("the identity is being relinked"))?;
    Ok(RefreshToken {
        account,
        session,
        rotation,
    })
}

/// A refresh token.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct RefreshRequest {
    /// The most recently issued refresh token.
    refresh_token: String,
    /// On logout, ends all of the user's sessions.
    #[serde(default)]
    everywhere: bool,
}

/// Exchange a refresh token for an access token and a new refresh token.
///
/// After a lost response, send the same token again. That works until its successor has been used, or for 30 seconds
/// with the token of a login. A retry after 30 seconds voids the lost token. Any other old token ends the session.
#[utoipa::path(post, path = "/api/v1/auth/refresh", tag = "signin", request_body = RefreshRequest,
    responses((status = 200, body = SessionBody), Problems<401, 403, 429>))]
pub(crate) async fn refresh(
    State(state): State<Arc<AccountsState>>,
    RenamedJson(body): RenamedJson<RefreshRequest>,
) -> Result<(HeaderMap, axum::Json<SessionBody>), Problem> {
    let refresh_token = RefreshToken::parse(&state.signer, &body.refresh_token)?;
    state.limits.check_account(&refresh_token.account)?;
    let account = Box::pin(refresh_retry::rotate(&state, &refresh_token)).await?;
    let ended = || Problem::edge(EdgeCode::SessionEnded);
    let rotation = account
        .sessions
        .get(&refresh_token.session)
        .ok_or_else(ended)?
        .generation;
    let (token, user) = token(&state, &account).await?;
    let headers = crate::names::prompt_headers(&account, &refresh_token);
    let next_token = RefreshToken {
        rotation,
        ..refresh_token
    }
    .encode(&state.signer);
    Ok((
        headers,
        axum::Json(SessionBody(api::Session {
            token,
            expires_at_ms: user.expires_at_ms,
            user: api::User::from(&user),
            refresh_token: Some(next_token),
        })),
    ))
}

async fn token(state: &AccountsState, account: &Account) -> Result<(String, VerifiedToken), Problem> {
    let (rights, lasts_ms) = (
        granted_rights(&state.options, account),
        state.options.access_token_ttl_ms,
    );
    let standing = Box::pin(standing::for_token(&state.options, &state.commerce, &account.id)).await;
    let minted = state.tokens.mint_with_destination(
        &account.id,
        &account.name,
        rights,
        standing.bits,
        standing.ships_to,
        lasts_ms,
    );
    minted.ok_or_else(|| Problem::edge(EdgeCode::Unavailable))
}

/// Log out of one session or all of them. Logging out everywhere also revokes access tokens and stream keys, and stops
/// the user's video streams. Otherwise access tokens expire within minutes.
#[utoipa::path(post, path = "/api/v1/auth/sign-out", tag = "signin", request_body = RefreshRequest,
    responses((status = 204), Problems<401, 429>))]
pub(crate) async fn sign_out(
    State(state): State<Arc<AccountsState>>,
    RenamedJson(body): RenamedJson<RefreshRequest>,
) -> Result<StatusCode, Problem> {
    let refresh_token = RefreshToken::parse(&state.signer, &body.refresh_token)?;
    state.limits.check_account(&refresh_token.account)?;
    let RefreshToken { account, session, .. } = refresh_token;
    if !body.everywhere {
        let session = Some(session);
        state.accounts.command(&account, AccountOp::SignOut { session }).await?;
        return Ok(StatusCode::NO_CONTENT);
    }
    let current = state.accounts.command(&account, AccountOp::Read).await?;
    let reach = if current.sessions.contains_key(&session) {
        Reach::TokensAndStreams
    } else if current.sessions.is_empty() {
        // Probably a retry.
        Reach::Tokens
    } else {
        // A stolen token would otherwise end its owner's later sessions and streams for ever.
        return Err(Problem::edge(EdgeCode::SessionEnded));
    };
    state
        .withdraw_access(&account, AccountOp::SignOut { session: None }, reach)
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

fn find_provider<'a>(state: &'a AccountsState, id: &str) -> Result<&'a ProviderEntry, Problem> {
    let found = state.providers.iter().find(|entry| entry.id == id);
    found.ok_or_else(|| Problem::edge(EdgeCode::NoSuchPath))
}

fn flow_failed(flow: &LoginFlow, failure: &LoginError) -> Response {
    let code = if flow.has_detailed_errors {
        failure.code()
    } else {
        failure.basic_code()
    };
    failed(&flow.provider, &flow.return_path, failure, code)
}

fn failed(provider: &str, back: &str, failure: &LoginError, code: &str) -> Response {
    router_core::metrics::login_failed(provider, failure.code());
    tracing::warn!(provider, %failure, "login failed");
    see_other(&format!("{back}#sign-in-failed={code}"))
}

fn see_other(to: &str) -> Response {
    let mut response = StatusCode::SEE_OTHER.into_response();
    if let Ok(to) = HeaderValue::from_str(to) {
        response.headers_mut().insert(header::LOCATION, to);
    }
    response
}

/// `SameSite=Lax`, because the cookies must accompany the provider's cross-site redirect.
fn with_cookies(mut response: Response, base: &str, changes: Vec<CookieChange>) -> Response {
    let secure = secure(base);
    for CookieChange { name, value, max_age_s } in changes {
        let cookie = format!("{name}={value}; Path=/auth; Max-Age={max_age_s}; HttpOnly; SameSite=Lax{secure}");
        if let Ok(cookie) = HeaderValue::from_str(&cookie) {
            response.headers_mut().append(header::SET_COOKIE, cookie);
        }
    }
    response
}

fn secure(base: &str) -> &'static str {
    if base.starts_with("https://") { "; Secure" } else { "" }
}

fn flow_cookies<'a>(state: &AccountsState, redirect: &str, headers: &'a HeaderMap) -> FlowCookies<'a> {
    FlowCookies::parse(&state.signer, redirect, request_cookies(headers))
}

/// A short browser and OS label for the session list.
fn device(headers: &HeaderMap) -> String {
    let agent = headers
        .get(header::USER_AGENT)
        .and_then(|agent| agent.to_str().ok())
        .unwrap_or_default();
    // Order matters, because user agents also name the browsers that they derive from.
    let browsers = [
        ("Edg", "Edge"),
        ("OPR", "Opera"),
        ("Firefox", "Firefox"),
        ("Chrome", "Chrome"),
        ("Safari", "Safari"),
    ];
    let systems = [
        ("Android", "Android"),
        ("iPhone", "iPhone"),
        ("iPad", "iPad"),
        ("Windows", "Windows"),
        ("Mac", "macOS"),
        ("Linux", "Linux"),
    ];
    let found = |table: &[(&str, &'static str)]| {
        table
            .iter()
            .find(|(part, _)| agent.contains(part))
            .map(|(_, name)| *name)
    };
    match (found(&browsers), found(&systems)) {
        (Some(browser), Some(system)) => format!("{browser}, {system}"),
        (Some(one), None) | (None, Some(one)) => one.into(),
        (None, None) => String::new(),
    }
}
