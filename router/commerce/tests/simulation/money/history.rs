//! Explains a failed run with the history of each seller whom its violations concern.

use crate::{
    checkers::{Checker, decode_put},
    world::{START_MS, State, World},
};
use auction::Id;
use commerce::orders::model::{Event, Order};
use serde_json::json;
use std::collections::BTreeSet;

const MAX_VIOLATIONS: usize = 12;
const MAX_SELLERS: usize = 3;

/// The violations, followed by the histories of the sellers that they name directly, by a lot or by a charge.
pub(super) fn explain(world: &World, violations: &[(Checker, String)]) -> String {
    let state = world.state();
    let orders = state.orders();
    let mut lines = Vec::new();
    let mut words = BTreeSet::<&str>::new();
    for (checker, message) in violations.iter().take(MAX_VIOLATIONS) {
        lines.push(format!("seed {}: {checker:?}: {message}", world.config.seed));
        words.extend(message.split(|letter: char| !letter.is_alphanumeric() && letter != '-'));
    }
    let is_named = |order: &Order| {
        order.lines.iter().any(|line| words.contains(line.auction.as_str()))
            || order
                .payments
                .iter()
                .filter_map(|payment| payment.hold())
                .any(|hold| words.contains(hold))
    };
    let sellers = state.processor.accounts.keys().filter(|seller| {
        words.contains(seller.as_str()) || orders.iter().any(|order| order.seller == **seller && is_named(order))
    });
    for seller in sellers.take(MAX_SELLERS) {
        lines.push(history(&state, seller));
    }
    let named = orders.iter().filter(|order| is_named(order));
    lines.extend(named.map(|order| format!("  {}", json!(order))));
    lines.join("\n")
}

/// A seller's orders, their events and the processor's movements by time, and the seller's final books and jobs.
pub(super) fn history(state: &State, seller: &Id) -> String {
    let mut lines = vec![format!("  history of {seller}:")];
    for order in state.orders().iter().filter(|order| order.seller == *seller) {
        let lots = Vec::from_iter(order.lines.iter().map(|line| (line.auction.as_str(), line.state())));
        let holds = Vec::from_iter(order.payments.iter().filter_map(|payment| payment.hold()));
        lines.push(format!(
            "    order {} of {}: {lots:?} {holds:?}",
            order.id, order.lines[0].buyer
        ));
    }
    let steps = timeline(state, seller).into_iter();
    lines.extend(steps.map(|(at_ms, step)| format!("    {:>9} ms {step}", at_ms - START_MS)));
    for record in state.records().filter(|record| record.partition == *seller) {
        match record.kind.as_str() {
            "ledger_balance" | "seller_book" | "exposure_book" | "reversal_slot" => {
                lines.push(format!(
                    "    {} {}",
                    record.kind,
                    String::from_utf8_lossy(&record.value)
                ));
            }
            "job" if !record.name.contains("expire_personal_data") => lines.push(format!("    job {}", record.name)),
            _ => {}
        }
    }
    lines.join("\n")
}

fn timeline(state: &State, seller: &Id) -> Vec<(u64, String)> {
    let decisions = &state.decisions;
    let mut steps = vec![
        (decisions.lost_ms.start, "backup".to_owned()),
        (decisions.lost_ms.end, "restore".to_owned()),
        (decisions.policy_since_ms, "policy".to_owned()),
    ];
    steps.retain(|(at_ms, _)| *at_ms > 0);
    for applied in state.log.iter().filter(|applied| applied.commit.partition == *seller) {
        for write in applied.commit.writes.iter().filter(|write| write.kind == "order_event") {
            let Some(event) = decode_put::<Event>(write) else {
                continue;
            };
            let order = write.name.split('.').next().unwrap().trim_start_matches('0');
            let text = format!(
                "order {order} {:?}: {:?} {} by {:?}",
                event.lines, event.kind, event.amount, event.actor.role
            );
            steps.push((applied.at_ms, text));
        }
    }
    for own in state.processor.movements.iter().filter(|own| own.seller == *seller) {
        steps.push((
            own.at_ms,
            format!("processor: {:?} {} {}", own.cause, own.net, own.hold),
        ));
    }
    steps.sort_by_key(|(at_ms, _)| *at_ms);
    steps
}
