//! An erasure deletes the seller's identity and payout account, so it waits until no money depends on them.
//!
//! A later chargeback still finds its debtor: the ledger keeps the seller's id, which they get again if they return, and
//! each payout keeps the provider's id of their account.

use super::OpenDebtPage;
use crate::balances::{MAX_CURRENCIES, SellerBook, risk};
use auction::{Currency, Id};
use commerce_core::{
    context::{Operation, Transaction},
    records::Page,
};
use commerce_types::error::{Error, Result};
use order_model::ledger::{Account, Balances};
use serde::{Deserialize, Serialize};

/// Fails with the cause unless the transaction's seller and the site owe each other nothing. A debt that was paid by
/// card counts until the seller's payments have settled, because they could charge it back themselves.
pub async fn check_settled(tx: &mut Transaction<'_>) -> Result<()> {
    for ledger in tx.list::<Balances>(Page::first(MAX_CURRENCIES)).await? {
        if let Some(currency) = Currency::parse(&ledger.name)
            && let Some(why) = obstacle(tx, currency, ledger.value.of(Account::Debt)).await?
        {
            return Err(Error::WrongState(why));
        }
    }
    Ok(())
}

async fn obstacle(tx: &mut Transaction<'_>, currency: Currency, balance: i128) -> Result<Option<String>> {
    let code = currency.as_str();
    if balance < 0 {
        return Ok(Some(format!("the account has a debt in {code}; pay it first")));
    }
    if tx.context().balance_policy().is_none() {
        return Ok(None);
    }
    let totals = SellerBook::read(tx, currency).await?.totals;
    let why = if balance > 0 || !totals.credit_paying.is_zero() {
        format!("the account has a balance in {code}; wait until it has been paid out")
    } else if !totals.card_payments.held.is_zero() || tx.get::<OpenDebtPage>(code).await?.is_some() {
        format!("a card payment of the account's debt in {code} has not finished; try again in an hour")
    } else if !totals.card_payments.paid.is_zero() && risk::exposure(tx, currency).await?.next_settlement_ms.is_some() {
        format!("the account's recent payments in {code} can still be charged back; try again once they have settled")
    } else {
        return Ok(None);
    };
    Ok(Some(why))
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
