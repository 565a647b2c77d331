//! Integration tests of `raft-store`: real hosts with logs on disk (`common`), and the proposer in virtual time
//! (`clock_support`).
//!
//! All files form one test binary, so shared code is compiled and linked once. `cargo test -p raft-store NAME::` runs
//! one file.

#![allow(clippy::unwrap_used, clippy::expect_used)]

mod busy_shard;
mod clock_feed;
mod clock_fleet;
mod clock_proposer;
mod clock_support;
mod cold;
mod common;
mod hosts;
mod lost_log;
mod memory;
mod moves;
mod refound;
mod refound_steps;
mod rest;
mod snapshots;
mod speaker;
mod stale_log;
