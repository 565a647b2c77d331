//! Gives auctions access to a lot's shipping fees.

use auction::AuctionView;
use commerce::{
    Context, Result,
    orders::terms::{self, CapFees},
};
use router_auctions::ports::{LotShipping, ShippingFees};
use std::sync::Arc;

/// The fees in the seller's partition.
pub struct StoredShippingFees {
    pub commerce: Arc<Context>,
}

#[erased::boxed]
impl ShippingFees for StoredShippingFees {
    async fn of_lot(&self, lot: &AuctionView) -> Result<LotShipping> {
        let (terms, is_frozen) = terms::of_lot(&self.commerce, lot).await?;
        Ok(LotShipping {
            rates: terms::rates_of_lot(&self.commerce, lot, &terms, is_frozen).await?,
            is_frozen,
        })
    }

    async fn cap(&self, lot: &AuctionView) -> Result<()> {
        let cap = CapFees {
            seller: lot.definition.seller.clone(),
            auction: lot.id.clone(),
            currency: lot.definition.terms.currency,
        };
        self.commerce.call(&cap).await
    }
}
