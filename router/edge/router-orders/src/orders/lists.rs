//! Order lists: purchases, sales, all orders for staff, and the summaries of a user's orders.
//!
//! A user's lists are indexes that `commerce` maintains. The list of all orders starts from the archive's sold auctions.
//! Either way, each row is the order's current state.

use super::{
    OrdersState,
    dto::{OrderDetails, OrderRole, OrderState},
};
use auction::{Id, Reason};
use axum::extract::{Query, State, rejection::QueryRejection};
use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};
use commerce::orders::{
    lists::{self, ListedLine},
    order_number,
};
use futures_util::future::{join_all, try_join_all};
use router_auth::{AuthUser, User};
use router_core::{
    http::{
        pagination::{PageQuery, decode_cursor, encode_cursor},
        problem::{EdgeCode, Problem, Problems},
        query,
    },
    records::SaleRecord,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::{IntoParams, ToSchema};

pub(super) const PAGE_MAX: usize = 50;
const SUMMARY_PAGE_MAX: usize = 100;
/// More offers than a lot gets: it has at most ten runners-up.
const OFFERS_MAX: u32 = 16;

/// Whose orders to list.
#[derive(Clone)]
pub enum ListScope {
    Purchases(Id),
    Sales(Id),
    /// A user's purchases and sales.
    Both(Id),
    All,
}

/// A page of rows, and the cursor of the next.
pub(crate) type Rows<T> = (Vec<T>, Option<String>);

/// The position in an index of `commerce`. A cursor of the archive's lists names a time and an auction.
fn index_position(cursor: Option<&str>) -> Result<Option<String>, Problem> {
    let Some(text) = cursor.filter(|cursor| !cursor.is_empty()) else {
        return Ok(None);
    };
    let decoded = URL_SAFE_NO_PAD.decode(text).ok();
    let name = decoded.and_then(|bytes| String::from_utf8(bytes).ok());
    match name.filter(|name| name.split('.').count() == 3) {
        Some(name) => Ok(Some(name)),
        None => Ok(decode_cursor(cursor)?.map(|(at_ms, auction)| format!("{at_ms:016}.{auction}."))),
    }
}

impl OrdersState {
    #[erased::boxed]
    pub async fn lines(
        &self,
        scope: &ListScope,
        cursor: Option<&str>,
        limit: usize,
    ) -> Result<Rows<ListedLine>, Problem> {
        let (user, has_purchases, has_sales) = match scope {
            ListScope::Purchases(user) => (user, true, false),
            ListScope::Sales(user) => (user, false, true),
            ListScope::Both(user) => (user, true, true),
            ListScope::All => return self.all_lines(cursor, limit, None).await,
        };
        let (before, mut lines) = (index_position(cursor)?, Vec::new());
        // One more than the page shows whether another follows.
        if has_purchases {
            lines.extend(lists::purchases(&self.commerce, user, before.as_deref(), limit + 1).await?);
        }
        if has_sales {
            lines.extend(lists::sales(&self.commerce, user, before.as_deref(), limit + 1).await?);
        }
        lines.sort_by(|a, b| b.cursor.cmp(&a.cursor));
        lines.dedup_by(|a, b| a.cursor == b.cursor);
        let next = (lines.len() > limit).then(|| URL_SAFE_NO_PAD.encode(&lines[limit - 1].cursor));
        lines.truncate(limit);
        Ok((lines, next))
    }

    /// Every offer of `limit` auctions, or only of the one among them that has the order number `number`.
    pub(super) async fn all_lines(
        &self,
        cursor: Option<&str>,
        limit: usize,
        number: Option<&str>,
    ) -> Result<Rows<ListedLine>, Problem> {
        let after = decode_cursor(cursor)?;
        let mut rows = router_history::handlers::read_records(
            &self.history,
            "orders",
            after,
            limit + 1,
            router_history::Coverage::EveryShard,
        )
        .await?;
        let next = (rows.len() > limit).then(|| encode_cursor(rows[limit - 1].at_ms, &rows[limit - 1].id));
        rows.truncate(limit);
        let ids = |sale: SaleRecord| Id::parse(&sale.seller).zip(Id::parse(&sale.auction));
        let sales = rows.iter().filter_map(|row| serde_json::from_str(&row.body).ok());
        let mut sold: Vec<(Id, Id)> = sales.filter_map(ids).collect();
        if let Some(number) = number {
            sold.retain(|(_, auction)| (1..=OFFERS_MAX).any(|offer| order_number(auction, offer) == number));
        }
        Ok((self.lines_of(&sold).await?, next))
    }

    /// Every offer of the next `limit` closed auctions whose titles match a text.
    pub(super) async fn lines_by_title(
        &self,
        text: &str,
        cursor: Option<&str>,
        limit: usize,
    ) -> Result<Rows<ListedLine>, Problem> {
        let after = decode_cursor(cursor)?;
        let found = router_history::lot_search::closed_lots(&self.history, text, after, limit).await?;
        let next = found.next.map(|(at_ms, auction)| encode_cursor(at_ms, &auction));
        Ok((self.lines_of(&found.lots).await?, next))
    }

    /// Each lot is a seller and an auction.
    async fn lines_of(&self, lots: &[(Id, Id)]) -> Result<Vec<ListedLine>, Problem> {
        let reads: Vec<_> = lots
            .iter()
            .map(|(seller, auction)| lists::offers_of(&self.commerce, seller, auction))
            .collect();
        Ok(try_join_all(reads).await?.into_iter().flatten().collect())
    }

    #[erased::boxed]
    pub async fn rows(
        &self,
        scope: &ListScope,
        cursor: Option<&str>,
        limit: usize,
    ) -> Result<Rows<OrderDetails>, Problem> {
        let role = match scope {
            ListScope::Purchases(_) | ListScope::Both(_) => OrderRole::Buyer,
            ListScope::Sales(_) => OrderRole::Seller,
            ListScope::All => OrderRole::Operator,
        };
        let (lines, next) = Box::pin(self.lines(scope, cursor, limit)).await?;
        let rows: Vec<_> = lines
            .iter()
            .map(|row| self.details(&row.order, row.line, role))
            .collect();
        Ok((join_all(rows).await, next))
    }

    /// The summaries of a user's purchases and sales, or of all orders.
    async fn sale_summaries(
        &self,
        user: Option<&Id>,
        cursor: Option<&str>,
        limit: Option<u32>,
    ) -> Result<Rows<SaleSummary>, Problem> {
        let scope = user.cloned().map_or(ListScope::All, ListScope::Both);
        let limit = limit.map_or(50, |limit| limit as usize).clamp(1, SUMMARY_PAGE_MAX);
        let (lines, next) = Box::pin(self.lines(&scope, cursor, limit)).await?;
        // This list has one row for each auction: its current offer.
        let current = lines.iter().filter(|row| !row.order.lines[row.line].is_replaced);
        Ok((current.map(SaleSummary::of).collect(), next))
    }

    async fn list(&self, user: &User, scope: ListScope, params: PageQuery) -> Result<axum::Json<OrderList>, Problem> {
        self.limits.check_command(user)?;
        let limit = params.limit.map_or(20, |limit| limit as usize).clamp(1, PAGE_MAX);
        let (items, next) = self.rows(&scope, params.cursor.as_deref(), limit).await?;
        Ok(axum::Json(OrderList { items, next }))
    }
}

/// A page of orders.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderList {
    /// Newest first. Each offer of a lot is a row. A page can be short even if more follow.
    pub(super) items: Vec<OrderDetails>,
    /// Cursor of the next page, or `null` on the last page.
    pub(super) next: Option<String>,
}

/// List the caller's purchases, at most 50 a page.
#[utoipa::path(get, path = "/api/v1/me/purchases", tag = "orders", params(PageQuery),
    responses((status = 200, body = OrderList), Problems<400, 401, 503>))]
pub(crate) async fn purchases(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<PageQuery>, QueryRejection>,
) -> Result<axum::Json<OrderList>, Problem> {
    state
        .list(&user, ListScope::Purchases(user.id.clone()), query(params)?)
        .await
}

/// List the caller's sales, at most 50 a page. Reads of addresses are recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/me/sales", tag = "orders", params(PageQuery),
    responses((status = 200, body = OrderList), Problems<400, 401, 503>))]
pub(crate) async fn sales(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<PageQuery>, QueryRejection>,
) -> Result<axum::Json<OrderList>, Problem> {
    let page = state
        .list(&user, ListScope::Sales(user.id.clone()), query(params)?)
        .await?;
    state.audit_addresses(&user, &page.items).await?;
    Ok(page)
}

/// Filter and pagination.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct SalesQuery {
    /// A user id or `all`, for operators and auditors. The default is the caller's own sales and purchases.
    #[param(pattern = "^[A-Za-z0-9_-]{1,64}$")]
    who: Option<String>,
    /// At most 100.
    limit: Option<u32>,
    /// The previous page's `next`.
    cursor: Option<String>,
}

/// A sale and the latest state of its order.
#[derive(Serialize, ToSchema)]
#[schema(as = SaleRecord)]
pub struct SaleSummary {
    auction: String,
    title: String,
    seller: String,
    /// The current or last buyer.
    to: String,
    /// In minor units.
    amount: u64,
    /// This lot's share of the shipping fee. 0 before checkout.
    #[schema(required = false)]
    shipping_fee: u64,
    /// The tax on the price and the shipping fee, whether they include it or not.
    #[schema(required = false)]
    tax: u64,
    /// The price, the shipping fee and any tax on top of them.
    #[schema(required = false)]
    total: u64,
    /// What the buyer was charged or has paid, before refunds.
    #[schema(required = false)]
    paid: u64,
    /// All that the buyer was granted back, in part or in full.
    #[schema(required = false)]
    total_refunded: u64,
    /// When the payment arrived, in Unix milliseconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    paid_ms: Option<u64>,
    currency: String,
    state: OrderState,
    /// 1 for the winner, and one more for each second-chance offer.
    offer: u32,
    /// Time of the last change in Unix milliseconds, or 0 if unchanged since the close.
    changed_ms: u64,
}

impl SaleSummary {
    #[must_use]
    pub fn of(row: &ListedLine) -> SaleSummary {
        let (order, line) = (&row.order, &row.order.lines[row.line]);
        let booked = line.booked();
        SaleSummary {
            auction: (&line.auction).into(),
            title: line.title.clone(),
            seller: (&order.seller).into(),
            to: (&line.buyer).into(),
            amount: line.price.get(),
            shipping_fee: line.shipping_fee.get(),
            tax: line.tax_amount().get(),
            total: line.total().get(),
            paid: booked.paid.get(),
            total_refunded: booked.refunded.get(),
            paid_ms: order.payment_of(row.line).and_then(|payment| payment.received_ms),
            currency: order.currency.as_str().into(),
            state: line.state().into(),
            offer: line.offer,
            changed_ms: line.changed_ms,
        }
    }
}

/// A page of sales.
#[derive(Serialize, ToSchema)]
pub(crate) struct SalePage {
    /// Newest first.
    items: Vec<SaleSummary>,
    /// Cursor of the next page, or `null` on the last page.
    next: Option<String>,
}

/// List sales and the state of their orders.
#[utoipa::path(get, path = "/api/v1/orders", tag = "orders", params(SalesQuery),
    responses((status = 200, body = SalePage), Problems<400, 401, 403, 503>))]
pub(crate) async fn summaries(
    State(state): State<Arc<OrdersState>>,
    AuthUser(user): AuthUser,
    params: Result<Query<SalesQuery>, QueryRejection>,
) -> Result<axum::Json<SalePage>, Problem> {
    let params = query(params)?;
    state.limits.check_command(&user)?;
    let who = match params.who.as_deref().map(Id::parse) {
        None => user.id.clone(),
        Some(Some(who)) => who,
        Some(None) => return Err(Problem::edge(EdgeCode::BadRequest).with_field("who", "must be a user id or all")),
    };
    if who != user.id && !user.can_audit() {
        return Err(
            Problem::reason(Reason::Auth).with_detail("other users' orders require the operator or auditor role")
        );
    }
    let who = Some(&who).filter(|who| who.as_str() != "all");
    let (items, next) = state
        .sale_summaries(who, params.cursor.as_deref(), params.limit)
        .await?;
    Ok(axum::Json(SalePage { items, next }))
}
