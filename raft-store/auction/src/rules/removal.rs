//! The constants of a removal of bids. `state::removal` has the rules.

/// The least time that is left after a removal, so that bidders can respond to the lower price.
pub const REMOVAL_LEFT_MS: u64 = 20_000;
