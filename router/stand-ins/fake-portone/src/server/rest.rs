//! PortOne's API over HTTP: parses a request for the gateway, and performs the faults that concern the connection.

use super::shared::Shared;
use crate::error::{ApiError, ApiResult};
use crate::faults::Fault;
use crate::gateway::{Admission, Request};
use crate::wire::merged;
use axum::Json;
use axum::body::Bytes;
use axum::extract::State;
use axum::http::{HeaderMap, Method, StatusCode, Uri};
use axum::response::{IntoResponse, Response};
use fake_provider::{broken_connection, wall_ms};
use serde_json::{Map, Value};
use std::time::Duration;

pub(super) async fn handle(
    State(shared): State<Shared>,
    method: Method,
    uri: Uri,
    headers: HeaderMap,
    body: Bytes,
) -> Response {
    let header = |name: &str| {
        headers
            .get(name)
            .map(|value| String::from_utf8_lossy(value.as_bytes()).into_owned())
    };
    let request = Request {
        method: method.to_string(),
        path: uri.path().to_owned(),
        input: parse_input(uri.query().unwrap_or_default(), &body),
        authorization: header("authorization"),
        idempotency_key: header("idempotency-key"),
    };
    let admission = shared.lock().admit(request, wall_ms());
    let admitted = match admission {
        Admission::Admitted(admitted) => admitted,
        Admission::Answered(response) => return render(response.status, response.body),
    };
    let fault = admitted.call.fault;
    // In a task of its own, the request runs to its end even if the client disconnects.
    let execution = tokio::spawn(async move {
        match fault {
            Some(Fault::Slow(delay_ms)) => tokio::time::sleep(Duration::from_millis(delay_ms)).await,
            Some(Fault::Hold) => shared.hold().await,
            _ => {}
        }
        shared.lock().execute(admitted, wall_ms())
    });
    match execution.await {
        Ok(response) if fault != Some(Fault::LoseResponse) => render(response.status, response.body),
        _ => broken_connection(),
    }
}

/// A client that cannot send a body with GET puts it in the query parameter `requestBody`.
fn parse_input(query: &str, body: &[u8]) -> ApiResult {
    let mut parameters = Map::new();
    let mut body = body.to_vec();
    for (name, value) in form_urlencoded::parse(query.as_bytes()).into_owned() {
        if name == "requestBody" {
            body = value.into_bytes();
        } else {
            parameters.insert(name, Value::String(value));
        }
    }
    if body.is_empty() {
        return Ok(Value::Object(parameters));
    }
    let fields: Value = serde_json::from_slice(&body).map_err(|error| ApiError::invalid(error.to_string()))?;
    Ok(merged(fields, Value::Object(parameters)))
}

fn render(status: u16, body: Value) -> Response {
    let status = StatusCode::from_u16(status).unwrap_or(StatusCode::INTERNAL_SERVER_ERROR);
    (status, Json(body)).into_response()
}

impl IntoResponse for ApiError {
    fn into_response(self) -> Response {
        render(self.status, self.to_json())
    }
}
