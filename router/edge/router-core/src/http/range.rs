//! Range requests and cache headers for immutable files (RFC 9110, section 14).

use super::{
    etag::allows_range,
    problem::{EdgeCode, Problem},
};
use axum::{
    body::Body,
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use http_range_header::parse_range_header;
use std::ops::Range;

/// A parsed `Range` header (RFC 9110, section 14.2).
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RangeRequest {
    /// No range, or one that the server may ignore.
    Whole,
    /// A satisfiable range.
    Part(Range<u64>),
    /// A range beyond the end of the file.
    Unsatisfiable,
}

/// Parses a `Range` header for a file of `size` bytes. It ignores one that is malformed or has several ranges.
fn parse_range(range: Option<&str>, size: u64) -> RangeRequest {
    let parsed = range.and_then(|text| parse_range_header(text).ok());
    let Some(single) = parsed.filter(|ranges| ranges.len() == 1) else {
        return RangeRequest::Whole;
    };
    match single.validate(size).as_deref() {
        Ok([range]) => RangeRequest::Part(*range.start()..range.end() + 1),
        _ => RangeRequest::Unsatisfiable,
    }
}

/// The requested byte range. `Range` is ignored unless `If-Range` matches.
pub fn requested_range(headers: &HeaderMap, sha256: &str, size: u64) -> RangeRequest {
    let range = headers.get(header::RANGE).and_then(|value| value.to_str().ok());
    parse_range(range.filter(|_| allows_range(headers, sha256)), size)
}

pub fn range_not_satisfiable(size: u64) -> Response {
    let mut response = Problem::edge(EdgeCode::NoSuchRange).into_response();
    if let Ok(range) = HeaderValue::from_str(&format!("bytes */{size}")) {
        response.headers_mut().insert(header::CONTENT_RANGE, range);
    }
    response
}

/// Builds a 200 or 206 response for a file.
pub fn file_response(body: Body, kind: &'static str, size: u64, range: Range<u64>, part: bool) -> Response {
    let mut response = Response::new(body);
    let headers = response.headers_mut();
    headers.insert(header::CONTENT_TYPE, HeaderValue::from_static(kind));
    headers.insert(header::CONTENT_LENGTH, HeaderValue::from(range.end - range.start));
    headers.insert(header::ACCEPT_RANGES, HeaderValue::from_static("bytes"));
    if part {
        let range = format!("bytes {}-{}/{size}", range.start, range.end - 1);
        headers.extend(
            HeaderValue::from_str(&range)
                .ok()
                .map(|range| (header::CONTENT_RANGE, range)),
        );
        *response.status_mut() = StatusCode::PARTIAL_CONTENT;
    }
    response
}

/// Sets `ETag` and `Cache-Control`.
pub fn with_cache_headers(mut response: Response, etag: &str, cache: &str) -> Response {
    for (name, value) in [(header::CACHE_CONTROL, cache), (header::ETAG, &format!("\"{etag}\""))] {
        if let Ok(value) = HeaderValue::from_str(value) {
            response.headers_mut().insert(name, value);
        }
    }
    response
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn range_headers_are_parsed() {
        #[track_caller]
        fn check(text: &str, expect: RangeRequest) {
            assert_eq!(parse_range(Some(text), 100), expect, "{text}");
        }
        check("bytes=0-", RangeRequest::Part(0..100));
        check("bytes=10-19", RangeRequest::Part(10..20));
        check("bytes=90-200", RangeRequest::Part(90..100));
        check("bytes=-7", RangeRequest::Part(93..100));
        check("bytes=-700", RangeRequest::Part(0..100));
        check("bytes=100-", RangeRequest::Unsatisfiable);
        check("bytes=-0", RangeRequest::Unsatisfiable);
        check("bytes=5-2", RangeRequest::Whole);
        check("bytes=0-1,5-6", RangeRequest::Whole);
        check("bytes=+1-2", RangeRequest::Whole);
        check("lines=0-1", RangeRequest::Whole);
        assert_eq!(parse_range(None, 100), RangeRequest::Whole);
    }
}
