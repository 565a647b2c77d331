//! Makes an order agree with what the card processor has recorded for one of its charges.
//!
//! The order adopts every refund, payout and reversal, whether it lost the response to its own call, a restore lost the
//! transfer, or somebody made it in the processor's dashboard. It infers nothing from a missing object, because the
//! read may predate a call.

pub(crate) mod bank_grants;

use super::{
    disputes::{dispute, end_dispute},
    returns,
    settlement::{account_for_outside_returns, fail_refund},
    transfers,
};
use crate::{
    action::{Actor, EventKind, PaymentMode},
    draft::Draft,
    state::{
        DisputeOpener, LineIndex, Money, Order, OutsideRefund, PaymentIndex, Transfer, TransferIndex, TransferKind,
        TransferStatus,
    },
};
use commerce_types::{
    activity::{ChargeActivity, Chargeback, PayoutRecord, RefundRecord, RefundStatus, ReversalRecord},
    error::{Error, Result},
    ids::short_hash,
};

impl Order {
    /// Identifies a card among this seller's orders, and links it to no other seller's.
    #[must_use]
    pub fn card_tag(&self, fingerprint: &str) -> String {
        short_hash(&format!("{} {fingerprint}", self.seller), 8)
    }

    /// Whether recording `activity` for a payment would change nothing.
    #[must_use]
    pub fn has_recorded(&self, payment: PaymentIndex, activity: &ChargeActivity) -> bool {
        let actor = Actor::system();
        let revision = self.payments.get(payment.0).map(|own| own.facts.revision);
        let mut draft = Draft::new(self.clone(), &actor, PaymentMode::Provider, 0);
        // The rules apply only to the newest format, and recording anything raises an order to it.
        self.is_v3()
            && revision.is_some_and(|revision| record(&mut draft, payment, revision, activity).is_ok())
            && draft.order == *self
    }
}

pub(crate) fn record(draft: &mut Draft<'_>, payment: PaymentIndex, revision: u32, seen: &ChargeActivity) -> Result<()> {
    let charged = draft.payment(payment)?;
    let missing = || Error::NotFound("the order has no such charge".into());
    let hold = charged.hold().ok_or_else(missing)?.to_owned();
    if charged.facts.revision != revision {
        return Ok(());
    }
    let before = draft.order.clone();
    // A pass can split or reopen a refund, whose key the processor may then have from before a restore.
    for _ in 0..=seen.refunds.len() {
        let transfers = draft.order.transfers.clone();
        adopt(draft, payment, &hold, seen)?;
        if draft.order.transfers == transfers {
            break;
        }
    }
    bank_grants::record(&before, &mut draft.order, payment);
    if !seen.card_fingerprint.is_empty() {
        draft.order.payments[payment].facts.card_tag = before.card_tag(&seen.card_fingerprint);
    }
    if seen.card.is_some() && before.personal_data_ms.is_some() {
        draft.order.payments[payment].facts.card.clone_from(&seen.card);
    }
    if draft.order != before {
        draft.order.payments[payment].facts.revision += 1;
    }
    Ok(())
}

fn adopt(draft: &mut Draft<'_>, payment: PaymentIndex, hold: &str, seen: &ChargeActivity) -> Result<()> {
    let mut outside = Vec::new();
    for refund in &seen.refunds {
        if !match_refund(draft, hold, refund)? && refund.status != RefundStatus::Failed {
            outside.push(refund);
        }
    }
    for payout in &seen.payouts {
        adopt_payout(draft, payment, hold, payout)?;
    }
    let lost_before = draft.order.payments[payment].withdrawn(Chargeback::Lost);
    let facts = &mut draft.order.payments[payment].facts;
    let is_warned = seen.has_fraud_warning && !facts.has_fraud_warning;
    facts.has_fraud_warning |= is_warned;
    facts.fee = seen.fee.map(Money::new).or(facts.fee);
    facts.disputes.clone_from(&seen.disputes);
    if draft.order.payments[payment].withdrawn(Chargeback::Lost) < lost_before {
        bank_grants::follow_late_win(draft, payment);
    }
    record_chargeback(draft, payment, seen.chargeback());
    let warned = draft
        .order
        .lines_where(|line| is_warned && line.payment() == Some(payment) && line.undisputed_state().is_paid());
    for line in warned {
        dispute(draft, line, DisputeOpener::Staff);
    }
    adopt_outside_refunds(draft, payment, &outside);
    Ok(())
}

/// Takes the new refunds one at a time, so that each one that a restore has lost goes to its own line.
fn adopt_outside_refunds(draft: &mut Draft<'_>, payment: PaymentIndex, seen: &[&RefundRecord]) {
    let known = &mut draft.order.payments[payment].facts.outside_refunds;
    known.retain(|own| seen.iter().any(|refund| refund.id == own.id));
    for refund in seen {
        let known = &mut draft.order.payments[payment].facts.outside_refunds;
        if known.iter().all(|own| own.id != refund.id) {
            let id = refund.id.clone();
            let amount = Money::new(refund.amount);
            known.push(OutsideRefund { id, amount });
            let line = line_named(&draft.order, payment, &refund.line);
            account_for_outside_returns(draft, payment, line);
        }
    }
    account_for_outside_returns(draft, payment, None);
}

/// A chargeback disputes the payment's lines until the bank decides. An inquiry only holds their payouts.
fn record_chargeback(draft: &mut Draft<'_>, payment: PaymentIndex, state: Option<Chargeback>) {
    let own = draft.order.lines_where(|line| line.payment() == Some(payment));
    let charged = &mut draft.order.payments[payment];
    let is_new = state.is_some() && std::mem::replace(&mut charged.chargeback, state) != state;
    let is_blocking = charged.has_blocking_chargeback();
    match state {
        _ if !is_new => {}
        Some(Chargeback::Open) => draft.record(EventKind::ChargebackOpened, &own),
        _ => draft.record(EventKind::ChargebackClosed, &own),
    }
    for at in own {
        draft.order.lines[at].is_inquiry_waived &= !is_new;
        let line = &draft.order.lines[at];
        // A lot that a restore has sold twice still needs an operator.
        let is_banks = line.progress.dispute == Some(DisputeOpener::Bank) && !line.is_replaced;
        if is_blocking && line.state().is_paid() {
            dispute(draft, at, DisputeOpener::Bank);
        } else if !is_blocking && is_banks {
            end_dispute(draft, at);
        } else if is_new && !is_blocking && line.progress.dispute.is_some() {
            // Nobody could decide the return during the chargeback.
            returns::restart(draft, at);
        }
    }
}

fn line_named(order: &Order, payment: PaymentIndex, name: &str) -> Option<LineIndex> {
    let mut lines = order.flows_of_payment(payment).into_iter().map(|flow| flow.line);
    lines.find(|at| order.lines[*at].transfer_name() == name)
}

/// The transfer that has this id, or that made the object with this key and amount.
fn find(order: &Order, kind: TransferKind, hold: &str, (id, key, amount): (&str, &str, u64)) -> Option<TransferIndex> {
    let all = order.transfers_where(|made| made.kind == kind && made.hold == hold);
    let has_key = |at: &&TransferIndex| {
        let made = &order.transfers[**at];
        let is_live = made.status.is_unfinished() || (made.status == TransferStatus::Done && made.reference.is_empty());
        let suffix = key.strip_prefix(&order.key_of_attempt(**at, 0));
        is_live && made.net() == amount && suffix.is_some_and(|suffix| suffix.is_empty() || suffix.starts_with('.'))
    };
    let by_id = all.iter().find(|at| order.transfers[**at].reference == id);
    by_id.or_else(|| all.iter().find(has_key)).copied()
}

/// Finishes a transfer, or adds the id that release 0.3.0 did not store.
fn confirm(draft: &mut Draft<'_>, at: TransferIndex, id: &str) -> Result<()> {
    transfers::finish(draft, at, id)?;
    draft.order.transfers[at].reference = id.into();
    Ok(())
}

/// Updates the transfer that made a refund. Returns `false` if none did.
fn match_refund(draft: &mut Draft<'_>, hold: &str, seen: &RefundRecord) -> Result<bool> {
    let order = &draft.order;
    let Some(at) = find(order, TransferKind::Refund, hold, (&seen.id, &seen.key, seen.amount)) else {
        return Ok(false);
    };
    let refund = &order.transfers[at];
    let is_current = seen.key == order.transfer_key(at);
    // The call itself reports a refund that has failed at once as a refusal.
    let was_refused = refund.status == TransferStatus::Refused
        && seen.key == order.key_of_attempt(at, refund.refusals.saturating_sub(1));
    match seen.status {
        RefundStatus::Succeeded => confirm(draft, at, &seen.id)?,
        RefundStatus::Failed if is_current || was_refused || refund.reference == seen.id => {
            let refund = &mut draft.order.transfers[at];
            refund.refusals += u32::from(is_current);
            refund.refusal_reason = "the buyer's bank did not accept the refund".into();
            if refund.status != TransferStatus::Failed {
                fail_refund(draft, at);
            }
        }
        RefundStatus::Pending | RefundStatus::Failed => {}
    }
    Ok(true)
}

fn adopt_payout(draft: &mut Draft<'_>, payment: PaymentIndex, hold: &str, seen: &PayoutRecord) -> Result<()> {
    let order = &mut draft.order;
    let flows = order.flows_of_payment(payment);
    let named = line_named(order, payment, &seen.line);
    let Some(flow) = flows.iter().find(|flow| Some(flow.line) == named).or(flows.first()) else {
        return Ok(());
    };
    let all = order.transfers_where(|made| made.kind == TransferKind::Payout && made.hold == hold);
    let is_own = |made: &Transfer| {
        let is_live = made.status.is_active() || (made.status == TransferStatus::Done && made.reference.is_empty());
        is_live && Some(made.line) == named
    };
    let by_id = all.iter().find(|at| order.transfers[**at].reference == seen.id);
    let found = by_id.or_else(|| all.iter().find(|at| is_own(&order.transfers[**at])));
    let at = found.copied().unwrap_or_else(|| {
        let mut payout = Transfer::new(TransferKind::Payout, flow.line, hold, Money::ZERO);
        if flow.credited().is_zero() {
            payout.commission = flow.fees();
        }
        order.transfers.push(payout);
        TransferIndex(order.transfers.len() - 1)
    });
    let payout = &mut order.transfers[at];
    payout.amount = Money::new(seen.amount) + payout.commission;
    let line = payout.line;
    confirm(draft, at, &seen.id)?;
    let mut reversals = seen.reversals.iter();
    reversals.try_for_each(|reversal| adopt_reversal(draft, line, hold, reversal))
}

fn adopt_reversal(draft: &mut Draft<'_>, line: LineIndex, hold: &str, seen: &ReversalRecord) -> Result<()> {
    let order = &mut draft.order;
    let known = find(order, TransferKind::Reversal, hold, (&seen.id, &seen.key, seen.amount));
    let withdrawn = order.transfers_of(line, TransferKind::Reversal, |status| status == TransferStatus::Skipped);
    let was_withdrawn = known.is_none() && withdrawn.iter().any(|at| order.transfer_key(*at) == seen.key);
    let at = known.unwrap_or_else(|| {
        let reversal = Transfer::new(TransferKind::Reversal, line, hold, Money::new(seen.amount));
        order.transfers.push(reversal);
        TransferIndex(order.transfers.len() - 1)
    });
    confirm(draft, at, &seen.id)?;
    // Its call was in flight when a late win made it unnecessary. A hold has only one payout, so the balance returns it.
    if was_withdrawn {
        let flows = draft.order.flows(line);
        let own = flows
            .iter()
            .filter(|flow| draft.order.payments[flow.payment].reference() == hold);
        let lacking: Money = own
            .map(|flow| (flow.entitlement() + flow.reversed).excess_over(flow.credited()))
            .sum();
        transfers::repay(draft, line, hold, lacking.min(Money::new(seen.amount)));
    }
    Ok(())
}
