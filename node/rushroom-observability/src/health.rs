//! The liveness, readiness and metrics endpoints: `/healthz`, `/readyz` and `/metrics`.
//!
//! Liveness checks only that the process responds, because restarting a node for a failed dependency would turn a brief
//! fault into an outage. Readiness reports whether the node should get traffic, and if not, why. Problems that need an
//! operator but do not stop the node from serving are listed as warnings.

use axum::extract;
use axum::http::{StatusCode, header};
use axum::response::IntoResponse;
use axum::routing::get;
use axum::{Json, Router};
use rushroom_metrics::Exporter;
use serde_json::json;
use std::sync::Arc;
use std::time::Instant;

/// A node's readiness, as messages for an operator.
pub struct ReadinessState {
    /// Why the node is not ready. Empty if it is ready.
    pub reasons: Vec<String>,
    /// Problems that do not affect readiness.
    pub warnings: Vec<String>,
}

/// Returns the current readiness.
pub type ReadinessFn = Arc<dyn Fn() -> ReadinessState + Send + Sync>;

/// Refreshes gauges just before a scrape.
pub type RefreshGaugesFn = Arc<dyn Fn() + Send + Sync>;

#[derive(Clone)]
struct HealthState {
    readiness: ReadinessFn,
    refresh_gauges: RefreshGaugesFn,
    started: Instant,
    metrics: Exporter,
}

/// Builds the router for the three endpoints.
pub fn routes(readiness: ReadinessFn, refresh_gauges: RefreshGaugesFn, metrics: Exporter) -> Router {
    Router::new()
        .route("/healthz", get(|| async { Json(json!({"ok": true})) }))
        .route("/readyz", get(ready))
        .route("/metrics", get(render))
        .with_state(HealthState {
            readiness,
            refresh_gauges,
            started: Instant::now(),
            metrics,
        })
}

async fn ready(extract::State(health): extract::State<HealthState>) -> impl IntoResponse {
    let ReadinessState { reasons, warnings } = (health.readiness)();
    let status = if reasons.is_empty() {
        StatusCode::OK
    } else {
        StatusCode::SERVICE_UNAVAILABLE
    };
    (
        status,
        Json(json!({"ready": reasons.is_empty(), "reasons": reasons, "warnings": warnings})),
    )
}

async fn render(extract::State(health): extract::State<HealthState>) -> impl IntoResponse {
    (health.refresh_gauges)();
    rushroom_metrics::node_status(health.started.elapsed(), (health.readiness)().reasons.is_empty());
    (
        [(header::CONTENT_TYPE, "text/plain; version=0.0.4; charset=utf-8")],
        health.metrics.render(),
    )
}
