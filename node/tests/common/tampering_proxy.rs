//! An HTTP proxy between a node and a real OpenID Connect provider that tampers with token responses.
//!
//! ```text
//!   node --HTTP_PROXY--> proxy --> provider        the issuer's keys: the provider's own, and the proxy's
//! ```
//!
//! A certified provider never issues an invalid token, so the tests forge them here. The node uses the proxy through
//! `HTTP_PROXY`, which leaves the issuer URL unchanged. Everything else passes through.

use super::http;
use axum::{
    Json, Router,
    body::{Body, to_bytes},
    extract::{Request, State},
    http::StatusCode,
    response::{IntoResponse as _, Response},
};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD as BASE64};
use futures_util::stream;
use parking_lot::Mutex;
use reqwest::{Client, redirect::Policy};
use ring::{
    hmac,
    signature::{Ed25519KeyPair, KeyPair as _},
};
use serde_json::{Value, json};
use std::{convert::Infallible, future::pending, sync::Arc};
use tokio::net::TcpListener;

/// How a forged token is invalid.
#[derive(Debug)]
pub(crate) enum Forgery {
    /// Validly signed, with these claims (JSON) overridden. `null` removes a claim.
    Claims(&'static str),
    /// The claims were modified after signing.
    Tampered,
    /// No signature: `alg: none`.
    Unsigned,
    /// Algorithm confusion: `alg: HS256`, with the public key as the HMAC secret.
    AlgorithmConfusion,
    /// Signed by another key under the correct key id.
    WrongKey,
}

/// An Ed25519 signing key and its key id.
pub(crate) struct Signer {
    pub(crate) seed: [u8; 32],
    pub(crate) kid: String,
}

fn pair(seed: &[u8; 32]) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(seed).unwrap()
}

/// Decodes one part of a JWT: 0 is the header, 1 the claims.
pub(crate) fn decode_jwt_part(token: &str, index: usize) -> Value {
    let part = token.split('.').nth(index).unwrap();
    serde_json::from_slice(&BASE64.decode(part).unwrap()).unwrap()
}

impl Signer {
    /// Returns a copy of `token` with the given defect.
    pub(crate) fn forge(&self, token: &str, forgery: &Forgery) -> String {
        let mut claims = decode_jwt_part(token, 1);
        if let Forgery::Claims(extra) = forgery {
            let extra: Value = serde_json::from_str(extra).unwrap();
            let claims = claims.as_object_mut().unwrap();
            claims.extend(extra.as_object().unwrap().clone());
            claims.retain(|_, value| !value.is_null());
        }
        let algorithm = match forgery {
            Forgery::Unsigned => "none",
            Forgery::AlgorithmConfusion => "HS256",
            _ => "EdDSA",
        };
        let header = json!({"typ": "JWT", "alg": algorithm, "kid": self.kid});
        let text = |claims: &Value| {
            let [header, claims] = [&header, claims].map(|part| BASE64.encode(part.to_string()));
            format!("{header}.{claims}")
        };
        let (ours, message) = (pair(&self.seed), text(&claims));
        let signature = match forgery {
            Forgery::Unsigned => Vec::new(),
            Forgery::AlgorithmConfusion => {
                let shared = hmac::Key::new(hmac::HMAC_SHA256, ours.public_key().as_ref());
                hmac::sign(&shared, message.as_bytes()).as_ref().to_vec()
            }
            Forgery::WrongKey => pair(&[9; 32]).sign(message.as_bytes()).as_ref().to_vec(),
            Forgery::Claims(_) | Forgery::Tampered => ours.sign(message.as_bytes()).as_ref().to_vec(),
        };
        if matches!(forgery, Forgery::Tampered) {
            claims["name"] = "Mallory".into();
        }
        format!("{}.{}", text(&claims), BASE64.encode(signature))
    }
}

/// A fault injected into the response of the token endpoint.
#[derive(Debug)]
pub(crate) enum ProxyFault {
    /// The ID token is replaced with a forged one.
    Token(Forgery),
    /// This status and body are returned instead.
    Respond(u16, &'static str),
    /// The response body never ends.
    Endless,
    /// No response is ever sent.
    Hang,
}

/// A handle to the proxy. Cheap to clone.
#[derive(Clone)]
pub(crate) struct TamperingProxy {
    /// The value for a node's `HTTP_PROXY`.
    pub(crate) url: String,
    http: Client,
    fault: Arc<Mutex<Option<&'static ProxyFault>>>,
    /// The provider's latest token response, unmodified.
    last_response: Arc<Mutex<Value>>,
}

impl TamperingProxy {
    pub(crate) async fn start() -> TamperingProxy {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let http = http::builder().no_proxy().redirect(Policy::none());
        let proxy = TamperingProxy {
            url: format!("http://{}", listener.local_addr().unwrap()),
            http: http.build().unwrap(),
            fault: Arc::default(),
            last_response: Arc::default(),
        };
        let app = Router::new().fallback(forward).with_state(proxy.clone());
        tokio::spawn(async move { axum::serve(listener, app).await });
        proxy
    }

    /// Sets the fault for all later token responses. `None` passes them through.
    pub(crate) fn inject(&self, fault: Option<&'static ProxyFault>) {
        *self.fault.lock() = fault;
    }

    /// The `id_token` or `access_token` that the provider issued last.
    pub(crate) fn issued_token(&self, token: &str) -> String {
        self.last_response.lock()[token].as_str().unwrap().to_owned()
    }
}

/// The proxy's signing key, which it adds to the issuer's JWKS.
fn proxy_signer() -> Signer {
    Signer {
        seed: [7; 32],
        kid: "liar".into(),
    }
}

async fn forward(State(proxy): State<TamperingProxy>, request: Request) -> Response {
    let (parts, body) = request.into_parts();
    let path = parts.uri.path().to_owned();
    let body = to_bytes(body, 1 << 20).await.unwrap();
    let forwarded = proxy.http.request(parts.method, parts.uri.to_string());
    // An unreachable provider must also look unreachable through the proxy.
    let Ok(response) = forwarded.headers(parts.headers).body(body).send().await else {
        return StatusCode::BAD_GATEWAY.into_response();
    };
    let status = response.status();
    let mut payload: Value = response.json().await.unwrap_or_default();
    if path == "/jwks" {
        let Signer { seed, kid } = proxy_signer();
        let x = BASE64.encode(pair(&seed).public_key());
        let key = json!({"kty": "OKP", "crv": "Ed25519", "use": "sig", "alg": "EdDSA", "kid": kid, "x": x});
        payload["keys"].as_array_mut().unwrap().push(key);
    }
    if path == "/token" && status.is_success() {
        proxy.last_response.lock().clone_from(&payload);
        let fault = *proxy.fault.lock();
        match fault {
            None => {}
            Some(ProxyFault::Token(forgery)) => {
                payload["id_token"] = proxy_signer().forge(&proxy.issued_token("id_token"), forgery).into();
            }
            Some(ProxyFault::Respond(status, text)) => {
                return (StatusCode::from_u16(*status).unwrap(), *text).into_response();
            }
            Some(ProxyFault::Endless) => {
                let extra = stream::repeat_with(|| Ok::<_, Infallible>("x".repeat(1_024)));
                return Body::from_stream(extra).into_response();
            }
            Some(ProxyFault::Hang) => pending().await,
        }
    }
    (status, Json(payload)).into_response()
}
