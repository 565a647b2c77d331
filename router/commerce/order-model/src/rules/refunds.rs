//! Partial refunds, after which the buyer keeps the lot, and the refunds that a person must make or approve.

pub(crate) mod funding;

use super::disputes::end_dispute;
use crate::{
    action::{EventKind, Role},
    draft::{Draft, wrong_state},
    state::{LineIndex, LineState, Money, Order, PaymentMethod, Stage, TransferKind, TransferStatus},
};
use commerce_types::error::{Error, Result};

/// Partial refunds of one lot through the provider. It bounds the order's size.
const MAX_PARTIAL_REFUNDS: usize = 10;

/// Takes the amount from the line's own payment first, so that what is left of it always covers the commission.
pub(crate) fn refund_part(draft: &mut Draft<'_>, line: LineIndex, amount: Money) -> Result<()> {
    check_refundable(draft, line, amount)?;
    let order = &mut draft.order;
    let mut missing = amount;
    for funding in &mut order.lines[line].funding {
        let share = missing.min(funding.remainder());
        let is_external = order.payments[funding.payment].method == PaymentMethod::External;
        if !share.is_zero() && is_external && draft.actor.role != Role::Operator {
            return Err(Error::Forbidden(
                "the operator received this payment, and makes its refunds".into(),
            ));
        }
        funding.refunded += share;
        missing -= share;
    }
    // An offer was for the whole complaint, and must not come on top of what staff have granted.
    draft.order.lines[line].refund_offer = None;
    draft.record_amount(EventKind::PartlyRefunded, line, amount);
    Ok(())
}

fn check_refundable(draft: &Draft<'_>, line: LineIndex, amount: Money) -> Result<()> {
    let order = &draft.order;
    let own = &draft.order.lines[line];
    let is_reserved = own.state() == LineState::Disputed && draft.actor.role != Role::Operator;
    if !own.undisputed_state().is_paid() || is_reserved {
        return Err(wrong_state(own));
    }
    check_no_chargeback(order, line)?;
    let left = own.total() - own.refunded();
    if amount.is_zero() || amount >= left {
        let why = format!("must be above 0 and below {left}; to return all of it, refund the lot in full");
        return Err(Error::invalid("amount", why).outside(amount.get(), 1..=left.get().saturating_sub(1)));
    }
    if order.transfers_of(line, TransferKind::Refund, |_| true).len() >= MAX_PARTIAL_REFUNDS {
        return Err(Error::Limit(format!(
            "a lot has at most {MAX_PARTIAL_REFUNDS} partial refunds"
        )));
    }
    Ok(())
}

pub(crate) fn check_no_chargeback(order: &Order, line: LineIndex) -> Result<()> {
    if order
        .payments_for(line)
        .any(|payment| payment.has_blocking_chargeback())
    {
        return Err(Error::WrongState(
            "the buyer's bank must decide the chargeback first".into(),
        ));
    }
    Ok(())
}

/// Records a refund that was made outside the provider: of a payment that the provider never had, or by an operator
/// because the provider's refund is stuck.
pub(crate) fn confirm_refund(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    // Such a dispute only says that this refund is overdue.
    if draft.order.lines[line].undisputed_state() == LineState::RefundDue {
        end_dispute(draft, line);
    }
    let order = &draft.order;
    let own = &draft.order.lines[line];
    let is_operator = draft.actor.role == Role::Operator;
    let unfinished = order.transfers_of(line, TransferKind::Refund, TransferStatus::is_unfinished);
    let pending = order.transfers_of(line, TransferKind::Refund, |status| status == TransferStatus::Pending);
    let is_stuck = pending.is_empty()
        || order.needs_funds(line)
        || (order.has_unfunded_refund(line) && order.has_stuck_transfer(line));
    let is_by_hand = match unfinished.is_empty() {
        true => order.payments_for(line).any(|payment| payment.hold().is_none()),
        false => is_operator && is_stuck,
    };
    let is_external = order
        .payment_of(line)
        .is_some_and(|payment| payment.method == PaymentMethod::External);
    match own.state() {
        LineState::Refunded => return Ok(()),
        LineState::RefundDue if !is_by_hand => {
            return Err(Error::WrongState("the payment provider makes this refund".into()));
        }
        LineState::RefundDue if is_external && !is_operator => {
            return Err(Error::Forbidden(
                "the operator received this payment, and confirms its refund".into(),
            ));
        }
        LineState::RefundDue => {}
        _ if is_by_hand && !unfinished.is_empty() => {}
        _ => return Err(wrong_state(own)),
    }
    let amount = unfinished.iter().map(|at| order.transfers[*at].amount).sum();
    for at in unfinished {
        draft.order.transfers[at].status = TransferStatus::ByHand;
    }
    let progress = &mut draft.order.lines[line].progress;
    if let Stage::RefundDue(reason) = progress.stage {
        progress.stage = Stage::Refunded(reason);
        draft.record(EventKind::Refunded, &[line]);
    } else {
        draft.record_amount(EventKind::RefundSent, line, amount);
    }
    Ok(())
}

/// Lets a line's refunds go ahead without the seller's money.
fn fund(draft: &mut Draft<'_>, line: LineIndex) {
    let mut added = Money::ZERO;
    for flow in draft.order.flows(line) {
        let funding = draft.order.lines[line].funding.iter_mut();
        for funding in funding.filter(|part| part.payment == flow.payment && !flow.refunding.is_zero()) {
            added += flow.debt().excess_over(funding.advance);
            funding.advance = flow.debt();
        }
    }
    funding::set_withheld(&mut draft.order.lines[line].funding, false);
    draft.record_amount(EventKind::RefundFunded, line, added);
}

pub(crate) fn advance_refund(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    let order = &draft.order;
    let own = &draft.order.lines[line];
    if order.has_unfunded_refund(line) {
        fund(draft, line);
    } else if own.funding.iter().all(|part| part.advance.is_zero()) {
        return Err(Error::WrongState("no refund waits for the seller's money".into()));
    }
    Ok(())
}

/// Funds the refunds that no reversal can pay for any more. The caller has checked that the seller owes nothing, which
/// includes these amounts.
pub(crate) fn fund_refunds(draft: &mut Draft<'_>) {
    for line in draft.order.line_indexes() {
        if draft.order.needs_funds(line) {
            fund(draft, line);
        }
    }
}
