//! Derives the refunds and reversals that an order is missing. It runs after every rule.
//!
//! A rule only says what the buyer is granted. No rule can therefore forget a reversal, or refund money that a bank or
//! an operator has already returned.

use super::{
    cancellation::{end_paid, pass_on_base_fee},
    disputes::end_dispute,
    transfers,
};
use crate::{
    action::EventKind,
    draft::Draft,
    money::Flow,
    state::{
        CancelReason, LineIndex, LineState, Money, Order, PaymentIndex, PayoutState, Stage, Transfer, TransferIndex,
        TransferKind, TransferStatus,
    },
};
use commerce_types::activity::Chargeback;

pub(crate) fn settle(draft: &mut Draft<'_>) {
    let holds = draft.order.payments_where(|payment| payment.hold().is_some());
    for payment in &holds {
        account_for_outside_returns(draft, *payment, None);
    }
    for line in draft.order.line_indexes().filter(|_| !holds.is_empty()) {
        for flow in draft.order.flows(line) {
            request_refund(&mut draft.order, &flow);
            request_reversal(&mut draft.order, &flow);
        }
        complete_payout(draft, line);
        complete_refund(draft, line);
    }
}

fn transfers_of(order: &Order, flow: &Flow, kind: TransferKind) -> Vec<TransferIndex> {
    let hold = order.payments[flow.payment].reference();
    order.transfers_where(|made| (made.kind, made.line, made.hold.as_str()) == (kind, flow.line, hold))
}

fn new_transfer(order: &Order, flow: &Flow, kind: TransferKind, amount: Money) -> Transfer {
    Transfer::new(kind, flow.line, order.payments[flow.payment].reference(), amount)
}

fn request_refund(order: &mut Order, flow: &Flow) {
    let missing = flow.granted.excess_over(flow.returned() + flow.refunding);
    if !missing.is_zero() {
        let refund = new_transfer(order, flow, TransferKind::Refund, missing);
        order.transfers.push(refund);
    }
}

/// Takes back what the seller has, or is about to get, beyond their entitlement. Only what the provider has paid can
/// be reversed. The rest is a debt.
fn request_reversal(order: &mut Order, flow: &Flow) {
    let excess = (flow.credited() + flow.paying).excess_over(flow.entitlement() + flow.reversed);
    let needed = excess.min((flow.paid + flow.paying).excess_over(flow.reversed));
    let mut requested = flow.reversing;
    let reversals = transfers_of(order, flow, TransferKind::Reversal);
    // Their payout was withdrawn, or somebody has reversed it in the processor's dashboard.
    for at in reversals.iter().rev() {
        let reversal = &mut order.transfers[*at];
        if requested > needed && reversal.status.is_unfinished() {
            reversal.status = TransferStatus::Skipped;
            requested -= reversal.net();
        }
    }
    if needed > requested {
        let fees = |transfers: &[TransferIndex]| {
            let all = transfers.iter().map(|at| &order.transfers[*at]);
            let valid = all.filter(|made| made.status != TransferStatus::Skipped);
            valid.map(|made| made.commission).sum::<Money>()
        };
        let taken = fees(&transfers_of(order, flow, TransferKind::Payout));
        let commission = taken.excess_over(fees(&reversals) + flow.fees());
        let reversal = new_transfer(order, flow, TransferKind::Reversal, needed - requested + commission);
        order.transfers.push(Transfer { commission, ..reversal });
    }
    let funding = order.lines[flow.line].funding.iter_mut();
    for funding in funding.filter(|part| part.payment == flow.payment) {
        // An advance that is no longer needed must not pay for a later refund.
        funding.advance = funding.advance.min(flow.debt());
    }
}

fn complete_payout(draft: &mut Draft<'_>, line: LineIndex) {
    if draft.order.lines[line].earning.is_some() {
        // The entitlement grows again if a bank withdraws its decision.
        transfers::credit_missing(draft, line);
        return;
    }
    let order = &draft.order;
    let is_made = |at: &TransferIndex| {
        let status = order.transfers[*at].status;
        matches!(status, TransferStatus::Done | TransferStatus::ByHand)
    };
    let has_payout = |flow: &Flow| transfers_of(order, flow, TransferKind::Payout).iter().any(is_made);
    let flows = order.flows(line);
    let is_complete = flows.iter().any(has_payout)
        && flows.iter().all(|flow| has_payout(flow) || flow.granted == flow.amount)
        && !order.has_active(line, TransferKind::Payout);
    if !is_complete {
        return;
    }
    if std::mem::replace(&mut draft.order.lines[line].payout, PayoutState::Made) != PayoutState::Made {
        draft.record(EventKind::PaidOut, &[line]);
    }
    // A payout from before a restore was smaller if it repaid a debt.
    for flow in &flows {
        let hold = draft.order.payments[flow.payment].reference().to_owned();
        transfers::repay(draft, line, &hold, flow.entitlement().excess_over(flow.credited()));
    }
}

fn complete_refund(draft: &mut Draft<'_>, line: LineIndex) {
    let is_owed = draft.order.flows(line).iter().any(|flow| !flow.refunding.is_zero());
    match draft.order.lines[line].progress.stage {
        Stage::RefundDue(reason) if transfers::is_fully_refunded(draft, line) => {
            draft.order.lines[line].progress.stage = Stage::Refunded(reason);
            draft.record(EventKind::Refunded, &[line]);
        }
        Stage::Refunded(reason) if is_owed => draft.order.lines[line].progress.stage = Stage::RefundDue(reason),
        _ => {}
    }
}

/// Assigns what lost chargebacks and outside refunds have returned to the payment's lines: first to the refunds that
/// are unfinished, so that none is made twice, and then as new refunds. What no line can take is the seller's debt.
pub(crate) fn account_for_outside_returns(draft: &mut Draft<'_>, payment: PaymentIndex, preferred: Option<LineIndex>) {
    let returned = draft.order.payments[payment].returned_outside();
    let hold = draft.order.payments[payment].reference().to_owned();
    let is_refund = |made: &Transfer| made.kind == TransferKind::Refund && made.hold == hold;
    loop {
        let order = &draft.order;
        let covers = order.transfers_where(|made| is_refund(made) && made.status == TransferStatus::Skipped);
        let covered: Money = covers.iter().map(|at| order.transfers[*at].amount).sum();
        if covered == returned {
            return;
        } else if let Some(last) = covers.last().filter(|_| covered > returned) {
            // An outside refund has failed, or a bank has changed its decision.
            fail_refund(draft, *last);
            continue;
        }
        for flow in order.flows_of_payment(payment) {
            request_refund(&mut draft.order, &flow);
        }
        let order = &draft.order;
        let mut unfinished = order.transfers_where(|made| is_refund(made) && made.status.is_unfinished());
        let has_room = |flow: &Flow| Some(flow.line) == preferred && flow.returned() < flow.amount;
        if order.flows_of_payment(payment).iter().any(has_room) {
            unfinished.retain(|at| Some(order.transfers[*at].line) == preferred);
        }
        let rank = |at: &TransferIndex| order.transfers[*at].amount != returned - covered;
        match unfinished.into_iter().min_by_key(rank) {
            Some(refund) => cover(draft, refund, returned - covered),
            None if grant(draft, payment, returned - covered, preferred) => {}
            None => return,
        }
    }
}

pub(crate) fn fail_refund(draft: &mut Draft<'_>, at: TransferIndex) {
    let refund = &mut draft.order.transfers[at];
    refund.status = TransferStatus::Failed;
    refund.reference = String::new();
    let line = refund.line;
    let amount = refund.amount;
    draft.record_amount(EventKind::RefundFailed, line, amount);
}

/// Marks up to `available` of a refund as returned. Its amount cannot change, because its key covers that.
fn cover(draft: &mut Draft<'_>, at: TransferIndex, available: Money) {
    let refund = draft.order.transfers[at].clone();
    let line = refund.line;
    let amount = refund.amount.min(available);
    if amount == refund.amount {
        draft.order.transfers[at].status = TransferStatus::Skipped;
    } else {
        draft.order.transfers[at].status = TransferStatus::Replaced;
        let rest = match refund.status {
            TransferStatus::Failed => TransferStatus::Failed,
            _ => TransferStatus::Pending,
        };
        for (status, amount) in [(TransferStatus::Skipped, amount), (rest, refund.amount - amount)] {
            let part = Transfer::new(TransferKind::Refund, line, &refund.hold, amount);
            draft.order.transfers.push(Transfer { status, ..part });
        }
    }
    transfers::record_refund_sent(draft, line, amount);
}

/// Whether canceling an unshipped lot would refund exactly `amount`, because its parcel keeps the base fee. If a restore
/// has lost that cancellation, adopting it as a partial refund would have the seller ship the lot.
fn is_cancellation(order: &Order, flow: &Flow, amount: Money) -> bool {
    if order.lines[flow.line].state() != LineState::Paid {
        return false;
    }
    let mut canceled = order.clone();
    pass_on_base_fee(&mut canceled, flow.line);
    let line = &canceled.lines[flow.line];
    line.total() - line.refunded() == amount
}

/// Grants the buyer up to `amount` of one line. Returns `false` if no line has anything left.
fn grant(draft: &mut Draft<'_>, payment: PaymentIndex, amount: Money, preferred: Option<LineIndex>) -> bool {
    let flows = draft.order.flows_of_payment(payment).into_iter();
    let left = |flow: &Flow| flow.amount - flow.granted;
    let rank = |flow: &Flow| (Some(flow.line) != preferred, left(flow) != amount);
    let Some(flow) = flows.filter(|flow| !left(flow).is_zero()).min_by_key(rank) else {
        return false;
    };
    let line = flow.line;
    let share = left(&flow).min(amount);
    let is_whole = share == left(&flow) || (Some(line) == preferred && is_cancellation(&draft.order, &flow, share));
    if is_whole && draft.order.lines[line].payment() == Some(payment) {
        let reason = match draft.order.payments[payment].withdrawn(Chargeback::Lost).is_zero() {
            true => CancelReason::Operator,
            false => CancelReason::Chargeback,
        };
        end_dispute(draft, line);
        end_paid(draft, line, reason);
    } else {
        let funding = draft.order.lines[line].funding.iter_mut();
        funding
            .filter(|part| part.payment == payment)
            .for_each(|part| part.refunded += share);
        draft.record_amount(EventKind::PartlyRefunded, line, share);
    }
    true
}
