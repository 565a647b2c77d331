//! The auction HTTP API: commands, queries and bidder approval.

pub(crate) mod bidders;
pub(crate) mod commands;
pub(crate) mod queries;
