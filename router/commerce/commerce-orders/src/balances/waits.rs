//! A user's money that waits for a person, which the staff's list shows.
//!
//! The amounts are derived, as the balance's are. The user's [`ExposureBook`] stores only when each wait began.

use super::{
    CurrencyBalance, Funds, PayoutStanding, WaitReason, book,
    credits::StaffCredits,
    risk::{ExposureBook, ExposureKey, ReviewExposure, is_stopped_by_staff},
    summary, sums,
};
use auction::Currency;
use commerce_core::context::Transaction;
use commerce_types::error::Result;
use order_model::{Money, Party, outlook::Bucket};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// What a person must do for an amount. The names are a stored format.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum NextStep {
    /// Approve or cancel a credit.
    ApproveCredit,
    /// Raise the limit for which a charge or a payout waits, or hold the seller.
    ReviewLimit,
    /// Release a held or banned seller, or refund their buyers.
    ReleaseHold,
    /// Have the seller enter an account that can be paid.
    AddAccount,
    /// Remove the cause for which the provider refuses a payout.
    FixRefusal,
    /// Find out why a payout came back, and release it.
    ReleaseReturned,
    /// Decide a dispute, or answer a chargeback.
    DecideDispute,
    /// Confirm a delivery, unless the buyer does.
    ConfirmDelivery,
    /// Pay the seller what no batch will.
    PayByHand,
    /// Retry, advance or close a refund that cannot finish by itself.
    FinishRefund,
}

impl NextStep {
    /// Whether staff are alerted. They know of their own hold, disputes have a queue, and most buyers confirm by
    /// themselves. The exposure says when a limit needs a review.
    pub(crate) fn is_news(self) -> bool {
        use NextStep::{ConfirmDelivery, DecideDispute, ReleaseHold, ReviewLimit};
        !matches!(self, ReleaseHold | DecideDispute | ConfirmDelivery | ReviewLimit)
    }
}

/// An amount that waits for a person.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct StaffWait {
    /// What ends the wait.
    pub step: NextStep,
    /// The amount.
    pub amount: Money,
    /// The Unix time since which some amount has waited for this step. Held money waits since the hold or the ban.
    pub since_ms: u64,
}

fn step_of(reason: WaitReason, pays_sellers: bool) -> Option<NextStep> {
    match reason {
        WaitReason::Review => Some(NextStep::ReviewLimit),
        WaitReason::Hold => Some(NextStep::ReleaseHold),
        WaitReason::Account => Some(NextStep::AddAccount),
        WaitReason::Refused => Some(NextStep::FixRefusal),
        WaitReason::Returned => Some(NextStep::ReleaseReturned),
        WaitReason::Dispute => Some(NextStep::DecideDispute),
        WaitReason::Confirmation => Some(NextStep::ConfirmDelivery),
        WaitReason::NextBatch => (!pays_sellers).then_some(NextStep::PayByHand),
        WaitReason::Sending | WaitReason::Period | WaitReason::Reserve | WaitReason::Delivery => None,
    }
}

async fn of_seller(tx: &mut Transaction<'_>, currency: Currency) -> Result<Vec<(NextStep, Money)>> {
    let funds = Funds::read(tx, currency).await?;
    let outlook = sums::outlook(tx, currency).await?;
    let due = funds.split.payable + funds.book.totals.credit_paying + outlook.of(Bucket::Due);
    let is_due = !(due + outlook.of(Bucket::Refused)).is_zero();
    // A sale changes the ledger several times, and seldom has anything due. A hold or a ban also stops what is not.
    let destination = match is_due || is_stopped_by_staff(tx).await? {
        true => summary::destination(tx).await?,
        false => Ok(String::new()),
    };
    let parts = summary::upcoming(&outlook, &funds, &destination);
    let balance = CurrencyBalance::new(&book::balances(tx, currency).await?, &outlook, &parts);
    let pays_sellers = tx.context().pays_balances();
    let mut amounts = Vec::new();
    for (wait, amount) in parts {
        amounts.extend(step_of(wait.reason, pays_sellers).map(|step| (step, amount)));
    }
    amounts.push((NextStep::PayByHand, balance.commission_credit));
    for (step, amount) in &mut amounts {
        // What the seller owes in the other account needs no payment in return.
        if *step == NextStep::PayByHand {
            *amount = Money::from_balance(balance.net()).min(*amount);
        }
    }
    amounts.push((NextStep::FinishRefund, sums::stuck_refunds(tx, currency).await?));
    let pending = StaffCredits::read(tx).await?.pending;
    let credits = pending.iter().filter(|own| own.credit.currency == currency);
    amounts.extend(credits.map(|own| (NextStep::ApproveCredit, own.credit.amount)));
    Ok(amounts)
}

/// The waits of the transaction's user.
pub(crate) async fn read(tx: &mut Transaction<'_>, key: &ExposureKey, book: &ExposureBook) -> Result<Vec<StaffWait>> {
    let mut amounts = BTreeMap::from([(NextStep::ReviewLimit, book.sums.held())]);
    if key.party == Party::Seller {
        for (step, amount) in Box::pin(of_seller(tx, key.currency)).await? {
            *amounts.entry(step).or_default() += amount;
        }
    }
    amounts.retain(|_, amount| !amount.is_zero());
    let mut waits = Vec::new();
    for (step, amount) in amounts {
        let mut since_ms = book.waiting_since_ms.get(&step).copied().unwrap_or(tx.now_ms());
        if step == NextStep::ReleaseHold
            && let Some(hold) = PayoutStanding::read(tx).await?.hold
        {
            since_ms = since_ms.min(hold.since_ms);
        }
        waits.push(StaffWait { step, amount, since_ms });
    }
    Ok(waits)
}

/// Updates the staff's list if one of the user's waits has begun or ended. Otherwise it writes nothing. The ledger and the
/// running sums must agree when it is called.
pub(crate) async fn note_for(tx: &mut Transaction<'_>, key: &ExposureKey) -> Result<()> {
    let mut book = key.book(tx).await?;
    let waits = read(tx, key, &book).await?;
    let since_ms = waits.iter().map(|wait| (wait.step, wait.since_ms)).collect();
    if book.waiting_since_ms == since_ms {
        return Ok(());
    }
    book.waiting_since_ms = since_ms;
    tx.put(&key.book_name(), &book).await?;
    tx.schedule(&ReviewExposure::once(key))?;
    tx.schedule(&ReviewExposure::recurring(key))
}

/// Moves the start of a wait of the transaction's seller back, if it has that wait.
pub(crate) async fn backdate(tx: &mut Transaction<'_>, currency: Currency, step: NextStep, at_ms: u64) -> Result<()> {
    let key = ExposureKey::new(tx.partition(), Party::Seller, currency);
    let mut book = key.book(tx).await?;
    if book
        .waiting_since_ms
        .get(&step)
        .is_none_or(|since_ms| *since_ms <= at_ms)
    {
        return Ok(());
    }
    book.waiting_since_ms.insert(step, at_ms);
    tx.put(&key.book_name(), &book).await
}

/// [`note_for`] the transaction's seller.
pub(crate) async fn note(tx: &mut Transaction<'_>, currency: Currency) -> Result<()> {
    note_for(tx, &ExposureKey::new(tx.partition(), Party::Seller, currency)).await
}
