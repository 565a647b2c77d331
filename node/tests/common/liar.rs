//! An HTTP proxy between a node and a real OpenID Connect provider that tampers with token responses.
//!
//! ```text
//!   node --HTTP_PROXY--> liar --> provider        the issuer's keys: the provider's own, and the liar's
//! ```
//!
//! A certified provider never issues an invalid token, so the tests forge them here. The node uses the proxy through
//! `HTTP_PROXY`, which leaves the issuer URL unchanged. Everything else passes through.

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
pub(crate) enum Forged {
    /// Validly signed, with these claims (JSON) overridden. `null` removes a claim.
    Says(&'static str),
    /// The claims were modified after signing.
    Changed,
    /// No signature: `alg: none`.
    Unsigned,
    /// Algorithm confusion: `alg: HS256`, with the public key as the HMAC secret.
    Shared,
    /// Signed by another key under the correct key id.
    Strange,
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
pub(crate) fn read(token: &str, place: usize) -> Value {
    let part = token.split('.').nth(place).unwrap();
    serde_json::from_slice(&BASE64.decode(part).unwrap()).unwrap()
}

impl Signer {
    /// Returns a copy of `token` with the defect `wrong`.
    pub(crate) fn forge(&self, token: &str, wrong: &Forged) -> String {
        let mut claims = read(token, 1);
        if let Forged::Says(more) = wrong {
            let more: Value = serde_json::from_str(more).unwrap();
            let claims = claims.as_object_mut().unwrap();
            claims.extend(more.as_object().unwrap().clone());
            claims.retain(|_, value| !value.is_null());
        }
        let algorithm = match wrong {
            Forged::Unsigned => "none",
            Forged::Shared => "HS256",
            _ => "EdDSA",
        };
        let header = json!({"typ": "JWT", "alg": algorithm, "kid": self.kid});
        let text = |claims: &Value| {
            let [header, claims] = [&header, claims].map(|part| BASE64.encode(part.to_string()));
            format!("{header}.{claims}")
        };
        let (ours, message) = (pair(&self.seed), text(&claims));
        let signature = match wrong {
            Forged::Unsigned => Vec::new(),
            Forged::Shared => {
                let shared = hmac::Key::new(hmac::HMAC_SHA256, ours.public_key().as_ref());
                hmac::sign(&shared, message.as_bytes()).as_ref().to_vec()
            }
            Forged::Strange => pair(&[9; 32]).sign(message.as_bytes()).as_ref().to_vec(),
            Forged::Says(_) | Forged::Changed => ours.sign(message.as_bytes()).as_ref().to_vec(),
        };
        if matches!(wrong, Forged::Changed) {
            claims["name"] = "Mallory".into();
        }
        format!("{}.{}", text(&claims), BASE64.encode(signature))
    }
}

/// A fault injected into the response of the token endpoint.
#[derive(Debug)]
pub(crate) enum Lie {
    /// The ID token is replaced with a forged one.
    Token(Forged),
    /// This status and body are returned instead.
    Answer(u16, &'static str),
    /// The response body never ends.
    Endless,
    /// No response is ever sent.
    Silence,
}

/// A handle to the proxy. Cheap to clone.
#[derive(Clone)]
pub(crate) struct Liar {
    /// The value for a node's `HTTP_PROXY`.
    pub(crate) url: String,
    http: Client,
    lie: Arc<Mutex<Option<&'static Lie>>>,
    /// The provider's latest token response, unmodified.
    said: Arc<Mutex<Value>>,
}

impl Liar {
    pub(crate) async fn start() -> Liar {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let http = client::tls::http().no_proxy().redirect(Policy::none());
        let liar = Liar {
            url: format!("http://{}", listener.local_addr().unwrap()),
            http: http.build().unwrap(),
            lie: Arc::default(),
            said: Arc::default(),
        };
        let app = Router::new().fallback(hand_on).with_state(liar.clone());
        tokio::spawn(async move { axum::serve(listener, app).await });
        liar
    }

    /// Sets the fault for all later token responses. `None` passes them through.
    pub(crate) fn says(&self, lie: Option<&'static Lie>) {
        *self.lie.lock() = lie;
    }

    /// The `id_token` or `access_token` that the provider issued last.
    pub(crate) fn heard(&self, token: &str) -> String {
        self.said.lock()[token].as_str().unwrap().to_owned()
    }
}

/// The proxy's signing key, which it adds to the issuer's JWKS.
fn own() -> Signer {
    Signer {
        seed: [7; 32],
        kid: "liar".into(),
    }
}

async fn hand_on(State(liar): State<Liar>, request: Request) -> Response {
    let (asked, body) = request.into_parts();
    let path = asked.uri.path().to_owned();
    let body = to_bytes(body, 1 << 20).await.unwrap();
    let handed = liar.http.request(asked.method, asked.uri.to_string());
    // An unreachable provider must also look unreachable through the proxy.
    let Ok(answer) = handed.headers(asked.headers).body(body).send().await else {
        return StatusCode::BAD_GATEWAY.into_response();
    };
    let status = answer.status();
    let mut told: Value = answer.json().await.unwrap_or_default();
    if path == "/jwks" {
        let Signer { seed, kid } = own();
        let x = BASE64.encode(pair(&seed).public_key());
        let key = json!({"kty": "OKP", "crv": "Ed25519", "use": "sig", "alg": "EdDSA", "kid": kid, "x": x});
        told["keys"].as_array_mut().unwrap().push(key);
    }
    if path == "/token" && status.is_success() {
        liar.said.lock().clone_from(&told);
        let lie = *liar.lie.lock();
        match lie {
            None => {}
            Some(Lie::Token(wrong)) => told["id_token"] = own().forge(&liar.heard("id_token"), wrong).into(),
            Some(Lie::Answer(status, words)) => {
                return (StatusCode::from_u16(*status).unwrap(), *words).into_response();
            }
            Some(Lie::Endless) => {
                let more = stream::repeat_with(|| Ok::<_, Infallible>("x".repeat(1_024)));
                return Body::from_stream(more).into_response();
            }
            Some(Lie::Silence) => pending().await,
        }
    }
    (status, Json(told)).into_response()
}
