//! The threads of Raft, the shard clocks and the node heartbeats.
//!
//! Tokio has no priorities, and a tick takes many task hops. On the runtime that serves clients, each hop would wait
//! behind the whole crowd. The threads have normal priority, because the edge's threads share locks with them.

use anyhow::{Context as _, Result};
use placement::roster::Roles;
use tokio::runtime::{Builder, Handle};

/// Starts the runtime of a shard node's replicas. It lasts until the process exits, because tasks of the other runtime
/// hold its timers. A node without replicas keeps the current runtime.
pub(super) fn start(roles: Roles) -> Result<Handle> {
    if !roles.shard {
        return Ok(Handle::current());
    }
    let cores = Handle::current().metrics().num_workers();
    // With a second thread, one slow apply does not stop the heartbeats.
    let threads = cores.div_ceil(2).max(cores.min(2));
    let runtime = Builder::new_multi_thread()
        .worker_threads(threads)
        .thread_name("consensus")
        // Bids and writes from the edge's threads arrive in the global queue.
        .global_queue_interval(2)
        .enable_all()
        .build()
        .context("starting the consensus runtime")?;
    Ok(Box::leak(Box::new(runtime)).handle().clone())
}
