//! How a sale ends without a delivery: its cancellation before or after the payment.

use super::{checkout::reset_parcels_without_base_fee, delivery::accept_pay_step, returns};
use crate::{
    action::{EventKind, Role},
    draft::{Draft, wrong_state},
    state::{CancelReason, DisputeOpener, Funding, Line, LineIndex, LineState, Money, Order, PayoutState, Stage},
};
use commerce_types::error::{Error, Result};

fn reason_of(role: Role) -> CancelReason {
    match role {
        Role::Buyer => CancelReason::Buyer,
        Role::Seller => CancelReason::Seller,
        Role::Operator | Role::System => CancelReason::Operator,
    }
}

pub(crate) fn not_cancellable(line: &Line) -> Error {
    match line.state() {
        LineState::PaymentReported => {
            Error::WrongState("the reported payment must be confirmed or rejected first".into())
        }
        state if state.is_unpaid() => Error::WrongState("a payment is in progress".into()),
        _ => wrong_state(line),
    }
}

pub(crate) fn end_unpaid(draft: &mut Draft<'_>, lines: &[LineIndex], reason: CancelReason) {
    if lines.is_empty() {
        return;
    }
    for at in lines {
        draft.order.lines[*at].progress.stage = Stage::Canceled(Some(reason));
    }
    draft.record(EventKind::Canceled, lines);
    reset_parcels_without_base_fee(draft);
}

pub(crate) fn end_paid(draft: &mut Draft<'_>, at: LineIndex, reason: CancelReason) {
    if draft.order.lines[at].state() == LineState::Paid {
        pass_on_base_fee(&mut draft.order, at);
    }
    let line = &mut draft.order.lines[at];
    line.progress.stage = Stage::RefundDue(Some(reason));
    if line.payout.is_waiting() {
        line.payout = PayoutState::Idle;
    }
    returns::restart(draft, at);
    draft.record(EventKind::Canceled, &[at]);
    reset_parcels_without_base_fee(draft);
}

/// Moves the base fee of a paid lot to another paid lot of its parcel, with the money that paid for it. That lot never
/// pays more than its own base fee, and the buyer never pays more in all.
pub(super) fn pass_on_base_fee(order: &mut Order, from: LineIndex) {
    let mut paid = order.parcel_lines(from, |other| {
        other.undisputed_state() == LineState::Paid && !other.is_paid_out()
    });
    paid.retain(|other| *other != from && is_fee_movable(order, *other));
    if let Some(to) = paid.first() {
        move_base_fee(order, from, *to);
    }
}

/// Whether a line's dispute, if any, lets its shipping fee change. A buyer can open and withdraw a complaint alone, so
/// that must not pin the fee. A decision of a bank or of staff, and a seller's offer, rest on the line's total.
pub(super) fn is_fee_movable(order: &Order, at: LineIndex) -> bool {
    let line = &order.lines[at];
    let is_complaint = line.progress.dispute == Some(DisputeOpener::Party);
    let is_total_at_stake = line.refund_offer.is_some() || line.is_replaced || order.has_open_chargeback(at);
    line.progress.dispute.is_none() || (is_complaint && !is_total_at_stake)
}

pub(crate) fn move_base_fee(order: &mut Order, from: LineIndex, to: LineIndex) {
    // A lot that was partly refunded may no longer have the fee.
    let has_fee =
        order.lines[from].has_base_fee && order.lines[from].refunded().is_zero() && !order.lines[from].is_paid_out();
    // The fee's tax moves with it, and must stay the same kind of tax.
    if !has_fee || order.lines[from].sale_tax() != order.lines[to].sale_tax() {
        return;
    }
    let mut missing = order.lines[to].terms.base_fee.excess_over(order.lines[to].shipping_fee);
    missing = missing.min(order.lines[from].shipping_fee);
    order.lines[from].shipping_fee -= missing;
    order.lines[to].shipping_fee += missing;
    (order.lines[from].has_base_fee, order.lines[to].has_base_fee) = (false, true);
    for position in (0..order.lines[from].funding.len()).rev() {
        let moved = take_shipping(&mut order.lines[from], position, &mut missing);
        let line = &mut order.lines[to];
        if let Some(amounts) = &mut line.tax.amounts {
            amounts.on_shipping += moved.tax.get();
        }
        match line.funding.iter_mut().find(|funding| funding.payment == moved.payment) {
            Some(same) => {
                same.amount += moved.amount;
                same.tax += moved.tax;
            }
            None if !moved.amount.is_zero() => line.funding.push(moved),
            None => {}
        }
    }
    // The line's own payment keeps at least the price.
    order.lines[from].funding.retain(|funding| !funding.amount.is_zero());
}

/// Takes up to `missing` of the shipping fee out of one part of a line's funding, together with the tax on it.
fn take_shipping(line: &mut Line, position: usize, missing: &mut Money) -> Funding {
    let source = line.funding[position];
    let mut fee = source.amount - line.if_added(source.tax);
    let mut fee_tax = source.tax;
    if let Some(amounts) = line.tax.amounts.as_ref().filter(|_| position == 0) {
        fee -= line.price;
        fee_tax -= Money::new(amounts.on_price);
    }
    let taken = fee.min(*missing);
    let tax = fee_tax.prorated(taken, fee);
    let amount = taken + line.if_added(tax);
    *missing -= taken;
    line.funding[position].amount -= amount;
    line.funding[position].tax -= tax;
    if let Some(amounts) = &mut line.tax.amounts {
        amounts.on_shipping -= tax.get();
    }
    Funding {
        tax,
        ..Funding::new(source.payment, amount)
    }
}

pub(crate) fn cancel(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    match draft.order.lines[line].state() {
        state if state.is_ended() => Ok(()),
        _ if draft.actor.role == Role::Buyer && draft.order.is_shipping_overdue(line, draft.now_ms) => {
            end_paid(draft, line, CancelReason::NotShipped);
            Ok(())
        }
        state if state.is_unpaid() || draft.actor.role == Role::Buyer => cancel_unpaid(draft, line),
        _ => refund(draft, line),
    }
}

pub(crate) fn cancel_unpaid(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    match &draft.order.lines[line] {
        own if own.state().is_ended() => {}
        own if own.is_payable() => end_unpaid(draft, &[line], reason_of(draft.actor.role)),
        own => return Err(not_cancellable(own)),
    }
    Ok(())
}

/// Fails while the provider is authorizing a payment, so that the caller tries again once its outcome is known.
pub(crate) fn cancel_all_unpaid(draft: &mut Draft<'_>, reason: CancelReason) -> Result<()> {
    check_no_authorization(&draft.order)?;
    let unpaid = draft.order.lines_where(Line::is_payable);
    end_unpaid(draft, &unpaid, reason);
    Ok(())
}

pub(crate) fn check_no_authorization(order: &Order) -> Result<()> {
    if order.pending_authorizations().is_empty() {
        return Ok(());
    }
    Err(Error::Unavailable("a payment is in progress".into()))
}

/// Like [`refund`], but also after the delivery.
pub(crate) fn refund_in_full(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    if draft.order.lines[line].state() != LineState::Delivered {
        return refund(draft, line);
    }
    end_paid(draft, line, reason_of(draft.actor.role));
    Ok(())
}

pub(crate) fn refund(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    accept_pay_step(draft, line);
    match draft.order.lines[line].state() {
        LineState::RefundDue | LineState::Refunded => {}
        LineState::Paid | LineState::Shipped => end_paid(draft, line, reason_of(draft.actor.role)),
        state if state.is_unpaid() => return Err(wrong_state(&draft.order.lines[line])),
        _ => return Err(not_cancellable(&draft.order.lines[line])),
    }
    Ok(())
}
