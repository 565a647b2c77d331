//! Axum extractors that authenticate the caller by a bearer token.

use super::{
    TokenError, Tokens, User,
    api_token::{self, ApiTokenVerifier},
};
use crate::http::{Peer, extract::ExtractorConfig, problem::Problem};
use axum::{
    extract::{FromRequestParts, MatchedPath},
    http::{HeaderMap, header, request::Parts},
};

pub(crate) fn bearer(headers: &HeaderMap) -> Result<Option<&str>, Problem> {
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

pub(crate) fn invalid_token(why: TokenError) -> Problem {
    tracing::debug!(%why, "rejected a token");
    Problem::unauthenticated(&why.to_string())
}

/// The caller, if authenticated. An invalid token is rejected even where none is required. An API token is
/// accepted only if one of its scopes covers the route.
pub(crate) struct Caller(pub(crate) Option<User>);

impl<S> FromRequestParts<S> for Caller
where
    S: AsRef<Tokens> + AsRef<ApiTokenVerifier> + AsRef<ExtractorConfig> + Send + Sync,
{
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Caller, Problem> {
        let user = match bearer(&parts.headers)? {
            None => return Ok(Caller(None)),
            Some(token) if api_token::is_api_token(token) => {
                let route = parts.extensions.get::<MatchedPath>().map_or("", MatchedPath::as_str);
                let verifier = AsRef::<ApiTokenVerifier>::as_ref(state);
                let Peer(peer) = Peer::of(parts, AsRef::<ExtractorConfig>::as_ref(state));
                // Boxed, so that the lookup does not enlarge the future of every request.
                Box::pin(api_token::authorize(verifier, token, peer, &parts.method, route)).await?
            }
            Some(token) => AsRef::<Tokens>::as_ref(state).verify(token).map_err(invalid_token)?,
        };
        Ok(Caller(Some(user)))
    }
}

/// A caller that must be authenticated.
pub(crate) struct AuthUser(pub(crate) User);

impl<S> FromRequestParts<S> for AuthUser
where
    S: AsRef<Tokens> + AsRef<ApiTokenVerifier> + AsRef<ExtractorConfig> + Send + Sync,
{
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<AuthUser, Problem> {
        let Caller(user) = Caller::from_request_parts(parts, state).await?;
        user.map(AuthUser)
            .ok_or_else(|| Problem::unauthenticated("a bearer token is required"))
    }
}
