//! What a show has sold, according to its orders. The show's own record keeps each auction's result, which a
//! cancellation or a second-chance offer does not change.

use super::{Amounts, LotGroup, order_ids_of, own_show};
use crate::{guests::party_ids, store};
use auction::{AuctionId, Id, Money};
use commerce_core::context::{Context, Operation, Transaction};
use commerce_types::{error::Result, ids::ShowId};
use order_model::{LineState, Order};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// The latest offer of a lot that has sold.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct SoldLot {
    /// The lot.
    pub auction: AuctionId,
    /// The offer's number.
    pub offer: u32,
    /// The offer's recipient.
    pub buyer: Id,
    /// The offer's price, without shipping.
    pub price: Money,
    /// Its state, where any ended sale is `Canceled` and a dispute changes nothing.
    pub status: LineState,
    /// Whether a dispute is open.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_disputed: bool,
}

/// One consistent view of a show's orders. It holds no personal data.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct Recap {
    /// In no particular order.
    pub lots: Vec<SoldLot>,
    /// By currency.
    pub totals: BTreeMap<String, Amounts>,
    /// The buyers of the sales that have not ended.
    pub buyers: BTreeSet<Id>,
    /// A buyer's lots that await checkout count as one.
    pub parcels: usize,
    /// The parcels with a paid lot that has not shipped.
    pub parcels_to_ship: usize,
}

impl Recap {
    fn add_order(&mut self, order: &Order) {
        let totals = self.totals.entry(order.currency.as_str().into()).or_default();
        for line in &order.lines {
            totals.add_line(line);
        }
        let latest = order.lines.iter().filter(|line| !line.is_replaced);
        self.lots.extend(latest.map(|line| SoldLot {
            auction: line.auction.clone(),
            offer: line.offer,
            buyer: line.buyer.clone(),
            price: line.price.get(),
            status: line.coarse_state(),
            is_disputed: line.state() == LineState::Disputed,
        }));
        for group in LotGroup::all_of(order).iter().filter(|group| !group.is_ended()) {
            self.buyers.insert(group.buyer().clone());
            self.parcels += 1;
            self.parcels_to_ship += usize::from(!group.lines_to_ship().is_empty());
        }
    }
}

/// Sums up a show for its seller. A sale appears moments after its close.
#[erased::boxed]
pub async fn recap(cx: &Context, user: &Id, show: &ShowId) -> Result<Recap> {
    let ids = party_ids(cx, user).await?;
    let (seller, lots) = own_show(cx, &ids, show).await?;
    cx.call(&ReadRecap { seller, lots }).await
}

#[derive(Serialize, Deserialize)]
pub(super) struct ReadRecap {
    seller: Id,
    lots: Vec<AuctionId>,
}

#[erased::boxed]
impl Operation for ReadRecap {
    const NAME: &'static str = "parcel.read_recap";
    const IS_READ_ONLY: bool = true;
    type Output = Recap;

    fn partition(&self) -> &Id {
        &self.seller
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<Recap> {
        let ids = order_ids_of(tx, &self.lots).await?;
        let mut recap = Recap::default();
        for id in ids {
            recap.add_order(&store::load(tx, id).await?);
        }
        Ok(recap)
    }
}
