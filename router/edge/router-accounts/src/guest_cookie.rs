//! Keeps a copy of a browser's guest tokens in a cookie.
//!
//! A guest's token is the only key to their orders. WebKit deletes what scripts have stored for a site that the user has
//! not touched for 7 to 30 days, but keeps the cookies that the server has set.
//!
//! The cookie authenticates no request: the page only reads its tokens back. Another origin can neither read nor
//! replace them, because no response allows credentials in CORS, and a `PUT` needs a preflight.

use super::AccountsState;
use axum::{
    extract::State,
    http::{HeaderMap, HeaderValue, StatusCode, header},
};
use router_core::{
    http::{Json, cookies::request_cookies, problem::Problems},
    util::ids::is_guest,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

/// Scripts can read this cookie. It has the ends of the tokens, so that a page knows without a request whether there is
/// a copy, and whether it is current.
const FINGERPRINT_COOKIE: &str = "rushroom-guests";
const FINGERPRINT_LEN: usize = 8;
/// Occurs in no token.
const SEPARATOR: char = '~';

/// A browser's guest tokens.
#[derive(Default, Deserialize, Serialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub(crate) struct GuestTokens {
    /// The token of the guest who bids.
    #[serde(skip_serializing_if = "Option::is_none")]
    bidder: Option<String>,
    /// The token of the guest who sells.
    #[serde(skip_serializing_if = "Option::is_none")]
    seller: Option<String>,
}

impl GuestTokens {
    /// Drops what is not a guest's valid token, such as one that an erasure has revoked.
    fn verified(self, state: &AccountsState) -> GuestTokens {
        let is_valid = |token: &String| state.tokens.verify(token).is_ok_and(|user| is_guest(&user.id));
        GuestTokens {
            bidder: self.bidder.filter(is_valid),
            seller: self.seller.filter(is_valid),
        }
    }

    /// Joins the last `len` bytes of each token.
    fn join(&self, len: usize) -> String {
        let [bidder, seller] = [&self.bidder, &self.seller].map(|token| {
            let token = token.as_deref().unwrap_or_default();
            token.get(token.len().saturating_sub(len)..).unwrap_or_default()
        });
        format!("{bidder}{SEPARATOR}{seller}")
    }
}

/// The name of the cookie with the tokens, and its `Secure` attribute. The prefix keeps other hosts of the domain, such
/// as that of a payment form, from setting it.
fn token_cookie(state: &AccountsState) -> (&'static str, &'static str) {
    let base = state.routes.public_url(&state.options.public_url);
    match base.starts_with("https://") {
        true => ("__Host-rushroom-guest-tokens", "; Secure"),
        false => ("rushroom-guest-tokens", ""),
    }
}

/// Store a browser's guest tokens in an `HttpOnly` cookie, which outlasts Safari's deletion of Web Storage.
///
/// Invalid tokens are left out. Without any, the cookie is deleted. It works only from the site's own origin.
#[utoipa::path(put, path = "/api/v1/auth/guest/cookie", tag = "signin", request_body = GuestTokens,
    responses((status = 204), Problems<422>))]
pub(crate) async fn store(
    State(state): State<Arc<AccountsState>>,
    Json(tokens): Json<GuestTokens>,
) -> (StatusCode, HeaderMap) {
    let tokens = tokens.verified(&state);
    let is_empty = tokens.bidder.is_none() && tokens.seller.is_none();
    let max_age_s = if is_empty {
        0
    } else {
        state.options.token_ttl_ms / 1_000
    };
    let (name, secure) = token_cookie(&state);
    let attributes = format!("Path=/; Max-Age={max_age_s}; SameSite=Lax{secure}");
    let mut headers = HeaderMap::new();
    for cookie in [
        format!("{name}={}; {attributes}; HttpOnly", tokens.join(usize::MAX)),
        format!("{FINGERPRINT_COOKIE}={}; {attributes}", tokens.join(FINGERPRINT_LEN)),
    ] {
        if let Ok(cookie) = HeaderValue::from_str(&cookie) {
            headers.append(header::SET_COOKIE, cookie);
        }
    }
    (StatusCode::NO_CONTENT, headers)
}

/// Read the valid guest tokens from the browser's cookie. It is a `POST`, so that no cache stores the response.
#[utoipa::path(post, path = "/api/v1/auth/guest/cookie", tag = "signin", responses((status = 200, body = GuestTokens)))]
pub(crate) async fn read(State(state): State<Arc<AccountsState>>, headers: HeaderMap) -> axum::Json<GuestTokens> {
    let (wanted, _) = token_cookie(&state);
    let cookie = request_cookies(&headers).find(|(name, _)| *name == wanted);
    let both = cookie.and_then(|(_, value)| value.split_once(SEPARATOR));
    let (bidder, seller) = both.map(|(bidder, seller)| (bidder.into(), seller.into())).unzip();
    axum::Json(GuestTokens { bidder, seller }.verified(&state))
}
