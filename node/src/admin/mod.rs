//! The node's admin API: cluster overview and changes, leadership transfer, backup and restore.
//!
//! ```text
//!   rushroom admin --gRPC--> AdminService --+
//!                                           +--> NodeAdmin --> Host --> meta shard (0)
//!   /api/v1/admin/* (the edge) -------------+
//! ```
//!
//! Every shard node serves it, and a stateless edge forwards its HTTP requests to one (`stateless`, `forwarding`). The
//! command line is in `crate::cli::admin`, and shares the protobuf conversions (`convert`), the errors (`rejection`)
//! and the JSON output (`responses`).

mod activity;
mod backup_restore;
mod consistency;
pub(crate) mod convert;
mod forwarding;
mod grpc;
mod leaders;
mod media_files;
mod node_admin;
mod payments;
pub(crate) mod rejection;
pub(crate) mod responses;
mod stateless;
mod tokens;
mod tunnel;
mod wildcard;

pub(crate) use activity::{ActivityMonitor, ActivityService};
pub(crate) use consistency::ConsistencyService;
pub(crate) use forwarding::ForwardingService;
pub(crate) use grpc::AdminService;
pub(crate) use media_files::{MEDIA_MESSAGE_BYTES_MAX, MediaFilesService};
pub(crate) use node_admin::NodeAdmin;
pub(crate) use payments::PaymentsService;
pub(crate) use stateless::{Forwarder, StatelessAdmin};
pub(crate) use tokens::TokenService;
pub(crate) use tunnel::TunnelService;
