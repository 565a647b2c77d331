//! What the marketplace knows about a bidder: paid orders, strikes for unpaid wins, and whether a guest is banned.
//!
//! No bid reads any of it. The edge summarizes a bidder's history in the access token, and polls the bans.

pub mod guest_bans;
pub mod history;

use crate::registry::Registry;

/// Registers this feature's record kinds, operations and jobs.
pub fn register(registry: &mut Registry) {
    guest_bans::register(registry);
    history::register(registry);
}
