//! Login against a mock provider that sends invalid responses. `node/tests/signin.rs` tests a certified provider.
#![allow(clippy::unwrap_used, clippy::expect_used)]

use super::{
    Failure, Hidden, Provider as _, ProviderOptions, Speaks, client::Wire, flow_state::Attempt, naver::Naver,
    oidc::Oidc,
};
use crate::{
    auth::{signer::Seals, wall_ms},
    options::Options,
};
use axum::{
    Form, Json, Router,
    body::{Body, Bytes},
    extract::State,
    http::StatusCode,
    response::{IntoResponse, Response},
    routing::{get, post},
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use futures_util::stream;
use parking_lot::Mutex;
use ring::signature::{Ed25519KeyPair, KeyPair};
use serde_json::{Value, json};
use std::{
    collections::HashMap,
    convert::Infallible,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};
use testkit::timing;
use tokio::time;

type Answer = Arc<dyn Fn() -> Response + Send + Sync>;

/// The mock's next responses.
#[derive(Clone)]
struct Says {
    discovery: Value,
    keys: Answer,
    token: Answer,
}

/// A provider on a loopback socket that records its last token request.
struct Liar {
    url: String,
    says: Arc<Mutex<Says>>,
    asked: Arc<Mutex<HashMap<String, String>>>,
}

fn key(seed: u8) -> Ed25519KeyPair {
    Ed25519KeyPair::from_seed_unchecked(&[seed; 32]).unwrap()
}

/// Signs a token with `key`, whatever algorithm the header claims.
fn signed(key: &Ed25519KeyPair, header: &Value, claims: &Value) -> String {
    let part = |value: &Value| URL_SAFE_NO_PAD.encode(value.to_string());
    let body = format!("{}.{}", part(header), part(claims));
    format!("{body}.{}", URL_SAFE_NO_PAD.encode(key.sign(body.as_bytes())))
}

fn tokens(id_token: String) -> Response {
    Json(json!({"access_token": "a", "token_type": "Bearer", "id_token": id_token})).into_response()
}

impl Liar {
    async fn start() -> Liar {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let says = Arc::new(Mutex::new(honest(&url)));
        let asked = Arc::new(Mutex::default());
        let state = (says.clone(), asked.clone());
        type Both = State<(Arc<Mutex<Says>>, Arc<Mutex<HashMap<String, String>>>)>;
        let app = Router::new()
            .route(
                "/.well-known/openid-configuration",
                get(async |State((says, _)): Both| Json(says.lock().discovery.clone())),
            )
            .route(
                "/keys",
                get(async |State((says, _)): Both| {
                    let keys = says.lock().keys.clone();
                    keys()
                }),
            )
            .route(
                "/token",
                post(
                    async |State((says, asked)): Both, Form(form): Form<HashMap<String, String>>| {
                        *asked.lock() = form;
                        let token = says.lock().token.clone();
                        token()
                    },
                ),
            )
            .with_state(state);
        tokio::spawn(async move { axum::serve(listener, app).await });
        Liar { url, says, asked }
    }

    fn oidc(&self) -> Oidc {
        self.oidc_with_timeout(timing::limit(Duration::from_secs(2)))
    }

    fn oidc_with_timeout(&self, timeout: Duration) -> Oidc {
        Oidc::new(
            Wire::new(timeout).unwrap(),
            &self.url,
            "openid profile",
            &client(&self.url),
        )
    }
}

fn client(issuer: &str) -> ProviderOptions {
    ProviderOptions {
        id: "x".into(),
        label: "X".into(),
        speaks: Speaks::Oidc {
            issuer: issuer.into(),
            scope: "openid profile".into(),
        },
        client: "us".into(),
        secret: Hidden("s e+cret".into()),
    }
}

fn jwk(kid: &str, seed: u8) -> Value {
    let x = URL_SAFE_NO_PAD.encode(key(seed).public_key().as_ref());
    json!({"kty": "OKP", "crv": "Ed25519", "kid": kid, "alg": "EdDSA", "use": "sig", "x": x})
}

fn honest(url: &str) -> Says {
    Says {
        discovery: json!({
            "issuer": url, "authorization_endpoint": format!("{url}/authorize?x=1"), "token_endpoint": format!("{url}/token"),
            "jwks_uri": format!("{url}/keys"),
        }),
        keys: Arc::new(|| Json(json!({"keys": [jwk("one", 1), jwk("two", 2)]})).into_response()),
        token: Arc::new(|| StatusCode::NOT_FOUND.into_response()),
    }
}

fn attempt() -> Attempt {
    let seals = Seals::new(&Options::default());
    Attempt::begin(&seals, "x", "/", "http://us/auth/x/callback", None, wall_ms(), [3; 16])
        .unwrap()
        .0
}

fn claims(url: &str, attempt: &Attempt) -> Value {
    let now = wall_ms() / 1_000;
    json!({"iss": url, "aud": "us", "sub": "ann", "nonce": attempt.nonce, "iat": now, "exp": now + 300, "name": "Ann"})
}

#[tokio::test]
async fn an_honest_provider_proves_somebody_and_is_told_what_it_must_be() {
    let liar = Liar::start().await;
    let (oidc, attempt) = (liar.oidc(), attempt());
    let address = oidc.ask(&attempt, Some("ann@example.com")).await.unwrap();
    let query = address.strip_prefix(&format!("{}/authorize?x=1&", liar.url)).unwrap();
    let sent: HashMap<&str, &str> = query.split('&').filter_map(|pair| pair.split_once('=')).collect();
    let challenge = attempt.challenge();
    for (name, value) in [
        ("response_type", "code"),
        ("client_id", "us"),
        ("redirect_uri", "http%3A%2F%2Fus%2Fauth%2Fx%2Fcallback"),
        ("scope", "openid%20profile"),
        ("state", &attempt.state),
        ("nonce", &attempt.nonce),
        ("code_challenge", &challenge),
        ("code_challenge_method", "S256"),
        ("login_hint", "ann%40example.com"),
    ] {
        assert_eq!(sent.get(name), Some(&value), "{name}");
    }
    let token = signed(
        &key(2),
        &json!({"alg": "EdDSA", "kid": "two"}),
        &claims(&liar.url, &attempt),
    );
    liar.says.lock().token = Arc::new(move || tokens(token.clone()));
    let proven = oidc.prove(&attempt, "c0de", None).await.unwrap();
    assert_eq!(
        (proven.issuer.as_str(), proven.subject.as_str(), proven.name.as_deref()),
        (&*liar.url, "ann", Some("Ann"))
    );
    let asked = liar.asked.lock().clone();
    assert_eq!(
        (asked["code"].as_str(), &asked["code_verifier"]),
        ("c0de", &attempt.verifier)
    );
    assert!(!asked.contains_key("client_secret"), "it goes in the header");
    // If the issuer does not support Basic authentication, the secret goes in the form.
    liar.says.lock().discovery["token_endpoint_auth_methods_supported"] = json!(["client_secret_post"]);
    liar.oidc().prove(&attempt, "c0de", None).await.unwrap();
    let asked = liar.asked.lock().clone();
    assert_eq!((&*asked["client_id"], &*asked["client_secret"]), ("us", "s e+cret"));
    let other = super::Proven {
        subject: "bob".into(),
        ..proven.clone()
    };
    assert_ne!(proven.id().unwrap(), other.id().unwrap());
}

/// Invalid token responses, each with its description.
fn lies(url: &str, attempt: &Attempt) -> Vec<(&'static str, Response)> {
    let head = json!({"alg": "EdDSA", "kid": "one"});
    let with = |name: &str, value: Value| {
        let mut claims = claims(url, attempt);
        claims[name] = value;
        tokens(signed(&key(1), &head, &claims))
    };
    let without = |name: &str| {
        let mut claims = claims(url, attempt);
        claims.as_object_mut().unwrap().remove(name);
        tokens(signed(&key(1), &head, &claims))
    };
    let headed = |header: Value| tokens(signed(&key(1), &header, &claims(url, attempt)));
    let good = signed(&key(1), &head, &claims(url, attempt));
    let now = wall_ms() / 1_000;
    let redirect = (StatusCode::FOUND, [("location", format!("{url}/keys"))]).into_response();
    vec![
        ("another issuer", with("iss", "https://evil.example".into())),
        ("no issuer", without("iss")),
        ("for another client", with("aud", "them".into())),
        ("for nobody", without("aud")),
        ("for several, none by name", with("aud", json!(["us", "them"]))),
        ("made for another client", with("azp", "them".into())),
        ("another attempt's nonce", with("nonce", "x".into())),
        ("no nonce", without("nonce")),
        ("over", with("exp", (now - 61).into())),
        ("without an end", without("exp")),
        ("not yet", with("nbf", (now + 120).into())),
        ("no subject", without("sub")),
        ("an empty subject", with("sub", "".into())),
        ("a subject of 256 letters", with("sub", "x".repeat(256).into())),
        ("signed with nothing", headed(json!({"alg": "none", "kid": "one"}))),
        (
            "signed with a shared secret",
            headed(json!({"alg": "HS256", "kid": "one"})),
        ),
        ("a key of another kind", headed(json!({"alg": "RS256", "kid": "one"}))),
        (
            "signed by an unknown key",
            headed(json!({"alg": "EdDSA", "kid": "three"})),
        ),
        (
            "signed by another key of theirs",
            headed(json!({"alg": "EdDSA", "kid": "two"})),
        ),
        ("signed by one of two, unnamed", headed(json!({"alg": "EdDSA"}))),
        (
            "a key that it brings along",
            headed(json!({"alg": "EdDSA", "jwk": jwk("one", 1)})),
        ),
        ("a cut signature", tokens(good[..good.len() - 4].into())),
        ("no signature", tokens(format!("{}.", good.rsplit_once('.').unwrap().0))),
        ("garbage", tokens("garbage".into())),
        ("no ID token", Json(json!({"access_token": "a"})).into_response()),
        ("no JSON", "hello".into_response()),
        (
            "a used code",
            (StatusCode::BAD_REQUEST, Json(json!({"error": "invalid_grant"}))).into_response(),
        ),
        ("out of order", StatusCode::INTERNAL_SERVER_ERROR.into_response()),
        ("sends us elsewhere", redirect),
        ("never ends", "x".repeat(300_000).into_response()),
    ]
}

#[tokio::test]
async fn whatever_is_false_proves_nobody() {
    let liar = Liar::start().await;
    let (oidc, attempt) = (liar.oidc(), attempt());
    let lies = lies(&liar.url, &attempt);
    assert!(lies.len() >= 25);
    for (what, said) in lies {
        let said = Mutex::new(Some(said));
        liar.says.lock().token = Arc::new(move || said.lock().take().unwrap());
        let proven = oidc.prove(&attempt, "c0de", None).await;
        assert!(proven.is_err(), "{what}: {proven:?}");
    }
    let truth = signed(
        &key(1),
        &json!({"alg": "EdDSA", "kid": "one"}),
        &claims(&liar.url, &attempt),
    );
    liar.says.lock().token = Arc::new(move || tokens(truth.clone()));
    assert!(
        oidc.prove(&attempt, "c0de", None).await.is_ok(),
        "the table's own forge is sound"
    );
    let mixed = oidc.prove(&attempt, "c0de", Some("https://evil.example")).await;
    assert_eq!(mixed, Err(Failure::Unproven("sent back by another issuer")));
}

#[tokio::test]
async fn an_issuer_speaks_for_itself_only_and_keeps_what_it_promised() {
    let liar = Liar::start().await;
    liar.says.lock().discovery["issuer"] = "https://evil.example".into();
    assert!(
        liar.oidc().ask(&attempt(), None).await.is_err(),
        "another issuer's document"
    );
    liar.says.lock().discovery["issuer"] = liar.url.clone().into();
    liar.says.lock().discovery["authorization_response_iss_parameter_supported"] = true.into();
    let told = liar.oidc().prove(&attempt(), "c0de", None).await;
    assert_eq!(told, Err(Failure::Unproven("nobody says who sent the browser back")));
    liar.says.lock().discovery["authorization_endpoint"] = "javascript:alert(1)".into();
    assert!(liar.oidc().ask(&attempt(), None).await.is_err(), "no address");
}

/// Advances the tokio clock.
async fn later(seconds: u64) {
    time::pause();
    time::advance(Duration::from_secs(seconds)).await;
    time::resume();
}

#[tokio::test]
async fn an_issuer_without_keys_is_asked_once_in_ten_seconds_and_known_keys_stay_good() {
    let table: [(&str, fn() -> Response); 3] = [
        ("down", || StatusCode::SERVICE_UNAVAILABLE.into_response()),
        ("slow", || {
            Body::from_stream(stream::pending::<Result<Bytes, Infallible>>()).into_response()
        }),
        ("huge", || "x".repeat(300_000).into_response()),
    ];
    for (what, answer) in table {
        let liar = Liar::start().await;
        // Only the slow issuer makes the timeout expire.
        let connect = || match what {
            "slow" => liar.oidc_with_timeout(Duration::from_secs(2)),
            _ => liar.oidc(),
        };
        let (oidc, stranger, attempt) = (connect(), connect(), attempt());
        let proves = async |kid: &str, seed: u8| {
            let header = json!({"alg": "EdDSA", "kid": kid});
            let token = signed(&key(seed), &header, &claims(&liar.url, &attempt));
            liar.says.lock().token = Arc::new(move || tokens(token.clone()));
            oidc.prove(&attempt, "c0de", None).await.is_ok()
        };
        assert!(proves("one", 1).await);

        let asked = Arc::new(AtomicUsize::new(0));
        let counted = asked.clone();
        liar.says.lock().keys = Arc::new(move || {
            counted.fetch_add(1, Ordering::Relaxed);
            answer()
        });
        // The first refresh is triggered by an unknown key, the second also by expiry.
        for seconds in [10, 3_600] {
            later(seconds).await;
            for _ in 0..5 {
                assert!(!proves("three", 3).await, "{what}: an unknown key");
                assert!(proves("one", 1).await, "{what}: a known key");
            }
            assert_eq!(asked.swap(0, Ordering::Relaxed), 1, "{what}, after {seconds} s");
        }
        for _ in 0..5 {
            assert!(stranger.ask(&attempt, None).await.is_err(), "{what}: nothing is known");
        }
        assert_eq!(asked.swap(0, Ordering::Relaxed), 1, "{what}, by a stranger");

        liar.says.lock().keys = Arc::new(|| Json(json!({"keys": [jwk("three", 3)]})).into_response());
        later(10).await;
        assert!(proves("three", 3).await, "{what}: a new key");
        assert!(stranger.ask(&attempt, None).await.is_ok(), "{what}: it is there again");
    }
}

#[tokio::test]
async fn naver_has_an_envelope_of_its_own() {
    let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    let profile = async |headers: axum::http::HeaderMap| match headers["authorization"].to_str().unwrap() {
        "Bearer good" => Json(json!({"resultcode": "00", "response": {"id": "n1", "nickname": "안나"}})),
        _ => Json(json!({"resultcode": "024", "message": "Authentication failed"})),
    };
    // The mock returns the code as the access token. Errors have status 200.
    let token = async |Form(form): Form<HashMap<String, String>>| match form["code"].as_str() {
        "bad" => Json(json!({"error": "invalid_request"})),
        code => Json(json!({"access_token": code})),
    };
    let app = Router::new()
        .route("/oauth2.0/token", post(token))
        .route("/v1/nid/me", get(profile));
    tokio::spawn(async move { axum::serve(listener, app).await });
    let wire = Wire::new(timing::limit(Duration::from_secs(5))).unwrap();
    let naver = Naver::new(wire, &url, &url, &client(&url));
    let proven = naver.prove(&attempt(), "good", None).await.unwrap();
    assert_eq!((proven.subject.as_str(), proven.name.as_deref()), ("n1", Some("안나")));
    assert!(matches!(
        naver.prove(&attempt(), "bad", None).await,
        Err(Failure::Denied(_))
    ));
    assert!(matches!(
        naver.prove(&attempt(), "other", None).await,
        Err(Failure::Unproven(_))
    ));
}
