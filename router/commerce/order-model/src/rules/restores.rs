//! Lots that the buyer has paid for in a history that a restore has discarded.
//!
//! Such a line is put on hold: it has no deadline, and takes no payment. It then either adopts the earlier charge, or
//! waits until that has been returned.

use super::{
    cancellation::{check_no_authorization, end_paid, end_unpaid},
    cards,
    checkout::reset_parcels_without_base_fee,
    disputes::{dispute, end_dispute},
    payment,
};
use crate::{
    action::{EventKind, RestoreAction},
    draft::Draft,
    state::{
        CancelReason, Deadline, DisputeOpener, EarlierCharge, LineIndex, LineState, Money, Order, Payment,
        PaymentIndex, PaymentMethod,
    },
};
use commerce_types::{
    cards::{ChargeSource, ChargedLot},
    error::{Error, Result},
};

impl Order {
    /// The lots that a payment covers.
    #[must_use]
    pub fn charged_lots(&self, payment: PaymentIndex) -> Vec<ChargedLot> {
        let lines = self.lines.iter().filter(|line| line.payment() == Some(payment));
        let lots = lines.map(|line| ChargedLot {
            auction: line.auction.clone(),
            offer: line.offer,
            buyer: line.buyer.clone(),
            price: line.price.get(),
            shipping_fee: line.shipping_fee.get(),
            has_base_fee: line.has_base_fee,
            commission_bps: line.terms.commission_bps,
            tax: line.charged_tax(&self.payments[payment].tax.quote),
        });
        lots.collect()
    }

    /// The payable line of each lot. `None` unless the order has all of them, for the same buyer and price.
    #[must_use]
    pub fn lines_to_adopt(&self, lots: &[ChargedLot]) -> Option<Vec<LineIndex>> {
        let find = |lot: &ChargedLot| {
            self.lines.iter().position(|line| {
                (&line.auction, line.offer, &line.buyer, line.price.get())
                    == (&lot.auction, lot.offer, &lot.buyer, lot.price)
                    && line.is_payable()
            })
        };
        lots.iter().map(|lot| find(lot).map(LineIndex)).collect()
    }
}

pub(crate) fn apply(draft: &mut Draft<'_>, line: LineIndex, action: &RestoreAction) -> Result<()> {
    match action {
        RestoreAction::Hold(earlier) => hold(draft, line, *earlier),
        RestoreAction::Adopt { hold, lots } => adopt(draft, hold, lots),
        RestoreAction::KeepSale { closing_hash } => {
            // The hash is part of a pending authorization's idempotency key.
            check_no_authorization(&draft.order)?;
            draft.order.lines[line].closing_hash.clone_from(closing_hash);
            Ok(())
        }
    }
}

fn hold(draft: &mut Draft<'_>, at: LineIndex, earlier: EarlierCharge) -> Result<()> {
    let line = &mut draft.order.lines[at];
    if !line.state().is_unpaid() || line.earlier_charge == Some(earlier) {
        return Ok(());
    }
    line.earlier_charge = Some(earlier);
    line.deadline = Deadline::None;
    draft.record(EventKind::DeadlineChanged, &[at]);
    withdraw_unprepared_charge(draft, at)
}

/// Takes a line out of a charge that cannot have moved money yet. A saved card is still charged for the other lots.
fn withdraw_unprepared_charge(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    let Some(payment) = draft.order.lines[line].payment() else {
        return Ok(());
    };
    let charge = draft.order.payments[payment].charge().cloned();
    let Some(charge) = charge.filter(|charge| charge.prepared.is_none()) else {
        return Ok(());
    };
    let others = draft
        .order
        .lines_where(|other| other.payment() == Some(payment) && other.earlier_charge.is_none());
    payment::fail(draft, payment, EventKind::PaymentAbandoned);
    match others.first().copied() {
        Some(other)
            if charge.source != ChargeSource::PaymentPage
                && draft.order.lines[other].state() == LineState::AwaitingPayment =>
        {
            cards::begin_automatically(draft, other, &charge.source)
        }
        _ => Ok(()),
    }
}

/// The lines take the shipping fees, tax and commission of the charge, from which the seller may have been paid.
fn adopt(draft: &mut Draft<'_>, hold: &str, lots: &[ChargedLot]) -> Result<()> {
    let order = &mut draft.order;
    let mismatch = || Error::WrongState(format!("the charge {hold} does not match the order"));
    let lines = order.lines_to_adopt(lots).ok_or_else(mismatch)?;
    let amount = lots.iter().map(|lot| Money::new(lot.total())).sum();
    let payment = order.add_payment(Payment {
        is_adopted: true,
        ..Payment::pending(PaymentMethod::Provider, amount)
    });
    for (at, lot) in lines.into_iter().zip(lots) {
        let line = &mut order.lines[at];
        line.shipping_fee = Money::new(lot.shipping_fee);
        line.has_base_fee = lot.has_base_fee;
        line.terms.commission_bps = lot.commission_bps;
        line.terms.tax = lot.tax.as_ref().map(|tax| tax.terms);
        line.tax.amounts = lot.tax.as_ref().and_then(|tax| tax.amounts.clone());
        line.funding = line.funded_by(payment);
        if let Some(tax) = &lot.tax {
            order.payments[payment].tax.quote.clone_from(&tax.quote);
        }
    }
    payment::receive(draft, payment, hold);
    reset_parcels_without_base_fee(draft);
    Ok(())
}

/// Undoes a sale as far as that is possible. If the lot has left the seller, an operator has to decide.
pub(crate) fn supersede(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    check_no_authorization(&draft.order)?;
    let own = &draft.order.lines[line];
    // A buyer whose reported payment did arrive can open a dispute afterwards.
    if let Some(reported) = own.payment().filter(|_| own.state() == LineState::PaymentReported) {
        payment::fail(draft, reported, EventKind::PaymentRejected);
    }
    if draft.order.lines[line].undisputed_state() == LineState::Paid {
        end_dispute(draft, line);
    }
    match draft.order.lines[line].state() {
        state if state.is_unpaid() => end_unpaid(draft, &[line], CancelReason::Superseded),
        LineState::Paid => end_paid(draft, line, CancelReason::Superseded),
        LineState::Shipped | LineState::Delivered => dispute(draft, line, DisputeOpener::Party),
        _ => {}
    }
    Ok(())
}
