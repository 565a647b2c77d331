//! A proxy in front of the stand-in, which validates every request against PortOne's OpenAPI file.

use axum::{
    Router,
    body::Bytes,
    extract::{Query, State},
    http::{HeaderMap, Method, StatusCode, Uri},
};
use jsonschema::Validator;
use parking_lot::Mutex;
use serde_json::{Value, json};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, LazyLock},
};
use tokio::net::TcpListener;

/// By route, such as `GET /payments/{paymentId}`.
static VALIDATORS: LazyLock<BTreeMap<String, Validator>> = LazyLock::new(|| {
    let extract: Value = serde_json::from_str(include_str!("../../openapi/requests.json")).unwrap();
    let mut validators = BTreeMap::new();
    for (route, schema) in extract["requests"].as_object().unwrap() {
        let mut schema = schema.clone();
        schema["$defs"] = extract["$defs"].clone();
        let validator = jsonschema::options()
            .should_validate_formats(true)
            .build(&schema)
            .unwrap();
        validators.insert(route.clone(), validator);
    }
    validators
});

/// `None` if the request is for another route.
fn path_parameters(route: &str, request: &str) -> Option<Value> {
    let mut parameters = json!({});
    let mut segments = request.split('/');
    for expected in route.split('/') {
        let segment = segments.next()?;
        match expected.strip_prefix('{') {
            Some(name) => parameters[name.trim_end_matches('}')] = json!(segment),
            None if expected == segment => {}
            None => return None,
        }
    }
    segments.next().is_none().then_some(parameters)
}

/// Returns the request's route.
fn validate(method: &Method, uri: &Uri, body: &[u8]) -> Result<String, String> {
    let target = format!("{method} {}", uri.path());
    let found = VALIDATORS
        .keys()
        .find_map(|route| path_parameters(route, &target).map(|request| (route, request)));
    let (route, mut request) = found.ok_or_else(|| format!("{target} is not in the extract"))?;
    for (name, text) in Query::<BTreeMap<String, String>>::try_from_uri(uri).unwrap().0 {
        request[name] = serde_json::from_str(&text).unwrap_or_else(|_| json!(text));
    }
    if !body.is_empty() {
        request["requestBody"] = serde_json::from_slice(body).unwrap_or_default();
    }
    VALIDATORS[route]
        .validate(&request)
        .map_err(|error| format!("{route}: {error}"))?;
    Ok(route.clone())
}

struct Shared {
    http: reqwest::Client,
    upstream: String,
    results: Mutex<BTreeSet<Result<String, String>>>,
}

async fn forward(
    State(shared): State<Arc<Shared>>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Result<(StatusCode, Bytes), StatusCode> {
    let result = validate(&method, &uri, &body);
    shared.results.lock().insert(result);
    let request = shared.http.request(method, format!("{}{uri}", shared.upstream));
    let lost = |_: reqwest::Error| StatusCode::GATEWAY_TIMEOUT;
    let response = request.headers(headers).body(body).send().await.map_err(lost)?;
    Ok((response.status(), response.bytes().await.map_err(lost)?))
}

pub(super) fn http_client() -> reqwest::Client {
    let _ = rustls::crypto::aws_lc_rs::default_provider().install_default();
    reqwest::Client::builder()
        .no_proxy()
        .tls_certs_only([])
        .build()
        .unwrap()
}

/// Fails the test when it is dropped, if a request was invalid.
pub(super) struct Proxy {
    pub(super) url: String,
    shared: Arc<Shared>,
}

impl Proxy {
    pub(super) async fn start(upstream: &str) -> Proxy {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = format!("http://{}", listener.local_addr().unwrap());
        let shared = Arc::new(Shared {
            http: http_client(),
            upstream: upstream.into(),
            results: Mutex::default(),
        });
        let app: Router = Router::new().fallback(forward).with_state(shared.clone());
        tokio::spawn(axum::serve(listener, app).into_future());
        Proxy { url, shared }
    }

    pub(super) fn unused_routes(&self) -> Vec<String> {
        let results = self.shared.results.lock();
        let mut routes: Vec<String> = VALIDATORS.keys().cloned().collect();
        routes.retain(|route| !results.contains(&Ok(route.clone())));
        routes
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        let results = self.shared.results.lock();
        assert!(
            std::thread::panicking() || results.iter().all(Result::is_ok),
            "invalid requests: {results:#?}"
        );
    }
}

#[test]
fn the_schemas_reject_wrong_requests() {
    let cancel = |body: Value| {
        validate(
            &Method::POST,
            &Uri::from_static("/payments/a/cancel"),
            body.to_string().as_bytes(),
        )
    };
    assert!(cancel(json!({ "reason": "r", "amount": 1 })).is_ok());
    assert!(cancel(json!({ "amount": 1 })).is_err());
    assert!(cancel(json!({ "reason": "r", "amount": "1" })).is_err());
    assert!(cancel(json!({ "reason": "r", "cancellableAmount": 1 })).is_err());
    for path in [
        "/payment/a",
        "/payments/a?store=b",
        "/platform/bank-accounts/088/1/holder",
    ] {
        assert!(validate(&Method::GET, &Uri::from_static(path), b"").is_err(), "{path}");
    }
}
