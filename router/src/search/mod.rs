//! Auction listing and search across all shards and the archive.

pub(crate) mod active_cache;
pub(crate) mod handlers;
pub(crate) mod scatter_gather;
