//! The life of a transfer: a payout is requested, and the provider makes or refuses a call.
//!
//! A payout is requested as late as possible, because its call may be in flight from then on.

use crate::{
    action::EventKind,
    draft::{Draft, wrong_state},
    money::Flow,
    state::{
        Earning, Line, LineIndex, LineState, Money, PayoutState, Transfer, TransferIndex, TransferKind, TransferStatus,
    },
};
use commerce_types::error::{Error, Result};

/// It bounds the order's size.
const MAX_REASON_CHARS: usize = 300;

/// Requests the payouts that are due, less the seller's debt.
pub(crate) fn release_payouts(draft: &mut Draft<'_>, destination: &str, mut debt: Money) {
    let is_due = |line: &Line| line.payout.due_ms().is_some_and(|due_ms| due_ms <= draft.now_ms);
    for line in draft.order.lines_where(is_due) {
        match draft.order.lines[line].terms.earnings {
            _ if draft.order.is_payout_held(line) => {}
            Some(_) => credit_earnings(draft, line, &mut debt),
            None => request_payout(draft, line, destination, &mut debt),
        }
    }
}

/// Moves a line's entitlement to the seller's balance. If a debt takes all that a batch would send, none is awaited.
fn credit_earnings(draft: &mut Draft<'_>, line: LineIndex, debt: &mut Money) {
    let mut credited = credit_missing(draft, line);
    let marked: Money = draft.order.marked_flows(line).iter().map(Flow::entitlement).sum();
    if !marked.is_zero() && draft.order.lines[line].earning.is_none() {
        draft.record_amount(EventKind::EarningsCredited, line, marked);
        credited += marked;
    }
    let debt_repaid = credited.min(*debt);
    *debt -= debt_repaid;
    let own = &mut draft.order.lines[line];
    own.payout = PayoutState::Idle;
    own.earning.get_or_insert(Earning {
        credited_ms: draft.now_ms,
        debt_repaid,
    });
    if !debt_repaid.is_zero() {
        draft.record_amount(EventKind::DebtRepaid, line, debt_repaid);
        if draft.order.batch_share(line).is_zero() {
            mark_paid_out(draft, line);
        }
    }
}

/// Credits what the seller lacks of a line's entitlement, and returns that amount.
pub(crate) fn credit_missing(draft: &mut Draft<'_>, line: LineIndex) -> Money {
    let mut total = Money::ZERO;
    for flow in draft.order.flows(line) {
        let missing = flow.entitlement().excess_over(flow.credited());
        if !missing.is_zero() {
            let hold = draft.order.payments[flow.payment].reference();
            let credit = Transfer {
                status: TransferStatus::Done,
                ..Transfer::new(TransferKind::Repayment, line, hold, missing)
            };
            draft.order.transfers.push(credit);
            total += missing;
        }
    }
    if !total.is_zero() {
        draft.record_amount(EventKind::EarningsCredited, line, total);
    }
    total
}

pub(crate) fn mark_paid_out(draft: &mut Draft<'_>, line: LineIndex) {
    if draft.order.lines[line].awaits_batch() && !draft.order.is_payout_held(line) {
        draft.order.lines[line].payout = PayoutState::Made;
        draft.record(EventKind::PaidOut, &[line]);
    }
}

fn request_payout(draft: &mut Draft<'_>, line: LineIndex, destination: &str, debt: &mut Money) {
    draft.order.lines[line].payout = PayoutState::Idle;
    for flow in draft.order.flows(line) {
        let hold = draft.order.payments[flow.payment].reference().to_owned();
        let is_requested = |made: &Transfer| {
            (made.kind, made.line, &made.hold) == (TransferKind::Payout, line, &hold)
                && made.status != TransferStatus::Skipped
        };
        if flow.granted == flow.amount || draft.order.transfers.iter().any(is_requested) {
            continue;
        }
        let due = flow.entitlement().excess_over(flow.credited());
        let repaid = due.min(*debt);
        *debt -= repaid;
        repay(draft, line, &hold, repaid);
        draft.order.transfers.push(Transfer {
            commission: flow.fees(),
            destination: destination.into(),
            ..Transfer::new(TransferKind::Payout, line, &hold, due - repaid + flow.fees())
        });
    }
}

/// Credits part of a hold to the seller's balance.
pub(crate) fn repay(draft: &mut Draft<'_>, line: LineIndex, hold: &str, amount: Money) {
    if !amount.is_zero() {
        draft.order.transfers.push(Transfer {
            status: TransferStatus::Done,
            ..Transfer::new(TransferKind::Repayment, line, hold, amount)
        });
        draft.record_amount(EventKind::DebtRepaid, line, amount);
    }
}

/// Makes a line's payout wait again.
pub(crate) fn withdraw_payout(draft: &mut Draft<'_>, transfer: TransferIndex) -> Result<()> {
    let &mut Transfer { kind, line, status, .. } = draft.transfer(transfer)?;
    let is_ended = draft.order.lines[line].undisputed_state().is_ended();
    if kind == TransferKind::Payout && status.is_active() {
        draft.order.transfers[transfer].status = TransferStatus::Skipped;
        if !is_ended {
            draft.order.lines[line].payout = PayoutState::Due(draft.now_ms);
        }
    }
    Ok(())
}

/// A refused reversal is not repeated, because the seller's account gains money only from payouts, and those repay
/// the debt anyway. A refused payout that a refund waits for is withdrawn.
pub(crate) fn record_refusal(draft: &mut Draft<'_>, transfer: TransferIndex, attempt: u32, reason: &str) -> Result<()> {
    let refused = draft.transfer(transfer)?;
    let kind = refused.kind;
    let line = refused.line;
    let amount = refused.net();
    if !refused.status.is_active() || refused.refusals != attempt {
        return Ok(());
    }
    refused.refusals += 1;
    refused.refusal_reason = reason.chars().take(MAX_REASON_CHARS).collect();
    refused.status = match kind {
        TransferKind::Refund => TransferStatus::Refused,
        TransferKind::Reversal => TransferStatus::Failed,
        _ => TransferStatus::Refused,
    };
    if refused.status == TransferStatus::Failed {
        draft.record_amount(EventKind::ReversalFailed, line, amount);
    }
    if draft.order.has_outdated_payout(line) || draft.order.lines[line].undisputed_state().is_ended() {
        withdraw_payout(draft, transfer)?;
    }
    Ok(())
}

/// Records that the provider has accepted a refund. One that it had refused can then no longer be made by hand.
pub(crate) fn record_pending(draft: &mut Draft<'_>, transfer: TransferIndex, attempt: u32, reason: &str) -> Result<()> {
    let refund = draft.transfer(transfer)?;
    if refund.kind == TransferKind::Refund && refund.status.is_active() && refund.refusals == attempt {
        refund.status = TransferStatus::Pending;
        refund.pending_reason = Some(reason.chars().take(MAX_REASON_CHARS).collect());
    }
    Ok(())
}

/// Records that the provider has made a transfer. `settlement` derives what that completes.
pub(crate) fn finish(draft: &mut Draft<'_>, transfer: TransferIndex, reference: &str) -> Result<()> {
    let made = draft.transfer(transfer)?;
    if !made.status.is_unfinished() {
        return Ok(());
    }
    made.status = TransferStatus::Done;
    made.reference = reference.into();
    let kind = made.kind;
    let line = made.line;
    let amount = made.amount;
    match kind {
        TransferKind::Void => draft.record(EventKind::HoldReleased, &[line]),
        TransferKind::Reversal => draft.record_amount(EventKind::PayoutReversed, line, amount),
        TransferKind::Refund => record_refund_sent(draft, line, amount),
        TransferKind::Payout | TransferKind::Repayment => {}
    }
    Ok(())
}

/// The last refund of a sale that has ended is recorded as `Refunded` instead.
pub(crate) fn record_refund_sent(draft: &mut Draft<'_>, line: LineIndex, amount: Money) {
    if !is_fully_refunded(draft, line) {
        draft.record_amount(EventKind::RefundSent, line, amount);
    }
}

/// Money from outside the provider is returned by hand, and confirmed with `Action::ConfirmRefund`.
pub(crate) fn is_fully_refunded(draft: &Draft<'_>, line: LineIndex) -> bool {
    let own = &draft.order.lines[line];
    let flows = draft.order.flows(line);
    own.state() == LineState::RefundDue
        && flows.len() == own.funding.len()
        && !flows.is_empty()
        && flows.iter().all(|flow| flow.returned() == flow.amount)
}

pub(crate) fn retry(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    let is_stuck = |made: &Transfer| matches!(made.status, TransferStatus::Refused | TransferStatus::Failed);
    let stuck = draft.order.transfers_where(|made| made.line == line && is_stuck(made));
    for at in &stuck {
        let transfer = &mut draft.order.transfers[*at];
        transfer.status = TransferStatus::Pending;
        transfer.requested_ms = None;
    }
    if !stuck.is_empty() {
        draft.record(EventKind::TransfersRetried, &[line]);
    }
    Ok(())
}

/// Records a payout that an operator has made by hand, because the provider refuses it or the seller cannot get an
/// account. A payout that is being made cannot be confirmed.
pub(crate) fn confirm_payout(draft: &mut Draft<'_>, line: LineIndex) -> Result<()> {
    let order = &draft.order;
    let own = &order.lines[line];
    let payouts = |status| order.transfers_of(line, TransferKind::Payout, move |own| own == status);
    if own.is_paid_out() && !payouts(TransferStatus::ByHand).is_empty() {
        return Ok(());
    } else if own.state() != LineState::Delivered || order.is_payout_held(line) {
        return Err(wrong_state(own));
    } else if own.awaits_batch() {
        let why = "the lot's earnings are in the seller's balance; use the balance action `paid_by_hand`";
        return Err(Error::WrongState(why.into()));
    } else if !order.marked_flows(line).is_empty() {
        let why =
            "the lot is paid from the seller's balance; once it is credited, use the balance action `paid_by_hand`";
        return Err(Error::WrongState(why.into()));
    }
    let is_due = own.payout.due_ms().is_some_and(|due_ms| due_ms <= draft.now_ms);
    if !payouts(TransferStatus::Pending).is_empty() || (!is_due && payouts(TransferStatus::Refused).is_empty()) {
        return Err(Error::WrongState("the order has no payout that is stuck".into()));
    }
    request_payout(draft, line, "", &mut Money::default());
    let unfinished = (draft.order).transfers_of(line, TransferKind::Payout, TransferStatus::is_active);
    for at in unfinished {
        draft.order.transfers[at].status = TransferStatus::ByHand;
    }
    Ok(())
}
