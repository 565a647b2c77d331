//! Below cluster version 8, finds every seller exactly once, by walking the shards' closed auctions.
//!
//! No record lists the sellers, and such an index could be incomplete after a restore, when it is needed most. A seller
//! is instead found at the auction of their earliest sale.

use auction::{AuctionId, Id, Phase};
use commerce_core::{context::Context, ports::Consistency, records::Page};
use commerce_orders::records::LineRef;
use commerce_types::error::Result;
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use std::collections::BTreeSet;

const MAX_CONCURRENT_READS: usize = 16;

/// The sellers whose earliest sale is one of these closed auctions.
pub(super) async fn first_selling_in(cx: &Context, auctions: &[AuctionId]) -> Result<Vec<Id>> {
    let reads: Vec<_> = auctions.iter().map(|id| cx.ports.cluster.seller_of(id)).collect();
    let sellers: Vec<_> = stream::iter(reads).buffered(MAX_CONCURRENT_READS).try_collect().await?;
    let sellers: BTreeSet<Id> = sellers.into_iter().flatten().collect();
    let checks: Vec<_> = sellers.iter().map(|id| has_first_sale_in(cx, id, auctions)).collect();
    let is_first: Vec<bool> = stream::iter(checks)
        .buffered(MAX_CONCURRENT_READS)
        .try_collect()
        .await?;
    let found = sellers.iter().zip(is_first).filter(|(_, is_first)| *is_first);
    Ok(found.map(|(seller, _)| seller.clone()).collect())
}

/// Skips the sales whose auctions a restore has lost or reopened, because the walk does not visit those.
async fn has_first_sale_in(cx: &Context, seller: &Id, auctions: &[AuctionId]) -> Result<bool> {
    let mut after = None::<String>;
    loop {
        let page = Page {
            after: after.as_deref(),
            ..Page::first(1)
        };
        let Some(sale) = cx.records.list::<LineRef>(seller, page).await?.pop() else {
            return Ok(false);
        };
        // See `orders::records::list_name`.
        if let Some(auction) = sale.name.split('.').nth(1).and_then(Id::parse) {
            if auctions.contains(&auction) {
                return Ok(true);
            }
            let view = cx.ports.cluster.auction(&auction, Consistency::Linearizable).await?;
            if view.is_some_and(|view| matches!(view.phase, Phase::Closed(_))) {
                return Ok(false);
            }
        }
        after = Some(sale.name);
    }
}
