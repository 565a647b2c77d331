//! Endpoints of the cluster page. Outside demo mode, only operators and auditors can see it, and it cannot stop nodes.

use super::handlers::{self, Wants};
use crate::{
    edge::State,
    http::{
        Caller,
        problem::{EdgeCode, Problem},
    },
    ports::PortError,
};
use auction::Reason;
use axum::{
    extract::{Path, State as FromState},
    http::StatusCode,
};
use placement::NodeId;
use std::sync::Arc;

/// Get the status of nodes, shards, leaders and streams.
#[utoipa::path(get, path = "/api/v1/cluster", responses((status = 200, body = serde_json::Value), (status = 403, body = Problem)))]
pub(crate) async fn status(
    FromState(state): FromState<Arc<State>>,
    Caller(user): Caller,
) -> Result<axum::Json<serde_json::Value>, Problem> {
    handlers::may(state.options.demo, user.as_ref(), Wants::Look)?;
    Ok(axum::Json(state.ports.admin.status().await))
}

/// Stop a node as if it had crashed. Demo mode only.
#[utoipa::path(post, path = "/api/v1/admin/nodes/{id}/stop", params(("id" = u64, Path)),
    responses((status = 202), (status = 403, body = Problem), (status = 404, body = Problem)))]
pub(crate) async fn stop(
    FromState(state): FromState<Arc<State>>,
    Path(node): Path<String>,
    Caller(user): Caller,
) -> Result<StatusCode, Problem> {
    if !state.options.demo {
        return Err(Problem::reason(Reason::Auth).because("nodes are stopped from a page in demos only"));
    }
    let node = node
        .parse()
        .map_err(|_| Problem::reason(Reason::NotFound).because("no such node"))?;
    let who = user.map_or_else(|| "nobody in particular".to_owned(), |u| u.id.to_string());
    tracing::warn!(target: "rushroom::audit", who, node, "a node is stopped from the cluster page");
    match state.ports.admin.stop_node(NodeId(node)).await {
        Ok(()) => Ok(StatusCode::ACCEPTED),
        Err(PortError::NotFound) => Err(Problem::reason(Reason::NotFound).because("no such node")),
        Err(error) => {
            tracing::warn!(node, %error, "a node could not be stopped");
            Err(Problem::edge(EdgeCode::Unavailable))
        }
    }
}
