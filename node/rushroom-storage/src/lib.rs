//! Object storage for backups, recordings and item media. The WAL and snapshots belong to `raft-store`.

#![allow(missing_docs, reason = "items are public only for the other crates of the node")]

pub mod activity;
pub mod backup;
mod guarded;
pub mod location;
pub mod media_backup;
mod probe;
pub mod recordings;
pub mod s3;
pub mod spool;
pub mod wall_clock;
