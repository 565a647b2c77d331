//! Gives live auctions and shows access to a lot's shipping fees.

use auction::AuctionView;
use commerce::{
    Context, Result,
    orders::terms::{self, CapFees},
};
use router_live::auctions::ports::{LotShipping, ShippingFees};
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
            withdrawal_days: terms.returns.map(|returns| returns.withdrawal_days()),
            identity: terms.identity,
            base_fee: terms.base_fee.get(),
            additional_fee: terms.additional_fee.get(),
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
