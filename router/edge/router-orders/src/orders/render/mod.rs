//! Renders the orders of `commerce` as response bodies.

pub(super) mod identity;
mod money;

use super::{
    OrdersState,
    dto::{
        AvailableAction, BilledLot, ChargeStatus, OrderCharge, OrderDetails, OrderLot, OrderPage, OrderParty,
        OrderRole, ParcelBill, PaymentMode, PayoutStatus, tax::OrderTax,
    },
};
use crate::returns;
use auction::Id;
use commerce::orders::{
    Caller, OrderRef, OrderView,
    model::{self, ActionName, Line, LineIndex, LineState, Order, Payment, PaymentStatus, Role},
    order_number,
    pages::CombinedPayment,
};
use money::SellerState;
use router_core::util::ids::{is_guest, is_registered};

pub(super) fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

pub(super) fn lot(line: &Line) -> OrderLot {
    OrderLot {
        auction: String::from(&line.auction),
        title: line.title.clone(),
        lot_number: line.lot_number,
        lot_label: line.lot_label.clone(),
        amount: line.price.get(),
        shipping_fee: line.shipping_fee.get(),
        status: line.coarse_state().into(),
        state: line.state().into(),
        withdrawal_stage: returns::stage(line),
    }
}

pub(super) fn billed_lots(order: &Order, lines: &[LineIndex]) -> Vec<BilledLot> {
    let billed = |other: LineIndex| BilledLot {
        lot: lot(&order.lines[other]),
        offer: order.lines[other].offer,
        withdrawal_days: order.lines[other].withdrawal_days(),
    };
    lines.iter().copied().map(billed).collect()
}

/// A line's own payment, or else the buyer's last failed attempt, whose note the seller may still be looking for.
pub(super) fn last_payment(order: &Order, at: LineIndex) -> Option<&Payment> {
    let failed = order
        .payments
        .last()
        .filter(|payment| payment.status() == PaymentStatus::Failed);
    order
        .payment_of(at)
        .or(failed.filter(|_| order.lines[at].parcel.is_some()))
}

fn charge(view: &OrderView) -> Option<OrderCharge> {
    let line = Some(&view.order.lines[view.line]).filter(|line| line.state().is_unpaid())?;
    let pending = view.order.payment_of(view.line).and_then(|payment| payment.charge());
    let url = pending.and_then(|charge| charge.prepared.as_ref()?.url.clone());
    let status = match (pending, &url) {
        (Some(_), Some(_)) => ChargeStatus::PageOpen,
        (Some(_), None) => ChargeStatus::Pending,
        (None, _) => line.decline_reason.map(|_| ChargeStatus::Failed)?,
    };
    Some(OrderCharge {
        status,
        url: url.filter(|_| view.actor.role == Role::Buyer),
        reason: line.decline_reason.map(Into::into),
    })
}

fn due_ms(line: &Line) -> Option<u64> {
    let state = line.undisputed_state();
    let is_due = state.is_unpaid() || state == LineState::PaymentReported;
    line.deadline.due_ms().filter(|_| is_due)
}

/// A delivered lot is not offered again, so it has no runners-up.
fn runners_up(view: &OrderView) -> Option<u64> {
    let is_delivered = view.order.lines[view.line].undisputed_state() == LineState::Delivered;
    let count = if is_delivered { 0 } else { view.sale.runners_up.len() };
    (view.actor.role != Role::Buyer).then_some(count as u64)
}

pub(super) fn summary(view: &OrderView) -> api::Order {
    let (order, line) = (&view.order, &view.order.lines[view.line]);
    api::Order {
        auction: (&line.auction).into(),
        seller: (&order.seller).into(),
        to: (&line.buyer).into(),
        amount: line.price.get(),
        currency: order.currency.as_str().into(),
        state: line.state().as_str().into(),
        offer: line.offer,
        due_ms: due_ms(line),
        next: runners_up(view),
    }
}

impl OrdersState {
    pub(super) fn payment_mode(&self) -> PaymentMode {
        if self.commerce.ports.payments.is_direct() {
            PaymentMode::Direct
        } else {
            PaymentMode::Provider
        }
    }

    /// A user under their present name.
    pub(super) async fn party(&self, id: &Id) -> OrderParty {
        self.party_at(id, u64::MAX, "").await
    }

    /// A buyer in an order. There is no name if the buyer has been erased since the purchase.
    pub(super) async fn buyer(&self, order: &Order, id: &Id) -> OrderParty {
        let first = order.lines.iter().find(|line| line.buyer == *id);
        let bought_ms = first.map_or(0, |line| line.created_ms);
        self.party_at(id, bought_ms, &order.guest_name).await
    }

    async fn party_at(&self, id: &Id, at_ms: u64, guest_name: &str) -> OrderParty {
        let name = match self.accounts.user_name(id).await {
            Err(_) => String::new(),
            Ok(known) if is_registered(id) || known.erased_ms.is_some() => known.at(at_ms).unwrap_or_default(),
            // The name in an earlier guest's id may be shortened.
            Ok(_) if is_guest(id) && !guest_name.is_empty() => guest_name.to_owned(),
            Ok(known) => known.current.unwrap_or_else(|| String::from(id)),
        };
        OrderParty {
            id: String::from(id),
            name: router_auth::text::CleanText::new(&name).into_string(),
        }
    }

    /// A row of a list. The seller's standing is read only to explain a payout that is overdue, awaits a batch,
    /// or may have come back from the bank.
    pub(super) async fn details(&self, order: &Order, at: LineIndex, role: OrderRole) -> OrderDetails {
        let mut standing = SellerState::default();
        let payout = money::payout(order, at, standing, self.commerce.now_ms());
        let is_overdue = payout.is_some_and(|payout| payout.status == PayoutStatus::NeedsAccount);
        let may_wait = is_overdue || order.lines[at].awaits_batch();
        if role != OrderRole::Buyer && (may_wait || self.may_be_returned(order, at).await) {
            let target = OrderRef {
                auction: order.lines[at].auction.clone(),
                offer: Some(order.lines[at].offer),
            };
            let seller = Caller {
                id: order.seller.clone(),
                is_operator: false,
            };
            let view = commerce::orders::actions::read(&self.commerce, &target, &seller).await;
            standing = view.as_ref().map(SellerState::from).unwrap_or_default();
        }
        self.details_under(order, at, role, standing).await
    }

    /// The rows of a page share one read.
    async fn may_be_returned(&self, order: &Order, at: LineIndex) -> bool {
        if !self.commerce.pays_balances() || order.lines[at].earning.is_none() {
            return false;
        }
        let load = async { Ok(commerce::orders::bank::has_failed_transfer(&self.commerce, &order.seller).await?) };
        let shared = self.failed_transfers.get(&order.seller, |_, age| age.is_zero(), load);
        Box::pin(shared).await.unwrap_or(true)
    }

    async fn details_under(
        &self,
        order: &Order,
        at: LineIndex,
        role: OrderRole,
        standing: SellerState,
    ) -> OrderDetails {
        let (line, parcel, payment) = (&order.lines[at], order.parcel_of(at), order.payment_of(at));
        let (seller, buyer) = tokio::join!(self.party(&order.seller), self.buyer(order, &line.buyer));
        let address = parcel.and_then(|parcel| parcel.address.clone());
        let card = payment.and_then(|payment| payment.facts.card.clone());
        let booked = line.booked();
        let (commission, commission_tax) = match booked.due.is_zero() {
            true => (booked.commission, booked.commission_tax),
            false => (line.commission(), line.commission_tax()),
        };
        OrderDetails {
            auction: String::from(&line.auction),
            number: order_number(&line.auction, line.offer),
            title: line.title.clone(),
            lot_number: line.lot_number,
            lot_label: line.lot_label.clone(),
            created_ms: line.created_ms,
            status: line.coarse_state().into(),
            state: line.state().into(),
            cancel_reason: line.cancel_reason().map(Into::into),
            role,
            seller,
            buyer,
            currency: order.currency.as_str().into(),
            amount: line.price.get(),
            shipping_fee: line.shipping_fee.get(),
            total: line.total().get(),
            commission: commission.get(),
            commission_tax: Some(commission_tax.get()).filter(|tax| *tax > 0 && role != OrderRole::Buyer),
            tax: OrderTax::of(line),
            refunded: line.refunded().get(),
            chargeback: payment.and_then(|payment| payment.chargeback).map(Into::into),
            progress: money::progress(order, at, role),
            payout: money::payout(order, at, standing, self.commerce.now_ms()).filter(|_| role != OrderRole::Buyer),
            offer: line.offer,
            due_ms: due_ms(line),
            combined: order.combined_with(at).into_iter().map(String::from).collect(),
            parcel: Some(ParcelBill::of(order, at)),
            card: card.filter(|_| role == OrderRole::Buyer).map(Into::into),
            address: address.filter(|_| !line.undisputed_state().is_ended()).map(Into::into),
            payment_note: last_payment(order, at).and_then(|payment| non_empty(&payment.note)),
            reported_ms: payment.and_then(|payment| payment.reported_ms),
            paid_ms: payment.and_then(|payment| payment.received_ms),
            carrier: parcel.and_then(|parcel| non_empty(&parcel.carrier)),
            tracking_number: parcel.and_then(|parcel| non_empty(&parcel.tracking_number)),
            shipped_ms: parcel.and_then(|parcel| parcel.shipped_ms),
            delivered_ms: line.delivered_ms,
            booked,
        }
    }

    pub(super) async fn page(&self, view: &OrderView) -> OrderPage {
        let (order, at, line) = (&view.order, view.line, &view.order.lines[view.line]);
        let is_due = matches!(line.state(), LineState::AwaitingPayment | LineState::PaymentReported);
        let payment_mode = self.payment_mode();
        let mut others = order.parcel_lines(at, |other| !other.undisputed_state().is_ended());
        others.retain(|other| *other != at);
        others.sort_by_key(|other| &order.lines[*other].auction);
        let seller_identity = self
            .identities
            .of_order(&self.commerce, &order.seller, line.terms.identity)
            .await;
        let combined = CombinedPayment::of(&self.commerce, order, at)
            .filter(|_| view.actor.role == Role::Buyer)
            .map(|payment| payment.amount);
        OrderPage {
            details: self.details_under(order, at, view.actor.role.into(), view.into()).await,
            payment_mode,
            payment_instructions: non_empty(&view.payment_instructions)
                .filter(|_| is_due && payment_mode == PaymentMode::Direct),
            charge: charge(view).filter(|_| combined.is_none()),
            withdrawal_quote: returns::quote(view, self.commerce.now_ms()),
            return_address: line.open_return().and_then(|_| non_empty(&view.return_address)),
            seller_identity,
            seller_active: view.is_seller_active,
            lots: [at].into_iter().chain(others).map(|at| lot(&order.lines[at])).collect(),
            parcel_lots: Some(billed_lots(order, &order.billed_with(at))),
            amount_due: combined.unwrap_or_else(|| order.amount_due(at)).get(),
            runners_up: runners_up(view),
            etag: commerce::orders::actions::order_etag(view).into(),
            available_actions: available_actions(view, self.commerce.now_ms()),
        }
    }
}

fn available_actions(view: &OrderView, now_ms: u64) -> Vec<AvailableAction> {
    let (line, is_buyer) = (&view.order.lines[view.line], view.actor.role == Role::Buyer);
    let mut names = model::available_actions(&view.order, view.line, &view.actor, view.mode, now_ms);
    if !view.is_seller_active {
        if is_buyer && view.order.can_abandon(view.line, Role::Buyer) && !names.contains(&ActionName::Cancel) {
            names.insert(0, ActionName::Cancel);
        }
        names.retain(|name| !matches!(name, ActionName::Checkout | ActionName::Pay | ActionName::ReportPayment));
    }
    // Before the delivery, `cancel` does the same.
    names.retain(|name| {
        *name != ActionName::RefundInFull || matches!(line.state(), LineState::Delivered | LineState::Disputed)
    });
    let mut available: Vec<_> = names.iter().copied().filter_map(AvailableAction::from_model).collect();
    let is_latest = view.sale.offers.last().is_some_and(|offer| offer.number == line.offer);
    let can_offer = is_latest && view.is_seller_active && !view.sale.runners_up.is_empty();
    if !is_buyer && can_offer && (line.state().is_ended() || line.is_overdue(now_ms)) {
        available.push(AvailableAction::Offer);
    }
    available
}
