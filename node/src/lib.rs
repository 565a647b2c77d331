//! The code of the `rushroom` binary, which can run every role and is the composition root of the workspace.
//!
//! Shards (`raft-store`), the edge (`router`) and media (`sfu`) do not depend on each other. This crate assembles them
//! into a node. Each module imports only from the rows below it:
//!
//! ```text
//!   cli             the command line: `node`, `admin`, `cluster`, `doctor`, `wal`, `verify`, `config`, `demo`
//!   app             starts a node's components, and shuts them down
//!   admin           the admin API, for gRPC and HTTP
//!   tasks           background tasks: archiver, stream reaper, readiness, joining
//!   adapters        the edge's ports, over local components or another node
//!   roster          the roles and load of all nodes; a stateless node's view of the cluster
//!   grpc            node-to-node calls
//!   observability   logs, traces, health endpoints
//!   config          keys, sources and validation
//!   storage, tls    object stores; mutual TLS and authorization
//! ```
//!
//! Business rules and client protocols belong in the other crates, not here.

mod adapters;
mod admin;
mod app;
mod cli;
mod config;
mod grpc;
mod limits;
mod metrics;
mod observability;
mod roster;
mod storage;
mod tasks;
mod tls;
mod wall_clock;

use std::process::ExitCode;

/// Runs the command line. `commit` is the source revision that `--version` reports.
#[must_use]
pub fn run(commit: &str) -> ExitCode {
    match cli::run(commit) {
        Ok(code) => code,
        Err(error) => {
            cli::print_stderr(&format!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}
