//! A seller's balance, derived from their ledger and the running sums of their orders.

use super::{
    Funds, Hold, MAX_CURRENCIES, PayoutBlock, PayoutStanding, StuckOrder, Wait, WaitReason,
    book::visit_open_orders,
    funds::Destination,
    sums::{self, BackfillSums},
};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    records::Page,
    seller_status::SellerStatus,
};
use commerce_types::error::Result;
use order_model::{
    Money,
    ledger::{Account, Balances},
    outlook::{Bucket, Outlook},
};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

const MAX_STUCK_ORDERS: usize = 100;

/// A seller's money in one currency, after commission and fees.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct CurrencyBalance {
    /// It waits for a delivery, for the delay after one, or in the reserve.
    pub pending: Money,
    /// It waits for a dispute, a confirmation, the staff or a payout account.
    pub held: Money,
    /// It is being paid out. A debt is deducted first.
    pub available: Money,
    /// The seller's debt.
    pub owed: Money,
    /// The commission on payments outside the provider, which the seller has yet to pay.
    pub commission_owed: Money,
    /// Commission that the seller has paid on sales that were refunded later.
    #[serde(default)]
    pub commission_credit: Money,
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
    /// Whether the earnings of returnable lots that open now wait for the withdrawal period.
    #[serde(default)]
    pub awaits_withdrawals: bool,
    /// The first 100 of them.
    pub stuck: Vec<StuckOrder>,
    /// By currency code: the parts of `pending`, `held` and `available`, sorted by reason and time.
    #[serde(default)]
    pub upcoming: BTreeMap<String, Vec<(Wait, Money)>>,
    /// The running sums are incomplete, so the open orders were read.
    #[serde(default)]
    pub needs_backfill: bool,
}

/// What each part of a seller's money in one currency waits for.
pub(super) fn upcoming(outlook: &Outlook, funds: &Funds, destination: &Destination) -> Vec<(Wait, Money)> {
    let blocked = destination.as_ref().err().map(|block| WaitReason::from(*block));
    let until = |reason, at_ms: u64| Wait {
        reason,
        until_ms: Some(at_ms),
    };
    let mut parts = BTreeMap::<Wait, Money>::new();
    let mut add = |wait: Wait, amount: Money| {
        let is_stopped =
            blocked == Some(WaitReason::Hold) && !matches!(wait.reason, WaitReason::Dispute | WaitReason::Sending);
        let shown = if is_stopped { WaitReason::Hold.into() } else { wait };
        *parts.entry(shown).or_default() += amount;
    };
    for (bucket, amount) in outlook.iter() {
        let wait = match bucket {
            Bucket::Undelivered => WaitReason::Delivery.into(),
            Bucket::Unconfirmed => WaitReason::Confirmation.into(),
            Bucket::Disputed => WaitReason::Dispute.into(),
            Bucket::Delayed(at_ms) => until(WaitReason::Period, at_ms),
            Bucket::Due => blocked.unwrap_or(WaitReason::Sending).into(),
            Bucket::Refused => blocked.unwrap_or(WaitReason::Refused).into(),
            Bucket::Fees | Bucket::Unsent | Bucket::Withheld | Bucket::Reserve(_) => continue,
        };
        add(wait, amount);
    }
    add(WaitReason::Dispute.into(), funds.split.withheld);
    for (at_ms, amount) in &funds.split.reserve {
        add(until(WaitReason::Reserve, *at_ms), *amount);
    }
    add(funds.wait(destination), funds.allowed);
    add(WaitReason::Review.into(), funds.split.payable - funds.allowed);
    // A block withdraws a request, but not a batch that the provider has accepted.
    let withdrawn = blocked.filter(|_| funds.book.has_request());
    add(
        withdrawn.unwrap_or(WaitReason::Sending).into(),
        funds.book.totals.credit_paying,
    );
    parts.into_iter().filter(|(_, amount)| !amount.is_zero()).collect()
}

impl CurrencyBalance {
    /// What the site owes the seller. It is negative if the seller owes the site.
    #[must_use]
    pub fn net(&self) -> i128 {
        let earned = self.pending + self.held + self.available + self.commission_credit;
        i128::from(earned) - i128::from(self.owed + self.commission_owed)
    }

    pub(super) fn new(accounts: &Balances, outlook: &Outlook, parts: &[(Wait, Money)]) -> CurrencyBalance {
        let commission = accounts.of(Account::CommissionOwed) + i128::from(outlook.of(Bucket::Fees));
        let mut balance = CurrencyBalance {
            owed: Money::from_balance(-accounts.of(Account::Debt)),
            commission_owed: Money::from_balance(-commission),
            commission_credit: Money::from_balance(commission),
            ..CurrencyBalance::default()
        };
        for (wait, amount) in parts {
            let sum = match wait.reason {
                WaitReason::Sending | WaitReason::NextBatch => &mut balance.available,
                WaitReason::Delivery | WaitReason::Period | WaitReason::Reserve => &mut balance.pending,
                _ => &mut balance.held,
            };
            *sum += *amount;
        }
        balance
    }
}

/// What a seller's orders add to their balance.
#[derive(Default)]
struct OrderSums {
    outlooks: BTreeMap<String, Outlook>,
    stuck: Vec<StuckOrder>,
}

impl OrderSums {
    async fn stored(tx: &mut Transaction<'_>) -> Result<OrderSums> {
        let outlooks = tx.list::<Outlook>(Page::first(MAX_CURRENCIES)).await?;
        let mut stuck = tx.list::<StuckOrder>(Page::first(MAX_STUCK_ORDERS)).await?;
        stuck.retain(|lot| lot.value.since_ms <= tx.now_ms());
        Ok(OrderSums {
            outlooks: outlooks.into_iter().map(|sum| (sum.name, sum.value)).collect(),
            stuck: stuck.into_iter().map(|lot| lot.value).collect(),
        })
    }

    async fn from_open_orders(tx: &mut Transaction<'_>) -> Result<OrderSums> {
        let now_ms = tx.now_ms();
        let mut all = OrderSums::default();
        visit_open_orders(tx, |order| {
            let sum = all.outlooks.entry(order.currency.as_str().into()).or_default();
            sum.replace(&Outlook::default(), &Outlook::of_order(order, now_ms), now_ms);
            let stuck = order.line_indexes().filter_map(|at| StuckOrder::of(order, at));
            all.stuck.extend(stuck.filter(|lot| lot.since_ms <= now_ms));
            all.stuck.truncate(MAX_STUCK_ORDERS);
        })
        .await?;
        Ok(all)
    }
}

/// A site that pays no sellers needs no account from them.
pub(super) async fn destination(tx: &mut Transaction<'_>) -> Result<Destination> {
    let status = SellerStatus::read(tx).await?;
    let needs_none = tx.context().ports.payments.is_direct() && !tx.context().pays_by_bank_file();
    Ok(match PayoutBlock::check(tx, status).await? {
        Err(PayoutBlock::NoAccount) if needs_none => Ok(String::new()),
        checked => checked,
    })
}

/// The balance of the transaction's seller.
pub async fn summarize(tx: &mut Transaction<'_>) -> Result<SellerBalance> {
    let destination = destination(tx).await?;
    let needs_backfill = !sums::is_complete(tx).await?;
    let mut orders = match needs_backfill {
        true => OrderSums::from_open_orders(tx).await?,
        false => OrderSums::stored(tx).await?,
    };
    let mut summary = SellerBalance {
        block: destination.as_ref().err().copied(),
        hold: PayoutStanding::read(tx).await?.hold,
        new_seller_delay_ms: super::deadlines(tx).await?.min_payout_delay_ms,
        awaits_withdrawals: super::standing::awaits_withdrawals(tx).await?,
        stuck: orders.stuck,
        needs_backfill,
        ..SellerBalance::default()
    };
    for ledger in tx.list::<Balances>(Page::first(MAX_CURRENCIES)).await? {
        let Some(currency) = Currency::parse(&ledger.name) else {
            continue;
        };
        let funds = Funds::read(tx, currency).await?;
        let outlook = orders.outlooks.remove(&ledger.name).unwrap_or_default();
        let parts = upcoming(&outlook, &funds, &destination);
        let balance = CurrencyBalance::new(&ledger.value, &outlook, &parts);
        summary.currencies.insert(ledger.name.clone(), balance);
        summary.upcoming.insert(ledger.name, parts);
    }
    Ok(summary)
}

/// Reads a seller's balance. The first read starts the backfill of their running sums.
#[erased::boxed]
pub async fn read(cx: &Context, seller: &Id) -> Result<SellerBalance> {
    let balance = cx.call(&ReadBalance(seller.clone())).await?;
    let is_overpaid = balance.currencies.values().any(|own| !own.commission_credit.is_zero());
    if (balance.needs_backfill && !balance.currencies.is_empty()) || is_overpaid {
        let backfill = BackfillSums { seller: seller.clone() };
        if let Err(error) = cx.call(&backfill).await {
            tracing::warn!(%seller, %error, "cannot backfill the sums of a balance; its next read tries again");
        }
    }
    Ok(balance)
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

#[erased::boxed]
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
