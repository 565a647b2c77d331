//! Auctions: drafts, orders, search, public pages, live updates, and routing of commands to shard leaders.

mod bid_cost;
pub(crate) mod checkout;
pub(crate) mod drafts;
pub(crate) mod legacy_payments;
pub(crate) mod live_updates;
mod markets;
mod order_rules;
mod order_table;
pub(crate) mod public_pages;
pub(crate) mod routing;
pub(crate) mod search;
mod show_growth;
pub(crate) mod shows;
pub(crate) mod webhooks;
