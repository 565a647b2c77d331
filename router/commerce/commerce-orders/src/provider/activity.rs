//! Keeps orders in agreement with what the card processor has recorded for their charges.
//!
//! A charge is read after it succeeds, on each later change, before each of its transfers, and when an operator opens
//! its order. An hourly sweep finds the changes whose webhooks were lost.

use super::{charges::refresh_payment, check_provider, load, payout_reports, processor, store_result, with_timeout};
use crate::jobs::payments::{FEE_DELAY_MS, FindStrayCharges, HOUR_MS, ReadFee};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    ports::Charges,
    records::{Erasure, Export, RecordKind, Retention},
    registry::Registry,
};
use commerce_types::{
    activity::{ChargeActivity, Chargeback},
    error::{Error, Result},
    ids::fixed_id,
};
use order_model::{Action, Order, Payment, PaymentIndex};
use serde::{Deserialize, Serialize};

const QUEUE: &str = "processor";
/// How often a read is repeated because another one has changed the order meanwhile.
const MAX_REREADS: usize = 3;
/// Sweeps overlap, because the processor may list a change some time after it happened.
const SWEEP_OVERLAP_MS: u64 = 600_000;

pub(super) fn register(registry: &mut Registry) {
    registry.job::<ReadFee>().job::<SweepCharges>();
    registry.kind::<Sweep>().operation::<ScheduleSweep>();
}

/// What a read is for.
#[derive(Clone, Copy, PartialEq)]
enum Purpose {
    Activity,
    /// The fee and the card of a new charge, which take fewer requests.
    Fee,
}

/// Whether all lots of an order pay their seller through the balance.
pub(super) fn pays_to_balance(order: &Order) -> bool {
    order.lines.iter().all(|line| line.terms.earnings.is_some())
}

/// Adds the known disputes that a processor has stopped showing after a refund. The end of an open one may never be
/// reported, so it becomes an inquiry, which holds the payout until staff release or refund it.
#[must_use]
pub fn with_hidden_disputes(mut seen: ChargeActivity, known: &Payment) -> ChargeActivity {
    if seen.disputes.is_empty() && seen.refunded() > 0 {
        let disputes = known.facts.disputes.iter();
        seen.disputes.extend(disputes.filter(|own| own.withdrawn == 0).cloned());
        for dispute in &mut seen.disputes {
            dispute.is_refundable |= dispute.status == Chargeback::Open;
        }
    }
    seen
}

/// Reads a received payment's charge, and stores what has happened to it. `None` if the processor has no such charge.
pub async fn sync(cx: &Context, order: &mut Order, payment: PaymentIndex) -> Result<Option<ChargeActivity>> {
    read(cx, order, payment, Purpose::Activity).await
}

async fn read(
    cx: &Context,
    order: &mut Order,
    payment: PaymentIndex,
    purpose: Purpose,
) -> Result<Option<ChargeActivity>> {
    for _ in 0..MAX_REREADS {
        let Some(charged) = order.payments.get(payment.0).filter(|own| own.hold().is_some()) else {
            return Ok(None);
        };
        check_provider(cx, charged)?;
        let hold = charged.reference().to_owned();
        let revision = charged.facts.revision;
        // A partial read would erase a known dispute or warning. The revision guards against one that arrives meanwhile.
        let is_uneventful = charged.facts.disputes.is_empty() && !charged.facts.has_fraud_warning;
        let call = if purpose == Purpose::Fee && is_uneventful && pays_to_balance(order) {
            processor(cx)?.new_charge(&hold)
        } else {
            processor(cx)?.charge(&hold)
        };
        let Some(mut record) = with_timeout(cx, call).await? else {
            return Ok(None);
        };
        record.activity = with_hidden_disputes(record.activity, charged);
        // It is counted before the commit, whose response can be lost, so that the alert misses no chargeback.
        let entered = record
            .activity
            .chargeback()
            .filter(|state| charged.chargeback != Some(*state));
        if let Some(state) = entered.filter(|_| !order.has_recorded(payment, &record.activity)) {
            commerce_core::metrics::chargeback(state);
        }
        let action = Action::RecordActivity {
            payment,
            revision,
            activity: record.activity.clone(),
        };
        store_result(cx, order, action).await?;
        if order.has_recorded(payment, &record.activity) {
            return Ok(Some(record.activity));
        }
    }
    Err(Error::Unavailable("the charge keeps changing".into()))
}

#[erased::boxed]
impl RunJob for ReadFee {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let mut order = load(cx, attempt.partition, self.order).await?;
        let unread = order.payments.get(self.payment.0).filter(|own| own.facts.fee.is_none());
        let Some(received_ms) = unread.map(|own| own.received_ms.unwrap_or(0)) else {
            return Ok(JobOutcome::Done);
        };
        let activity = read(cx, &mut order, self.payment, Purpose::Fee).await?;
        if !processor(cx)?.reports_fees() {
            return Ok(JobOutcome::Done);
        }
        // The wait doubles with each read.
        let waited_ms = cx.now_ms().saturating_sub(received_ms);
        Ok(match activity.filter(|activity| activity.fee.is_none()) {
            Some(_) => JobOutcome::RunAt(cx.now_ms() + waited_ms.clamp(FEE_DELAY_MS, 24 * HOUR_MS)),
            None => JobOutcome::Done,
        })
    }
}

/// In the partition `payments`, with an empty name.
#[derive(Serialize, Deserialize)]
struct Sweep {
    /// Every change before this Unix time has been passed on to its order.
    swept_ms: u64,
}

impl RecordKind for Sweep {
    const KIND: &'static str = "processor_sweep";
    const FORMAT: u32 = 1;
    const EXPORT: Export = Export::Omitted("it belongs to no user");
    const ERASURE: Erasure = Erasure::Keep("it belongs to no user");
    const RETENTION: Retention = Retention::Permanent;
}

/// Makes sure that the sweep is scheduled, if there is a card processor.
pub async fn start_sweep(cx: &Context) -> Result<()> {
    if cx.ports.payments.charges().is_none() {
        return Ok(());
    }
    let partition = fixed_id("payments");
    cx.call(&ScheduleSweep { partition, swept_ms: 0 }).await
}

/// Stores the progress of the sweep, and schedules its next run.
#[derive(Serialize, Deserialize)]
struct ScheduleSweep {
    partition: Id,
    swept_ms: u64,
}

#[erased::boxed]
impl Operation for ScheduleSweep {
    const NAME: &'static str = "processor.schedule_sweep";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let known = tx.get::<Sweep>("").await?;
        let cx = tx.context();
        if let Some(window) = cx.ports.payments.charges().and_then(Charges::late_payment_window)
            && let Some(last) = known.as_ref().filter(|last| last.swept_ms < self.swept_ms)
        {
            let since_ms = last
                .swept_ms
                .saturating_sub(SWEEP_OVERLAP_MS + window.as_secs() * 1_000);
            tx.schedule(&FindStrayCharges { since_ms })?;
        }
        let swept_ms = known.map_or(tx.now_ms(), |known| known.swept_ms.max(self.swept_ms));
        // A clock that was ahead must not make the sweep skip that time.
        let swept_ms = swept_ms.min(tx.now_ms());
        tx.put("", &Sweep { swept_ms }).await?;
        tx.schedule_at(&SweepCharges {}, swept_ms + HOUR_MS)
    }
}

/// Treats each change since the last sweep like a webhook.
#[derive(Serialize, Deserialize)]
struct SweepCharges {}

impl Job for SweepCharges {
    const TYPE: &'static str = "processor.sweep";

    fn queue(&self) -> String {
        QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for SweepCharges {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let sweep = cx.records.get::<Sweep>(attempt.partition, "").await?;
        let Some((cards, sweep)) = cx.ports.payments.charges().zip(sweep) else {
            return Ok(JobOutcome::Done);
        };
        let (since_ms, swept_ms) = (sweep.value.swept_ms.saturating_sub(SWEEP_OVERLAP_MS), cx.now_ms());
        let mut cursor = None::<String>;
        loop {
            let page = with_timeout(cx, cards.changed_payments(since_ms, cursor.as_deref())).await?;
            for payment in &page.items {
                refresh_payment(cx, payment).await?;
            }
            cursor = page.next;
            if cursor.is_none() {
                break;
            }
        }
        payout_reports::sweep(cx, since_ms).await?;
        let partition = attempt.partition.clone();
        cx.call(&ScheduleSweep { partition, swept_ms }).await?;
        Ok(JobOutcome::Done)
    }
}
