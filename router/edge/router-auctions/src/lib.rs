//! The HTTP API of auctions, their bidders and the moderation of their chats, which applies the rules of commerce.
//!
//! It also implements the [ports](router_live::ports) through which bids and rooms reach commerce.

#![allow(missing_docs, reason = "items are public only for the other crates of the edge")]

mod audit;
pub mod bidders;
pub mod bidders_api;
pub mod chat;
pub mod commands;
pub mod destinations;
pub mod lists;
pub mod live_ports;
pub mod new_id;
pub mod ports;
mod pre_bids;
pub mod queries;
pub mod reserves;
mod routes;
pub mod shared_media;
pub mod show_rules;
mod state;

pub use routes::AuctionRoutes;
pub use state::AuctionsState;
