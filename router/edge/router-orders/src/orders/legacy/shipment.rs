//! The rules for lots that ship together: fees, and who may do what in each status. No I/O.

use crate::orders::dto::{OrderActionName, OrderRole, PaymentMode};
use crate::orders::legacy::fulfillment::Lot;
use auction::Money;
use commerce::orders::model::{LineState, SaleTerms};
use marketplace::order::OrderStatus as Stage;

impl OrderActionName {
    pub(super) fn is_for(self, role: OrderRole) -> bool {
        match self {
            Self::Checkout | Self::Pay | Self::ReportPayment => role == OrderRole::Buyer,
            Self::ConfirmPayment | Self::RejectPayment | Self::Ship => role != OrderRole::Buyer,
            Self::ConfirmDelivery | Self::Cancel => true,
        }
    }

    /// Whether an order in `status` already shows this action's effect, so that a repeat changes nothing.
    pub(super) fn is_done_in(self, status: LineState) -> bool {
        let is_paid = matches!(status, LineState::Paid | LineState::Shipped | LineState::Delivered);
        match self {
            Self::Checkout | Self::Ship => false,
            Self::Pay | Self::ConfirmPayment => is_paid,
            Self::ReportPayment => is_paid || status == LineState::PaymentReported,
            Self::RejectPayment => matches!(status, LineState::AwaitingCheckout | LineState::AwaitingPayment),
            Self::ConfirmDelivery => status == LineState::Delivered,
            Self::Cancel => status == LineState::Canceled,
        }
    }
}

/// A lot and the lots that are combined with it.
pub(super) struct Shipment {
    pub(super) lot: Lot,
    pub(super) others: Vec<Lot>,
}

impl Shipment {
    /// Keeps the `candidates` that are still combined with `lot`.
    pub(super) fn new(lot: Lot, mut candidates: Vec<Lot>) -> Shipment {
        candidates.retain(|other| {
            other.fulfillment.combined == lot.fulfillment.combined && other.status() != LineState::Canceled
        });
        Shipment {
            lot,
            others: candidates,
        }
    }

    /// The other lots, and then this one.
    pub(super) fn lots(&self) -> impl Iterator<Item = &Lot> {
        self.others.iter().chain([&self.lot])
    }

    /// The lot's status. An unpaid lot needs a new checkout once the lot with the base fee has left or shipped.
    pub(super) fn status(&self) -> LineState {
        let has_base_fee = self.lots().any(|lot| lot.fulfillment.has_base_fee && is_unshipped(lot));
        match self.lot.status() {
            LineState::AwaitingPayment if !has_base_fee => LineState::AwaitingCheckout,
            status => status,
        }
    }

    /// The lots that an action applies to: those in this lot's status. This lot is last, so its status changes only
    /// after all the others', and a request that failed midway can be repeated.
    pub(super) fn targets(&self) -> Vec<Lot> {
        let status = self.lot.status();
        self.lots().filter(|lot| lot.status() == status).cloned().collect()
    }

    /// The amount that one payment covers.
    pub(super) fn amount_due(&self) -> Money {
        if is_unpaid(&self.lot) || self.lot.status() == LineState::PaymentReported {
            self.targets().iter().map(Lot::total).fold(0, Money::saturating_add)
        } else {
            0
        }
    }

    pub(super) fn actions(&self, role: OrderRole, mode: PaymentMode, now_ms: u64) -> Vec<OrderActionName> {
        use LineState::{AwaitingPayment, Paid, PaymentReported, Shipped};
        use OrderActionName as Action;
        let (lot, status, is_direct) = (&self.lot, self.status(), mode == PaymentMode::Direct);
        let is_open = lot.order.status == Stage::AwaitingPayment;
        let is_overdue = is_open && lot.order.due_ms.is_some_and(|due_ms| due_ms <= now_ms);
        let can_cancel = match role {
            OrderRole::Buyer => is_unpaid(lot),
            OrderRole::Seller | OrderRole::Operator => is_overdue || lot.order.status == Stage::Paid,
        };
        let can_confirm = status == PaymentReported || (is_direct && status == AwaitingPayment);
        let rules = [
            (Action::Checkout, is_unshipped(lot) && !is_locked(lot)),
            (Action::Pay, !is_direct && status == AwaitingPayment),
            (Action::ReportPayment, is_direct && status == AwaitingPayment),
            (Action::ConfirmPayment, can_confirm),
            (Action::RejectPayment, is_open && status == PaymentReported),
            (Action::Ship, matches!(status, Paid | Shipped)),
            (Action::ConfirmDelivery, status == Shipped),
            (Action::Cancel, can_cancel),
        ];
        let allowed = rules
            .into_iter()
            .filter(|(action, holds)| *holds && action.is_for(role));
        allowed.map(|(action, _)| action).collect()
    }
}

/// Whether no payment has been made or reported.
pub(super) fn is_unpaid(lot: &Lot) -> bool {
    matches!(lot.status(), LineState::AwaitingCheckout | LineState::AwaitingPayment)
}

/// Whether the lot is still to be shipped.
pub(super) fn is_unshipped(lot: &Lot) -> bool {
    is_unpaid(lot) || matches!(lot.status(), LineState::PaymentReported | LineState::Paid)
}

/// Whether the lot's address is final, because the seller may already have printed it.
pub(super) fn is_locked(lot: &Lot) -> bool {
    !is_unpaid(lot) && lot.fulfillment.address.is_some()
}

/// Sets the fees that can still change. The first such lot carries the base fee, unless another lot already does.
pub(super) fn assign_fees(lots: &mut [Lot], rate: SaleTerms) {
    let can_change = |lot: &Lot| is_unpaid(lot) && !lot.fulfillment.is_fee_final;
    let mut needs_base_fee = !lots.iter().any(|lot| !can_change(lot) && lot.fulfillment.has_base_fee);
    for lot in lots.iter_mut().filter(|lot| can_change(lot)) {
        lot.fulfillment.shipping_fee = if needs_base_fee {
            rate.base_fee.get()
        } else {
            rate.additional_fee.get()
        };
        lot.fulfillment.has_base_fee = std::mem::take(&mut needs_base_fee);
    }
    // A shipment without a base fee cannot be paid, so a final fee counts as one.
    if needs_base_fee && let Some(lot) = lots.iter_mut().find(|lot| is_unpaid(lot)) {
        lot.fulfillment.has_base_fee = true;
    }
}
