//! Makes an order's payouts, refunds and reversals.

use super::{activity, check_provider, load, recovery::reversals, retry_delay_ms, store_result, with_timeout};
use crate::{
    balances,
    jobs::payments::{MakeTransfers, POLL_INTERVAL_MS},
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_types::{
    error::{Error, Result},
    payments::{PaymentError, TransferRequest},
};
use order_model::{Action, Order, Transfer, TransferIndex, TransferKind, TransferStatus};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

/// How often a pending refund is read, in case its webhook and the sweep both miss its end.
const PENDING_POLL_INTERVAL_MS: u64 = 12 * 3_600_000;
/// The wait after a deadline that the leader's clock has not reached yet.
const DEADLINE_RECHECK_MS: u64 = 5_000;
/// How long a bank or a wallet may process a refund before it is reported.
const MAX_PROCESSING_MS: u64 = 7 * 24 * 3_600_000;
/// What an operator is told about a pending refund.
pub const PENDING_REFUND_ADVICE: &str =
    "If your available balance there is short, add funds. The refund then finishes by itself, so do not repeat it.";

/// Whether a refund is on its way to the buyer, and needs no operator.
#[must_use]
pub fn is_processing_refund(transfer: &Transfer, now_ms: u64) -> bool {
    let is_recent = transfer
        .requested_ms
        .is_some_and(|at_ms| now_ms < at_ms + MAX_PROCESSING_MS);
    is_recent && transfer.pending_reason.as_deref() == Some("processing")
}

pub(super) fn register(registry: &mut Registry) {
    registry.job::<MakeTransfers>().operation::<ReadDestination>();
}

#[erased::boxed]
impl RunJob for MakeTransfers {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let mut order = load(cx, attempt.partition, self.order).await?;
        let started_ms = cx.now_ms();
        let has_policy = cx.balance_policy().is_some();
        if has_policy && order.line_indexes().any(|at| order.has_unfunded_refund(at)) {
            // Every commit of an order funds the refunds whose deadline has come.
            store_result(cx, &mut order, Action::Upgrade).await?;
        }
        make_transfers(cx, &mut order).await?;
        let now_ms = cx.now_ms();
        let advance_ms = order.next_advance_ms().map(|due_ms| match due_ms > started_ms {
            true => due_ms,
            false => now_ms + DEADLINE_RECHECK_MS,
        });
        let is_queued = has_policy
            && order
                .line_indexes()
                .any(|at| order.has_active(at, TransferKind::Reversal));
        let turn_ms = is_queued.then_some(now_ms + POLL_INTERVAL_MS);
        let is_processing = order.transfers.iter().any(|made| is_processing_refund(made, now_ms));
        let poll_ms = is_processing.then_some(now_ms + PENDING_POLL_INTERVAL_MS);
        let wake_ms = advance_ms.into_iter().chain(turn_ms).chain(poll_ms).min();
        Ok(match Obstacle::of(&order, is_queued, attempt.failures, now_ms) {
            None => wake_ms.map_or(JobOutcome::Done, JobOutcome::RunAt),
            Some(Obstacle { delay_ms, why }) => {
                JobOutcome::Blocked(wake_ms.unwrap_or(u64::MAX).min(now_ms + delay_ms), why)
            }
        })
    }
}

/// What keeps an order's transfers from finishing by themselves, and when to try again.
struct Obstacle {
    delay_ms: u64,
    why: String,
}

impl Obstacle {
    /// `is_queued` means that the order's reversals wait for their turn.
    fn of(order: &Order, is_queued: bool, failures: u32, now_ms: u64) -> Option<Obstacle> {
        let is_stuck = order.line_indexes().any(|at| order.has_stuck_transfer(at));
        let mut ready = order.ready_transfers();
        ready.retain(|at| !is_queued || order.transfers[*at].kind != TransferKind::Reversal);
        ready.retain(|at| !is_processing_refund(&order.transfers[*at], now_ms));
        if !is_stuck && ready.iter().all(|at| order.transfers[*at].is_accepted()) {
            return (!ready.is_empty()).then(|| Obstacle {
                delay_ms: PENDING_POLL_INTERVAL_MS,
                why: format!("a refund is pending at the payment provider. {PENDING_REFUND_ADVICE}"),
            });
        }
        let unfinished = order.transfers.iter().filter(|made| made.status.is_unfinished());
        let reason = unfinished.map(|made| &made.refusal_reason).rfind(|why| !why.is_empty());
        Some(Obstacle {
            delay_ms: retry_delay_ms(failures),
            why: reason.cloned().unwrap_or_else(|| "a transfer needs an operator".into()),
        })
    }
}

/// Tries each transfer once, so that one which fails does not block the others. A refusal is no error.
pub async fn make_transfers(cx: &Context, order: &mut Order) -> Result<()> {
    let mut result = reversals::end(cx, order).await;
    let mut tried = BTreeSet::new();
    loop {
        let mut next = order.ready_transfers();
        // Only a card processor can tell whether a payout was made, and so lets a held one be withdrawn.
        if cx.ports.payments.charges().is_some() {
            next.extend(order.transfers_where(|made| made.kind == TransferKind::Payout && made.status.is_active()));
        }
        let Some(at) = next.into_iter().find(|at| !tried.contains(at)) else {
            return result;
        };
        tried.insert(at);
        result = result.and(match order.transfers[at].kind {
            TransferKind::Reversal => Box::pin(make_reversal(cx, order, at)).await,
            _ => make_transfer(cx, order, at).await,
        });
    }
}

async fn make_reversal(cx: &Context, order: &mut Order, at: TransferIndex) -> Result<()> {
    if !reversals::begin(cx, order, at).await? {
        return Ok(());
    }
    make_transfer(cx, order, at).await?;
    reversals::end(cx, order).await
}

/// Reads the charge, whose webhooks may be late or lost. Returns whether the transfer is still to be made.
async fn check_charge(cx: &Context, order: &mut Order, at: TransferIndex) -> Result<bool> {
    let hold = order.transfers[at].hold.clone();
    if let Some(payment) = order.payment_with_hold(&hold) {
        check_provider(cx, &order.payments[payment])?;
    }
    let Some(payment) = cx.ports.payments.charges().and(order.payment_with_hold(&hold)) else {
        return Ok(order.ready_transfers().contains(&at));
    };
    let activity = activity::sync(cx, order, payment).await?;
    let Some(transfer) = order.transfers.get(at.0).filter(|made| made.status.is_active()) else {
        return Ok(false);
    };
    let is_ready = order.ready_transfers().contains(&at);
    if transfer.kind == TransferKind::Payout {
        let destination = cx.call(&ReadDestination(order.seller.clone())).await?;
        let is_overdrawn = order.would_payout_overdraw(transfer.line);
        if !is_ready || is_overdrawn || destination.as_ref() != Some(&transfer.destination) {
            store_result(cx, order, Action::WithdrawPayout { transfer: at }).await?;
            return Ok(false);
        }
    }
    let is_outgoing = matches!(transfer.kind, TransferKind::Payout | TransferKind::Refund);
    if is_ready && is_outgoing && activity.is_some_and(|activity| !order.explains(payment, &activity)) {
        return Err(Error::Unavailable(format!(
            "{hold} has a payout or a refund that its order lacks; run `rushroom admin payments reconcile`"
        )));
    }
    Ok(is_ready && !transfer.is_accepted())
}

async fn make_transfer(cx: &Context, order: &mut Order, at: TransferIndex) -> Result<()> {
    if !check_charge(cx, order, at).await? {
        return Ok(());
    }
    let (provider, transfer) = (&cx.ports.payments, &order.transfers[at]);
    let request = TransferRequest {
        hold: &transfer.hold,
        key: &order.transfer_key(at),
        line: &order.lines[transfer.line].transfer_name(),
        amount: transfer.amount.get(),
        currency: order.currency,
        commission: transfer.commission.get(),
        destination: &transfer.destination,
    };
    let result = match transfer.kind {
        TransferKind::Payout => with_timeout(cx, provider.pay_out(&request)).await,
        TransferKind::Refund => with_timeout(cx, provider.refund(&request)).await,
        TransferKind::Reversal => with_timeout(cx, provider.reverse_payout(&request)).await,
        TransferKind::Void => with_timeout(cx, provider.void(&transfer.hold))
            .await
            .map(|()| String::new()),
        TransferKind::Repayment => Ok(String::new()),
    };
    let (transfer, attempt) = (at, transfer.refusals);
    let refusal = |reason| Action::RecordRefusal {
        transfer,
        attempt,
        reason,
    };
    let action = match result {
        Ok(reference) => Action::FinishTransfer { transfer, reference },
        Err(PaymentError::Refused(reason)) => refusal(reason),
        Err(PaymentError::Declined) => refusal(String::new()),
        Err(PaymentError::Pending(reason)) => Action::RecordPendingRefund {
            transfer,
            attempt,
            reason,
        },
        Err(error @ PaymentError::Unavailable) => return Err(error.into()),
    };
    let is_made = matches!(action, Action::FinishTransfer { .. });
    store_result(cx, order, action).await?;
    // Another node has withdrawn the transfer during the call.
    let withdrawn = (order.transfers.get(at.0)).filter(|made| is_made && made.status != TransferStatus::Done);
    let payment = withdrawn.and_then(|made| order.payment_with_hold(&made.hold));
    if let Some(payment) = cx.ports.payments.charges().and(payment) {
        activity::sync(cx, order, payment).await?;
    }
    Ok(())
}

/// Where a seller's payouts go now. `None` if they must wait.
#[derive(Serialize, Deserialize)]
struct ReadDestination(Id);

#[erased::boxed]
impl Operation for ReadDestination {
    const NAME: &'static str = "seller.payout_destination";
    type Output = Option<String>;

    fn partition(&self) -> &Id {
        &self.0
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<String>> {
        balances::payout_destination(tx).await
    }
}
