//! JSON responses that are the same for every caller: serialized and compressed once, and cacheable by a CDN for a
//! second.

use super::{
    etag::etag_matches,
    problem::{EdgeCode, Problem},
};
use axum::{
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use bytes::Bytes;
use flate2::{Compression, write::GzEncoder};
use serde::Serialize;
use std::io::Write as _;

const CACHE_CONTROL: &str = "public, max-age=1";

/// An encoded response body.
pub struct PublicJson {
    plain: Bytes,
    gzip: Bytes,
    /// The ETag's opaque part. The ETag is weak, because both content codings share it.
    digest: String,
}

impl PublicJson {
    pub fn encode(body: &impl Serialize) -> Result<PublicJson, Problem> {
        let encode = || -> std::io::Result<PublicJson> {
            let plain = serde_json::to_vec(body)?;
            let digest = ring::digest::digest(&ring::digest::SHA256, &plain);
            Ok(PublicJson {
                gzip: gzip(&plain)?,
                plain: plain.into(),
                digest: hex::encode(&digest.as_ref()[..12]),
            })
        };
        encode().map_err(|why| {
            tracing::error!(%why, "failed to encode a response");
            Problem::edge(EdgeCode::Unavailable)
        })
    }

    /// The response to a request with these headers.
    pub fn respond(&self, request: &HeaderMap) -> Response {
        let etag = format!("W/\"{}\"", self.digest);
        let caching = [
            (header::CACHE_CONTROL, CACHE_CONTROL),
            (header::VARY, "accept-encoding"),
            (header::ETAG, etag.as_str()),
        ];
        let json = [(header::CONTENT_TYPE, "application/json")];
        let codings = request.get(header::ACCEPT_ENCODING).and_then(|list| list.to_str().ok());
        if etag_matches(request, &self.digest) {
            (StatusCode::NOT_MODIFIED, caching).into_response()
        } else if codings.is_some_and(accepts_gzip) {
            (caching, json, [(header::CONTENT_ENCODING, "gzip")], self.gzip.clone()).into_response()
        } else {
            (caching, json, self.plain.clone()).into_response()
        }
    }
}

/// Applies the `gzip` content coding.
pub fn gzip(plain: &[u8]) -> std::io::Result<Bytes> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(plain)?;
    Ok(encoder.finish()?.into())
}

/// Whether an `Accept-Encoding` value lists gzip with a weight above zero (RFC 9110, section 12.5.3).
pub fn accepts_gzip(codings: &str) -> bool {
    codings.split(',').any(|coding| {
        let (name, parameter) = coding.split_once(';').unwrap_or((coding, "q=1"));
        let weight = parameter
            .split_once('=')
            .map(|(_, weight)| weight.trim().parse::<f32>());
        name.trim().eq_ignore_ascii_case("gzip") && matches!(weight, Some(Ok(weight)) if weight > 0.0)
    })
}

#[cfg(test)]
mod tests {
    use super::accepts_gzip;

    #[test]
    fn gzip_needs_a_positive_weight() {
        for codings in ["gzip", "br, GZIP", "br;q=1.0, gzip; q=0.5"] {
            assert!(accepts_gzip(codings), "{codings}");
        }
        for codings in ["", "br", "gzip;q=0", "gzip;q=0.000, identity", "gzip;q=x"] {
            assert!(!accepts_gzip(codings), "{codings}");
        }
    }
}
