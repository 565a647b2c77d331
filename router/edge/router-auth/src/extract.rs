//! Axum extractors that authenticate the caller by a bearer token. They differ in when they read the caller's account:
//!
//! | Extractor | Token | Reads the account | Banned account |
//! |---|---|---|---|
//! | [`AuthUser`] | required | always | refused |
//! | [`TokenUser`] | required | never, and grants bidding at most | accepted |
//! | [`Bidder`] | required | never, and adds the token's standing | accepted |
//! | [`Caller`] | optional | for staff, and grants others bidding at most | unprivileged |
//! | [`ConfirmedCaller`] | optional | always | unprivileged |
//!
//! An invalid token is rejected even where none is required. An API token is accepted only if one of its scopes covers
//! the route.

use super::{Authorizer, User, VerifiedToken, api_token, invalid_token};
use auction::Actor;
use axum::{
    extract::{FromRequestParts, MatchedPath},
    http::{HeaderMap, header, request::Parts},
};
use router_core::http::{Peer, extract::ExtractorConfig, problem::Problem};
use site_types::destination::Destination;

pub fn bearer(headers: &HeaderMap) -> Result<Option<&str>, Problem> {
    let Some(value) = headers.get(header::AUTHORIZATION) else {
        return Ok(None);
    };
    let token = value.to_str().ok().and_then(|v| {
        let (scheme, token) = v.split_once(' ')?;
        scheme.eq_ignore_ascii_case("bearer").then_some(token.trim())
    });
    let invalid = || Problem::unauthenticated("Authorization must be a bearer token");
    token.map(Some).ok_or_else(invalid)
}

pub fn missing_token() -> Problem {
    Problem::unauthenticated("a bearer token is required")
}

/// Authenticates a request, if it has a token. `confirm` decides the rights of an access token's holder.
async fn authenticate<'a, S, F>(
    parts: &Parts,
    state: &'a S,
    confirm: impl FnOnce(&'a Authorizer, VerifiedToken) -> F,
) -> Result<Option<User>, Problem>
where
    S: AsRef<Authorizer> + AsRef<ExtractorConfig>,
    F: Future<Output = Result<User, Problem>>,
{
    let authorizer: &Authorizer = state.as_ref();
    let user = match bearer(&parts.headers)? {
        None => return Ok(None),
        Some(token) if api_token::is_api_token(token) => {
            let route = parts.extensions.get::<MatchedPath>().map_or("", MatchedPath::as_str);
            let Peer(peer) = Peer::of(parts, AsRef::<ExtractorConfig>::as_ref(state));
            // Boxed, so that the lookup does not enlarge the future of every request.
            Box::pin(authorizer.confirm_api_token(token, peer, &parts.method, route)).await?
        }
        Some(token) => {
            let token = authorizer.tokens.verify(token).map_err(invalid_token)?;
            confirm(authorizer, token).await?
        }
    };
    Ok(Some(user))
}

/// A caller that must be authenticated, with the roles that the account has now.
pub struct AuthUser(pub User);

impl<S: AsRef<Authorizer> + AsRef<ExtractorConfig> + Send + Sync> FromRequestParts<S> for AuthUser {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<AuthUser, Problem> {
        let user = authenticate(parts, state, Authorizer::confirm).await?;
        user.map(AuthUser).ok_or_else(missing_token)
    }
}

/// The holder of an access token or a data token. For what a banned user may still do.
pub struct TokenUser(pub User);

impl<S: AsRef<Authorizer> + Send + Sync> FromRequestParts<S> for TokenUser {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<TokenUser, Problem> {
        let authorizer: &Authorizer = state.as_ref();
        let token = authorizer.tokens.verify_access_or_data_token(user_token(parts)?);
        Ok(TokenUser(User::unprivileged(token.map_err(invalid_token)?)))
    }
}

/// The author of a bid and their destination, which must not cost a read.
pub struct Bidder(pub Actor, pub Option<Destination>);

impl<S: AsRef<Authorizer> + Send + Sync> FromRequestParts<S> for Bidder {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Bidder, Problem> {
        let authorizer: &Authorizer = state.as_ref();
        let token = authorizer.tokens.verify(user_token(parts)?).map_err(invalid_token)?;
        Ok(Bidder(authorizer.tokens.bidder(&token), token.ships_to))
    }
}

fn user_token(parts: &Parts) -> Result<&str, Problem> {
    let token = bearer(&parts.headers)?.ok_or_else(missing_token)?;
    if api_token::is_api_token(token) {
        return Err(api_token::wrong_route());
    }
    Ok(token)
}

/// The caller, if authenticated. An account has the seller role here only if it is staff too.
pub struct Caller(pub Option<User>);

impl<S: AsRef<Authorizer> + AsRef<ExtractorConfig> + Send + Sync> FromRequestParts<S> for Caller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Caller, Problem> {
        authenticate(parts, state, Authorizer::confirm_staff).await.map(Caller)
    }
}

/// The caller, if authenticated, of a public route whose response depends on the seller role.
pub struct ConfirmedCaller(pub Option<User>);

impl<S: AsRef<Authorizer> + AsRef<ExtractorConfig> + Send + Sync> FromRequestParts<S> for ConfirmedCaller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<ConfirmedCaller, Problem> {
        let user = authenticate(parts, state, Authorizer::confirm_or_downgrade).await?;
        Ok(ConfirmedCaller(user))
    }
}
