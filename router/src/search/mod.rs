//! Auction listing and search across all shards and the archive.

pub(crate) mod active_cache;
pub(crate) mod handlers;
pub(crate) mod scatter_gather;

use crate::{
    auctions::lists::AuctionLists, options::Options, ports::Chats, rate_limits::RateLimits, routing::ShardRouter,
};
use active_cache::ActiveCache;
use handlers::SearchCache;
use quick_cache::sync::Cache;
use std::sync::Arc;

/// State of the search endpoints.
pub(crate) struct SearchState {
    pub(crate) options: Arc<Options>,
    pub(crate) routes: Arc<ShardRouter>,
    pub(crate) limits: Arc<RateLimits>,
    pub(crate) auction_lists: Arc<AuctionLists>,
    pub(crate) archive: Option<archive::Archive>,
    /// Reads other nodes' archives.
    pub(crate) chats: Arc<dyn Chats>,
    /// Cached search results.
    pub(crate) searches: SearchCache,
    /// Live and scheduled auctions, in the form that search needs.
    pub(crate) active_cache: ActiveCache,
    /// Admits one long scan at a time.
    pub(crate) scan_permits: tokio::sync::Semaphore,
    /// Cached JSON of closed auctions that only other nodes store.
    pub(crate) closed_bodies: Cache<String, String>,
}
