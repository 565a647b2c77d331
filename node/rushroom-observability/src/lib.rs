//! Logs, traces, health endpoints and the last-exit marker. The node's metrics are declared in `rushroom_metrics`.

#![allow(missing_docs, reason = "items are public only for the other crates of the node")]

pub mod backup;
pub mod exit_status;
pub mod health;
pub mod log_queue;
pub mod telemetry;
