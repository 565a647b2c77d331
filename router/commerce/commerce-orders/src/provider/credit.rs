//! Pays a seller their credit: money that belongs to no charge, such as an adjustment, or a repaid chargeback that
//! the bank has since returned. From cluster version 8, `batches` does that instead.
//!
//! Each attempt first adopts the processor's own sum of these payouts, so neither a lost response nor a restore pays
//! a credit twice.

use super::{payouts, retry_delay_ms, with_timeout};
use crate::{
    balances::{self, CreditPayout, SellerBook},
    jobs::payments::PayCredit,
    records::{SellerEntry, SellerEntryKind},
};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_types::{error::Result, payments::PaymentError, payouts::PayoutRequest};
use order_model::{
    Money,
    ledger::{Account, Balances},
};
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.job::<PayCredit>().operation::<AdvanceCredit>();
}

impl PayCredit {
    /// Reads the processor, and returns the book with the payout that is due.
    async fn advance(&self, cx: &Context, seller: &Id, refused_key: Option<String>) -> Result<SellerBook> {
        let book = cx.records.get::<SellerBook>(seller, self.currency.as_str()).await?;
        let mut made = with_timeout(cx, payouts(cx)?.payouts_to(seller, 0)).await?;
        made.retain(|payout| payout.currency == self.currency);
        let advance = AdvanceCredit {
            seller: seller.clone(),
            currency: self.currency,
            revision: book.map_or(0, |book| book.value.revision),
            paid: made.iter().map(|payout| Money::new(payout.net())).sum(),
            latest: made.pop().map(|payout| (payout.id, payout.key)),
            refused_key,
        };
        cx.call(&advance).await
    }
}

#[erased::boxed]
impl RunJob for PayCredit {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let seller = attempt.partition;
        if balances::has_batches(cx) {
            return super::batches::run(cx, seller, self.currency).await;
        }
        let book = self.advance(cx, seller, None).await?;
        let Some(CreditPayout { key, destination }) = &book.payout else {
            return Ok(JobOutcome::Done);
        };
        let request = PayoutRequest {
            seller,
            key,
            amount: book.totals.credit_paying.get(),
            currency: self.currency,
            destination,
        };
        let refusal = match with_timeout(cx, payouts(cx)?.send(&request)).await {
            Err(PaymentError::Refused(reason)) => Some(reason),
            made => made.map(|_| None)?,
        };
        let book = self.advance(cx, seller, refusal.as_ref().map(|_| key.clone())).await?;
        Ok(match refusal {
            Some(why) => JobOutcome::Blocked(cx.now_ms() + retry_delay_ms(attempt.failures), why),
            None if book.payout.is_some() => JobOutcome::RunAt(cx.now_ms()),
            None => JobOutcome::Done,
        })
    }
}

/// Stores what the processor has paid, and requests the rest.
#[derive(Serialize, Deserialize)]
struct AdvanceCredit {
    seller: Id,
    currency: Currency,
    /// `SellerBook::revision` from before the processor was read.
    revision: u32,
    paid: Money,
    /// The id and the key of the processor's newest payout.
    latest: Option<(String, String)>,
    refused_key: Option<String>,
}

impl AdvanceCredit {
    async fn save(&self, tx: &mut Transaction<'_>, book: SellerBook, references: Vec<String>) -> Result<()> {
        let cause = SellerEntry {
            kind: SellerEntryKind::CreditPayout,
            by: None,
            reason: String::new(),
        };
        balances::save_book(tx, self.currency, book, cause, references)
            .await
            .map(drop)
    }

    async fn book(&self, tx: &mut Transaction<'_>) -> Result<SellerBook> {
        Ok(tx.get(self.currency.as_str()).await?.unwrap_or_default())
    }
}

#[erased::boxed]
impl Operation for AdvanceCredit {
    const NAME: &'static str = "balance.advance_credit";
    type Output = SellerBook;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<SellerBook> {
        let mut book = self.book(tx).await?;
        if book.revision != self.revision || book.batches.is_imported {
            return Err(commerce_core::records::contention());
        }
        let destination = balances::payout_destination(tx).await?;
        let is_refused = book
            .payout
            .as_ref()
            .is_some_and(|own| Some(&own.key) == self.refused_key.as_ref());
        let is_over = |own: &mut CreditPayout| {
            let is_made = self.paid != book.totals.credit_paid;
            is_made || is_refused || destination.as_ref() != Some(&own.destination)
        };
        if book.payout.take_if(is_over).is_some() {
            book.totals.credit_paying = Money::ZERO;
        }
        // After a reversal, the sum in the next key could be that of an earlier one.
        book.refusals += u32::from(is_refused || self.paid < book.totals.credit_paid);
        // What has been reversed at the provider is cancelled, or else it would be sent again.
        book.totals.charged += book.totals.credit_paid.excess_over(self.paid);
        let is_new = std::mem::replace(&mut book.totals.credit_paid, self.paid) != self.paid;
        let references = self.latest.iter().filter(|_| is_new).map(|(id, _)| id.clone());
        self.save(tx, book, references.collect()).await?;

        let mut book = self.book(tx).await?;
        let code = self.currency.as_str();
        let credit = Money::from_balance(tx.get::<Balances>(code).await?.unwrap_or_default().of(Account::Debt));
        if let Some(destination) = destination.filter(|_| book.payout.is_none() && !credit.is_zero() && !is_refused) {
            let key = format!("credit.{}.{code}.{}.{credit}.{}", self.seller, self.paid, book.refusals);
            book.payout = Some(CreditPayout { key, destination });
            book.totals.credit_paying = credit;
            self.save(tx, book, Vec::new()).await?;
        }
        self.book(tx).await
    }
}
