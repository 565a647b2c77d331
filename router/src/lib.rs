//! The edge: what a browser talks to.
//!
//! An `Edge` is HTTP for everything that happens once and one WebSocket for everything that goes on
//! (`docs/api/` is its contract). It holds no truth: auctions live in shards, reached through the ports that
//! `node` implements; what the edge adds is fan-out (one upstream feed per auction, any number of viewers) and patience
//! (an unknown outcome is asked for again, with the same id, until there is a verdict).
//!
//! ```text
//!   browser --HTTP--> http ---.                       .--> Shards (in process, gRPC)
//!   browser <--WS---> socket --+--> route (decides) --+--> Chats, Streams, Admin
//!                       ^      '--> auth, limits
//!                       '-- room <-- feed, clock, chat of one auction, encoded once for all viewers
//! ```
//!
//! Deliberately absent: Raft, disks, media packets, accounts (they lie in shards). A token verifies by its key alone, so that a storm of
//! reconnects touches nothing but this process.

mod accounts;
mod admin;
mod api;
mod auctions;
pub mod auth;
pub mod chat;
mod dto;
mod edge;
mod history;
mod http;
mod item_media;
pub mod metrics;
mod options;
mod orders;
pub mod ports;
mod push;
pub mod recordings;
mod redis_state;
mod room;
mod routing;
mod search;
mod server;
mod util;
mod video;
mod ws;

pub use api::{asyncapi, openapi};
pub use auth::login::{Hidden, ProviderOptions, Speaks};
pub use chat::word_filter as words;
pub use edge::{Edge, Ports};
pub use history::records as past;
pub use http::trusted_proxies::{NoNetwork, Proxies};
pub use options::{Options, Secret};
pub use orders::payments;
pub use recordings as recording;
pub use redis_state::Commons;
pub use room::{RoomStats, presence as crowd};
pub use video::ice_servers::IceServers;
