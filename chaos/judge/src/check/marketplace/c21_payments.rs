//! C21: no order is charged twice, every charge is paid out or refunded exactly once, and the ledger equals the
//! provider's records. No party spends the operator's money, and every order ends. These are G19, G23 and G24.
//!
//! This file checks each sale. [`books`] checks each seller and the site.
//!
//! Three sources must agree: what the clients were told, the final orders and ledgers, and the provider's books.
//!
//! A sale that a disaster has interrupted may have refunds and payouts that its order has lost. C22 checks that it is
//! not charged twice. It is left out here, and so are the provider's records for its seller's ledger.
//!
//! The rules:
//!
//! - A sale has at most one charge, and each charge has a sale. A sale without a charge was cancelled.
//! - The provider has made exactly the acknowledged refunds. A lost chargeback replaces those that it overtook.
//! - A charge has at most one payout, to its seller. After reversals, the seller keeps the total less refunds,
//!   commission and repaid debt, or nothing if the sale has ended. What they keep of a `withdrawn` payout is their
//!   debt.
//! - With `has_batches`, a charge has no payout. A seller's batches leave nothing in their balance, and never exceed
//!   what their sales earned before refunds.
//! - The order shows the same refunds, payout and chargeback, and has no unfinished transfer.
//! - Each seller's balances equal the sum of the entries, and also the amounts that the provider's books imply.
//!   Together they equal the provider's balance, and reconciliation reports no difference.
//! - Until the operator acts, no `held` sale is paid out, and a seller's refunds and payouts never exceed their
//!   charges. This is checked after each of the provider's transactions, leaving out fees, chargebacks and Dashboard
//!   refunds.
//! - An `unpayable` sale is not charged. Only a failed card or a lost chargeback earns a strike.
//!
//! C21 is *unknown* with fewer sales or kills than `card_plan` requires, or if one of its `faults` never happened. It
//! also needs an unpaid sale, a payout, a partial and a full refund, a won and a lost chargeback, a reversal unless it
//! has batches, and each of the plan's `schemes`.

mod books;

use crate::{
    check::CheckResult,
    history::{CardAudit, CardOrder, CardPlan, CardSale, Location, ProviderCharge, ProviderFaults},
    index::HistoryIndex,
};
use books::SellerRecords;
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
    let Some((faults, audit)) = records.faults.zip(records.audit) else {
        out.unknown("the final books were not recorded".into());
        return out;
    };
    let mut orders = group(&records.orders, |order| order.a.as_str());
    let mut charges = group(&records.charges, |charge| charge.amount);
    let mut expected: BTreeMap<&str, SellerRecords> = BTreeMap::new();
    let mut outcomes: BTreeMap<&str, u64> = BTreeMap::new();
    let interrupted: BTreeSet<_> = interrupted_sales(index).map(|sale| &sale.a).collect();
    for (sale, at) in &records.sales {
        let orders = orders.remove(sale.a.as_str()).unwrap_or_default();
        let mut charges = charges.remove(&sale.total).unwrap_or_default();
        if let [(order, _)] = orders[..] {
            remove_late_payments(sale, order, &mut charges);
        }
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
        let charge = charges.first().map(|row| row.0);
        if let Err(violation) = check_protections(sale, charge, audit).and(verdict) {
            out.fail(format!("{}: {violation}", sale.a), lines.chain([*at]).collect());
        }
        let seller = expected.entry(&sale.seller).or_default();
        charges.iter().for_each(|(charge, _)| seller.add(plan, sale, charge));
        for outcome in outcomes_of(charge).into_iter().chain([sale.scheme.as_str()]) {
            *outcomes.entry(outcome).or_default() += 1;
        }
    }
    for (charge, at) in charges.values().flatten() {
        out.fail(format!("{}: no sale has this charge's amount", charge.id), vec![*at]);
    }
    if plan.has_batches {
        for _ in records.ledgers.iter().flat_map(|(ledger, _)| &ledger.credits) {
            *outcomes.entry("paid_out").or_default() += 1;
        }
    }
    books::check(index, plan, audit, expected, &mut out);
    check_coverage(index, plan, faults, &outcomes, &mut out);
    out
}

/// Each raced page may leave one charge besides the order's own, which must have been refunded in full.
fn remove_late_payments(sale: &CardSale, order: &CardOrder, charges: &mut Vec<(&ProviderCharge, Location)>) {
    let own = usize::from(order.state != "canceled");
    for _ in 0..sale.raced_pages.min(charges.len().saturating_sub(own)) {
        if let Some(late) = charges.iter().position(|(charge, _)| charge.refunds == [charge.amount]) {
            charges.remove(late);
        }
    }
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

/// A held payout is not made, and a buyer neither pays for an unpayable sale nor earns an undeserved strike.
fn check_protections(sale: &CardSale, charge: Option<&ProviderCharge>, audit: &CardAudit) -> Verdict {
    let mut payouts = charge.iter().flat_map(|charge| &charge.transfers);
    if sale.held && payouts.any(|payout| payout.position < audit.operator_from) {
        return Err("paid out before the operator released it".into());
    }
    if sale.unpayable && charge.is_some() {
        return Err("charged although the seller cannot be paid".into());
    }
    // The workload cancels a payable sale only after its card has failed.
    let is_buyers_fault = charge.map_or(!sale.unpayable, is_lost);
    if !is_buyers_fault && audit.strikes.contains(&sale.a) {
        return Err("the buyer has a strike without being at fault".into());
    }
    Ok(())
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
    let is_ended = sale.ended || (is_lost(charge) && returned(charge) == charge.amount);
    let state = match charge.chargeback.as_deref() {
        Some("open") => "disputed",
        _ if is_ended => "refunded",
        _ => "delivered",
    };
    // A lost chargeback over part of a sale counts as a partial refund.
    let granted = if is_ended { partial } else { partial + lost(charge) };
    expect("the transfers that no action has finished", &order.unfinished[..], &[])?;
    expect("the state of a charged order", order.state.as_str(), state)?;
    expect("the order's total", order.total, charge.amount)?;
    expect("the order's partial refunds", order.refunded, granted)?;
    expect("the order's chargeback", &order.chargeback, &charge.chargeback)?;

    let mut due = sale.refunds.clone();
    due.extend(sale.ended.then_some(sale.total - partial));
    for refund in &charge.refunds {
        let position = due.iter().position(|amount| amount == refund);
        due.swap_remove(position.ok_or_else(|| format!("a refund of {refund} was made twice, or was never due"))?);
    }
    // The bank has returned whatever had not been refunded.
    if !(is_lost(charge) && is_ended) {
        expect("refunds that were not made", &due[..], &[])?;
    }

    match &charge.transfers[..] {
        [] => {}
        _ if plan.has_batches => return Err("paid out outside a batch".into()),
        [transfer] => expect("the payout's recipient", &transfer.to, &sale.seller)?,
        several => return Err(format!("paid out {} times", several.len())),
    }
    let payout = (!is_ended).then_some(sale.total - granted - commission(plan, sale, granted));
    // What a seller keeps of a withdrawn payout must appear as their debt, which `books` checks, like the batches.
    if !sale.withdrawn && !plan.has_batches {
        let due = (payout.unwrap_or(0) - order.repaid).max(0);
        expect("the seller has received", paid_out(charge), due)?;
    }
    expect("the order's payout", order.paid_out, payout)
}

fn commission(plan: &CardPlan, sale: &CardSale, refunded: i64) -> i64 {
    (sale.price - refunded).max(0) * plan.commission_bps / 10_000
}

fn is_lost(charge: &ProviderCharge) -> bool {
    charge.chargeback.as_deref() == Some("lost")
}

/// What the seller has kept of a charge.
fn paid_out(charge: &ProviderCharge) -> i64 {
    let transfers = charge.transfers.iter();
    transfers.map(|it| it.amount - it.reversals.iter().sum::<i64>()).sum()
}

/// What the bank has returned to the buyer for good.
fn lost(charge: &ProviderCharge) -> i64 {
    if is_lost(charge) { charge.disputed } else { 0 }
}

/// The part of the charge that the buyer has got back.
fn returned(charge: &ProviderCharge) -> i64 {
    charge.amount.min(charge.refunds.iter().sum::<i64>() + lost(charge))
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
    for outcome in OUTCOMES.into_iter().chain(plan.schemes.iter().map(String::as_str)) {
        match outcomes.get(outcome) {
            Some(count) => out.figure(outcome, *count as f64),
            None if plan.has_batches && outcome == "reversed" => {}
            None => out.unknown(format!("no sale had the outcome `{outcome}`")),
        }
    }
}

#[cfg(test)]
mod tests;
