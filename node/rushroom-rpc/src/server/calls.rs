//! Applies the deadline and admission control to each incoming gRPC call.
//!
//! Only a call that names a priority class can be refused. The others are Raft's, an operator's, a job's, or a step of a
//! request that has already had an effect.

use crate::grpc::propagation::priority;
use admission::Controller;
use futures_util::future::BoxFuture;
use std::time::Duration;
use tokio::time::Instant;
use tonic::{Status, body::Body, codegen::http};

/// Runs a call with `handle`. At its deadline the call is dropped, wherever it is waiting.
pub(super) async fn serve(
    admission: Controller,
    mut request: http::Request<Body>,
    handle: impl FnOnce(http::Request<Body>) -> BoxFuture<'static, http::Response<Body>>,
) -> http::Response<Body> {
    let timeout = request
        .headers()
        .get("grpc-timeout")
        .and_then(|value| parse_timeout(value.to_str().ok()?));
    let deadline = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
    let class = priority::class_of(request.headers());
    // A call stream admits each of its calls.
    request.extensions_mut().insert(admission.clone());
    let call = async move { handle(request).await };
    let outcome = priority::run_call(class.map(|class| (admission, class)), deadline, call).await;
    outcome.unwrap_or_else(Status::into_http)
}

/// Parses `grpc-timeout`: at most eight digits and a unit.
pub(super) fn parse_timeout(text: &str) -> Option<Duration> {
    let (digits, unit) = text.split_at_checked(text.len().checked_sub(1)?)?;
    let count: u64 = digits.parse().ok().filter(|_| digits.len() <= 8)?;
    Some(match unit {
        "H" => Duration::from_secs(count * 3_600),
        "M" => Duration::from_secs(count * 60),
        "S" => Duration::from_secs(count),
        "m" => Duration::from_millis(count),
        "u" => Duration::from_micros(count),
        "n" => Duration::from_nanos(count),
        _ => return None,
    })
}
