//! The jobs that call the payment provider, and when they are due. `provider` runs them.

use auction::{Currency, Id};
use commerce_core::{context::Transaction, jobs::Job};
use commerce_types::{
    cards::{Chargeback, PaymentRef},
    error::Result,
};
use order_model::{Order, PaymentIndex};
use serde::{Deserialize, Serialize};

pub(super) const CHARGE_QUEUE: &str = "charges";
/// The queue of refunds and payouts.
pub(crate) const TRANSFER_QUEUE: &str = "transfers";
/// The calls that nobody waits for.
pub(crate) const READ_QUEUE: &str = "fees";
/// One hour.
pub(crate) const HOUR_MS: u64 = 3_600_000;
/// The first read of a charge leaves time for its webhook, which makes that read unnecessary.
pub(crate) const FEE_DELAY_MS: u64 = 2_000;
/// How often an unfinished charge is read, in case its webhook is lost.
pub(crate) const POLL_INTERVAL_MS: u64 = 60_000;
/// A request makes the calls that it causes at once, so that it can report the result. The job follows if it fails.
const REQUEST_HEAD_START_MS: u64 = 1_000;

/// A call that a request makes itself gets a head start over its job.
pub(crate) fn schedule_call(tx: &mut Transaction<'_>, job: &impl Job, is_by_request: bool) -> Result<()> {
    let delay_ms = if is_by_request { REQUEST_HEAD_START_MS } else { 0 };
    tx.schedule_at(job, tx.now_ms() + delay_ms)
}

/// Collects an order's pending payments, and stays scheduled until each has an outcome.
#[derive(Serialize, Deserialize)]
pub(crate) struct CollectPayments {
    pub(crate) order: u64,
}

impl Job for CollectPayments {
    const TYPE: &'static str = "order.collect";

    fn queue(&self) -> String {
        CHARGE_QUEUE.into()
    }

    fn key(&self) -> String {
        self.order.to_string()
    }
}

/// The operation that follows a webhook, and the job that it schedules.
#[derive(Serialize, Deserialize)]
pub(crate) struct RefreshPayment(pub(crate) PaymentRef);

impl Job for RefreshPayment {
    const TYPE: &'static str = "order.refresh_payment";

    fn queue(&self) -> String {
        CHARGE_QUEUE.into()
    }

    fn key(&self) -> String {
        format!("{}.{}", self.0.order, self.0.payment)
    }
}

/// Starts polling the order's open chargebacks.
pub(crate) fn watch_chargebacks(tx: &mut Transaction<'_>, order: &Order) -> Result<()> {
    for payment in order.payments_where(|payment| payment.chargeback == Some(Chargeback::Open)) {
        let job = RefreshPayment(PaymentRef::new(order.seller.clone(), order.id, payment.0));
        tx.schedule_at(&job, tx.now_ms() + POLL_INTERVAL_MS)?;
    }
    Ok(())
}

/// Reads a charge until the processor has determined its fee.
#[derive(Serialize, Deserialize)]
pub(crate) struct ReadFee {
    pub(crate) order: u64,
    pub(crate) payment: PaymentIndex,
}

impl Job for ReadFee {
    const TYPE: &'static str = "order.read_fee";

    fn queue(&self) -> String {
        READ_QUEUE.into()
    }

    fn key(&self) -> String {
        format!("{}.{}", self.order, self.payment.0)
    }
}

/// Makes sure that the processor's fee for a payment is read. The old payments of an upgraded order are spread out,
/// to leave the processor's rate limit to live charges.
pub(crate) fn read_fee_later(tx: &mut Transaction<'_>, order: &Order, payment: PaymentIndex) -> Result<()> {
    if tx.context().ports.payments.charges().is_none() {
        return Ok(());
    }
    let is_new = order.payments[payment].received_ms == Some(tx.now_ms());
    let spread_ms = order.id.wrapping_mul(100) % (24 * HOUR_MS);
    let delay_ms = if is_new { FEE_DELAY_MS } else { spread_ms };
    let order = order.id;
    tx.schedule_at(&ReadFee { order, payment }, tx.now_ms() + delay_ms)
}

/// Finds the late charges whose webhooks were lost. `pages::strays` runs it.
#[derive(Serialize, Deserialize)]
pub(crate) struct FindStrayCharges {
    /// It covers the charges that were prepared at or after this Unix time.
    pub since_ms: u64,
}

impl Job for FindStrayCharges {
    const TYPE: &'static str = "processor.find_stray_charges";

    fn queue(&self) -> String {
        "processor".into()
    }

    fn key(&self) -> String {
        self.since_ms.to_string()
    }
}

/// Makes an order's ready transfers. It stays scheduled while one is stuck, so that an alert reports it.
#[derive(Serialize, Deserialize)]
pub(crate) struct MakeTransfers {
    pub(crate) order: u64,
}

impl Job for MakeTransfers {
    const TYPE: &'static str = "order.transfer";

    fn queue(&self) -> String {
        TRANSFER_QUEUE.into()
    }

    fn key(&self) -> String {
        self.order.to_string()
    }
}

/// Requests an order's due payouts: a job, and the operation that it runs.
#[derive(Serialize, Deserialize)]
pub(crate) struct ReleasePayouts {
    pub(crate) seller: Id,
    pub(crate) order: u64,
}

impl Job for ReleasePayouts {
    const TYPE: &'static str = "order.release_payouts";

    fn queue(&self) -> String {
        TRANSFER_QUEUE.into()
    }

    fn key(&self) -> String {
        self.order.to_string()
    }
}

/// Pays out a seller's balance in one currency.
#[derive(Serialize, Deserialize)]
pub(crate) struct PayCredit {
    pub(crate) currency: Currency,
}

impl Job for PayCredit {
    const TYPE: &'static str = "balance.pay_credit";

    fn queue(&self) -> String {
        TRANSFER_QUEUE.into()
    }

    fn key(&self) -> String {
        self.currency.as_str().into()
    }
}

/// Has the job check whether a batch is due. It calls the provider only if one is.
pub(crate) fn schedule_batch(tx: &mut Transaction<'_>, currency: Currency) -> Result<()> {
    match tx.context().pays_balances() {
        true => tx.schedule(&PayCredit { currency }),
        false => Ok(()),
    }
}

/// Resumes everything that waits for a seller.
#[derive(Serialize, Deserialize)]
pub(crate) struct WakeSeller {}

impl Job for WakeSeller {
    const TYPE: &'static str = "balance.wake";

    fn queue(&self) -> String {
        TRANSFER_QUEUE.into()
    }
}

/// Schedules `provider::release_payouts` for the transaction's seller.
pub(crate) fn wake_seller(tx: &mut Transaction<'_>) -> Result<()> {
    tx.schedule(&WakeSeller {})
}
