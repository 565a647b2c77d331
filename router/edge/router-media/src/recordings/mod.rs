//! The endpoints of recordings and receipts. `router_core::playback` decides what they serve.

pub mod cache;
pub(crate) mod handlers;
pub(crate) mod receipt;
pub mod replays;
pub mod topic;
