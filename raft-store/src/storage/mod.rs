//! A node's files: the write-ahead log, the Raft logs on top of it, snapshots and the cold store.
//!
//! ```text
//!   log_store (one per group) --> wal (one per node) --.
//!   snapshot  (one file per group) --------------------+--> disk: real files, or simulated ones
//!   blocks    (packs of trees, per replica) -----------+
//!   cold      (finalized auctions, per replica) -------'
//! ```

pub(crate) mod blocks;
pub(crate) mod cold;
pub(crate) mod compression;
pub(crate) mod damage;
#[cfg(feature = "sim")]
mod disk_image;
pub(crate) mod env;
pub(crate) mod log_store;
pub(crate) mod scratch;
#[cfg(feature = "sim")]
mod simulated_disk;
pub(crate) mod snapshot;
pub mod wal;

pub use disk::bad_sector::state_file_damage;
#[cfg(feature = "sim")]
pub use disk::slow::packs::{PackCounts, WriteFault};
#[cfg(feature = "sim")]
pub use simulated_disk::SimulatedDisk;

use std::io;

/// Runs disk I/O on the blocking thread pool.
pub(crate) async fn run_blocking<T: Send + 'static>(
    f: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    // A simulated disk never blocks, and a real thread would make the run nondeterministic.
    #[cfg(feature = "sim")]
    if crate::testing::is_simulation() {
        let (result, read_latency) = disk::slow::packs::run_inline(f);
        if !read_latency.is_zero() {
            tokio::time::sleep(read_latency).await;
        }
        return result;
    }
    erased::spawn_blocking(f)
        .await
        .unwrap_or_else(|error| Err(io::Error::other(error)))
}
