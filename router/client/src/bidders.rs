//! Bidder approval: who may bid in an auction.

use serde::{Deserialize, Serialize};

/// A bidder's approval status, set by the seller.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[serde(tag = "status", rename_all = "snake_case")]
pub enum BidderStatus {
    /// The bidder has requested approval.
    Asked,
    /// The bidder is approved.
    Admitted {
        /// The highest amount they may bid, or `None` for no limit.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        up_to: Option<u64>,
    },
    /// The bidder is banned.
    Barred,
    /// No status.
    None,
}

/// A bidder and their status.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
pub struct Bidder {
    /// User id.
    pub who: String,
    /// Approval status.
    #[serde(flatten)]
    pub status: BidderStatus,
}

/// The bidder statuses that the caller may see.
#[derive(Clone, PartialEq, Eq, Debug, Deserialize)]
pub struct Bidders {
    /// Sorted by user id.
    pub items: Vec<Bidder>,
}
