//! `rushroom admin`: a gRPC client for the admin API of any node (`rushroom_admin`).
//!
//! The workflow is plan, review, apply. Every write accepts `--dry-run`, and `plan show` is the dry run of a rebalance.
//! `--version` makes a change conditional on the map version that was reviewed. An unsafe change is rejected with a
//! reason. `--force REASON` overrides some checks and is recorded in the audit log.
//!
//! Exit codes: 0 success, 1 rejected or failed, 2 usage error (from clap), 3 node unreachable, 4 `--wait` timed out,
//! 5 `check` left a violation or `payments reconcile` found a difference.

mod args;
mod backup;
mod check;
mod client;
mod output;
mod payments;
mod regions;
mod relay;
mod restore;
mod rolling_restart;
mod run;
mod stop_waiting;
mod tables;
mod timestamps;
mod tls_args;
mod token;
mod webhooks;

pub(crate) use args::AdminArgs;
pub(crate) use output::{print_json, table};
pub(crate) use run::run;
pub(crate) use timestamps::{format_time_to_second, parse_duration};
