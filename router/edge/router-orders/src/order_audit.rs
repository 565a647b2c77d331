//! The audit entries of operators' actions on orders.

use commerce::{
    Context,
    orders::{
        Caller, OrderRef, OrderView, actions,
        model::{Action, ActionName, Money, Role},
    },
};
use router_audit::order_label;
use router_core::{audit_text::Sentence, sentence};

pub(crate) fn label(target: &OrderRef) -> String {
    order_label(target.auction.as_str(), target.offer.unwrap_or(1))
}

/// The order before an operator acts on it. Others cause no read.
pub(crate) async fn read_for_operator(commerce: &Context, target: &OrderRef, caller: &Caller) -> Option<OrderView> {
    if !caller.is_operator {
        return None;
    }
    actions::read(commerce, target, caller).await.ok()
}

/// Whether the caller is an operator who is not known to be the buyer or seller of the order that was read.
pub(crate) fn is_impartial_operator(caller: &Caller, view: Option<&OrderView>) -> bool {
    caller.is_operator && view.is_none_or(|view| view.actor.role == Role::Operator)
}

/// [`is_impartial_operator`], for a caller that has not read the order.
pub(crate) async fn acts_as_operator(commerce: &Context, target: &OrderRef, caller: &Caller) -> bool {
    is_impartial_operator(caller, read_for_operator(commerce, target, caller).await.as_ref())
}

/// The action with what it decides. `before` is the order as the action finds it.
pub(crate) fn describe(action: &Action, target: &OrderRef, before: Option<&OrderView>) -> Sentence {
    let what = headline(action.name(), &label(target));
    match (action, before) {
        (Action::ResolveDispute { refund }, _) => what.with("outcome", if *refund { "refund" } else { "no_refund" }),
        (Action::SetDeadline { for_ms }, _) => what.with("duration_ms", for_ms),
        (_, Some(view)) => match requested_amount(action, view).filter(|amount| !amount.is_zero()) {
            Some(amount) => what.with_amount(amount.get(), view.order.currency.as_str()),
            None => what,
        },
        (_, None) => what,
    }
}

fn requested_amount(action: &Action, view: &OrderView) -> Option<Money> {
    match action {
        Action::RefundPart { amount } | Action::OfferRefund { amount } => Some(Money::new(*amount)),
        Action::ConfirmPayment { .. } | Action::MarkPaid { .. } | Action::RejectPayment => {
            Some(view.order.amount_due(view.line))
        }
        _ => None,
    }
}

/// Adds what an action has granted back to the buyer. It compares the books, so no action can omit its refund.
pub(crate) fn with_refund(what: Sentence, before: &OrderView, after: &OrderView) -> Sentence {
    let refunded = |view: &OrderView| {
        view.order
            .lines
            .iter()
            .map(|line| line.booked().refunded)
            .sum::<Money>()
    };
    let amount = refunded(after).excess_over(refunded(before));
    if amount.is_zero() || before.order.id != after.order.id {
        return what;
    }
    what.with(
        "refunded",
        format!("{} minor units of {}", amount.get(), after.order.currency.as_str()),
    )
}

fn headline(action: ActionName, order: &str) -> Sentence {
    match action {
        ActionName::Checkout => sentence!("Checked out order {}", order),
        ActionName::CorrectAddress => sentence!("Corrected the address of order {}", order),
        ActionName::Pay => sentence!("Paid order {}", order),
        ActionName::ReportPayment => sentence!("Reported the payment of order {}", order),
        ActionName::ConfirmPayment => sentence!("Confirmed the payment of order {}", order),
        ActionName::MarkPaid => sentence!("Recorded an external payment of order {}", order),
        ActionName::RejectPayment => sentence!("Rejected the reported payment of order {}", order),
        ActionName::Ship => sentence!("Recorded the shipment of order {}", order),
        ActionName::ConfirmDelivery => sentence!("Confirmed the delivery of order {}", order),
        ActionName::Settle => sentence!("Settled order {}", order),
        ActionName::Cancel => sentence!("Canceled order {}", order),
        ActionName::Decline => sentence!("Declined order {}", order),
        ActionName::EndOverdue => sentence!("Canceled overdue order {}", order),
        ActionName::Refund | ActionName::RefundInFull => sentence!("Refunded order {}", order),
        ActionName::RefundPart => sentence!("Refunded part of order {}", order),
        ActionName::ConfirmRefund => sentence!("Confirmed the refund of order {}", order),
        ActionName::AdvanceRefund => sentence!("Advanced the refund of order {}", order),
        ActionName::ConfirmPayout => sentence!("Confirmed the payout of order {}", order),
        ActionName::RetryTransfers => sentence!("Retried the transfers of order {}", order),
        ActionName::OfferRefund => sentence!("Offered a refund for order {}", order),
        ActionName::AcceptRefund => sentence!("Accepted a refund for order {}", order),
        ActionName::DeclineRefund => sentence!("Declined a refund for order {}", order),
        ActionName::ReleasePayout => sentence!("Released the payout of order {}", order),
        ActionName::Withdraw => sentence!("Recorded a withdrawal from order {}", order),
        ActionName::ShipReturn => sentence!("Recorded the return shipment of order {}", order),
        ActionName::ReceiveReturn => sentence!("Confirmed the return of order {}", order),
        ActionName::AcceptReturn => sentence!("Refunded the return of order {}", order),
        ActionName::CloseReturn => sentence!("Rejected the return of order {}", order),
        ActionName::SetDeadline => sentence!("Changed the deadline of order {}", order),
        ActionName::OpenDispute => sentence!("Opened a dispute about order {}", order),
        ActionName::ResolveDispute => sentence!("Resolved the dispute about order {}", order),
        ActionName::Internal => sentence!("Updated order {}", order),
    }
}
