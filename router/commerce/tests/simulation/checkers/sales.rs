//! G13: every sale has exactly one order, which never disappears.

use super::{decode_put, has_ended};
use crate::{clients::account_of, world::State};
use auction::Id;
use commerce::orders::model::{Deadline, Line, LineState, Order};
use std::collections::BTreeMap;

pub(super) fn check(state: &State, orders: &[Order], found: &mut Vec<String>) {
    let mut lines: BTreeMap<&Id, Vec<(&Order, &Line)>> = BTreeMap::new();
    for order in orders {
        for line in &order.lines {
            lines.entry(&line.auction).or_default().push((order, line));
            check_line(state, order, line, found);
        }
    }
    for replica in state.shards.iter().map(|shard| &shard.replica) {
        for lot in replica.auctions.closed_ids(None, usize::MAX) {
            let Ok(sale) = replica.stored_order(&lot) else { continue };
            let Some(mut offers) = lines.remove(&lot) else {
                found.push(format!("the sale of {lot} has no order"));
                continue;
            };
            offers.sort_by_key(|(_, line)| line.offer);
            let numbers: Vec<u32> = offers.iter().map(|(_, line)| line.offer).collect();
            if !numbers.iter().copied().eq((sale.offer..).take(numbers.len())) {
                found.push(format!("{lot} has the offers {numbers:?}"));
            }
            let (order, first) = offers[0];
            if (&order.seller, &first.buyer, first.price.get()) != (&sale.seller, &sale.buyer, sale.amount) {
                found.push(format!("{first:?} differs from {sale:?}"));
            }
            if offers.iter().rev().skip(1).any(|(_, line)| !has_ended(line)) {
                found.push(format!("{lot} is sold to two buyers"));
            }
        }
    }
    found.extend(lines.keys().map(|lot| format!("{lot} has an order but did not sell")));
    check_history(state, found);
}

fn expires(line: &Line) -> bool {
    matches!(line.deadline, Deadline::Expires(_))
}

fn check_line(state: &State, order: &Order, line: &Line, found: &mut Vec<String>) {
    let suffix = format!(".{}.{:02}", line.auction, line.offer);
    let is_listed = |kind, user: &Id| {
        let mut entries = state.of_kind(kind);
        entries.any(|entry| entry.partition == *user && entry.name.ends_with(&suffix))
    };
    let is_buyer_erased = state.erased.contains(&account_of(&line.buyer));
    if !is_listed("seller_line", &order.seller) || !(is_buyer_erased || is_listed("purchase", &line.buyer)) {
        found.push(format!(
            "offer {} of {} is missing from a list",
            line.offer, line.auction
        ));
    }
    if expires(line) && matches!(line.state(), LineState::AwaitingCheckout | LineState::AwaitingPayment) {
        found.push(format!("{} is unpaid and has not expired", line.auction));
    }
}

/// No write removes a line or changes what was sold, and a migrated line starts in the state that was stored.
fn check_history(state: &State, found: &mut Vec<String>) {
    let mut known = BTreeMap::new();
    for commit in state.log.iter().map(|applied| &applied.commit) {
        for write in commit.writes.iter().filter(|write| write.kind == "order") {
            let lines = decode_put::<Order>(write).map_or_else(Vec::new, |order| order.lines);
            let sold = |line: &Line| {
                (
                    line.auction.clone(),
                    line.offer,
                    line.buyer.clone(),
                    line.price,
                    line.terms,
                )
            };
            let after: Vec<_> = lines.iter().map(sold).collect();
            let before = known.insert((&commit.partition, &write.name), after.clone());
            let before = before.unwrap_or_default();
            if !after.starts_with(&before) {
                found.push(format!("the lines {before:?} became {after:?}"));
            }
            for line in lines.iter().skip(before.len()).filter(|line| !expires(line)) {
                let stored = state.stored_states.get(&line.auction);
                if stored.is_some_and(|stored| *stored != line.state()) {
                    found.push(format!(
                        "{} was {stored:?}, and migrated as {:?}",
                        line.auction,
                        line.state()
                    ));
                }
            }
        }
    }
}
