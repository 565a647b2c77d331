//! C21: no order is charged twice, every charge is paid out or refunded exactly once, and the ledger equals the
//! provider's records. This is G19.
//!
//! Three sources must agree: what the clients were told, the final orders and ledgers, and the provider's books.
//!
//! A sale that a disaster has interrupted may have refunds and payouts that its order has lost. C22 checks that it is
//! not charged twice. It is left out here, and so are the provider's records for its seller's ledger.

use super::c20_order_guarantees::total;
use crate::{
    check::CheckResult,
    history::{CardOrder, CardPlan, CardSale, Location, ProviderCharge, ProviderFaults},
    index::HistoryIndex,
};
use std::collections::{BTreeMap, BTreeSet};

/// A run must contain each of these.
const OUTCOMES: [&str; 7] = [
    "unpaid",
    "paid_out",
    "partly_refunded",
    "refunded",
    "reversed",
    "won",
    "lost",
];

pub(in crate::check) fn check(index: &HistoryIndex<'_>) -> CheckResult {
    let mut out = CheckResult::new("C21", "card payments settle once");
    let records = &index.payments;
    let Some(plan) = records.plan else {
        return out;
    };
    let Some(faults) = records.faults else {
        out.unknown("the final books were not recorded".into());
        return out;
    };
    let mut orders = group(&records.orders, |order| order.a.as_str());
    let mut charges = group(&records.charges, |charge| charge.amount);
    let mut expected: BTreeMap<&str, Vec<(&str, i64)>> = BTreeMap::new();
    let mut outcomes: BTreeMap<&str, u64> = BTreeMap::new();
    let interrupted: BTreeSet<_> = interrupted_sales(index).map(|sale| &sale.a).collect();
    for (sale, at) in &records.sales {
        let orders = orders.remove(sale.a.as_str()).unwrap_or_default();
        let charges = charges.remove(&sale.total).unwrap_or_default();
        if interrupted.contains(&sale.a) {
            continue;
        }
        out.judged += 1;
        let lines = orders.iter().map(|row| row.1).chain(charges.iter().map(|row| row.1));
        let verdict = match (&orders[..], &charges[..]) {
            (_, [_, _, ..]) => Err(format!("charged {} times", charges.len())),
            ([(order, _)], []) => check_uncharged(sale, order),
            ([(order, _)], [(charge, _)]) => check_charged(plan, sale, order, charge),
            _ => Err(format!("the sale has {} orders", orders.len())),
        };
        if let Err(violation) = verdict {
            out.fail(format!("{}: {violation}", sale.a), lines.chain([*at]).collect());
        }
        let postings = charges.iter().flat_map(|(charge, _)| position(sale, charge));
        expected.entry(&sale.seller).or_default().extend(postings);
        for outcome in outcomes_of(charges.first().map(|row| row.0)) {
            *outcomes.entry(outcome).or_default() += 1;
        }
    }
    for (charge, at) in charges.values().flatten() {
        out.fail(format!("{}: no sale has this charge's amount", charge.id), vec![*at]);
    }
    check_ledgers(index, expected, &mut out);
    check_coverage(index, plan, faults, &outcomes, &mut out);
    out
}

fn interrupted_sales<'h>(index: &HistoryIndex<'h>) -> impl Iterator<Item = &'h CardSale> {
    let sales = index.payments.sales.iter().map(|(sale, _)| *sale);
    sales.filter(|sale| sale.interrupted)
}

fn group<'h, T, K: Ord>(rows: &[(&'h T, Location)], key: impl Fn(&'h T) -> K) -> BTreeMap<K, Vec<(&'h T, Location)>> {
    let mut groups: BTreeMap<K, Vec<_>> = BTreeMap::new();
    for (row, at) in rows {
        groups.entry(key(row)).or_default().push((*row, *at));
    }
    groups
}

type Verdict = Result<(), String>;

fn expect<T: PartialEq + std::fmt::Debug>(what: &str, found: T, expected: T) -> Verdict {
    match found == expected {
        true => Ok(()),
        false => Err(format!("{what}: {found:?}, expected {expected:?}")),
    }
}

fn check_uncharged(sale: &CardSale, order: &CardOrder) -> Verdict {
    expect(
        "the state of an order without a charge",
        order.state.as_str(),
        "canceled",
    )?;
    expect("an acknowledged cancellation", sale.ended, true)
}

fn check_charged(plan: &CardPlan, sale: &CardSale, order: &CardOrder, charge: &ProviderCharge) -> Verdict {
    let partial: i64 = sale.refunds.iter().sum();
    let is_ended = sale.ended || is_lost(charge);
    let state = if is_ended { "refunded" } else { "delivered" };
    expect("the state of a charged order", order.state.as_str(), state)?;
    expect("the order's total", order.total, charge.amount)?;
    expect("the order's partial refunds", order.refunded, partial)?;
    expect("the order's chargeback", &order.chargeback, &charge.chargeback)?;

    let mut due = sale.refunds.clone();
    due.extend(sale.ended.then_some(sale.total - partial));
    for refund in &charge.refunds {
        let position = due.iter().position(|amount| amount == refund);
        due.swap_remove(position.ok_or_else(|| format!("a refund of {refund} was made twice, or was never due"))?);
    }
    // The bank has returned whatever had not been refunded.
    if !is_lost(charge) {
        expect("refunds that were not made", &due[..], &[])?;
    }

    match &charge.transfers[..] {
        [] => {}
        [transfer] => expect("the payout's recipient", &transfer.to, &sale.seller)?,
        several => return Err(format!("paid out {} times", several.len())),
    }
    let commission = (sale.price - partial).max(0) * plan.commission_bps / 10_000;
    let payout = (!is_ended).then_some(sale.total - partial - commission);
    expect("the seller has received", paid_out(charge), payout.unwrap_or(0))?;
    expect("the order's payout", order.paid_out, payout)
}

fn is_lost(charge: &ProviderCharge) -> bool {
    charge.chargeback.as_deref() == Some("lost")
}

/// What the seller has kept of a charge.
fn paid_out(charge: &ProviderCharge) -> i64 {
    let transfers = charge.transfers.iter();
    transfers.map(|it| it.amount - it.reversals.iter().sum::<i64>()).sum()
}

/// What the buyer has got back.
fn returned(charge: &ProviderCharge) -> i64 {
    if is_lost(charge) {
        charge.amount
    } else {
        charge.refunds.iter().sum()
    }
}

/// What the provider's record of a settled charge implies for the ledger. The operator has kept the rest.
fn position(sale: &CardSale, charge: &ProviderCharge) -> [(&'static str, i64); 5] {
    [
        ("sales", -sale.price),
        ("shipping", sale.price - charge.amount),
        ("seller_cash", paid_out(charge)),
        ("refunds", returned(charge)),
        ("commission", charge.amount - returned(charge) - paid_out(charge)),
    ]
}

fn check_ledgers(index: &HistoryIndex<'_>, mut expected: BTreeMap<&str, Vec<(&str, i64)>>, out: &mut CheckResult) {
    for (ledger, at) in &index.payments.ledgers {
        let entries = ledger.entries.iter().flatten();
        let from_entries = total(entries.map(|(account, amount)| (account.as_str(), *amount)));
        let from_provider = total(expected.remove(ledger.seller.as_str()).into_iter().flatten());
        let mut sources = vec![("entries", from_entries)];
        if interrupted_sales(index).all(|sale| sale.seller != ledger.seller) {
            sources.push(("provider's records", from_provider));
        }
        for (source, sums) in sources {
            if ledger.balances != sums {
                let (seller, balances) = (&ledger.seller, &ledger.balances);
                let message = format!("{seller}: the balances are {balances:?}, but the {source} give {sums:?}");
                out.fail(message, vec![*at]);
            }
        }
    }
    for seller in expected.keys() {
        out.unknown(format!("{seller}: the ledger was not recorded"));
    }
}

fn outcomes_of(charge: Option<&ProviderCharge>) -> Vec<&str> {
    let Some(charge) = charge else {
        return vec!["unpaid"];
    };
    let refunded: i64 = charge.refunds.iter().sum();
    let candidates = [
        ("paid_out", paid_out(charge) > 0),
        ("partly_refunded", (1..charge.amount).contains(&refunded)),
        ("refunded", refunded == charge.amount),
        ("reversed", charge.transfers.iter().any(|it| !it.reversals.is_empty())),
    ];
    let found = candidates.into_iter().filter(|(_, applies)| *applies);
    found
        .map(|(name, _)| name)
        .chain(charge.chargeback.as_deref())
        .collect()
}

fn check_coverage(
    index: &HistoryIndex<'_>,
    plan: &CardPlan,
    faults: &ProviderFaults,
    outcomes: &BTreeMap<&str, u64>,
    out: &mut CheckResult,
) {
    let stops = index
        .nemesis
        .iter()
        .filter(|(nem, _)| nem.ev == "stop" && nem.eff == "installed");
    let kills = stops.filter(|(nem, _)| nem.f.starts_with("kill")).count() as u64;
    out.figure("kills", kills as f64);
    out.figure("provider_faults", faults.counts.values().sum::<u64>() as f64);
    for (what, found, required) in [("sales", out.judged, plan.sales), ("kills", kills, plan.kills)] {
        if found < required {
            out.unknown(format!("only {found} of {required} {what}"));
        }
    }
    for fault in &plan.faults {
        if faults.counts.get(fault).is_none_or(|count| *count == 0) {
            out.unknown(format!("the provider's fault `{fault}` never happened"));
        }
    }
    for outcome in OUTCOMES {
        match outcomes.get(outcome) {
            Some(count) => out.figure(outcome, *count as f64),
            None => out.unknown(format!("no sale had the outcome `{outcome}`")),
        }
    }
}

#[cfg(test)]
mod tests;
