//! Keeps a seller's ledger in agreement with a card payment of their debt.
//!
//! Like an order, it reads the charge and adopts what it lacks. That one path handles the payment, its fee, a refund in
//! the dashboard, a chargeback and a restore.

use crate::{
    balances,
    debts::{self, DebtPayment, DebtPaymentState},
    jobs::payments::{HOUR_MS, POLL_INTERVAL_MS, TRANSFER_QUEUE},
    provider::{processor, retry_delay_ms, verify::verified, with_timeout},
};
use auction::{Currency, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{Job, JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_types::{
    activity::ChargeActivity,
    cards::{ChargeOutcome, ChargeRecord, Chargeback, PaymentRef},
    error::{Error, Result},
    payments::{PaymentError, TransferRequest},
};
use order_model::{
    DebtPaymentTotals, Money,
    ledger::{Account, Balances},
};
use serde::{Deserialize, Serialize};

/// A restore may have lost the debt together with its payment. The orders get this long to adopt its causes again.
const RESTORE_GRACE_MS: u64 = 24 * HOUR_MS;

pub(super) fn register(registry: &mut Registry) {
    registry.job::<FollowDebtPayment>();
    registry.operation::<RecordDebtCharge>().operation::<AdoptDebtCharge>();
}

/// Handles a webhook if it is about a debt's payment, and returns whether it is.
pub(crate) async fn refresh(tx: &mut Transaction<'_>, payment: &PaymentRef) -> Result<bool> {
    let number = payment.payment;
    if !payment.is_for_debt() || tx.get::<DebtPayment>(&DebtPayment::name(number)).await?.is_none() {
        return Ok(false);
    }
    tx.schedule(&FollowDebtPayment { number }).map(|()| true)
}

/// Records a payment that the scan after a restore has found, unless the restore has kept it.
pub(crate) async fn adopt(cx: &Context, hold: &str) -> Result<()> {
    let charge = read_charge(cx, hold).await?;
    let operation = AdoptDebtCharge {
        payment: charge.payment,
        hold: charge.hold,
        currency: charge.currency,
        amount: Money::new(charge.amount),
    };
    cx.call(&operation).await
}

async fn read_charge(cx: &Context, hold: &str) -> Result<ChargeRecord> {
    let charge = with_timeout(cx, processor(cx)?.charge(hold)).await?;
    charge.ok_or_else(|| Error::Unavailable(format!("the processor has no charge {hold} for this site")))
}

/// Whether a page is old, or asks for another amount than the seller owes.
async fn is_outdated(cx: &Context, seller: &Id, payment: &DebtPayment) -> Result<bool> {
    let ledger = cx.records.get::<Balances>(seller, payment.currency.as_str()).await?;
    let debt = Money::from_balance(ledger.map_or(0, |stored| -stored.value.of(Account::Debt)));
    Ok(debt != payment.amount || payment.created_ms + DebtPayment::PAGE_LIFETIME_MS <= cx.now_ms())
}

/// Reads a payment from the provider, and returns its new state. `None` if its page has closed unpaid.
pub(super) async fn sync(cx: &Context, seller: &Id, number: usize) -> Result<Option<DebtPayment>> {
    let stored = cx
        .records
        .get::<DebtPayment>(seller, &DebtPayment::name(number))
        .await?;
    let Some(known) = stored.map(|stored| stored.value) else {
        return Ok(None);
    };
    if known.provider != cx.ports.payments.name() {
        let why = format!(
            "a debt's payment needs the provider {}; see payments.provider",
            known.provider
        );
        return Err(Error::Unavailable(why));
    }
    let outcome = match &known.state {
        DebtPaymentState::Paid(hold) => ChargeOutcome::Paid(hold.clone()),
        DebtPaymentState::Open(page) => {
            let reported = match is_outdated(cx, seller, &known).await? {
                true => with_timeout(cx, processor(cx)?.close_page(page)).await?,
                false => with_timeout(cx, processor(cx)?.collect(page)).await?,
            };
            verified(cx, reported, known.currency, known.amount).await?
        }
    };
    let paid = match outcome {
        ChargeOutcome::Pending => return Ok(Some(known)),
        ChargeOutcome::Failed(_) => None,
        ChargeOutcome::Paid(hold) => Some(PaidCharge {
            activity: read_charge(cx, &hold).await?.activity,
            hold,
        }),
    };
    let operation = RecordDebtCharge {
        seller: seller.clone(),
        number,
        known,
        paid,
    };
    cx.call(&operation).await
}

/// Stays scheduled while the page is open, the fee is unknown, a dispute is undecided or a surplus is held.
#[derive(Serialize, Deserialize)]
pub(super) struct FollowDebtPayment {
    pub(super) number: usize,
}

impl Job for FollowDebtPayment {
    const TYPE: &'static str = "debt.follow_payment";

    fn queue(&self) -> String {
        TRANSFER_QUEUE.into()
    }

    fn key(&self) -> String {
        self.number.to_string()
    }
}

#[erased::boxed]
impl RunJob for FollowDebtPayment {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let Some(payment) = sync(cx, attempt.partition, self.number).await? else {
            return Ok(JobOutcome::Done);
        };
        let DebtPaymentState::Paid(hold) = &payment.state else {
            return Ok(JobOutcome::RunAt(cx.now_ms() + POLL_INTERVAL_MS));
        };
        let has_surplus = !payment.totals.held.is_zero();
        let is_disputed = payment.chargeback == Some(Chargeback::Open);
        if has_surplus && payment.surplus_final_ms.is_none() && !is_disputed {
            let request = TransferRequest {
                hold,
                key: &format!("debt.{hold}.{}.{}", payment.totals.returned, payment.totals.held),
                line: "debt",
                amount: payment.totals.held.get(),
                currency: payment.currency,
                commission: 0,
                destination: "",
            };
            match with_timeout(cx, cx.ports.payments.refund(&request)).await {
                Ok(_) | Err(PaymentError::Pending(_)) => drop(sync(cx, attempt.partition, self.number).await?),
                Err(PaymentError::Refused(why)) => {
                    return Ok(JobOutcome::Blocked(cx.now_ms() + retry_delay_ms(attempt.failures), why));
                }
                Err(error) => return Err(error.into()),
            }
        }
        let awaits_fee = !payment.is_fee_known && processor(cx)?.reports_fees();
        let age_ms = cx.now_ms().saturating_sub(payment.created_ms);
        Ok(match has_surplus || is_disputed || awaits_fee {
            true => JobOutcome::RunAt(cx.now_ms() + age_ms.clamp(POLL_INTERVAL_MS, 6 * HOUR_MS)),
            false => JobOutcome::Done,
        })
    }
}

#[derive(Serialize, Deserialize)]
struct PaidCharge {
    hold: String,
    activity: ChargeActivity,
}

impl PaidCharge {
    /// The payment after this read, when the seller owes `debt`.
    fn applied_to(&self, known: &DebtPayment, debt: Money, now_ms: u64) -> DebtPayment {
        let totals_with = |surplus| DebtPaymentTotals::of_charge(known.amount, surplus, &self.activity);
        let surplus = match known.surplus_final_ms {
            Some(_) => known.surplus - totals_with(known.surplus).held.min(debt),
            None => known.surplus,
        };
        DebtPayment {
            state: DebtPaymentState::Paid(self.hold.clone()),
            surplus,
            surplus_final_ms: known.surplus_final_ms.filter(|final_ms| *final_ms > now_ms),
            totals: totals_with(surplus),
            is_fee_known: self.activity.fee.is_some(),
            chargeback: self.activity.chargeback(),
            ..known.clone()
        }
    }
}

#[derive(Serialize, Deserialize)]
struct RecordDebtCharge {
    seller: Id,
    number: usize,
    /// The record before the provider was read.
    known: DebtPayment,
    /// `None` if the page has closed unpaid.
    paid: Option<PaidCharge>,
}

#[erased::boxed]
impl Operation for RecordDebtCharge {
    const NAME: &'static str = "debt.record_charge";
    type Output = Option<DebtPayment>;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Option<DebtPayment>> {
        let number = self.number;
        let current = tx.get::<DebtPayment>(&DebtPayment::name(number)).await?;
        // Either of two concurrent reads may be the newer one, so a third decides.
        if current.as_ref() != Some(&self.known) {
            return tx.schedule(&FollowDebtPayment { number }).map(|()| current);
        }
        let debt = balances::debt(tx, self.known.currency).await?;
        let now_ms = tx.now_ms();
        let changed = self
            .paid
            .as_ref()
            .map(|paid| paid.applied_to(&self.known, debt, now_ms));
        debts::payments::save(tx, number, changed.as_ref()).await?;
        Ok(changed)
    }
}

#[derive(Serialize, Deserialize)]
struct AdoptDebtCharge {
    payment: PaymentRef,
    hold: String,
    currency: Currency,
    amount: Money,
}

#[erased::boxed]
impl Operation for AdoptDebtCharge {
    const NAME: &'static str = "debt.adopt_charge";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.payment.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let number = self.payment.payment;
        if tx.get::<DebtPayment>(&DebtPayment::name(number)).await?.is_none() {
            let payment = DebtPayment {
                surplus_final_ms: Some(tx.now_ms() + RESTORE_GRACE_MS),
                ..DebtPayment::new(
                    tx,
                    self.currency,
                    self.amount,
                    DebtPaymentState::Paid(self.hold.clone()),
                )
            };
            debts::payments::save(tx, number, Some(&payment)).await?;
        }
        tx.schedule(&FollowDebtPayment { number })
    }
}
