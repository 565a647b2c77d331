//! How a sale ends without a delivery: cancellation, expiry, refunds and disputes.

use super::{
    CancelReason, Draft, EventKind, Funding, Line, LineState, Order, Payment, PaymentMethod, PaymentMode,
    PaymentStatus, Role, TransferKind, checkout::reset_parcels_without_base_fee, delivery::accept_pay_step, payment,
    refunds::check_no_chargeback, transfers, wrong_state,
};
use commerce_types::error::{Error, Result};
use marketplace::order::PAYMENT_PERIOD_MS;

fn reason_of(role: Role) -> CancelReason {
    match role {
        Role::Buyer => CancelReason::Buyer,
        Role::Seller => CancelReason::Seller,
        Role::Operator | Role::System => CancelReason::Operator,
    }
}

fn not_cancellable(line: &Line) -> Error {
    match line.state {
        LineState::PaymentReported => {
            Error::WrongState("the reported payment must be confirmed or rejected first".into())
        }
        state if state.is_unpaid() => Error::WrongState("a payment is in progress".into()),
        _ => wrong_state(line),
    }
}

fn end_unpaid(draft: &mut Draft<'_>, lines: &[usize], reason: CancelReason) {
    if lines.is_empty() {
        return;
    }
    for at in lines {
        let line = &mut draft.order.lines[*at];
        (line.state, line.cancel_reason) = (LineState::Canceled, Some(reason));
    }
    draft.record(EventKind::Canceled, lines);
    reset_parcels_without_base_fee(draft);
}

pub(super) fn end_paid(draft: &mut Draft<'_>, at: usize, reason: CancelReason) {
    if draft.order.lines[at].state == LineState::Paid {
        pass_on_base_fee(&mut draft.order, at);
    }
    let line = &mut draft.order.lines[at];
    (line.state, line.cancel_reason) = (LineState::RefundDue, Some(reason));
    line.payout_due_ms = None;
    let mut commission = line.commission();
    for funding in line.funding.clone() {
        let commission = std::mem::take(&mut commission);
        transfers::add_refund(&mut draft.order, at, funding.payment, funding.remainder(), commission);
    }
    draft.record(EventKind::Canceled, &[at]);
    reset_parcels_without_base_fee(draft);
}

/// Moves the base fee of a paid lot to another paid lot of its parcel, with the money that paid for it. That lot never
/// pays more than its own base fee, and the buyer never pays more in all.
fn pass_on_base_fee(order: &mut Order, from: usize) {
    let paid = order.parcel_lines(from, |other| other.state == LineState::Paid);
    let successor = paid.into_iter().find(|other| *other != from);
    // A lot that was partly refunded may no longer have the fee.
    let has_fee = order.lines[from].has_base_fee && order.lines[from].refunded() == 0;
    let Some(to) = successor.filter(|_| has_fee) else {
        return;
    };
    let mut missing = order.lines[to]
        .terms
        .base_fee
        .saturating_sub(order.lines[to].shipping_fee);
    missing = missing.min(order.lines[from].shipping_fee);
    order.lines[from].shipping_fee -= missing;
    order.lines[to].shipping_fee += missing;
    (order.lines[from].has_base_fee, order.lines[to].has_base_fee) = (false, true);
    for position in (0..order.lines[from].funding.len()).rev() {
        let source = &mut order.lines[from].funding[position];
        let (payment, amount) = (source.payment, missing.min(source.amount));
        (source.amount, missing) = (source.amount - amount, missing - amount);
        let funding = &mut order.lines[to].funding;
        match funding.iter_mut().find(|funding| funding.payment == payment) {
            Some(same) => same.amount += amount,
            None if amount > 0 => funding.push(Funding::new(payment, amount)),
            None => {}
        }
    }
    // The line's own payment keeps at least the price.
    order.lines[from].funding.retain(|funding| funding.amount > 0);
}

pub(super) fn cancel(draft: &mut Draft<'_>, line: usize) -> Result<()> {
    match draft.order.lines[line].state {
        state if state.is_ended() => Ok(()),
        state if state.is_unpaid() || draft.actor.role == Role::Buyer => cancel_unpaid(draft, line),
        _ => refund(draft, line),
    }
}

pub(super) fn cancel_unpaid(draft: &mut Draft<'_>, line: usize) -> Result<()> {
    match &draft.order.lines[line] {
        own if own.state.is_ended() => {}
        own if own.is_payable() => end_unpaid(draft, &[line], reason_of(draft.actor.role)),
        own => return Err(not_cancellable(own)),
    }
    Ok(())
}

pub(super) fn end_overdue(draft: &mut Draft<'_>, line: usize) -> Result<()> {
    match &draft.order.lines[line] {
        own if own.state.is_ended() => {}
        own if !own.is_payable() => return Err(not_cancellable(own)),
        own if own.is_overdue(draft.now_ms) => end_unpaid(draft, &[line], CancelReason::Expired),
        _ => return Err(Error::WrongState("the buyer still has time to pay".into())),
    }
    Ok(())
}

pub(super) fn expire(draft: &mut Draft<'_>) {
    let overdue = draft
        .order
        .lines_where(|line| line.expires && line.is_overdue(draft.now_ms));
    end_unpaid(draft, &overdue, CancelReason::Expired);
}

/// Fails while the provider is authorizing a payment, so that the caller tries again once its outcome is known.
pub(super) fn cancel_all_unpaid(draft: &mut Draft<'_>, reason: CancelReason) -> Result<()> {
    check_no_authorization(&draft.order)?;
    let unpaid = draft.order.lines_where(Line::is_payable);
    end_unpaid(draft, &unpaid, reason);
    Ok(())
}

pub(super) fn check_no_authorization(order: &Order) -> Result<()> {
    if order.pending_authorizations().is_empty() {
        return Ok(());
    }
    Err(Error::Unavailable("a payment is in progress".into()))
}

/// Like [`refund`], but also after the delivery.
pub(super) fn refund_in_full(draft: &mut Draft<'_>, line: usize) -> Result<()> {
    if draft.order.lines[line].state != LineState::Delivered {
        return refund(draft, line);
    }
    end_paid(draft, line, reason_of(draft.actor.role));
    Ok(())
}

pub(super) fn refund(draft: &mut Draft<'_>, line: usize) -> Result<()> {
    accept_pay_step(draft, line);
    match draft.order.lines[line].state {
        LineState::RefundDue | LineState::Refunded => {}
        LineState::Paid | LineState::Shipped => end_paid(draft, line, reason_of(draft.actor.role)),
        state if state.is_unpaid() => return Err(wrong_state(&draft.order.lines[line])),
        _ => return Err(not_cancellable(&draft.order.lines[line])),
    }
    Ok(())
}

pub(super) fn confirm_refund(draft: &mut Draft<'_>, line: usize) -> Result<()> {
    let (order, own) = (&draft.order, &draft.order.lines[line]);
    let is_external = order
        .payment_of(line)
        .is_some_and(|payment| payment.method == PaymentMethod::External);
    let is_pending = |at: &usize| {
        let transfer = &order.transfers[*at];
        (transfer.kind, transfer.line) == (TransferKind::Refund, line) && !transfer.is_done
    };
    let pending: Vec<usize> = (0..order.transfers.len()).filter(is_pending).collect();
    let is_by_hand = match pending.is_empty() {
        true => order.has_funding_outside_provider(line),
        false => draft.actor.role == Role::Operator && pending.iter().all(|at| order.transfers[*at].is_refused),
    };
    match own.state {
        LineState::Refunded => Ok(()),
        LineState::RefundDue if !is_by_hand => Err(Error::WrongState("the payment provider makes this refund".into())),
        LineState::RefundDue if is_external && draft.actor.role != Role::Operator => Err(Error::Forbidden(
            "the operator received this payment, and confirms its refund".into(),
        )),
        LineState::RefundDue => {
            for at in pending {
                let refused = &mut draft.order.transfers[at];
                (refused.is_done, refused.is_skipped) = (true, true);
            }
            draft.order.lines[line].state = LineState::Refunded;
            draft.record(EventKind::Refunded, &[line]);
            Ok(())
        }
        _ => Err(wrong_state(own)),
    }
}

/// An operator's deadline also lifts the hold of a line that was paid before a restore.
pub(super) fn set_deadline(draft: &mut Draft<'_>, line: usize, for_ms: u64) -> Result<()> {
    let own = &mut draft.order.lines[line];
    if !own.state.is_unpaid() && own.state != LineState::PaymentReported {
        return Err(wrong_state(own));
    }
    if draft.actor.role == Role::Operator {
        own.earlier_charge = None;
    }
    payment::check_not_on_hold(own)?;
    if !PAYMENT_PERIOD_MS.contains(&for_ms) {
        return Err(Error::invalid("hours", "must be from 1 to 720"));
    }
    (own.due_ms, own.expires) = (Some(draft.now_ms + for_ms), true);
    draft.record(EventKind::DeadlineChanged, &[line]);
    Ok(())
}

pub(super) fn dispute(draft: &mut Draft<'_>, at: usize) {
    let line = &mut draft.order.lines[at];
    line.disputed_from = Some(std::mem::replace(&mut line.state, LineState::Disputed));
    draft.record(EventKind::Disputed, &[at]);
}

/// Returns a line to the state from which it was disputed, if it was.
pub(super) fn end_dispute(draft: &mut Draft<'_>, at: usize) {
    let line = &mut draft.order.lines[at];
    if let Some(state) = line.disputed_from.take() {
        (line.state, line.is_disputed_by_bank) = (state, false);
        draft.record(EventKind::DisputeResolved, &[at]);
    }
}

pub(super) fn open_dispute(draft: &mut Draft<'_>, line: usize) -> Result<()> {
    let own = &draft.order.lines[line];
    // A bank transfer can cross with the deadline, or with the seller's cancellation.
    let may_have_paid = draft.mode == PaymentMode::Direct
        && own.parcel.is_some()
        && own.cancel_reason != Some(CancelReason::Buyer)
        && draft.actor.role != Role::Seller;
    match own.state {
        LineState::Disputed => {}
        state if state.is_paid() || (state == LineState::Canceled && may_have_paid) => dispute(draft, line),
        _ => return Err(wrong_state(own)),
    }
    Ok(())
}

pub(super) fn resolve_dispute(draft: &mut Draft<'_>, line: usize, refund: bool) -> Result<()> {
    let own = &draft.order.lines[line];
    let is_sold_twice = own.is_replaced && own.disputed_from.is_some_and(LineState::is_paid);
    if (refund || is_sold_twice) && draft.actor.role != Role::Operator {
        return Err(Error::Forbidden("only an operator can decide a dispute".into()));
    }
    let Some(state) = own.disputed_from else {
        let is_repeat = refund == matches!(own.state, LineState::RefundDue | LineState::Refunded);
        return is_repeat.then_some(()).ok_or_else(|| wrong_state(own));
    };
    check_no_chargeback(&draft.order, line)?;
    end_dispute(draft, line);
    if refund {
        if state == LineState::Canceled {
            record_missed_payment(draft, line);
        }
        end_paid(draft, line, CancelReason::Operator);
    }
    Ok(())
}

/// Records that the seller did receive the money for a cancelled lot.
fn record_missed_payment(draft: &mut Draft<'_>, line: usize) {
    let (payment, amount) = (draft.order.payments.len(), draft.order.lines[line].total());
    draft.order.lines[line].funding = vec![Funding::new(payment, amount)];
    draft.order.payments.push(Payment {
        received_ms: Some(draft.now_ms),
        status: PaymentStatus::Received,
        ..Payment::pending(PaymentMethod::Direct, amount)
    });
}

/// Undoes a sale as far as that is possible. If the lot has left the seller, an operator has to decide.
pub(super) fn supersede(draft: &mut Draft<'_>, line: usize) -> Result<()> {
    check_no_authorization(&draft.order)?;
    let own = &draft.order.lines[line];
    // A buyer whose reported payment did arrive can open a dispute afterwards.
    if let Some(reported) = own.payment().filter(|_| own.state == LineState::PaymentReported) {
        payment::fail(draft, reported, EventKind::PaymentRejected);
    }
    if draft.order.lines[line].disputed_from == Some(LineState::Paid) {
        end_dispute(draft, line);
    }
    match draft.order.lines[line].state {
        state if state.is_unpaid() => end_unpaid(draft, &[line], CancelReason::Superseded),
        LineState::Paid => end_paid(draft, line, CancelReason::Superseded),
        LineState::Shipped | LineState::Delivered => dispute(draft, line),
        _ => {}
    }
    Ok(())
}
