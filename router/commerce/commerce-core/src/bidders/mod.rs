//! What the marketplace knows about a bidder: paid orders, strikes, failed charges, accounts with the same card, and
//! whether a guest is banned.
//!
//! An established bidder's bid reads none of it. The edge summarizes a bidder's history in the access token, and polls
//! the bans and the restrictions. Only a new bidder's bid makes a reservation.

pub mod card_links;
pub mod failed_charges;
pub mod guest_bans;
pub mod history;
pub mod reservations;
pub mod restored_leads;
pub mod restrictions;
pub mod reviews;
pub mod unpaid_wins;

use crate::{context::Transaction, registry::Registry};
use commerce_types::{cards::SavedCard, error::Result};

/// The queue of the jobs that maintain bidders' records.
pub const QUEUE: &str = "bidders";
/// The queue of the jobs that record claims of guests in auctions. They wait for every shard.
pub const CLAIM_QUEUE: &str = "guest-claims";

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    card_links::register(registry);
    failed_charges::register(registry);
    guest_bans::register(registry);
    history::register(registry);
    reservations::register(registry);
    restrictions::register(registry);
    registry.kind::<unpaid_wins::UnpaidWins>();
    registry.operation::<reviews::RequestReview>();
}

/// Must run in each transaction that may have changed the card of its partition's wallet.
pub async fn track_card(tx: &mut Transaction<'_>, old: Option<&SavedCard>, new: Option<&SavedCard>) -> Result<()> {
    if old == new {
        return Ok(());
    }
    if old.is_some() != new.is_some() {
        restrictions::publish(tx)?;
    }
    card_links::link(tx, new).await
}
