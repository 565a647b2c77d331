//! Background tasks of a running node. `app` spawns them, and they are aborted when the node stops.

#![allow(missing_docs, reason = "items are public only for the other crates of the node")]

pub mod archiver;
pub mod backup;
pub mod edge_distance;
pub mod holds;
pub mod join;
pub mod load_report;
pub mod local_clocks;
pub mod media_backup;
pub mod migration;
pub mod readiness;
pub mod recording_retention;
pub mod relay_peers;
pub mod run_state;
pub mod settings_monitor;
pub mod stream_reaper;
pub mod stream_sync;
pub mod voter_waits;
