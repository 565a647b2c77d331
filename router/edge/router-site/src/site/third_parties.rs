//! The documents that run a third party's script, and their Content Security Policies. No other page runs one.
//!
//! Kakao's address search gets a host name of its own, where the browser stores no session. A sandboxed frame cannot
//! replace that: the search posts its result to the embedding document's origin, which must not be opaque.
//!
//! A payment form moves to a second host name only if the operator sets one, because gateways tie their contracts to it.

use super::SiteState;
use axum::http::{HeaderMap, HeaderValue, Uri, header, uri::Authority};
use commerce_types::provider_events::FormOrigins;
use router_core::http::{problem::Problem, text::invalid};

const ADDRESS_SEARCH_PATH: &str = "/address-search.html";
const MAX_ORIGIN_BYTES: usize = 100;

/// Kakao's script writes inline markup into a blank frame, which inherits this policy. The hosts have no scheme,
/// because the script uses the document's. Any site may frame the document, as it holds nothing of the user's.
const ADDRESS_SEARCH_POLICY: &str = "default-src 'none'; script-src 'self' 'unsafe-inline' t1.kakaocdn.net; \
    style-src 'self' 'unsafe-inline'; img-src t1.kakaocdn.net; frame-src postcode.map.kakao.com; base-uri 'none'; \
    form-action 'none'";

/// A document that has its own security headers.
#[derive(Debug)]
pub enum ThirdPartyPage {
    /// Kakao's address search, which the app shows in a frame.
    AddressSearch,
    /// The page on which a buyer pays or saves a card with the provider's script.
    PaymentForm(FormOrigins),
}

impl ThirdPartyPage {
    /// The document that a request is for, if the site uses it. Otherwise the app's policy blocks its script.
    pub fn requested(state: &SiteState, uri: &Uri, headers: &HeaderMap) -> Option<ThirdPartyPage> {
        match uri.path() {
            ADDRESS_SEARCH_PATH => {
                let search_host = host_of(&address_search_origin(state)?)?;
                (request_host(uri, headers)? == search_host).then_some(ThirdPartyPage::AddressSearch)
            }
            path => {
                let origins = state
                    .commerce
                    .ports
                    .payments
                    .events(form_provider(path)?)?
                    .form_origins();
                let is_its_host =
                    |page: &String| host_of(page).is_some() && host_of(page) == request_host(uri, headers);
                let may_run = !origins.scripts.is_empty() && origins.page.as_ref().is_none_or(is_its_host);
                may_run.then_some(ThirdPartyPage::PaymentForm(origins))
            }
        }
    }

    /// Replaces those of the app's security headers that would block the script.
    pub fn relax(&self, app_policy: &str, headers: &mut HeaderMap) {
        let policy = match self {
            ThirdPartyPage::AddressSearch => {
                headers.remove(header::X_FRAME_OPTIONS);
                ADDRESS_SEARCH_POLICY.to_owned()
            }
            ThirdPartyPage::PaymentForm(origins) => {
                // Gateways report back from pop-ups, and may check which site sent the buyer.
                headers.insert(
                    "cross-origin-opener-policy",
                    HeaderValue::from_static("same-origin-allow-popups"),
                );
                headers.insert(header::REFERRER_POLICY, HeaderValue::from_static("strict-origin"));
                form_policy(app_policy, origins)
            }
        };
        if let Ok(policy) = HeaderValue::from_str(&policy) {
            headers.insert(header::CONTENT_SECURITY_POLICY, policy);
        }
    }
}

/// The provider in `/payments/{provider}/forms/{form}`.
pub(super) fn form_provider(path: &str) -> Option<&str> {
    let (provider, form) = path.strip_prefix("/payments/")?.split_once("/forms/")?;
    (!form.is_empty() && !form.contains('/')).then_some(provider)
}

/// Adds the provider's sources to the app's policy. Its script styles its own overlay.
fn form_policy(app_policy: &str, origins: &FormOrigins) -> String {
    let frames = origins.frames.join(" ");
    let scripts = origins.scripts.join(" ");
    let mut directives = vec![format!("frame-src {frames}")];
    for directive in app_policy.split("; ") {
        directives.push(match directive.split(' ').next() {
            Some("frame-src") => continue,
            Some("script-src" | "img-src") => format!("{directive} {scripts}"),
            Some("style-src") => format!("{directive} 'unsafe-inline' {scripts}"),
            Some("connect-src") => format!("{directive} {}", origins.connections.join(" ")),
            Some("form-action") => format!("{directive} {frames}"),
            _ => directive.to_owned(),
        });
    }
    directives.join("; ")
}

/// The origin that the app may frame, according to this node's copy of the settings.
pub fn address_search_origin(state: &SiteState) -> Option<String> {
    state.commerce.site.get()?.settings.address_search_origin.clone()
}

/// Validates the setting, where an empty text turns the search off. `site_hosts` are known to serve the app.
pub(super) fn parse_search_origin(text: &str, site_hosts: &[Option<String>]) -> Result<Option<String>, Problem> {
    let refuse = |cause: &str| invalid("address_search_origin", cause);
    let text = text.trim().trim_end_matches('/').to_ascii_lowercase();
    if text.is_empty() {
        return Ok(None);
    }
    if text.len() > MAX_ORIGIN_BYTES || origin_of(&text).as_ref() != Some(&text) {
        return Err(refuse(
            "must be an origin of at most 100 characters, such as https://address.example.com",
        ));
    }
    let host = host_of(&text);
    if !text.starts_with("https://") && host.as_deref() != Some("localhost") {
        return Err(refuse("must use https, unless its host is localhost"));
    }
    if site_hosts.contains(&host) {
        return Err(refuse(
            "must not be the site's own host name, where Kakao's script could read users' sessions",
        ));
    }
    Ok(Some(text))
}

/// The origin of an HTTP URL, if it is safe to put into a policy.
fn origin_of(url: &str) -> Option<String> {
    let uri: Uri = url.parse().ok()?;
    let scheme = uri.scheme_str().filter(|scheme| matches!(*scheme, "http" | "https"))?;
    let is_allowed = |c: char| c.is_ascii_alphanumeric() || matches!(c, '.' | '-');
    let host = uri
        .host()
        .filter(|host| !host.is_empty() && host.chars().all(is_allowed))?;
    Some(match uri.port_u16() {
        Some(port) => format!("{scheme}://{host}:{port}"),
        None => format!("{scheme}://{host}"),
    })
}

/// Hosts are compared without their ports, which proxies drop and cookies ignore.
pub(super) fn host_of(url: &str) -> Option<String> {
    Some(url.parse::<Uri>().ok()?.host()?.to_ascii_lowercase())
}

/// HTTP/2 has the host in the URI, and HTTP/1.1 in a header.
pub(super) fn request_host(uri: &Uri, headers: &HeaderMap) -> Option<String> {
    let from_header = || headers.get(header::HOST)?.to_str().ok()?.parse::<Authority>().ok();
    let authority = uri.authority().cloned().or_else(from_header)?;
    Some(authority.host().to_ascii_lowercase())
}
