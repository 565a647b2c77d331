//! A minimal browser (cookies and redirects) for the sign-in flow, and the API calls that the web app makes.

use super::http;
use reqwest::{Client, Response, redirect::Policy};
use serde_json::{Value, json};
use std::collections::BTreeMap;

/// An HTTP client with its own cookie jar. It follows redirects only on request.
pub(crate) struct Browser {
    client: Client,
    pub(crate) cookies: BTreeMap<String, String>,
}

impl Browser {
    pub(crate) fn new() -> Browser {
        Browser {
            client: http::builder().redirect(Policy::none()).build().unwrap(),
            cookies: BTreeMap::new(),
        }
    }

    /// The value of the cookie of the browser's only sign-in attempt.
    pub(crate) fn flow_cookie(&mut self) -> &mut String {
        let mut flows = self
            .cookies
            .iter_mut()
            .filter(|(name, _)| name.starts_with("rushroom-signin-"));
        let (_, value) = flows.next().expect("no sign-in attempt");
        assert!(flows.next().is_none(), "several sign-in attempts");
        value
    }

    /// Sends one GET. Returns the response and its redirect target.
    pub(crate) async fn get(&mut self, url: &str) -> (Response, Option<String>) {
        let cookies: Vec<String> = self
            .cookies
            .iter()
            .map(|(name, value)| format!("{name}={value}"))
            .collect();
        let request = self.client.get(url).header("cookie", cookies.join("; "));
        let response = request.send().await.unwrap();
        for cookie in response.headers().get_all("set-cookie") {
            let pair = cookie
                .to_str()
                .unwrap()
                .split(';')
                .next()
                .unwrap()
                .split_once('=')
                .unwrap();
            self.cookies.insert(pair.0.into(), pair.1.into());
        }
        let to = response
            .headers()
            .get("location")
            .map(|to| to.to_str().unwrap().to_owned());
        let to = to.map(|to| match to.strip_prefix('/') {
            Some(_) => format!("{}{to}", origin(url)),
            None => to,
        });
        (response, to)
    }

    /// Follows redirects from `url` and returns the first URL that satisfies `is_done`.
    pub(crate) async fn follow(&mut self, url: &str, is_done: impl Fn(&str) -> bool) -> String {
        let mut url = url.to_owned();
        for _ in 0..16 {
            if is_done(&url) {
                return url;
            }
            let (response, to) = self.get(&url).await;
            let status = response.status();
            let Some(to) = to else {
                panic!("{url}: {status}: {}", response.text().await.unwrap())
            };
            url = to;
        }
        panic!("too many redirects: {url}")
    }

    /// Signs `who` in through `node` and returns the final redirect URL.
    pub(crate) async fn sign_in(&mut self, node: &str, who: &str) -> String {
        let url = format!("{node}/auth/oidc?back=/a/lamp&login_hint={who}");
        self.follow(&url, |url| url.contains('#')).await
    }
}

/// The scheme, host and port of a URL.
pub(crate) fn origin(url: &str) -> String {
    url.split('/').take(3).collect::<Vec<_>>().join("/")
}

/// The value of a query parameter, still percent-encoded.
pub(crate) fn query_param<'a>(url: &'a str, name: &str) -> &'a str {
    let mut pairs = url.split(['?', '&']).filter_map(|pair| pair.split_once('='));
    let found = pairs.find(|(known, _)| *known == name);
    found.unwrap_or_else(|| panic!("no {name} in {url}")).1
}

/// Extracts the refresh token from the URL that `Browser::sign_in` returns.
pub(crate) fn refresh_token_of(address: &str) -> String {
    address
        .split_once("/a/lamp#signed-in=")
        .unwrap_or_else(|| panic!("{address}"))
        .1
        .to_owned()
}

/// Sends an unauthenticated POST. Returns the status and body.
pub(crate) async fn post(node: &str, path: &str, body: &Value) -> (u16, Value) {
    let request = http::client().post(format!("{node}{path}")).json(body);
    status_and_body(request.send().await.unwrap()).await
}

/// Sends a request with a bearer token. Returns the status and body.
pub(crate) async fn call_api(node: &str, method: &str, path: &str, token: &Value, body: Value) -> (u16, Value) {
    let request = http::client().request(method.parse().unwrap(), format!("{node}{path}"));
    let request = request.bearer_auth(token.as_str().unwrap()).json(&body);
    status_and_body(request.send().await.unwrap()).await
}

pub(crate) async fn refresh(node: &str, refresh_token: &str) -> (u16, Value) {
    post(node, "/api/v1/auth/refresh", &json!({ "refresh_token": refresh_token })).await
}

pub(crate) async fn me(node: &str, token: &Value) -> (u16, Value) {
    let request = http::client().get(format!("{node}/api/v1/me"));
    let request = request.bearer_auth(token.as_str().unwrap());
    status_and_body(request.send().await.unwrap()).await
}

/// Requests a ticket for linking another identity to the token's account.
pub(crate) async fn link_ticket(node: &str, token: &Value) -> String {
    let (_, response_body) = call_api(node, "POST", "/api/v1/me/identities/ticket", token, json!({})).await;
    response_body["ticket"]
        .as_str()
        .unwrap_or_else(|| panic!("{response_body:#}"))
        .to_owned()
}

/// Signs `who` in at the provider with a link ticket, and returns the proof of that identity.
pub(crate) async fn link_proof(node: &str, ticket: &str, who: &str) -> String {
    let url = format!("{node}/auth/oidc?back=/me&link={ticket}&login_hint={who}");
    let back = Browser::new().follow(&url, |url| url.contains('#')).await;
    let proof = back.split_once("/me#linked=");
    proof.unwrap_or_else(|| panic!("{back}")).1.to_owned()
}

/// Sends a dummy WHIP offer with this stream key and returns the response body.
pub(crate) async fn whip_offer(key: &Value) -> String {
    let offer = http::client().post(key["url"].as_str().unwrap()).body("v=0");
    let offer = offer.bearer_auth(key["token"].as_str().unwrap());
    let response_body = offer.header("content-type", "application/sdp").send().await.unwrap();
    response_body.text().await.unwrap()
}

/// Opens a WHEP session that never connects, and returns the response.
pub(crate) async fn whep_response(node: &str, auction: &str) -> Response {
    let offer = format!(
        "v=0\r\no=- 1 1 IN IP4 127.0.0.1\r\ns=-\r\nt=0 0\r\na=group:BUNDLE 0\r\n\
         m=video 9 UDP/TLS/RTP/SAVPF 96\r\nc=IN IP4 0.0.0.0\r\na=mid:0\r\na=recvonly\r\na=rtcp-mux\r\n\
         a=ice-ufrag:mine\r\na=ice-pwd:0123456789abcdef012345\r\na=fingerprint:sha-256 {}\r\na=setup:actpass\r\n\
         a=rtpmap:96 VP8/90000\r\n",
        ["3C"; 32].join(":")
    );
    let request = http::client().post(format!("{node}/whep/{auction}"));
    let request = request.header("content-type", "application/sdp").body(offer);
    let response = request.send().await.unwrap();
    assert_eq!(response.status().as_u16(), 201);
    response
}

async fn status_and_body(response: Response) -> (u16, Value) {
    let status = response.status().as_u16();
    (status, response.json().await.unwrap_or_default())
}
