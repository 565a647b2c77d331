//! G15: the ledger balances, and matches the orders and the payment provider's books.

use super::{decode, has_ended, underlying_state};
use crate::{services::Hold, world::State};
use auction::Id;
use commerce::{
    orders::model::{Line, LineState, Order, PaymentMethod, PaymentStatus},
    ports::cards::Chargeback,
};
use serde::Deserialize;
use std::collections::BTreeMap;

/// Amounts by seller and account. There is one currency.
#[derive(Debug, Default, PartialEq)]
struct Books(BTreeMap<(Id, String), i64>);

impl Books {
    fn add(&mut self, seller: &Id, account: &str, amount: i64) {
        *self.0.entry((seller.clone(), account.into())).or_default() += amount;
        self.0.retain(|_, amount| *amount != 0);
    }
}

#[derive(Deserialize)]
struct Entry {
    postings: BTreeMap<String, i64>,
}

pub(super) fn check(state: &State, orders: &[Order], found: &mut Vec<String>) {
    let (mut entries, mut balances, mut implied) = (Books::default(), Books::default(), Books::default());
    for record in state.of_kind("ledger_entry") {
        let postings = decode::<Entry>(record).postings;
        if postings.values().sum::<i64>() != 0 {
            found.push(format!("the entry {postings:?} does not balance"));
        }
        for (account, amount) in postings {
            entries.add(&record.partition, &account, amount);
        }
    }
    for record in state.of_kind("ledger_balance") {
        for (account, amount) in decode::<BTreeMap<String, i64>>(record) {
            balances.add(&record.partition, &account, amount);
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
        add_order(order, &mut |account, amount| {
            implied.add(&order.seller, account, amount);
        });
        add_holds(order, &mut holds);
    }
    if implied != balances {
        found.push(format!(
            "the orders imply {implied:?}, and the balances are {balances:?}"
        ));
    }
    for name in holds.keys().chain(state.provider.holds.keys()) {
        let (mut booked, expected) = (state.provider.holds.get(name).copied(), holds.get(name).copied());
        // A lost chargeback returns whatever has not been refunded.
        let chargeback = state.provider.intents.get(name).and_then(|intent| intent.chargeback);
        if let Some(booked) = booked.as_mut().filter(|_| chargeback == Some(Chargeback::Lost)) {
            booked.refunded = booked.refunded.max(booked.authorized);
        }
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
            "sales" | "shipping" | "receivable" => expected.add(seller, "paid", -amount),
            "refunds" | "commission" => expected.add(seller, account, *amount),
            _ => {}
        }
    }
    if hours != expected {
        found.push(format!("the hours sum to {hours:?}, and the entries to {expected:?}"));
    }
}

fn commission(line: &Line) -> u64 {
    let refunded = line.funding.first().map_or(0, |own| own.refunded);
    line.price.saturating_sub(refunded) * u64::from(line.terms.commission_bps) / 10_000
}

/// Cash comes from the payments and income from the lines, so the sum is zero only if the two agree.
fn add_order(order: &Order, add: &mut impl FnMut(&str, i64)) {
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
        .filter(|payment| payment.status == PaymentStatus::Received)
    {
        add(holder(payment.method), payment.amount as i64);
    }
    for line in order.lines.iter().filter(|line| underlying_state(line) != Canceled) {
        let (price, fee, commission) = (line.price as i64, line.shipping_fee as i64, commission(line) as i64);
        add("sales", -price);
        add("shipping", -fee);
        for (position, part) in line.funding.iter().enumerate() {
            let (method, amount) = (order.payments[part.payment].method, part.amount as i64);
            let is_held = method == PaymentMethod::Provider;
            let is_returned = line.state == Refunded || (is_held && has_ended(line));
            let returned = if is_returned { amount } else { part.refunded as i64 };
            add(holder(method), -returned);
            add("refunds", if has_ended(line) { amount } else { returned });
            add("refunds_owed", if has_ended(line) { returned - amount } else { 0 });
            if is_held && line.delivered_ms.is_some() && !has_ended(line) {
                let withheld = if position == 0 { commission } else { 0 };
                add("escrow", returned - amount);
                add("seller_cash", amount - returned - withheld);
                add("commission_owed", withheld);
            }
        }
        match underlying_state(line) {
            AwaitingCheckout | AwaitingPayment | PaymentReported => add("receivable", price + fee),
            RefundDue | Refunded => {}
            _ => {
                add("commission", commission);
                add("commission_owed", -commission);
            }
        }
    }
}

/// What the provider must have done for an order.
fn add_holds(order: &Order, holds: &mut BTreeMap<String, Hold>) {
    for (index, payment) in order.payments.iter().enumerate() {
        if payment.method != PaymentMethod::Provider || payment.status == PaymentStatus::Failed {
            continue;
        }
        let hold = holds.entry(payment.reference.clone()).or_default();
        hold.authorized += payment.amount;
        for line in &order.lines {
            let Some(position) = line.funding.iter().position(|part| part.payment == index) else {
                continue;
            };
            let part = line.funding[position];
            hold.refunded += if has_ended(line) { part.amount } else { part.refunded };
            if line.delivered_ms.is_some() && !has_ended(line) {
                hold.paid_out += part.amount - part.refunded;
                hold.commission += if position == 0 { commission(line) } else { 0 };
            }
        }
    }
}
