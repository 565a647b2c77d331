//! Keeps a seller's batches in agreement with the provider's list of payouts.

use super::{payouts, with_timeout};
use crate::{
    balances::{MAX_CURRENCIES, SellerBook, batches},
    jobs::payments::{HOUR_MS, TRANSFER_QUEUE},
};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::Page,
    records::contention,
    registry::Registry,
};
use commerce_types::{
    error::Result,
    payouts::{PayoutReport, PayoutStatus},
};
use order_model::ledger::Balances;
use serde::{Deserialize, Serialize};

const REPORTS_PER_COMMIT: usize = 50;
/// How far a change that the provider has announced is looked for. A reconciliation reports older ones.
const CHANGE_WINDOW_MS: u64 = 365 * 24 * HOUR_MS;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<AdoptPayouts>().operation::<RefreshPayouts>();
    registry.job::<ReadPayouts>();
}

/// Adopts the latest batches, all payouts after them, and those of `margin_ms` before them.
pub(super) async fn read(cx: &Context, seller: &Id, currency: Currency, margin_ms: u64) -> Result<()> {
    let book = cx.records.get::<SellerBook>(seller, currency.as_str()).await?;
    let state = book.map(|book| book.value.batches).unwrap_or_default();
    let since_ms = state
        .recent_ms
        .first()
        .map_or(0, |at_ms| at_ms.saturating_sub(margin_ms));
    let mut reports = with_timeout(cx, payouts(cx)?.payouts_to(seller, since_ms)).await?;
    reports.retain(|report| report.currency == currency);
    if !state.is_imported {
        let import = AdoptPayouts {
            seller: seller.clone(),
            currency,
            reports: reports
                .iter()
                .filter(|report| !report.key.starts_with("batch."))
                .cloned()
                .collect(),
            is_import: true,
        };
        cx.call(&import).await?;
    }
    store(cx, seller, currency, &reports).await
}

pub(super) async fn store(cx: &Context, seller: &Id, currency: Currency, reports: &[PayoutReport]) -> Result<()> {
    for chunk in reports.chunks(REPORTS_PER_COMMIT) {
        let adopt = AdoptPayouts {
            seller: seller.clone(),
            currency,
            reports: chunk.to_vec(),
            is_import: false,
        };
        cx.call(&adopt).await?;
    }
    Ok(())
}

#[derive(Serialize, Deserialize)]
struct AdoptPayouts {
    seller: Id,
    currency: Currency,
    reports: Vec<PayoutReport>,
    /// The reports are all those of releases before 0.5.0.
    is_import: bool,
}

#[erased::boxed]
impl Operation for AdoptPayouts {
    const NAME: &'static str = "balance.adopt_payouts";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        // A restore may have undone the import since the job began.
        let is_ready = self.is_import || SellerBook::read(tx, self.currency).await?.batches.is_imported;
        if !is_ready {
            return Err(contention());
        } else if self.is_import {
            return batches::import(tx, self.currency, &self.reports).await;
        }
        for report in &self.reports {
            batches::adopt(tx, report).await?;
            if report.status == PayoutStatus::Accepted {
                let due_ms = tx.now_ms() + HOUR_MS;
                poll_at(tx, self.currency, due_ms)?;
            }
        }
        Ok(())
    }
}

#[derive(Serialize, Deserialize)]
struct ReadPayouts {
    currency: Currency,
    /// A poll has its own key, so that it cannot postpone the read that follows a webhook.
    is_poll: bool,
}

impl Job for ReadPayouts {
    const TYPE: &'static str = "balance.read_payouts";

    fn queue(&self) -> String {
        TRANSFER_QUEUE.into()
    }

    fn key(&self) -> String {
        format!("{}.{}", self.currency.as_str(), self.is_poll)
    }
}

#[erased::boxed]
impl RunJob for ReadPayouts {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        read(cx, attempt.partition, self.currency, CHANGE_WINDOW_MS).await?;
        Ok(JobOutcome::Done)
    }
}

/// Reads the provider at this Unix time, in case no webhook reports the end of a call or of a payout.
pub(super) fn poll_at(tx: &mut Transaction<'_>, currency: Currency, due_ms: u64) -> Result<()> {
    tx.schedule_at(
        &ReadPayouts {
            currency,
            is_poll: true,
        },
        due_ms,
    )
}

/// Reads the provider right after the commit.
pub(super) fn read_soon(tx: &mut Transaction<'_>, currency: Currency) -> Result<()> {
    if tx.context().ports.payments.payouts().is_none() {
        return Ok(());
    }
    tx.schedule(&ReadPayouts {
        currency,
        is_poll: false,
    })
}

/// Follows the provider's event that a seller's payouts have changed.
#[erased::boxed]
pub async fn refresh_payouts(cx: &Context, seller: &Id) -> Result<()> {
    cx.call(&RefreshPayouts(seller.clone())).await
}

/// Treats each payout that has come back since a Unix time like a webhook.
pub(super) async fn sweep(cx: &Context, since_ms: u64) -> Result<()> {
    let Some(provider) = cx.ports.payments.payouts() else {
        return Ok(());
    };
    let mut cursor = None::<String>;
    loop {
        let page = with_timeout(cx, provider.returned_payouts(since_ms, cursor.as_deref())).await?;
        for seller in &page.items {
            refresh_payouts(cx, seller).await?;
        }
        cursor = page.next;
        if cursor.is_none() {
            return Ok(());
        }
    }
}

#[derive(Serialize, Deserialize)]
struct RefreshPayouts(Id);

#[erased::boxed]
impl Operation for RefreshPayouts {
    const NAME: &'static str = "balance.refresh_payouts";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let ledgers = tx.list::<Balances>(Page::first(MAX_CURRENCIES)).await?;
        let mut currencies = ledgers.iter().filter_map(|ledger| Currency::parse(&ledger.name));
        currencies.try_for_each(|currency| read_soon(tx, currency))
    }
}
