//! The checkers of guarantees G13 to G18. They read stored records as data, and call none of the model's code.

mod actions;
mod erasure;
mod ledger;
mod sales;
mod shows;
mod webhooks;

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
}

type Check = fn(&State, &[Order], &mut Vec<String>);

pub(crate) const CHECKERS: [(Checker, Check); 6] = [
    (Checker::Sales, sales::check),
    (Checker::Actions, actions::check),
    (Checker::Ledger, ledger::check),
    (Checker::Webhooks, webhooks::check),
    (Checker::Erasure, erasure::check),
    (Checker::Shows, shows::check),
];

/// The violations in a cluster that has been idle for longer than any deadline.
pub(crate) fn violations(world: &World) -> Vec<(Checker, String)> {
    let state = world.state();
    let orders: Vec<Order> = state.of_kind("order").map(decode).collect();
    let mut all = Vec::new();
    for (checker, check) in CHECKERS {
        let mut found = Vec::new();
        check(&state, &orders, &mut found);
        all.extend(found.into_iter().map(|message| (checker, message)));
    }
    all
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
    line.disputed_from.unwrap_or(line.state)
}

fn has_ended(line: &Line) -> bool {
    use LineState::{Canceled, RefundDue, Refunded};
    matches!(underlying_state(line), Canceled | RefundDue | Refunded)
}
