//! Double-entry bookkeeping, from the seller's point of view. Debits are positive and credits negative.
//!
//! No rule posts an entry. An order's state determines its position in every account, and an entry is the difference
//! between two positions.

use super::{debt_payment::DebtPaymentTotals, flow::Flow, ledger_v1};
use crate::state::{LineIndex, LineState, Money, Order, PaymentIndex, PaymentMethod};
use commerce_types::activity::Chargeback;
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
    /// The part of it, and of `TaxWithheld`, that the operator has not collected.
    CommissionOwed,
    /// Partial refunds, and the totals of the sales that ended after payment.
    Refunds,
    /// The part of them that buyers have not got back.
    RefundsOwed,
    /// The seller's balance with the operator. A debt is negative, and later payouts repay it. A credit is paid out.
    Debt,
    /// What banks have taken back, beyond the refunds that this has made unnecessary.
    Chargebacks,
    /// The seller's processing and dispute fees.
    Fees,
    /// What staff have charged or credited the seller.
    Adjustments,
    /// The operator's own account: their balance at the payment provider, as far as it comes from this seller.
    ProviderBalance,
    /// The operator's own account: the provider's fees.
    ProviderFees,
    /// The operator's own account: what has come in through the provider, less what has left it.
    ProviderFunds,
    /// The tax that buyers have paid on top of prices and shipping fees. `Refunds` includes what they got back of it.
    TaxCollected,
    /// What the operator takes from the seller as tax: on the sales for which the site is liable, and on commission.
    TaxWithheld,
    /// The operator's own account: what they owe tax authorities, before any remittance.
    TaxOwed,
    /// The operator's own account: the part of that which was paid through the provider.
    ProviderTax,
    /// The operator's own account: the part that was paid in another way.
    OutsideTax,
}

impl Account {
    /// Whether it belongs to the operator's books. Those accounts sum to zero among themselves.
    #[must_use]
    pub fn is_operators(self) -> bool {
        self.is_providers() || matches!(self, Self::TaxOwed | Self::ProviderTax | Self::OutsideTax)
    }

    /// Whether it changes only when the payment provider has acted.
    #[must_use]
    pub fn is_providers(self) -> bool {
        matches!(self, Self::ProviderBalance | Self::ProviderFees | Self::ProviderFunds)
    }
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
    pub(super) fn post(&mut self, debit: Account, credit: Account, amount: Money) {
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
    order.line_indexes().for_each(|at| post_sale(&mut balances, order, at));
    if order.is_v1() {
        ledger_v1::post_holds(&mut balances, order);
    } else {
        let holds = order.payments_where(|payment| payment.hold().is_some());
        holds.into_iter().for_each(|at| post_hold(&mut balances, order, at));
    }
    balances
}

/// Posts a sale, and those of its payments that did not go through the provider.
fn post_sale(balances: &mut Balances, order: &Order, at: LineIndex) {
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
    post_tax(balances, order, at);
    for funding in &line.funding {
        let holder = match order.payments[funding.payment].method {
            PaymentMethod::Direct => Account::SellerCash,
            PaymentMethod::External => Account::Escrow,
            PaymentMethod::Provider => continue,
        };
        let is_refunded = state == LineState::Refunded;
        let returned = if is_refunded { funding.amount } else { funding.refunded };
        balances.post(holder, Account::Receivable, funding.amount);
        balances.post(Account::RefundsOwed, holder, returned);
    }
    let booked = line.booked();
    balances.post(Account::Refunds, Account::RefundsOwed, booked.refunded);
    balances.post(Account::Commission, Account::CommissionOwed, booked.commission);
    if line.earning.is_some() && !state.is_ended() {
        for flow in order.marked_flows(at) {
            balances.post(Account::Debt, Account::Escrow, flow.entitlement());
            balances.post(Account::CommissionOwed, Account::Escrow, flow.fees());
        }
    }
}

/// Tax is posted from the payment on, because it changes with the address until then.
fn post_tax(balances: &mut Balances, order: &Order, at: LineIndex) {
    let line = &order.lines[at];
    balances.post(Account::Receivable, Account::TaxCollected, line.added_tax());
    for funding in &line.funding {
        let tax = line.site_tax(funding);
        let holder = match order.payments[funding.payment].method {
            PaymentMethod::Provider => Account::ProviderTax,
            PaymentMethod::Direct | PaymentMethod::External => Account::OutsideTax,
        };
        balances.post(Account::TaxWithheld, Account::CommissionOwed, tax);
        balances.post(holder, Account::TaxOwed, tax);
    }
}

/// Posts only what the provider has done, so `ProviderBalance` follows its balance.
fn post_hold(balances: &mut Balances, order: &Order, at: PaymentIndex) {
    let payment = &order.payments[at];
    let flows = order.flows_of_payment(at);
    let mut own = Balances::default();
    flows.iter().for_each(|flow| post_flow(&mut own, order, flow));

    let disputed = [Chargeback::Open, Chargeback::Won, Chargeback::Lost].map(|state| payment.withdrawn(state));
    let taken = disputed.into_iter().sum::<Money>() + payment.refunded_outside();
    own.post(Account::ProviderFunds, Account::ProviderBalance, taken);
    let unexplained = taken.excess_over(flows.iter().map(|flow| flow.covered).sum());
    let held = unexplained.min(Money::from_balance(own.of(Account::Escrow)));
    own.post(Account::Chargebacks, Account::Escrow, held);
    own.post(Account::Chargebacks, Account::Debt, unexplained - held);

    let fees = payment.facts.fee.unwrap_or_default() + payment.dispute_fees();
    own.post(Account::ProviderFees, Account::ProviderBalance, fees);
    // The terms of earlier lots did not pass this fee on.
    if flows
        .iter()
        .any(|flow| order.lines[flow.line].terms.deadlines.is_some())
    {
        own.post(Account::Fees, Account::Debt, payment.dispute_fees());
    }
    *balances = own.plus(balances);
}

fn post_flow(balances: &mut Balances, order: &Order, flow: &Flow) {
    let line = &order.lines[flow.line];
    balances.post(Account::Escrow, Account::Receivable, flow.amount);
    balances.post(Account::RefundsOwed, Account::Escrow, flow.returned());
    balances.post(Account::SellerCash, Account::Escrow, flow.paid + flow.paid_by_hand);
    balances.post(Account::Escrow, Account::SellerCash, flow.reversed);
    balances.post(Account::Debt, Account::Escrow, flow.repaid);
    balances.post(Account::Escrow, Account::Debt, flow.debt());
    if line.has_left_escrow() {
        balances.post(Account::CommissionOwed, Account::Escrow, flow.fees());
    }
    if line.payment() == Some(flow.payment) {
        balances.post(Account::Fees, Account::CommissionOwed, flow.processing_fee);
        balances.post(Account::Fees, Account::Debt, line.processing_fee - flow.processing_fee);
    }
    let received = flow.amount + flow.reversed;
    let sent = flow.paid + flow.refunded;
    balances.post(Account::ProviderBalance, Account::ProviderFunds, received);
    balances.post(Account::ProviderFunds, Account::ProviderBalance, sent);
}

fn post_debt_payments(balances: &mut Balances, totals: &DebtPaymentTotals) {
    let fees = totals.fee + totals.dispute_fees;
    balances.post(Account::Debt, Account::SellerCash, totals.paid);
    balances.post(Account::SellerCash, Account::Debt, totals.returned);
    balances.post(Account::Escrow, Account::Debt, totals.held);
    balances.post(Account::Fees, Account::Debt, totals.dispute_fees);
    balances.post(Account::ProviderBalance, Account::ProviderFunds, totals.paid);
    balances.post(Account::ProviderFunds, Account::ProviderBalance, totals.returned);
    balances.post(Account::ProviderFees, Account::ProviderBalance, fees);
}

/// The money of a seller's ledger in one currency that belongs to no order. Its JSON is a stored format.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SellerTotals {
    /// The sum of the adjustments in the seller's favour.
    pub credited: Money,
    /// The sum of the adjustments against the seller.
    pub charged: Money,
    /// The commission on direct payments that the seller has paid the operator.
    pub commission_paid: Money,
    /// The debt that the seller has paid the operator outside the provider.
    pub debt_paid: Money,
    /// The seller's card payments of their debt.
    #[serde(default, skip_serializing_if = "crate::state::is_default")]
    pub card_payments: DebtPaymentTotals,
    /// By how much reversals have overdrawn the seller's accounts at the provider. The operator is liable for it.
    #[serde(default, skip_serializing_if = "crate::state::is_default")]
    pub overdrawn: Money,
    /// The credit in batches that are requested or accepted.
    pub credit_paying: Money,
    /// The credit that the provider has paid the seller.
    pub credit_paid: Money,
    /// The credit that the operator has paid the seller outside the provider, also by bank file.
    #[serde(default, skip_serializing_if = "crate::state::is_default")]
    pub paid_by_hand: Money,
}

impl SellerTotals {
    /// What it contributes to the seller's balances.
    #[must_use]
    pub fn position(&self) -> Balances {
        let mut balances = Balances::default();
        balances.post(Account::Debt, Account::Adjustments, self.credited);
        balances.post(Account::Adjustments, Account::Debt, self.charged);
        balances.post(Account::CommissionOwed, Account::SellerCash, self.commission_paid);
        balances.post(Account::Debt, Account::SellerCash, self.debt_paid);
        balances.post(Account::SellerCash, Account::Debt, self.overdrawn);
        post_debt_payments(&mut balances, &self.card_payments);
        balances.post(Account::Escrow, Account::Debt, self.credit_paying);
        balances.post(Account::SellerCash, Account::Debt, self.credit_paid);
        balances.post(Account::SellerCash, Account::Debt, self.paid_by_hand);
        balances.post(Account::ProviderFunds, Account::ProviderBalance, self.credit_paid);
        balances
    }
}
