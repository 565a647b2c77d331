//! An order's calls to the payment provider. The order commits each call before it is made, and its result afterwards.
//!
//! Charges and transfers have separate queues, so that payouts which keep failing cannot delay a show's charges.
//! After a restore, `scan` finds the charges that the orders have lost, and `lost_charges` settles them. `reread`
//! finds what has happened to the other charges.

mod activity;
mod batches;
mod charge_events;
mod charges;
mod lost_batches;
mod lost_charges;
mod payout_reports;
mod recovery;
mod reread;
mod scan;
mod transfers;
mod verify;
mod wake;

pub use crate::related::lost_charges::LostChargeState;
pub use activity::{start_sweep, sync, with_hidden_disputes};
pub use charge_events::follow_charge;
pub(super) use charges::close_pages;
pub use charges::{close_page, collect, refresh_payment};
pub use lost_batches::adopt as adopt_lost_batches;
pub use lost_charges::{LocateCharge, LocatedCharge};
pub use payout_reports::refresh_payouts;
pub use recovery::debt_page::{DebtPage, open_debt_page};
pub(crate) use recovery::overdrafts::check_earlier_reversals;
pub use scan::scanned_epoch;
pub use transfers::{PENDING_REFUND_ADVICE, is_processing_refund, make_transfers};
pub use verify::STRAY_LINE;
pub use wake::release_payouts;

use super::{
    operations::{ApplyAsSystem, LoadOrder, is_chargeable},
    outcomes,
};
use auction::Id;
use commerce_core::{
    context::Context,
    ports::{Charges, Payouts},
    registry::Registry,
};
use commerce_types::{
    error::{Error, Result},
    payments::PaymentError,
};
use order_model::{Action, LineIndex, Order, Payment};

const MAX_RETRY_DELAY_MS: u64 = 6 * 3_600_000;

pub(super) fn register(registry: &mut Registry) {
    activity::register(registry);
    batches::register(registry);
    charge_events::register(registry);
    charges::register(registry);
    lost_batches::register(registry);
    lost_charges::register(registry);
    recovery::register(registry);
    payout_reports::register(registry);
    reread::register(registry);
    scan::register(registry);
    transfers::register(registry);
    wake::register(registry);
}

/// The wait after this many refusals in a row. It grows to hours, because a processor limits an account's reads.
fn retry_delay_ms(failures: u32) -> u64 {
    (1_000_u64 << (2 * failures.min(16))).min(MAX_RETRY_DELAY_MS)
}

/// Whether a buyer's saved card may be charged for a line without asking them.
pub fn can_charge_automatically(cx: &Context, order: &Order, line: LineIndex) -> bool {
    cx.ports.payments.saved_methods().is_some()
        && is_chargeable(cx, order, line)
        && !outcomes::has_unusual_shipping(cx, order)
}

/// Treats a provider that does not respond in time as unavailable.
pub async fn with_timeout<T>(
    cx: &Context,
    call: impl Future<Output = std::result::Result<T, PaymentError>>,
) -> std::result::Result<T, PaymentError> {
    tokio::time::timeout(cx.ports.payments.call_timeout(), call)
        .await
        .unwrap_or(Err(PaymentError::Unavailable))
}

/// Must precede every call about a payment. Another provider would not know its ids, or would pretend to move its money.
fn check_provider(cx: &Context, payment: &Payment) -> Result<()> {
    let configured = cx.ports.payments.name();
    match payment.provider_name().filter(|name| *name != configured) {
        Some(name) => Err(Error::Unavailable(format!(
            "the payment belongs to the provider {name}, but payments.provider is {configured}; it waits until {name} \
             is configured again"
        ))),
        None => Ok(()),
    }
}

/// A charge can outlast the configuration that started it. It then waits until the processor is back.
pub fn processor(cx: &Context) -> Result<&dyn Charges> {
    let missing = || Error::Unavailable("the order needs a card processor, and none is configured".into());
    cx.ports.payments.charges().ok_or_else(missing)
}

fn payouts(cx: &Context) -> Result<&dyn Payouts> {
    let missing = || Error::Unavailable("the payment provider cannot pay sellers; see payments.provider".into());
    cx.ports.payments.payouts().ok_or_else(missing)
}

/// Reads an order from outside a transaction.
pub async fn load(cx: &Context, seller: &Id, order: u64) -> Result<Order> {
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
