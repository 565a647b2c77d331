//! An order's calls to the payment provider. The order commits each call before it is made, and its result afterwards.
//!
//! Charges and transfers have separate queues, so that payouts which keep failing cannot delay a show's charges.
//! After a restore, `scan` finds the charges that the orders have lost, and `lost_charges` settles them.

mod charges;
mod lost_charges;
mod scan;
mod transfers;

pub use charges::refresh_payment;
pub(super) use charges::{CollectPayments, close_pages, collect, watch_chargebacks};
pub(super) use lost_charges::earlier_charge;
pub use lost_charges::{LocateCharge, LocatedCharge, LostChargeState};
pub(super) use scan::scan_pending;
pub use scan::scanned_epoch;
pub use transfers::release_payouts;
pub(super) use transfers::{MakeTransfers, ReleasePayouts, make_transfers};

use super::effects::{ApplyAsSystem, LoadOrder};
use auction::Id;
use charges::RefreshPayment;
use commerce_core::{context::Context, ports::CardProcessor, registry::Registry};
use commerce_types::{
    error::{Error, Result},
    payments::PaymentError,
};
use order_model::{Action, Order};
use std::time::Duration;

/// A request makes the calls that it causes at once, so that it can report the result. The job follows if it fails.
pub(super) const REQUEST_HEAD_START_MS: u64 = 1_000;
const CALL_TIMEOUT: Duration = Duration::from_secs(10);

pub(super) fn register(registry: &mut Registry) {
    charges::register(registry);
    lost_charges::register(registry);
    scan::register(registry);
    transfers::register(registry);
}

async fn with_timeout<T>(
    call: impl Future<Output = std::result::Result<T, PaymentError>>,
) -> std::result::Result<T, PaymentError> {
    tokio::time::timeout(CALL_TIMEOUT, call)
        .await
        .unwrap_or(Err(PaymentError::Unavailable))
}

/// A charge can outlast the configuration that started it. It then waits until the processor is back.
fn processor(cx: &Context) -> Result<&dyn CardProcessor> {
    let missing = || Error::Unavailable("the order needs a card processor, and none is configured".into());
    cx.ports.payments.cards().ok_or_else(missing)
}

async fn load(cx: &Context, seller: &Id, order: u64) -> Result<Order> {
    let seller = seller.clone();
    cx.call(&LoadOrder { seller, order }).await
}

/// Commits the result of a call, and updates `order` to the committed state.
async fn store_result(cx: &Context, order: &mut Order, action: Action) -> Result<()> {
    let (seller, id) = (order.seller.clone(), order.id);
    *order = cx
        .call(&ApplyAsSystem {
            seller,
            order: id,
            action,
        })
        .await?;
    Ok(())
}

/// Reads a received payment's chargeback from the processor, and stores it. Returns whether the order agrees now.
async fn refresh_chargeback(cx: &Context, order: &mut Order, payment: usize) -> Result<bool> {
    let observed = with_timeout(processor(cx)?.chargeback(&order.payments[payment].reference)).await?;
    if let Some(status) = observed.filter(|_| observed != order.payments[payment].chargeback) {
        store_result(cx, order, Action::RecordChargeback { payment, status }).await?;
    }
    Ok(observed == order.payments[payment].chargeback)
}
