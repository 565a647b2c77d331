//! The actions after checkout: payment, shipping, delivery, cancellation, refunds and disputes.

use super::{
    OrdersState, caller,
    checkout::validated_address,
    dto::{OfferQuery, OrderPage, parse_lots},
};
use crate::address::ShippingAddress;
use crate::order_audit;
use auction::{Id, Reason, Rights};
use axum::extract::{Query, State, rejection::QueryRejection};
use commerce::orders::{
    OrderRef, OrderView, actions,
    aftersale::external_refunds,
    guests::check_not_a_party,
    model::{Action, ReturnStep},
};
use router_audit::{AuditedAction, note_repeat};
use router_auth::{AuthUser, User};
use router_core::{
    http::{
        AuctionPath, IdempotencyKey, IfMatch, Json,
        etag::Precondition,
        problem::{EdgeCode, Problem, Problems},
        query,
        text::{invalid, text_line},
    },
    ports::Freshness,
    routing::RouteError,
    sentence,
};
use serde::Deserialize;
use std::sync::Arc;
use utoipa::ToSchema;

const HOUR_MS: u64 = 3_600_000;

/// An action on an order. A payment, a shipment and a delivery also apply to the lots of the same parcel.
#[derive(Deserialize, ToSchema)]
#[serde(tag = "action", rename_all = "snake_case", deny_unknown_fields)]
pub(crate) enum FulfillmentAction {
    /// The buyer pays through the payment provider.
    Pay {
        /// With a card processor, `saved_card` charges the saved card, and any other value opens a payment page, whose
        /// address is the response's `charge.url`. With another provider, its id of the payment method.
        #[serde(default)]
        method: String,
        /// The `amount_due` that the buyer saw. The request fails with `stale` if it has changed.
        amount: Option<u64>,
    },
    /// The buyer reports a direct payment.
    ReportPayment {
        /// Helps the seller to find the payment, such as the name on the bank transfer.
        #[serde(default)]
        note: String,
        /// The `amount_due` that the buyer saw. The request fails with `stale` if it has changed.
        amount: Option<u64>,
    },
    /// The seller has received a direct payment.
    ConfirmPayment {
        /// The `amount_due` that the seller saw. The request fails with `stale` if it has changed. Required for ten
        /// minutes after the buyer has raised it by adding lots.
        amount: Option<u64>,
    },
    /// The seller has not received the reported payment.
    RejectPayment {},
    /// The seller has shipped the order. Repeat it to correct the tracking number.
    Ship {
        carrier: String,
        #[serde(default)]
        tracking_number: String,
        /// The other lots in the box. The default is all paid lots of the parcel.
        #[schema(max_items = 100)]
        lots: Option<Vec<String>>,
    },
    /// The order has arrived. A held payment is paid out after the lot's waiting period, which can be longer if only
    /// the seller confirms.
    ConfirmDelivery {},
    /// Cancels this lot. If it is paid, a refund is due, which the payment provider makes by itself. A buyer can
    /// cancel a paid lot only after its `ship_by_ms`, or while the seller is banned.
    Cancel {},
    /// The buyer or an operator corrects the address of a paid parcel that has not shipped. The buyer's correction is
    /// refused if shipping there costs more, and a lower fee is not refunded. An operator can give any address that the
    /// lots ship to, at no further charge.
    CorrectAddress { address: Box<ShippingAddress> },
    /// The seller or an operator refunds this lot in full, even after its delivery. The seller's also settles a
    /// dispute that a party has opened.
    Refund {},
    /// The seller or an operator returns part of this lot's total. It requires an `Idempotency-Key`. With a direct
    /// payment, it records a refund that the seller has made.
    RefundPart {
        /// In minor units. It must be below what earlier refunds have left.
        amount: u64,
    },
    /// The seller has returned a direct payment, or an operator has made a refund that the provider cannot.
    ConfirmRefund {},
    /// An operator pays for a refund that could not be recovered from the seller, who then owes that money.
    AdvanceRefund {},
    /// An operator has paid the seller in another way, because the provider cannot.
    ConfirmPayout {},
    /// An operator has the provider called again for this lot's refused and failed transfers.
    RetryTransfers {},
    /// The seller offers a partial refund to settle a dispute. It replaces an earlier offer.
    OfferRefund {
        /// In minor units. It must be below what earlier refunds have left.
        amount: u64,
    },
    /// The buyer takes the offered refund, which ends the dispute.
    AcceptRefund {
        /// The `refund_offer` that the buyer saw. The request fails with `stale` if it has changed.
        amount: u64,
    },
    /// The buyer declines the offered refund. The dispute stays open.
    DeclineRefund {},
    /// An operator lets the payout go ahead during a bank's inquiry.
    ReleasePayout {},
    /// The buyer withdraws from a paid lot: one that has not shipped is refunded, and any other must be sent back. An
    /// operator can record a withdrawal even after the period.
    Withdraw {
        /// Further lots of the same parcel.
        #[serde(default)]
        #[schema(max_items = 100)]
        lots: Vec<String>,
    },
    /// The buyer has sent the lot back. Repeat it to correct the tracking number.
    ShipReturn {
        carrier: String,
        tracking_number: String,
        /// Further lots of the same parcel.
        #[serde(default)]
        #[schema(max_items = 100)]
        lots: Vec<String>,
    },
    /// The seller has the lot back, and will inspect it. To contest a return, the seller opens a dispute.
    ReceiveReturn {
        /// Further lots of the same parcel.
        #[serde(default)]
        #[schema(max_items = 100)]
        lots: Vec<String>,
    },
    /// The seller refunds a return, whether or not it has arrived.
    AcceptReturn {
        /// Further lots of the same parcel.
        #[serde(default)]
        #[schema(max_items = 100)]
        lots: Vec<String>,
    },
    /// The buyer keeps a lot that they have not sent back, or an operator rejects the return.
    CloseReturn {
        /// Further lots of the same parcel.
        #[serde(default)]
        #[schema(max_items = 100)]
        lots: Vec<String>,
    },
    /// Asks an operator to decide. An operator's own also suspends the deadline of a contested return.
    OpenDispute {},
    /// An operator decides a dispute, or the buyer withdraws it.
    ResolveDispute {
        /// Whether the buyer is refunded.
        refund: bool,
    },
    /// The seller or an operator moves the payment deadline of an unpaid lot. An operator's also lifts the hold
    /// `earlier_charge`.
    SetDeadline {
        /// The time left to pay, counted from now.
        #[schema(minimum = 1, maximum = 720)]
        hours: u32,
    },
    // Add an action here, at the end: a generated Go client names its types after their positions.
}

fn return_action(step: ReturnStep, lots: &[String]) -> Result<Action, Problem> {
    parse_lots(lots).map(|lots| Action::Return { step, lots })
}

impl FulfillmentAction {
    async fn validated(self) -> Result<Action, Problem> {
        Ok(match self {
            Self::Pay { method, amount } => Action::Pay {
                method: text_line("method", &method, 200, false)?,
                amount,
            },
            Self::ReportPayment { note, amount } => Action::ReportPayment {
                note: text_line("note", &note, 200, false)?,
                amount,
            },
            Self::ConfirmPayment { amount } => Action::ConfirmPayment { amount },
            Self::RejectPayment {} => Action::RejectPayment,
            Self::SetDeadline { hours } => Action::SetDeadline {
                for_ms: u64::from(hours) * HOUR_MS,
            },
            Self::Ship {
                carrier,
                tracking_number,
                lots,
            } => Action::Ship {
                carrier: text_line("carrier", &carrier, 60, true)?,
                tracking_number: text_line("tracking_number", &tracking_number, 60, false)?,
                lots: lots.as_deref().map(parse_lots).transpose()?,
            },
            Self::ConfirmDelivery {} => Action::ConfirmDelivery,
            Self::Cancel {} => Action::Cancel,
            Self::CorrectAddress { address } => Action::CorrectAddress {
                address: validated_address(*address).await?,
            },
            Self::Refund {} => Action::RefundInFull,
            Self::RefundPart { amount } => Action::RefundPart { amount },
            Self::ConfirmRefund {} => Action::ConfirmRefund,
            Self::AdvanceRefund {} => Action::AdvanceRefund,
            Self::ConfirmPayout {} => Action::ConfirmPayout,
            Self::RetryTransfers {} => Action::RetryTransfers,
            Self::OfferRefund { amount } => Action::OfferRefund { amount },
            Self::AcceptRefund { amount } => Action::AcceptRefund { amount: Some(amount) },
            Self::DeclineRefund {} => Action::DeclineRefund,
            Self::ReleasePayout {} => Action::ReleasePayout,
            Self::Withdraw { lots } => return_action(ReturnStep::Withdraw { is_excused: false }, &lots)?,
            Self::ShipReturn {
                carrier,
                tracking_number,
                lots,
            } => {
                let step = ReturnStep::Ship {
                    carrier: text_line("carrier", &carrier, 60, true)?,
                    tracking_number: text_line("tracking_number", &tracking_number, 60, true)?,
                };
                return_action(step, &lots)?
            }
            Self::ReceiveReturn { lots } => return_action(ReturnStep::Receive, &lots)?,
            Self::AcceptReturn { lots } => return_action(ReturnStep::Accept, &lots)?,
            Self::CloseReturn { lots } => return_action(ReturnStep::Close, &lots)?,
            Self::OpenDispute {} => Action::OpenDispute,
            Self::ResolveDispute { refund } => Action::ResolveDispute { refund },
        })
    }
}

impl OrdersState {
    /// Applies an action, and audits it if an operator takes it.
    pub(super) async fn apply(
        &self,
        target: &OrderRef,
        user: &User,
        action: Action,
        key: &IdempotencyKey,
        precondition: &Precondition,
    ) -> Result<OrderView, Problem> {
        let caller = caller(user);
        let reference = match &action {
            Action::MarkPaid { reference, .. } if !reference.is_empty() => Some(reference.clone()),
            _ => None,
        };
        // These are refused on an operator's own order, and that attempt is audited too.
        let is_staff_decision = caller.is_operator
            && matches!(
                action,
                Action::MarkPaid { .. } | Action::ResolveDispute { refund: true }
            );
        let before = Box::pin(order_audit::read_for_operator(&self.commerce, target, &caller)).await;
        let key = key.0.as_ref().map(Id::as_str);
        let mut entry = if is_staff_decision || order_audit::is_impartial_operator(&caller, before.as_ref()) {
            let keyed = before.as_ref().zip(key);
            let is_repeat = keyed.is_some_and(|(view, key)| actions::is_repeat(view, target, &caller, &action, key));
            let what = note_repeat(order_audit::describe(&action, target, before.as_ref()), is_repeat);
            self.audit.begin(user, what, reference.as_deref()).await?
        } else {
            AuditedAction::default()
        };
        let act = async {
            if matches!(action, Action::MarkPaid { .. }) {
                self.check_token_creator(target, user).await?;
            }
            Box::pin(actions::act_if(
                &self.commerce,
                target,
                &caller,
                action,
                key,
                precondition,
            ))
            .await
        };
        let result = Box::pin(act).await;
        if let (Some(before), Ok(after)) = (&before, &result) {
            entry.amend(|what| order_audit::with_refund(what, before, after));
        }
        Box::pin(entry.finish(result)).await
    }

    /// A bank file pays out a marked payment, so a party to the order must not mark it through their own API token.
    async fn check_token_creator(&self, target: &OrderRef, user: &User) -> commerce::Result<()> {
        let Some(creator) = user.token_creator().filter(|_| self.commerce.pays_by_bank_file()) else {
            return Ok(());
        };
        let view = actions::read(&self.commerce, target, &caller(user)).await?;
        let line = &view.order.lines[view.line];
        if line.terms.earnings.is_some_and(|terms| terms.covers_marked_payments) {
            let parties = [view.order.seller.clone(), line.buyer.clone()];
            check_not_a_party(&self.commerce, creator, &parties).await?;
        }
        Ok(())
    }
}

/// Advance an order: pay, report or confirm a payment, ship, confirm delivery, cancel, refund or dispute. It is atomic
/// over all lots that it concerns. With an `Idempotency-Key`, a repeat changes nothing even after other actions.
///
/// An order remembers the keys of its last 32 changes. A request that repeats the caller, lot, action and key of one of
/// them only returns the order, even if its other fields differ. The same key with another action is a new request.
///
/// An operator who is the lot's seller or one of its buyers, also through a claimed guest, gets 403 for staff actions.
/// As its seller they can still resolve a dispute with a refund, which sends them no money. The response to an operator
/// omits the address.
///
/// A provider makes at most ten partial refunds of a lot. A seller's refund of a sale that is older than the risk
/// window fails with 409 if advancing it would exceed their exposure limit. An operator can still make it.
///
/// Only an operator can end a dispute that an operator or a bank's fraud warning has opened.
#[utoipa::path(post, path = "/api/v1/orders/{id}/actions", tag = "orders", request_body = FulfillmentAction,
    params(("id" = String, Path), OfferQuery, ("Idempotency-Key" = Option<String>, Header),
        ("If-Match" = Option<String>, Header)),
    responses((status = 200, body = OrderPage), Problems<400, 401, 402, 403, 404, 409, 412, 422>))]
pub(crate) async fn act(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    params: Result<Query<OfferQuery>, QueryRejection>,
    key: IdempotencyKey,
    Json(action): Json<FulfillmentAction>,
) -> Result<axum::Json<OrderPage>, Problem> {
    state.limits.check_command(&user)?;
    let (target, action) = (query(params)?.target(&auction), action.validated().await?);
    if matches!(action, Action::RefundPart { .. }) && key.0.is_none() {
        return Err(invalid(
            "Idempotency-Key",
            "is required, so that a retry cannot refund twice",
        ));
    }
    let view = state.apply(&target, &user, action, &key, &precondition).await?;
    let page = state.page(&view).await;
    Ok(state.action_response(&user, page).await)
}

/// A payment that the operator's own payment system has received.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ExternalPayment {
    /// The payment's id in that system. A second payment with another id is refused.
    #[serde(default)]
    #[schema(max_length = 200)]
    reference: String,
    /// The amount received. The request fails unless it equals the order's `amount_due`.
    amount: Option<u64>,
    /// The offer that was paid. Required once the item has been offered to another bidder.
    offer: Option<u32>,
}

/// Mark an order and its combined lots as paid. For operators. Idempotent, and recorded in the audit log.
///
/// It fails if `amount` differs from `amount_due`, or if the order was paid under another reference. A 404 has the code
/// `not_found` if the auction does not exist, and `not_sold` if it has no order. On a site that pays by bank file, an
/// operator cannot mark their own sale.
#[utoipa::path(post, path = "/api/v1/admin/orders/{id}/mark-paid", tag = "orders", params(("id" = String, Path)), request_body = ExternalPayment,
    responses((status = 200, body = OrderPage), Problems<401, 403, 404, 409, 422>))]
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
    let ExternalPayment {
        reference,
        amount,
        offer,
    } = payment;
    let (target, reference) = (
        OrderRef { auction, offer },
        text_line("reference", &reference, 200, false)?,
    );
    let action = Action::MarkPaid { reference, amount };
    let any_version = Precondition::default();
    let mut view = match Box::pin(state.apply(&target, &user, action, &IdempotencyKey(None), &any_version)).await {
        Ok(view) => view,
        Err(problem) => return Err(distinguish_unknown_auction(&state, &target.auction, problem).await),
    };
    // An API token with this scope must not read the buyer's personal data.
    view.order.guest_name.clear();
    let mut page = Box::pin(state.page(&view)).await;
    page.details.remove_personal_data();
    Ok(axum::Json(page))
}

/// A refund that the operator's own payment system has made.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ExternalRefund {
    /// The refund's id in that system. A repeat with the same id changes nothing.
    #[schema(min_length = 1, max_length = 200)]
    reference: String,
    /// The amount returned for this lot. If it is all that is left of the lot's `total`, the order becomes `refunded`.
    #[schema(minimum = 1)]
    amount: u64,
    /// The offer that was refunded. Required once the item has been offered to another bidder.
    offer: Option<u32>,
}

/// Record a full or partial refund of a lot that was marked as paid. It moves no money. For operators. Idempotent, and
/// recorded in the audit log.
///
/// An `amount` of all that is left (`total` less `refunded`) makes the lot `refunded`, also from `refund_due` or
/// `disputed`. A smaller one is a partial refund, of which a lot takes ten. The request fails with `stale` for a larger
/// amount, for a partial refund in `refund_due`, and for another amount under a known `reference`. A lot that was paid
/// directly or by card gets `wrong_phase`.
#[utoipa::path(post, path = "/api/v1/admin/orders/{id}/mark-refunded", tag = "orders", params(("id" = String, Path)),
    request_body = ExternalRefund, responses((status = 200, body = OrderPage), Problems<401, 403, 404, 409, 422, 503>))]
pub(crate) async fn mark_refunded(
    State(state): State<Arc<OrdersState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    Json(request): Json<ExternalRefund>,
) -> Result<axum::Json<OrderPage>, Problem> {
    state.limits.check_command(&user)?;
    let (amount, offer) = (request.amount, request.offer);
    let reference = text_line("reference", &request.reference, 200, true)?;
    if amount == 0 {
        return Err(invalid("amount", "must be above 0").with_minimum(1));
    }
    let refund = external_refunds::ExternalRefund {
        reference: reference.clone(),
        amount: amount.into(),
    };
    let target = OrderRef { auction, offer };
    // Anybody else is refused below, and must not be able to fill the log.
    let mut entry = if user.rights.has(Rights::OPERATOR) {
        let order = order_audit::label(&target);
        let what = sentence!(
            "Recorded an external refund of {} minor units for order {}",
            amount,
            order
        );
        state.audit.begin(&user, what, Some(&reference)).await?
    } else {
        AuditedAction::default()
    };
    let result = external_refunds::record(&state.commerce, &target, &caller(&user), refund).await;
    if let Ok(view) = &result {
        entry.amend(|what| what.with_amount(amount, view.order.currency.as_str()));
    }
    let mut view = match Box::pin(entry.finish(result)).await {
        Ok(view) => view,
        Err(problem) => return Err(distinguish_unknown_auction(&state, &target.auction, problem).await),
    };
    // An API token with this scope must not read the buyer's personal data.
    view.order.guest_name.clear();
    let mut page = Box::pin(state.page(&view)).await;
    page.details.remove_personal_data();
    Ok(axum::Json(page))
}

/// Replaces `not_sold` with `not_found` if the auction does not exist. This cannot be checked before the action,
/// because an order outlives an auction that a recovery has lost.
async fn distinguish_unknown_auction(state: &OrdersState, auction: &Id, problem: Problem) -> Problem {
    if problem.code != Problem::edge(EdgeCode::NotSold).code {
        return problem;
    }
    match state.routes.read(auction, Freshness::Linearizable).await {
        Err(RouteError::NotFound) => Problem::reason(Reason::NotFound),
        _ => problem,
    }
}
