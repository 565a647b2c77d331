//! What a buyer is granted only because their bank has decided a chargeback for them.
//!
//! A bank can change that decision, which Stripe calls a late win. Its grant is then withdrawn and the sale stands
//! again, while a refund that the site had granted is owed again.

use crate::{
    action::{EventKind, Role},
    draft::Draft,
    money::Flow,
    rules::{delivery::payout_delay_ms, disputes::dispute, returns, transfers},
    state::{
        CancelReason, DisputeOpener, Funding, LineIndex, LineState, Money, Order, Parcel, PaymentIndex, PayoutState,
        ReturnStage, Stage, Transfer, TransferIndex, TransferKind, TransferStatus,
    },
};
use commerce_types::activity::Chargeback;

fn update_funding(order: &mut Order, flow: &Flow, update: impl FnMut(&mut Funding)) {
    let funding = order.lines[flow.line].funding.iter_mut();
    funding.filter(|part| part.payment == flow.payment).for_each(update);
}

fn bank_granted(order: &Order, flow: &Flow) -> Money {
    let funding = order.lines[flow.line].funding.iter();
    funding
        .filter(|part| part.payment == flow.payment)
        .map(|part| part.bank_granted)
        .sum()
}

fn refunds(order: &Order, flow: &Flow, status: TransferStatus) -> Vec<TransferIndex> {
    let mut found = order.transfers_of(flow.line, TransferKind::Refund, |own| own == status);
    found.retain(|at| order.transfers[*at].hold == order.payments[flow.payment].reference());
    found
}

fn is_ended_by_bank(order: &Order, flow: &Flow) -> bool {
    let line = &order.lines[flow.line];
    line.cancel_reason() == Some(CancelReason::Chargeback) && line.payment() == Some(flow.payment)
}

fn current(order: &Order, flow: &Flow) -> Flow {
    let found = order
        .flows(flow.line)
        .into_iter()
        .find(|own| own.payment == flow.payment);
    found.unwrap_or_default()
}

/// Attributes what has been granted since `before` to the bank, up to what it has newly taken.
pub(super) fn record(before: &Order, order: &mut Order, payment: PaymentIndex) {
    let lost_before = before.payments[payment].withdrawn(Chargeback::Lost);
    let mut unassigned = order.payments[payment]
        .withdrawn(Chargeback::Lost)
        .excess_over(lost_before);
    for flow in order.flows_of_payment(payment) {
        let share = flow.granted.excess_over(current(before, &flow).granted).min(unassigned);
        unassigned -= share;
        update_funding(order, &flow, |part| part.bank_granted += share);
        if is_ended_by_bank(order, &flow) && before.lines[flow.line].undisputed_state() == LineState::Paid {
            order.lines[flow.line].has_ended_unshipped = true;
        }
    }
}

/// Reconstructs the grants of an order from an earlier format, and withdraws those that a bank has already reversed.
pub(crate) fn upgrade(draft: &mut Draft<'_>) {
    for payment in draft.order.payments_where(|payment| payment.chargeback.is_some()) {
        let order = &mut draft.order;
        let mut unassigned = order.payments[payment].withdrawn(Chargeback::Lost);
        let is_reversed = unassigned.is_zero();
        let mut flows = order.flows_of_payment(payment);
        flows.sort_by_key(|flow| !is_ended_by_bank(order, flow));
        for flow in flows {
            let share = if is_reversed && is_ended_by_bank(order, &flow) {
                unrequested(order, &flow, TransferStatus::Failed)
            } else {
                unrequested(order, &flow, TransferStatus::Skipped).min(unassigned)
            };
            unassigned = unassigned.excess_over(share);
            update_funding(order, &flow, |part| part.bank_granted = share);
        }
        withdraw_reversed(draft, payment);
    }
}

/// The refunds in one state that the site never asked the provider for. The parts of a refund that was split lack the
/// time of the request too, so they are left out.
fn unrequested(order: &Order, flow: &Flow, status: TransferStatus) -> Money {
    let sum = |status: TransferStatus, is_requested: bool| -> Money {
        let all = refunds(order, flow, status).into_iter().map(|at| &order.transfers[at]);
        all.filter(|made| made.requested_ms.is_some() == is_requested)
            .map(|made| made.amount)
            .sum()
    };
    sum(status, false).excess_over(sum(TransferStatus::Replaced, true))
}

/// Follows a bank that has returned money of a lost chargeback.
pub(super) fn follow_late_win(draft: &mut Draft<'_>, payment: PaymentIndex) {
    withdraw_reversed(draft, payment);
    let order = &mut draft.order;
    let flows = order.flows_of_payment(payment);
    let mut covered: Money = flows.iter().map(|flow| flow.covered).sum();
    for flow in flows.iter().rev() {
        for at in refunds(order, flow, TransferStatus::Skipped).into_iter().rev() {
            if covered > order.payments[payment].returned_outside() {
                let refund = &mut order.transfers[at];
                refund.status = TransferStatus::Pending;
                refund.requested_ms = None;
                covered -= refund.amount;
            }
        }
    }
}

/// Withdraws the grants beyond what the bank still has.
fn withdraw_reversed(draft: &mut Draft<'_>, payment: PaymentIndex) {
    let flows = draft.order.flows_of_payment(payment);
    let granted: Money = flows.iter().map(|flow| bank_granted(&draft.order, flow)).sum();
    let mut excess = granted.excess_over(draft.order.payments[payment].withdrawn(Chargeback::Lost));
    for flow in flows.iter().rev() {
        let share = bank_granted(&draft.order, flow).min(excess);
        excess -= share;
        update_funding(&mut draft.order, flow, |part| part.bank_granted -= share);
        // A sale that the seller or staff have ended since then is refunded in full.
        if draft.order.lines[flow.line].undisputed_state().is_paid() || is_ended_by_bank(&draft.order, flow) {
            withdraw(draft, flow, share);
        }
    }
}

fn withdraw(draft: &mut Draft<'_>, flow: &Flow, amount: Money) {
    let withdrawn = drop_refunds(&mut draft.order, flow, amount);
    if withdrawn.is_zero() {
        return;
    }
    draft.record_amount(EventKind::SaleRestored, flow.line, withdrawn);
    if is_ended_by_bank(&draft.order, flow) {
        restore_sale(draft, flow.line);
    }
    for own in draft.order.flows(flow.line) {
        update_funding(&mut draft.order, &own, |part| {
            part.refunded = own.returned() + own.refunding;
        });
    }
    // A hold has only one payout, so what was reversed returns through the seller's balance.
    let restored = current(&draft.order, flow);
    let regained = restored.entitlement().excess_over(flow.entitlement());
    let lacking = (restored.entitlement() + restored.reversed).excess_over(restored.credited());
    if !restored.reversed.is_zero() {
        let hold = draft.order.payments[flow.payment].reference().to_owned();
        transfers::repay(draft, flow.line, &hold, regained.min(lacking));
    }
}

/// Drops up to `amount` of the refunds that the provider has not made and is not making. Returns how much.
fn drop_refunds(order: &mut Order, flow: &Flow, amount: Money) -> Money {
    let mut dropped = Money::ZERO;
    for status in [TransferStatus::Skipped, TransferStatus::Failed] {
        for at in refunds(order, flow, status).into_iter().rev() {
            if dropped == amount {
                return dropped;
            }
            let refund = &mut order.transfers[at];
            let share = refund.amount.min(amount - dropped);
            let rest = Transfer::new(TransferKind::Refund, flow.line, &refund.hold, refund.amount - share);
            refund.status = TransferStatus::Replaced;
            dropped += share;
            if !rest.amount.is_zero() {
                order.transfers.push(Transfer { status, ..rest });
            }
        }
    }
    dropped
}

/// Returns a line to the stage at which the chargeback ended it. Its deadlines have kept running.
fn restore_sale(draft: &mut Draft<'_>, at: LineIndex) {
    let order = &mut draft.order;
    let was_left_behind = std::mem::take(&mut order.lines[at].has_ended_unshipped);
    let shipped = order
        .parcel_of(at)
        .filter(|parcel| parcel.shipped_ms.is_some())
        .cloned();
    let is_shipped = shipped.is_some() && !was_left_behind;
    if let Some(parcel) = shipped.filter(|_| was_left_behind) {
        let unshipped = order.add_parcel(Parcel {
            address: parcel.address,
            checkout_ms: parcel.checkout_ms,
            ..Parcel::default()
        });
        order.lines[at].parcel = Some(unshipped);
    }
    let is_released = order.flows(at).iter().any(|flow| !flow.paying.is_zero());
    let line = &mut order.lines[at];
    line.progress.stage = match line.delivered_ms {
        Some(_) => Stage::Delivered,
        None if is_shipped => Stage::Shipped,
        None => Stage::Paid,
    };
    if let Some(delivered_ms) = line.delivered_ms.filter(|_| !is_released && !line.has_left_escrow()) {
        line.payout = if is_shipped {
            // Who confirmed the delivery is no longer known, so the longest delay applies.
            PayoutState::Due(delivered_ms + payout_delay_ms(line, Role::Seller))
        } else {
            PayoutState::AwaitsConfirmation
        };
    }
    if line.is_replaced {
        dispute(draft, at, DisputeOpener::Staff);
    } else if line.open_return() == Some(ReturnStage::Contested) {
        dispute(draft, at, DisputeOpener::Party);
    }
    returns::restart(draft, at);
}
