//! Refunds stray charges: those that succeeded after their payment had ended, or with another amount.
//!
//! Only a processor with a `Charges::late_payment_window` has them. A payment's end is final, so no order can take a
//! charge once it is stray, and the decision needs no record. A charge of another restore epoch is never stray: its lot
//! may have shipped, or it may belong to the live cluster of which this one is a copy.

use crate::{
    debts::{DebtPayment, DebtPaymentState},
    jobs::payments::{FindStrayCharges, HOUR_MS, POLL_INTERVAL_MS, TRANSFER_QUEUE},
    provider::{self, STRAY_LINE, processor, with_timeout},
    records::sortable,
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    inbox::{self, Activity, ActivityKind, InboxEntry, OrderLink},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_types::{
    activity::RefundStatus,
    cards::{ChargeRecord, Chargeback, PaymentRef},
    error::{Error, Result},
    payments::{PaymentError, TransferRequest},
};
use order_model::{Order, Payment, PaymentStatus};
use serde::{Deserialize, Serialize};

pub(super) fn register(registry: &mut Registry) {
    registry.job::<RefundIfStray>().operation::<RefundIfStray>();
    registry.job::<FindStrayCharges>();
}

/// Makes sure that a successful charge is refunded unless its payment takes it.
#[erased::boxed]
pub async fn review(cx: &Context, payment: PaymentRef, hold: String) -> Result<()> {
    let job = RefundIfStray { payment, hold };
    match job.status(cx).await? {
        ChargeStatus::Taken | ChargeStatus::Foreign => Ok(()),
        ChargeStatus::Undecided | ChargeStatus::Stray => cx.call(&job).await,
    }
}

#[erased::boxed]
impl RunJob for FindStrayCharges {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        let charges = cx.ports.payments.charges();
        let Some(charges) = charges.filter(|charges| charges.late_payment_window().is_some()) else {
            return Ok(JobOutcome::Done);
        };
        let mut cursor = None::<String>;
        loop {
            let page = with_timeout(cx, charges.list_charges(self.since_ms, cursor.as_deref())).await?;
            for charge in page.charges {
                if !charge.is_returned() {
                    review(cx, charge.payment, charge.hold).await?;
                }
            }
            cursor = page.next;
            if cursor.is_none() {
                return Ok(JobOutcome::Done);
            }
        }
    }
}

/// What a successful charge is to the payment that it names.
enum ChargeStatus {
    Taken,
    /// The payment is still pending.
    Undecided,
    Stray,
    /// This cluster's history has not prepared it. Reconciliation reports it, unless an order has it.
    Foreign,
}

/// A job, and the operation that schedules it.
#[derive(Serialize, Deserialize)]
struct RefundIfStray {
    payment: PaymentRef,
    hold: String,
}

impl RefundIfStray {
    async fn status(&self, cx: &Context) -> Result<ChargeStatus> {
        let status = if self.payment.is_for_debt() {
            self.status_for_debt(cx).await?
        } else {
            self.status_for_order(cx).await?
        };
        // It is read last, so that it covers a restore just before the other read.
        let restore = cx.last_restore(&self.payment.seller).await?;
        let is_current = restore.map_or(0, |restore| restore.epoch) == self.payment.restore_epoch;
        Ok(if is_current { status } else { ChargeStatus::Foreign })
    }

    async fn status_for_debt(&self, cx: &Context) -> Result<ChargeStatus> {
        let name = DebtPayment::name(self.payment.payment);
        let stored = cx.records.get::<DebtPayment>(&self.payment.seller, &name).await?;
        Ok(match stored.map(|stored| stored.value.state) {
            Some(DebtPaymentState::Open(_)) => ChargeStatus::Undecided,
            Some(DebtPaymentState::Paid(hold)) if hold == self.hold => ChargeStatus::Taken,
            _ => ChargeStatus::Stray,
        })
    }

    async fn status_for_order(&self, cx: &Context) -> Result<ChargeStatus> {
        let name = sortable(self.payment.order);
        let Some(stored) = cx.records.get::<Order>(&self.payment.seller, &name).await? else {
            return Ok(ChargeStatus::Foreign);
        };
        let order = stored.value;
        Ok(match order.payments.get(self.payment.payment).map(Payment::status) {
            _ if order.payment_with_hold(&self.hold).is_some() => ChargeStatus::Taken,
            Some(PaymentStatus::Pending) => ChargeStatus::Undecided,
            Some(PaymentStatus::Received | PaymentStatus::Failed) => ChargeStatus::Stray,
            None => ChargeStatus::Foreign,
        })
    }

    async fn read_charge(&self, cx: &Context) -> Result<ChargeRecord> {
        let charge = with_timeout(cx, processor(cx)?.charge(&self.hold)).await?;
        let missing = || Error::Unavailable(format!("the processor has no charge {} for this payment", self.hold));
        charge
            .filter(|charge| charge.payment == self.payment)
            .ok_or_else(missing)
    }
}

impl Job for RefundIfStray {
    const TYPE: &'static str = "order.refund_if_stray";

    fn queue(&self) -> String {
        TRANSFER_QUEUE.into()
    }

    fn key(&self) -> String {
        self.hold.clone()
    }
}

#[erased::boxed]
impl Operation for RefundIfStray {
    const NAME: &'static str = "order.refund_if_stray";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.payment.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        tx.schedule(self)
    }
}

#[erased::boxed]
impl RunJob for RefundIfStray {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        match self.status(cx).await? {
            ChargeStatus::Taken | ChargeStatus::Foreign => return Ok(JobOutcome::Done),
            ChargeStatus::Undecided => return Ok(JobOutcome::RunAt(cx.now_ms() + POLL_INTERVAL_MS)),
            ChargeStatus::Stray => {}
        }
        let recheck_ms = cx.now_ms() + HOUR_MS;
        let mut charge = self.read_charge(cx).await?;
        // During a chargeback, a refund could pay the buyer twice.
        if !charge.is_returned() && charge.activity.chargeback() != Some(Chargeback::Open) {
            match refund_rest(cx, &charge).await {
                Ok(_) | Err(PaymentError::Pending(_)) => charge = self.read_charge(cx).await?,
                Err(PaymentError::Refused(why)) => {
                    let why = format!("the stray charge {} cannot be refunded: {why}", self.hold);
                    return Ok(JobOutcome::Blocked(recheck_ms, why));
                }
                Err(error) => return Err(error.into()),
            }
        }
        let is_pending = charge
            .activity
            .refunds
            .iter()
            .any(|made| made.status == RefundStatus::Pending);
        if is_pending || !charge.is_returned() {
            return Ok(JobOutcome::RunAt(recheck_ms));
        }
        tracing::info!(charge = self.hold, "a stray charge has been returned to its payer");
        notify_buyer(cx, &charge).await.map(|()| JobOutcome::Done)
    }
}

/// The key counts the earlier refunds, so one that has failed is not replayed.
async fn refund_rest(cx: &Context, charge: &ChargeRecord) -> std::result::Result<String, PaymentError> {
    let activity = &charge.activity;
    let request = TransferRequest {
        hold: &charge.hold,
        key: &format!("{STRAY_LINE}.{}.{}", charge.hold, activity.refunds.len()),
        line: STRAY_LINE,
        amount: charge.amount.saturating_sub(activity.refunded() + activity.withdrawn()),
        currency: charge.currency,
        commission: 0,
        destination: "",
    };
    with_timeout(cx, cx.ports.payments.refund(&request)).await
}

/// The buyer would otherwise believe that they have paid.
async fn notify_buyer(cx: &Context, charge: &ChargeRecord) -> Result<()> {
    if charge.payment.is_for_debt() || charge.activity.refunded() == 0 {
        return Ok(());
    }
    let order = provider::load(cx, &charge.payment.seller, charge.payment.order).await?;
    let unpaid = order.lines.iter().find(|line| !line.state().is_paid());
    let Some(line) = unpaid.or(order.lines.first()) else {
        return Ok(());
    };
    let notice = Activity {
        amount: Some((charge.activity.refunded(), charge.currency)),
        order: Some(OrderLink {
            seller: order.seller.clone(),
            id: order.id,
            auction: line.auction.clone(),
            offer: line.offer,
            more_lots: 0,
        }),
        ..Activity::new(ActivityKind::Refunded, charge.hold.as_str(), cx.now_ms()).titled(&line.title)
    };
    if cx.records.get::<InboxEntry>(&line.buyer, &notice.id).await?.is_some() {
        return Ok(());
    }
    inbox::deliver(cx, &line.buyer, notice).await
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_stored_formats_are_stable() {
        let stored = r#"[{"payment":{"seller":"sue","order":7,"payment":1},"hold":"a"},{"since_ms":9}]"#;
        let jobs: (RefundIfStray, FindStrayCharges) = serde_json::from_str(stored).unwrap();
        assert_eq!(serde_json::to_string(&jobs).unwrap(), stored);
    }
}
