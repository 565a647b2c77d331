//! Following reconciliation's advice gives no buyer money that nobody has decided to return.
//!
//! The decisions come from the clients' requests, because a wrong grant in an order is the very fault to find.
//! `earnings` checks the seller's side.

use crate::{
    cards::processor::{Cause, Intent},
    world::State,
};
use commerce::{
    orders::model::{Action, CancelReason, Order},
    reconcile::Advice,
};

/// The actions on a charge's lots that may have taken effect.
fn actions<'a>(state: &'a State, charge: &'a Intent) -> impl Iterator<Item = &'a Action> {
    let requests = state
        .requests
        .iter()
        .filter(|request| request.is_repeated || !matches!(request.response, Some(Err(_))));
    let own = requests.filter(move |request| charge.lots.iter().any(|lot| lot.auction == request.lot));
    own.filter_map(|request| request.action.as_ref())
}

/// The most that the parties, the staff and the shipping deadline have decided to return from a charge.
fn decided(state: &State, orders: &[Order], charge: &Intent) -> u64 {
    let lines = orders.iter().flat_map(|order| &order.lines);
    let mut own = lines.filter(|line| charge.lots.iter().any(|lot| lot.auction == line.auction));
    if own.any(|line| line.cancel_reason() == Some(CancelReason::NotShipped)) {
        return charge.amount;
    }
    let amounts = actions(state, charge).map(|action| match action {
        Action::RefundPart { amount } => *amount,
        Action::Refund | Action::RefundInFull | Action::Cancel | Action::ResolveDispute { refund: true } => {
            charge.amount
        }
        _ => 0,
    });
    amounts.sum()
}

/// Whether a charge has bought nothing: no order has it, and its lots never shipped or were paid for again.
fn is_superfluous(state: &State, orders: &[Order], hold: &str) -> bool {
    let charge = &state.processor.intents[hold];
    let has_shipped = actions(state, charge).any(|action| matches!(action, Action::Ship { .. } | Action::Settle));
    let others = state.processor.charges().filter(|(other, _)| other.as_str() != hold);
    let paid = Vec::from_iter(others.flat_map(|(_, other)| &other.lots).map(|lot| &lot.auction));
    let is_paid_again = charge.lots.iter().all(|lot| paid.contains(&&lot.auction));
    orders.iter().all(|order| order.payment_with_hold(hold).is_none()) && (!has_shipped || is_paid_again)
}

pub(crate) fn check(state: &State, orders: &[Order], found: &mut Vec<String>) {
    for (position, finding) in &state.decisions.followed {
        let Some(hold) = &finding.charge else { continue };
        if finding.advice == Advice::RefundCharge && is_superfluous(state, orders, hold) {
            continue;
        }
        let charge = &state.processor.intents[hold];
        let earlier = state.processor.movements[..*position].iter();
        let in_dashboard = earlier.filter(|own| own.hold == *hold && own.cause == Cause::DashboardRefund);
        let by_staff: u64 = in_dashboard.map(|own| own.net.min(0).unsigned_abs()).sum();
        let allowed = decided(state, orders, charge) + by_staff;
        let refunded = charge.activity.refunded();
        if refunded > allowed {
            found.push(format!(
                "{hold} has refunded {refunded}, but people had decided on {allowed}; see {finding:?}"
            ));
        }
    }
}
