//! Disputes, which stop a line until an operator or a bank has decided.

pub(crate) mod complaints;

use super::{cancellation::end_paid, refunds::check_no_chargeback, returns};
use crate::{
    action::{EventKind, PaymentMode, Role},
    draft::{Draft, wrong_state},
    state::{CancelReason, DisputeOpener, LineIndex, LineState, Payment, PaymentMethod, PaymentState, ReturnStage},
};
use commerce_types::error::{Error, Result};

/// Opens a dispute. Staff also take over a party's, so that the buyer can no longer withdraw it.
pub(crate) fn dispute(draft: &mut Draft<'_>, at: LineIndex, opener: DisputeOpener) {
    let current = &mut draft.order.lines[at].progress.dispute;
    match *current {
        None => {
            *current = Some(opener);
            draft.record(EventKind::Disputed, &[at]);
        }
        Some(DisputeOpener::Party | DisputeOpener::Bank) if opener == DisputeOpener::Staff => {
            *current = Some(opener);
            draft.order.lines[at].refund_offer = None;
            draft.record(EventKind::DisputeEscalated, &[at]);
        }
        Some(_) => {}
    }
}

/// Ends a line's dispute, if it has one.
pub(crate) fn end_dispute(draft: &mut Draft<'_>, at: LineIndex) {
    if draft.order.lines[at].progress.dispute.take().is_some() {
        draft.order.lines[at].refund_offer = None;
        // A buyer must not extend a return by opening and withdrawing disputes.
        if draft.actor.role != Role::Buyer {
            returns::restart(draft, at);
        }
        draft.record(EventKind::DisputeResolved, &[at]);
    }
}

pub(crate) fn open_dispute(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    let own = &draft.order.lines[line];
    let role = draft.actor.role;
    // A bank transfer can cross with the deadline, or with the seller's cancellation.
    let may_have_paid = draft.mode == PaymentMode::Direct
        && own.parcel.is_some()
        && own.cancel_reason() != Some(CancelReason::Buyer)
        && role != Role::Seller;
    let state = own.state();
    let is_disputable = match state {
        LineState::Disputed => true,
        LineState::Canceled => may_have_paid,
        // Nothing proves a refund that was made by hand.
        LineState::Refunded => {
            let is_by_hand = draft
                .order
                .payment_of(line)
                .is_some_and(|payment| payment.hold().is_none());
            is_by_hand && own.withdrawal.is_some() && role != Role::Seller
        }
        _ => state.is_paid(),
    };
    if !is_disputable {
        return Err(wrong_state(own));
    }
    let opener = match role {
        Role::Operator => DisputeOpener::Staff,
        _ => DisputeOpener::Party,
    };
    dispute(draft, line, opener);
    if role == Role::Seller {
        returns::contest(draft, line);
    }
    Ok(())
}

pub(crate) fn resolve_dispute(draft: &mut Draft<'_>, line: LineIndex, refund: bool) -> Result<()> {
    let own = &draft.order.lines[line];
    let state = own.undisputed_state();
    let opener = own.progress.dispute;
    let is_sold_twice = own.is_replaced && opener.is_some() && state.is_paid();
    let is_contested = own.open_return() == Some(ReturnStage::Contested);
    if (refund || is_sold_twice || is_contested || opener == Some(DisputeOpener::Staff))
        && draft.actor.role != Role::Operator
    {
        return Err(Error::Forbidden("only an operator can decide this dispute".into()));
    }
    if opener.is_none() {
        let is_repeat = refund == matches!(state, LineState::RefundDue | LineState::Refunded);
        return is_repeat.then_some(()).ok_or_else(|| wrong_state(own));
    }
    check_no_chargeback(&draft.order, line)?;
    end_dispute(draft, line);
    if !refund {
        returns::decide(draft, line, ReturnStage::Rejected);
    } else if !matches!(state, LineState::RefundDue | LineState::Refunded) {
        if state == LineState::Canceled {
            record_missed_payment(draft, line);
        }
        end_paid(draft, line, CancelReason::Operator);
    }
    Ok(())
}

/// Records that the seller did receive the money for a cancelled lot.
fn record_missed_payment(draft: &mut Draft<'_>, line: LineIndex) {
    let amount = draft.order.lines[line].total();
    let payment = draft.order.add_payment(Payment {
        received_ms: Some(draft.now_ms),
        state: PaymentState::Received(String::new()),
        ..Payment::pending(PaymentMethod::Direct, amount)
    });
    draft.order.lines[line].funding = draft.order.lines[line].funded_by(payment);
}
