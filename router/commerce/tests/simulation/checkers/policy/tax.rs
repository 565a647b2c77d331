//! No charge lacks its tax, and the ledger and the tax service have the tax of what buyers have not got back.

use crate::{
    cards::{processor::Intent, tax::RATE_PPM},
    checkers::{
        decode,
        ledger::{Books, kept_tax},
    },
    world::State,
};
use auction::{Currency, Id};
use commerce::identity::invoices::{Invoice, MonthlyCommission};
use commerce::orders::{
    model::{Order, PaymentIndex},
    records::LedgerEntry,
};
use commerce_types::tax::{TaxEntryKind, TaxKind, TaxPosting};
use std::collections::{BTreeMap, BTreeSet};

pub(crate) fn check(state: &State, orders: &[Order], found: &mut Vec<String>) {
    check_ledgers(state, found);
    check_invoices(state, found);
    check_bill(state, orders, found);
    for (hold, charge) in state
        .processor
        .charges()
        .filter(|(_, charge)| charge.lots.iter().any(|lot| lot.tax.is_some()))
    {
        if charge.amount != expected_amount(charge) {
            found.push(format!("{hold} has the wrong tax: {charge:?}"));
        }
    }
    for order in orders.iter().filter(|_| state.is_wound_down) {
        for at in order.payments_where(|payment| payment.hold().is_some() && !payment.tax.quote.is_empty()) {
            found.extend(check_service(state, order, at));
        }
    }
}

/// After their first checkout, a buyer can change it ten times, and once more for each lot.
fn check_bill(state: &State, orders: &[Order], found: &mut Vec<String>) {
    for order in orders {
        for line in &order.lines {
            let streets = state.processor.tax.quoted_streets.get(&line.transfer_name());
            let count = streets.map_or(0, BTreeSet::len);
            if count > 11 + order.lines.len() {
                found.push(format!("{} was quoted for {count} addresses", line.auction));
            }
        }
    }
}

fn expected_amount(charge: &Intent) -> u64 {
    let mut sum = 0;
    for lot in &charge.lots {
        let sale = lot.tax.as_ref().and_then(|tax| tax.terms.sale);
        let rate_ppm = sale
            .filter(|sale| !sale.is_inclusive)
            .map_or(0, |_| u64::from(RATE_PPM));
        for amount in [lot.price, lot.shipping_fee] {
            sum += amount + (amount * rate_ppm + 500_000) / 1_000_000;
        }
    }
    sum
}

/// `ledger` compares `tax_withheld` with the orders.
fn check_ledgers(state: &State, found: &mut Vec<String>) {
    let mut reported = Books::default();
    for record in state.of_kind("ledger_entry") {
        let rows = decode::<LedgerEntry>(record).tax;
        for row in rows.iter().filter(|row| row.kind != TaxKind::SellerSale) {
            reported.add(&record.partition, "tax_owed", -row.tax);
            reported.add(&record.partition, "tax_withheld", row.tax);
        }
    }
    let mut stored = Books::stored(state);
    stored
        .0
        .retain(|(_, account), _| account == "tax_owed" || account == "tax_withheld");
    if reported != stored {
        found.push(format!(
            "the tax rows sum to {reported:?}, and the balances are {stored:?}"
        ));
    }
}

/// Invoices and their drafts add up to the ledger's commission, and no number is used twice.
fn check_invoices(state: &State, found: &mut Vec<String>) {
    let mut missing = BTreeMap::<String, [i64; 2]>::new();
    let mut add = |seller: &Id, currency: Currency, rows: &[TaxPosting], sign: i64| {
        for row in rows {
            let key = format!("{seller} {} {:?} {}", currency.as_str(), row.kind, row.rate_ppm);
            let sums = missing.entry(key).or_default();
            sums[0] += sign * row.taxable;
            sums[1] += sign * row.tax;
        }
    };
    for record in state.of_kind("ledger_entry") {
        let mut entry = decode::<LedgerEntry>(record);
        entry
            .tax
            .retain(|row| matches!(row.kind, TaxKind::Commission | TaxKind::ReverseCharge));
        add(&record.partition, entry.currency, &entry.tax, 1);
    }
    for record in state.of_kind("invoice_book") {
        let drafts = decode::<serde_json::Value>(record)["drafts"].take();
        for draft in serde_json::from_value::<Vec<MonthlyCommission>>(drafts).unwrap() {
            add(&record.partition, draft.currency, &draft.lines, -1);
        }
    }
    let mut numbers = BTreeSet::new();
    for record in state.of_kind("commission_invoice") {
        let Invoice { number, commission, .. } = decode::<Invoice>(record);
        add(&record.partition, commission.currency, &commission.lines, -1);
        if let Some(number) = numbers.replace(number) {
            found.push(format!("two invoices have the number {number}"));
        }
    }
    missing.retain(|_, sums| *sums != [0, 0]);
    if !missing.is_empty() {
        found.push(format!("the invoices differ from the ledger by {missing:?}"));
    }
}

fn check_service(state: &State, order: &Order, at: PaymentIndex) -> Option<String> {
    let hold = order.payments[at].reference();
    let entries = state.processor.tax.entries.get(hold).map_or(&[][..], Vec::as_slice);
    let signed = entries.iter().map(|entry| match entry.kind {
        TaxEntryKind::Reversal => -(entry.amount.tax as i64),
        TaxEntryKind::Sale | TaxEntryKind::Undo(_) => entry.amount.tax as i64,
    });
    let recorded: i64 = signed.sum();
    let mut kept = 0;
    for line in &order.lines {
        for part in line.funding.iter().filter(|part| part.payment == at) {
            kept += kept_tax(line, part) as i64;
        }
    }
    (entries.is_empty() || recorded != kept)
        .then(|| format!("the tax service has {entries:?} for {hold}, whose tax is {kept}"))
}
