//! Makes a tax service's records of a payment agree with the order.
//!
//! The job compares the two before each call, so one path handles a lost response, a second node and a restore.

use super::service::{after_failure, service, with_timeout};
use crate::{jobs::tax::FileTax, operations::ApplyAsSystem, provider};
use commerce_core::{
    context::Context,
    jobs::{JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_types::{
    error::Result,
    tax::{FilingStep, MAX_PARTIAL_REVERSALS, TaxEntry, TaxResult, TaxedAmount, TaxedPayment, next_step},
};
use order_model::{Action, Order, PaymentIndex, TaxAction, TaxFiling};

/// It keeps a service that never agrees from being called in a loop.
const MAX_CALLS_PER_RUN: usize = MAX_PARTIAL_REVERSALS + 16;
const DISAGREEMENT_RETRY_MS: u64 = 3_600_000;

pub(super) fn register(registry: &mut Registry) {
    registry.job::<FileTax>();
}

/// `None` if the order has no such payment to file, as after a restore.
fn returned(order: &Order, payment: PaymentIndex) -> Option<TaxedAmount> {
    let mut filings = order.tax_filings().into_iter();
    filings.find(|(at, _)| *at == payment).map(|(_, amount)| amount)
}

async fn look_up(cx: &Context, payment: &TaxedPayment) -> TaxResult<Vec<TaxEntry>> {
    with_timeout(service(cx)?.look_up(payment)).await
}

async fn call(cx: &Context, payment: &TaxedPayment, entries: &[TaxEntry], step: &FilingStep) -> TaxResult<TaxEntry> {
    match step {
        FilingStep::Record => with_timeout(service(cx)?.record(payment)).await,
        FilingStep::Reverse(reversal) => with_timeout(service(cx)?.reverse(payment, entries, reversal)).await,
    }
}

/// Commits the ids of any new entries, and returns the current order.
async fn note_entries(cx: &Context, order: &Order, payment: PaymentIndex, entries: &[TaxEntry]) -> Result<Order> {
    let known = &order.payments[payment].tax;
    if entries.len() <= known.entries.len() {
        return provider::load(cx, &order.seller, order.id).await;
    }
    let filing = TaxFiling {
        quote: known.quote.clone(),
        entries: entries.iter().map(|entry| entry.id.clone()).collect(),
    };
    let operation = ApplyAsSystem {
        seller: order.seller.clone(),
        order: order.id,
        action: Action::Tax(TaxAction::NoteEntries { payment, filing }),
    };
    cx.call(&operation).await
}

#[erased::boxed]
impl RunJob for FileTax {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let at = self.payment;
        let mut order = provider::load(cx, attempt.partition, self.order).await?;
        if returned(&order, at).is_none() {
            return Ok(JobOutcome::Done);
        }
        let first_read = order.taxed_payment(at);
        let mut entries = match look_up(cx, &first_read).await {
            Ok(entries) => entries,
            Err(error) => return after_failure(cx, error),
        };
        for _ in 0..MAX_CALLS_PER_RUN {
            // The order is read after the entries, or it could lack a refund that another node has already reversed.
            order = note_entries(cx, &order, at, &entries).await?;
            let target = returned(&order, at).filter(|_| order.payments[at].tax.quote == first_read.quote);
            let Some(step) = target.and_then(|amount| next_step(&entries, amount)) else {
                return Ok(JobOutcome::Done);
            };
            if !step.is_possible(&entries) {
                // No retry can help. Reconciliation reports the difference.
                return Ok(JobOutcome::Done);
            }
            let made = call(cx, &order.taxed_payment(at), &entries, &step).await;
            match made {
                Ok(entry) => entries.push(entry),
                Err(error) => return after_failure(cx, error),
            }
        }
        let why = format!(
            "the tax service's entries for {} do not match its refunds",
            first_read.reference
        );
        Ok(JobOutcome::Blocked(cx.now_ms() + DISAGREEMENT_RETRY_MS, why))
    }
}
