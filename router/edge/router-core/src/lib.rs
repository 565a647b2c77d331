//! What every part of the edge uses: the [`ports`] to the rest of the node, [`options`], the [`routing`] of requests to
//! shard leaders, and [`http`] plumbing.

#![allow(missing_docs, reason = "items are public only for the other crates of the edge")]

pub mod audit_text;
pub mod bid_stats;
pub mod chat_update;
pub mod dto;
pub mod frames;
pub mod http;
pub mod metrics;
pub mod notices;
#[warn(missing_docs)]
pub mod options;
pub mod playback;
#[warn(missing_docs)]
pub mod ports;
pub mod presence;
pub mod records;
pub mod routing;
pub mod seller_identity;
pub mod user_summary;
pub mod util;
pub mod viewer_state;
pub mod webhook_endpoint;

/// The release that this edge states in `hello` and in its responses. An open page of an older one reloads.
pub const RELEASE: &str = env!("CARGO_PKG_VERSION");
