//! What the site does with a card processor, apart from an order's own charges and transfers (`orders::provider`).
//!
//! ```text
//!   wallets      a buyer's address and card setups        cleanup   detaches cards and deletes customers
//!   onboarding   a seller's payout account                events    the processor's webhooks
//! ```
//!
//! The records, `wallet` and `payout_accounts`, are separate modules because `orders` reads them.

pub(crate) mod cleanup;
pub mod events;
pub mod onboarding;
pub mod wallets;

use commerce_core::{
    context::Context,
    ports::{Charges, Payouts, SavedMethods},
    registry::Registry,
};
use commerce_types::error::{Error, Result};
use std::time::Duration;

/// The queue of this module's jobs.
const QUEUE: &str = "processor";
/// How long a read waits for the processor before it returns the stored state.
const REFRESH_TIMEOUT: Duration = Duration::from_secs(4);
const MINUTE_MS: u64 = 60_000;
const DAY_MS: u64 = 24 * 60 * MINUTE_MS;

pub(crate) fn register(registry: &mut Registry) {
    cleanup::register(registry);
    onboarding::register(registry);
    wallets::register(registry);
}

/// A capability of the provider, for a request that cannot do without it.
fn require<T>(capability: Option<T>, purpose: &str) -> Result<T> {
    let missing = || {
        Error::WrongState(format!(
            "this site has no card processor that {purpose}; see payments.provider"
        ))
    };
    capability.ok_or_else(missing)
}

pub(crate) fn require_charges(cx: &Context) -> Result<&dyn Charges> {
    require(cx.ports.payments.charges(), "charges buyers")
}

pub(crate) fn require_saved_methods(cx: &Context) -> Result<&dyn SavedMethods> {
    require(cx.ports.payments.saved_methods(), "saves cards")
}

pub(crate) fn require_payouts(cx: &Context) -> Result<&dyn Payouts> {
    require(cx.ports.payments.payouts(), "pays sellers")
}

/// When to poll a hosted page again, in case its webhook is lost. The interval doubles, from a minute to a day.
fn next_poll_ms(started_ms: u64, now_ms: u64) -> u64 {
    now_ms + now_ms.saturating_sub(started_ms).clamp(MINUTE_MS, DAY_MS)
}
