//! Auction listing and search across all shards and the archive.

pub(crate) mod active_cache;
pub(crate) mod handlers;
mod plan;
pub mod scatter_gather;

use active_cache::ActiveCache;
use handlers::SearchCache;
use quick_cache::sync::Cache;
use router_auctions::lists::AuctionLists;
use router_auth::rate_limits::RateLimits;
use router_core::{options::Options, ports::Chats, routing::ShardRouter};
use router_users::account_store::AccountStore;
use std::{sync::Arc, time::Instant};

/// State of the search endpoints.
pub struct SearchState {
    pub options: Arc<Options>,
    pub routes: Arc<ShardRouter>,
    pub limits: Arc<RateLimits>,
    pub auction_lists: Arc<AuctionLists>,
    pub accounts: Arc<AccountStore>,
    pub archive: Option<archive::Archive>,
    /// Reads other nodes' archives.
    pub chats: Arc<dyn Chats>,
    /// Cached search results.
    pub searches: SearchCache,
    /// Live and scheduled auctions, in the form that search needs.
    pub active_cache: ActiveCache,
    /// Admits one long scan at a time.
    pub scan_permits: tokio::sync::Semaphore,
    /// Cached JSON of closed auctions that the local archive lacks, and when it was read.
    pub closed_bodies: Cache<String, (Instant, String)>,
}
