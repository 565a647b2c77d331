//! Withdrawal from a sale, and the return of a lot that has shipped.
//!
//! ```text
//!   requested -> shipped -> received -> the line's refund
//!       |           '----------'--> contested -> the refund, rejected or settled
//!       '--> lapsed, retracted
//! ```
//!
//! A return runs beside the line's own stage, and holds its payout. It moves money only by ending the sale. Each
//! deadline works against the party who is silent. Only a bank or an operator can suspend it.

use super::{
    cancellation::{end_paid, is_fee_movable, move_base_fee},
    delivery::deliver,
    disputes::{complaints::check_negotiable, dispute, end_dispute},
    refunds::check_no_chargeback,
};
use crate::{
    action::{Actor, EventKind, PaymentMode, ReturnStep, Role},
    draft::{Draft, wrong_state},
    state::{
        CancelReason, DisputeOpener, Line, LineIndex, LineState, Money, Order, ReturnStage, TransferKind, Withdrawal,
    },
};
use auction::AuctionId;
use commerce_types::error::{Error, Result};

impl Order {
    /// Fails with the cause unless this role can declare a withdrawal from a line now.
    pub fn check_withdrawable(&self, at: LineIndex, role: Role, now_ms: u64) -> Result<()> {
        let line = &self.lines[at];
        let state = line.undisputed_state();
        let earlier = line.withdrawal.as_ref().map(|own| own.stage);
        let why = if line.terms.returns.is_none() {
            "this lot was sold without a right of withdrawal"
        } else if line.standing_withdrawal().is_some() {
            "the buyer has already withdrawn"
        } else if !state.is_paid() {
            return Err(wrong_state(line));
        } else if state == LineState::Paid && !self.can_abandon(at, role) {
            check_no_chargeback(self, at)?;
            return Err(wrong_state(line));
        } else if role == Role::Operator {
            return Ok(());
        } else if matches!(earlier, Some(ReturnStage::Rejected | ReturnStage::Settled)) {
            "the return of this lot has been decided"
        } else if line.withdraw_by_ms().is_some_and(|by_ms| by_ms <= now_ms) {
            "the withdrawal period has ended"
        } else {
            return Ok(());
        };
        Err(Error::WrongState(why.into()))
    }

    /// What a withdrawal from these lines would refund.
    #[must_use]
    pub fn withdrawal_refund(&self, lines: &[LineIndex]) -> Money {
        if !lines.iter().any(|at| self.lines[*at].has_base_fee) {
            return lines.iter().map(|at| refundable(&self.lines[*at])).sum();
        }
        let actor = Actor::system();
        let mut draft = Draft::new(self.clone(), &actor, PaymentMode::Direct, 0);
        withdraw(&mut draft, lines, false);
        lines.iter().map(|at| refundable(&draft.order.lines[*at])).sum()
    }

    /// When a withdrawal advances by itself. `None` while it waits for the delivery, a bank, staff or the provider.
    #[must_use]
    pub fn return_due_ms(&self, at: LineIndex) -> Option<u64> {
        let line = &self.lines[at];
        let terms = line.terms.returns?;
        let own = line.standing_withdrawal()?;
        let is_disputed = line.state() == LineState::Disputed;
        if is_disputed && check_negotiable(self, at).is_err() {
            return None;
        }
        match (line.undisputed_state(), own.stage) {
            // The dispute has suspended the delivery, from which the time to send would count.
            (LineState::Shipped, ReturnStage::Requested) if is_disputed => {
                Some(own.since_ms + terms.decision_ms + terms.send_ms)
            }
            (LineState::Delivered, ReturnStage::Requested) => {
                Some(own.since_ms.max(line.withdrawal_from_ms?) + terms.send_ms)
            }
            (LineState::Delivered, ReturnStage::Shipped) => Some(own.since_ms + terms.transit_ms),
            (LineState::Delivered, ReturnStage::Received) => Some(own.since_ms + terms.refund_ms),
            (LineState::Delivered, ReturnStage::Contested) => Some(own.since_ms + terms.decision_ms),
            (LineState::RefundDue, _) if !own.is_escalated && self.payment_of(at)?.hold().is_none() => {
                Some(own.since_ms + terms.refund_ms)
            }
            _ => None,
        }
    }
}

fn refundable(line: &Line) -> Money {
    line.total() - line.refunded()
}

pub(crate) fn apply(draft: &mut Draft<'_>, line: LineIndex, step: &ReturnStep, lots: &[AuctionId]) -> Result<()> {
    let order = &draft.order;
    let named = &order.lines[line].auction;
    let mut lines = order.parcel_lines(line, |other| other.auction == *named || lots.contains(&other.auction));
    // After a restore, a parcel can also hold an earlier sale of the same lot.
    lines.retain(|at| *at == line || !order.lines[*at].is_replaced);
    let is_found = |lot: &AuctionId| lines.iter().any(|at| order.lines[*at].auction == *lot);
    if !lots.iter().all(is_found) {
        return Err(Error::invalid("lots", "must be lots of this parcel"));
    }
    let ReturnStep::Withdraw { is_excused } = step else {
        lines.into_iter().try_for_each(|at| advance(draft, at, step))?;
        if matches!(step, ReturnStep::Ship { .. } | ReturnStep::Receive) && !draft.events.is_empty() {
            leave_base_fee(&mut draft.order, line);
        }
        return Ok(());
    };
    lines.retain(|at| order.lines[*at].standing_withdrawal().is_none());
    for at in &lines {
        order.check_withdrawable(*at, draft.actor.role, draft.now_ms)?;
    }
    withdraw(draft, &lines, *is_excused);
    Ok(())
}

fn withdraw(draft: &mut Draft<'_>, lines: &[LineIndex], is_excused: bool) {
    for at in lines {
        let line = &mut draft.order.lines[*at];
        let is_unshipped = line.undisputed_state() == LineState::Paid;
        line.withdrawal = Some(Withdrawal {
            requested_ms: draft.now_ms,
            stage: if is_unshipped {
                ReturnStage::Canceled
            } else {
                ReturnStage::Requested
            },
            since_ms: draft.now_ms,
            carrier: String::new(),
            tracking_number: String::new(),
            is_excused: is_excused || draft.actor.role == Role::Operator,
            is_escalated: false,
        });
    }
    for &at in lines {
        if draft.order.lines[at].undisputed_state() == LineState::Paid {
            end_dispute(draft, at);
            let is_late = draft.order.is_shipping_overdue(at, draft.now_ms);
            end_paid(
                draft,
                at,
                if is_late {
                    CancelReason::NotShipped
                } else {
                    CancelReason::Buyer
                },
            );
        } else {
            leave_base_fee(&mut draft.order, at);
        }
        let amount = refundable(&draft.order.lines[at]);
        draft.record_amount(EventKind::Withdrawn, at, amount);
    }
}

/// Moves the base fee of a line's parcel to a lot that the buyer keeps, which would have cost that much alone. It
/// cannot wait for the refund, because the kept lot may be paid out by then. If all are withdrawn, it moves from a lot
/// that was sent back to one that was not, because that return may lapse.
fn leave_base_fee(order: &mut Order, line: LineIndex) {
    let mut held = order.parcel_lines(line, |other| {
        other.undisputed_state().is_paid() && !other.has_left_escrow()
    });
    held.retain(|at| is_fee_movable(order, *at));
    held.retain(|at| order.transfers_of(*at, TransferKind::Payout, |_| true).is_empty());
    let is_returned = |at: &LineIndex| order.lines[*at].open_return().is_some();
    let from = held.iter().find(|at| is_returned(at) && order.lines[**at].has_base_fee);
    let is_unsent = |at: &LineIndex| order.lines[*at].open_return() == Some(ReturnStage::Requested);
    let unsent = held.iter().find(|at| is_unsent(at) && !from.is_some_and(is_unsent));
    let to = held.iter().find(|at| !is_returned(at)).or(unsent);
    if let Some((from, to)) = from.zip(to) {
        move_base_fee(order, *from, *to);
    }
}

fn advance(draft: &mut Draft<'_>, at: LineIndex, step: &ReturnStep) -> Result<()> {
    use ReturnStage::{Contested, Received, Rejected, Requested, Retracted, Shipped};
    let line = &draft.order.lines[at];
    let is_operator = draft.actor.role == Role::Operator;
    let stands = line.standing_withdrawal().is_some();
    match (step, line.open_return()) {
        (
            ReturnStep::Ship {
                carrier,
                tracking_number,
            },
            Some(Requested | Shipped),
        ) => ship(draft, at, carrier, tracking_number),
        (ReturnStep::Receive, Some(Requested | Shipped)) => enter(draft, at, Received),
        (ReturnStep::Accept, Some(_)) => {
            if line.state() == LineState::Disputed {
                check_negotiable(&draft.order, at)?;
                end_dispute(draft, at);
            }
            end_paid(draft, at, CancelReason::Buyer);
        }
        (ReturnStep::Close, Some(Requested | Shipped | Received)) if is_operator => enter(draft, at, Rejected),
        (ReturnStep::Close, Some(Requested)) => enter(draft, at, Retracted),
        (ReturnStep::Receive, Some(Received)) => {}
        (ReturnStep::Accept, None) if stands => {}
        (ReturnStep::Close, None) if line.withdrawal.is_some() && !stands => {}
        (_, Some(Contested)) => return Err(Error::WrongState("the dispute decides this return".into())),
        (_, Some(_)) => return Err(Error::WrongState("the lot has already been sent back".into())),
        (_, None) => return Err(Error::WrongState("the lot has no open return".into())),
    }
    Ok(())
}

/// A correction restarts no deadline.
fn ship(draft: &mut Draft<'_>, at: LineIndex, carrier: &str, tracking_number: &str) {
    let Some(own) = &mut draft.order.lines[at].withdrawal else {
        return;
    };
    let is_corrected = own.carrier != carrier || own.tracking_number != tracking_number;
    own.carrier = carrier.into();
    own.tracking_number = tracking_number.into();
    if own.stage == ReturnStage::Requested {
        enter(draft, at, ReturnStage::Shipped);
    } else if is_corrected {
        draft.record(EventKind::ReturnShipped, &[at]);
    }
    draft.order.personal_data_ms.get_or_insert(draft.now_ms);
}

fn enter(draft: &mut Draft<'_>, at: LineIndex, stage: ReturnStage) {
    let line = &mut draft.order.lines[at];
    if let Some(own) = &mut line.withdrawal {
        own.stage = stage;
        own.since_ms = draft.now_ms;
    }
    if line.open_return().is_none() {
        leave_base_fee(&mut draft.order, at);
    } else if line.undisputed_state() == LineState::Shipped {
        deliver(draft, &[at]);
    }
    let event = match stage {
        ReturnStage::Shipped => EventKind::ReturnShipped,
        ReturnStage::Received => EventKind::ReturnReceived,
        ReturnStage::Contested => EventKind::ReturnContested,
        _ => EventKind::ReturnClosed,
    };
    draft.record(event, &[at]);
}

/// Starts a withdrawal's deadline again.
pub(crate) fn restart(draft: &mut Draft<'_>, at: LineIndex) {
    if let Some(own) = &mut draft.order.lines[at].withdrawal {
        own.since_ms = draft.now_ms;
    }
}

/// Makes a seller's dispute decide the return that the buyer has sent.
pub(crate) fn contest(draft: &mut Draft<'_>, at: LineIndex) {
    let line = &mut draft.order.lines[at];
    if matches!(line.open_return(), Some(ReturnStage::Shipped | ReturnStage::Received)) {
        // A bank's dispute would end without deciding the return.
        if line.progress.dispute == Some(DisputeOpener::Bank) {
            line.progress.dispute = Some(DisputeOpener::Party);
        }
        // An earlier offer was not made in place of the whole refund.
        line.refund_offer = None;
        enter(draft, at, ReturnStage::Contested);
    }
}

/// Closes a contested return whose dispute has ended without a full refund.
pub(crate) fn decide(draft: &mut Draft<'_>, at: LineIndex, outcome: ReturnStage) {
    if draft.order.lines[at].open_return() == Some(ReturnStage::Contested) {
        enter(draft, at, outcome);
    }
}

/// Advances every withdrawal whose time is up.
pub(crate) fn expire(draft: &mut Draft<'_>) {
    for at in draft.order.line_indexes() {
        if draft.order.return_due_ms(at).is_none_or(|due_ms| due_ms > draft.now_ms) {
            continue;
        }
        let stage = draft.order.lines[at].open_return();
        let terms = draft.order.lines[at].terms.returns;
        let Some(own) = &mut draft.order.lines[at].withdrawal else {
            continue;
        };
        match stage {
            Some(ReturnStage::Requested) if own.is_excused => {
                dispute(draft, at, DisputeOpener::Party);
                enter(draft, at, ReturnStage::Contested);
            }
            Some(ReturnStage::Requested) => enter(draft, at, ReturnStage::Lapsed),
            Some(ReturnStage::Shipped) => enter(draft, at, ReturnStage::Received),
            Some(ReturnStage::Contested) if terms.is_some_and(|terms| terms.rejects_undecided) => {
                end_dispute(draft, at);
                enter(draft, at, ReturnStage::Rejected);
            }
            // The buyer still has the lot, so the dispute stays open until somebody decides it.
            Some(ReturnStage::Contested) if own.is_excused && own.carrier.is_empty() => {
                enter(draft, at, ReturnStage::Lapsed);
            }
            Some(_) => {
                end_dispute(draft, at);
                end_paid(draft, at, CancelReason::Buyer);
            }
            // The site cannot make this refund, so staff must pursue it.
            None => {
                own.is_escalated = true;
                dispute(draft, at, DisputeOpener::Staff);
            }
        }
    }
}
