//! Sends a seller's balance in batches, and marks the lots that they cover as paid out.
//!
//! A batch is committed before its call. Every request and every retry first adopts the provider's own list of
//! payouts, so neither a lost response nor a restore pays twice.

use super::{activity, load, payout_reports, payouts, retry_delay_ms, with_timeout};
use crate::{
    balances::{self, Funds, SellerBook, UnsentLot, bank, batches},
    jobs::payments::{HOUR_MS, PayCredit},
    store,
};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{JobAttempt, JobOutcome, RunJob},
    records::Page,
    registry::Registry,
};
use commerce_types::{error::Result, payments::PaymentError, payouts::PayoutRequest};
use order_model::{Action, Money, batches::PayoutBatch};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const LOTS_PER_COMMIT: usize = 20;
const LOTS_PER_READ: usize = 200;
/// A run then yields, so that one seller cannot occupy the queue.
const STEPS_PER_RUN: usize = 32;
const YIELD_MS: u64 = 1_000;

pub(super) fn register(registry: &mut Registry) {
    registry.job::<PayCredit>().operation::<AdvanceBatch>();
}

#[erased::boxed]
impl RunJob for PayCredit {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let seller = attempt.partition;
        let currency = self.currency;
        let mut advance = AdvanceBatch {
            seller: seller.clone(),
            currency,
            after: JobStep::Start,
        };
        for _ in 0..STEPS_PER_RUN {
            advance.after = match cx.call(&advance).await? {
                NextStep::Continue => JobStep::Start,
                NextStep::Read => {
                    payout_reports::read(cx, seller, currency, HOUR_MS).await?;
                    read_disputed(cx, seller).await?;
                    JobStep::Read
                }
                NextStep::Send(batch) => send(cx, seller, *batch).await?,
                NextStep::Sleep(until_ms) => return Ok(until_ms.map_or(JobOutcome::Done, JobOutcome::RunAt)),
                NextStep::Blocked(until_ms, why) => return Ok(JobOutcome::Blocked(until_ms, why)),
            };
        }
        Ok(JobOutcome::RunAt(cx.now_ms() + YIELD_MS))
    }
}

/// Reads the charges of the unsent lots that the provider lists as disputed, because their webhooks may be late or lost.
async fn read_disputed(cx: &Context, seller: &Id) -> Result<()> {
    let Some(charges) = cx.ports.payments.charges() else {
        return Ok(());
    };
    let mut unread = BTreeSet::from_iter(with_timeout(cx, charges.latest_disputed()).await?);
    let mut after = None::<String>;
    while !unread.is_empty() {
        let page = Page {
            after: after.as_deref(),
            ..Page::first(LOTS_PER_READ)
        };
        let lots = cx.records.list::<UnsentLot>(seller, page).await?;
        for lot in &lots {
            for hold in &lot.value.holds {
                if unread.remove(hold) {
                    read_charge(cx, seller, lot.value.at.order, hold).await?;
                }
            }
        }
        after = lots.get(LOTS_PER_READ - 1).map(|last| last.name.clone());
        if after.is_none() {
            break;
        }
    }
    Ok(())
}

async fn read_charge(cx: &Context, seller: &Id, order_id: u64, hold: &str) -> Result<()> {
    let mut order = load(cx, seller, order_id).await?;
    if let Some(payment) = order.payment_with_hold(hold) {
        activity::sync(cx, &mut order, payment).await?;
    }
    Ok(())
}

async fn send(cx: &Context, seller: &Id, batch: PayoutBatch) -> Result<JobStep> {
    let request = PayoutRequest {
        seller,
        key: &batch.key,
        amount: batch.amount.get(),
        currency: batch.currency,
        destination: &batch.destination,
    };
    let result = with_timeout(cx, payouts(cx)?.send(&request)).await;
    let mut reason = match result {
        Err(PaymentError::Refused(reason)) => reason,
        Err(PaymentError::Declined) => "the provider has declined the payout".into(),
        sent => {
            payout_reports::store(cx, seller, batch.currency, &[sent?]).await?;
            return Ok(JobStep::Start);
        }
    };
    // The refusal must be stored even if this read fails.
    let reading = with_timeout(cx, payouts(cx)?.available_funds(batch.currency)).await;
    let available = reading
        .ok()
        .flatten()
        .map(Money::new)
        .filter(|funds| *funds < batch.amount);
    if let Some(funds) = available {
        reason = format!(
            "your available balance lacks {} minor units of {}: add funds, and let the commission or a processing fee \
             cover the provider's fees. {reason}",
            batch.amount - funds,
            batch.currency.as_str()
        );
    }
    tracing::warn!(%seller, reason, "the provider has refused a payout batch");
    Ok(JobStep::Refused {
        key: batch.key,
        reason,
        available,
    })
}

/// What the job has just done.
#[derive(PartialEq, Serialize, Deserialize)]
enum JobStep {
    Start,
    Read,
    /// `available` is the operator's balance, if that is too low for the batch.
    Refused {
        key: String,
        reason: String,
        available: Option<Money>,
    },
}

/// What the job does next.
#[derive(Serialize, Deserialize)]
enum NextStep {
    Continue,
    Read,
    Send(Box<PayoutBatch>),
    Sleep(Option<u64>),
    Blocked(u64, String),
}

/// Requests or withdraws a batch, and decides the job's next step.
#[derive(Serialize, Deserialize)]
struct AdvanceBatch {
    seller: Id,
    currency: Currency,
    after: JobStep,
}

#[erased::boxed]
impl Operation for AdvanceBatch {
    const NAME: &'static str = "balance.advance_batch";
    type Output = NextStep;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<NextStep> {
        if let JobStep::Refused { key, reason, available } = &self.after {
            let mut book = SellerBook::read(tx, self.currency).await?;
            let retry_ms = tx.now_ms() + retry_delay_ms(book.batches.refusals);
            book.batches.refuse(&mut book.totals, key, reason, retry_ms);
            book.batches.limit_retry(*available);
            batches::save(tx, self.currency, book, Vec::new()).await?;
        }
        let is_blocked = bank::blocks_provider(tx).await?;
        if !bank::catch_up(tx).await? || mark_covered_lots(tx, self.currency).await? {
            return Ok(NextStep::Continue);
        }
        let listed = bank::list_due(tx, self.currency).await?;
        balances::waits::note(tx, self.currency).await?;
        let funds = Funds::read(tx, self.currency).await?;
        let destination = balances::balance_destination(tx).await?;
        let is_by_bank = tx.context().pays_by_bank_file();
        if is_by_bank && !funds.book.has_request() {
            return Ok(await_export(&funds, listed, tx.now_ms()));
        } else if is_blocked && !funds.book.has_request() && !funds.split.payable.is_zero() {
            let why = "a restore may have lost bank files; recover them, and run `bank-files confirm-restore`";
            return Ok(NextStep::Blocked(tx.now_ms() + HOUR_MS, why.into()));
        }
        let usable = destination
            .as_deref()
            .filter(|account| !is_by_bank && !is_blocked && !funds.book.batches.is_paused(account));
        let is_due = usable.is_some() && !funds.allowed.is_zero() && funds.next_batch_ms <= tx.now_ms();
        if !is_due && !funds.book.has_request() {
            if funds.split.payable.is_zero() && funds.book.batches.refusal.is_some() {
                let mut book = funds.book.clone();
                book.batches.refusal = None;
                batches::save(tx, self.currency, book, Vec::new()).await?;
            }
            return Ok(rest(&funds, destination.as_deref(), tx.now_ms()));
        } else if self.after != JobStep::Read || !funds.book.batches.is_imported {
            return Ok(NextStep::Read);
        }
        let mut book = funds.book.clone();
        if let Some(batch) = &funds.book.batches.requested {
            // A hold, a dispute or a refund has come since the request, and the provider does not have it.
            if usable != Some(batch.destination.as_str()) || funds.payable_with(batch.amount) < batch.amount {
                book.batches.withdraw(&mut book.totals, tx.now_ms());
                payout_reports::poll_at(tx, self.currency, book.batches.in_doubt_until_ms)?;
            }
        } else if let Some(account) = usable {
            book.batches
                .request(&mut book.totals, funds.new_batch(&self.seller, funds.allowed), account);
        }
        let requested = book.batches.requested.clone();
        batches::save(tx, self.currency, book, Vec::new()).await?;
        Ok(requested.map(Box::new).map_or(NextStep::Continue, NextStep::Send))
    }
}

/// With bank files, the job only keeps the staff's list current. A returned transfer is no fault of the job.
fn await_export(funds: &Funds, listed: Money, now_ms: u64) -> NextStep {
    let release_ms = funds.split.reserve.first().map(|(until_ms, _)| *until_ms);
    if funds.split.payable.is_zero() {
        return NextStep::Sleep(release_ms);
    }
    let is_early = listed.is_zero() && funds.next_batch_ms > now_ms;
    let check_ms = if is_early {
        funds.next_batch_ms
    } else {
        now_ms + HOUR_MS
    };
    NextStep::Sleep(Some(check_ms.min(release_ms.unwrap_or(u64::MAX))))
}

/// Until when the job sleeps. Money that waits for a person or for the limit is checked hourly.
fn rest(funds: &Funds, destination: Option<&str>, now_ms: u64) -> NextStep {
    let state = &funds.book.batches;
    let release_ms = funds.split.reserve.first().map(|(until_ms, _)| *until_ms);
    if funds.split.payable.is_zero() {
        NextStep::Sleep(release_ms)
    } else if destination.is_some_and(|account| state.is_paused(account)) {
        let why = "a payout has failed or was reversed; find out why, and then release the seller's payouts";
        NextStep::Blocked(now_ms + HOUR_MS, why.into())
    } else if destination.is_none() || funds.allowed.is_zero() {
        NextStep::Sleep(Some(now_ms + HOUR_MS))
    } else if let Some(why) = &state.refusal {
        NextStep::Blocked(funds.next_batch_ms, why.clone())
    } else {
        NextStep::Sleep(Some(funds.next_batch_ms.min(release_ms.unwrap_or(u64::MAX))))
    }
}

/// Lots are paid oldest first, so one is covered once the later ones account for all that is left to send. Returns
/// whether more may be covered.
async fn mark_covered_lots(tx: &mut Transaction<'_>, currency: Currency) -> Result<bool> {
    let funds = Funds::read(tx, currency).await?;
    let left = funds.split.payable + funds.book.totals.credit_paying;
    let mut later = funds.unsent;
    let lots = UnsentLot::oldest(tx, currency, LOTS_PER_COMMIT).await?;
    for lot in &lots {
        if funds.book.batches.paid_ms < Some(lot.credited_ms) && !funds.is_exhausted() {
            return Ok(false);
        }
        let order = store::load(tx, lot.at.order).await?;
        later = later.excess_over(order.batch_share(lot.at.line));
        if later < left {
            return Ok(false);
        }
        store::apply_as_system(tx, lot.at, Action::MarkPaidOut).await?;
        if let Some(delivered_ms) = order.lines[lot.at.line].delivered_ms {
            balances::note_payout(tx, delivered_ms).await?;
        }
    }
    Ok(lots.len() == LOTS_PER_COMMIT)
}
