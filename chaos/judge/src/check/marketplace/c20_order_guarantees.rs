//! C20: an order's actions are atomic, idempotent and serialized, and its sale, ledger and webhooks agree with it.
//!
//! These are G13 to G16. The harness writes their records only from cluster version 6 on.
//!
//! - An action is refused only in a race, even when it is repeated after the next step. Exactly one side wins a race.
//! - Each lot has one distinct `hook` id for an acknowledged action, and none for a refused one.
//! - The lots of a parcel have the same status in each response, and no later response shows an earlier status.
//! - Each sale has exactly one order, with its buyer and price, and each order has a sale.
//! - Each ledger entry sums to zero. The balances equal the sum of the entries, and also the amounts that the orders
//!   imply.

use crate::{
    check::CheckResult,
    history::{BookedOrder, Location, ORDER_STATUSES, Postings, SellerBooks},
    index::HistoryIndex,
};
use std::collections::{BTreeMap, HashMap, HashSet};

pub(in crate::check) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C20", "orders are atomic and booked");
    check_actions(index, &mut out);
    check_races(index, &mut out);
    check_parcels(index, &mut out);
    for (books, at) in &index.books {
        check_sales(books, *at, &mut out);
        check_ledger(books, *at, &mut out);
    }
    let hangups = index.order_actions.iter().filter(|(action, _)| action.hung_up);
    out.figure("hangups", hangups.count() as f64);
    let sales = index.books.iter().map(|(books, _)| books.sales.len());
    out.figure("sales", sales.sum::<usize>() as f64);
    out
}

/// Only a race may refuse an action. An acknowledged action has one event for each lot, however often it was sent.
fn check_actions(index: &HistoryIndex<'_>, out: &mut CheckResult) {
    let mut ids: HashMap<_, HashSet<_>> = HashMap::new();
    for (webhook, _) in &index.webhooks {
        ids.entry((&webhook.a, &webhook.event)).or_default().insert(&webhook.id);
    }
    for (action, at) in &index.order_actions {
        out.judged += 1;
        let (lots, event) = (&action.lots, &action.event);
        if !action.ok && !action.raced {
            out.fail(format!("{lots:?}: the request for `{event}` was refused"), vec![*at]);
            continue;
        }
        for a in lots {
            let (found, expected) = (ids.get(&(a, event)).map_or(0, HashSet::len), usize::from(action.ok));
            if found != expected {
                let message = format!("{a}: {found} distinct `order.{event}` webhooks, expected {expected}");
                out.fail(message, vec![*at]);
            }
        }
    }
}

fn check_races(index: &HistoryIndex<'_>, out: &mut CheckResult) {
    let mut races: BTreeMap<_, (usize, Vec<Location>)> = BTreeMap::new();
    for (action, at) in index.order_actions.iter().filter(|(action, _)| action.raced) {
        let (successes, lines) = races.entry(&action.lots).or_default();
        *successes += usize::from(action.ok);
        lines.push(*at);
    }
    out.figure("races", races.len() as f64);
    for (lots, (successes, lines)) in races {
        // A run that was cut short may lack the second response.
        if successes > 1 || (successes == 0 && lines.len() > 1) {
            out.fail(format!("{lots:?}: {successes} conflicting actions succeeded"), lines);
        }
    }
}

/// The reads of a parcel are sequential and go through each of its lots, so a lot that lags shows as a step back.
fn check_parcels(index: &HistoryIndex<'_>, out: &mut CheckResult) {
    let mut latest = HashMap::new();
    for (parcel, at) in &index.parcels {
        out.judged += 1;
        let (lots, statuses) = (&parcel.lots, &parcel.statuses);
        let step_of = |status: &String| ORDER_STATUSES.iter().position(|known| known == status);
        let step = statuses.first().and_then(step_of);
        // Before checkout, a lot is not yet shown with the others.
        let is_whole = statuses.len() == lots.len() || step == Some(0);
        if step.is_none() || !is_whole || statuses.iter().any(|status| step_of(status) != step) {
            out.fail(format!("{lots:?}: the lots of one parcel are {statuses:?}"), vec![*at]);
        } else if let Some((before, earlier)) = latest.insert(lots, (step, *at))
            && step < before
        {
            out.fail(
                format!("{lots:?}: the parcel went back to {statuses:?}"),
                vec![earlier, *at],
            );
        }
    }
    out.figure("parcels", latest.len() as f64);
}

fn check_sales(books: &SellerBooks, at: Location, out: &mut CheckResult) {
    let mut orders: BTreeMap<_, Vec<&BookedOrder>> = BTreeMap::new();
    for order in &books.orders {
        orders.entry(&order.a).or_default().push(order);
    }
    for sale in &books.sales {
        out.judged += 1;
        match orders.remove(&sale.a).unwrap_or_default()[..] {
            [order] if order.buyer == sale.winner && u64::try_from(order.amount) == Ok(sale.price) => {}
            [_] => out.fail(format!("{}: the listed order differs from the sale", sale.a), vec![at]),
            ref found => out.fail(format!("{}: the sale has {} orders", sale.a, found.len()), vec![at]),
        }
    }
    for a in orders.keys() {
        out.fail(format!("{a}: a listed order has no sale"), vec![at]);
    }
}

fn check_ledger(books: &SellerBooks, at: Location, out: &mut CheckResult) {
    out.judged += books.entries.len() as u64;
    for entry in books.entries.iter().filter(|entry| entry.values().sum::<i64>() != 0) {
        out.fail(format!("a ledger entry does not balance: {entry:?}"), vec![at]);
    }
    let entries = books.entries.iter().flatten();
    let from_entries = total(entries.map(|(account, amount)| (account.as_str(), *amount)));
    let from_orders = total(books.orders.iter().flat_map(position));
    for (source, expected) in [("entries", from_entries), ("orders", from_orders)] {
        if books.balances != expected {
            let message = format!(
                "the balances are {:?}, but the {source} give {expected:?}",
                books.balances
            );
            out.fail(message, vec![at]);
        }
    }
}

/// What an order contributes to each account. The workload pays sellers directly, and cancels only unpaid orders.
fn position(order: &BookedOrder) -> Vec<(&'static str, i64)> {
    let (due, commission) = (order.amount + order.shipping_fee, order.commission);
    let mut postings = match order.status.as_str() {
        "canceled" => return Vec::new(),
        "paid" | "shipped" | "delivered" => {
            vec![
                ("seller_cash", due),
                ("commission", commission),
                ("commission_owed", -commission),
            ]
        }
        _ => vec![("receivable", due)],
    };
    postings.extend([("sales", -order.amount), ("shipping", -order.shipping_fee)]);
    postings
}

/// Sums by account, and omits accounts at zero.
pub(super) fn total<'a>(postings: impl Iterator<Item = (&'a str, i64)>) -> Postings {
    let mut sums = Postings::new();
    for (account, amount) in postings {
        *sums.entry(account.into()).or_default() += amount;
    }
    sums.retain(|_, amount| *amount != 0);
    sums
}
