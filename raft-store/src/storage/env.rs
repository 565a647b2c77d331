//! A host's I/O environment: real files and threads in production, or an in-memory disk in deterministic simulation.
//!
//! ```text
//!   Host::open(options)            --> IoEnv::real()       files, a WAL thread, threads for snapshots
//!   Host::open_in(options, env)    --> IoEnv::simulated()  `sim`: an in-memory disk, a WAL task, no threads
//! ```
//!
//! It holds only what a seed could not otherwise reproduce. Time comes from the runtime and randomness from the
//! process, and the network is substituted in `transport::connector`.
//!
//! The host's logic is the same in both environments.

use disk::AnyDisk;

/// A host's I/O environment.
#[derive(Clone)]
pub struct IoEnv {
    pub(crate) disk: AnyDisk,
}

impl IoEnv {
    /// The operating system's files and threads.
    #[must_use]
    pub fn real() -> IoEnv {
        IoEnv { disk: AnyDisk::Os }
    }

    /// A simulated in-memory disk, without threads.
    #[cfg(feature = "sim")]
    #[must_use]
    pub fn simulated(disk: &super::SimulatedDisk) -> IoEnv {
        IoEnv {
            disk: AnyDisk::Sim(disk.inner()),
        }
    }
}
