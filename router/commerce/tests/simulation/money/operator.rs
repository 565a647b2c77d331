//! An operator who closes what is left after a run. They take only the actions that an order's page offers, and leave
//! alone whatever should end by itself.

use crate::{
    checkers::{Checker, decode, orphaned_charges, violations_of},
    clients::{self, Call, Intent, OPERATOR, ship},
    mutants::Mutant,
    world::{World, id, sleep_ms},
};
use commerce::orders::model::{
    Action, Actor, Deadline, LineIndex, LineState, Order, PaymentMode, PayoutState, Role, available_actions,
};
use commerce::{orders::debts::Overdraft, reconcile::FindingKind};
use std::sync::Arc;

/// A lot may need a decision, a shipment, a confirmation, a retry and a payment by hand.
const ROUNDS: usize = 8;
/// Longer than the hourly polls, and than the first few retries of a refused transfer.
const ROUND_MS: u64 = 4_000_000;
/// Longer than any retry.
const LAST_ROUND_MS: u64 = 7 * 3_600_000;

fn candidates(world: &World, order: &Order, at: LineIndex, round: usize) -> Vec<Action> {
    let line = &order.lines[at];
    let has_deadlines = line.terms.deadlines.is_some();
    let is_held = order.payment_of(at).is_some_and(|payment| payment.hold().is_some()) && !line.is_paid_out();
    let mut actions = match line.state() {
        LineState::Disputed => vec![Action::ResolveDispute {
            refund: world.one_in(2),
        }],
        LineState::PaymentReported => vec![Action::RejectPayment, Action::ConfirmPayment { amount: None }],
        state if state.is_unpaid() && !matches!(line.deadline, Deadline::Expires(_)) => vec![Action::Cancel],
        LineState::Paid if !(has_deadlines && is_held) => vec![Action::Cancel, ship(1, None)],
        LineState::Shipped if !has_deadlines => vec![Action::ConfirmDelivery],
        LineState::Delivered if line.payout == PayoutState::AwaitsConfirmation => vec![Action::ConfirmDelivery],
        // Under a policy, no refund and no payout needs the operator's money or a payment by hand.
        _ if world.config.has_policy => Vec::new(),
        _ => vec![Action::AdvanceRefund, Action::ConfirmRefund, Action::ConfirmPayout],
    };
    actions.extend((round < 2).then_some(Action::RetryTransfers));
    actions
}

/// Takes one action on each lot that needs one.
async fn act_once(world: &Arc<World>, round: usize) {
    let (id, role) = (id(OPERATOR), Role::Operator);
    let mode = if world.config.has_provider {
        PaymentMode::Provider
    } else {
        PaymentMode::Direct
    };
    let (operator, orders) = (Actor { id, role }, world.state().orders());
    for order in orders.iter().filter(|order| order.is_open()) {
        for at in order.line_indexes() {
            let offered = available_actions(order, at, &operator, mode, world.now_ms());
            let mut actions = candidates(world, order, at, round);
            actions.retain(|action| offered.contains(&action.name()));
            if !actions.is_empty() {
                let mut call = Call::new(
                    &operator.id,
                    &order.lines[at].auction,
                    Intent::Act(world.pick(&actions)),
                );
                call.target.offer = Some(order.lines[at].offer);
                clients::request(world.clone(), call).await;
            }
        }
    }
}

/// A payout into an overdrawn account repays part of the debt, which the next reading frees for another payout. An
/// overdraft that exceeds the seller's earnings therefore ends only after several readings.
async fn await_overdraft_readings(world: &World) {
    const READING_INTERVAL_MS: u64 = 6 * 3_600_000;
    const MAX_READINGS: usize = 20;
    let is_outdated = || {
        let state = world.state();
        state.of_kind("overdraft").any(|record| {
            let booked = decode::<Overdraft>(record).amount;
            let account = state.processor.accounts.get(&record.partition);
            account.is_some_and(|account| booked.get() as i64 > (-account.balance).max(0))
        })
    };
    for _ in 0..MAX_READINGS {
        if !is_outdated() {
            return;
        }
        sleep_ms(READING_INTERVAL_MS).await;
    }
}

/// Checks the books of an idle cluster, closes its orders, and reconciles it.
pub(crate) async fn wind_down(world: &Arc<World>) {
    // Each of the operator's requests would add another order.
    if world.config.mutant == Some(Mutant::HandoverRepeats) {
        return;
    }
    let found = violations_of(world, &[Checker::Ledger, Checker::Balance, Checker::Erasure]);
    world.state().findings.extend(found);
    for round in 0..ROUNDS {
        if world.state().of_kind("open_order").next().is_none() {
            break;
        }
        act_once(world, round).await;
        sleep_ms(ROUND_MS.max(world.config.ship_within_ms + world.config.complete_after_ms)).await;
    }
    if world.config.has_cards {
        // No order waits for this, but a seller's credit may.
        (world.state().processor.accounts.values_mut()).for_each(|account| account.is_restricted = false);
        sleep_ms(LAST_ROUND_MS).await;
        await_overdraft_readings(world).await;
        let (findings, orphaned) = (world.reconcile().await.findings, orphaned_charges(&world.state()));
        // The scripted restores check what it reports about a charge that no order has adopted.
        let findings =
            (findings.into_iter()).filter(|one| one.charge.as_ref().is_none_or(|hold| !orphaned.contains(hold)));
        // It must go on reporting an account that a bank payout and a reversal have overdrawn together.
        let accounts = world.state().processor.accounts.clone();
        let findings = findings.filter(|one| {
            let is_overdrawn = accounts.get(&one.seller).is_some_and(|account| account.balance < 0);
            one.kind != FindingKind::NegativeBalance || !is_overdrawn
        });
        let findings = findings.map(|one| (Checker::Balance, format!("reconciliation reports: {}", one.explanation)));
        world.state().findings.extend(findings);
    }
    crate::checkers::read_balances(world).await;
    world.state().is_wound_down = true;
}
