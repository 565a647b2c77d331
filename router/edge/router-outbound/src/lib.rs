//! The HTTP requests that the site sends on its own: Web Push notifications and webhooks.

#![allow(missing_docs, reason = "items are public only for the other crates of the edge")]

mod message_client;
pub mod push;
mod routes;
pub mod webhook_sender;

pub use routes::PushRoutes;
