//! Entity tags in conditional requests (RFC 9110, sections 8.8.3 and 13.1).
//!
//! A proxy that compresses a response marks its ETag as weak. Unlike the RFC, `If-Match` accepts weak tags too: ours
//! name a version of the resource, and compression does not change that.
//!
//! The `headers` crate cannot serve here: it compares `If-Match` strongly and does not expose the tags, from which we
//! read versions.

use axum::http::{HeaderMap, HeaderName, header};
pub use site_types::etag::{Etag, Precondition};

/// What Apache httpd appends to a tag when it compresses, instead of marking it as weak.
const CODING_SUFFIXES: [&str; 2] = ["-gzip", "-br"];

#[derive(Debug, PartialEq, Eq)]
pub struct EntityTag<'a> {
    /// The text between the quotes.
    pub opaque: &'a str,
    pub(crate) is_weak: bool,
}

/// Parses a comma-separated list. The quotes are optional, so `*` is a tag too. None of our tags contains a comma.
pub fn parse_tags(list: &str) -> impl Iterator<Item = EntityTag<'_>> {
    list.split(',').map(str::trim).filter(|tag| !tag.is_empty()).map(|tag| {
        let weak = tag.strip_prefix("W/");
        let tag = weak.unwrap_or(tag);
        let unquoted = tag.strip_prefix('"').and_then(|rest| rest.strip_suffix('"'));
        EntityTag {
            opaque: unquoted.unwrap_or(tag),
            is_weak: weak.is_some(),
        }
    })
}

/// The tags in all lines of a header.
pub fn header_tags(headers: &HeaderMap, name: HeaderName) -> impl Iterator<Item = EntityTag<'_>> {
    let lines = headers.get_all(name).into_iter();
    lines.filter_map(|line| line.to_str().ok()).flat_map(parse_tags)
}

/// Whether `If-None-Match` names the current tag, which is given without quotes.
pub fn etag_matches(headers: &HeaderMap, current: &str) -> bool {
    header_tags(headers, header::IF_NONE_MATCH).any(|tag| {
        let suffix = tag.opaque.strip_prefix(current);
        tag.opaque == "*" || suffix.is_some_and(|suffix| suffix.is_empty() || CODING_SUFFIXES.contains(&suffix))
    })
}

/// The condition of `If-Match`. A malformed header matches nothing.
pub(super) fn precondition(headers: &HeaderMap) -> Precondition {
    let tags: Vec<String> = header_tags(headers, header::IF_MATCH)
        .map(|tag| tag.opaque.into())
        .collect();
    if !headers.contains_key(header::IF_MATCH) || tags.iter().any(|tag| tag == "*") {
        return Precondition::default();
    }
    Precondition::one_of(tags)
}

/// Whether `If-Range` is absent or names the current tag. A weak tag does not count, because offsets depend on bytes.
pub(crate) fn allows_range(headers: &HeaderMap, current: &str) -> bool {
    !headers.contains_key(header::IF_RANGE)
        || header_tags(headers, header::IF_RANGE).any(|tag| !tag.is_weak && tag.opaque == current)
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    #[test]
    fn only_a_range_needs_a_strong_tag() {
        // header | as If-None-Match | as If-Range
        for (value, is_cached, is_range_allowed) in [
            (r#""1.2""#, true, true),
            ("1.2", true, true),
            (r#"W/"1.2""#, true, false),
            (r#""1.2-gzip""#, true, false),
            (r#""1.1" , W/"1.2","#, true, false),
            ("*", true, false),
            (r#""11.2""#, false, false),
            (r#""1.23""#, false, false),
            (r#""1.2"#, false, false),
            ("", false, false),
        ] {
            let names = [header::IF_NONE_MATCH, header::IF_RANGE];
            let headers = HeaderMap::from_iter(names.map(|name| (name, HeaderValue::from_static(value))));
            let found = (etag_matches(&headers, "1.2"), allows_range(&headers, "1.2"));
            assert_eq!(found, (is_cached, is_range_allowed), "{value}");
        }
    }
}
