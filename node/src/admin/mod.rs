//! Cluster administration: the `rushroom admin` CLI and the gRPC service behind it.
//!
//! ```text
//!   rushroom admin … --> client (gRPC) --> any node: service --> Host::steer --> meta shard (0)
//!        tables, json <-- wire <---------------'
//! ```
//!
//! The workflow is plan, review, apply. Every write accepts `--dry-run`, and `plan show` is the dry run of a rebalance.
//! `--version` makes a change conditional on the map version that was reviewed. An unsafe change is rejected with a
//! reason. `--force REASON` overrides some checks and is recorded in the audit log.
//!
//! Exit codes: 0 success, 1 rejected or failed, 2 usage error (from clap), 3 node unreachable, 4 `--wait` timed out.

pub(crate) mod backup_restore;
pub(crate) mod convert;
mod grpc;
pub(crate) mod json;
pub(crate) mod leaders;
pub(crate) mod node_admin;
mod wildcard;

pub(crate) use crate::cli::admin::run::wall_ms;
pub(crate) use convert::{ClusterOverview, decode_overview, encode_change};
pub(crate) use grpc::{AdminService, apply_change, force_reason, spawn_restore, to_refusal};
