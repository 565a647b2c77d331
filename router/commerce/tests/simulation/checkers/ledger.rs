//! G15: the ledger balances, and matches the orders and the payment provider's books.
//!
//! With a card processor, `balance` checks the accounts that depend on what the processor has done.

use super::{decode, has_ended, underlying_state};
use crate::{services::Hold, world::State};
use auction::Id;
use commerce::orders::model::{Funding, Line, LineState, Order, PaymentMethod, PaymentStatus, PayoutState};
use commerce_types::tax::Liability;
use serde::Deserialize;
use std::collections::BTreeMap;

/// The accounts that follow from the lines alone.
const SALE_ACCOUNTS: [&str; 7] = [
    "tax_collected",
    "tax_withheld",
    "receivable",
    "sales",
    "shipping",
    "refunds",
    "commission",
];

/// Amounts by seller and account. There is one currency.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Books(pub(super) BTreeMap<(Id, String), i64>);

impl Books {
    /// The stored balances.
    pub(super) fn stored(state: &State) -> Books {
        let mut balances = Books::default();
        for record in state.of_kind("ledger_balance") {
            for (account, amount) in decode::<BTreeMap<String, i64>>(record) {
                balances.add(&record.partition, &account, amount);
            }
        }
        balances
    }

    pub(super) fn of(&self, seller: &Id, account: &str) -> i64 {
        self.0.get(&(seller.clone(), account.into())).copied().unwrap_or(0)
    }

    pub(super) fn add(&mut self, seller: &Id, account: &str, amount: i64) {
        *self.0.entry((seller.clone(), account.into())).or_default() += amount;
        self.0.retain(|_, amount| *amount != 0);
    }
}

#[derive(Deserialize)]
struct Entry {
    postings: BTreeMap<String, i64>,
}

pub(super) fn check(state: &State, orders: &[Order], found: &mut Vec<String>) {
    let (mut entries, mut balances, mut implied) = (Books::default(), Books::stored(state), Books::default());
    for record in state.of_kind("ledger_entry") {
        let postings = decode::<Entry>(record).postings;
        if postings.values().sum::<i64>() != 0 {
            found.push(format!("the entry {postings:?} does not balance"));
        }
        for (account, amount) in postings {
            entries.add(&record.partition, &account, amount);
        }
    }
    if entries != balances {
        found.push(format!(
            "the entries sum to {entries:?}, and the balances are {balances:?}"
        ));
    }
    check_hours(state, &entries, found);
    let mut holds = BTreeMap::new();
    for order in orders {
        let mut add = |account: &str, amount| implied.add(&order.seller, account, amount);
        add_order(order, !state.has_cards, &mut add);
        if !state.has_cards {
            add_holds(order, &mut holds);
            add_provider_balance(order, &mut add);
        }
    }
    for books in [&mut implied, &mut balances].into_iter().filter(|_| state.has_cards) {
        books
            .0
            .retain(|(_, account), _| SALE_ACCOUNTS.contains(&account.as_str()));
    }
    if implied != balances {
        found.push(format!(
            "the orders imply {implied:?}, and the balances are {balances:?}"
        ));
    }
    for name in holds.keys().chain(state.provider.holds.keys()) {
        let (booked, expected) = (state.provider.holds.get(name).copied(), holds.get(name).copied());
        if booked != expected {
            found.push(format!(
                "the provider has {booked:?} for {name}, and its order {expected:?}"
            ));
        }
    }
    let reused = state.provider.reused_keys.iter();
    found.extend(reused.map(|key| format!("the key {key} came with different arguments")));
}

/// The hourly totals of the sales report sum to what the entries do.
fn check_hours(state: &State, entries: &Books, found: &mut Vec<String>) {
    let (mut hours, mut expected) = (Books::default(), Books::default());
    for record in state.of_kind("ledger_hour") {
        for (figure, amount) in decode::<BTreeMap<String, i64>>(record) {
            hours.add(&record.partition, &figure, amount);
        }
    }
    for ((seller, account), amount) in &entries.0 {
        match account.as_str() {
            "sales" | "shipping" | "tax_collected" | "receivable" => expected.add(seller, "paid", -amount),
            "refunds" | "commission" => expected.add(seller, account, *amount),
            _ => {}
        }
    }
    if hours != expected {
        found.push(format!("the hours sum to {hours:?}, and the entries to {expected:?}"));
    }
}

fn adds_tax(line: &Line) -> bool {
    line.terms
        .tax
        .and_then(|terms| terms.sale)
        .is_some_and(|sale| !sale.is_inclusive)
}

/// The tax in what the buyer has not been granted back of one payment.
pub(super) fn kept_tax(line: &Line, part: &Funding) -> u64 {
    let kept = if has_ended(line) {
        0
    } else {
        part.amount.get() - part.refunded.get()
    };
    (part.tax.get() * kept).div_ceil(part.amount.get().max(1))
}

fn sites_sale_tax(line: &Line, part: &Funding) -> u64 {
    let sale = line.terms.tax.and_then(|terms| terms.sale);
    sale.filter(|sale| sale.liability == Liability::Site)
        .map_or(0, |_| kept_tax(line, part))
}

/// The tax that the site takes from one of a line's payments.
pub(super) fn withheld_tax(line: &Line, position: usize) -> i64 {
    let terms = line.terms.tax.filter(|_| position == 0 && !has_ended(line));
    let on_commission = terms.map_or(0, |terms| {
        (commission(line) * u64::from(terms.commission_ppm) + 500_000) / 1_000_000
    });
    (sites_sale_tax(line, &line.funding[position]) + on_commission) as i64
}

pub(super) fn all_withheld_tax(line: &Line) -> i64 {
    (0..line.funding.len())
        .map(|position| withheld_tax(line, position))
        .sum()
}

pub(super) fn commission(line: &Line) -> u64 {
    let mut refunded = line.funding.first().map_or(0, |own| own.refunded.get());
    let mut affordable = u64::MAX;
    if let Some((terms, own)) = line.terms.tax.zip(line.funding.first()).filter(|_| !has_ended(line)) {
        let left = own.amount.get() - refunded - sites_sale_tax(line, own);
        affordable = left * 1_000_000 / (1_000_000 + u64::from(terms.commission_ppm));
        if adds_tax(line) {
            refunded -= own.tax.get() - kept_tax(line, own);
        }
    }
    let price = line.price.get().saturating_sub(refunded);
    let share = price * u64::from(line.terms.commission_bps) / 10_000;
    share.max(line.terms.min_commission.get()).min(price).min(affordable)
}

fn add_tax(line: &Line, add: &mut impl FnMut(&str, i64)) {
    for part in line.funding.iter().filter(|_| adds_tax(line)) {
        add("tax_collected", -(part.tax.get() as i64));
    }
    add("tax_withheld", all_withheld_tax(line));
    add("commission_owed", -all_withheld_tax(line));
}

/// Only a lot that never shipped may wait for a confirmation.
fn earns_payout(order: &Order, line: &Line) -> bool {
    let has_shipped = line.parcel.is_some_and(|at| order.parcels[at].shipped_ms.is_some());
    line.delivered_ms.is_some() && !has_ended(line) && (has_shipped || line.payout != PayoutState::AwaitsConfirmation)
}

/// Except in the first format, the ledger also has what is left of each hold.
fn add_provider_balance(order: &Order, add: &mut impl FnMut(&str, i64)) {
    let mut holds = BTreeMap::new();
    add_holds(order, &mut holds);
    for hold in holds.values().filter(|_| !order.is_v1()) {
        let left = (hold.authorized + hold.commission) as i64 - (hold.paid_out + hold.refunded) as i64;
        add("provider_balance", left);
        add("provider_funds", -left);
    }
}

/// Cash comes from the payments and income from the lines, so the sum is zero only if the two agree. The cash at the
/// provider is left out unless `has_holds`.
pub(super) fn add_order(order: &Order, has_holds: bool, add: &mut impl FnMut(&str, i64)) {
    use LineState::*;
    let holder = |method| {
        if method == PaymentMethod::Direct {
            "seller_cash"
        } else {
            "escrow"
        }
    };
    for payment in order
        .payments
        .iter()
        .filter(|payment| payment.status() == PaymentStatus::Received)
        .filter(|payment| has_holds || payment.method != PaymentMethod::Provider)
    {
        add(holder(payment.method), payment.amount.get() as i64);
    }
    for line in order.lines.iter().filter(|line| underlying_state(line) != Canceled) {
        let (price, fee, commission) = (
            line.price.get() as i64,
            line.shipping_fee.get() as i64,
            commission(line) as i64,
        );
        add("sales", -price);
        add("shipping", -fee);
        for (position, part) in line.funding.iter().enumerate() {
            let (method, amount) = (order.payments[part.payment].method, part.amount.get() as i64);
            let is_held = method == PaymentMethod::Provider;
            let is_returned = line.state() == Refunded || (is_held && has_ended(line));
            let returned = if is_returned {
                amount
            } else {
                part.refunded.get() as i64
            };
            add("refunds", if has_ended(line) { amount } else { returned });
            if is_held && !has_holds {
                continue;
            }
            add(holder(method), -returned);
            add("refunds_owed", if has_ended(line) { returned - amount } else { 0 });
            if is_held && earns_payout(order, line) {
                let withheld = if position == 0 { commission } else { 0 };
                add("escrow", returned - amount);
                add("seller_cash", amount - returned - withheld);
                add("commission_owed", withheld);
            }
        }
        match underlying_state(line) {
            AwaitingCheckout | AwaitingPayment | PaymentReported => add("receivable", price + fee),
            RefundDue | Refunded => add_tax(line, add),
            _ => {
                add_tax(line, add);
                add("commission", commission);
                add("commission_owed", -commission);
            }
        }
    }
}

/// What the provider must have done for an order.
fn add_holds(order: &Order, holds: &mut BTreeMap<String, Hold>) {
    for (index, payment) in order.payments.iter().enumerate() {
        if payment.method != PaymentMethod::Provider || payment.status() == PaymentStatus::Failed {
            continue;
        }
        let hold = holds.entry(payment.reference().into()).or_default();
        hold.authorized += payment.amount.get();
        for line in &order.lines {
            let Some(position) = line.funding.iter().position(|part| part.payment.0 == index) else {
                continue;
            };
            let part = line.funding[position];
            hold.refunded += if has_ended(line) { part.amount } else { part.refunded }.get();
            if earns_payout(order, line) {
                hold.paid_out += part.amount.get() - part.refunded.get();
                hold.commission += if position == 0 { commission(line) } else { 0 };
            }
        }
    }
}
