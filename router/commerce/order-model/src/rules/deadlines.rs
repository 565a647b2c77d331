//! The deadlines to pay, to ship and to confirm a delivery, by which every order ends.

use super::{
    cancellation::{end_paid, end_unpaid, not_cancellable},
    delivery, payment, returns,
};
use crate::{
    action::{EventKind, Role},
    draft::{Draft, wrong_state},
    state::{CancelReason, Deadline, LineIndex, LineState, Order, PayoutState},
};
use commerce_types::error::{Error, Result};
use marketplace::order::PAYMENT_PERIOD_MS;

impl Order {
    /// For a paid lot that has not shipped: from when its buyer may cancel it.
    #[must_use]
    pub fn ship_by_ms(&self, line: LineIndex) -> Option<u64> {
        let own = Some(&self.lines[line]).filter(|own| own.state() == LineState::Paid)?;
        Some(self.payment_of(line)?.received_ms? + own.terms.deadlines?.ship_ms)
    }

    pub(crate) fn is_shipping_overdue(&self, line: LineIndex, now_ms: u64) -> bool {
        self.ship_by_ms(line).is_some_and(|due_ms| due_ms <= now_ms)
    }

    /// Whether the buyer has neither confirmed nor disputed a lot that was settled unshipped, for as long as a shipped
    /// one takes to complete. Nothing shows who has the lot, so an operator must decide.
    #[must_use]
    pub fn is_confirmation_overdue(&self, line: LineIndex, now_ms: u64) -> bool {
        self.confirm_by_ms(line).is_some_and(|due_ms| due_ms <= now_ms)
    }

    /// From when the confirmation that a line waits for is overdue.
    #[must_use]
    pub fn confirm_by_ms(&self, line: LineIndex) -> Option<u64> {
        let own = &self.lines[line];
        let is_waiting = own.payout == PayoutState::AwaitsConfirmation && own.state() == LineState::Delivered;
        Some(own.delivered_ms.filter(|_| is_waiting)? + own.terms.deadlines?.complete_ms)
    }

    /// When a line leaves its state by itself: an unpaid one is cancelled, an unshipped one is refunded, and a shipped
    /// one counts as delivered.
    ///
    /// Only the provider can refund by itself. A seller who was paid directly may have handed the lot over in person.
    #[must_use]
    pub fn ends_ms(&self, line: LineIndex) -> Option<u64> {
        let own = &self.lines[line];
        match own.state() {
            _ if own.is_payable() => own.deadline.expires_ms(),
            LineState::Paid if self.payment_of(line)?.hold().is_some() && !own.is_paid_out() => {
                Some(self.ship_by_ms(line)? + own.terms.deadlines?.complete_ms)
            }
            LineState::Shipped => Some(self.parcel_of(line)?.shipped_ms? + own.terms.deadlines?.complete_ms),
            _ => None,
        }
    }

    /// The earliest of those times, and of the deadlines of returns.
    #[must_use]
    pub fn next_deadline_ms(&self) -> Option<u64> {
        let times = self
            .line_indexes()
            .flat_map(|at| [self.ends_ms(at), self.return_due_ms(at)]);
        times.flatten().min()
    }
}

/// Advances every line whose time is up.
pub(crate) fn expire(draft: &mut Draft<'_>) {
    let order = draft.order.clone();
    let now_ms = draft.now_ms;
    let is_up = |at: &LineIndex| order.ends_ms(*at).is_some_and(|ends_ms| ends_ms <= now_ms);
    let (unpaid, paid): (Vec<_>, Vec<_>) =
        (order.line_indexes().filter(is_up)).partition(|at| order.lines[*at].is_payable());
    let (unpayable, overdue): (Vec<_>, Vec<_>) =
        (unpaid.into_iter()).partition(|at| order.lines[*at].awaits_payout_account);
    end_unpaid(draft, &overdue, CancelReason::Expired);
    end_unpaid(draft, &unpayable, CancelReason::SellerUnavailable);
    let (shipped, unshipped): (Vec<_>, Vec<_>) =
        (paid.into_iter()).partition(|at| order.lines[*at].state() == LineState::Shipped);
    for at in unshipped {
        end_paid(draft, at, CancelReason::NotShipped);
    }
    if !shipped.is_empty() {
        delivery::deliver(draft, &shipped);
    }
    returns::expire(draft);
}

/// Spares the buyer of an unpaid line the strike, because the platform cannot take its payment.
pub(crate) fn excuse(draft: &mut Draft<'_>, line: LineIndex) {
    let own = &mut draft.order.lines[line];
    own.is_excused |= own.state().is_unpaid();
}

pub(crate) fn end_overdue(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    match &draft.order.lines[line] {
        own if own.state().is_ended() => {}
        own if !own.is_payable() => return Err(not_cancellable(own)),
        own if own.is_overdue(draft.now_ms) => end_unpaid(draft, &[line], CancelReason::Expired),
        _ => return Err(Error::WrongState("the buyer still has time to pay".into())),
    }
    Ok(())
}

/// An operator's deadline also lifts the hold of a line that was paid before a restore.
pub(crate) fn set_deadline(draft: &mut Draft<'_>, line: LineIndex, for_ms: u64) -> Result<()> {
    let own = &mut draft.order.lines[line];
    if !own.state().is_unpaid() && own.state() != LineState::PaymentReported {
        return Err(wrong_state(own));
    }
    if draft.actor.role == Role::Operator {
        own.earlier_charge = None;
    }
    payment::check_not_on_hold(own)?;
    if !PAYMENT_PERIOD_MS.contains(&for_ms) {
        return Err(Error::invalid("hours", "must be from 1 to 720").outside(for_ms / 3_600_000, 1..=720));
    }
    own.deadline = Deadline::Expires(draft.now_ms + for_ms);
    draft.record(EventKind::DeadlineChanged, &[line]);
    Ok(())
}
