//! Keeps one person from raising their own price by bidding both as a guest and as the account that claimed the guest.
//!
//! The history keeps the guest's id. `ClaimGuest` records the guest's owner beside it, without an event, so the public
//! log does not link the two. Only a guest with an active bid needs an entry, which bounds their number.

use super::auction::Auction;
use crate::{Id, Phase, PreBid, Reason};
use alloc::{collections::BTreeMap, vec::Vec};

impl Auction {
    /// Whether `bidder` leads the running auction, or has a pre-bid that waits for the opening.
    pub(crate) fn has_active_bid(&self, bidder: &Id) -> bool {
        match self.phase {
            Phase::Draft | Phase::Scheduled => self.pre_bid_of(bidder).is_some(),
            Phase::Live | Phase::Paused => self.leader.as_ref() == Some(bidder),
            Phase::Closed(_) => false,
        }
    }

    pub(super) fn claim_guest(&mut self, guest: &Id, account: &Id) {
        let mut owners = core::mem::take(&mut self.guest_owners);
        owners.insert(guest.clone(), account.clone());
        owners.retain(|guest, _| self.has_active_bid(guest));
        self.guest_owners = owners;
    }

    /// A claimed guest's account, or else the bidder.
    fn person<'a>(&'a self, bidder: &'a Id) -> &'a Id {
        self.guest_owners.get(bidder).unwrap_or(bidder)
    }

    /// Rejects a bidder who already leads under any of their ids. Below the reserve there is no price to protect, and
    /// they must be able to reach it.
    pub(super) fn check_not_leading(&self, bidder: &Id) -> Result<(), Reason> {
        let reserve = self.definition.terms.reserve;
        let would_sell = reserve.is_none_or(|reserve| self.price >= reserve.amount);
        match &self.leader {
            Some(leader) if would_sell && self.person(leader) == self.person(bidder) => Err(Reason::Leading),
            _ => Ok(()),
        }
    }

    /// Each person's highest pre-bid, in the given order. The earlier of two equal ones counts.
    pub(super) fn highest_per_person<'b>(&self, pre_bids: &'b [PreBid]) -> Vec<&'b PreBid> {
        let mut highest: BTreeMap<&Id, &PreBid> = BTreeMap::new();
        for pre_bid in pre_bids {
            let best = highest.entry(self.person(&pre_bid.bidder.id)).or_insert(pre_bid);
            if pre_bid.maximum > best.maximum {
                *best = pre_bid;
            }
        }
        let is_highest = |pre_bid: &&PreBid| highest.get(self.person(&pre_bid.bidder.id)) == Some(pre_bid);
        pre_bids.iter().filter(is_highest).collect()
    }
}
