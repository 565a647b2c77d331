//! Starts, stops and observes the processes that chaos runs, alert scenarios and benchmarks use.

pub(crate) mod backup_store;
pub(crate) mod clock;
pub(crate) mod cluster;
pub(crate) mod process;
pub(crate) mod resource_usage;
pub(crate) mod services;
