//! Classifies and normalizes advertised addresses, given as `HOST:PORT` or as a URL, without resolving them.

use reqwest::Url;
use std::net::IpAddr;
use tonic::transport::Uri;

/// The host of an address, without the brackets of an IPv6 address.
pub fn host(address: &str) -> Option<String> {
    let uri: Uri = address.parse().ok()?;
    Some(uri.host()?.trim_matches(['[', ']']).to_owned())
}

/// Whether the host is `0.0.0.0` or `::`. Dialing it reaches the caller's own machine.
pub fn is_wildcard(address: &str) -> bool {
    host(address).is_some_and(|host| host.parse().is_ok_and(|ip: IpAddr| ip.is_unspecified()))
}

pub(super) fn is_loopback(address: &str) -> bool {
    host(address).is_some_and(|host| host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()))
}

/// A URL as browsers write its origin: lower case, Punycode, and no default port. `None` if it is more than an origin.
pub(super) fn canonical_origin(url: &str) -> Option<String> {
    let url = Url::parse(url).ok()?;
    let origin = url.origin().ascii_serialization();
    (url.as_str().strip_suffix('/') == Some(origin.as_str())).then_some(origin)
}

/// Parses a URL that has one of `schemes`, a host, an optional port and nothing else.
pub(super) fn server_url(text: &str, schemes: &[&str]) -> Option<Url> {
    let (scheme, authority) = text.split_once("://")?;
    let authority = authority.strip_suffix('/').unwrap_or(authority);
    let is_plain = authority
        .bytes()
        .all(|b| b.is_ascii_alphanumeric() || b".-:[]".contains(&b));
    let url = Url::parse(text).ok()?;
    (schemes.contains(&scheme) && is_plain && url.has_host()).then_some(url)
}

pub(super) fn has_path(url: &str) -> bool {
    Url::parse(url).is_ok_and(|url| url.has_host() && url.path().len() > 1)
}
