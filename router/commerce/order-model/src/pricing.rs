//! The price of a second-chance offer.
//!
//! It is what the bidder would have paid had the auction ended with their last bid, and had the earlier buyers never
//! bid. A shill who outbids a hidden maximum and then defaults therefore does not raise it, and neither does a second
//! shill who bids after the victim.

use auction::{AuctionView, Event, Id, Money, Terms, event_log::valid_bids::valid_bids};
use serde::{Deserialize, Serialize};
use std::sync::Arc;

/// One accepted bid.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct PlacedBid {
    /// The bidder.
    pub bidder: Id,
    /// The most that the bid allowed.
    pub limit: Money,
    /// Whether `limit` was a hidden maximum, and not a price that the bidder named.
    pub is_proxy: bool,
}

impl PlacedBid {
    /// The bids that were not removed, from all events of a closed auction, whose view reveals the maximums.
    #[must_use]
    pub fn all(events: &[Arc<Event>], view: &AuctionView) -> Vec<PlacedBid> {
        let bids = valid_bids(events, &view.proxy_bids).into_iter();
        bids.map(|bid| PlacedBid {
            bidder: bid.bidder.clone(),
            limit: bid.limit,
            is_proxy: bid.is_proxy,
        })
        .collect()
    }
}

/// What a bidder would be asked to pay.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OfferPrice {
    /// The price.
    pub price: Money,
    /// Whether it is below the auction's reserve, so that the seller must consent to it.
    pub is_below_reserve: bool,
}

/// The price for `bidder`, given all `bids` in the order in which they were placed. `None` if the bidder placed none.
#[must_use]
pub fn second_chance_price(
    terms: &Terms,
    bids: &[PlacedBid],
    bidder: &Id,
    earlier_buyers: &[Id],
) -> Option<OfferPrice> {
    let until_last_bid = &bids[..=bids.iter().rposition(|bid| bid.bidder == *bidder)?];
    let highest = |is_counted: &dyn Fn(&PlacedBid) -> bool| {
        let counted = until_last_bid.iter().filter(|bid| is_counted(bid));
        counted.map(|bid| bid.limit).max()
    };
    let limit = highest(&|bid| bid.bidder == *bidder)?;
    let named = highest(&|bid| bid.bidder == *bidder && !bid.is_proxy).unwrap_or(0);
    let rival = highest(&|bid| bid.bidder != *bidder && !earlier_buyers.contains(&bid.bidder));
    let needed = rival.map_or(terms.start_price, |rival| terms.one_increment_above(rival));
    let price = terms.raised_to_reserve(needed.min(limit).max(named), limit);
    Some(OfferPrice {
        price,
        is_below_reserve: terms.reserve.is_some_and(|reserve| price < reserve.amount),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::{Currency, Reserve};
    use commerce_types::ids::fixed_id;

    /// Ann's price after `shill` defaults. The start price is 10,000 and the increment 1,000.
    fn price(reserve: Option<Money>, bids: &[(&'static str, Money, bool)]) -> (Money, bool) {
        let mut terms = Terms::new(Currency::parse("KRW").unwrap(), 10_000, 60_000);
        terms.increments = vec![(0, 1_000)];
        terms.reserve = reserve.map(|amount| Reserve { amount, salt: [0; 32] });
        let placed = |&(bidder, limit, is_proxy): &(&'static str, Money, bool)| PlacedBid {
            bidder: fixed_id(bidder),
            limit,
            is_proxy,
        };
        let bids: Vec<PlacedBid> = bids.iter().map(placed).collect();
        let offer = second_chance_price(&terms, &bids, &fixed_id("ann"), &[fixed_id("shill")]).unwrap();
        (offer.price, offer.is_below_reserve)
    }

    #[test]
    fn shills_cannot_extract_a_hidden_maximum() {
        let ann = ("ann", 500_000, true);
        let shill = ("shill", 600_000, false);
        assert_eq!(price(None, &[ann, shill]), (10_000, false));
        assert_eq!(
            price(None, &[ann, ("accomplice", 490_000, false), shill]),
            (10_000, false)
        );
        assert_eq!(price(None, &[("bob", 30_000, false), ann, shill]), (31_000, false));
        assert_eq!(
            price(None, &[("ann", 40_000, false), shill]),
            (40_000, false),
            "a named price stands"
        );
    }

    #[test]
    fn the_reserve_applies_if_the_bidder_would_have_met_it() {
        let shill = ("shill", 600_000, false);
        assert_eq!(price(Some(80_000), &[("ann", 90_000, true), shill]), (80_000, false));
        assert_eq!(price(Some(80_000), &[("ann", 10_000, false), shill]), (10_000, true));
    }
}
