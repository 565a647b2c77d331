//! Gives the bid path access to new bidders' reservations.

use commerce_core::{
    bidders::reservations::{Reservation, ReserveBid},
    context::Context,
};
use commerce_types::error::Result;
use erased::BoxFuture;
use router_live::ports::{BidReservations, LimitedBid};
use std::sync::Arc;

/// The reservations in each bidder's partition.
pub struct StoredReservations {
    pub commerce: Arc<Context>,
}

impl BidReservations for StoredReservations {
    fn reserve(&self, bid: LimitedBid) -> BoxFuture<'_, Result<bool>> {
        let request = ReserveBid {
            bidder: bid.bidder,
            bid: Reservation {
                auction: bid.auction,
                currency: bid.currency,
                amount: bid.amount,
                in_flight_until_ms: self.commerce.now_ms() + bid.in_flight_ms,
            },
            limit: bid.limit,
        };
        request.send(&self.commerce)
    }
}
