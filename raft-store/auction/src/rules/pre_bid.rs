//! A pre-bid: a hidden maximum that is placed before an auction opens. `state::pre_bids` has the rules.

use crate::{Actor, Money};

/// Maximum number of pre-bids on one auction. It bounds the events that one `Start` emits.
pub const PRE_BIDS_MAX: usize = 500;

/// One bidder's pre-bid.
#[derive(Clone, PartialEq, Eq)]
pub struct PreBid {
    /// The bidder, with the rights and standing that they had when they placed it.
    pub bidder: Actor,
    /// Minor units; hidden.
    pub maximum: Money,
    /// The salt for the commitment that is published when the auction opens.
    pub salt: [u8; 32],
}

/// Keeps the amount and salt out of logs.
impl core::fmt::Debug for PreBid {
    fn fmt(&self, f: &mut core::fmt::Formatter<'_>) -> core::fmt::Result {
        write!(f, "PreBid(of {})", self.bidder.id.as_str())
    }
}
