//! The payouts of a seller's balance in one currency. These types are stored formats.
//!
//! ```text
//!   requested -> accepted -> paid -> failed
//!       '-> withdrawn or refused, which leaves no batch
//! ```
//!
//! A batch only moves forward, so the provider's reports can be repeated, and can arrive in any order.

use super::ledger::SellerTotals;
use crate::state::{Money, is_default};
use auction::{Currency, Id};
use commerce_types::{
    ids::short_hash,
    payouts::{PayoutReport, PayoutStatus},
};
use serde::{Deserialize, Serialize};

/// The batches that are read from the provider again before each new one.
const RECENT_BATCHES: usize = 30;
const MAX_REASON_CHARS: usize = 300;
/// Longer than a call to the provider can be in flight.
const IN_FLIGHT_MAX_MS: u64 = 60_000;

/// The progress of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum BatchStatus {
    /// The call to the provider may be in flight.
    Requested,
    /// The provider will report its end.
    Accepted,
    /// It has reached the seller's account.
    Paid,
    /// Its money is back in the balance.
    Failed,
    /// An operator has paid it outside the provider.
    ByHand,
}

impl BatchStatus {
    /// The status's name in the API.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            BatchStatus::Requested => "requested",
            BatchStatus::Accepted => "accepted",
            BatchStatus::Paid => "paid",
            BatchStatus::Failed => "failed",
            BatchStatus::ByHand => "by_hand",
        }
    }
}

/// One payout of a seller's balance.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct PayoutBatch {
    /// Its idempotency key.
    pub key: String,
    /// The currency.
    pub currency: Currency,
    /// The amount, before reversals.
    pub amount: Money,
    /// Its progress.
    pub status: BatchStatus,
    /// Unix time.
    pub created_ms: u64,
    /// The seller's payout account. Empty if the request is not known.
    #[serde(default, skip_serializing_if = "is_default")]
    pub destination: String,
    /// The provider's id of it.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reference: String,
    /// The provider's reason for its failure.
    #[serde(default, skip_serializing_if = "is_default")]
    pub failure: String,
    /// What has been reversed at the provider.
    #[serde(default, skip_serializing_if = "is_default")]
    pub reversed: Money,
    /// It is a transfer in a bank file, so it takes nothing from the provider's balance.
    #[serde(default, skip_serializing_if = "is_default")]
    pub is_by_bank: bool,
    /// The part of `amount` that staff had credited, which a reversal cancels.
    #[serde(default, skip_serializing_if = "is_default")]
    staff_credit: Money,
    /// The sum of the staff's charges when it was created.
    #[serde(default, skip_serializing_if = "is_default")]
    charged_before: Money,
}

impl PayoutBatch {
    /// Its id in the API, which a restore does not change.
    #[must_use]
    pub fn id(&self) -> String {
        short_hash(&self.key, 10)
    }

    /// Whether it has failed, or was reversed in full.
    #[must_use]
    pub fn has_come_back(&self) -> bool {
        self.status == BatchStatus::Failed || self.reversed == self.amount
    }

    /// The total that includes this batch.
    fn total_in<'a>(&self, totals: &'a mut SellerTotals) -> Option<&'a mut Money> {
        match self.status {
            BatchStatus::Requested | BatchStatus::Accepted => Some(&mut totals.credit_paying),
            BatchStatus::Paid if self.is_by_bank => Some(&mut totals.paid_by_hand),
            BatchStatus::Paid => Some(&mut totals.credit_paid),
            BatchStatus::ByHand => Some(&mut totals.paid_by_hand),
            BatchStatus::Failed => None,
        }
    }

    fn add_to(&self, totals: &mut SellerTotals) {
        if let Some(total) = self.total_in(totals) {
            *total += self.amount - self.reversed;
        }
    }

    fn remove_from(&self, totals: &mut SellerTotals) {
        if let Some(total) = self.total_in(totals) {
            *total -= self.amount - self.reversed;
        }
    }

    fn follow(&mut self, report: &PayoutReport) {
        if self.status == BatchStatus::Requested {
            self.amount = Money::new(report.amount);
            self.reference.clone_from(&report.id);
        }
        self.reversed = self.reversed.max(Money::new(report.returned)).min(self.amount);
        let reported = match &report.status {
            PayoutStatus::Accepted => BatchStatus::Accepted,
            PayoutStatus::Paid => BatchStatus::Paid,
            PayoutStatus::Failed(reason) => {
                self.failure = reason.chars().take(MAX_REASON_CHARS).collect();
                BatchStatus::Failed
            }
        };
        self.status = self.status.max(reported);
    }
}

/// Why no batch is requested until staff release the payouts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Pause {
    /// Earnings were reversed, or a batch to an unknown account has failed.
    Returned,
    /// A batch to this account has failed. Another account can be paid.
    FailedAt(String),
}

/// What a new batch is made of.
#[derive(Clone, Copy, Debug)]
pub struct NewBatch<'a> {
    /// The seller.
    pub seller: &'a Id,
    /// The currency.
    pub currency: Currency,
    /// The amount.
    pub amount: Money,
    /// The part of the payable balance that belongs to no lot which awaits a batch.
    pub beyond_lots: Money,
    /// Unix time.
    pub now_ms: u64,
}

/// A balance's payouts by bank file.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct BankState {
    /// Their part of `SellerTotals::credit_paying`.
    pub paying: Money,
    /// Their part of `SellerTotals::paid_by_hand`.
    pub paid: Money,
    /// The amount in the staff's list of waiting balances.
    pub listed: Money,
    /// The Unix time at which the balance entered that list.
    pub listed_ms: u64,
    /// Until this Unix time, an export that has read the balance may still take it.
    pub quoted_until_ms: u64,
}

/// What a seller's earlier batches mean for the next one.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct BatchState {
    /// The payouts of releases before 0.5.0 have become batches.
    pub is_imported: bool,
    /// The batch that the provider has not reported yet.
    pub requested: Option<PayoutBatch>,
    /// The provider's reason, while it refuses the payouts.
    pub refusal: Option<String>,
    /// The refusals since the last batch. Each retry has a new key.
    pub refusals: u32,
    /// Until this Unix time, the call for a withdrawn request may still take effect.
    pub in_doubt_until_ms: u64,
    /// When the latest batch was paid. A lot that was credited later is not paid out.
    pub paid_ms: Option<u64>,
    /// The provider's times of the latest batches, oldest first.
    pub recent_ms: Vec<u64>,
    /// The payouts by bank file.
    #[serde(skip_serializing_if = "is_default")]
    pub bank: BankState,
    retry_ms: u64,
    /// What the operator had when a batch was refused for lack of funds. The next one sends at most that.
    ceiling: Option<Money>,
    /// When the present batch interval began.
    last_ms: Option<u64>,
    /// The number of batches that the provider has reported.
    count: u64,
    pause: Option<Pause>,
    /// The part of `SellerTotals::credited` that has left the balance.
    credits_spent: Money,
    /// The part of `SellerTotals::charged` that cancels reversed credits.
    canceled: Money,
}

impl BatchState {
    /// The earliest Unix time of the next request.
    #[must_use]
    pub fn next_ms(&self, interval_ms: u64) -> u64 {
        let regular_ms = self.last_ms.map_or(0, |last_ms| last_ms + interval_ms);
        regular_ms.max(self.retry_ms).max(self.in_doubt_until_ms)
    }

    /// Whether money has come back that must not be sent to this account without a decision of the staff.
    #[must_use]
    pub fn is_paused(&self, destination: &str) -> bool {
        match &self.pause {
            Some(Pause::FailedAt(account)) => account == destination,
            pause => pause.is_some(),
        }
    }

    /// Whether no batch has been sent since staff released the payouts, or ever.
    #[must_use]
    pub fn has_sent_none(&self) -> bool {
        self.last_ms.is_none()
    }

    /// Staff have released the payouts.
    pub fn resume(&mut self) {
        if self.pause.take().is_some() {
            self.last_ms = None;
        }
        self.retry_ms = 0;
    }

    /// Takes an amount out of the balance.
    fn open(
        &self,
        totals: &mut SellerTotals,
        key: String,
        currency: Currency,
        amount: Money,
        at_ms: u64,
    ) -> PayoutBatch {
        totals.credit_paying += amount;
        PayoutBatch {
            key,
            currency,
            amount,
            status: BatchStatus::Requested,
            created_ms: at_ms,
            destination: String::new(),
            reference: String::new(),
            failure: String::new(),
            reversed: Money::ZERO,
            is_by_bank: false,
            staff_credit: totals.credited.excess_over(self.credits_spent).min(amount),
            charged_before: totals.charged.excess_over(self.canceled),
        }
    }

    fn open_reported(&self, totals: &mut SellerTotals, report: &PayoutReport) -> PayoutBatch {
        self.open(
            totals,
            report.key.clone(),
            report.currency,
            Money::new(report.amount),
            report.created_ms,
        )
    }

    /// Requests a batch. Its key describes it, so a restore cannot give the key another meaning.
    pub fn request(&mut self, totals: &mut SellerTotals, new: NewBatch<'_>, destination: &str) {
        // A credit that is no longer in the balance has repaid a debt.
        self.credits_spent = self.credits_spent.max(totals.credited.excess_over(new.beyond_lots));
        let amount = self.ceiling.map_or(new.amount, |ceiling| ceiling.min(new.amount));
        let details = short_hash(&format!("{amount} {destination}"), 8);
        let key = format!(
            "batch.{}.{}.{}.{details}.{}",
            new.seller,
            new.currency.as_str(),
            self.count,
            self.refusals
        );
        let mut batch = self.open(totals, key, new.currency, amount, new.now_ms);
        batch.destination = destination.into();
        self.requested = Some(batch);
    }

    /// Records a payout outside the provider.
    pub fn pay_by_hand(&mut self, totals: &mut SellerTotals, new: NewBatch<'_>) -> PayoutBatch {
        let key = format!(
            "hand.{}.{}.{}.{}",
            new.seller,
            new.currency.as_str(),
            totals.paid_by_hand,
            new.now_ms
        );
        let mut batch = self.open(totals, key, new.currency, new.amount, new.now_ms);
        batch.remove_from(totals);
        batch.status = BatchStatus::ByHand;
        batch.add_to(totals);
        self.credits_spent += batch.staff_credit;
        self.paid_ms = Some(new.now_ms);
        batch
    }

    /// Returns the requested batch to the balance. The next one waits until its call cannot be in flight.
    pub fn withdraw(&mut self, totals: &mut SellerTotals, now_ms: u64) {
        if let Some(batch) = self.requested.take() {
            batch.remove_from(totals);
            self.in_doubt_until_ms = now_ms + IN_FLIGHT_MAX_MS;
        }
    }

    /// The provider has refused the request with this key, so no money has moved.
    pub fn refuse(&mut self, totals: &mut SellerTotals, key: &str, reason: &str, retry_ms: u64) {
        if let Some(batch) = self.requested.take_if(|own| own.key == key) {
            batch.remove_from(totals);
            self.refusal = Some(reason.chars().take(MAX_REASON_CHARS).collect());
            self.refusals += 1;
            self.retry_ms = retry_ms;
        }
    }

    /// Follows a refusal. If the operator has funds, but too few, they are sent at once, so that a small shortfall does
    /// not withhold a whole batch. If that is refused too, the retry waits as usual.
    pub fn limit_retry(&mut self, available: Option<Money>) {
        self.ceiling = available.filter(|funds| !funds.is_zero() && self.ceiling.is_none());
        if self.ceiling.is_some() {
            self.retry_ms = 0;
        }
    }

    fn count_batch(&mut self, batch: &PayoutBatch, report: &PayoutReport) {
        self.count += 1;
        self.credits_spent += batch.staff_credit;
        // After a partial batch the operator still lacks the rest.
        if self.ceiling.take().is_none() {
            self.refusal = None;
        }
        self.refusals = 0;
        self.recent_ms.push(report.created_ms);
        self.recent_ms.sort_unstable();
        if self.recent_ms.len() > RECENT_BATCHES {
            self.recent_ms.remove(0);
        }
    }

    /// Follows the provider's report of a payout. `known` is the batch that an earlier report of it has made.
    pub fn adopt(
        &mut self,
        totals: &mut SellerTotals,
        known: Option<PayoutBatch>,
        report: &PayoutReport,
        now_ms: u64,
    ) -> PayoutBatch {
        let own = known.or_else(|| self.requested.take_if(|own| own.key == report.key));
        let before = own.unwrap_or_else(|| self.open_reported(totals, report));
        let mut batch = before.clone();
        batch.follow(report);
        before.remove_from(totals);
        batch.add_to(totals);
        if before.status == BatchStatus::Requested {
            self.count_batch(&batch, report);
            self.last_ms = Some(now_ms);
        }
        if batch.status != BatchStatus::Failed {
            self.cancel_reversed(totals, &before, &batch);
        }
        match batch.status {
            status if status == before.status => {}
            BatchStatus::Paid => self.paid_ms = Some(now_ms),
            BatchStatus::Failed => self.note_failure(&before),
            _ => {}
        }
        batch
    }

    /// Takes a transfer that a bank file has exported out of the balance. [`Self::adopt_transfer`] must follow.
    pub fn open_transfer(&mut self, totals: &mut SellerTotals, report: &PayoutReport, account: &str) -> PayoutBatch {
        let mut batch = self.open_reported(totals, report);
        batch.destination = account.into();
        batch.is_by_bank = true;
        self.bank.paying += batch.amount;
        self.bank.quoted_until_ms = 0;
        batch
    }

    /// Follows a bank transfer. A canceled file says nothing about the account, so its money can be sent again at once.
    pub fn adopt_transfer(
        &mut self,
        totals: &mut SellerTotals,
        known: PayoutBatch,
        report: &PayoutReport,
        is_canceled: bool,
        now_ms: u64,
    ) -> PayoutBatch {
        // A restore of the files has lost the result, so staff could cancel a file that was sent.
        if is_canceled && known.status >= BatchStatus::Paid {
            return known;
        }
        let before = *totals;
        let pause = self.pause.clone();
        let batch = self.adopt(totals, Some(known), report, now_ms);
        self.bank.paying = self.bank.paying + totals.credit_paying - before.credit_paying;
        self.bank.paid = self.bank.paid + totals.paid_by_hand - before.paid_by_hand;
        if is_canceled {
            self.pause = pause;
            self.last_ms = None;
        }
        batch
    }

    fn note_failure(&mut self, batch: &PayoutBatch) {
        self.credits_spent = self
            .credits_spent
            .excess_over(batch.staff_credit.excess_over(batch.reversed));
        let is_account_at_fault = !batch.destination.is_empty() && self.pause.is_none();
        let failed = Pause::FailedAt(batch.destination.clone());
        if is_account_at_fault {
            self.pause = Some(failed);
        } else if self.pause != Some(failed) {
            self.pause = Some(Pause::Returned);
        }
    }

    /// Cancels the staff's credit in a new reversal, unless staff have charged it back already. The rest stays in the
    /// balance, and waits for their decision.
    fn cancel_reversed(&mut self, totals: &mut SellerTotals, before: &PayoutBatch, after: &PayoutBatch) {
        let reversed = after.reversed - before.reversed;
        let charged_since = totals.charged.excess_over(self.canceled + before.charged_before);
        let canceled = before
            .staff_credit
            .excess_over(before.reversed + charged_since)
            .min(reversed);
        totals.charged += canceled;
        self.canceled += canceled;
        if canceled < reversed {
            self.pause = Some(Pause::Returned);
        }
    }

    /// Turns all payouts of releases before 0.5.0 into batches. The totals have only their sum, and the call with
    /// `paying_key`. What has been reversed since that sum was stored is cancelled.
    pub fn import(
        &mut self,
        totals: &mut SellerTotals,
        paying_key: Option<&str>,
        reports: &[PayoutReport],
        now_ms: u64,
    ) -> Vec<PayoutBatch> {
        let mut expected = std::mem::take(&mut totals.credit_paid);
        let paying = std::mem::take(&mut totals.credit_paying) - self.bank.paying;
        if reports.iter().any(|report| Some(report.key.as_str()) == paying_key) {
            expected += paying;
        } else if paying_key.is_some() {
            self.in_doubt_until_ms = now_ms + IN_FLIGHT_MAX_MS;
        }
        let mut batches = Vec::new();
        for report in reports {
            let mut batch = self.open_reported(totals, report);
            batch.remove_from(totals);
            batch.follow(report);
            batch.add_to(totals);
            self.count_batch(&batch, report);
            batches.push(batch);
        }
        let canceled = expected.excess_over(totals.credit_paid + totals.credit_paying);
        totals.charged += canceled;
        self.canceled += canceled;
        totals.credit_paying += self.bank.paying;
        self.is_imported = true;
        batches
    }
}
