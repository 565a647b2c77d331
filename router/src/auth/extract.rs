//! Axum extractors that authenticate the caller by a bearer token.

use super::{TokenError, Tokens, User};
use crate::http::problem::Problem;
use axum::{
    extract::FromRequestParts,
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

/// The caller, if authenticated. An invalid token is rejected even where none is required.
pub(crate) struct Caller(pub(crate) Option<User>);

impl<S: AsRef<Tokens> + Send + Sync> FromRequestParts<S> for Caller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Caller, Problem> {
        let user = bearer(&parts.headers)?.map(|token| state.as_ref().verify(token));
        user.transpose().map(Caller).map_err(invalid_token)
    }
}

/// A caller that must be authenticated.
pub(crate) struct AuthUser(pub(crate) User);

impl<S: AsRef<Tokens> + Send + Sync> FromRequestParts<S> for AuthUser {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<AuthUser, Problem> {
        let Caller(user) = Caller::from_request_parts(parts, state).await?;
        user.map(AuthUser)
            .ok_or_else(|| Problem::unauthenticated("a bearer token is required"))
    }
}
