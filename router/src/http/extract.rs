//! Axum extractors for the caller, client address, auction id, idempotency key and JSON body. All reject with a
//! [`Problem`].

use super::problem::{EdgeCode, Problem};
use crate::{
    auth::{Refused, User},
    edge::State,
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
    let wrong = || Problem::unsigned("Authorization is no bearer token");
    token.map(Some).ok_or_else(wrong)
}

fn unproven(why: Refused) -> Problem {
    tracing::debug!(%why, "a token was refused");
    Problem::unsigned(&why.to_string())
}

/// The caller, if authenticated. An invalid token is rejected even where none is required.
pub(crate) struct Caller(pub(crate) Option<User>);

impl FromRequestParts<Arc<State>> for Caller {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &Arc<State>) -> Result<Caller, Problem> {
        let user = bearer(&parts.headers)?.map(|token| state.tokens.verify(token));
        user.transpose().map(Caller).map_err(unproven)
    }
}

/// A caller that must be authenticated.
pub(crate) struct Signed(pub(crate) User);

impl FromRequestParts<Arc<State>> for Signed {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &Arc<State>) -> Result<Signed, Problem> {
        let Caller(user) = Caller::from_request_parts(parts, state).await?;
        user.map(Signed).ok_or_else(|| Problem::unsigned("a token is needed"))
    }
}

/// A publisher to the auction in the path, authenticated by an access token or by a stream key for that auction.
pub(crate) struct Publisher(pub(crate) User);

impl FromRequestParts<Arc<State>> for Publisher {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &Arc<State>) -> Result<Publisher, Problem> {
        let AuctionPath(auction) = AuctionPath::from_request_parts(parts, state).await?;
        let token = bearer(&parts.headers)?.ok_or_else(|| Problem::unsigned("a token is needed"))?;
        let (user, only) = state.tokens.verify_publisher(token).map_err(unproven)?;
        if let Some(only) = only {
            if only != auction {
                return Err(Problem::reason(Reason::Auth).because("this stream key is for another auction"));
            }
            state.may_still_sell(&user.id).await?;
        }
        Ok(Publisher(user))
    }
}

/// The client's address, for rate limits.
pub(crate) struct Peer(pub(crate) IpAddr);

impl FromRequestParts<Arc<State>> for Peer {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &Arc<State>) -> Result<Peer, Problem> {
        let address = parts
            .extensions
            .get::<ConnectInfo<SocketAddr>>()
            .map(|info| info.0.ip());
        let address = address.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        let client = state.options.proxies.client(address, &parts.headers);
        // Loopback is exempt from limits. Clients behind an untrusted local proxy must not inherit that, so they share
        // one limited address.
        let is_handed_on = client.to_canonical().is_loopback() && parts.headers.contains_key("x-forwarded-for");
        Ok(Peer(if is_handed_on {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED)
        } else {
            client
        }))
    }
}

/// The auction id in the path. A malformed id is a 404.
pub(crate) struct AuctionPath(pub(crate) AuctionId);

impl FromRequestParts<Arc<State>> for AuctionPath {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &Arc<State>) -> Result<AuctionPath, Problem> {
        let path = Path::<String>::from_request_parts(parts, state).await;
        let id = path.ok().and_then(|Path(text)| Id::parse(&text));
        id.map(AuctionPath).ok_or_else(|| Problem::reason(Reason::NotFound))
    }
}

/// The `Idempotency-Key`, if any.
pub(crate) struct Key(pub(crate) Option<Id>);

impl FromRequestParts<Arc<State>> for Key {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &Arc<State>) -> Result<Key, Problem> {
        let Some(value) = parts.headers.get("idempotency-key") else {
            return Ok(Key(None));
        };
        let id = value.to_str().ok().and_then(Id::parse);
        let wrong = || Problem::reason(Reason::Invalid).because("Idempotency-Key: 1 to 64 of A-Z a-z 0-9 _ -");
        id.map(|id| Key(Some(id))).ok_or_else(wrong)
    }
}

/// Reads a body of at most `max` bytes.
pub(crate) async fn body(request: Request, max: usize) -> Result<Bytes, Problem> {
    let declared = request
        .headers()
        .get(header::CONTENT_LENGTH)
        .and_then(|v| v.to_str().ok()?.parse::<u64>().ok());
    let too_large = || Problem::edge(EdgeCode::TooLarge).because(format!("at most {max} bytes"));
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
pub(crate) fn is_type(headers: &HeaderMap, expected: &str) -> bool {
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
fn whole(json: &[u8]) -> Vec<u8> {
    let (mut out, mut rest) = (Vec::with_capacity(json.len()), json);
    let (mut quoted, mut escaped) = (false, false);
    while let Some((&octet, after)) = rest.split_first() {
        rest = after;
        // Outside strings, a dot can only be part of a number.
        if octet == b'.' && !quoted {
            let digits = after.iter().take_while(|c| c.is_ascii_digit()).count();
            let (fraction, more) = after.split_at(digits);
            let none = !fraction.is_empty() && fraction.iter().all(|c| *c == b'0');
            if none && !matches!(more.first(), Some(b'e' | b'E')) {
                rest = more;
                continue;
            }
        }
        quoted ^= octet == b'"' && !escaped;
        escaped = octet == b'\\' && !escaped;
        out.push(octet);
    }
    out
}

/// A JSON object body. An empty body counts as `{}`.
pub(crate) struct Json<T>(pub(crate) T);

impl<T: DeserializeOwned> FromRequest<Arc<State>> for Json<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &Arc<State>) -> Result<Json<T>, Problem> {
        let json = is_type(request.headers(), "application/json");
        let bytes = body(request, state.options.body_max).await?;
        if !json && !bytes.is_empty() {
            return Err(Problem::edge(EdgeCode::Unsupported).because("send application/json"));
        }
        let bytes: &[u8] = if bytes.is_empty() { b"{}" } else { &bytes };
        // Serde would also accept an array as a struct, field by field.
        if bytes.trim_ascii_start().first() != Some(&b'{') {
            let parsed = serde_json::from_slice::<serde::de::IgnoredAny>(bytes);
            return Err(parsed.map_or_else(
                |error| Problem::json(&error),
                |_| Problem::edge(EdgeCode::BadRequest).because("the body is a JSON object"),
            ));
        }
        serde_json::from_slice(bytes)
            .or_else(|error| serde_json::from_slice(&whole(bytes)).map_err(|_| error))
            .map(Json)
            .map_err(|error| Problem::json(&error))
    }
}

#[cfg(test)]
mod tests {
    use super::whole;

    #[test]
    fn whole_numbers_are_written_as_such() {
        let table = [
            (r#"{"a":5.0,"a":[-6.000 ,7.50]}"#, r#"{"a":5,"a":[-6 ,7.50]}"#),
            (r#"{"5.0":"5.0 \" 5.0","b":1.0e3}"#, r#"{"5.0":"5.0 \" 5.0","b":1.0e3}"#),
            (r#"{"\\":5.0,"b":5.}"#, r#"{"\\":5,"b":5.}"#),
        ];
        for (from, to) in table {
            assert_eq!(String::from_utf8_lossy(&whole(from.as_bytes())), to, "{from}");
        }
    }
}
