//! The read model of an auction: a consistent view of one version.

use alloc::boxed::Box;
use alloc::vec::Vec;

use crate::{ApprovalStatus, AuctionId, Definition, Id, Money, Phase, ProxyBid, ShardTime};

/// One version of an auction. The reserve and the proxy maxima are included only after it closed sold or unsold. Until
/// then only `reserve_met` is visible.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct AuctionView {
    /// The auction.
    pub id: AuctionId,
    /// Version of the definition (edits before it is live).
    pub version: u32,
    /// The item, seller and terms. `terms.reserve` is `None` until the reserve is revealed.
    pub definition: Definition,
    /// The lifecycle phase.
    pub phase: Phase,
    /// Version of the auction: events so far.
    pub seq: u64,
    /// Visible price: the start price before the first bid.
    pub price: Money,
    /// The minimum next bid.
    pub min_next_bid: Money,
    /// The leading bidder.
    pub leader: Option<Id>,
    /// Accepted bids so far.
    pub bids: u64,
    /// Whether the reserve is met. `None` if there is no reserve.
    pub reserve_met: Option<bool>,
    /// The current deadline, or the final one after the close.
    pub ends_at: Option<ShardTime>,
    /// Time left while paused, ms.
    pub left_ms: Option<u64>,
    /// Unix time of the scheduled start. Kept if the auction is cancelled before it starts.
    pub start_wall_ms: Option<u64>,
    /// The shard time of the latest event (0 before the first).
    pub shard_time: ShardTime,
    /// The hash of the latest event (`chain::genesis` before the first).
    pub hash: [u8; 32],
    /// The seller's stream: (node, stream id).
    pub stream: Option<(u64, Id)>,
    /// Points where a restore truncated the history, oldest first, as (new epoch, version that it continues from). This
    /// crate leaves it empty for the store to fill in.
    pub truncations: Vec<(u64, u64)>,
    /// The rules version that it went live with, or would go live with.
    pub rules: u32,
    /// An operator paused it.
    pub frozen: bool,
    /// The reason given by the user who cancelled it.
    pub cancel_reason: Option<Box<str>>,
    /// Bidder approval status, for the seller. Empty in list views.
    pub bidders: Vec<(Id, ApprovalStatus)>,
    /// The proxy bids, revealed once it closed sold or unsold. Empty in list views.
    pub proxy_bids: Vec<ProxyBid>,
}

impl AuctionView {
    /// Whether only the seller and operators may see it: a draft, including one cancelled before it was scheduled.
    #[must_use]
    pub fn is_private(&self) -> bool {
        match self.phase {
            Phase::Draft => true,
            Phase::Closed(_) => self.seq == 1 && self.start_wall_ms.is_none(),
            _ => false,
        }
    }
}
