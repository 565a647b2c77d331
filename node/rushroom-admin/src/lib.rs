//! The node's admin API: cluster overview and changes, leadership transfer, backup and restore.
//!
//! ```text
//!   rushroom admin --gRPC--> AdminService --+
//!                                           +--> NodeAdmin --> Host --> meta shard (0)
//!   /api/v1/admin/* (the edge) -------------+
//! ```
//!
//! Every shard node serves it, and a stateless edge forwards its HTTP requests to one (`stateless`, `forwarding`). The
//! command line is in `rushroom_cli::admin`, and shares the protobuf conversions (`convert`), the errors (`rejection`)
//! and the JSON output (`responses`).

#![allow(missing_docs, reason = "items are public only for the other crates of the node")]

mod activity;
mod backup_restore;
mod consistency;
pub mod convert;
mod forwarding;
mod grpc;
pub mod handover;
mod media_files;
mod node_admin;
mod payments;
pub mod rejection;
pub mod responses;
mod stateless;
mod tokens;
mod tunnel;
mod webhooks;
mod wildcard;

pub use activity::{ActivityMonitor, ActivityService};
pub use consistency::ConsistencyService;
pub use forwarding::ForwardingService;
pub use grpc::AdminService;
pub use media_files::{MEDIA_MESSAGE_BYTES_MAX, MediaFilesService};
pub use node_admin::NodeAdmin;
pub use payments::PaymentsService;
pub use stateless::{Forwarder, StatelessAdmin};
pub use tokens::TokenService;
pub use tunnel::TunnelService;
pub use webhooks::WebhooksService;
