//! Opens the page on which a seller pays their whole debt in one currency by card.
//!
//! As for an order, the page is created first and then committed. Only the committed one is shown, and a currency has
//! one at a time, so neither a repeated nor a concurrent request charges twice.

use super::debt_charge::{self, FollowDebtPayment};
use crate::{
    balances,
    debts::{self, DebtPayment, DebtPaymentState, OpenDebtPage},
    jobs::payments::POLL_INTERVAL_MS,
    provider::{lost_batches, processor, scan::scanned_epoch, with_timeout},
    related::lost_charges::scan_pending,
};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    registry::Registry,
};
use commerce_types::{
    cards::{ChargeRequest, ChargeSource, PaymentRef, PreparedCharge},
    error::{Cause, Error, Result},
};
use order_model::Money;
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<QuoteDebt>().operation::<StoreDebtPage>();
}

/// A page on which a seller can pay their debt.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct DebtPage {
    /// Where to send the seller.
    pub url: String,
    /// What it charges.
    pub amount: Money,
}

impl DebtPage {
    fn of(payment: DebtPayment) -> Result<DebtPage> {
        let amount = payment.amount;
        match payment.state {
            DebtPaymentState::Open(PreparedCharge { url: Some(url), .. }) => Ok(DebtPage { url, amount }),
            _ => Err(Error::Unavailable("the payment provider returned no page".into())),
        }
    }
}

/// Returns the open page if it is for the current debt, and otherwise replaces it.
#[erased::boxed]
pub async fn open_debt_page(cx: &Context, seller: &Id, currency: Currency, return_path: &str) -> Result<DebtPage> {
    if cx.balance_policy().is_none() {
        return Err(ask_staff("this site takes no card payments of a debt"));
    }
    let restore_epoch = scanned_epoch(cx, seller).await?;
    if let Some(open) = cx.records.get::<OpenDebtPage>(seller, currency.as_str()).await?
        && let Some(payment) = debt_charge::sync(cx, seller, open.value.number).await?
        && matches!(payment.state, DebtPaymentState::Open(_))
    {
        return DebtPage::of(payment);
    }
    lost_batches::adopt(cx, seller, currency, restore_epoch).await?;
    let quote = cx.call(&QuoteDebt(seller.clone(), currency)).await?;
    let chargeable = processor(cx)?.check_amount(currency, quote.amount.get());
    chargeable.map_err(|why| ask_staff(&why))?;
    let request = ChargeRequest {
        key: &format!("debt.{seller}.{}.{restore_epoch}", quote.number),
        payment: PaymentRef {
            restore_epoch,
            ..PaymentRef::new(seller.clone(), 0, quote.number)
        },
        lots: &[],
        amount: quote.amount.get(),
        currency,
        order_number: &format!("BALANCE-{}", quote.number),
        shipping: None,
        source: &ChargeSource::PaymentPage,
        return_path,
    };
    let page = with_timeout(cx, processor(cx)?.prepare_charge(&request)).await?;
    let store = StoreDebtPage {
        payment: request.payment,
        currency,
        amount: quote.amount,
        page,
    };
    cx.call(&store).await
}

fn ask_staff(why: &str) -> Error {
    Error::WrongState(format!("{why}; ask the staff how to pay")).because(Cause::DebtByStaff)
}

/// The seller's debt, if they may pay it by card.
async fn payable_debt(tx: &mut Transaction<'_>, currency: Currency) -> Result<Money> {
    let code = currency.as_str();
    let debt = balances::debt(tx, currency).await?;
    if debt.is_zero() {
        return Err(Error::WrongState(format!("there is no debt in {code}")).because(Cause::NoDebt));
    }
    if debts::payments::has_chargeback(tx, currency).await? {
        return Err(ask_staff("an earlier card payment of a debt was charged back"));
    }
    if !debts::payments::fits_limit(tx, currency, debt).await? {
        return Err(ask_staff("a card payment would exceed your limit"));
    }
    Ok(debt)
}

#[derive(Serialize, Deserialize)]
struct DebtQuote {
    number: usize,
    amount: Money,
}

/// Reserves a payment's number.
#[derive(Serialize, Deserialize)]
struct QuoteDebt(Id, Currency);

#[erased::boxed]
impl Operation for QuoteDebt {
    const NAME: &'static str = "debt.quote";
    type Output = DebtQuote;

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<DebtQuote> {
        let amount = payable_debt(tx, self.1).await?;
        let number = tx.next_sequence().await? as usize;
        tx.force_commit();
        Ok(DebtQuote { number, amount })
    }
}

/// Commits a page, unless another request has been first, and returns the one that is open.
#[derive(Serialize, Deserialize)]
struct StoreDebtPage {
    payment: PaymentRef,
    currency: Currency,
    amount: Money,
    page: PreparedCharge,
}

#[erased::boxed]
impl Operation for StoreDebtPage {
    const NAME: &'static str = "debt.store_page";
    type Output = DebtPage;

    fn partition(&self) -> &Id {
        &self.payment.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<DebtPage> {
        if tx.last_restore().await?.map_or(0, |restore| restore.epoch) != self.payment.restore_epoch {
            return Err(scan_pending());
        }
        if let Some(open) = tx.get::<OpenDebtPage>(self.currency.as_str()).await?
            && let Some(payment) = tx.get::<DebtPayment>(&DebtPayment::name(open.number)).await?
        {
            return DebtPage::of(payment);
        }
        let number = self.payment.payment;
        let is_paid = tx.get::<DebtPayment>(&DebtPayment::name(number)).await?.is_some();
        if is_paid || payable_debt(tx, self.currency).await? != self.amount {
            return Err(Error::Stale("the debt has just changed; try again".into()));
        }
        let state = DebtPaymentState::Open(self.page.clone());
        let payment = DebtPayment::new(tx, self.currency, self.amount, state);
        debts::payments::save(tx, number, Some(&payment)).await?;
        tx.schedule_at(&FollowDebtPayment { number }, tx.now_ms() + POLL_INTERVAL_MS)?;
        DebtPage::of(payment)
    }
}
