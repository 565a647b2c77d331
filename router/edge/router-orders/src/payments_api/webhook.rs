//! The endpoint for Stripe's webhooks.

use super::PaymentsState;
use axum::{
    extract::{Request, State},
    http::StatusCode,
};
use commerce::{Error, processor::events};
use router_core::http::{
    extract::body,
    problem::{EdgeCode, Problem, Problems},
};
use std::sync::Arc;

/// Far above the size of the events that the endpoint subscribes to.
const MAX_EVENT_BYTES: usize = 256 * 1024;

/// Receive an event from Stripe. Its signature authenticates it. Stripe retries after any response but 204.
#[utoipa::path(post, path = "/api/v1/payments/stripe/webhook", tag = "payments",
    params(("Stripe-Signature" = String, Header)), request_body(content = Object, content_type = "application/json"),
    responses((status = 204), Problems<400, 404, 413, 503>))]
pub(crate) async fn receive(State(state): State<Arc<PaymentsState>>, request: Request) -> Result<StatusCode, Problem> {
    if state.commerce.ports.payments.cards().is_none() {
        return Err(Problem::edge(EdgeCode::NoSuchPath).with_detail("payments.provider is not stripe"));
    }
    let signature = request.headers().get("stripe-signature");
    let signature = signature.and_then(|value| value.to_str().ok()).unwrap_or_default();
    let signature = signature.to_owned();
    let body = body(request, MAX_EVENT_BYTES).await?;
    match Box::pin(events::receive(&state.commerce, &signature, &body)).await {
        Ok(()) => Ok(StatusCode::NO_CONTENT),
        Err(Error::Invalid { why, .. }) => Err(Problem::edge(EdgeCode::BadRequest).with_detail(why)),
        Err(error) => Err(Problem::edge(EdgeCode::Unavailable).with_detail(error.to_string())),
    }
}
