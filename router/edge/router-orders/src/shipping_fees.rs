//! Gives live auctions and shows access to a lot's shipping fees.

use crate::orders::OrdersState;
use async_trait::async_trait;
use auction::AuctionView;
use commerce::{
    Result,
    orders::terms::{self, CapFees},
};
use router_live::auctions::ports::{LotShipping, ShippingFees};

#[async_trait]
impl ShippingFees for OrdersState {
    async fn of_lot(&self, lot: &AuctionView) -> Result<LotShipping> {
        let (terms, _is_frozen) = terms::of_lot(&self.commerce, lot).await?;
        Ok(LotShipping {
            base_fee: terms.base_fee.get(),
            additional_fee: terms.additional_fee.get(),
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
