//! Payments through a card processor: the charge at the close, payment pages, and chargebacks.

use super::{
    Address, CancelReason, Charge, Draft, EarlierCharge, EventKind, LineState, Order, PaymentMode, PaymentStatus,
    cancellation, checkout, payment, refunds,
};
use auction::{AuctionId, Money};
use commerce_types::{
    cards::{ChargeOutcome, ChargeSource, Chargeback, DeclineReason, PreparedCharge},
    error::{Error, Result},
};

/// Failed payments after which an order's further wins wait for the buyer. Banks penalize repeated attempts.
const MAX_AUTOMATIC_FAILURES: usize = 10;

pub(super) fn begin(draft: &mut Draft<'_>, line: usize, source: &ChargeSource, amount: Option<Money>) -> Result<()> {
    payment::check_mode_and_checkout(draft, line, PaymentMode::Provider)?;
    if let Some(payment) = payment::begin_by_buyer(draft, line, "", amount)? {
        draft.order.payments[payment].charge = Some(Charge {
            source: source.clone(),
            prepared: None,
        });
    }
    Ok(())
}

/// Checks out a lot that has just been won, and starts its charge. It joins the order's paid parcel if there is one,
/// together with the unpaid lots that go to the same address.
pub(super) fn check_out_win(
    draft: &mut Draft<'_>,
    line: usize,
    saved: &Address,
    source: Option<&ChargeSource>,
) -> Result<()> {
    let order = &draft.order;
    if order.lines[line].state != LineState::AwaitingCheckout || !order.lines[line].is_payable() {
        return Ok(());
    }
    let quote = order.quote(line, true)?;
    let address = quote.address.filter(|_| quote.is_address_locked);
    let address = address.unwrap_or_else(|| saved.clone());
    let companions = quote.lines.iter().map(|(at, _)| *at);
    // A line without a deadline was recreated after a restore, and may have been paid already. One that is on hold can
    // share the parcel, because no payment includes it.
    let is_on_hold = |at: usize| order.lines[at].earlier_charge == Some(EarlierCharge::Unsettled);
    let companions = companions.filter(|at| *at == line || order.lines[*at].expires || is_on_hold(*at));
    let companions = companions.filter(|at| order.address_of(*at).is_none_or(|given| *given == address));
    let lots: Vec<AuctionId> = companions.map(|at| order.lines[at].auction.clone()).collect();
    checkout::check_out(draft, line, &address, &lots, None, "")?;
    source.map_or(Ok(()), |source| begin_automatically(draft, line, source))
}

/// Starts a charge that the buyer has not asked for, unless it should wait for them.
pub(super) fn begin_automatically(draft: &mut Draft<'_>, line: usize, source: &ChargeSource) -> Result<()> {
    if draft.order.failed_payments() >= MAX_AUTOMATIC_FAILURES || draft.order.lines[line].earlier_charge.is_some() {
        return Ok(());
    }
    begin(draft, line, source, None)
}

fn pending_charge(order: &mut Order, payment: usize) -> Result<Option<&mut Charge>> {
    let attempt = order.payments.get_mut(payment);
    let attempt = attempt.ok_or_else(|| Error::NotFound("the order has no such payment".into()))?;
    Ok(attempt.charge.as_mut())
}

/// Two nodes may each prepare a charge. The first to commit decides which is collected.
pub(super) fn store_prepared(draft: &mut Draft<'_>, payment: usize, prepared: &PreparedCharge) -> Result<()> {
    if let Some(charge) = pending_charge(&mut draft.order, payment)? {
        charge.prepared.get_or_insert_with(|| prepared.clone());
    }
    Ok(())
}

/// An outcome counts only for the object that it was read from. In particular, a node that gives up on an unprepared
/// charge cannot fail one that another node has prepared meanwhile, and that may still succeed.
pub(super) fn finish(
    draft: &mut Draft<'_>,
    payment: usize,
    prepared: Option<&PreparedCharge>,
    outcome: &ChargeOutcome,
) -> Result<()> {
    if pending_charge(&mut draft.order, payment)?.is_none_or(|charge| charge.prepared.as_ref() != prepared) {
        return Ok(());
    }
    match outcome {
        ChargeOutcome::Pending => {}
        ChargeOutcome::Failed(reason) => fail(draft, payment, *reason),
        ChargeOutcome::Paid(hold) => {
            let attempt = &mut draft.order.payments[payment];
            (attempt.reference, attempt.charge) = (hold.clone(), None);
            payment::receive(draft, payment);
        }
    }
    Ok(())
}

pub(super) fn fail(draft: &mut Draft<'_>, payment: usize, reason: DeclineReason) {
    draft.order.payments[payment].charge = None;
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

/// `Lost` is final. A charge can be disputed again after `Won`, and an outdated `Open` is corrected by the next poll.
pub(super) fn record_chargeback(draft: &mut Draft<'_>, payment: usize, status: Chargeback) -> Result<()> {
    let charged = draft.order.payments.get_mut(payment);
    let charged = charged.filter(|charged| charged.status == PaymentStatus::Received);
    let charged = charged.ok_or_else(|| Error::NotFound("the order has no such payment".into()))?;
    if charged
        .chargeback
        .is_some_and(|known| known == status || known == Chargeback::Lost)
    {
        return Ok(());
    }
    charged.chargeback = Some(status);
    let own = draft.order.lines_where(|line| line.payment() == Some(payment));
    if status == Chargeback::Open {
        draft.record(EventKind::ChargebackOpened, &own);
    } else {
        draft.record(EventKind::ChargebackClosed, &own);
    }
    for at in own {
        let line = &draft.order.lines[at];
        match status {
            Chargeback::Open if line.state.is_paid() => {
                cancellation::dispute(draft, at);
                draft.order.lines[at].is_disputed_by_bank = true;
            }
            // A party's own dispute, and a lot that a restore has sold twice, still need an operator.
            Chargeback::Won if line.is_disputed_by_bank && !line.is_replaced => cancellation::end_dispute(draft, at),
            Chargeback::Lost if !line.state.is_ended() => {
                cancellation::end_dispute(draft, at);
                cancellation::end_paid(draft, at, CancelReason::Chargeback);
            }
            _ => {}
        }
    }
    if status == Chargeback::Lost {
        refunds::write_off_base_fees(draft, payment);
    }
    Ok(())
}
