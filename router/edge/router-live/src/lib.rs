//! Live auctions: the path of a bid, the rooms that fan events out to viewers, and chat.
//!
//! The crate does not depend on commerce. What it needs from there is in [`ports`].

#![allow(missing_docs, reason = "items are public only for the other crates of the edge")]

pub mod auctions;
pub mod chat;
pub mod ports;
pub mod redis_sync;
pub mod room;
mod routes;

pub use routes::LiveRoutes;
