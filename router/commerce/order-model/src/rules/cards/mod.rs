//! Payments through a card processor: the charge at the close, and payment pages.

pub(crate) mod blocking;

use super::{checkout, payment};
use crate::{
    action::{EventKind, PaymentMode},
    draft::Draft,
    state::{
        Attempt, Charge, Deadline, EarlierCharge, LimitHold, LineIndex, LineState, MAX_LINES, Party, PaymentIndex,
        PaymentState,
    },
};
use auction::AuctionId;
use commerce_types::{
    address::Address,
    cards::{ChargeOutcome, ChargeSource, DeclineReason, PreparedCharge},
    error::Result,
    shipping::Destination,
};

/// Failed payments after which an order's further wins wait for the buyer. Banks penalize repeated attempts.
const MAX_AUTOMATIC_FAILURES: usize = 10;
/// Payments after which a withheld one counts as failed, which bounds the order's size.
const MAX_WITHHELD_PAYMENTS: usize = 2 * MAX_LINES;
/// A charge that the processor has not acted on for this long has met a fault that is not the buyer's.
pub(super) const STALLED_AFTER_MS: u64 = 60_000;

pub(crate) fn begin(draft: &mut Draft<'_>, line: LineIndex, source: &ChargeSource, amount: Option<u64>) -> Result<()> {
    payment::check_mode_and_checkout(draft, line, PaymentMode::Provider)?;
    if let Some(payment) = payment::begin_by_buyer(draft, line, "", amount)? {
        draft.order.payments[payment].state = PaymentState::Pending(Attempt::Charge(Charge {
            source: source.clone(),
            prepared: None,
            started_ms: Some(draft.now_ms),
        }));
    }
    Ok(())
}

/// Checks out a lot that has just been won, and starts its charge. It joins the order's paid parcel if there is one,
/// together with the unpaid lots that go to the same address.
pub(crate) fn check_out_win(
    draft: &mut Draft<'_>,
    line: LineIndex,
    saved: &Address,
    source: Option<&ChargeSource>,
) -> Result<()> {
    let order = &draft.order;
    if order.lines[line].state() != LineState::AwaitingCheckout || !order.lines[line].is_payable() {
        return Ok(());
    }
    let quote = order.quote_to(line, true, Some(Destination::from(saved)))?;
    let address = quote.address.filter(|_| quote.is_address_locked);
    let address = address.unwrap_or_else(|| saved.clone());
    let companions = quote.lines.iter().map(|(at, _)| *at);
    // A line without a deadline was recreated after a restore, and may have been paid already. One that is on hold can
    // share the parcel, because no payment includes it.
    let is_on_hold = |at: LineIndex| order.lines[at].earlier_charge == Some(EarlierCharge::Unsettled);
    let companions =
        companions.filter(|at| *at == line || order.lines[*at].deadline.expires_ms().is_some() || is_on_hold(*at));
    let companions = companions.filter(|at| order.address_of(*at).is_none_or(|given| *given == address));
    let lots: Vec<AuctionId> = companions.map(|at| order.lines[at].auction.clone()).collect();
    checkout::check_out(draft, line, &address, &lots, None, "")?;
    source.map_or(Ok(()), |source| begin_automatically(draft, line, source))
}

/// Starts a charge that the buyer has not asked for, unless it should wait for them.
pub(crate) fn begin_automatically(draft: &mut Draft<'_>, line: LineIndex, source: &ChargeSource) -> Result<()> {
    let own = &draft.order.lines[line];
    let is_waiting = own.earlier_charge.is_some() || own.awaits_payout_account || own.limit_hold.is_some();
    if is_waiting || draft.order.failed_payments() >= MAX_AUTOMATIC_FAILURES {
        return Ok(());
    }
    if own.is_payable() && draft.order.quote_to_pay(line, draft.now_ms).is_err() {
        draft.order.lines[line].tax.charges_when_quoted = true;
        return Ok(());
    }
    begin(draft, line, source, None)
}

/// The seller can be paid now, so the payment period starts again, and the saved card is charged.
pub(crate) fn resume(draft: &mut Draft<'_>, period_ms: u64, source: Option<&ChargeSource>) -> Result<()> {
    let waiting = draft
        .order
        .lines_where(|line| line.awaits_payout_account && line.state().is_unpaid());
    for at in &waiting {
        let line = &mut draft.order.lines[*at];
        line.awaits_payout_account = false;
        if let Deadline::Expires(due_ms) = &mut line.deadline {
            *due_ms = (*due_ms).max(draft.now_ms + period_ms);
        }
    }
    if !waiting.is_empty() {
        draft.record(EventKind::DeadlineChanged, &waiting);
    }
    for at in waiting {
        if let Some(source) = source.filter(|_| draft.order.lines[at].state() == LineState::AwaitingPayment) {
            begin_automatically(draft, at, source)?;
        }
    }
    Ok(())
}

/// Two nodes may each prepare a charge. The first to commit decides which is collected.
pub(crate) fn store_prepared(draft: &mut Draft<'_>, payment: PaymentIndex, prepared: &PreparedCharge) -> Result<()> {
    let now_ms = draft.now_ms;
    let PaymentState::Pending(Attempt::Charge(charge)) = &mut draft.payment(payment)?.state else {
        return Ok(());
    };
    if charge.prepared.is_none() {
        charge.prepared = Some(prepared.clone());
        // From here on, a page waits for the buyer.
        let is_page = charge.source == ChargeSource::PaymentPage;
        if let Some(started_ms) = charge.started_ms.take_if(|_| is_page) {
            excuse_stall(draft, payment, now_ms.saturating_sub(started_ms));
        }
    }
    Ok(())
}

/// An outcome counts only for the object that it was read from. In particular, a node that gives up on an unprepared
/// charge cannot fail one that another node has prepared meanwhile, and that may still succeed.
pub(crate) fn finish(
    draft: &mut Draft<'_>,
    payment: PaymentIndex,
    prepared: Option<&PreparedCharge>,
    outcome: &ChargeOutcome,
) -> Result<()> {
    let pending = draft.payment(payment)?.charge();
    match outcome {
        _ if pending.is_none_or(|charge| charge.prepared.as_ref() != prepared) => {}
        ChargeOutcome::Pending => {}
        ChargeOutcome::Failed(reason) => fail(draft, payment, *reason),
        ChargeOutcome::Paid(hold) => payment::receive(draft, payment, hold),
    }
    Ok(())
}

/// Gives the buyer back the time in which the platform could not take their payment, and spares them the strike.
fn excuse_stall(draft: &mut Draft<'_>, payment: PaymentIndex, waited_ms: u64) {
    if waited_ms < STALLED_AFTER_MS {
        return;
    }
    for at in draft.order.lines_where(|line| line.payment() == Some(payment)) {
        let line = &mut draft.order.lines[at];
        line.is_excused = true;
        if let Deadline::Expires(due_ms) = &mut line.deadline {
            *due_ms += waited_ms;
        }
    }
}

pub(crate) fn fail(draft: &mut Draft<'_>, payment: PaymentIndex, reason: DeclineReason) {
    let charge = draft.order.payments[payment].charge();
    if let Some(started_ms) = charge.and_then(|charge| charge.started_ms) {
        excuse_stall(draft, payment, draft.now_ms.saturating_sub(started_ms));
    }
    let is_abandoned = reason == DeclineReason::Abandoned;
    for at in draft.order.lines_where(|line| line.payment() == Some(payment)) {
        // A decline explains an unpaid order better than the page that the buyer left afterwards.
        let known = &mut draft.order.lines[at].decline_reason;
        *known = known.filter(|_| is_abandoned).or(Some(reason));
    }
    let event = if is_abandoned {
        EventKind::PaymentAbandoned
    } else {
        EventKind::PaymentDeclined
    };
    payment::fail(draft, payment, event);
}

/// Withdraws a charge that would exceed a party's limit. Its lines keep their deadline, so they end unless they are
/// released. A charge that another node has admitted and prepared meanwhile goes ahead.
pub(crate) fn hold(draft: &mut Draft<'_>, payment: PaymentIndex, party: Party) -> Result<()> {
    let Some(charge) = draft.payment(payment)?.charge().filter(|own| own.prepared.is_none()) else {
        return Ok(());
    };
    let is_automatic = charge.source != ChargeSource::PaymentPage;
    for at in draft.order.lines_where(|line| line.payment() == Some(payment)) {
        draft.order.lines[at].limit_hold = Some(LimitHold { party, is_automatic });
    }
    draft.order.payments[payment].is_withheld = payment.0 < MAX_WITHHELD_PAYMENTS;
    payment::fail(draft, payment, EventKind::PaymentHeld);
    Ok(())
}

/// Ends the hold on a line and on those that are paid with it. The payment period starts again.
pub(crate) fn release(
    draft: &mut Draft<'_>,
    line: LineIndex,
    period_ms: u64,
    source: Option<&ChargeSource>,
) -> Result<()> {
    let own = &draft.order.lines[line];
    let Some(hold) = own.limit_hold.filter(|_| own.is_payable()) else {
        return Ok(());
    };
    let is_charged = hold.is_automatic && own.state() == LineState::AwaitingPayment;
    let released = draft.order.payable_with(line);
    for at in &released {
        let other = &mut draft.order.lines[*at];
        other.limit_hold = None;
        if let Deadline::Expires(due_ms) = &mut other.deadline {
            *due_ms = (*due_ms).max(draft.now_ms + period_ms);
        }
    }
    draft.record(EventKind::DeadlineChanged, &released);
    match source {
        Some(source) if is_charged => begin_automatically(draft, line, source),
        _ => Ok(()),
    }
}
