//! What auctions need from orders. `router-orders` implements these traits, so that a change to orders does not
//! recompile this crate and its dependents.

use auction::AuctionView;
use commerce_types::shipping::RateTable;
use router_core::{http::problem::Problem, viewer_state::SaleTerms};

/// The terms to which a bid or a pre-bid commits its bidder.
#[erased::boxed]
pub trait LotTerms: Send + Sync {
    /// Reads the terms, as the room shows them.
    async fn of_lot(&self, lot: &AuctionView) -> Result<SaleTerms, Problem>;
}

/// A lot's shipping fees by destination.
pub struct LotShipping {
    /// `None` if its fees are the same everywhere.
    pub rates: Option<RateTable>,
    /// Whether they are final.
    pub is_frozen: bool,
}

/// The shipping fees, which the check of a bid's destination needs without the other terms.
#[erased::boxed]
pub trait ShippingFees: Send + Sync {
    /// Reads the fees without a cache.
    async fn of_lot(&self, lot: &AuctionView) -> commerce_types::error::Result<LotShipping>;

    /// Keeps the fees from rising above their present amounts.
    async fn cap(&self, lot: &AuctionView) -> commerce_types::error::Result<()>;
}
