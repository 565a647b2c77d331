//! Logs, traces, health endpoints and the last-exit marker. The node's metrics are declared in `crate::metrics`.

pub(crate) mod backup;
pub(crate) mod exit_status;
pub(crate) mod health;
pub(crate) mod log_queue;
pub(crate) mod telemetry;
