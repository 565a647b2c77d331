//! Payments: direct ones that the buyer reports and the seller confirms, external ones, and the provider's.
//!
//! A payment covers the lines that were payable when it began. While it is pending they cannot change, expire or be
//! cancelled, so its outcome applies to the same lines and amounts.

use super::{
    Authorization, Draft, EarlierCharge, EventKind, Funding, Line, LineState, Payment, PaymentMethod, PaymentMode,
    PaymentStatus, checkout::reset_parcels_without_base_fee, wrong_state,
};
use auction::Money;
use commerce_types::error::{Error, Result};

/// For this long after a checkout has raised the amount due, a confirmation must name the amount.
const AMOUNT_REQUIRED_MS: u64 = 600_000;
/// The least time to pay again after the seller rejects a payment.
const RETRY_PERIOD_MS: u64 = 3_600_000;
/// Failed payments after which an order takes no more from the buyer. It bounds the order's size, and card testing.
const MAX_FAILED_PAYMENTS: usize = 50;

fn check_amount(draft: &Draft<'_>, line: usize, amount: Option<Money>) -> Result<()> {
    let due = draft.order.amount_due(line);
    match amount {
        Some(amount) if amount != due => Err(Error::Stale(format!("amount: {due} is due"))),
        _ => Ok(()),
    }
}

pub(super) fn check_not_on_hold(line: &Line) -> Result<()> {
    match line.earlier_charge {
        Some(EarlierCharge::Unsettled) => Err(Error::WrongState(
            "the buyer has already paid for this lot, and an operator must settle that payment first".into(),
        )),
        _ => Ok(()),
    }
}

/// A confirmation without an amount may rest on a view from before the buyer added lots.
fn check_confirmed_amount(draft: &Draft<'_>, line: usize, amount: Option<Money>) -> Result<()> {
    let raised_ms = draft.order.lines[line].amount_raised_ms;
    if amount.is_none() && raised_ms.is_some_and(|at_ms| draft.now_ms < at_ms + AMOUNT_REQUIRED_MS) {
        let due = draft.order.amount_due(line);
        let why = format!("amount: is required, because the amount due has just risen to {due}");
        return Err(Error::Stale(why));
    }
    check_amount(draft, line, amount)
}

/// Starts a payment for a payable line and the others in its parcel. Returns its index.
fn begin(draft: &mut Draft<'_>, line: usize, method: PaymentMethod) -> usize {
    let order = &mut draft.order;
    let (payment, amount) = (order.payments.len(), order.amount_due(line));
    for at in order.payable_with(line) {
        let line = &mut order.lines[at];
        if line.state == LineState::AwaitingCheckout {
            (line.shipping_fee, line.has_base_fee) = (line.terms.base_fee, true);
        }
        let amount = line.total();
        line.funding = vec![Funding::new(payment, amount)];
    }
    order.payments.push(Payment::pending(method, amount));
    payment
}

/// Moves a payment's lines to `state`.
fn advance(draft: &mut Draft<'_>, payment: usize, state: LineState, event: EventKind) {
    let lines = draft.order.lines_where(|line| line.payment() == Some(payment));
    lines.iter().for_each(|at| draft.order.lines[*at].state = state);
    draft.record(event, &lines);
}

pub(super) fn receive(draft: &mut Draft<'_>, payment: usize) {
    let received = &mut draft.order.payments[payment];
    (received.status, received.received_ms) = (PaymentStatus::Received, Some(draft.now_ms));
    for at in draft.order.lines_where(|line| line.payment() == Some(payment)) {
        draft.order.lines[at].earlier_charge = None;
    }
    advance(draft, payment, LineState::Paid, EventKind::Paid);
}

/// Makes a payment's lines payable again.
pub(super) fn fail(draft: &mut Draft<'_>, payment: usize, event: EventKind) {
    draft.order.payments[payment].status = PaymentStatus::Failed;
    let lines = draft.order.lines_where(|line| line.payment() == Some(payment));
    draft.record(event, &lines);
    for at in lines {
        let line = &mut draft.order.lines[at];
        (line.state, line.funding) = (LineState::AwaitingPayment, Vec::new());
        if line.parcel.is_none() {
            (line.state, line.shipping_fee, line.has_base_fee) = (LineState::AwaitingCheckout, 0, false);
        }
        if event == EventKind::PaymentRejected && line.expires {
            line.due_ms = line.due_ms.max(Some(draft.now_ms + RETRY_PERIOD_MS));
        }
    }
    reset_parcels_without_base_fee(draft);
}

/// The buyer's side of a payment in the site's mode. Returns the new payment's index, or `None` for a repeat.
pub(super) fn begin_by_buyer(
    draft: &mut Draft<'_>,
    line: usize,
    text: &str,
    amount: Option<Money>,
) -> Result<Option<usize>> {
    let own = &draft.order.lines[line];
    if own.state.is_paid() || (own.state.is_unshipped() && !own.is_payable()) {
        return Ok(None);
    }
    if !own.is_payable() {
        return Err(wrong_state(own));
    }
    check_not_on_hold(own)?;
    check_amount(draft, line, amount)?;
    if draft.order.failed_payments() >= MAX_FAILED_PAYMENTS {
        return Err(Error::Limit("too many payments for this order have failed".into()));
    }
    if draft.mode == PaymentMode::Provider {
        let payment = begin(draft, line, PaymentMethod::Provider);
        draft.order.payments[payment].reference = text.into();
        advance(draft, payment, draft.order.lines[line].state, EventKind::PaymentStarted);
        return Ok(Some(payment));
    }
    let payment = begin(draft, line, PaymentMethod::Direct);
    let reported = &mut draft.order.payments[payment];
    (reported.note, reported.reported_ms) = (text.into(), Some(draft.now_ms));
    if !text.is_empty() {
        draft.order.personal_data_ms.get_or_insert(draft.now_ms);
    }
    advance(draft, payment, LineState::PaymentReported, EventKind::PaymentReported);
    Ok(Some(payment))
}

pub(super) fn check_mode_and_checkout(draft: &Draft<'_>, line: usize, mode: PaymentMode) -> Result<()> {
    let own = &draft.order.lines[line];
    match (own.is_payable(), mode) {
        (true, _) if own.state == LineState::AwaitingCheckout => Err(wrong_state(own)),
        (true, PaymentMode::Direct) if draft.mode != mode => Err(Error::WrongState(
            "this site takes payments through its provider".into(),
        )),
        (true, PaymentMode::Provider) if draft.mode != mode => {
            Err(Error::WrongState("on this site, buyers pay sellers directly".into()))
        }
        _ => Ok(()),
    }
}

pub(super) fn pay(draft: &mut Draft<'_>, line: usize, method: &str, amount: Option<Money>) -> Result<()> {
    check_mode_and_checkout(draft, line, PaymentMode::Provider)?;
    begin_by_buyer(draft, line, method, amount).map(drop)
}

pub(super) fn report(draft: &mut Draft<'_>, line: usize, note: &str, amount: Option<Money>) -> Result<()> {
    check_mode_and_checkout(draft, line, PaymentMode::Direct)?;
    begin_by_buyer(draft, line, note, amount).map(drop)
}

pub(super) fn pay_without_checkout(draft: &mut Draft<'_>, line: usize, method: &str) -> Result<()> {
    let text = if draft.mode == PaymentMode::Provider {
        method
    } else {
        ""
    };
    begin_by_buyer(draft, line, text, None)?;
    if let Some(payment) = draft.order.lines[line].payment() {
        let payment = &mut draft.order.payments[payment];
        payment.is_pay_step |= payment.status == PaymentStatus::Pending;
    }
    Ok(())
}

pub(super) fn confirm(draft: &mut Draft<'_>, line: usize, amount: Option<Money>) -> Result<()> {
    let own = &draft.order.lines[line];
    let reported = match own.state {
        state if state.is_paid() => return Ok(()),
        LineState::PaymentReported => own.payment(),
        LineState::AwaitingPayment if own.is_payable() && draft.mode == PaymentMode::Direct => None,
        _ => return Err(wrong_state(own)),
    };
    check_confirmed_amount(draft, line, amount)?;
    let payment = reported.unwrap_or_else(|| begin(draft, line, PaymentMethod::Direct));
    receive(draft, payment);
    Ok(())
}

pub(super) fn mark_paid(draft: &mut Draft<'_>, line: usize, reference: &str, amount: Option<Money>) -> Result<()> {
    let own = &draft.order.lines[line];
    let received = draft
        .order
        .payment_of(line)
        .filter(|payment| payment.status == PaymentStatus::Received);
    if let Some(payment) = received {
        // A migrated line has no expiry, and its payment has neither a reference nor who confirmed it.
        let is_unknown = reference.is_empty() || (payment.reference.is_empty() && !own.expires);
        let is_same_reference = if is_unknown {
            !own.state.is_ended()
        } else {
            payment.reference == reference
        };
        let is_repeat = is_same_reference && amount.is_none_or(|amount| amount == payment.amount);
        let refusal = || Error::WrongState("the order has been paid by another payment".into());
        return is_repeat.then_some(()).ok_or_else(refusal);
    }
    let reported = match own.state {
        LineState::PaymentReported => own.payment(),
        _ if own.is_payable() => None,
        _ => return Err(wrong_state(own)),
    };
    check_confirmed_amount(draft, line, amount)?;
    let payment = reported.unwrap_or_else(|| begin(draft, line, PaymentMethod::External));
    let external = &mut draft.order.payments[payment];
    (external.method, external.reference) = (PaymentMethod::External, reference.into());
    receive(draft, payment);
    Ok(())
}

pub(super) fn reject(draft: &mut Draft<'_>, line: usize) -> Result<()> {
    let own = &draft.order.lines[line];
    match own.payment() {
        Some(payment) if own.state == LineState::PaymentReported => fail(draft, payment, EventKind::PaymentRejected),
        _ if own.state.is_unpaid() => {}
        _ => return Err(wrong_state(own)),
    }
    Ok(())
}

pub(super) fn finish_authorization(draft: &mut Draft<'_>, payment: usize, result: &Authorization) -> Result<()> {
    let attempt = draft.order.payments.get_mut(payment);
    let attempt = attempt.ok_or_else(|| Error::NotFound("the order has no such payment".into()))?;
    if (attempt.method, attempt.status) != (PaymentMethod::Provider, PaymentStatus::Pending) || attempt.charge.is_some()
    {
        return Ok(());
    }
    match result {
        Authorization::Held(hold) => {
            attempt.reference.clone_from(hold);
            receive(draft, payment);
        }
        Authorization::Declined => {
            attempt.reference.clear();
            fail(draft, payment, EventKind::PaymentDeclined);
        }
    }
    Ok(())
}
