//! Applies the deadline and admission control to each incoming gRPC call.
//!
//! Only a call that names a priority class can be refused. The others are Raft's, an operator's, a job's, or a step of a
//! request that has already had an effect. Releases before 0.4.0 name none.

use crate::grpc::propagation::priority;
use admission::{Controller, Work};
use futures_util::future::BoxFuture;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use tonic::{Status, body::Body, codegen::http};

/// Runs a call with `handle`. At its deadline the call is dropped, wherever it is waiting.
pub(super) async fn serve(
    admission: Controller,
    request: http::Request<Body>,
    handle: impl FnOnce(http::Request<Body>) -> BoxFuture<'static, http::Response<Body>>,
) -> http::Response<Body> {
    let timeout = request
        .headers()
        .get("grpc-timeout")
        .and_then(|value| parse_timeout(value.to_str().ok()?));
    let deadline = timeout.and_then(|timeout| Instant::now().checked_add(timeout));
    let class = priority::class_of(request.headers());
    let call = async move {
        let Some(class) = class else {
            return Ok(handle(request).await);
        };
        let _slot = admission.admit_remote(class).await?;
        let (response, refusal) = Work::remote(class, deadline).run(handle(request)).await;
        refusal.map_or(Ok(response), Err)
    };
    let outcome = match deadline {
        Some(deadline) => timeout_at(deadline, call).await,
        None => Ok(call.await),
    };
    match outcome {
        Ok(Ok(response)) => response,
        Ok(Err(busy)) => priority::refusal(busy).into_http(),
        // The status that tonic's own server returns.
        Err(_) => Status::cancelled("Timeout expired").into_http(),
    }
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
