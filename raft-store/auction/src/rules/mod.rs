//! The auction rules as data and pure functions: terms, deadline arithmetic, the phase table and bidder approval.

pub mod actor;
pub mod bidders;
pub mod deadline;
pub mod inherited_bans;
pub mod phase;
pub mod pre_bid;
pub mod removal;
pub(crate) mod reserve;
pub mod terms;
pub mod vetting;

/// The rules version that introduced finalization.
pub(crate) const RULES_V2: u32 = 2;
/// The rules version that introduced buy-now, bidder approval and commitments to proxy bids.
pub const RULES_V3: u32 = 3;
/// The rules version from which every pre-bid becomes a bid, lowest first, and the earlier of two equal runners-up is ahead.
pub const RULES_V4: u32 = 4;
/// The newest rules version that this build supports. An entry or snapshot with a newer one stops the replica.
///
/// A shard uses the version set in its log, so replicas on different builds reach the same verdicts. The `next` feature
/// adds a version for testing rule upgrades. It rejects a bid of more than a thousand times the minimum next bid.
pub const RULES_VERSION: u32 = if cfg!(feature = "next") { RULES_V4 + 1 } else { RULES_V4 };
