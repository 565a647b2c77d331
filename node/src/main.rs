//! The `rushroom` binary, which runs every role and is the composition root of the workspace.
//!
//! Shards (`raft-store`), the edge (`router`) and media (`sfu`) do not depend on each other. `process` assembles them
//! into a node, `wiring` implements the edge's ports, and `grpc` extends those ports to other nodes. `demo` starts
//! three nodes with a simulated workload.
//!
//! ```text
//!   main -> config -> process -> { telemetry, health, raft-store, sfu, wiring -> router, grpc }
//!        -> admin   -> cluster.v1 of any node: an operator's commands
//!        -> demo    -> three `rushroom node` children, bots and a seller over the public protocol
//! ```
//!
//! Business rules and client protocols belong in those crates, not here.

mod adapters;
mod admin;
mod app;
mod cli;
mod config;
mod grpc;
mod metrics;
mod observability;
mod storage;
mod tasks;
mod tls;

use std::process::ExitCode;

/// Chosen because a bid makes dozens of small allocations that other threads free (docs/architecture.md).
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

fn main() -> ExitCode {
    match cli::run() {
        Ok(code) => code,
        Err(error) => {
            cli::print_stderr(&format!("{error:#}"));
            ExitCode::FAILURE
        }
    }
}
