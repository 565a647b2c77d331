//! Shipping and delivery. A delivery starts the wait for the payout, which only the buyer or an operator can cut short.

use super::{checkout::reset_parcels_without_base_fee, payment};
use crate::{
    action::{EventKind, Role},
    draft::{Draft, wrong_state},
    state::{Line, LineIndex, LineState, Order, Parcel, ParcelIndex, Payment, PayoutState, Stage},
};
use auction::AuctionId;
use commerce_types::error::{Error, Result};

pub(crate) fn ship(
    draft: &mut Draft<'_>,
    line: LineIndex,
    carrier: &str,
    tracking_number: &str,
    lots: &Option<Vec<AuctionId>>,
) -> Result<()> {
    let order = &mut draft.order;
    let (lines, event) = match order.lines[line].state() {
        LineState::Paid => (lines_to_ship(order, line, lots)?, EventKind::Shipped),
        LineState::Shipped => {
            let lines = order.parcel_lines(line, |other| other.state() == LineState::Shipped);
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
    parcel.carrier = carrier.into();
    parcel.tracking_number = tracking_number.into();
    parcel.shipped_ms.get_or_insert(draft.now_ms);
    if !tracking_number.is_empty() {
        order.personal_data_ms.get_or_insert(draft.now_ms);
    }
    lines
        .iter()
        .for_each(|at| order.lines[*at].progress.stage = Stage::Shipped);
    draft.record(event, &lines);
    reset_parcels_without_base_fee(draft);
    Ok(())
}

fn lines_to_ship(order: &Order, line: LineIndex, lots: &Option<Vec<AuctionId>>) -> Result<Vec<LineIndex>> {
    let paid = order.parcel_lines(line, |other| other.state() == LineState::Paid);
    let Some(lots) = lots else { return Ok(paid) };
    let selected = order.select(line, lots)?;
    if !selected.iter().all(|at| paid.contains(at)) {
        return Err(Error::invalid("lots", "must be paid lots of this parcel"));
    }
    Ok(selected)
}

/// Returns a parcel that holds exactly `lines`. If theirs has other lots, they get a new one with the same address.
fn separate(order: &mut Order, lines: &[LineIndex]) -> ParcelIndex {
    let is_whole = order.parcel_lines(lines[0], |_| true).len() == lines.len();
    if let Some(parcel) = order.lines[lines[0]].parcel.filter(|_| is_whole) {
        return parcel;
    }
    let shared = order.parcel_of(lines[0]).cloned().unwrap_or_default();
    let parcel = order.add_parcel(Parcel {
        address: shared.address,
        checkout_ms: shared.checkout_ms,
        ..Parcel::default()
    });
    lines.iter().for_each(|at| order.lines[*at].parcel = Some(parcel));
    parcel
}

pub(crate) fn confirm(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    match draft.order.lines[line].state() {
        LineState::Delivered if draft.actor.role == Role::Seller => {}
        LineState::Delivered => accept(draft, line),
        LineState::Shipped => {
            let lines = draft
                .order
                .parcel_lines(line, |other| other.state() == LineState::Shipped);
            deliver(draft, &lines);
            if draft.actor.role != Role::Seller {
                accept(draft, line);
            }
        }
        _ => return Err(wrong_state(&draft.order.lines[line])),
    }
    Ok(())
}

pub(crate) fn settle(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    accept_pay_step(draft, line);
    match draft.order.lines[line].state() {
        LineState::Delivered => {}
        LineState::Paid | LineState::Shipped => {
            deliver(draft, &[line]);
            reset_parcels_without_base_fee(draft);
        }
        _ => return Err(wrong_state(&draft.order.lines[line])),
    }
    Ok(())
}

/// A direct payment with `is_pay_step` needs no confirmation. Settling or refunding a lot implies that its share
/// arrived, and says nothing about the other lots of the payment.
pub(crate) fn accept_pay_step(draft: &mut Draft<'_>, line: LineIndex) {
    let order = &draft.order;
    let own = &draft.order.lines[line];
    let reported = own.payment().filter(|_| own.state() == LineState::PaymentReported);
    let Some(mut payment) = reported.filter(|at| order.payments[*at].is_pay_step) else {
        return;
    };
    let amount = own.total();
    let order = &mut draft.order;
    if order.payments[payment].amount > amount {
        order.payments[payment].amount -= amount;
        let share = order.payments[payment].clone();
        payment = order.add_payment(Payment { amount, ..share });
        order.lines[line].funding = order.lines[line].funded_by(payment);
    }
    payment::receive(draft, payment, "");
}

/// How long the payout waits after a delivery that this role has confirmed.
pub(crate) fn payout_delay_ms(line: &Line, role: Role) -> u64 {
    let least_ms = line.terms.deadlines.map_or(0, |limits| limits.min_payout_delay_ms);
    let availability_ms = line.terms.earnings.map_or(0, |terms| terms.availability_ms);
    let delay_ms = match role {
        Role::Operator => 0,
        Role::Buyer | Role::System => least_ms,
        Role::Seller => least_ms.max(line.terms.payout_delay_ms),
    };
    delay_ms
        .max(availability_ms)
        .max(line.withdrawal_hold_ms().unwrap_or(0))
}

pub(crate) fn deliver(draft: &mut Draft<'_>, lines: &[LineIndex]) {
    let order = &mut draft.order;
    let role = draft.actor.role;
    let now_ms = draft.now_ms;
    for at in lines {
        let is_held =
            order.payments_for(*at).any(|payment| payment.hold().is_some()) || !order.marked_flows(*at).is_empty();
        let shipped_ms = order.parcel_of(*at).and_then(|parcel| parcel.shipped_ms);
        let line = &mut order.lines[*at];
        line.withdrawal_from_ms = line.terms.returns.map(|terms| match role {
            // A seller must not use up the period while the parcel is on its way.
            Role::Seller => now_ms.max(shipped_ms.unwrap_or(now_ms) + terms.transit_ms),
            _ => now_ms,
        });
        let is_unproven = role == Role::Seller && line.state() == LineState::Paid && line.terms.deadlines.is_some();
        line.progress.stage = Stage::Delivered;
        line.delivered_ms = Some(now_ms);
        line.payout = match line.payout {
            // A restore has lost the delivery, but not its payout.
            PayoutState::Made => PayoutState::Made,
            _ if !is_held => PayoutState::Idle,
            _ if is_unproven => PayoutState::AwaitsConfirmation,
            _ => PayoutState::Due(now_ms + payout_delay_ms(line, role)),
        };
    }
    draft.record(EventKind::Delivered, lines);
}

/// Confirms a delivery that another party has reported, so that the payout waits less.
fn accept(draft: &mut Draft<'_>, line: LineIndex) {
    let role = draft.actor.role;
    let now_ms = draft.now_ms;
    let earliest_ms = |line: &Line| now_ms.max(line.delivered_ms.unwrap_or(0) + payout_delay_ms(line, role));
    let waiting = draft.order.parcel_lines(line, |other| match other.payout {
        _ if other.state() != LineState::Delivered => false,
        PayoutState::AwaitsConfirmation => true,
        PayoutState::Due(due_ms) => due_ms > earliest_ms(other),
        PayoutState::Idle | PayoutState::Made => false,
    });
    for at in &waiting {
        let line = &mut draft.order.lines[*at];
        line.payout = PayoutState::Due(earliest_ms(line));
    }
    if !waiting.is_empty() {
        draft.record(EventKind::DeliveryAccepted, &waiting);
    }
}
