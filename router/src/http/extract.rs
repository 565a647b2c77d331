//! Axum extractors for the caller, client address, auction id, idempotency key and JSON body. All reject with a
//! [`Problem`].

use super::problem::{EdgeCode, Problem};
use crate::{
    auth::{TokenError, User},
    edge::AppState,
};
use auction::{AuctionId, Id, Reason};
use axum::{
    body::{Bytes, to_bytes},
    extract::{ConnectInfo, FromRequest, FromRequestParts, Path, Request},
    http::{HeaderMap, header, request::Parts},
};
use serde::de::DeserializeOwned;
use std::{
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::Arc,
};

fn bearer(headers: &HeaderMap) -> Result<Option<&str>, Problem> {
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

fn invalid_token(why: TokenError) -> Problem {
    tracing::debug!(%why, "a token was refused");
    Problem::unauthenticated(&why.to_string())
}

/// The caller, if authenticated. An invalid token is rejected even where none is required.
pub(crate) struct Caller(pub(crate) Option<User>);

impl FromRequestParts<Arc<AppState>> for Caller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &Arc<AppState>) -> Result<Caller, Problem> {
        let user = bearer(&parts.headers)?.map(|token| state.tokens.verify(token));
        user.transpose().map(Caller).map_err(invalid_token)
    }
}

/// A caller that must be authenticated.
pub(crate) struct AuthUser(pub(crate) User);

impl FromRequestParts<Arc<AppState>> for AuthUser {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &Arc<AppState>) -> Result<AuthUser, Problem> {
        let Caller(user) = Caller::from_request_parts(parts, state).await?;
        user.map(AuthUser)
            .ok_or_else(|| Problem::unauthenticated("a token is needed"))
    }
}

/// A publisher to the auction in the path, authenticated by an access token or by a stream key for that auction.
pub(crate) struct Publisher(pub(crate) User);

impl FromRequestParts<Arc<AppState>> for Publisher {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &Arc<AppState>) -> Result<Publisher, Problem> {
        let AuctionPath(auction) = AuctionPath::from_request_parts(parts, state).await?;
        let token = bearer(&parts.headers)?.ok_or_else(|| Problem::unauthenticated("a token is needed"))?;
        let (user, scope) = state.tokens.verify_publisher(token).map_err(invalid_token)?;
        if let Some(scope) = scope {
            if scope != auction {
                return Err(Problem::reason(Reason::Auth).with_detail("this stream key is for another auction"));
            }
            state.check_seller_account(&user.id).await?;
        }
        Ok(Publisher(user))
    }
}

/// The client's address, for rate limits.
pub(crate) struct Peer(pub(crate) IpAddr);

impl FromRequestParts<Arc<AppState>> for Peer {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &Arc<AppState>) -> Result<Peer, Problem> {
        let address = parts
            .extensions
            .get::<ConnectInfo<SocketAddr>>()
            .map(|info| info.0.ip());
        let address = address.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        let client = state.options.proxies.client(address, &parts.headers);
        // Loopback is exempt from limits. Clients behind an untrusted local proxy must not inherit that, so they share
        // one limited address.
        let is_forwarded = client.to_canonical().is_loopback() && parts.headers.contains_key("x-forwarded-for");
        Ok(Peer(if is_forwarded {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED)
        } else {
            client
        }))
    }
}

/// The auction id in the path. A malformed id is a 404.
pub(crate) struct AuctionPath(pub(crate) AuctionId);

impl FromRequestParts<Arc<AppState>> for AuctionPath {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &Arc<AppState>) -> Result<AuctionPath, Problem> {
        let path = Path::<String>::from_request_parts(parts, state).await;
        let id = path.ok().and_then(|Path(text)| Id::parse(&text));
        id.map(AuctionPath).ok_or_else(|| Problem::reason(Reason::NotFound))
    }
}

/// The `Idempotency-Key`, if any.
pub(crate) struct IdempotencyKey(pub(crate) Option<Id>);

impl FromRequestParts<Arc<AppState>> for IdempotencyKey {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &Arc<AppState>) -> Result<IdempotencyKey, Problem> {
        let Some(value) = parts.headers.get("idempotency-key") else {
            return Ok(IdempotencyKey(None));
        };
        let id = value.to_str().ok().and_then(Id::parse);
        let invalid = || Problem::reason(Reason::Invalid).with_detail("Idempotency-Key: 1 to 64 of A-Z a-z 0-9 _ -");
        id.map(|id| IdempotencyKey(Some(id))).ok_or_else(invalid)
    }
}

/// Reads a body of at most `max` bytes.
pub(crate) async fn body(request: Request, max: usize) -> Result<Bytes, Problem> {
    let declared = request
        .headers()
        .get(header::CONTENT_LENGTH)
        .and_then(|v| v.to_str().ok()?.parse::<u64>().ok());
    let too_large = || Problem::edge(EdgeCode::TooLarge).with_detail(format!("at most {max} bytes"));
    if declared.is_some_and(|n| n > max as u64) {
        return Err(too_large());
    }
    to_bytes(request.into_body(), max).await.map_err(|error| {
        // Axum reports an exceeded limit and a broken body with the same error type.
        let limit = std::error::Error::source(&error).is_some_and(|e| e.to_string().contains("limit"));
        if limit {
            too_large()
        } else {
            Problem::edge(EdgeCode::BadRequest)
        }
    })
}

/// Whether the content type is `expected`, ignoring parameters.
pub(crate) fn has_content_type(headers: &HeaderMap, expected: &str) -> bool {
    let value = headers
        .get(header::CONTENT_TYPE)
        .and_then(|v| v.to_str().ok())
        .unwrap_or_default();
    value
        .split(';')
        .next()
        .unwrap_or_default()
        .trim()
        .eq_ignore_ascii_case(expected)
}

/// Rewrites `5.0` as `5`. JSON treats both as integers and some clients send the former, which serde rejects.
fn strip_zero_fractions(json: &[u8]) -> Vec<u8> {
    let (mut out, mut rest) = (Vec::with_capacity(json.len()), json);
    let (mut quoted, mut escaped) = (false, false);
    while let Some((&byte, after)) = rest.split_first() {
        rest = after;
        // Outside strings, a dot can only be part of a number.
        if byte == b'.' && !quoted {
            let digits = after.iter().take_while(|c| c.is_ascii_digit()).count();
            let (fraction, more) = after.split_at(digits);
            let none = !fraction.is_empty() && fraction.iter().all(|c| *c == b'0');
            if none && !matches!(more.first(), Some(b'e' | b'E')) {
                rest = more;
                continue;
            }
        }
        quoted ^= byte == b'"' && !escaped;
        escaped = byte == b'\\' && !escaped;
        out.push(byte);
    }
    out
}

/// A JSON object body. An empty body counts as `{}`.
pub(crate) struct Json<T>(pub(crate) T);

impl<T: DeserializeOwned> FromRequest<Arc<AppState>> for Json<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &Arc<AppState>) -> Result<Json<T>, Problem> {
        let json = has_content_type(request.headers(), "application/json");
        let bytes = body(request, state.options.body_max).await?;
        if !json && !bytes.is_empty() {
            return Err(Problem::edge(EdgeCode::Unsupported).with_detail("send application/json"));
        }
        let bytes: &[u8] = if bytes.is_empty() { b"{}" } else { &bytes };
        // Serde would also accept an array as a struct, field by field.
        if bytes.trim_ascii_start().first() != Some(&b'{') {
            let parsed = serde_json::from_slice::<serde::de::IgnoredAny>(bytes);
            return Err(parsed.map_or_else(
                |error| Problem::json(&error),
                |_| Problem::edge(EdgeCode::BadRequest).with_detail("the body must be a JSON object"),
            ));
        }
        serde_json::from_slice(bytes)
            .or_else(|error| serde_json::from_slice(&strip_zero_fractions(bytes)).map_err(|_| error))
            .map(Json)
            .map_err(|error| Problem::json(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::strip_zero_fractions;

    #[test]
    fn zero_fractions_are_stripped_outside_strings() {
        let table = [
            (r#"{"a":5.0,"a":[-6.000 ,7.50]}"#, r#"{"a":5,"a":[-6 ,7.50]}"#),
            (r#"{"5.0":"5.0 \" 5.0","b":1.0e3}"#, r#"{"5.0":"5.0 \" 5.0","b":1.0e3}"#),
            (r#"{"\\":5.0,"b":5.}"#, r#"{"\\":5,"b":5.}"#),
        ];
        for (from, to) in table {
            assert_eq!(
                String::from_utf8_lossy(&strip_zero_fractions(from.as_bytes())),
                to,
                "{from}"
            );
        }
    }
}
