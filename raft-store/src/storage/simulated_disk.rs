//! The simulator's handle to a node's disk, through which it injects latency, fsync errors, bit rot and crashes.

use super::{
    cold::FILE_HEADER_LEN,
    disk::{faulty::SectorFault, slow::SlowDisk},
};
use std::time::Duration;

/// A node's simulated disk, with its own seed. It outlives the node's crashes.
#[derive(Clone)]
pub struct SimulatedDisk(SlowDisk);

impl SimulatedDisk {
    /// Creates an empty disk.
    #[must_use]
    pub fn new(seed: u64) -> SimulatedDisk {
        SimulatedDisk(SlowDisk::new(seed))
    }

    /// Sets the range of fsync latencies.
    pub fn set_sync_latency(&self, min: Duration, max: Duration) {
        self.0.set_sync_latency(min, max);
    }

    /// Makes the next fsync fail.
    pub fn fail_next_sync(&self) {
        self.0.fail_next_sync();
    }

    /// Flips a random bit in a cold record. Returns false if the disk has none.
    #[must_use]
    pub fn corrupt_cold_record(&self) -> bool {
        self.0.flip_random_bit("cold", FILE_HEADER_LEN as usize)
    }

    /// Zeroes the last used sector of a stopped node's WAL. Returns false if the disk has no WAL.
    #[must_use]
    pub fn zero_last_wal_sector(&self) -> bool {
        self.0.damage_last_wal_sector(SectorFault::Zeroed)
    }

    /// Makes the last used sector of a stopped node's WAL give EIO. Returns false if the disk has no WAL.
    #[must_use]
    pub fn fail_last_wal_sector(&self) -> bool {
        self.0.damage_last_wal_sector(SectorFault::Unreadable)
    }

    /// Returns the disk as a restart finds it. A power loss drops some or all unsynced writes.
    #[must_use]
    pub fn crash(&self, power_loss: bool) -> SimulatedDisk {
        SimulatedDisk(self.0.crash(power_loss))
    }

    pub(crate) fn inner(&self) -> SlowDisk {
        self.0.clone()
    }
}
