//! Reads one order and its history.

use super::{
    OrdersState, caller,
    dto::{OfferQuery, OrderPage},
    render,
};
use auction::AuctionId;
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::orders::{
    OrderRef, OrderView, actions, lists,
    model::{EventKind, LineIndex, Role},
};
use router_auth::{AuthUser, User};
use router_core::http::{
    AuctionPath,
    problem::{Problem, Problems},
    query,
};
use serde::Serialize;
use std::sync::Arc;
use utoipa::ToSchema;

impl OrdersState {
    /// A buyer's own latest offer of a lot, and for anyone else the latest of all.
    pub(super) async fn read(&self, auction: &AuctionId, user: &User) -> Result<OrderView, Problem> {
        let target = OrderRef {
            auction: auction.clone(),
            offer: None,
        };
        Ok(Box::pin(actions::read(&self.commerce, &target, &caller(user))).await?)
    }

    /// The summary of an auction's order, as `user` sees it.
    #[erased::boxed]
    pub async fn summary(&self, auction: &AuctionId, user: &User) -> Result<api::Order, Problem> {
        Ok(render::summary(&self.read(auction, user).await?))
    }
}

/// Get an order with its address, payment and tracking. For its buyer, its seller and operators. A read of another
/// user's address is recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/orders/{id}", tag = "orders", params(("id" = String, Path), OfferQuery),
    responses((status = 200, body = OrderPage), Problems<400, 401, 404, 409, 503>))]
pub(crate) async fn get_order(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    params: Result<Query<OfferQuery>, QueryRejection>,
) -> Result<axum::Json<OrderPage>, Problem> {
    state.limits.check_command(&user)?;
    let target = query(params)?.target(&auction);
    let view = Box::pin(actions::read_refreshed(&state.commerce, &target, &caller(&user))).await?;
    let page = state.page(&view).await;
    state
        .audit_addresses(&user, std::slice::from_ref(&page.details))
        .await?;
    Ok(axum::Json(page))
}

/// An entry of an order's history.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderEvent {
    /// What happened, such as `created`, `paid` or `refunded`. Later releases may add values.
    #[schema(value_type = String)]
    event: EventKind,
    /// `buyer`, `seller`, `operator` or `system`.
    #[schema(value_type = String)]
    by: Role,
    /// The auctions that it concerned.
    lots: Vec<String>,
    /// The sum of their totals at that time, or the amount of a partial refund or a reversal, in minor units.
    amount: u64,
    /// Unix milliseconds.
    at_ms: u64,
}

/// An order's history.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderHistory {
    /// Oldest first.
    items: Vec<OrderEvent>,
}

/// List everything that has happened to an order. For its buyer, its seller and operators.
#[utoipa::path(get, path = "/api/v1/orders/{id}/history", tag = "orders",
    params(("id" = String, Path), OfferQuery),
    responses((status = 200, body = OrderHistory), Problems<400, 401, 404, 409, 503>))]
pub(crate) async fn history(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    params: Result<Query<OfferQuery>, QueryRejection>,
) -> Result<axum::Json<OrderHistory>, Problem> {
    state.limits.check_command(&user)?;
    let view = actions::read(&state.commerce, &query(params)?.target(&auction), &caller(&user)).await?;
    let mut events = lists::history(&state.commerce, &view.order).await?;
    events.retain(|event| event.lines.is_empty() || event.lines.contains(&view.line));
    let lots = |lines: &[LineIndex]| {
        let lines = lines.iter().filter_map(|at| view.order.lines.get(at.0));
        lines.map(|line| String::from(&line.auction)).collect()
    };
    let items = events.into_iter().map(|event| OrderEvent {
        event: event.kind,
        by: event.actor.role,
        lots: lots(&event.lines),
        amount: event.amount.get(),
        at_ms: event.at_ms,
    });
    Ok(axum::Json(OrderHistory { items: items.collect() }))
}
