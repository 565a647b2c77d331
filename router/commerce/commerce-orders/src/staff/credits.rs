//! Large credits by staff, which wait for an approval: by a second operator, or by their author after a delay.
//!
//! A credit is paid from money that also belongs to other sellers. What one seller is credited at once is therefore
//! limited over any period as long as the delay, whichever operators do it. So is what one operator credits to all
//! sellers. A waiting credit is not in the ledger.

use super::allowance::UseAllowance;
use crate::{
    balances::{
        self, SellerBook,
        credits::{ImmediateCredit, PendingCredit, StaffCredit, StaffCredits},
    },
    jobs::{orders::ORDER_QUEUE, payments::wake_seller},
    records::{SellerEntry, SellerEntryKind},
};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    guest_owner::check_not_a_party,
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_types::error::{Error, Result};
use order_model::Money;
use serde::{Deserialize, Serialize};

/// Bounds each of the record's lists.
const MAX_CREDITS: usize = 50;

pub(super) fn register(registry: &mut Registry) {
    registry.kind::<StaffCredits>();
    registry.operation::<PostCredit>().job::<PostCredit>();
}

/// The seller's debt, less the payments of it that are waiting.
pub(super) async fn unpaid_debt(tx: &mut Transaction<'_>, currency: Currency) -> Result<Money> {
    let mut pending = StaffCredits::read(tx).await?.pending;
    pending.retain(|own| own.credit.is_debt_payment && own.credit.currency == currency);
    let waiting: Money = pending.iter().map(|own| own.credit.amount).sum();
    Ok(balances::debt(tx, currency).await?.excess_over(waiting))
}

/// Posts a credit, or makes it wait.
pub(super) async fn request(tx: &mut Transaction<'_>, credit: StaffCredit) -> Result<()> {
    // Also with direct payments, where a credit is paid by hand.
    let policy = tx.context().options.balance_policy.as_ref();
    let Some(policy) = policy.filter(|policy| policy.credit_delay_ms > 0) else {
        return post(tx, credit).await;
    };
    let now_ms = tx.now_ms();
    let currency = credit.currency;
    let mut credits = StaffCredits::read(tx).await?;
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
        credits.pending.push(PendingCredit { id, due_ms, credit });
    } else {
        return Err(Error::Limit(format!(
            "{MAX_CREDITS} credits are waiting; approve or cancel some first"
        )));
    }
    tx.put("", &credits).await?;
    balances::waits::note(tx, currency).await
}

/// Posts a waiting credit.
pub(super) async fn approve(tx: &mut Transaction<'_>, id: u64, approver: &Id) -> Result<()> {
    let PendingCredit { due_ms, credit, .. } = take(tx, id).await?;
    if tx.now_ms() < due_ms {
        check_not_a_party(tx.context(), approver, std::slice::from_ref(&credit.by)).await?;
    }
    post(tx, credit).await
}

/// Removes a waiting credit.
pub(super) async fn take(tx: &mut Transaction<'_>, id: u64) -> Result<PendingCredit> {
    let mut credits = StaffCredits::read(tx).await?;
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
    balances::waits::note(tx, taken.credit.currency).await?;
    Ok(taken)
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

/// Release 0.5.0 scheduled it to post a credit without an approval. It now only puts the credit on the staff's list.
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
        for pending in StaffCredits::read(tx).await?.pending {
            balances::waits::note(tx, pending.credit.currency).await?;
        }
        Ok(())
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
