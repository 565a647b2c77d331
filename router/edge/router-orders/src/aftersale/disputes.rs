//! The staff's queue of open disputes.

use super::{AfterSaleState, dto::OrderDispute};
use auction::Reason;
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::orders::aftersale::disputes;
use router_auth::AuthUser;
use router_core::http::{
    pagination::PageQuery,
    problem::{Problem, Problems},
    query,
};
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

const DEFAULT_PAGE_SIZE: u32 = 50;
const MAX_PAGE_SIZE: u32 = 100;

/// A dispute that waits for a decision.
#[derive(Serialize, ToSchema)]
pub(crate) struct QueuedDispute {
    #[serde(flatten)]
    dispute: OrderDispute,
    seller: String,
}

/// A page of open disputes.
#[derive(Serialize, ToSchema)]
pub(crate) struct DisputeQueue {
    /// Oldest first. A page may be short, or empty, and still have a `next`.
    items: Vec<QueuedDispute>,
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

/// List the open disputes of all sellers, including chargebacks. For operators and auditors.
#[utoipa::path(get, path = "/api/v1/admin/disputes", tag = "after_sale", params(PageQuery),
    responses((status = 200, body = DisputeQueue), Problems<400, 401, 403, 503>))]
pub(crate) async fn list(
    State(state): State<Arc<AfterSaleState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<PageQuery>, QueryRejection>,
) -> Result<axum::Json<DisputeQueue>, Problem> {
    if !user.can_audit() {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator or auditor role"));
    }
    state.limits.check_command(&user)?;
    let PageQuery { limit, cursor } = query(params)?;
    let limit = limit.unwrap_or(DEFAULT_PAGE_SIZE).clamp(1, MAX_PAGE_SIZE);
    let page = disputes::list(&state.commerce, cursor.as_deref(), limit as usize).await?;
    let items = page.disputes.into_iter().map(|entry| QueuedDispute {
        dispute: entry.dispute.into(),
        seller: String::from(&entry.seller),
    });
    Ok(axum::Json(DisputeQueue {
        items: items.collect(),
        next: page.next,
    }))
}
