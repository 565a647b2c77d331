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

pub mod auth;
mod bounded;
pub mod chat;
mod clearing;
mod commons;
pub mod crowd;
mod edge;
mod gate;
mod http;
mod ice_servers;
mod limits;
mod lookout;
pub mod metrics;
mod names;
mod options;
mod pages;
pub mod past;
pub mod payments;
pub mod ports;
mod problem;
mod proxies;
mod push;
pub mod recording;
mod room;
mod route;
mod serve;
mod shared;
mod signin;
mod socket;
mod ties;
mod wire;
pub mod words;
mod workshop;

pub use commons::Commons;
pub use edge::{Edge, Ports};
pub use http::{asyncapi, openapi};
pub use ice_servers::IceServers;
pub use options::{Options, Secret};
pub use proxies::{NoNetwork, Proxies};
pub use room::RoomStats;
pub use signin::{Hidden, ProviderOptions, Speaks};
