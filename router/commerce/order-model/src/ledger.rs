//! Double-entry bookkeeping, from the seller's point of view. Debits are positive and credits negative.
//!
//! No rule posts an entry. A line's state determines its position in every account, and an entry is the difference
//! between two positions.

use super::{Funding, LineState, Order, PaymentMethod, TransferKind};
use auction::Money;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// An account of a seller's ledger in one currency. The names are a stored format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Account {
    /// What buyers still owe.
    Receivable,
    /// What the payment provider or the operator holds.
    Escrow,
    /// What the seller has received, directly or as payouts.
    SellerCash,
    /// The prices of the lots that were not cancelled unpaid.
    Sales,
    /// Their shipping fees.
    Shipping,
    /// The operator's share of paid sales.
    Commission,
    /// The part of it that the operator has not collected.
    CommissionOwed,
    /// Partial refunds, and the totals of the sales that ended after payment.
    Refunds,
    /// The part of them that buyers have not got back.
    RefundsOwed,
}

/// An amount for each account, in minor units. Accounts at zero are absent. Wide enough for any number of sales.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(transparent)]
pub struct Balances(BTreeMap<Account, i128>);

impl Balances {
    /// One account's amount.
    #[must_use]
    pub fn of(&self, account: Account) -> i128 {
        self.0.get(&account).copied().unwrap_or(0)
    }

    /// The accounts that are not at zero.
    pub fn iter(&self) -> impl Iterator<Item = (Account, i128)> {
        self.0.iter().map(|(account, amount)| (*account, *amount))
    }

    /// Whether every account is at zero.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    /// The sum with `other`.
    #[must_use]
    pub fn plus(mut self, other: &Balances) -> Balances {
        other.iter().for_each(|(account, amount)| self.add(account, amount));
        self
    }

    /// The difference from `other`.
    #[must_use]
    pub fn minus(mut self, other: &Balances) -> Balances {
        other.iter().for_each(|(account, amount)| self.add(account, -amount));
        self
    }

    /// The only way to create a balance, so the accounts always sum to zero.
    fn post(&mut self, debit: Account, credit: Account, amount: Money) {
        self.add(debit, amount.into());
        self.add(credit, -i128::from(amount));
    }

    fn add(&mut self, account: Account, amount: i128) {
        match self.of(account) + amount {
            0 => self.0.remove(&account),
            sum => self.0.insert(account, sum),
        };
    }
}

/// What an order contributes to its seller's balances.
#[must_use]
pub fn position(order: &Order) -> Balances {
    let mut balances = Balances::default();
    for line in 0..order.lines.len() {
        post_line(&mut balances, order, line);
    }
    balances
}

/// The part of a payment for a line that the buyer has got back.
fn returned(order: &Order, at: usize, funding: &Funding) -> Money {
    let payment = &order.payments[funding.payment];
    if order.lines[at].state == LineState::Refunded {
        return funding.amount;
    }
    if payment.method != PaymentMethod::Provider {
        return funding.refunded;
    }
    let done = order
        .transfers
        .iter()
        .filter(|transfer| transfer.is_done && transfer.line == at);
    let refunds = done.filter(|transfer| transfer.kind == TransferKind::Refund && transfer.hold == payment.reference);
    refunds.map(|refund| refund.amount).sum()
}

fn post_line(balances: &mut Balances, order: &Order, at: usize) {
    let line = &order.lines[at];
    let state = line.undisputed_state();
    if state == LineState::Canceled {
        return;
    }
    balances.post(Account::Receivable, Account::Sales, line.price);
    balances.post(Account::Receivable, Account::Shipping, line.shipping_fee);
    if state.is_unpaid() || state == LineState::PaymentReported {
        return;
    }
    let method_of = |payment: usize| order.payments[payment].method;
    for funding in &line.funding {
        let holder = match method_of(funding.payment) {
            PaymentMethod::Direct => Account::SellerCash,
            PaymentMethod::Provider if line.is_paid_out => Account::SellerCash,
            PaymentMethod::Provider | PaymentMethod::External => Account::Escrow,
        };
        balances.post(holder, Account::Receivable, funding.amount);
        balances.post(Account::RefundsOwed, holder, returned(order, at, funding));
    }
    if state.is_ended() {
        return balances.post(Account::Refunds, Account::RefundsOwed, line.total());
    }
    balances.post(Account::Refunds, Account::RefundsOwed, line.refunded());
    balances.post(Account::Commission, Account::CommissionOwed, line.commission());
    if line.is_paid_out && line.payment().map(method_of) == Some(PaymentMethod::Provider) {
        balances.post(Account::CommissionOwed, Account::SellerCash, line.commission());
    }
}
