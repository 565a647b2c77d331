//! The cookies of a request (RFC 6265).

use axum::http::{HeaderMap, header};
use cookie::Cookie;

/// The name and value of each well-formed cookie.
pub fn request_cookies(headers: &HeaderMap) -> impl Iterator<Item = (&str, &str)> {
    let lines = headers.get_all(header::COOKIE).into_iter();
    lines
        // Not `to_str`, which fails if another cookie of the domain has a non-ASCII value.
        .filter_map(|line| str::from_utf8(line.as_bytes()).ok())
        .flat_map(Cookie::split_parse)
        .flatten()
        .filter_map(|cookie| cookie.name_raw().zip(cookie.value_raw()))
}

#[cfg(test)]
mod tests {
    use super::*;
    use axum::http::HeaderValue;

    #[test]
    fn a_foreign_cookie_does_not_hide_the_others() {
        let lines = ["a=1; 이름=값;flag; b=x=y", "c="];
        let values = lines.map(|line| HeaderValue::from_bytes(line.as_bytes()).unwrap());
        let headers = HeaderMap::from_iter(values.map(|value| (header::COOKIE, value)));
        let cookies: Vec<_> = request_cookies(&headers).collect();
        assert_eq!(cookies, [("a", "1"), ("이름", "값"), ("b", "x=y"), ("c", "")]);
    }
}
