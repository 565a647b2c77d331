//! An erasure deletes the seller's identity and payout account, so it waits until no money depends on them.
//!
//! A later chargeback still finds its debtor: the ledger keeps the seller's id, which they get again if they return, and
//! each payout keeps the provider's id of their account.

use super::OpenDebtPage;
use crate::balances::{self, CurrencyBalance, SellerBook, credits::StaffCredits, risk};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    records::Page,
};
use commerce_types::error::{Cause, Error, Result};
use order_model::Order;
use serde::{Deserialize, Serialize};

const DAY_MS: u64 = 86_400_000;
const ORDERS_PER_READ: usize = 100;
/// Longer than the deadlines for paying, shipping, delivering and withdrawing together.
const MAX_SALE_AGE_MS: u64 = 365 * DAY_MS;

/// Fails with the cause unless the transaction's seller and the site owe each other nothing. A debt that was paid by
/// card counts until the seller's payments have settled, because they could charge it back themselves.
pub async fn check_settled(tx: &mut Transaction<'_>) -> Result<()> {
    if !StaffCredits::read(tx).await?.pending.is_empty() {
        let why = "a credit to the account waits for the staff; try again once they have decided";
        return Err(Error::WrongState(why.into()));
    }
    for (code, balance) in balances::summarize(tx).await?.currencies {
        if let Some(currency) = Currency::parse(&code) {
            check_balance(tx, currency, balance).await?;
        }
    }
    Ok(())
}

async fn check_balance(tx: &mut Transaction<'_>, currency: Currency, balance: CurrencyBalance) -> Result<()> {
    let code = currency.as_str();
    let totals = SellerBook::read(tx, currency).await?.totals;
    // A batch is sent even if commission of the same amount is due.
    let awaits_batch = tx.context().pays_balances() && !(balance.available + balance.held).is_zero();
    let (cause, why) = if balance.net() < 0 {
        let why = format!("the account has a debt in {code}; pay it first");
        (Cause::EraseDebt, why)
    } else if balance.net() > 0 || awaits_batch {
        let why = format!("the account has a balance in {code}; wait until it has been paid out");
        (Cause::EraseBalance, why)
    } else if !totals.card_payments.held.is_zero() || tx.get::<OpenDebtPage>(code).await?.is_some() {
        let why = format!("a card payment of the account's debt in {code} has not finished; try again in an hour");
        (Cause::ErasePayment, why)
    } else if !totals.card_payments.paid.is_zero() && risk::exposure(tx, currency).await?.next_settlement_ms.is_some() {
        let why = format!(
            "the account's recent payments in {code} can still be charged back; try again once they have settled"
        );
        (Cause::EraseUnsettled, why)
    } else {
        return Ok(());
    };
    Err(Error::WrongState(why).because(cause))
}

/// Fails while a buyer can withdraw from a delivered sale, for which they need the seller's name and address.
#[erased::boxed]
pub async fn check_withdrawals(cx: &Context, seller: &Id) -> Result<()> {
    let now_ms = cx.now_ms();
    let mut after = None::<String>;
    loop {
        let page = Page {
            after: after.as_deref(),
            ..Page::last(ORDERS_PER_READ)
        };
        let orders = cx.records.list::<Order>(seller, page).await?;
        let lines = orders.iter().flat_map(|order| &order.value.lines);
        let kept = lines.clone().filter(|line| !line.state().is_ended());
        let until_ms = kept.filter_map(|line| line.withdraw_by_ms()).max().unwrap_or(0);
        if until_ms > now_ms {
            let days = (until_ms - now_ms).div_ceil(DAY_MS);
            let why = format!("a buyer can still withdraw from a sale; try again in {days} days");
            return Err(Error::WrongState(why));
        }
        let is_recent = lines.clone().any(|line| line.created_ms + MAX_SALE_AGE_MS > now_ms);
        after = orders.get(ORDERS_PER_READ - 1).map(|last| last.name.clone());
        if after.is_none() || !is_recent {
            return Ok(());
        }
    }
}

/// Runs [`check_settled`] for a seller.
#[derive(Serialize, Deserialize)]
pub struct CheckSettled(pub Id);

#[erased::boxed]
impl Operation for CheckSettled {
    const NAME: &'static str = "balance.check_settled";
    const IS_READ_ONLY: bool = true;
    type Output = ();

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        check_settled(tx).await
    }
}
