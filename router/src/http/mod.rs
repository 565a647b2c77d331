//! HTTP plumbing shared by all features: extractors, error responses, client addresses and static files.

pub(crate) mod extract;
pub(crate) mod problem;
pub(crate) mod static_files;
pub(crate) mod trusted_proxies;

pub(crate) use extract::{AuctionPath, AuthUser, Caller, IdempotencyKey, Json, Peer, Publisher};
