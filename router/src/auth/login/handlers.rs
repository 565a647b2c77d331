//! Endpoints for login, token refresh and logout.
//!
//! The browser makes two requests: one is redirected to the provider, and the other is the callback with the code. The
//! callback returns a single-use refresh token in the URL fragment, which is never sent to a server, and the page
//! exchanges it immediately. Cookies never authenticate a user. They only bind a flow to the browser that started it.

use super::{
    Failure, Known, Proven,
    flow_state::{Attempt, LASTS_MS},
    link,
};
use crate::{
    accounts::guest::shown_name,
    auctions::queries::query,
    auth::{refresh_token::SessionKey, wall_ms},
    dto::UserBody,
    edge::State,
    http::{
        Json, Peer,
        problem::{EdgeCode, Problem},
    },
};
use auction::{
    Id,
    people::{Link, Person, Wish},
};
use axum::{
    extract::{Path, Query, State as FromState, rejection::QueryRejection},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

const COOKIE: &str = "rushroom-signin";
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
pub(crate) struct Way {
    /// The `{provider}` in `/auth/{provider}`.
    id: String,
    /// Display name.
    label: String,
}

/// List the identity providers.
#[utoipa::path(get, path = "/api/v1/auth/providers", responses((status = 200, body = Vec<Way>)))]
pub(crate) async fn ways(FromState(state): FromState<Arc<State>>) -> axum::Json<Vec<Way>> {
    let way = |known: &Known| Way {
        id: known.id.clone(),
        label: known.label.clone(),
    };
    axum::Json(state.providers.iter().map(way).collect())
}

/// Get the public keys that verify the cluster's tokens (RFC 7517).
#[utoipa::path(get, path = "/.well-known/jwks.json", responses((status = 200, body = serde_json::Value)))]
pub(crate) async fn jwks(FromState(state): FromState<Arc<State>>) -> axum::Json<serde_json::Value> {
    axum::Json(state.tokens.jwks())
}

#[derive(Deserialize, Default)]
#[serde(default)]
pub(crate) struct Coming {
    back: Option<String>,
    login_hint: Option<String>,
    /// A link ticket, to add the identity to an existing account.
    link: Option<String>,
    /// Set after the redirect to the public URL, to prevent a redirect loop.
    here: Option<u8>,
}

/// Start a login. Redirects (303) to the provider, which redirects back to `/auth/{provider}/callback`.
#[utoipa::path(get, path = "/auth/{provider}", params(("provider" = String, Path), ("back" = Option<String>, Query),
    ("login_hint" = Option<String>, Query), ("link" = Option<String>, Query)),
    responses((status = 303), (status = 400, body = Problem), (status = 404, body = Problem), (status = 422, body = Problem), (status = 429, body = Problem)))]
pub(crate) async fn begin(
    FromState(state): FromState<Arc<State>>,
    Peer(peer): Peer,
    Path(id): Path<String>,
    coming: Result<Query<Coming>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    state.limit_guest(peer)?;
    let coming = query(coming)?;
    let known = known(&state, &id)?;
    let base = state.public_url();
    let back = coming.back.unwrap_or_else(|| "/".into());
    // The cookie must be set on the host that receives the callback.
    let host = headers.get(header::HOST).and_then(|host| host.to_str().ok());
    let there = base.split("://").nth(1).unwrap_or_default();
    if coming.here.is_none() && host != Some(there) {
        let mut to = format!("{base}/auth/{id}?here=1&back={}", crate::auth::login::escaped(&back));
        if let Some(ticket) = &coming.link {
            to = format!("{to}&link={}", crate::auth::login::escaped(ticket));
        }
        return Ok(see(&to, None));
    }
    let redirect = format!("{base}/auth/{id}/callback");
    let wrong = |what: &str| Problem::reason(auction::Reason::Invalid).because(what);
    let now = wall_ms();
    let account = match &coming.link {
        Some(ticket) => {
            Some(link::holder(&state.seals, ticket, now).ok_or_else(|| wrong("link: no ticket, or too old"))?)
        }
        None => None,
    };
    let begun = Attempt::begin(
        &state.seals,
        &id,
        &back,
        &redirect,
        account.as_ref(),
        now,
        rand::random(),
    );
    let (attempt, cookie) = begun.ok_or_else(|| wrong("back: a path of this server"))?;
    let hint = coming.login_hint.filter(|hint| hint.len() <= HINT_MAX);
    Ok(match known.provider.ask(&attempt, hint.as_deref()).await {
        Ok(to) => see(&to, Some(&cookie_of(&base, &cookie, LASTS_MS / 1_000))),
        Err(failure) => failed(&id, &back, &failure, &base),
    })
}

#[derive(Deserialize, Default)]
#[serde(default)]
pub(crate) struct Returning {
    code: Option<String>,
    state: Option<String>,
    iss: Option<String>,
    error: Option<String>,
}

/// Finish a login. Redirects (303) to the original page with `#signed-in=KEY` for `/api/v1/auth/refresh`,
/// `#linked=PROOF` for `/api/v1/me/identities`, or `#sign-in-failed=CODE`.
#[utoipa::path(get, path = "/auth/{provider}/callback", params(("provider" = String, Path), ("code" = Option<String>, Query),
    ("state" = Option<String>, Query), ("iss" = Option<String>, Query), ("error" = Option<String>, Query)),
    responses((status = 303), (status = 400, body = Problem), (status = 404, body = Problem), (status = 429, body = Problem)))]
pub(crate) async fn callback(
    FromState(state): FromState<Arc<State>>,
    Peer(peer): Peer,
    Path(id): Path<String>,
    returning: Result<Query<Returning>, QueryRejection>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    state.limit_guest(peer)?;
    let returning = query(returning)?;
    let known = known(&state, &id)?;
    let base = state.public_url();
    let redirect = format!("{base}/auth/{id}/callback");
    let cookie = cookie_in(&headers);
    let attempt = cookie.and_then(|cookie| Attempt::read(&state.seals, cookie, &redirect, wall_ms()));
    let Some(attempt) = attempt.filter(|attempt| attempt.provider == id) else {
        return Ok(failed(
            &id,
            "/",
            &Failure::Unproven("this browser didn't begin it, or long ago"),
            &base,
        ));
    };
    Ok(match arrive(&state, known, &attempt, &returning, &headers).await {
        Ok(told) => {
            let mut response = see(&format!("{}#{told}", attempt.back), Some(&cookie_of(&base, "", 0)));
            let tail = &told[told.len().saturating_sub(ARRIVED_TAIL)..];
            let secure = secure(&base);
            let arrived = format!("{ARRIVED}={tail}; Path=/; Max-Age={ARRIVED_S}; SameSite=Lax{secure}");
            if let Ok(arrived) = HeaderValue::from_str(&arrived) {
                response.headers_mut().append(header::SET_COOKIE, arrived);
            }
            response
        }
        Err(failure) => failed(&id, &attempt.back, &failure, &base),
    })
}

/// Validates the callback and returns the URL fragment for the page: a refresh token or a link proof.
async fn arrive(
    state: &Arc<State>,
    known: &Known,
    attempt: &Attempt,
    returning: &Returning,
    headers: &HeaderMap,
) -> Result<String, Failure> {
    if returning.state.as_deref() != Some(&attempt.state) {
        return Err(Failure::Unproven("the answer to another attempt"));
    }
    if let Some(error) = &returning.error {
        let word: String = error.chars().filter(char::is_ascii_graphic).take(64).collect();
        return Err(Failure::Denied(word));
    }
    let code = returning.code.as_deref().ok_or(Failure::Unproven("no code"))?;
    let proven = known.provider.prove(attempt, code, returning.iss.as_deref()).await?;
    if let Some(account) = &attempt.link {
        let proof = link::proof(&state.seals, account, &proven, wall_ms());
        return Ok(format!("linked={proof}"));
    }
    let key = sign_in(state, proven, device(headers)).await?;
    tracing::info!(person = %key.person, provider = known.id, "signed in");
    Ok(format!("signed-in={}", key.sealed(&state.seals)))
}

/// Creates a session in the identity's own account, or in the account that it is linked to.
async fn sign_in(state: &Arc<State>, proven: Proven, device: String) -> Result<SessionKey, Failure> {
    let identity = proven.id().ok_or(Failure::Unproven("no subject"))?;
    let session = Id::parse(&format!("s-{}", crate::accounts::guest::base32(rand::random(), 12)));
    let session = session.ok_or(Failure::Unproven("no session"))?;
    let wish = Wish::SignIn {
        name: proven
            .name
            .as_deref()
            .and_then(|name| shown_name(name).ok())
            .unwrap_or_else(crate::accounts::guest::any_name),
        issuer: proven.issuer,
        subject: proven.subject,
        session: session.clone(),
        device: device.clone(),
        lasts_ms: state.options.session_ms,
    };
    let failed = |problem: Problem| match problem.code {
        "blocked" => Failure::Denied("blocked here".into()),
        code => Failure::Provider(format!("the account's shard: {code}")),
    };
    let turn = 0;
    let found = state.person(&identity, wish.clone()).await.map_err(failed)?;
    let Some(person) = found.leads.clone() else {
        let person = identity;
        return Ok(SessionKey { person, session, turn });
    };
    let enter = Wish::Link(Link::Enter {
        by: identity.clone(),
        session: session.clone(),
        device,
        lasts_ms: state.options.session_ms,
    });
    match state.person(&person, enter).await {
        Ok(_) => return Ok(SessionKey { person, session, turn }),
        Err(problem) if problem.code == "no_account" => {}
        Err(problem) => return Err(failed(problem)),
    }
    // The link is dangling: the account was deleted or does not list this identity.
    crate::accounts::identities::release(state, &person, [&identity]).await;
    let found = state.person(&identity, wish).await.map_err(failed)?;
    let own = found.leads.is_none().then_some(identity);
    let person = own.ok_or_else(|| Failure::Provider("the identity changes at this moment".into()))?;
    Ok(SessionKey { person, session, turn })
}

/// A refresh token.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct KeyBody {
    /// The most recently issued refresh token.
    key: String,
    /// On logout, ends all of the user's sessions.
    #[serde(default)]
    everywhere: bool,
}

/// An access token, its user and the next refresh token.
#[derive(Serialize, ToSchema)]
#[schema(as = Session)]
pub(crate) struct SessionBody {
    token: String,
    expires_at_ms: u64,
    user: UserBody,
    /// The single-use refresh token. Keep it secret: regular use extends the session indefinitely.
    key: String,
}

pub(crate) fn opened(state: &State, key: &str) -> Result<SessionKey, Problem> {
    SessionKey::open(&state.seals, key).ok_or_else(|| Problem::edge(EdgeCode::SessionEnded))
}

/// Exchange a refresh token for an access token and a new refresh token. Reusing an old one ends the session, except
/// within 30 seconds, so that a lost response can be retried.
#[utoipa::path(post, path = "/api/v1/auth/refresh", request_body = KeyBody,
    responses((status = 200, body = SessionBody), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 429, body = Problem)))]
pub(crate) async fn refresh(
    FromState(state): FromState<Arc<State>>,
    Json(body): Json<KeyBody>,
) -> Result<axum::Json<SessionBody>, Problem> {
    let held = opened(&state, &body.key)?;
    state.limit_person(&held.person)?;
    let wish = Wish::Turn {
        session: held.session.clone(),
        turn: held.turn,
        lasts_ms: state.options.session_ms,
    };
    let person = state.person(&held.person, wish).await?;
    let ended = || Problem::edge(EdgeCode::SessionEnded);
    let turn = person.sessions.get(&held.session).ok_or_else(ended)?.turn;
    let (token, user) = token(&state, &person)?;
    let key = SessionKey { turn, ..held }.sealed(&state.seals);
    Ok(axum::Json(SessionBody {
        token,
        expires_at_ms: user.expires_at_ms,
        user: UserBody::from(&user),
        key,
    }))
}

fn token(state: &State, person: &Person) -> Result<(String, crate::auth::User), Problem> {
    let (rights, lasts_ms) = (state.rights_of(person), state.options.access_ms);
    let minted = state.tokens.mint_for(&person.id, &person.name, rights, lasts_ms);
    minted.ok_or_else(|| Problem::edge(EdgeCode::Unavailable))
}

/// Log out of one session or all of them. Logging out everywhere also revokes existing access tokens. Otherwise they
/// expire within minutes.
#[utoipa::path(post, path = "/api/v1/auth/sign-out", request_body = KeyBody,
    responses((status = 204), (status = 401, body = Problem), (status = 429, body = Problem)))]
pub(crate) async fn sign_out(
    FromState(state): FromState<Arc<State>>,
    Json(body): Json<KeyBody>,
) -> Result<StatusCode, Problem> {
    let held = opened(&state, &body.key)?;
    state.limit_person(&held.person)?;
    let session = Some(held.session).filter(|_| !body.everywhere);
    state.person(&held.person, Wish::SignOut { session }).await?;
    if body.everywhere {
        state.deny(&held.person);
    }
    Ok(StatusCode::NO_CONTENT)
}

fn known<'a>(state: &'a State, id: &str) -> Result<&'a Known, Problem> {
    let found = state.providers.iter().find(|known| known.id == id);
    found.ok_or_else(|| Problem::edge(EdgeCode::NoSuchPath))
}

fn failed(provider: &str, back: &str, failure: &Failure, base: &str) -> Response {
    crate::metrics::sign_in(provider, failure.code());
    tracing::warn!(provider, %failure, "nobody was signed in");
    see(
        &format!("{back}#sign-in-failed={}", failure.code()),
        Some(&cookie_of(base, "", 0)),
    )
}

fn see(to: &str, cookie: Option<&str>) -> Response {
    let mut response = StatusCode::SEE_OTHER.into_response();
    let headers = response.headers_mut();
    if let Ok(to) = HeaderValue::from_str(to) {
        headers.insert(header::LOCATION, to);
    }
    if let Some(Ok(cookie)) = cookie.map(HeaderValue::from_str) {
        headers.insert(header::SET_COOKIE, cookie);
    }
    response
}

/// `SameSite=Lax`, because the cookie must accompany the provider's cross-site redirect.
fn cookie_of(base: &str, value: &str, lasts_s: u64) -> String {
    let secure = secure(base);
    format!("{COOKIE}={value}; Path=/auth; Max-Age={lasts_s}; HttpOnly; SameSite=Lax{secure}")
}

fn secure(base: &str) -> &'static str {
    if base.starts_with("https://") { "; Secure" } else { "" }
}

fn cookie_in(headers: &HeaderMap) -> Option<&str> {
    let all = headers
        .get_all(header::COOKIE)
        .iter()
        .filter_map(|value| value.to_str().ok());
    let mut pairs = all
        .flat_map(|line| line.split(';'))
        .filter_map(|pair| pair.trim().split_once('='));
    pairs.find(|(name, _)| *name == COOKIE).map(|(_, value)| value)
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
