//! A seller's orders as parcels to pack, and the recap of a show. Both are derived from the orders, and store nothing.

mod groups;
mod list;
mod recap;

pub use groups::{Amounts, LotGroup};
pub use list::{ListPosition, OrderBatch, ParcelScope, list};
pub use recap::{Recap, SoldLot, recap};

use super::records::Sale;
use auction::{AuctionId, Id};
use commerce_core::{
    context::{Context, Transaction},
    registry::Registry,
};
use commerce_shows as shows;
use commerce_types::{
    error::{Error, Result},
    ids::ShowId,
};
use std::collections::BTreeSet;

pub(super) fn register(registry: &mut Registry) {
    registry.operation::<list::ScanOrders>().operation::<recap::ReadRecap>();
}

/// The seller and the started lots of a show that belongs to one of `party_ids`.
async fn own_show(cx: &Context, party_ids: &[Id], show: &ShowId) -> Result<(Id, Vec<AuctionId>)> {
    let show = shows::get(cx, show).await?.value;
    if !party_ids.contains(&show.seller) {
        return Err(Error::Forbidden("only a show's seller may read its orders".into()));
    }
    let started = show.lots.into_iter().filter(|lot| !lot.is_waiting());
    Ok((show.seller, started.map(|lot| lot.auction).collect()))
}

/// The ids of the orders of these lots. A second-chance offer's order names no show, so only the lot leads to it.
async fn order_ids_of(tx: &mut Transaction<'_>, lots: &[AuctionId]) -> Result<BTreeSet<u64>> {
    let mut ids = BTreeSet::new();
    for lot in lots {
        if let Some(sale) = tx.get::<Sale>(lot.as_str()).await? {
            ids.extend(sale.offers.iter().map(|offer| offer.at.order));
        }
    }
    Ok(ids)
}
