//! The checkers of guarantees G13 to G19, G23 and G24, and of the balance policy. They read stored records, and call
//! none of the model's rules.

mod actions;
mod balance;
mod closure;
mod erasure;
mod fairness;
mod inbox;
mod ledger;
mod net;
mod policy;
mod records;
mod sales;
mod shows;
mod solvency;
mod webhooks;

pub(crate) use net::{ReportedBalance, read_balances};
pub(crate) use policy::returns::credited_early;
pub(crate) use shows::stored_shows;

use crate::world::{State, World};
use commerce::orders::model::{Line, LineState, Order};
use marketplace::record::{Change, Record, RecordWrite};
use serde::de::DeserializeOwned;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Checker {
    Sales,
    Actions,
    Ledger,
    Webhooks,
    Erasure,
    Shows,
    Solvency,
    Balance,
    Closure,
    Fairness,
    Exposure,
    Refunds,
    Advice,
    Earnings,
}

type Check = fn(&State, &[Order], &mut Vec<String>);

pub(crate) const CHECKERS: [(Checker, Check); 20] = [
    (Checker::Sales, records::check_receipts),
    (Checker::Closure, records::check_waiting),
    (Checker::Sales, sales::check),
    (Checker::Sales, inbox::check),
    (Checker::Actions, actions::check),
    (Checker::Ledger, ledger::check),
    (Checker::Ledger, net::check),
    (Checker::Ledger, policy::tax::check),
    (Checker::Webhooks, webhooks::check),
    (Checker::Erasure, erasure::check),
    (Checker::Shows, shows::check),
    (Checker::Solvency, solvency::check),
    (Checker::Balance, balance::check),
    (Checker::Closure, closure::check),
    (Checker::Closure, policy::returns::check),
    (Checker::Fairness, fairness::check),
    (Checker::Exposure, policy::exposure::check),
    (Checker::Refunds, policy::refunds::check),
    (Checker::Advice, policy::advice::check),
    (Checker::Earnings, policy::earnings::check),
];

/// The violations in a cluster that has been idle for longer than any deadline.
pub(crate) fn violations(world: &World) -> Vec<(Checker, String)> {
    let mut all = violations_of(world, &CHECKERS.map(|(checker, _)| checker));
    all.extend(world.state().findings.iter().cloned());
    all
}

/// What some of the checkers find now.
pub(crate) fn violations_of(world: &World, checkers: &[Checker]) -> Vec<(Checker, String)> {
    let state = world.state();
    let (orders, mut all) = (state.orders(), Vec::new());
    for (checker, check) in CHECKERS.into_iter().filter(|(checker, _)| checkers.contains(checker)) {
        let mut found = Vec::new();
        check(&state, &orders, &mut found);
        all.extend(found.into_iter().map(|message| (checker, message)));
    }
    all
}

/// The charges that a restore has lost and no order has adopted. They are in no ledger.
pub(crate) fn orphaned_charges(state: &State) -> Vec<String> {
    let lost = state.of_kind("lost_charge").map(decode::<serde_json::Value>);
    let orphaned = lost.filter(|lost| lost["state"]["adopted"].is_null());
    orphaned.map(|lost| lost["hold"].as_str().unwrap().into()).collect()
}

pub(crate) fn decode<T: DeserializeOwned>(record: &Record) -> T {
    serde_json::from_slice(&record.value).unwrap()
}

pub(crate) fn decode_put<T: DeserializeOwned>(write: &RecordWrite) -> Option<T> {
    let Change::Put(value) = &write.change else { return None };
    Some(serde_json::from_slice(value).unwrap())
}

/// A line's state, or the one from which it was disputed.
fn underlying_state(line: &Line) -> LineState {
    line.undisputed_state()
}

fn has_ended(line: &Line) -> bool {
    use LineState::{Canceled, RefundDue, Refunded};
    matches!(underlying_state(line), Canceled | RefundDue | Refunded)
}
