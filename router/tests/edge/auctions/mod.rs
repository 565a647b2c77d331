//! Auctions: drafts, orders, search, and routing of commands to shard leaders.

pub(crate) mod drafts;
pub(crate) mod orders;
pub(crate) mod routing;
pub(crate) mod search;
