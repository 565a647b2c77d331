//! Pre-bids: hidden maximums that wait for an auction to open, like an auction house's absentee bids.
//!
//! ```text
//!   draft, scheduled   PreBid, WithdrawPreBid, DiscardPreBids   no event, and no change to any view
//!   Start              open, bid, bid, …                        proxy bids from the lowest up, all at the start time
//! ```
//!
//! Every stored pre-bid would be accepted now: an edit or a ban drops those that no longer would. The opening therefore
//! checks nothing. A pre-bid differs from a live proxy bid in three ways:
//!
//! - It does not move the deadline. For the same reason, it must be below the buy-now price.
//! - It needs only to reach the price, not the minimum next bid, because its bidder could not see the price.
//!   Otherwise the highest maximum could lose to a lower one.
//! - Its event has no command id. Every live bid has one, so the hash chain tells a verifier which rule applies.
//!
//! The price never exceeds the leading maximum, so in ascending order every pre-bid reaches it and gets an event. The
//! order placed only breaks ties. Rules version 3 applies them in the order placed, and skips those that do not exceed
//! the price.
//!
//! An account and its claimed guests count as one bidder: only their highest pre-bid is applied.

use super::auction::{Auction, Effects, EventCause};
use crate::{
    Actor, Definition, Id, Money, PreBid, Reason, ShardTime,
    money::MONEY_MAX,
    rules::{RULES_V3, RULES_V4, phase::CommandKind, pre_bid::PRE_BIDS_MAX},
};

impl Auction {
    /// Places or replaces the actor's pre-bid. A different amount goes to the end of the order.
    pub(super) fn place_pre_bid(
        &mut self,
        actor: &Actor,
        maximum: Money,
        salt: [u8; 32],
        version: Option<u32>,
    ) -> Result<(), Reason> {
        if self.rules < RULES_V3 {
            return Err(Reason::Invalid);
        }
        if version.is_some_and(|seen| seen != self.version) {
            return Err(Reason::Stale);
        }
        let bidder = actor.clone();
        let pre_bid = PreBid { bidder, maximum, salt };
        self.check_pre_bid(&pre_bid)?;
        match self.pre_bid_index(&actor.id) {
            Some(at) if self.pre_bids[at].maximum == maximum => {
                self.pre_bids[at] = pre_bid;
                return Ok(());
            }
            Some(at) => {
                self.pre_bids.remove(at);
            }
            None if self.pre_bids.len() >= PRE_BIDS_MAX => return Err(Reason::Rate),
            None => {}
        }
        self.pre_bids.push(pre_bid);
        Ok(())
    }

    /// Having nothing to withdraw is a rejection, because the idempotency table keeps accepted commands forever.
    pub(super) fn withdraw_pre_bid(&mut self, bidder: &Id) -> Result<(), Reason> {
        let at = self.pre_bid_index(bidder).ok_or(Reason::Stale)?;
        self.pre_bids.remove(at);
        Ok(())
    }

    fn pre_bid_index(&self, bidder: &Id) -> Option<usize> {
        self.pre_bids.iter().position(|pre_bid| pre_bid.bidder.id == *bidder)
    }

    /// The maximum of a bidder's pre-bid.
    pub(crate) fn pre_bid_of(&self, bidder: &Id) -> Option<Money> {
        self.pre_bid_index(bidder).map(|at| self.pre_bids[at].maximum)
    }

    /// Checks a pre-bid against the terms alone. A rejection must reveal nothing about the other pre-bids.
    fn check_pre_bid(&self, pre_bid: &PreBid) -> Result<(), Reason> {
        let maximum = pre_bid.maximum;
        self.authorize(&pre_bid.bidder, CommandKind::PreBid)?;
        if maximum > MONEY_MAX || self.definition.terms.buy_now.is_some_and(|now| maximum >= now) {
            return Err(Reason::TooBig);
        }
        self.check_limits(&pre_bid.bidder, maximum)?;
        if maximum < self.min_next_bid() {
            return Err(Reason::Low);
        }
        Ok(())
    }

    /// Drops the pre-bids that would be rejected now. Once the auction has opened, they stand like any other bid.
    pub(super) fn drop_invalid_pre_bids(&mut self) {
        if self.is_open() {
            return;
        }
        let mut pre_bids = core::mem::take(&mut self.pre_bids);
        pre_bids.retain(|pre_bid| self.check_pre_bid(pre_bid).is_ok());
        self.pre_bids = pre_bids;
    }

    /// Reviews the pre-bids after an edit. None is an offer for another item, or in another currency.
    pub(super) fn review_pre_bids(&mut self, before: &Definition) {
        let after = &self.definition;
        let is_same_item = after.title == before.title && after.description == before.description;
        if is_same_item && after.terms.currency == before.terms.currency {
            self.drop_invalid_pre_bids();
        } else {
            self.pre_bids.clear();
        }
    }

    /// Turns the pre-bids into proxy bids, right after the `open` event.
    pub(super) fn apply_pre_bids(&mut self, opened_at: ShardTime, out: &mut Effects) {
        let mut pre_bids = core::mem::take(&mut self.pre_bids);
        let is_ascending = self.rules >= RULES_V4;
        if is_ascending {
            // The sort is stable, so the earlier of two equal maximums leads.
            pre_bids.sort_by_key(|pre_bid| pre_bid.maximum);
        }
        for pre_bid in self.highest_per_person(&pre_bids) {
            if is_ascending || self.leader.is_none() || pre_bid.maximum > self.price {
                let cause = EventCause {
                    actor: Some(&pre_bid.bidder.id),
                    ..EventCause::automatic(opened_at)
                };
                self.accept_pre_bid(cause, pre_bid, out);
            }
        }
        self.pre_bids = pre_bids;
    }
}

#[cfg(test)]
mod tests;
