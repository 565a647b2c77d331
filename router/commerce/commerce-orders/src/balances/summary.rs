//! A seller's balance, derived from their ledger and their open orders. It stores nothing.

use super::{Hold, PayoutBlock, PayoutStanding, SellerBook, book::visit_open_orders};
use async_trait::async_trait;
use auction::{AuctionId, Currency, Id};
use commerce_core::{
    context::{Operation, Transaction},
    records::Page,
    seller_status::SellerStatus,
};
use commerce_types::error::Result;
use order_model::{
    LineIndex, Money, Order, PayoutState,
    ledger::{Account, Balances},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// More currencies than exist.
const MAX_CURRENCIES: usize = 500;
const MAX_STUCK_ORDERS: usize = 100;

/// A seller's money in one currency, after commission and fees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CurrencyBalance {
    /// It waits for a delivery, or for the delay after one.
    pub pending: Money,
    /// It waits for a dispute, a confirmation, the staff or a payout account.
    pub held: Money,
    /// It is being paid out. A debt is deducted first.
    pub available: Money,
    /// The seller's debt.
    pub owed: Money,
    /// The commission on payments outside the provider, which the seller has yet to pay.
    pub commission_owed: Money,
}

/// A lot whose payout or refund needs an operator.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StuckOrder {
    /// The lot.
    pub auction: AuctionId,
    /// The offer's number.
    pub offer: u32,
    /// The lot's title.
    pub title: String,
}

/// A seller's balance.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SellerBalance {
    /// By currency code.
    pub currencies: BTreeMap<String, CurrencyBalance>,
    /// Why due payouts are not made. Always `None` with direct payments, unless the seller is banned or on hold.
    pub block: Option<PayoutBlock>,
    /// The staff's hold.
    pub hold: Option<Hold>,
    /// How long the payouts for lots that open now wait after a delivery, because the seller is new.
    pub new_seller_delay_ms: u64,
    /// The first 100 of them.
    pub stuck: Vec<StuckOrder>,
}

impl SellerBalance {
    fn add_line(&mut self, order: &Order, at: LineIndex, now_ms: u64, uncollected: &mut BTreeMap<String, Money>) {
        let (line, currency) = (&order.lines[at], order.currency.as_str());
        let is_stuck = order.has_stuck_transfer(at) || order.is_confirmation_overdue(at, now_ms);
        if is_stuck && self.stuck.len() < MAX_STUCK_ORDERS {
            self.stuck.push(StuckOrder {
                auction: line.auction.clone(),
                offer: line.offer,
                title: line.title.clone(),
            });
        }
        let balance = self.currencies.entry(currency.into()).or_default();
        for flow in order.flows(at).into_iter().filter(|_| !line.is_paid_out()) {
            *uncollected.entry(currency.into()).or_default() += flow.fees();
            let is_due = line.payout.due_ms().is_some_and(|due_ms| due_ms <= now_ms) || !flow.paying.is_zero();
            let is_stopped = matches!(self.block, Some(PayoutBlock::Banned | PayoutBlock::Held));
            let is_held = is_stopped || order.is_payout_held(at) || line.payout == PayoutState::AwaitsConfirmation;
            let sum = match is_due {
                _ if is_held => &mut balance.held,
                true if self.block.is_some() || order.has_stuck_transfer(at) => &mut balance.held,
                true => &mut balance.available,
                false => &mut balance.pending,
            };
            *sum += flow.entitlement().excess_over(flow.credited());
        }
    }
}

/// Reads every open order of the transaction's seller.
pub(crate) async fn summarize(tx: &mut Transaction<'_>) -> Result<SellerBalance> {
    let (status, is_direct) = (SellerStatus::read(tx).await?, tx.context().ports.payments.is_direct());
    let block = PayoutBlock::check(tx, status).await?.err();
    let mut summary = SellerBalance {
        block: block.filter(|block| !is_direct || *block != PayoutBlock::NoAccount),
        hold: PayoutStanding::read(tx).await?.hold,
        new_seller_delay_ms: super::deadlines(tx).await?.map_or(0, |own| own.min_payout_delay_ms),
        ..SellerBalance::default()
    };
    let (now_ms, mut uncollected) = (tx.now_ms(), BTreeMap::new());
    visit_open_orders(tx, |order| {
        for at in order.line_indexes() {
            summary.add_line(order, at, now_ms, &mut uncollected);
        }
    })
    .await?;
    for ledger in tx.list::<Balances>(Page::first(MAX_CURRENCIES)).await? {
        let book = tx.get::<SellerBook>(&ledger.name).await?.unwrap_or_default();
        let (accounts, at_provider) = (ledger.value, uncollected.get(&ledger.name).copied());
        let balance = summary.currencies.entry(ledger.name).or_default();
        let credit = Money::from_balance(accounts.of(Account::Debt)) + book.totals.credit_paying;
        match summary.block {
            Some(_) => balance.held += credit,
            None => balance.available += credit,
        }
        balance.owed = Money::from_balance(-accounts.of(Account::Debt));
        let commission = Money::from_balance(-accounts.of(Account::CommissionOwed));
        balance.commission_owed = commission.excess_over(at_provider.unwrap_or_default());
    }
    Ok(summary)
}

impl SellerBalance {
    /// The balance in one currency.
    #[must_use]
    pub fn of(&self, currency: Currency) -> CurrencyBalance {
        self.currencies.get(currency.as_str()).copied().unwrap_or_default()
    }
}

/// Reads a seller's balance.
#[derive(Serialize, Deserialize)]
pub struct ReadBalance(pub Id);

#[async_trait]
impl Operation for ReadBalance {
    const NAME: &'static str = "balance.read";
    const IS_READ_ONLY: bool = true;
    type Output = SellerBalance;

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<SellerBalance> {
        summarize(tx).await
    }
}
