//! Live auctions: commands and bids, the rooms that fan events out to viewers, chat, and bidders' standing.

#![allow(missing_docs, reason = "items are public only for the other crates of the edge")]

pub mod auctions;
pub mod bidders_api;
pub mod chat;
pub mod redis_sync;
pub mod room;
mod routes;

pub use routes::LiveRoutes;
