//! Integration tests of `raft-store`: real hosts with logs on disk (`common`), and the proposer in virtual time
//! (`in_memory`).
//!
//! All files form one test binary, so shared code is compiled and linked once. `cargo test -p raft-store NAME::` runs
//! one module.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod common;
mod in_memory;
mod rebalance;
mod recovery;
mod replication;
mod storage;
