//! Starts, stops and observes the processes that chaos runs, alert scenarios and benchmarks use.

pub mod backup_store;
pub mod clock;
pub mod cluster;
pub mod cpu_quota;
pub mod pacing;
pub mod process;
pub mod services;
mod tus;

pub use tus::upload;

/// Runs `work` on the main thread, so that child processes are tied to a thread that outlives them.
pub fn block_on<T>(work: impl Future<Output = anyhow::Result<T>>) -> anyhow::Result<T> {
    tokio::runtime::Builder::new_multi_thread()
        // Same setting as the nodes. Scheduling delay in the client would be measured as node latency.
        .global_queue_interval(2)
        .enable_all()
        .build()?
        .block_on(work)
}
