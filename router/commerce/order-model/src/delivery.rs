//! Shipping and delivery. A delivery starts the wait for the payout, which only the buyer or an operator can cut short.

use super::{
    Draft, EventKind, Funding, LineState, Order, Parcel, Payment, PaymentMethod, Role,
    checkout::reset_parcels_without_base_fee, payment, wrong_state,
};
use auction::AuctionId;
use commerce_types::error::{Error, Result};

pub(super) fn ship(
    draft: &mut Draft<'_>,
    line: usize,
    carrier: &str,
    tracking_number: &str,
    lots: &Option<Vec<AuctionId>>,
) -> Result<()> {
    let order = &mut draft.order;
    let (lines, event) = match order.lines[line].state {
        LineState::Paid => (lines_to_ship(order, line, lots)?, EventKind::Shipped),
        LineState::Shipped => {
            let lines = order.parcel_lines(line, |other| other.state == LineState::Shipped);
            (lines, EventKind::TrackingChanged)
        }
        _ => return Err(wrong_state(&order.lines[line])),
    };
    let at = match order.lines[line].parcel.filter(|_| event == EventKind::TrackingChanged) {
        Some(parcel) => parcel,
        None => separate(order, &lines),
    };
    let parcel = &mut order.parcels[at];
    if parcel.shipped_ms.is_some() && parcel.carrier == carrier && parcel.tracking_number == tracking_number {
        return Ok(());
    }
    (parcel.carrier, parcel.tracking_number) = (carrier.into(), tracking_number.into());
    parcel.shipped_ms.get_or_insert(draft.now_ms);
    if !tracking_number.is_empty() {
        order.personal_data_ms.get_or_insert(draft.now_ms);
    }
    lines.iter().for_each(|at| order.lines[*at].state = LineState::Shipped);
    draft.record(event, &lines);
    reset_parcels_without_base_fee(draft);
    Ok(())
}

fn lines_to_ship(order: &Order, line: usize, lots: &Option<Vec<AuctionId>>) -> Result<Vec<usize>> {
    let paid = order.parcel_lines(line, |other| other.state == LineState::Paid);
    let Some(lots) = lots else { return Ok(paid) };
    let selected = order.select(line, lots)?;
    if !selected.iter().all(|at| paid.contains(at)) {
        return Err(Error::invalid("lots", "must be paid lots of this parcel"));
    }
    Ok(selected)
}

/// Returns a parcel that holds exactly `lines`. If theirs has other lots, they get a new one with the same address.
fn separate(order: &mut Order, lines: &[usize]) -> usize {
    let is_whole = order.parcel_lines(lines[0], |_| true).len() == lines.len();
    if let Some(parcel) = order.lines[lines[0]].parcel.filter(|_| is_whole) {
        return parcel;
    }
    let shared = order.parcel_of(lines[0]).cloned().unwrap_or_default();
    order.parcels.push(Parcel {
        address: shared.address,
        checkout_ms: shared.checkout_ms,
        ..Parcel::default()
    });
    let parcel = order.parcels.len() - 1;
    lines.iter().for_each(|at| order.lines[*at].parcel = Some(parcel));
    parcel
}

pub(super) fn confirm(draft: &mut Draft<'_>, line: usize) -> Result<()> {
    match draft.order.lines[line].state {
        LineState::Delivered if draft.actor.role == Role::Seller => {}
        LineState::Delivered => accept(draft, line),
        LineState::Shipped => {
            let lines = draft
                .order
                .parcel_lines(line, |other| other.state == LineState::Shipped);
            deliver(draft, &lines);
        }
        _ => return Err(wrong_state(&draft.order.lines[line])),
    }
    Ok(())
}

pub(super) fn settle(draft: &mut Draft<'_>, line: usize) -> Result<()> {
    accept_pay_step(draft, line);
    match draft.order.lines[line].state {
        LineState::Delivered => {}
        LineState::Paid | LineState::Shipped => {
            deliver(draft, &[line]);
            reset_parcels_without_base_fee(draft);
        }
        _ => return Err(wrong_state(&draft.order.lines[line])),
    }
    Ok(())
}

/// The first order API has no step to confirm a direct payment. Settling or refunding a lot implies that its share
/// arrived, and says nothing about the other lots of the payment.
pub(super) fn accept_pay_step(draft: &mut Draft<'_>, line: usize) {
    let (order, own) = (&draft.order, &draft.order.lines[line]);
    let reported = own.payment().filter(|_| own.state == LineState::PaymentReported);
    let Some(mut payment) = reported.filter(|at| order.payments[*at].is_pay_step) else {
        return;
    };
    let (amount, order) = (own.total(), &mut draft.order);
    if order.payments[payment].amount > amount {
        order.payments[payment].amount -= amount;
        let share = order.payments[payment].clone();
        order.payments.push(Payment { amount, ..share });
        payment = order.payments.len() - 1;
        order.lines[line].funding = vec![Funding::new(payment, amount)];
    }
    payment::receive(draft, payment);
}

fn deliver(draft: &mut Draft<'_>, lines: &[usize]) {
    let (order, now_ms) = (&mut draft.order, draft.now_ms);
    for at in lines {
        let line = &mut order.lines[*at];
        (line.state, line.delivered_ms) = (LineState::Delivered, Some(now_ms));
        let delay_ms = if draft.actor.role == Role::Seller {
            line.terms.payout_delay_ms
        } else {
            0
        };
        let is_held = |funding: &Funding| order.payments[funding.payment].method == PaymentMethod::Provider;
        line.payout_due_ms = line.funding.iter().any(is_held).then_some(now_ms + delay_ms);
    }
    draft.record(EventKind::Delivered, lines);
}

/// Confirms a delivery that the seller has reported, so that the payout need not wait.
fn accept(draft: &mut Draft<'_>, line: usize) {
    let now_ms = draft.now_ms;
    let waiting = draft.order.parcel_lines(line, |other| {
        other.state == LineState::Delivered && other.payout_due_ms.is_some_and(|due_ms| due_ms > now_ms)
    });
    if !waiting.is_empty() {
        waiting
            .iter()
            .for_each(|at| draft.order.lines[*at].payout_due_ms = Some(now_ms));
        draft.record(EventKind::DeliveryAccepted, &waiting);
    }
}
