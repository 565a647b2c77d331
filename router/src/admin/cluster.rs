//! Endpoints of the cluster page. Outside demo mode, only operators and auditors can see it, and it cannot stop nodes.

use super::{
    AdminState,
    handlers::{self, Access},
};
use crate::{
    auth::Caller,
    http::problem::{EdgeCode, Problem},
    ports::PortError,
};
use auction::Reason;
use axum::{
    extract::{Path, State},
    http::StatusCode,
};
use placement::NodeId;
use std::sync::Arc;

/// Get the status of nodes, shards, leaders and streams.
#[utoipa::path(get, path = "/api/v1/cluster", responses((status = 200, body = serde_json::Value), (status = 403, body = Problem), (status = 503, body = Problem)))]
pub(crate) async fn status(
    State(state): State<Arc<AdminState>>,
    Caller(user): Caller,
) -> Result<axum::Json<serde_json::Value>, Problem> {
    handlers::check_access(state.options.demo, user.as_ref(), Access::Read)?;
    handlers::read_response(state.admin.status().await)
}

/// Stop a node as if it had crashed. Demo mode only.
#[utoipa::path(post, path = "/api/v1/admin/nodes/{id}/stop", params(("id" = u64, Path)),
    responses((status = 202), (status = 403, body = Problem), (status = 404, body = Problem)))]
pub(crate) async fn stop(
    State(state): State<Arc<AdminState>>,
    Path(node): Path<String>,
    Caller(user): Caller,
) -> Result<StatusCode, Problem> {
    if !state.options.demo {
        return Err(Problem::reason(Reason::Auth).with_detail("stopping nodes requires demo mode"));
    }
    let node = node
        .parse()
        .map_err(|_| Problem::reason(Reason::NotFound).with_detail("no such node"))?;
    let who = user.map_or_else(|| "anonymous".to_owned(), |u| u.id.to_string());
    tracing::warn!(target: "rushroom::audit", who, node, "stopping a node from the cluster page");
    match state.admin.stop_node(NodeId(node)).await {
        Ok(()) => Ok(StatusCode::ACCEPTED),
        Err(PortError::NotFound) => Err(Problem::reason(Reason::NotFound).with_detail("no such node")),
        Err(error) => {
            tracing::warn!(node, %error, "failed to stop a node");
            Err(Problem::edge(EdgeCode::Unavailable))
        }
    }
}
