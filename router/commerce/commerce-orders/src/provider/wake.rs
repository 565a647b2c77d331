//! Resumes what waits for a seller: payouts, refunds that need their money, their credit, and their buyers' charges.

use crate::{
    balances::{self, MAX_CURRENCIES, SellerBook},
    jobs::payments::{MakeTransfers, PayCredit, ReleasePayouts, WakeSeller},
    records::LineRef,
    store,
};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{JobAttempt, JobOutcome, RunJob},
    payout_accounts::PayoutAccount,
    records::Page,
    registry::Registry,
    wallet::Wallet,
};
use commerce_types::{error::Result, ids::is_registered};
use order_model::{
    Action, Order,
    ledger::{Account, Balances},
};
use serde::{Deserialize, Serialize};

/// How often a due payout checks whether its seller can receive it, in case it missed the change.
const RECHECK_MS: u64 = 3_600_000;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<ReleasePayouts>().job::<ReleasePayouts>();
    registry.operation::<ResumeOrder>().operation::<ResumeCredit>();
    registry.job::<WakeSeller>();
}

#[erased::boxed]
impl RunJob for WakeSeller {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        release_payouts(cx, attempt.partition).await.map(|()| JobOutcome::Done)
    }
}

/// Resumes everything that was waiting for a seller's payout account, their debt or the end of a hold.
#[erased::boxed]
pub async fn release_payouts(cx: &Context, seller: &Id) -> Result<()> {
    let resume = |order| async move {
        let seller = seller.clone();
        cx.call(&ResumeOrder { seller, order }).await
    };
    store::for_each_open_order(cx, seller, resume).await?;
    match cx.pays_balances() {
        true => cx.call(&ResumeCredit(seller.clone())).await,
        false => Ok(()),
    }
}

#[derive(Serialize, Deserialize)]
struct ResumeOrder {
    seller: Id,
    order: u64,
}

/// Charges the buyer of lots that were won while their seller could not be paid.
async fn resume_payment(tx: &mut Transaction<'_>, order: Order) -> Result<Order> {
    let cx = tx.context();
    let waiting = order.lines_where(|line| line.awaits_payout_account && line.state().is_unpaid());
    let Some(line) = waiting.first().copied() else {
        return Ok(order);
    };
    if PayoutAccount::ready_id(tx).await?.is_none() {
        return Ok(order);
    }
    let (buyer, mut source) = (&order.lines[line].buyer, None);
    // A second-chance offer is never charged automatically.
    if order.lines[line].offer == 1 && is_registered(buyer) && super::can_charge_automatically(cx, &order, line) {
        source = Wallet::of(cx, buyer).await?.charge_source();
    }
    let (at, period_ms) = (LineRef { order: order.id, line }, cx.options.payment_period_ms);
    store::apply_as_system(tx, at, Action::ResumePayment { period_ms, source }).await
}

#[erased::boxed]
impl Operation for ResumeOrder {
    const NAME: &'static str = "order.resume";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let order = store::load(tx, self.order).await?;
        let order = resume_payment(tx, order).await?;
        let order = store::advance_money(tx, order).await?;
        if order.transfers.iter().any(|made| made.status.is_active()) {
            tx.schedule(&MakeTransfers { order: order.id })?;
        }
        Ok(())
    }
}

#[derive(Serialize, Deserialize)]
struct ResumeCredit(Id);

#[erased::boxed]
impl Operation for ResumeCredit {
    const NAME: &'static str = "balance.resume_credit";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        for ledger in tx.list::<Balances>(Page::first(MAX_CURRENCIES)).await? {
            let book = tx.get::<SellerBook>(&ledger.name).await?;
            let is_due = ledger.value.of(Account::Debt) > 0 || book.is_some_and(|book| book.has_request());
            if let Some(currency) = Currency::parse(&ledger.name).filter(|_| is_due) {
                tx.schedule(&PayCredit { currency })?;
            }
        }
        Ok(())
    }
}

#[erased::boxed]
impl Operation for ReleasePayouts {
    const NAME: &'static str = "order.release_payouts";
    /// The time of the next payout.
    type Output = Option<u64>;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<u64>> {
        let order = store::load(tx, self.order).await?;
        let order = store::advance_money(tx, order).await?;
        // A payout that cannot be requested is due all the same.
        balances::count_order(tx, &order).await?;
        balances::waits::note(tx, order.currency).await?;
        Ok(order.next_payout_ms())
    }
}

#[erased::boxed]
impl RunJob for ReleasePayouts {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        let started_ms = cx.now_ms();
        Ok(match cx.call(self).await? {
            None => JobOutcome::Done,
            Some(due_ms) if due_ms > started_ms => JobOutcome::RunAt(due_ms),
            Some(_) => JobOutcome::RunAt(started_ms + RECHECK_MS),
        })
    }
}
