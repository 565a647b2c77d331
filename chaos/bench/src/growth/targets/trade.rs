//! The CPU time of new sales and bids on an aged site, whose caches start empty.

use super::usage::Usage;
use crate::growth::{
    cache::CachedSite,
    fill::sell_all,
    history::{self, SELLERS},
    user::User,
};
use anyhow::Result;
use futures_util::future::try_join_all;

/// They must finish before the scrub round, a minute after the start.
const MAX_SALES: u32 = 400;
const LOTS: usize = 16;
const BIDS_PER_LOT: usize = 500;
const BIDDERS_PER_LOT: usize = 6;
const FIRST_BID: u64 = 100;
const BUY_NOW: u64 = 1_000_000;

#[derive(Clone, Copy)]
pub(super) struct TradeCost {
    pub(super) bid_us: f64,
    /// Until the sales' jobs have finished.
    pub(super) sale_us: f64,
    /// Until the next scrub round has finished, which leaves the store no deferred work.
    pub(super) scrubbed_sale_us: f64,
}

pub(super) async fn measure(cached: &CachedSite) -> Result<TradeCost> {
    let (_dir, mut site) = cached.open_copy().await?;
    let sales = history::later_sales(cached.sales.min(MAX_SALES) as usize);
    site.start().await?;
    let users = User::sign_in_all(&site, 0..history::active_accounts(sales.len())).await?;
    site.wait_until_quiet().await?;
    site.stop().await?;

    site.start().await?;
    let before_sales = Usage::of(&site)?;
    Box::pin(sell_all(&users, &sales)).await?;
    site.wait_until_quiet().await?;
    let sales_ms = before_sales.elapsed(&site)?.cpu_ms;
    site.wait_for_scrub_round().await?;
    let scrubbed_sales_ms = before_sales.elapsed(&site)?.cpu_ms;

    let lots: Vec<String> = (0..LOTS).map(|n| format!("contested-{n}")).collect();
    for (lot, seller) in lots.iter().zip(&users) {
        seller.list(lot, "Film camera", BUY_NOW).await?;
        seller.start(lot).await?;
    }
    site.wait_until_quiet().await?;
    let before_bids = Usage::of(&site)?;
    let rooms = lots.iter().zip(users[SELLERS..].chunks(BIDDERS_PER_LOT));
    try_join_all(rooms.map(|(lot, bidders)| bid_in_turns(lot, bidders))).await?;
    let bids_ms = before_bids.elapsed(&site)?.cpu_ms;
    site.stop().await?;
    Ok(TradeCost {
        bid_us: 1_000.0 * bids_ms / (LOTS * BIDS_PER_LOT) as f64,
        sale_us: 1_000.0 * sales_ms / sales.len() as f64,
        scrubbed_sale_us: 1_000.0 * scrubbed_sales_ms / sales.len() as f64,
    })
}

async fn bid_in_turns(lot: &str, bidders: &[User]) -> Result<()> {
    for (amount, bidder) in (FIRST_BID..).zip(bidders.iter().cycle()).take(BIDS_PER_LOT) {
        bidder.bid(lot, amount).await?;
    }
    Ok(())
}
