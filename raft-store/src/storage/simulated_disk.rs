//! The simulator's handle to a node's disk, through which it injects latency, fsync errors, bit rot and crashes.

use super::cold::FILE_HEADER_LEN;
use crate::testing::{Mutant, is_enabled};
use disk::{
    faulty::SectorFault,
    slow::{
        SlowDisk,
        packs::{PackFaults, SkippedOperation},
    },
};
use std::{
    io::Read as _,
    path::{Path, PathBuf},
    time::Duration,
};

const ZSTD_MAGIC: [u8; 4] = [0x28, 0xb5, 0x2f, 0xfd];
/// At least the length of a pack's header.
const PACK_HEADER_BYTES: usize = 64;

/// A node's simulated disk, with its own seed. It outlives the node's crashes.
#[derive(Clone)]
pub struct SimulatedDisk(SlowDisk);

impl SimulatedDisk {
    /// Creates an empty disk.
    #[must_use]
    pub fn new(seed: u64) -> SimulatedDisk {
        let disk = SlowDisk::new(seed);
        if is_enabled(Mutant::PackUnsynced) {
            disk.pack_faults(|faults| faults.skipped = Some(SkippedOperation::Sync));
        } else if is_enabled(Mutant::BlocksNotZeroed) {
            disk.pack_faults(|faults| faults.skipped = Some(SkippedOperation::Zeroing));
        }
        SimulatedDisk(disk)
    }

    /// Reads or changes the faults of the packs.
    pub fn pack_faults<T>(&self, access: impl FnOnce(&mut PackFaults) -> T) -> T {
        self.0.pack_faults(access)
    }

    /// Flips a random bit in a block of records or accounts. Returns false if the disk has none.
    #[must_use]
    pub fn corrupt_block(&self) -> bool {
        let is_pack = |path: &Path| path.parent().is_some_and(|parent| parent.ends_with("blocks"));
        self.0.flip_used_bit(is_pack, PACK_HEADER_BYTES)
    }

    /// Flips a random bit in a shard's snapshot file. Returns false if the disk has none.
    #[must_use]
    pub fn corrupt_snapshot(&self, shard: placement::ShardId) -> bool {
        let name = format!("shard-{:04}.snap", shard.0);
        self.0.flip_used_bit(|path| path.ends_with(&name), 0)
    }

    /// Each file's bytes, followed by whatever can be decompressed from them.
    #[must_use]
    pub fn expanded_files(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let mut files = self.0.files();
        for (_, bytes) in &mut files {
            let expanded = expand_frames(bytes);
            bytes.extend(expanded);
        }
        files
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

/// The contents of every zstd frame in `bytes`, at any offset. A damaged frame yields what it can.
fn expand_frames(bytes: &[u8]) -> Vec<u8> {
    let mut contents = Vec::new();
    for at in 0..bytes.len() {
        if bytes[at] == ZSTD_MAGIC[0]
            && bytes[at..].starts_with(&ZSTD_MAGIC)
            && let Ok(decoder) = zstd::Decoder::with_buffer(&bytes[at..])
        {
            let _ = decoder.single_frame().read_to_end(&mut contents);
        }
    }
    contents
}
