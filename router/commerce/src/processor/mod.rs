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

use commerce_core::{context::Context, ports::CardProcessor, registry::Registry};
use commerce_types::error::{Error, Result};
use marketplace::outbox::OUTBOX_VERSION;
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

fn require_outbox(cx: &Context) -> Result<()> {
    cx.has_outbox().then_some(()).ok_or(Error::NeedsVersion(OUTBOX_VERSION))
}

/// The card processor, for a request that cannot do without one.
pub(crate) fn require_cards(cx: &Context) -> Result<&dyn CardProcessor> {
    let missing = || Error::WrongState("this site has no card processor; see payments.provider".into());
    let cards = cx.ports.payments.cards().ok_or_else(missing)?;
    require_outbox(cx).map(|()| cards)
}

/// When to poll a hosted page again, in case its webhook is lost. The interval doubles, from a minute to a day.
fn next_poll_ms(started_ms: u64, now_ms: u64) -> u64 {
    now_ms + now_ms.saturating_sub(started_ms).clamp(MINUTE_MS, DAY_MS)
}
