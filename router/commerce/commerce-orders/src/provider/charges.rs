//! Collects an order's pending payments: by one authorization, or by a card charge that is prepared and then collected.

use super::{
    activity, check_provider, load, lost_batches, lost_charges, processor, recovery::debt_charge, scan, store_result,
    verify::verified, with_timeout,
};
use crate::{
    balances::risk,
    jobs::payments::{CollectPayments, POLL_INTERVAL_MS, RefreshPayment},
    jobs::tax::FileTax,
    order_number,
    records::LineRef,
    related::lost_charges::scan_pending,
    store,
};
use auction::Id;
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{JobAttempt, JobOutcome, RunJob},
    registry::Registry,
};
use commerce_types::{
    cards::{ChargeOutcome, ChargeRequest, ChargeSource, Chargeback, DeclineReason, PaymentRef, PreparedCharge},
    error::{Error, Result},
    ids::short_hash,
    payments::{AuthorizeRequest, PaymentError},
};
use order_model::{
    Action, Attempt, Authorization, Charge, Line, LineIndex, Order, PaymentIndex, PaymentMethod, PaymentState,
    PaymentStatus,
};
use serde::{Deserialize, Serialize};

/// How often an open chargeback is read, in case its webhook is lost.
const CHARGEBACK_POLL_INTERVAL_MS: u64 = 3_600_000;

pub(super) fn register(registry: &mut Registry) {
    registry.job::<CollectPayments>().operation::<StorePrepared>();
    registry.operation::<RefreshPayment>().job::<RefreshPayment>();
}

#[erased::boxed]
impl RunJob for CollectPayments {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let (mut order, mut result) = (load(cx, attempt.partition, self.order).await?, Ok(()));
        for payment in order.pending_authorizations() {
            result = result.and(collect(cx, &mut order, payment).await);
        }
        result?;
        Ok(match order.pending_authorizations().is_empty() {
            true => JobOutcome::Done,
            false => JobOutcome::RunAt(cx.now_ms() + POLL_INTERVAL_MS),
        })
    }
}

fn lines_of(order: &Order, payment: PaymentIndex) -> impl Iterator<Item = &Line> {
    order.lines.iter().filter(move |line| line.payment() == Some(payment))
}

/// The provider's id of the card or other method with which a pending payment is made, or empty.
fn method_of(order: &Order, payment: PaymentIndex) -> &str {
    match &order.payments[payment].state {
        PaymentState::Pending(Attempt::Confirmation(method)) => method,
        PaymentState::Pending(Attempt::Charge(Charge {
            source: ChargeSource::SavedCard { card, .. },
            ..
        })) => card,
        _ => "",
    }
}

/// The idempotency key of a pending payment, and its first line. A restore can reuse the payment's index for another
/// attempt, so the key covers the attempt's details.
fn key_of(order: &Order, payment: PaymentIndex) -> Result<(String, &Line)> {
    let line = lines_of(order, payment)
        .next()
        .ok_or_else(|| Error::Corrupt("order".into()))?;
    let attempt = &order.payments[payment];
    let method = method_of(order, payment);
    let details = short_hash(&format!("{} {method}", attempt.amount), 4);
    Ok((format!("{}.payment-{payment}-{details}", line.key()), line))
}

/// Takes a payment as far as it can go without the buyer. A payment page is closed once its lots are overdue.
pub async fn collect(cx: &Context, order: &mut Order, payment: PaymentIndex) -> Result<()> {
    if !order.pending_authorizations().contains(&payment) {
        return Ok(());
    }
    let is_overdue = |line: &Line| line.deadline.expires_ms().is_some_and(|due_ms| due_ms <= cx.now_ms());
    if order.payments[payment].is_on_page() && lines_of(order, payment).any(is_overdue) {
        return close_page(cx, order, payment).await;
    }
    check_provider(cx, &order.payments[payment])?;
    match order.payments[payment].charge().cloned() {
        None => return authorize(cx, order, payment).await,
        Some(Charge {
            source, prepared: None, ..
        }) => prepare(cx, order, payment, &source).await?,
        Some(_) => {}
    }
    // Only the object that the order has committed is collected. It may be another node's.
    let Some(prepared) = order.payments[payment]
        .charge()
        .cloned()
        .and_then(|charge| charge.prepared)
    else {
        return Ok(());
    };
    match with_timeout(cx, processor(cx)?.collect(&prepared)).await? {
        ChargeOutcome::Pending => Ok(()),
        outcome => finish(cx, order, payment, Some(prepared), outcome).await,
    }
}

async fn authorize(cx: &Context, order: &mut Order, payment: PaymentIndex) -> Result<()> {
    let (key, line) = key_of(order, payment)?;
    let request = AuthorizeRequest {
        auction: &line.auction,
        buyer: &line.buyer,
        amount: order.payments[payment].amount.get(),
        currency: order.currency,
        key: &key,
        method: method_of(order, payment),
    };
    let result = match with_timeout(cx, cx.ports.payments.authorize(&request)).await {
        Err(PaymentError::Declined) => Authorization::Declined,
        held => Authorization::Held(held?),
    };
    store_result(cx, order, Action::FinishAuthorization { payment, result }).await
}

async fn prepare(cx: &Context, order: &mut Order, payment: PaymentIndex, source: &ChargeSource) -> Result<()> {
    let restore_epoch = scan::scanned_epoch(cx, &order.seller).await?;
    if !lost_batches::charge_fits(cx, order, restore_epoch).await? {
        let party = order_model::Party::Seller;
        return store_result(cx, order, Action::HoldCharge { payment, party }).await;
    }
    if !risk::admit_for_buyer(cx, order, payment).await? {
        let party = order_model::Party::Buyer;
        return store_result(cx, order, Action::HoldCharge { payment, party }).await;
    }
    let (key, line) = key_of(order, payment)?;
    let request = ChargeRequest {
        // The key only avoids unused objects. Because it changes, the processor never replays one that the scan after a
        // restore has closed, or that is too old for the next scan to list.
        key: &format!("{key}.{restore_epoch}.{}", cx.now_ms() / scan::KEY_PERIOD_MS),
        payment: PaymentRef {
            restore_epoch,
            ..PaymentRef::new(order.seller.clone(), order.id, payment.0)
        },
        lots: &order.charged_lots(payment),
        amount: order.payments[payment].amount.get(),
        currency: order.currency,
        order_number: &order_number(&line.auction, line.offer),
        shipping: line.parcel.and_then(|parcel| order.parcels[parcel].address.as_ref()),
        source,
        return_path: &format!("/orders/{}", line.auction),
    };
    let prepared = match with_timeout(cx, processor(cx)?.prepare_charge(&request)).await {
        Err(PaymentError::Declined) => None,
        prepared => Some(prepared?),
    };
    let payment = request.payment;
    *order = cx.call(&StorePrepared { payment, prepared }).await?;
    Ok(())
}

/// Commits the result of preparing a charge, unless the shard has been restored since the order was read.
#[derive(Serialize, Deserialize)]
struct StorePrepared {
    payment: PaymentRef,
    /// `None` if the processor has refused the charge.
    prepared: Option<PreparedCharge>,
}

#[erased::boxed]
impl Operation for StorePrepared {
    const NAME: &'static str = "order.store_prepared";
    type Output = Order;

    fn partition(&self) -> &Id {
        &self.payment.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Order> {
        if tx.last_restore().await?.map_or(0, |restore| restore.epoch) != self.payment.restore_epoch {
            return Err(scan_pending());
        }
        let (order, payment) = (self.payment.order, PaymentIndex(self.payment.payment));
        let action = match self.prepared.clone() {
            Some(prepared) => Action::StorePreparedCharge { payment, prepared },
            None => Action::FinishCharge {
                payment,
                prepared: None,
                outcome: ChargeOutcome::Failed(DeclineReason::Declined),
            },
        };
        store::apply_as_system(tx, LineRef::first_of(order), action).await
    }
}

/// Ends a pending charge, usually a payment page. The buyer may turn out to have paid.
pub async fn close_page(cx: &Context, order: &mut Order, payment: PaymentIndex) -> Result<()> {
    let Some(Charge { prepared, .. }) = order.payments[payment].charge().cloned() else {
        return Ok(());
    };
    let outcome = match &prepared {
        Some(page) => {
            check_provider(cx, &order.payments[payment])?;
            with_timeout(cx, processor(cx)?.close_page(page)).await?
        }
        None => ChargeOutcome::Failed(DeclineReason::Abandoned),
    };
    finish(cx, order, payment, prepared, outcome).await
}

async fn finish(
    cx: &Context,
    order: &mut Order,
    payment: PaymentIndex,
    prepared: Option<PreparedCharge>,
    outcome: ChargeOutcome,
) -> Result<()> {
    let outcome = verified(cx, outcome, order.currency, order.payments[payment].amount).await?;
    let action = Action::FinishCharge {
        payment,
        prepared,
        outcome,
    };
    store_result(cx, order, action).await
}

/// Ends the payment pages that are open for one line, or for all.
pub(crate) async fn close_pages(cx: &Context, order: &mut Order, line: Option<LineIndex>) -> Result<()> {
    for payment in order.pending_authorizations() {
        let is_selected = line.is_none_or(|line| order.lines[line].payment() == Some(payment));
        if is_selected && order.payments[payment].is_on_page() {
            close_page(cx, order, payment).await?;
        }
    }
    Ok(())
}

/// Makes sure that a payment is compared with the processor soon. Does nothing if there is no such payment.
#[erased::boxed]
pub async fn refresh_payment(cx: &Context, payment: &PaymentRef) -> Result<()> {
    cx.call(&RefreshPayment(payment.clone())).await
}

#[erased::boxed]
impl Operation for RefreshPayment {
    const NAME: &'static str = "order.refresh_payment";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.0.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        if debt_charge::refresh(tx, &self.0).await? || lost_charges::refresh(tx, &self.0).await? {
            return Ok(());
        }
        let order = match store::load(tx, self.0.order).await {
            Err(Error::NotFound(_)) => return Ok(()),
            order => order?,
        };
        // A restore can lose a refund that has since failed, while the tax service still has its reversal. The delay
        // lets the order read its charge first.
        let at = PaymentIndex(self.0.payment);
        if order.tax_filings().iter().any(|(own, _)| *own == at) && tx.last_restore().await?.is_some() {
            tx.schedule_at(&FileTax::new(order.id, at), tx.now_ms() + POLL_INTERVAL_MS)?;
        }
        match order.payments.get(self.0.payment) {
            Some(payment) if payment.method == PaymentMethod::Provider && payment.status() != PaymentStatus::Failed => {
                tx.schedule(self)
            }
            _ => Ok(()),
        }
    }
}

#[erased::boxed]
impl RunJob for RefreshPayment {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let (mut order, payment) = (
            load(cx, attempt.partition, self.0.order).await?,
            PaymentIndex(self.0.payment),
        );
        collect(cx, &mut order, payment).await?;
        let activity = activity::sync(cx, &mut order, payment).await?;
        if activity.is_some() && order.payments[payment].chargeback == Some(Chargeback::Open) {
            return Ok(JobOutcome::RunAt(cx.now_ms() + CHARGEBACK_POLL_INTERVAL_MS));
        }
        Ok(JobOutcome::Done)
    }
}
