//! The two parts of an order below cluster version 6: the shard's [`Order`], which decides who
//! buys and whether the money is held, and the [`Fulfillment`] record in the seller's partition.

use auction::{AuctionId, Money};
use commerce::{
    context::upgrade_pending,
    orders::{migration::Fulfillment, model::LineState, order_number},
};
use marketplace::order::Order;
use router_core::{http::problem::Problem, record_store::RecordStore};
use std::sync::Arc;

/// A sold auction's current offer.
#[derive(Clone, Debug)]
pub struct Lot {
    pub auction: AuctionId,
    pub title: String,
    pub order: Arc<Order>,
    pub fulfillment: Fulfillment,
    /// The version of the fulfillment record, or 0 if there is none.
    pub version: u64,
}

impl Lot {
    /// Reads the order's fulfillment record.
    #[erased::boxed]
    pub async fn load(
        records: &RecordStore,
        auction: &AuctionId,
        title: &str,
        order: Arc<Order>,
    ) -> Result<Lot, Problem> {
        let mut lot = Lot {
            auction: auction.clone(),
            title: title.to_owned(),
            order,
            fulfillment: Fulfillment::default(),
            version: 0,
        };
        let name = lot.record_name();
        if let Some(stored) = records.get::<Fulfillment>(&lot.order.seller, &name).await? {
            (lot.fulfillment, lot.version) = (stored.value, stored.version);
        }
        Ok(lot)
    }

    /// Asks for a retry if the lot has been migrated. That removed its address, and the order may have changed since.
    pub fn check_not_migrated(&self) -> Result<(), Problem> {
        match self.fulfillment.is_migrated {
            true => Err(upgrade_pending().into()),
            false => Ok(()),
        }
    }

    /// Each offer has its own record, so a second-chance buyer never sees the previous buyer's address.
    pub fn record_name(&self) -> String {
        Fulfillment::name(&self.auction, self.order.offer)
    }

    pub fn number(&self) -> String {
        order_number(&self.auction, self.order.offer)
    }

    pub fn total(&self) -> Money {
        self.order.amount.saturating_add(self.fulfillment.shipping_fee)
    }

    pub fn status(&self) -> LineState {
        self.fulfillment.status(&self.order)
    }

    /// When the payment was confirmed or authorized, if that is known.
    pub fn paid_ms(&self) -> Option<u64> {
        match self.status() {
            LineState::Paid => self.fulfillment.paid_ms.or(Some(self.order.changed_ms)),
            LineState::Shipped | LineState::Delivered => self.fulfillment.paid_ms,
            _ => None,
        }
    }
}
