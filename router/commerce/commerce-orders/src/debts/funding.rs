//! Decides when a refund of money that the seller has already earned is made.
//!
//! The ledger debits the seller when a refund is granted, so their debt includes the refunds that are decided here.

use super::ReversalSlot;
use crate::{
    balances::{self, risk},
    records::{LineRef, sortable},
};
use commerce_core::{balance_policy::BalancePolicy, context::Transaction, guest_owner::same_person};
use commerce_types::error::{Cause, Error, Result};
use order_model::{LineIndex, Money, Order, Role, Transition};

/// The lines whose refunds wait no longer: the balance or the site's advance covers them, or their deadline has come.
pub(crate) async fn lines_to_fund(
    tx: &mut Transaction<'_>,
    policy: &BalancePolicy,
    order: &Order,
) -> Result<Vec<LineIndex>> {
    let mut lines = Vec::from_iter(order.line_indexes().filter(|at| order.has_unfunded_refund(*at)));
    if lines.is_empty() {
        return Ok(lines);
    }
    let debt = balances::debt(tx, order.currency).await?;
    let is_within_advance = debt.get() <= policy.limits(order.currency).refund_advance;
    let slot = tx.get::<ReversalSlot>("").await?.unwrap_or_default();
    let unchecked = slot.holder.map(|(at, _)| at);
    lines.retain(|&line| {
        let is_due = order.refund_by_ms(line).is_some_and(|due_ms| due_ms <= tx.now_ms());
        let is_checked = unchecked != Some(LineRef { order: order.id, line });
        let is_covered = debt.is_zero() || (is_within_advance && !order.is_refund_beyond_limit(line));
        is_due || (is_covered && is_checked && order.needs_funds(line))
    });
    Ok(lines)
}

/// Refuses a refund that the parties grant themselves if advancing it would exceed the seller's exposure limit. Once
/// granted, it would be owed by its deadline. A lot with the per-order terms keeps them instead: its refund is granted,
/// and waits for the reversal of its payout.
pub(crate) async fn check_grant(tx: &mut Transaction<'_>, transition: &mut Transition) -> Result<()> {
    let after = &mut transition.order;
    let by_user = transition.events.iter().find(|event| event.actor.role != Role::System);
    let Some((event, policy)) = by_user.zip(tx.context().balance_policy()) else {
        return Ok(());
    };
    // An operator who concedes a dispute of their own sale is still its seller.
    let is_operator = event.actor.role == Role::Operator;
    if is_operator
        && !same_person(tx.context(), &event.actor.id)
            .await?
            .contains(&after.seller)
    {
        return Ok(());
    }
    let Some(before) = tx.get::<Order>(&sortable(after.id)).await? else {
        return Ok(());
    };
    for line in before.line_indexes() {
        let added = granted(after, line).excess_over(granted(&before, line));
        let needs_advance = !added.is_zero() && !after.overpayment(line).is_zero();
        // The claims leave out an order without limits, but its buyer could take the same money back through their bank.
        let paid_ms = before.payment_of(line).and_then(|payment| payment.received_ms);
        let is_disputable =
            !before.has_limits() && paid_ms.is_some_and(|at_ms| tx.now_ms() < at_ms + policy.risk_window_ms);
        if !needs_advance || is_disputable || risk::refund_fits(tx, &before, line, added).await? {
            continue;
        }
        // The deadline of an unfinished refund would advance this one too.
        if after.lines[line].terms.earnings.is_some() || after.refund_by_ms(line).is_some() {
            let why = "this sale is settled, and the site cannot advance its refund within the seller's limit; refund a \
                 smaller amount, or ask the staff to make the refund";
            return Err(Error::WrongState(why.into()).because(Cause::RefundLimit));
        }
        for part in &mut after.lines[line].funding {
            part.is_beyond_limit = true;
        }
    }
    Ok(())
}

fn granted(order: &Order, line: LineIndex) -> Money {
    order.flows(line).iter().map(|flow| flow.granted).sum()
}
