//! HTTP plumbing shared by all features: extractors, error responses, cookies, pagination, ETags, ranges and static files.

pub mod cookies;
pub mod etag;
pub mod extract;
pub mod pagination;
pub mod problem;
pub mod public_json;
pub mod range;
pub mod route_table;
pub mod static_files;
pub mod text;
pub mod trusted_proxies;

pub use extract::{AuctionPath, IdempotencyKey, IfMatch, Json, Peer, RenamedJson, query};
