//! The edge's connections: the HTTP listener, the WebSocket protocol, and the watches that push live updates.

#![allow(missing_docs, reason = "items are public only for the other crates of the edge")]

pub mod live_updates;
mod routes;
pub mod server;
pub mod ws;

pub use routes::SocketRoutes;
