//! The services that several features of the edge share: accounts, the audit log, the chat sequencer, Redis state,
//! webhooks, Web Push, addresses, and the vetting of bidders and sellers.

#![allow(missing_docs, reason = "items are public only for the other crates of the edge")]

pub mod account_store;
pub mod audit;
pub mod chat;
pub mod fulfillment;
pub mod history;
pub mod message_client;
pub mod push;
pub mod redis_state;
pub mod revocations;
mod routes;
pub mod vetting;
pub mod webhooks;

pub use routes::ServiceRoutes;
