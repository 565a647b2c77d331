//! Large credits by staff, which wait for a delay or a second operator.
//!
//! A credit is paid from money that also belongs to other sellers. What one seller is credited at once is therefore
//! limited over any period as long as the delay, whichever operators do it. So is what one operator credits to all
//! sellers. A waiting credit is not in the ledger.

use super::allowance::UseAllowance;
use crate::{
    balances::{self, SellerBook},
    jobs::{orders::ORDER_QUEUE, payments::wake_seller},
    records::{SellerEntry, SellerEntryKind},
};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    guest_owner::check_not_a_party,
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::error::{Error, Result};
use order_model::{FINANCIAL_RECORD, Money};
use serde::{Deserialize, Serialize};

/// Bounds each of the record's lists.
const MAX_CREDITS: usize = 50;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<StaffCredits>();
    registry.operation::<PostCredit>().job::<PostCredit>();
}

/// A credit by an operator.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct StaffCredit {
    /// The operator.
    pub by: Id,
    /// Why.
    pub reason: String,
    /// The currency.
    pub currency: Currency,
    /// The amount.
    pub amount: Money,
    /// It records a payment of the seller's debt. Otherwise it is an adjustment.
    pub is_debt_payment: bool,
}

/// A credit that waits.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct PendingCredit {
    /// Unique in the seller's partition.
    pub id: u64,
    /// The Unix time at which it is posted without an approval.
    pub due_ms: u64,
    /// The credit.
    pub credit: StaffCredit,
}

#[derive(Serialize, Deserialize)]
struct ImmediateCredit {
    at_ms: u64,
    currency: Currency,
    amount: Money,
}

/// In a seller's partition, with an empty name.
#[derive(Default, Serialize, Deserialize)]
pub struct StaffCredits {
    /// Oldest first.
    pub pending: Vec<PendingCredit>,
    /// Those of the last period that did not wait.
    immediate: Vec<ImmediateCredit>,
    /// How many have not waited, in all periods.
    immediate_count: u64,
}

impl RecordKind for StaffCredits {
    const KIND: &'static str = "staff_credits";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("the ledger has each credit once it is posted");
    const ERASURE: Erasure = FINANCIAL_RECORD;
    const RETENTION: Retention = Retention::Permanent;
}

async fn read(tx: &mut Transaction<'_>) -> Result<StaffCredits> {
    Ok(tx.get("").await?.unwrap_or_default())
}

/// The seller's debt, less the payments of it that are waiting.
pub(super) async fn unpaid_debt(tx: &mut Transaction<'_>, currency: Currency) -> Result<Money> {
    let mut pending = read(tx).await?.pending;
    pending.retain(|own| own.credit.is_debt_payment && own.credit.currency == currency);
    let waiting: Money = pending.iter().map(|own| own.credit.amount).sum();
    Ok(balances::debt(tx, currency).await?.excess_over(waiting))
}

/// Posts a credit, or makes it wait.
pub(super) async fn request(tx: &mut Transaction<'_>, credit: StaffCredit) -> Result<()> {
    let Some(policy) = tx
        .context()
        .balance_policy()
        .filter(|policy| policy.credit_delay_ms > 0)
    else {
        return post(tx, credit).await;
    };
    let now_ms = tx.now_ms();
    let mut credits = read(tx).await?;
    credits
        .immediate
        .retain(|own| own.at_ms + policy.credit_delay_ms > now_ms);
    let used: Money = credits
        .immediate
        .iter()
        .filter(|own| own.currency == credit.currency)
        .map(|own| own.amount)
        .sum();
    let allowance = Money::new(policy.limits(credit.currency).staff_credit);
    let fits_seller = used + credit.amount <= allowance && credits.immediate.len() < MAX_CREDITS;
    let for_operator = UseAllowance {
        operator: credit.by.clone(),
        seller: tx.partition().clone(),
        number: credits.immediate_count,
        currency: credit.currency,
        amount: credit.amount,
    };
    if fits_seller && tx.context().call(&for_operator).await? {
        credits.immediate_count += 1;
        credits.immediate.push(ImmediateCredit {
            at_ms: now_ms,
            currency: credit.currency,
            amount: credit.amount,
        });
        post(tx, credit).await?;
    } else if credits.pending.len() < MAX_CREDITS {
        let id = tx.next_published_sequence().await?;
        let due_ms = now_ms + policy.credit_delay_ms;
        let seller = tx.partition().clone();
        tx.schedule_at(&PostCredit { seller, id }, due_ms)?;
        credits.pending.push(PendingCredit { id, due_ms, credit });
    } else {
        return Err(Error::Limit(format!(
            "{MAX_CREDITS} credits are waiting; approve or cancel some first"
        )));
    }
    tx.put("", &credits).await
}

/// Posts a waiting credit for a second operator.
pub(super) async fn approve(tx: &mut Transaction<'_>, id: u64, approver: &Id) -> Result<()> {
    let credit = take(tx, id).await?;
    check_not_a_party(tx.context(), approver, std::slice::from_ref(&credit.by)).await?;
    post(tx, credit).await
}

/// Removes a waiting credit.
pub(super) async fn take(tx: &mut Transaction<'_>, id: u64) -> Result<StaffCredit> {
    let mut credits = read(tx).await?;
    let Some(position) = credits.pending.iter().position(|own| own.id == id) else {
        return Err(Error::invalid(
            "credit",
            "is not waiting; it may have been posted or cancelled",
        ));
    };
    let taken = credits.pending.remove(position);
    let seller = tx.partition().clone();
    tx.unschedule(&PostCredit { seller, id });
    tx.put("", &credits).await?;
    Ok(taken.credit)
}

async fn post(tx: &mut Transaction<'_>, credit: StaffCredit) -> Result<()> {
    let mut book = tx
        .get::<SellerBook>(credit.currency.as_str())
        .await?
        .unwrap_or_default();
    let kind = if credit.is_debt_payment {
        book.totals.debt_paid += credit.amount;
        SellerEntryKind::DebtPaid
    } else {
        book.totals.credited += credit.amount;
        SellerEntryKind::Adjustment
    };
    let cause = SellerEntry {
        kind,
        by: Some(credit.by),
        reason: credit.reason,
    };
    balances::save_book(tx, credit.currency, book, cause, Vec::new()).await?;
    wake_seller(tx)
}

/// Posts a credit whose delay has passed.
#[derive(Serialize, Deserialize)]
struct PostCredit {
    seller: Id,
    id: u64,
}

#[erased::boxed]
impl Operation for PostCredit {
    const NAME: &'static str = "balance.post_staff_credit";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let mut credits = read(tx).await?;
        let Some(pending) = credits.pending.iter_mut().find(|own| own.id == self.id) else {
            return Ok(());
        };
        // A restore may have lost its cancellation, so staff get the whole delay again.
        if let Some(restore) = tx.last_restore().await?
            && let Some(policy) = tx.context().balance_policy()
        {
            let resumed_ms = restore.resumed_ms.unwrap_or(restore.epoch);
            pending.due_ms = pending.due_ms.max(resumed_ms + policy.credit_delay_ms);
        }
        if pending.due_ms > tx.now_ms() {
            tx.schedule_at(self, pending.due_ms)?;
            return tx.put("", &credits).await;
        }
        let credit = take(tx, self.id).await?;
        post(tx, credit).await
    }
}

impl Job for PostCredit {
    const TYPE: &'static str = "balance.post_staff_credit";

    fn queue(&self) -> String {
        ORDER_QUEUE.into()
    }

    fn key(&self) -> String {
        self.id.to_string()
    }
}

#[erased::boxed]
impl RunJob for PostCredit {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        cx.call(self).await.map(|()| JobOutcome::Done)
    }
}
