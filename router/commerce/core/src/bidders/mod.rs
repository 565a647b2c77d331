//! What the marketplace knows about a bidder: paid orders, strikes, failed charges, accounts with the same card, and
//! whether a guest is banned.
//!
//! No bid reads any of it. The edge summarizes a bidder's history in the access token, and polls the bans and the
//! restrictions.

pub mod card_links;
pub mod failed_charges;
pub mod guest_bans;
pub mod history;
pub mod restrictions;
pub mod unpaid_wins;

use crate::{
    context::{Context, Transaction},
    registry::Registry,
};
use commerce_types::{BALANCES_VERSION, cards::SavedCard, error::Result};
use marketplace::{
    outbox::{JOB_KIND, job_name, job_value},
    record::Change,
};

/// The queue of the jobs that maintain bidders' records.
pub const QUEUE: &str = "bidders";
/// The job that drops the pre-bids of a bidder who may no longer bid. `commerce::accounts` implements it.
pub const REVIEW_PRE_BIDS: &str = "bidder.review_pre_bids";
/// That job's queue. It can visit many auctions, which must not delay the stop of another bidder.
pub const REVIEW_QUEUE: &str = "bidder-reviews";
/// How long a stopped winner has to pay before their pre-bids are dropped.
const PAYMENT_GRACE_MS: u64 = 120_000;

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    card_links::register(registry);
    failed_charges::register(registry);
    guest_bans::register(registry);
    history::register(registry);
    restrictions::register(registry);
    registry.kind::<unpaid_wins::UnpaidWins>();
}

/// Whether every node knows failed charges, restrictions and linked cards.
#[must_use]
pub fn is_enabled(cx: &Context) -> bool {
    cx.ports.cluster.version() >= BALANCES_VERSION
}

/// Schedules [`REVIEW_PRE_BIDS`] for the transaction's partition. A review with another delay does not replace it.
fn review_pre_bids(tx: &mut Transaction<'_>, delay_ms: u64) {
    if is_enabled(tx.context()) {
        let name = job_name(REVIEW_QUEUE, REVIEW_PRE_BIDS, &delay_ms.to_string());
        let job = job_value(tx.now_ms() + delay_ms, &[]);
        tx.buffer(JOB_KIND, &name, None, Change::Put(job));
    }
}

/// Must run in each transaction that may have changed the card of its partition's wallet.
pub async fn track_card(tx: &mut Transaction<'_>, old: Option<&SavedCard>, new: Option<&SavedCard>) -> Result<()> {
    if old == new || !is_enabled(tx.context()) {
        return Ok(());
    }
    if old.is_some() != new.is_some() {
        restrictions::publish(tx)?;
    }
    card_links::link(tx, new).await
}
