//! Relays the console's experiments to `rushroom demo`, the nodes' parent process, through `demo.control_dir`.
//!
//! A node that the demo did not start has no such directory, and responds as it does to an unknown path.

use crate::{AdminState, cluster};
use api::admin::DemoStatus;
use axum::{
    extract::{Path, State},
    http::StatusCode,
};
use router_auth::Caller;
use router_core::http::problem::{EdgeCode, Problem, Problems};
use std::sync::Arc;

fn control_dir(state: &AdminState) -> Result<&std::path::Path, Problem> {
    let dir = state.admin.demo_control_dir();
    dir.ok_or_else(|| Problem::edge(EdgeCode::NoSuchPath))
}

/// Get the result of the latest rush or kill. Only in `rushroom demo`.
#[utoipa::path(get, path = "/api/v1/admin/demo", tag = "cluster",
    responses((status = 200, body = DemoStatus), Problems<404, 503>))]
pub(crate) async fn status(State(state): State<Arc<AdminState>>) -> Result<axum::Json<DemoStatus>, Problem> {
    let json = tokio::fs::read(control_dir(&state)?.join("status.json")).await;
    let status = json.ok().and_then(|json| serde_json::from_slice(&json).ok());
    let unavailable = || Problem::edge(EdgeCode::Unavailable).with_detail("the demo has not started its auctions");
    status.map(axum::Json).ok_or_else(unavailable)
}

/// Send a rush of bids to a new auction, and check them against its history. Only in `rushroom demo`.
#[utoipa::path(post, path = "/api/v1/admin/demo/rush", tag = "cluster", responses((status = 202), Problems<404>))]
pub(crate) async fn rush(State(state): State<Arc<AdminState>>) -> Result<StatusCode, Problem> {
    control_dir(&state)?;
    cluster::request_from_demo(&state, "rush").await
}

/// Kill a node while bots bid in an auction that it leads, and measure the failover. Only in `rushroom demo`.
#[utoipa::path(post, path = "/api/v1/admin/demo/kill/{id}", tag = "cluster", params(("id" = u64, Path)),
    responses((status = 202), Problems<404>))]
pub(crate) async fn kill(
    State(state): State<Arc<AdminState>>,
    Path(node): Path<String>,
    Caller(user): Caller,
) -> Result<StatusCode, Problem> {
    control_dir(&state)?;
    let node = cluster::audit_stop(&state, &node, user).await?;
    if !state.routes.map().nodes.contains_key(&node) {
        return Err(cluster::no_such_node());
    }
    cluster::request_from_demo(&state, &format!("kill-{}", node.0)).await
}
