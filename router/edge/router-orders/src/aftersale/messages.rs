//! An order's message thread, and problem reports.

use super::{
    AfterSaleState, OfferParams, OfferQuery,
    dto::{OrderActor, OrderLink, OrderMessage, OrderProblemReason},
    photos,
};
use crate::{order_audit, orders::parse_lots};
use auction::Id;
use axum::{
    extract::{Query, Request, State, rejection::QueryRejection},
    http::StatusCode,
};
use commerce::orders::{
    Caller, OrderRef,
    aftersale::{
        messages::{self, NewMessage},
        unread,
    },
    model::Role,
};
use router_audit::{AuditedAction, PersonalData};
use router_auth::{AuthUser, User};
use router_core::{
    http::{
        AuctionPath, IdempotencyKey, Json,
        extract::json_body,
        pagination::PageQuery,
        problem::{EdgeCode, Problem, Problems},
        query,
        text::{invalid, text_block},
    },
    sentence,
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

const MAX_TEXT_CHARS: usize = 2_000;
const DEFAULT_PAGE_SIZE: u32 = 50;
const MAX_PAGE_SIZE: u32 = 100;

fn required_text(field: &str, text: &str) -> Result<String, Problem> {
    let text = Some(text_block(field, text, MAX_TEXT_CHARS)?).filter(|text| !text.is_empty());
    text.ok_or_else(|| invalid(field, "is required").with_minimum(1))
}

/// A page of an order's messages.
#[derive(Serialize, ToSchema)]
pub(crate) struct OrderMessagePage {
    /// Newest first.
    items: Vec<OrderMessage>,
    /// The cursor of the older messages.
    #[serde(skip_serializing_if = "Option::is_none")]
    next: Option<String>,
}

/// List an order's messages. For its buyer, its seller and operators, whose reads are recorded in the audit log.
#[utoipa::path(get, path = "/api/v1/orders/{id}/messages", tag = "after_sale",
    params(("id" = String, Path), OfferQuery, PageQuery),
    responses((status = 200, body = OrderMessagePage), Problems<400, 401, 404, 409, 503>))]
pub(crate) async fn list(
    State(state): State<Arc<AfterSaleState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    params: OfferParams,
    page: Result<Query<PageQuery>, QueryRejection>,
) -> Result<axum::Json<OrderMessagePage>, Problem> {
    let ((target, caller), PageQuery { limit, cursor }) = (state.admit(auction, params, &user)?, query(page)?);
    let cursor = cursor.filter(|cursor| !cursor.is_empty());
    let before = cursor.map_or(Ok(u32::MAX), |cursor| cursor.parse());
    let before = before.map_err(|_| Problem::edge(EdgeCode::BadRequest).with_detail("invalid cursor"))?;
    let limit = limit.unwrap_or(DEFAULT_PAGE_SIZE).clamp(1, MAX_PAGE_SIZE);
    let page = messages::list(&state.commerce, &target, &caller, before, limit).await?;
    if page.role == Role::Operator && !page.messages.is_empty() {
        let order = vec![order_audit::label(&target)];
        state.audit.record_read(&user, PersonalData::Messages, order).await?;
    }
    let oldest = page.messages.last().map(|message| message.number);
    Ok(axum::Json(OrderMessagePage {
        items: page.messages.into_iter().map(Into::into).collect(),
        next: oldest.filter(|number| *number > 1).map(|number| number.to_string()),
    }))
}

impl AfterSaleState {
    async fn send(
        &self,
        (target, caller): (OrderRef, Caller),
        user: &User,
        mut message: NewMessage,
        uploads: Vec<String>,
        key: &IdempotencyKey,
    ) -> Result<axum::Json<OrderMessage>, Problem> {
        self.limits.check_order_message(&user.id)?;
        if !uploads.is_empty() {
            // Only the order's parties can make this node decode images.
            messages::list(&self.commerce, &target, &caller, u32::MAX, 1).await?;
            message.photos = photos::convert(uploads).await?;
        }
        let entry = if order_audit::acts_as_operator(&self.commerce, &target, &caller).await {
            let verb = message
                .problem
                .map_or("Sent a message about", |_| "Reported a problem with");
            let what = sentence!("{} order {}", verb, order_audit::label(&target));
            self.audit.begin(user, what, None).await?
        } else {
            AuditedAction::default()
        };
        let key = key.0.as_ref().map(Id::as_str);
        let result = Box::pin(messages::send(&self.commerce, &target, &caller, message, key)).await;
        Ok(axum::Json(entry.finish(result).await?.into()))
    }
}

/// A message to the other party.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewOrderMessage {
    #[schema(min_length = 1, max_length = 2000)]
    text: String,
    /// JPEG, PNG, GIF or WebP files in Base64, within a request of 4 MiB.
    #[serde(default)]
    #[schema(max_items = 4)]
    photos: Vec<String>,
}

/// Send a message about an order. With an `Idempotency-Key`, a repeat returns the original message. Once a lot has
/// several offers, the seller and operators must name one.
///
/// A user can send 20 messages a minute over all orders (429). A thread takes 200 messages (`limit`) and 12 photos each
/// from the buyer, the seller and staff, and remembers its last 32 keys. If a photo is refused, nothing is sent.
/// Notifications name the lot, and never include the text.
#[utoipa::path(post, path = "/api/v1/orders/{id}/messages", tag = "after_sale",
    request_body = NewOrderMessage, params(("id" = String, Path), OfferQuery, ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, body = OrderMessage), Problems<400, 401, 404, 409, 413, 422, 429, 503>))]
pub(crate) async fn send(
    State(state): State<Arc<AfterSaleState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    params: OfferParams,
    key: IdempotencyKey,
    request: Request,
) -> Result<axum::Json<OrderMessage>, Problem> {
    let order = state.admit(auction, params, &user)?;
    let request: NewOrderMessage = json_body(request, photos::MAX_BODY_BYTES).await?;
    let message = NewMessage {
        text: required_text("text", &request.text)?,
        problem: None,
        lots: Vec::new(),
        photos: Vec::new(),
    };
    state.send(order, &user, message, request.photos, &key).await
}

/// A problem with an order.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct NewOrderProblem {
    reason: OrderProblemReason,
    /// Further lots of the same parcel that have the problem. Each gets a dispute.
    #[serde(default)]
    #[schema(max_items = 100)]
    lots: Vec<String>,
    /// What happened. It is added to the order's messages, so the other party reads it too.
    #[schema(min_length = 1, max_length = 2000)]
    description: String,
    /// JPEG, PNG, GIF or WebP files in Base64, within a request of 4 MiB.
    #[serde(default)]
    #[schema(max_items = 4)]
    photos: Vec<String>,
}

/// Report a problem with an order. One commit opens a dispute, which holds the payout, and adds the description to the
/// thread. With an `Idempotency-Key`, a repeat changes nothing, even after the dispute has ended.
///
/// If one of the lots cannot be disputed, nothing changes. If a lot is already disputed, the description is still
/// added. A report counts as a message, so a party who has reached that limit must send the action `open_dispute`
/// instead.
///
/// A buyer can also report that a confirmed refund of a direct payment never arrived. The seller cannot close that
/// dispute, and deciding it moves no money.
#[utoipa::path(post, path = "/api/v1/orders/{id}/problems", tag = "after_sale",
    request_body = NewOrderProblem, params(("id" = String, Path), OfferQuery, ("Idempotency-Key" = Option<String>, Header)),
    responses((status = 200, body = OrderMessage), Problems<400, 401, 404, 409, 413, 422, 429, 503>))]
pub(crate) async fn report_problem(
    State(state): State<Arc<AfterSaleState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    params: OfferParams,
    key: IdempotencyKey,
    request: Request,
) -> Result<axum::Json<OrderMessage>, Problem> {
    let order = state.admit(auction, params, &user)?;
    let request: NewOrderProblem = json_body(request, photos::MAX_BODY_BYTES).await?;
    let message = NewMessage {
        text: required_text("description", &request.description)?,
        problem: Some(request.reason.into()),
        lots: parse_lots(&request.lots)?,
        photos: Vec::new(),
    };
    state.send(order, &user, message, request.photos, &key).await
}

/// How far the caller has read.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ReadPosition {
    /// The `number` of the newest message that the caller has seen.
    up_to: u32,
}

/// Mark an order's messages as read. It has no effect for operators.
#[utoipa::path(put, path = "/api/v1/orders/{id}/messages/read", tag = "after_sale",
    request_body = ReadPosition, params(("id" = String, Path), OfferQuery),
    responses((status = 204), Problems<400, 401, 404, 409, 422, 503>))]
pub(crate) async fn mark_read(
    State(state): State<Arc<AfterSaleState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    params: OfferParams,
    Json(position): Json<ReadPosition>,
) -> Result<StatusCode, Problem> {
    let (target, caller) = state.admit(auction, params, &user)?;
    messages::mark_read(&state.commerce, &target, &caller, position.up_to).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// An order with messages that the caller has not read.
#[derive(Serialize, ToSchema)]
pub(crate) struct UnreadOrder {
    lot: OrderLink,
    role: OrderActor,
}

/// The caller's orders with unread messages.
#[derive(Serialize, ToSchema)]
pub(crate) struct UnreadOrders {
    /// At most 100.
    items: Vec<UnreadOrder>,
}

/// List the caller's purchases and sales that have unread messages.
#[utoipa::path(get, path = "/api/v1/me/unread-orders", tag = "after_sale",
    responses((status = 200, body = UnreadOrders), Problems<401, 503>))]
pub(crate) async fn list_unread(
    State(state): State<Arc<AfterSaleState>>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<UnreadOrders>, Problem> {
    state.limits.check_command(&user)?;
    let threads = unread::list(&state.commerce, &user.id).await?.into_iter();
    let items = threads.map(|thread| UnreadOrder {
        lot: thread.lot.into(),
        role: thread.role.into(),
    });
    Ok(axum::Json(UnreadOrders { items: items.collect() }))
}
