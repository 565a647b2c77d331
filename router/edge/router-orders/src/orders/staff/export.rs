//! The result of a search of all orders as a spreadsheet, for bookkeeping. It has no addresses.

use super::{
    authorize,
    search::{OrderSearch, OrderSearchQuery},
};
use crate::orders::{
    OrdersState,
    dto::OrderDetails,
    export::{ExportSource, stream_export},
    lists::{PAGE_MAX, Rows},
    spreadsheet::{self, Cell, SheetWriter, csv::CsvWriter, xlsx::XlsxWriter},
};
use axum::{
    extract::{Query, State, rejection::QueryRejection},
    response::Response,
};
use router_auth::{AuthUser, User};
use router_core::{
    http::{
        problem::{Problem, Problems},
        query,
    },
    sentence,
};
use std::sync::Arc;

/// Export the orders that match a search as CSV, without addresses. For operators and auditors. Recorded in the audit
/// log. If a read fails, the response is aborted instead of truncated.
///
/// Each row ends with the order's refunds, processing fee and payout, and Stripe's ids of its charge, transfers and
/// refunds.
#[utoipa::path(get, path = "/api/v1/admin/orders.csv", tag = "orders", params(OrderSearchQuery),
    responses((status = 200, body = String, content_type = "text/csv"), Problems<400, 401, 403, 503>))]
pub(crate) async fn orders_csv(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<OrderSearchQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    export::<CsvWriter>(state, &user, query(params)?).await
}

/// Export the orders that match a search as an Excel workbook, with the same columns and rules as the CSV.
#[utoipa::path(get, path = "/api/v1/admin/orders.xlsx", tag = "orders", params(OrderSearchQuery),
    responses(
        (status = 200, body = Vec<u8>,
            content_type = "application/vnd.openxmlformats-officedocument.spreadsheetml.sheet"),
        Problems<400, 401, 403, 503>))]
pub(crate) async fn orders_xlsx(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<OrderSearchQuery>, QueryRejection>,
) -> Result<Response, Problem> {
    export::<XlsxWriter>(state, &user, query(params)?).await
}

async fn export<W: SheetWriter>(
    state: Arc<OrdersState>,
    user: &User,
    params: OrderSearchQuery,
) -> Result<Response, Problem> {
    authorize(&state, user)?;
    let search = OrderSearch::new(params, user)?;
    let what = sentence!("Exported orders.{}", W::EXTENSION);
    state.audit.record_ahead(user.id.as_str(), what).await?;
    stream_export::<W, _>(SearchReader { state, search }).await
}

struct SearchReader {
    state: Arc<OrdersState>,
    search: OrderSearch,
}

#[erased::boxed]
impl ExportSource for SearchReader {
    const NAME: &'static str = "orders";

    fn header() -> Vec<&'static str> {
        spreadsheet::site_orders::header()
    }

    fn row(order: &OrderDetails) -> Vec<Cell> {
        spreadsheet::site_orders::row(order)
    }

    async fn page(&mut self, cursor: Option<&str>) -> Result<Rows<OrderDetails>, Problem> {
        self.search.page(&self.state, cursor, PAGE_MAX).await
    }
}
