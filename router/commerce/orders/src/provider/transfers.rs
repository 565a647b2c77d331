//! Makes an order's payouts, refunds and reversals, and requests payouts when they are due.

use super::{load, processor, refresh_chargeback, store_result, with_timeout};
use crate::{sellers, store};
use async_trait::async_trait;
use auction::{Id, Money};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome},
    registry::Registry,
};
use commerce_types::{
    cards::Chargeback,
    error::{Error, Result},
    ids::short_hash,
    payments::{PaymentError, TransferRequest},
};
use order_model::{Action, Order, TransferKind};
use serde::{Deserialize, Serialize};

const QUEUE: &str = "transfers";
/// How often a due payout checks whether its seller has a payout account, in case it missed the change.
const ACCOUNT_RECHECK_MS: u64 = 3_600_000;

pub(super) fn register(registry: &mut Registry) {
    registry.job::<MakeTransfers>();
    registry.operation::<ReleasePayouts>().job::<ReleasePayouts>();
}

/// Makes an order's ready transfers.
#[derive(Serialize, Deserialize)]
pub(crate) struct MakeTransfers {
    pub(crate) order: u64,
}

#[async_trait]
impl Job for MakeTransfers {
    const TYPE: &'static str = "order.transfer";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    fn key(&self) -> String {
        self.order.to_string()
    }

    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let mut order = load(cx, attempt.partition, self.order).await?;
        make_transfers(cx, &mut order).await.map(|()| JobOutcome::Done)
    }
}

/// Tries each ready transfer once, so that one which fails does not block the others.
pub(crate) async fn make_transfers(cx: &Context, order: &mut Order) -> Result<()> {
    let (mut result, mut first) = (Ok(()), 0);
    while let Some(at) = order.ready_transfers().into_iter().find(|at| *at >= first) {
        result = result.and(make_transfer(cx, order, at).await);
        first = at + 1;
    }
    result
}

async fn make_transfer(cx: &Context, order: &mut Order, at: usize) -> Result<()> {
    let kind = order.transfers[at].kind;
    let card_payment = cx
        .ports
        .payments
        .cards()
        .and(order.payment_with_hold(&order.transfers[at].hold));
    if let Some(payment) = card_payment.filter(|_| matches!(kind, TransferKind::Payout | TransferKind::Refund)) {
        let is_lost = |order: &Order| order.payments[payment].chargeback == Some(Chargeback::Lost);
        // The chargeback's webhook may be late or lost.
        if !is_lost(order) && !refresh_chargeback(cx, order, payment).await? {
            return Err(Error::Unavailable("the charge's chargeback is changing".into()));
        }
        if !order.ready_transfers().contains(&at) {
            return Ok(());
        }
        if kind == TransferKind::Refund && is_lost(order) {
            return settle_by_chargeback(cx, order, payment, at).await;
        }
        check_record(cx, order, payment).await?;
    }
    let (provider, transfer) = (&cx.ports.payments, &order.transfers[at]);
    let request = TransferRequest {
        hold: &transfer.hold,
        key: &key_of(order, at),
        line: &order.lines[transfer.line].transfer_name(),
        amount: transfer.amount,
        currency: order.currency,
        commission: transfer.commission,
        destination: &transfer.destination,
    };
    let result = match kind {
        TransferKind::Payout => with_timeout(provider.pay_out(&request)).await,
        TransferKind::Refund => with_timeout(provider.refund(&request)).await,
        TransferKind::Reversal => with_timeout(provider.reverse_payout(&request)).await,
        TransferKind::Void => with_timeout(provider.void(&transfer.hold)).await,
    };
    if matches!(result, Err(PaymentError::Declined)) {
        store_result(cx, order, Action::RecordRefusal { transfer: at }).await?;
        if order.transfers[at].is_done {
            return Ok(());
        }
    }
    result?;
    store_result(cx, order, Action::FinishTransfer { transfer: at }).await
}

/// Stops a payout or a refund if the same money may already have left the charge in another way.
async fn check_record(cx: &Context, order: &Order, payment: usize) -> Result<()> {
    let hold = &order.payments[payment].reference;
    match with_timeout(processor(cx)?.charge(hold)).await? {
        Some(record) if !order.explains(payment, &record) => Err(Error::Unavailable(format!(
            "{hold} has a payout or a refund that its order lacks; run `rushroom admin payments reconcile`"
        ))),
        _ => Ok(()),
    }
}

/// A key describes its transfer instead of numbering it, so a restore cannot give it another meaning. A line has at
/// most one payout from each hold.
fn key_of(order: &Order, at: usize) -> String {
    let own = &order.transfers[at];
    let earlier = order.transfers[..at].iter();
    let earlier = earlier.filter(|other| (other.kind, other.line, &other.hold) == (own.kind, own.line, &own.hold));
    let offset: Money = earlier.map(|other| other.amount).sum();
    let details = match own.kind {
        TransferKind::Payout | TransferKind::Void => format!("{:?} {}", own.kind, own.hold),
        TransferKind::Refund | TransferKind::Reversal => format!("{:?} {} {offset} {}", own.kind, own.hold, own.amount),
    };
    format!(
        "{}.transfer-{}",
        order.lines[own.line].transfer_name(),
        short_hash(&details, 8)
    )
}

/// Finishes a refund of a charge that the bank has reversed. It may have been made before that, with its response lost.
async fn settle_by_chargeback(cx: &Context, order: &mut Order, payment: usize, transfer: usize) -> Result<()> {
    let record = with_timeout(processor(cx)?.charge(&order.transfers[transfer].hold)).await?;
    let with_this_one = order.expected_at_provider(payment).refunded + order.transfers[transfer].amount;
    let action = match record.is_some_and(|record| record.refunded >= with_this_one) {
        true => Action::FinishTransfer { transfer },
        false => Action::CoverByChargeback { transfer },
    };
    store_result(cx, order, action).await
}

/// Requests all of a seller's payouts that were waiting for their payout account.
#[erased::boxed]
pub async fn release_payouts(cx: &Context, seller: &Id) -> Result<()> {
    sellers::for_each_open_order(cx, seller, |order| async move {
        let seller = seller.clone();
        cx.call(&ReleasePayouts { seller, order }).await.map(drop)
    })
    .await
}

/// Requests an order's due payouts: a job, and the operation that it runs.
#[derive(Serialize, Deserialize)]
pub(crate) struct ReleasePayouts {
    pub(crate) seller: Id,
    pub(crate) order: u64,
}

#[async_trait]
impl Operation for ReleasePayouts {
    const NAME: &'static str = "order.release_payouts";
    /// The time of the next payout.
    type Output = Option<u64>;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<u64>> {
        let order = store::load(tx, self.order).await?;
        Ok(store::release_due_payouts(tx, order).await?.next_payout_ms())
    }
}

#[async_trait]
impl Job for ReleasePayouts {
    const TYPE: &'static str = "order.release_payouts";

    fn queue(&self) -> String {
        QUEUE.into()
    }

    fn key(&self) -> String {
        self.order.to_string()
    }

    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        let started_ms = cx.now_ms();
        Ok(match cx.call(self).await? {
            None => JobOutcome::Done,
            Some(due_ms) if due_ms > started_ms => JobOutcome::RunAt(due_ms),
            Some(_) => JobOutcome::RunAt(started_ms + ACCOUNT_RECHECK_MS),
        })
    }
}
