//! The edge server: the HTTP and WebSocket API that browsers and clients talk to (see `docs/api/`).
//!
//! An [`Edge`] holds no authoritative state. Auctions and accounts live in shards, which it reaches through the traits
//! in [`ports`] that `node` implements. The edge adds fan-out (one upstream feed per auction for any number of viewers)
//! and idempotent retries (a command with an unknown outcome is resent under the same id until it has a verdict).
//!
//! ```text
//!   browser --HTTP--> api --> handlers --.                 .--> Shards (in process or gRPC)
//!   browser <--WS---> ws ----------------+--> routing -----+--> Chats, Streams, Admin
//!                      ^                 '--> auth, rate limits
//!                      '-- room <-- feed, clock and chat of one auction, encoded once for all viewers
//! ```
//!
//! Access tokens are verified locally by signature, so a reconnect storm loads only this process.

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
pub use auth::login::{LoginProtocol, ProviderOptions, SecretString};
pub use edge::{Edge, Ports};
pub use history::records;
pub use http::trusted_proxies::{InvalidNetwork, Proxies};
pub use options::{Options, Secret};
pub use orders::payments;
pub use redis_state::RedisState;
pub use room::{RoomStats, presence};
pub use video::ice_servers::IceServers;
