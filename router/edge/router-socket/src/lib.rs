//! The edge's connections: the HTTP listener and the WebSocket protocol.

#![allow(missing_docs, reason = "items are public only for the other crates of the edge")]

mod routes;
pub mod server;
pub mod ws;

pub use routes::SocketRoutes;
