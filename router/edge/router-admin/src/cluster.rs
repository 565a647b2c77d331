//! The cluster's status and traffic, which operators and auditors can read even with the admin API disabled, and the
//! demo's controls to add, kill and restart nodes.

use super::{
    AdminState,
    handlers::{self, Access},
};
use api::admin::{ClusterActivity, ClusterStatus};
use auction::Reason;
use axum::{
    extract::{Path, Query, State, rejection::QueryRejection},
    http::StatusCode,
};
use placement::NodeId;
use router_auth::{Caller, User};
use router_core::{
    http::{
        problem::{EdgeCode, Problem, Problems},
        query,
    },
    ports::PortError,
    sentence,
};
use serde::Deserialize;
use std::{sync::Arc, time::Duration};
use utoipa::IntoParams;

/// Nodes keep their samples for this long.
const ACTIVITY_SECONDS_MAX: u32 = 600;
/// A node can be stopped while the audit log is unavailable. The entry is then retried in the background.
const AUDIT_TIMEOUT: Duration = Duration::from_secs(1);

/// Get the status of nodes, shards, leaders and streams.
#[utoipa::path(get, path = "/api/v1/cluster", tag = "cluster", responses((status = 200, body = ClusterStatus),
        Problems<403, 503>))]
pub(crate) async fn status(
    State(state): State<Arc<AdminState>>,
    Caller(user): Caller,
) -> Result<axum::Json<ClusterStatus>, Problem> {
    handlers::check_access(state.options.demo, user.as_ref(), Access::Read)?;
    state
        .admin
        .status()
        .await
        .map(axum::Json)
        .map_err(handlers::unavailable)
}

/// The span of the samples.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct ActivityQuery {
    /// Seconds of history. The default is 60, and more than 600 count as 600.
    seconds: Option<u32>,
}

/// Get the cluster's recent traffic: one sample per second of bids, bid latency, viewers and clock stalls; the rates of
/// the nodes that responded and of the active shards over 10 s; and the relay tree of the 100 most watched streams.
#[utoipa::path(get, path = "/api/v1/cluster/activity", tag = "cluster", params(ActivityQuery),
    responses((status = 200, body = ClusterActivity), Problems<400, 401, 403>))]
pub(crate) async fn activity(
    State(state): State<Arc<AdminState>>,
    Caller(user): Caller,
    params: Result<Query<ActivityQuery>, QueryRejection>,
) -> Result<axum::Json<ClusterActivity>, Problem> {
    handlers::check_access(state.options.demo, user.as_ref(), Access::Read)?;
    let seconds = query(params)?.seconds.unwrap_or(60).min(ACTIVITY_SECONDS_MAX);
    Ok(axum::Json(state.admin.activity(seconds).await))
}

/// Start one more node, which joins the cluster and receives its share of the shards. Only in `rushroom demo`.
#[utoipa::path(post, path = "/api/v1/admin/nodes", tag = "cluster", responses((status = 202), Problems<403>))]
pub(crate) async fn add(State(state): State<Arc<AdminState>>) -> Result<StatusCode, Problem> {
    request_from_demo(&state, "add").await
}

/// Restart a stopped node at once. Only in `rushroom demo`, which otherwise restarts it after 10 s.
#[utoipa::path(post, path = "/api/v1/admin/nodes/{id}/start", tag = "cluster", params(("id" = u64, Path)),
    responses((status = 202), Problems<403, 404>))]
pub(crate) async fn start(
    State(state): State<Arc<AdminState>>,
    Path(node): Path<String>,
) -> Result<StatusCode, Problem> {
    // A demo has fewer than 256 nodes, and the narrow type bounds the files that requests can create.
    let node: u8 = node.parse().map_err(|_| no_such_node())?;
    request_from_demo(&state, &format!("start-{node}")).await
}

/// Creates the file by which `rushroom demo`, the nodes' parent process, receives a request.
pub(crate) async fn request_from_demo(state: &AdminState, request: &str) -> Result<StatusCode, Problem> {
    let Some(dir) = state.admin.demo_control_dir() else {
        return Err(Problem::reason(Reason::Auth).with_detail("only `rushroom demo` can start nodes"));
    };
    tokio::fs::write(dir.join(request), "").await.map_err(|error| {
        tracing::warn!(request, %error, "cannot pass a request to the demo");
        Problem::edge(EdgeCode::Unavailable)
    })?;
    Ok(StatusCode::ACCEPTED)
}

/// Stop a node as if it had crashed. Demo mode only. The request is recorded in the audit log.
#[utoipa::path(post, path = "/api/v1/admin/nodes/{id}/stop", tag = "cluster", params(("id" = u64, Path)),
    responses((status = 202), Problems<403, 404>))]
pub(crate) async fn stop(
    State(state): State<Arc<AdminState>>,
    Path(node): Path<String>,
    Caller(user): Caller,
) -> Result<StatusCode, Problem> {
    if !state.options.demo {
        return Err(Problem::reason(Reason::Auth).with_detail("stopping nodes requires demo mode"));
    }
    let node = audit_stop(&state, &node, user).await?;
    match state.admin.stop_node(node).await {
        Ok(()) => Ok(StatusCode::ACCEPTED),
        Err(PortError::NotFound) => Err(no_such_node()),
        Err(error) => {
            tracing::warn!(node = node.0, %error, "failed to stop a node");
            Err(Problem::edge(EdgeCode::Unavailable))
        }
    }
}

/// Parses a node's id, and records that it is stopped. The entry comes first, because the node may be this one.
pub(crate) async fn audit_stop(state: &AdminState, node: &str, user: Option<User>) -> Result<NodeId, Problem> {
    let node: u64 = node.parse().map_err(|_| no_such_node())?;
    let who = user.map_or_else(|| "anonymous".to_owned(), |u| u.id.to_string());
    tracing::warn!(target: "rushroom::audit", who, node, "stopping a node from the cluster page");
    if state.routes.map().nodes.contains_key(&NodeId(node)) {
        let entry = state.audit.record_ahead(&who, sentence!("Stopped node {}", node));
        _ = tokio::time::timeout(AUDIT_TIMEOUT, entry).await;
    }
    Ok(NodeId(node))
}

pub(crate) fn no_such_node() -> Problem {
    Problem::reason(Reason::NotFound).with_detail("no such node")
}
