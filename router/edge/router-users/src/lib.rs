//! What every feature needs to know about users: their accounts, whether they may bid or sell, and revoked access.

#![allow(missing_docs, reason = "items are public only for the other crates of the edge")]

pub mod account_store;
pub mod api_tokens;
pub mod redactions;
pub mod revocations;
pub mod seller_bodies;
pub mod vetting;
