//! Payments: direct ones that the buyer reports and the seller confirms, external ones, and the provider's.
//!
//! A payment covers the lines that were payable when it began. While it is pending they cannot change, expire or be
//! cancelled, so its outcome applies to the same lines and amounts.

use super::checkout::reset_parcels_without_base_fee;
use crate::{
    action::{Authorization, EventKind, PaymentMode},
    draft::{Draft, wrong_state},
    state::{
        Attempt, Deadline, EarlierCharge, Line, LineIndex, LineState, Money, Payment, PaymentIndex, PaymentMethod,
        PaymentState, PaymentStatus, Stage,
    },
};
use commerce_types::error::{Error, Result};

/// For this long after a checkout has raised the amount due, a confirmation must name the amount.
const AMOUNT_REQUIRED_MS: u64 = 600_000;
/// The least time to pay again after the seller rejects a payment.
const RETRY_PERIOD_MS: u64 = 3_600_000;
/// Failed payments after which an order takes no more from the buyer. It bounds the order's size, and card testing.
const MAX_FAILED_PAYMENTS: usize = 50;

fn check_amount(draft: &Draft<'_>, line: LineIndex, amount: Option<u64>) -> Result<()> {
    let due = draft.order.amount_due(line);
    match amount {
        Some(amount) if due != amount => Err(Error::Stale(format!("amount: {due} is due"))),
        _ => Ok(()),
    }
}

pub(crate) fn check_not_on_hold(line: &Line) -> Result<()> {
    match line.earlier_charge {
        Some(EarlierCharge::Unsettled) => Err(Error::WrongState(
            "the buyer has already paid for this lot, and an operator must settle that payment first".into(),
        )),
        _ => Ok(()),
    }
}

/// A confirmation without an amount may rest on a view from before the buyer added lots.
fn check_confirmed_amount(draft: &Draft<'_>, line: LineIndex, amount: Option<u64>) -> Result<()> {
    let raised_ms = draft.order.lines[line].amount_raised_ms;
    if amount.is_none() && raised_ms.is_some_and(|at_ms| draft.now_ms < at_ms + AMOUNT_REQUIRED_MS) {
        let due = draft.order.amount_due(line);
        let why = format!("amount: is required, because the amount due has just risen to {due}");
        return Err(Error::Stale(why));
    }
    check_amount(draft, line, amount)
}

/// Starts a payment for a payable line and the others in its parcel. Returns its index.
fn begin(draft: &mut Draft<'_>, line: LineIndex, method: PaymentMethod) -> Result<PaymentIndex> {
    let quote = draft.order.quote_to_pay(line, draft.now_ms)?;
    let order = &mut draft.order;
    let payment = order.add_payment(Payment::pending(method, order.amount_due(line)));
    order.payments[payment].tax.quote = quote;
    for at in order.payable_with(line) {
        let line = &mut order.lines[at];
        if line.state() == LineState::AwaitingCheckout {
            line.shipping_fee = line.terms.base_fee;
            line.has_base_fee = true;
        }
        line.limit_hold = None;
        line.funding = line.funded_by(payment);
    }
    Ok(payment)
}

/// Records an event for a payment's lines, and moves them to `stage`.
fn advance(draft: &mut Draft<'_>, payment: PaymentIndex, stage: Option<Stage>, event: EventKind) {
    let lines = draft.order.lines_where(|line| line.payment() == Some(payment));
    for at in &lines {
        let progress = &mut draft.order.lines[*at].progress;
        progress.stage = stage.unwrap_or(progress.stage);
    }
    draft.record(event, &lines);
}

/// `reference` is the payment's id at the provider or in the operator's system, or empty.
pub(crate) fn receive(draft: &mut Draft<'_>, payment: PaymentIndex, reference: &str) {
    let received = &mut draft.order.payments[payment];
    received.state = PaymentState::Received(reference.into());
    received.received_ms = Some(draft.now_ms);
    let has_fee = received.method == PaymentMethod::Provider;
    let lines = draft.order.lines_where(|line| line.payment() == Some(payment));
    for at in &lines {
        let line = &mut draft.order.lines[*at];
        line.earlier_charge = None;
        line.awaits_payout_account = false;
        if has_fee {
            let fixed = (*at == lines[0]).then_some(line.terms.processing_fixed);
            line.processing_fee = line.total().share(line.terms.processing_bps) + fixed.unwrap_or_default();
        }
    }
    advance(draft, payment, Some(Stage::Paid), EventKind::Paid);
}

/// Makes a payment's lines payable again.
pub(crate) fn fail(draft: &mut Draft<'_>, payment: PaymentIndex, event: EventKind) {
    draft.order.payments[payment].state = PaymentState::Failed;
    let lines = draft.order.lines_where(|line| line.payment() == Some(payment));
    draft.record(event, &lines);
    for at in lines {
        let line = &mut draft.order.lines[at];
        line.progress.stage = Stage::AwaitingPayment;
        line.funding = Vec::new();
        if line.parcel.is_none() {
            line.progress.stage = Stage::AwaitingCheckout;
            line.shipping_fee = Money::ZERO;
            line.has_base_fee = false;
        }
        if let (EventKind::PaymentRejected, Deadline::Expires(due_ms)) = (event, &mut line.deadline) {
            *due_ms = (*due_ms).max(draft.now_ms + RETRY_PERIOD_MS);
        }
    }
    reset_parcels_without_base_fee(draft);
}

/// The buyer's side of a payment in the site's mode. Returns the new payment's index, or `None` for a repeat.
pub(crate) fn begin_by_buyer(
    draft: &mut Draft<'_>,
    line: LineIndex,
    text: &str,
    amount: Option<u64>,
) -> Result<Option<PaymentIndex>> {
    let own = &draft.order.lines[line];
    if own.state().is_paid() || (own.state().is_unshipped() && !own.is_payable()) {
        return Ok(None);
    }
    if !own.is_payable() {
        return Err(wrong_state(own));
    }
    if own.rate_table.is_some() && own.state() == LineState::AwaitingCheckout {
        return Err(Error::WrongState(
            "the shipping fee depends on the address; check out first".into(),
        ));
    }
    check_not_on_hold(own)?;
    own.check_within_limits()?;
    check_amount(draft, line, amount)?;
    if draft.order.failed_payments() >= MAX_FAILED_PAYMENTS {
        return Err(Error::Limit("too many payments for this order have failed".into()));
    }
    if draft.mode == PaymentMode::Provider {
        let payment = begin(draft, line, PaymentMethod::Provider)?;
        draft.order.payments[payment].state = PaymentState::Pending(Attempt::Confirmation(text.into()));
        advance(draft, payment, None, EventKind::PaymentStarted);
        return Ok(Some(payment));
    }
    let payment = begin(draft, line, PaymentMethod::Direct)?;
    let reported = &mut draft.order.payments[payment];
    reported.note = text.into();
    reported.reported_ms = Some(draft.now_ms);
    if !text.is_empty() {
        draft.order.personal_data_ms.get_or_insert(draft.now_ms);
    }
    advance(draft, payment, Some(Stage::PaymentReported), EventKind::PaymentReported);
    Ok(Some(payment))
}

pub(crate) fn check_mode_and_checkout(draft: &Draft<'_>, line: LineIndex, mode: PaymentMode) -> Result<()> {
    let own = &draft.order.lines[line];
    match (own.is_payable(), mode) {
        (true, _) if own.state() == LineState::AwaitingCheckout => Err(wrong_state(own)),
        (true, PaymentMode::Direct) if draft.mode != mode => Err(Error::WrongState(
            "this site takes payments through its provider".into(),
        )),
        (true, PaymentMode::Provider) if draft.mode != mode => {
            Err(Error::WrongState("on this site, buyers pay sellers directly".into()))
        }
        _ => Ok(()),
    }
}

pub(crate) fn pay(draft: &mut Draft<'_>, line: LineIndex, method: &str, amount: Option<u64>) -> Result<()> {
    check_mode_and_checkout(draft, line, PaymentMode::Provider)?;
    begin_by_buyer(draft, line, method, amount).map(drop)
}

pub(crate) fn report(draft: &mut Draft<'_>, line: LineIndex, note: &str, amount: Option<u64>) -> Result<()> {
    check_mode_and_checkout(draft, line, PaymentMode::Direct)?;
    begin_by_buyer(draft, line, note, amount).map(drop)
}

pub(crate) fn pay_without_checkout(draft: &mut Draft<'_>, line: LineIndex, method: &str) -> Result<()> {
    let text = if draft.mode == PaymentMode::Provider {
        method
    } else {
        ""
    };
    begin_by_buyer(draft, line, text, None)?;
    if let Some(payment) = draft.order.lines[line].payment() {
        let payment = &mut draft.order.payments[payment];
        payment.is_pay_step |= payment.status() == PaymentStatus::Pending;
    }
    Ok(())
}

pub(crate) fn confirm(draft: &mut Draft<'_>, line: LineIndex, amount: Option<u64>) -> Result<()> {
    let own = &draft.order.lines[line];
    let reported = match own.state() {
        state if state.is_paid() => return Ok(()),
        LineState::PaymentReported => own.payment(),
        LineState::AwaitingPayment if own.is_payable() && draft.mode == PaymentMode::Direct => None,
        _ => return Err(wrong_state(own)),
    };
    check_confirmed_amount(draft, line, amount)?;
    let payment = reported.map_or_else(|| begin(draft, line, PaymentMethod::Direct), Ok)?;
    receive(draft, payment, "");
    Ok(())
}

pub(crate) fn mark_paid(draft: &mut Draft<'_>, line: LineIndex, reference: &str, amount: Option<u64>) -> Result<()> {
    let own = &draft.order.lines[line];
    let received = draft
        .order
        .payment_of(line)
        .filter(|payment| payment.status() == PaymentStatus::Received);
    if let Some(payment) = received {
        // A migrated line has no expiry, and its payment has neither a reference nor who confirmed it.
        let is_unknown =
            reference.is_empty() || (payment.reference().is_empty() && own.deadline.expires_ms().is_none());
        let is_same_reference = if is_unknown {
            !own.state().is_ended()
        } else {
            payment.reference() == reference
        };
        let is_repeat = is_same_reference && amount.is_none_or(|amount| payment.amount == amount);
        let refusal = || Error::WrongState("the order has been paid by another payment".into());
        return is_repeat.then_some(()).ok_or_else(refusal);
    }
    let reported = match own.state() {
        LineState::PaymentReported => own.payment(),
        _ if own.is_payable() => None,
        _ => return Err(wrong_state(own)),
    };
    check_confirmed_amount(draft, line, amount)?;
    let payment = reported.map_or_else(|| begin(draft, line, PaymentMethod::External), Ok)?;
    draft.order.payments[payment].method = PaymentMethod::External;
    receive(draft, payment, reference);
    Ok(())
}

pub(crate) fn reject(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    let own = &draft.order.lines[line];
    match own.payment() {
        Some(payment) if own.state() == LineState::PaymentReported => fail(draft, payment, EventKind::PaymentRejected),
        _ if own.state().is_unpaid() => {}
        _ => return Err(wrong_state(own)),
    }
    Ok(())
}

pub(crate) fn finish_authorization(draft: &mut Draft<'_>, payment: PaymentIndex, result: &Authorization) -> Result<()> {
    let attempt = draft.payment(payment)?;
    let is_awaited = matches!(attempt.state, PaymentState::Pending(Attempt::Confirmation(_)));
    match result {
        _ if attempt.method != PaymentMethod::Provider || !is_awaited => {}
        Authorization::Held(hold) => receive(draft, payment, hold),
        Authorization::Declined => fail(draft, payment, EventKind::PaymentDeclined),
    }
    Ok(())
}
