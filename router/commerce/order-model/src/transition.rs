//! Turns a changed draft into everything that must be committed, or refuses it if money would not be conserved.

use crate::{
    action::{Effect, Event, EventKind},
    draft::Draft,
    money::{
        invariants,
        ledger::{Balances, position},
    },
    rules::{activity::bank_grants, privacy, settlement},
    state::{LineIndex, Order, OrderFormat, TransferIndex, TransferKind, TransferStatus},
};
use commerce_types::{
    activity::Chargeback,
    error::{Error, Result},
    tax::TaxPosting,
};
use std::panic::{AssertUnwindSafe, catch_unwind};

/// The outcome of an action. All of it must be committed together.
#[derive(Clone, Debug)]
pub struct Transition {
    /// The new state.
    pub order: Order,
    /// The additions to the order's history. Empty for a repeat.
    pub events: Vec<Event>,
    /// The ledger entry. Its amounts sum to zero, and it is empty if no money is affected.
    pub postings: Balances,
    /// What that entry adds to a tax report.
    pub tax: Vec<TaxPosting>,
    /// The provider's ids of the charges, refunds, payouts, reversals and disputes that have changed.
    pub references: Vec<String>,
    /// What must happen outside the order.
    pub effects: Vec<Effect>,
}

/// Lets `change` edit a draft of `before` in the newest format, and derives everything that follows.
pub(crate) fn run<'a>(
    before: &Order,
    mut draft: Draft<'a>,
    change: impl FnOnce(&mut Draft<'a>) -> Result<()>,
) -> Result<Transition> {
    let refuse = |why: &str| Error::Unbalanced(format!("order {} of {}: {why}", before.id, before.seller));
    let attempt = AssertUnwindSafe(|| {
        upgrade(before, &mut draft);
        change(&mut draft)?;
        settlement::settle(&mut draft);
        privacy::erase_if_due(&mut draft);
        draft.order.review_quotes(draft.now_ms);
        for transfer in draft.order.transfers.iter_mut().filter(|made| made.status.is_active()) {
            transfer.requested_ms = transfer.requested_ms.or(Some(draft.now_ms));
        }
        for transfer in &mut draft.order.transfers {
            if transfer.status != TransferStatus::Pending {
                transfer.pending_reason = None;
            }
        }
        // An order that was stored with a violation must not be stuck with it.
        match invariants::check(&draft.order) {
            Err(violation) if invariants::check(before).is_ok() => Err(refuse(&violation)),
            _ => Ok(derive(before, draft)),
        }
    });
    catch_unwind(attempt).unwrap_or_else(|_| Err(refuse("an amount is out of range")))
}

/// Converts a draft of `before` to the newest format. A stored order keeps its format until its next change.
pub(crate) fn upgrade(before: &Order, draft: &mut Draft<'_>) {
    if std::mem::replace(&mut draft.order.format, OrderFormat::V3) == OrderFormat::V1 {
        skip_covered_refunds(&mut draft.order);
    }
    if !before.is_v3() {
        bank_grants::upgrade(draft);
    }
}

/// Release 0.3.0 stored a refused refund that a chargeback then covered like one that was made by hand.
fn skip_covered_refunds(order: &mut Order) {
    for at in order.transfers_where(|made| (made.kind, made.status) == (TransferKind::Refund, TransferStatus::ByHand)) {
        let payment = order.payment_with_hold(&order.transfers[at].hold);
        if payment.is_some_and(|payment| order.payments[payment].chargeback == Some(Chargeback::Lost)) {
            order.transfers[at].status = TransferStatus::Skipped;
        }
    }
}

fn derive(before: &Order, Draft { order, events, .. }: Draft<'_>) -> Transition {
    Transition {
        postings: position(&order).minus(&position(before)),
        tax: order.tax_postings(before),
        references: references(before, &order),
        effects: effects(before, &order, &events),
        order,
        events,
    }
}

fn has_new<T: PartialEq>(before: &Order, after: &Order, list: impl Fn(&Order) -> Vec<T>) -> bool {
    let known = list(before);
    list(after).iter().any(|item| !known.contains(item))
}

fn effects(before: &Order, order: &Order, events: &[Event]) -> Vec<Effect> {
    let mut effects = Vec::new();
    if order.next_deadline_ms() != before.next_deadline_ms() {
        effects.push(Effect::SetDeadline(order.next_deadline_ms()));
    }
    if order.next_payout_ms() != before.next_payout_ms() {
        effects.push(Effect::SetPayoutTime(order.next_payout_ms()));
    }
    effects.extend(has_new(before, order, Order::pending_authorizations).then_some(Effect::Collect));
    let is_pending = |order: &Order| order.transfers_where(|made| made.status == TransferStatus::Pending);
    let accepted = |order: &Order| order.transfers_where(crate::state::Transfer::is_accepted);
    // The job also reports a refund that has failed or is pending, until that has ended.
    let has_work = has_new(before, order, Order::ready_transfers)
        || has_new(before, order, is_pending)
        || has_new(order, before, accepted)
        || events.iter().any(|event| event.kind == EventKind::RefundFailed);
    effects.extend(has_work.then_some(Effect::Transfer));
    let unread = |order: &Order| {
        order.payments_where(|payment| !order.is_v1() && payment.hold().is_some() && payment.facts.fee.is_none())
    };
    let known = unread(before);
    effects.extend(
        unread(order)
            .into_iter()
            .filter(|at| !known.contains(at))
            .map(Effect::Refresh),
    );
    effects.extend(tax_effects(before, order));
    if order.personal_data_ms != before.personal_data_ms {
        effects.push(Effect::MoveRetention {
            from_ms: before.personal_data_ms,
            to_ms: order.personal_data_ms,
        });
    }
    effects.extend((before.lines.len()..order.lines.len()).map(|at| Effect::IndexLine(LineIndex(at))));
    effects.extend((0..events.len()).map(Effect::Publish));
    effects
}

fn tax_effects(before: &Order, order: &Order) -> Vec<Effect> {
    let filed = before.tax_filings();
    let changed = order.tax_filings().into_iter().filter(|filing| !filed.contains(filing));
    // `review_quotes` has dropped the quotes that have expired, so the time does not matter.
    let needs_quote = has_new(before, order, |order| order.unquoted(0));
    let filings = changed.map(|(payment, _)| Effect::FileTax(payment));
    filings.chain(needs_quote.then_some(Effect::QuoteTax)).collect()
}

/// The hold of whatever has changed comes first, and then the ids of the changed objects.
fn references(before: &Order, order: &Order) -> Vec<String> {
    let mut ids: Vec<&str> = Vec::new();
    for (at, payment) in order.payments.iter().enumerate() {
        let old = before.payments.get(at).filter(|_| !before.is_v1());
        let Some(hold) = payment.hold() else { continue };
        let is_changed = |at: &TransferIndex| before.transfers.get(at.0) != Some(&order.transfers[*at]);
        let own = order.transfers_where(|made| made.hold == hold);
        let changed: Vec<_> = own.into_iter().filter(is_changed).collect();
        if old != Some(payment) || !changed.is_empty() {
            ids.push(hold);
        }
        ids.extend(changed.iter().map(|at| order.transfers[*at].reference.as_str()));
        let facts = &payment.facts;
        let known = old.map(|old| old.facts.clone()).unwrap_or_default();
        let disputes = facts.disputes.iter().filter(|one| !known.disputes.contains(one));
        ids.extend(disputes.map(|one| one.id.as_str()));
        let refunds = (facts.outside_refunds.iter()).filter(|one| !known.outside_refunds.contains(one));
        ids.extend(refunds.map(|one| one.id.as_str()));
    }
    let ids = ids.into_iter().filter(|id| !id.is_empty());
    ids.map(String::from).collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        action::{Actor, PaymentMode},
        state::{Line, Payment, PaymentMethod, PaymentState, SaleTerms, Stage},
    };
    use auction::Currency;
    use commerce_types::ids::fixed_id;

    #[test]
    fn a_change_that_would_not_conserve_money_is_refused() {
        let mut order = Order::new(1, fixed_id("seller"), Currency::parse("KRW").unwrap(), None);
        let mut sold = Line::new(fixed_id("lot"), 1, fixed_id("ann"), 10_000.into(), SaleTerms::default());
        let payment = order.add_payment(Payment::pending(PaymentMethod::Direct, sold.total()));
        order.payments[payment].state = PaymentState::Received(String::new());
        sold.progress.stage = Stage::Paid;
        sold.funding = sold.funded_by(payment);
        order.lines.push(sold);
        let actor = Actor::system();
        let refusal = |change: fn(&mut Line)| {
            let draft = Draft::new(order.clone(), &actor, PaymentMode::Direct, 0);
            let result = run(&order, draft, |draft| {
                change(&mut draft.order.lines[0]);
                Ok(())
            });
            matches!(result, Err(Error::Unbalanced(_)))
        };
        assert!(!refusal(|line| line.title.clear()));
        assert!(refusal(|line| line.price += 1.into()));
        assert!(refusal(|line| line.funding.clear()));
        assert!(refusal(|line| line.price -= 10_001.into()), "an amount does not wrap");
    }
}
