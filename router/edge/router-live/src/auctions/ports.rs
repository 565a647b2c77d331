//! What live auctions need from orders. `router-orders` implements this trait, so that a change to orders does not
//! recompile this crate and its dependents.

use auction::{AuctionView, Money};
use commerce_types::shipping::RateTable;

/// A lot's shipping fees.
pub struct LotShipping {
    /// Who sells the lot, from the same terms.
    pub identity: Option<commerce_types::identity::IdentityTerms>,
    /// How many days after the delivery its buyer can withdraw.
    pub withdrawal_days: Option<u64>,
    /// The fee for a parcel's first lot.
    pub base_fee: Money,
    /// The fee for each further lot.
    pub additional_fee: Money,
    /// The fees by destination. `None` if the two above apply everywhere.
    pub rates: Option<RateTable>,
    /// Whether all of them are final.
    pub is_frozen: bool,
}

/// The shipping fees to which a bid or a pre-bid commits its bidder.
#[erased::boxed]
pub trait ShippingFees: Send + Sync {
    /// Reads the fees without a cache.
    async fn of_lot(&self, lot: &AuctionView) -> commerce_types::error::Result<LotShipping>;

    /// Keeps the fees from rising above their present amounts.
    async fn cap(&self, lot: &AuctionView) -> commerce_types::error::Result<()>;
}
