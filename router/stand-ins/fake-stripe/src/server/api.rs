//! Stripe's API over HTTP: parses a request for the gateway, and performs the faults that concern the connection.

use super::shared::Shared;
use crate::faults::Fault;
use crate::gateway::{Admission, Request};
use crate::idempotency;
use crate::params::Params;
use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, HeaderValue, Method, StatusCode, Uri};
use axum::response::{IntoResponse as _, Response};
use base64::Engine as _;
use fake_provider::{broken_connection, wall_ms};
use std::time::Duration;

pub(super) async fn handle(
    State(shared): State<Shared>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let header = |name: &str| Some(headers.get(name)?.to_str().ok()?.to_owned());
    let params = if method == Method::POST && uri.path().starts_with("/v2/") {
        Params::from_json(&body)
    } else {
        Params::parse(&[uri.query().unwrap_or_default().as_bytes(), b"&", &body].concat())
    };
    let request = Request {
        method: method.to_string(),
        path: uri.path().to_owned(),
        params,
        account: header("stripe-account"),
        api_key: header("authorization").as_deref().and_then(api_key),
        version: header("stripe-version"),
        idempotency_key: header("idempotency-key"),
    };
    let admission = shared.lock().admit(request, wall_ms());
    let admitted = match admission {
        Admission::Admitted(admitted) => admitted,
        Admission::Answered(response) => return render(response),
    };
    let fault = admitted.fault;
    // In a task of its own, the request runs to its end even if the client disconnects.
    let execution = tokio::spawn(async move {
        if let Some(Fault::Slow(delay_ms)) = fault {
            wait(delay_ms).await;
        }
        let latency_ms = shared.lock().meter.traffic.latency_ms;
        wait(latency_ms / 2).await;
        let response = shared.lock().execute(admitted, wall_ms());
        wait(latency_ms / 2).await;
        response
    });
    match execution.await {
        Ok(response) if fault != Some(Fault::LoseResponse) => render(response),
        _ => broken_connection(),
    }
}

async fn wait(delay_ms: u64) {
    if delay_ms > 0 {
        tokio::time::sleep(Duration::from_millis(delay_ms)).await;
    }
}

/// The key is a bearer token, or the user name of basic authentication.
fn api_key(authorization: &str) -> Option<String> {
    if let Some(key) = authorization.strip_prefix("Bearer ") {
        return Some(key.to_owned());
    }
    let credentials = base64::prelude::BASE64_STANDARD.decode(authorization.strip_prefix("Basic ")?);
    let credentials = String::from_utf8(credentials.ok()?).ok()?;
    Some(credentials.split(':').next()?.to_owned())
}

fn render(response: idempotency::Response) -> Response {
    let status = StatusCode::from_u16(response.status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    let mut rendered = (status, Json(response.body)).into_response();
    if response.is_replay {
        let headers = rendered.headers_mut();
        headers.insert("idempotent-replayed", HeaderValue::from_static("true"));
    }
    rendered
}
