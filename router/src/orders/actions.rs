//! The actions after checkout: payment, shipping, delivery and cancellation.

use super::{
    OrdersState,
    details::OrderPage,
    shipment::{OrderActionName, OrderRole},
};
use crate::{
    auth::AuthUser,
    fulfillment::{Lot, OrderStatus},
    http::{AuctionPath, Json, problem::Problem, text::text_line},
    util::time::wall_ms,
};
use auction::{Actor, Id, Reason, Rights};
use axum::extract::State;
use marketplace::order::{OrderAction, OrderStatus as Stage};
use serde::Deserialize;
use std::sync::Arc;
use utoipa::ToSchema;

/// An action on an order. Except for `cancel`, it also applies to the combined lots that have the same status.
#[derive(Deserialize, ToSchema)]
#[serde(tag = "action", rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum FulfillmentAction {
    /// The buyer pays through the payment provider.
    Pay {
        /// The provider's id of the payment method.
        #[serde(default)]
        method: String,
    },
    /// The buyer reports a direct payment.
    ReportPayment {
        /// Helps the seller to find the payment, such as the name on the bank transfer.
        #[serde(default)]
        note: String,
    },
    /// The seller has received a direct payment.
    ConfirmPayment {},
    /// The seller has not received the reported payment.
    RejectPayment {},
    /// The seller has shipped the order. Repeat it to correct the tracking number.
    Ship {
        carrier: String,
        #[serde(default)]
        tracking_number: String,
    },
    /// The order has arrived. A held payment is paid out.
    ConfirmDelivery {},
    /// Cancels this lot. A held payment is refunded.
    Cancel {},
}

impl FulfillmentAction {
    fn name(&self) -> OrderActionName {
        match self {
            Self::Pay { .. } => OrderActionName::Pay,
            Self::ReportPayment { .. } => OrderActionName::ReportPayment,
            Self::ConfirmPayment {} => OrderActionName::ConfirmPayment,
            Self::RejectPayment {} => OrderActionName::RejectPayment,
            Self::Ship { .. } => OrderActionName::Ship,
            Self::ConfirmDelivery {} => OrderActionName::ConfirmDelivery,
            Self::Cancel {} => OrderActionName::Cancel,
        }
    }

    /// Updates a lot's fulfillment. Returns whether this action has anything to store.
    fn record(&self, lot: &mut Lot, now_ms: u64) -> Result<bool, Problem> {
        let paid_ms = lot.paid_ms();
        let fulfillment = &mut lot.fulfillment;
        match self {
            Self::ReportPayment { note } => {
                fulfillment.payment_note = text_line("note", note, 200, false)?;
                fulfillment.reported_ms = Some(now_ms);
            }
            Self::ConfirmPayment {} => fulfillment.paid_ms = Some(now_ms),
            Self::RejectPayment {} => (fulfillment.reported_ms, fulfillment.paid_ms) = (None, None),
            Self::Ship {
                carrier,
                tracking_number,
            } => {
                fulfillment.carrier = text_line("carrier", carrier, 60, true)?;
                fulfillment.tracking_number = text_line("tracking_number", tracking_number, 60, false)?;
                fulfillment.shipped_ms.get_or_insert(now_ms);
                fulfillment.paid_ms = paid_ms;
            }
            Self::Pay { .. } | Self::ConfirmDelivery {} | Self::Cancel {} => return Ok(false),
        }
        Ok(true)
    }
}

/// The party in whose name the shard is asked to act. The edge has already authorized the caller.
fn acting_as(party: &Id) -> Actor {
    Actor {
        id: party.clone(),
        rights: Rights::default(),
    }
}

impl OrdersState {
    /// Applies an authorized action: first to the fulfillment records, and then to each lot's order.
    async fn perform(&self, action: &FulfillmentAction, mut lots: Vec<Lot>, role: OrderRole) -> Result<(), Problem> {
        let (now_ms, mut is_recorded) = (wall_ms(), false);
        for lot in &mut lots {
            is_recorded |= action.record(lot, now_ms)?;
        }
        if is_recorded {
            for lot in &lots {
                self.orders.webhooks.watch(&lot.auction).await?;
            }
            self.save(&lots).await?;
        }
        for Lot { auction, order, .. } in &lots {
            let (buyer, seller) = (acting_as(&order.buyer), acting_as(&order.seller));
            let (offer, is_open) = (order.offer, order.status == Stage::AwaitingPayment);
            let (actor, step) = match action {
                FulfillmentAction::Pay { method } => {
                    self.orders.pay(auction, &buyer, method).await?;
                    continue;
                }
                FulfillmentAction::ConfirmPayment {} if is_open => {
                    let hold = String::new();
                    (buyer, OrderAction::Pay { offer, hold })
                }
                FulfillmentAction::ConfirmDelivery {} => (seller, OrderAction::Settle),
                FulfillmentAction::Cancel {} if role == OrderRole::Buyer => (buyer, OrderAction::Decline),
                FulfillmentAction::Cancel {} if is_open => (seller, OrderAction::EndOffer),
                FulfillmentAction::Cancel {} => (seller, OrderAction::Refund),
                _ => continue,
            };
            self.orders.apply(auction, &actor, step).await?;
        }
        Ok(())
    }
}

/// Advance an order: pay, report or confirm a direct payment, ship, confirm delivery or cancel. Idempotent.
#[utoipa::path(post, path = "/api/v1/orders/{id}/actions", tag = "orders", params(("id" = String, Path)), request_body = FulfillmentAction,
    responses((status = 200, body = OrderPage), (status = 401, body = Problem), (status = 402, body = Problem),
        (status = 403, body = Problem), (status = 404, body = Problem), (status = 409, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn act(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    Json(action): Json<FulfillmentAction>,
) -> Result<axum::Json<OrderPage>, Problem> {
    state.limits.check_command(&user)?;
    let (shipment, role) = state.shipment_for(&auction, &user).await?;
    let name = action.name();
    if !name.is_for(role) {
        return Err(Problem::reason(Reason::Auth).with_detail("this action is for the other party"));
    }
    if name.is_done_in(shipment.status()) {
        return Ok(axum::Json(state.page(&shipment, role).await?));
    }
    if !shipment.actions(role, state.payment_mode(), wall_ms()).contains(&name) {
        return Err(Problem::reason(Reason::WrongPhase).with_detail("the order's `actions` do not include this action"));
    }
    let lots = match name {
        OrderActionName::Cancel => vec![shipment.lot],
        _ => shipment.targets(),
    };
    state.perform(&action, lots, role).await?;
    if role == OrderRole::Operator {
        state.audit.record(&user, &format!("order {auction}: {name:?}"), None);
    }
    state.page_for(&auction, &user).await
}

/// A payment that the operator's own payment system has received.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ExternalPayment {
    /// The payment's id in that system, for the audit log.
    #[serde(default)]
    #[schema(max_length = 200)]
    reference: String,
    /// The amount received. The request fails unless it equals the order's `amount_due`.
    amount: Option<u64>,
    /// The offer that was paid. The request fails if the item has since been offered to another bidder.
    offer: Option<u32>,
}

/// Mark an order and its combined lots as paid. For operators. Idempotent, and recorded in the audit log.
#[utoipa::path(post, path = "/api/v1/admin/orders/{id}/mark-paid", tag = "orders", params(("id" = String, Path)), request_body = ExternalPayment,
    responses((status = 200, body = OrderPage), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 404, body = Problem), (status = 409, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn mark_paid(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    Json(payment): Json<ExternalPayment>,
) -> Result<axum::Json<OrderPage>, Problem> {
    state.limits.check_command(&user)?;
    if !user.rights.has(Rights::OPERATOR) {
        return Err(Problem::reason(Reason::Auth).with_detail("requires the operator role"));
    }
    let reference = text_line("reference", &payment.reference, 200, false)?;
    let (mut shipment, role) = (state.shipment(&auction).await?, OrderRole::Operator);
    let (status, due, offer) = (shipment.status(), shipment.amount_due(), shipment.lot.order.offer);
    if payment.offer.is_some_and(|paid| paid != offer) {
        return Err(Problem::reason(Reason::Stale).with_detail(format!("offer: the current offer is {offer}")));
    }
    if status == OrderStatus::Canceled {
        return Err(Problem::reason(Reason::WrongPhase).with_detail("the order is canceled"));
    }
    if !OrderActionName::ConfirmPayment.is_done_in(status) {
        if payment.amount.is_some_and(|amount| amount != due) {
            return Err(Problem::reason(Reason::Stale).with_detail(format!("amount: {due} is due")));
        }
        let lots = shipment.targets();
        let ids: Vec<&str> = lots.iter().map(|lot| lot.auction.as_str()).collect();
        // Written first, because a request that fails midway may still have marked some of the lots.
        let what = format!("mark orders as paid: {}", ids.join(" "));
        let why = Some(reference.as_str()).filter(|reference| !reference.is_empty());
        state.audit.record(&user, &what, why);
        state.perform(&FulfillmentAction::ConfirmPayment {}, lots, role).await?;
        shipment = state.shipment(&auction).await?;
    }
    // An API token with this scope must not read the buyer's personal data.
    shipment.lot.fulfillment = shipment.lot.fulfillment.redacted();
    Ok(axum::Json(state.page(&shipment, role).await?))
}
