//! Axum extractors for the client address, auction id, idempotency key, `If-Match`, query string and JSON body. All
//! reject with a [`Problem`].

use super::{
    etag,
    problem::{EdgeCode, Problem},
    trusted_proxies::Proxies,
};
use crate::dto::deprecated;
use auction::{AuctionId, Id, Reason};
use axum::{
    body::{Bytes, to_bytes},
    extract::{ConnectInfo, FromRequest, FromRequestParts, Path, Query, Request, rejection::QueryRejection},
    http::{HeaderMap, header, request::Parts},
};
use serde::de::DeserializeOwned;
use site_types::etag::Precondition;
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use utoipa::ToSchema;

/// The settings that the extractors read from the router's state.
#[derive(Clone)]
pub struct ExtractorConfig {
    pub proxies: Proxies,
    pub body_max: usize,
}

/// The client's address, for rate limits.
pub struct Peer(pub IpAddr);

impl Peer {
    pub fn of(parts: &Parts, config: &ExtractorConfig) -> Peer {
        let address = parts
            .extensions
            .get::<ConnectInfo<SocketAddr>>()
            .map(|info| info.0.ip());
        let address = address.unwrap_or(IpAddr::V4(Ipv4Addr::UNSPECIFIED));
        let client = config.proxies.client(address, &parts.headers);
        // Loopback is exempt from limits. Clients behind an untrusted local proxy must not inherit that, so they share
        // one limited address.
        let is_forwarded = client.to_canonical().is_loopback() && parts.headers.contains_key("x-forwarded-for");
        Peer(if is_forwarded {
            IpAddr::V4(Ipv4Addr::UNSPECIFIED)
        } else {
            client
        })
    }
}

impl<S: AsRef<ExtractorConfig> + Send + Sync> FromRequestParts<S> for Peer {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<Peer, Problem> {
        Ok(Peer::of(parts, state.as_ref()))
    }
}

/// The auction id in the path. A malformed id is a 404.
pub struct AuctionPath(pub AuctionId);

impl<S: Send + Sync> FromRequestParts<S> for AuctionPath {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<AuctionPath, Problem> {
        let path = Path::<String>::from_request_parts(parts, state).await;
        let id = path.ok().and_then(|Path(text)| Id::parse(&text));
        id.map(AuctionPath).ok_or_else(|| Problem::reason(Reason::NotFound))
    }
}

/// The `Idempotency-Key`, if any.
pub struct IdempotencyKey(pub Option<Id>);

impl<S: Send + Sync> FromRequestParts<S> for IdempotencyKey {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<IdempotencyKey, Problem> {
        let Some(value) = parts.headers.get("idempotency-key") else {
            return Ok(IdempotencyKey(None));
        };
        let id = value.to_str().ok().and_then(Id::parse);
        let invalid = || Problem::reason(Reason::Invalid).with_field("Idempotency-Key", "1 to 64 of A-Z a-z 0-9 _ -");
        id.map(|id| IdempotencyKey(Some(id))).ok_or_else(invalid)
    }
}

/// The condition of `If-Match`. Without the header it allows any version.
pub struct IfMatch(pub Precondition);

impl<S: Send + Sync> FromRequestParts<S> for IfMatch {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, _: &S) -> Result<IfMatch, Problem> {
        Ok(IfMatch(etag::precondition(&parts.headers)))
    }
}

/// Reads a body of at most `max` bytes.
pub async fn body(request: Request, max: usize) -> Result<Bytes, Problem> {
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
pub fn has_content_type(headers: &HeaderMap, expected: &str) -> bool {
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

/// Extracts the caller's trace context (W3C `traceparent`), if a propagator is installed.
pub fn trace_parent(headers: &HeaderMap) -> Option<opentelemetry::Context> {
    struct Carrier<'a>(&'a HeaderMap);
    impl opentelemetry::propagation::Extractor for Carrier<'_> {
        fn get(&self, key: &str) -> Option<&str> {
            self.0.get(key)?.to_str().ok()
        }
        fn keys(&self) -> Vec<&str> {
            self.0.keys().map(|k| k.as_str()).collect()
        }
    }
    headers
        .contains_key("traceparent")
        .then(|| opentelemetry::global::get_text_map_propagator(|propagator| propagator.extract(&Carrier(headers))))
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
pub struct Json<T>(pub T);

impl<S: AsRef<ExtractorConfig> + Send + Sync, T: DeserializeOwned> FromRequest<S> for Json<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<Json<T>, Problem> {
        let max_bytes = state.as_ref().body_max;
        json_body(request, max_bytes).await.map(Json)
    }
}

/// A [`Json`] body that may have the old names which [`deprecated`] lists for its schema.
pub struct RenamedJson<T>(pub T);

impl<S: AsRef<ExtractorConfig> + Send + Sync, T: DeserializeOwned + ToSchema> FromRequest<S> for RenamedJson<T> {
    type Rejection = Problem;

    async fn from_request(request: Request, state: &S) -> Result<RenamedJson<T>, Problem> {
        let bytes = json_bytes(request, state.as_ref().body_max).await?;
        let renamed = deprecated::rename_request(&T::name(), &bytes).map_err(|field| {
            let why = format!("differs from `{0}`; send only `{0}`", field.current);
            Problem::reason(Reason::Invalid).with_field(field.old, why)
        })?;
        parse_json(renamed.as_deref().unwrap_or(&bytes)).map(RenamedJson)
    }
}

/// What [`Json`] does, for a route that has a size limit of its own.
pub async fn json_body<T: DeserializeOwned>(request: Request, max_bytes: usize) -> Result<T, Problem> {
    parse_json(&json_bytes(request, max_bytes).await?)
}

async fn json_bytes(request: Request, max_bytes: usize) -> Result<Bytes, Problem> {
    let json = has_content_type(request.headers(), "application/json");
    let bytes = body(request, max_bytes).await?;
    if !json && !bytes.is_empty() {
        return Err(Problem::edge(EdgeCode::Unsupported).with_detail("send application/json"));
    }
    Ok(bytes)
}

fn parse_json<T: DeserializeOwned>(bytes: &[u8]) -> Result<T, Problem> {
    let bytes = if bytes.is_empty() { b"{}" } else { bytes };
    // Serde would also accept an array as a struct, field by field.
    if bytes.trim_ascii_start().first() != Some(&b'{') {
        let parsed = serde_json::from_slice::<serde::de::IgnoredAny>(bytes);
        return Err(parsed.map_or_else(
            |error| Problem::json(&error),
            |_| Problem::edge(EdgeCode::BadRequest).with_detail("the body must be a JSON object"),
        ));
    }
    serde_json::from_slice(bytes).or_else(|_| {
        let stripped = strip_zero_fractions(bytes);
        serde_json::from_slice(&stripped).map_err(|error| Problem::in_body(&error, &stripped))
    })
}

/// Converts a malformed query string into a problem response.
pub fn query<T>(query: Result<Query<T>, QueryRejection>) -> Result<T, Problem> {
    query
        .map(|Query(q)| q)
        .map_err(|why| Problem::edge(EdgeCode::BadRequest).with_detail(why.body_text()))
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
