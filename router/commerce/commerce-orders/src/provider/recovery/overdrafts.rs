//! Books the negative balance of a seller's account as their debt, for as long as it lasts.
//!
//! The provider also recovers it, from the account's next transfers or from the seller's bank. The debt therefore
//! follows the balance, or else the seller would pay twice.

use crate::{
    balances::{self, SellerBook},
    debts::Overdraft,
    jobs::payments::{HOUR_MS, READ_QUEUE, wake_seller},
    provider::with_timeout,
    records::{SellerEntry, SellerEntryKind},
};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_types::error::Result;
use order_model::{Money, Order, TransferKind, TransferStatus};
use serde::{Deserialize, Serialize};

const POLL_INTERVAL_MS: u64 = 6 * HOUR_MS;
/// After 180 days Stripe clears a negative balance with the operator's money, which must not forgive the debt.
const FOLLOW_FOR_MS: u64 = 170 * 24 * HOUR_MS;

pub(super) fn register(registry: &mut Registry) {
    registry.job::<FollowOverdraft>().operation::<UpdateOverdraft>();
}

/// How far one of a seller's accounts was below zero.
#[derive(Serialize, Deserialize)]
pub(super) struct AccountReading {
    account: String,
    currency: Currency,
    pub(super) overdrawn: Money,
}

/// `None` if the provider cannot tell, as for a closed account.
pub(super) async fn read(cx: &Context, account: &str, currency: Currency) -> Result<Option<AccountReading>> {
    let Some(payouts) = cx.ports.payments.payouts() else {
        return Ok(None);
    };
    let balance = with_timeout(cx, payouts.account_balance(account, currency)).await?;
    Ok(balance.map(|balance| AccountReading {
        account: account.into(),
        currency,
        overdrawn: Money::from_balance(-i128::from(balance)),
    }))
}

/// Posts the difference from the last reading.
pub(super) async fn record(tx: &mut Transaction<'_>, reading: &AccountReading) -> Result<()> {
    let currency = reading.currency;
    let name = Overdraft::name(&reading.account, currency);
    let known = tx.get::<Overdraft>(&name).await?;
    if reading.overdrawn.is_zero() {
        tx.delete::<Overdraft>(&name).await?;
    } else {
        let overdraft = Overdraft {
            amount: reading.overdrawn,
            since_ms: known.map_or(tx.now_ms(), |known| known.since_ms),
        };
        tx.put(&name, &overdraft).await?;
        let account = reading.account.clone();
        tx.schedule_at(&FollowOverdraft { account, currency }, tx.now_ms() + POLL_INTERVAL_MS)?;
    }
    let mut book = SellerBook::read(tx, currency).await?;
    book.totals.overdrawn += reading.overdrawn;
    book.totals.overdrawn -= known.map_or(Money::ZERO, |known| known.amount);
    let cause = SellerEntry {
        kind: SellerEntryKind::Overdraft,
        by: None,
        reason: String::new(),
    };
    if balances::save_book(tx, currency, book, cause, Vec::new()).await? {
        wake_seller(tx)?;
    }
    Ok(())
}

/// Schedules a reading of each account from which the order has reversed a payout. No release before 0.5.0
/// has checked whether that overdrew the account.
pub(crate) async fn check_earlier_reversals(tx: &mut Transaction<'_>, order: &Order) -> Result<()> {
    let currency = order.currency;
    let is_done = |status: TransferStatus| status == TransferStatus::Done;
    for line in order.line_indexes() {
        let Some(reversal) = order.transfers_of(line, TransferKind::Reversal, is_done).pop() else {
            continue;
        };
        let since_ms = order.transfers[reversal].requested_ms.unwrap_or(tx.now_ms());
        let payout = order.transfers_of(line, TransferKind::Payout, is_done).pop();
        let account = payout.map_or_else(String::new, |at| order.transfers[at].destination.clone());
        if account.is_empty() || tx.now_ms() >= since_ms + FOLLOW_FOR_MS {
            continue;
        }
        let name = Overdraft::name(&account, currency);
        let known = tx.get::<Overdraft>(&name).await?;
        if known.is_none_or(|known| known.since_ms < since_ms) {
            let amount = known.map_or(Money::ZERO, |known| known.amount);
            tx.put(&name, &Overdraft { amount, since_ms }).await?;
            tx.schedule(&FollowOverdraft { account, currency })?;
        }
    }
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct FollowOverdraft {
    account: String,
    currency: Currency,
}

impl Job for FollowOverdraft {
    const TYPE: &'static str = "balance.follow_overdraft";

    fn queue(&self) -> String {
        READ_QUEUE.into()
    }

    fn key(&self) -> String {
        Overdraft::name(&self.account, self.currency)
    }
}

#[erased::boxed]
impl RunJob for FollowOverdraft {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let Some(known) = cx.records.get::<Overdraft>(attempt.partition, &self.key()).await? else {
            return Ok(JobOutcome::Done);
        };
        let update = UpdateOverdraft {
            seller: attempt.partition.clone(),
            name: self.key(),
            known: known.value,
            reading: read(cx, &self.account, self.currency).await?,
        };
        cx.call(&update).await?;
        Ok(JobOutcome::RunAt(cx.now_ms() + POLL_INTERVAL_MS))
    }
}

#[derive(Serialize, Deserialize)]
struct UpdateOverdraft {
    seller: Id,
    name: String,
    /// The record before the account was read. If it has changed, the reading may be outdated.
    known: Overdraft,
    reading: Option<AccountReading>,
}

#[erased::boxed]
impl Operation for UpdateOverdraft {
    const NAME: &'static str = "balance.update_overdraft";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        if tx.get::<Overdraft>(&self.name).await? != Some(self.known) {
            return Ok(());
        }
        if tx.now_ms() >= self.known.since_ms + FOLLOW_FOR_MS {
            return tx.delete::<Overdraft>(&self.name).await;
        }
        match &self.reading {
            Some(reading) => record(tx, reading).await,
            None => Ok(()),
        }
    }
}
