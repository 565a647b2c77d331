//! Lots that the buyer has paid for in a history that a restore has discarded.
//!
//! Such a line is put on hold: it has no deadline, and takes no payment. It then either adopts the earlier charge, or
//! waits until that has been returned.

use super::{
    Draft, EarlierCharge, EventKind, Funding, LineState, Order, Payment, PaymentMethod, cancellation, cards,
    checkout::reset_parcels_without_base_fee, payment,
};
use commerce_types::{
    cards::{ChargeSource, ChargedLot},
    error::{Error, Result},
};
use serde::{Deserialize, Serialize};

/// What a job does to a line because of a restore.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum RestoreAction {
    /// Records that the buyer of an unpaid line has been charged for it before.
    Hold(EarlierCharge),
    /// Records an earlier charge as the payment of its lots.
    Adopt {
        /// The processor's id of the charge.
        hold: String,
        /// What it paid for.
        lots: Vec<ChargedLot>,
    },
    /// The auction has closed again with the same buyer and price, so the line stands.
    KeepSale {
        /// The new closing hash.
        closing_hash: String,
    },
}

impl Order {
    /// The lots that a payment covers.
    #[must_use]
    pub fn charged_lots(&self, payment: usize) -> Vec<ChargedLot> {
        let lines = self.lines.iter().filter(|line| line.payment() == Some(payment));
        let lots = lines.map(|line| ChargedLot {
            auction: line.auction.clone(),
            offer: line.offer,
            buyer: line.buyer.clone(),
            price: line.price,
            shipping_fee: line.shipping_fee,
            has_base_fee: line.has_base_fee,
            commission_bps: line.terms.commission_bps,
        });
        lots.collect()
    }

    /// The payable line of each lot. `None` unless the order has all of them, for the same buyer and price.
    #[must_use]
    pub fn lines_to_adopt(&self, lots: &[ChargedLot]) -> Option<Vec<usize>> {
        let find = |lot: &ChargedLot| {
            self.lines.iter().position(|line| {
                (&line.auction, line.offer, &line.buyer, line.price) == (&lot.auction, lot.offer, &lot.buyer, lot.price)
                    && line.is_payable()
            })
        };
        lots.iter().map(find).collect()
    }
}

pub(crate) fn apply(draft: &mut Draft<'_>, line: usize, action: &RestoreAction) -> Result<()> {
    match action {
        RestoreAction::Hold(earlier) => hold(draft, line, *earlier),
        RestoreAction::Adopt { hold, lots } => adopt(draft, hold, lots),
        RestoreAction::KeepSale { closing_hash } => {
            // The hash is part of a pending authorization's idempotency key.
            cancellation::check_no_authorization(&draft.order)?;
            draft.order.lines[line].closing_hash.clone_from(closing_hash);
            Ok(())
        }
    }
}

fn hold(draft: &mut Draft<'_>, at: usize, earlier: EarlierCharge) -> Result<()> {
    let line = &mut draft.order.lines[at];
    if !line.state.is_unpaid() || line.earlier_charge == Some(earlier) {
        return Ok(());
    }
    (line.earlier_charge, line.due_ms, line.expires) = (Some(earlier), None, false);
    draft.record(EventKind::DeadlineChanged, &[at]);
    withdraw_unprepared_charge(draft, at)
}

/// Takes a line out of a charge that cannot have moved money yet. A saved card is still charged for the other lots.
fn withdraw_unprepared_charge(draft: &mut Draft<'_>, line: usize) -> Result<()> {
    let Some(payment) = draft.order.lines[line].payment() else {
        return Ok(());
    };
    let charge = &mut draft.order.payments[payment].charge;
    let Some(charge) = charge.take_if(|charge| charge.prepared.is_none()) else {
        return Ok(());
    };
    let others = draft
        .order
        .lines_where(|other| other.payment() == Some(payment) && other.earlier_charge.is_none());
    payment::fail(draft, payment, EventKind::PaymentAbandoned);
    match others.first().copied() {
        Some(other)
            if charge.source != ChargeSource::PaymentPage
                && draft.order.lines[other].state == LineState::AwaitingPayment =>
        {
            cards::begin_automatically(draft, other, &charge.source)
        }
        _ => Ok(()),
    }
}

/// The lines take the shipping fees and the commission of the charge, from which the seller may have been paid already.
fn adopt(draft: &mut Draft<'_>, hold: &str, lots: &[ChargedLot]) -> Result<()> {
    let order = &mut draft.order;
    let mismatch = || Error::WrongState(format!("the charge {hold} does not match the order"));
    let lines = order.lines_to_adopt(lots).ok_or_else(mismatch)?;
    let payment = order.payments.len();
    for (at, lot) in lines.into_iter().zip(lots) {
        let line = &mut order.lines[at];
        (line.shipping_fee, line.has_base_fee) = (lot.shipping_fee, lot.has_base_fee);
        line.terms.commission_bps = lot.commission_bps;
        line.funding = vec![Funding::new(payment, lot.total())];
    }
    order.payments.push(Payment {
        reference: hold.into(),
        is_adopted: true,
        ..Payment::pending(PaymentMethod::Provider, lots.iter().map(ChargedLot::total).sum())
    });
    payment::receive(draft, payment);
    reset_parcels_without_base_fee(draft);
    Ok(())
}
