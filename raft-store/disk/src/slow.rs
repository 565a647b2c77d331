//! A simulated disk with fsync latency: writes are visible at once, but a sync takes effect only at `complete_pending`.
//!
//! ```text
//!   write, sync, rename … --> cache (what reads see)
//!                    '------> journal --complete_pending--> backing disk
//!   crash: a random prefix of the journal is applied to the backing disk, which then loses unsynced data
//! ```
//!
//! A real fsync blocks, so no later operation can reach the disk before it. In a simulation the call returns at once
//! and the task sleeps at the end of the batch. The prefixes of the journal are exactly the states that a crash during
//! the real fsyncs could leave. `sample_sync_latency` only draws a latency; the caller sleeps for it.
//!
//! Callers that need durability but cannot sleep, such as snapshot writes, use `with_immediate_sync`.

pub mod packs;

use super::{
    Disk, DiskFile,
    faulty::{DiskFaults, FaultyDisk, FaultyFile, SectorFault},
};
use packs::{FileKind, PackFaults, SkippedOperation};
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use std::{
    collections::BTreeMap,
    io,
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

#[derive(Debug)]
enum JournalOp {
    Create(PathBuf, u64),
    Open(PathBuf, u64),
    Rename(PathBuf, PathBuf),
    Remove(PathBuf),
    Write(u64, Vec<u8>, u64),
    SetLen(u64, u64),
    Sync(u64),
    SyncDir(PathBuf),
}

struct SlowDiskState {
    cache: FaultyDisk,
    backing: FaultyDisk,
    journal: Vec<JournalOp>,
    /// Open files on `backing`, keyed by the handle that opened them on `cache`.
    handles: BTreeMap<u64, FaultyFile>,
    next: u64,
    latency_us: (u64, u64),
    rng: StdRng,
    packs: PackFaults,
}

/// A simulated disk. Clones share its state.
#[derive(Clone)]
pub struct SlowDisk {
    state: Arc<Mutex<SlowDiskState>>,
    immediate_sync: bool,
}

/// An open file of a `SlowDisk`.
pub struct SlowFile {
    disk: SlowDisk,
    file: FaultyFile,
    handle: u64,
    kind: FileKind,
}

impl SlowDisk {
    /// An empty disk, whose latencies and faults follow from `seed`.
    pub fn new(seed: u64) -> SlowDisk {
        SlowDisk::from_disks(FaultyDisk::default(), FaultyDisk::default(), seed)
    }

    fn from_disks(cache: FaultyDisk, backing: FaultyDisk, seed: u64) -> SlowDisk {
        let state = SlowDiskState {
            cache,
            backing,
            journal: Vec::new(),
            handles: BTreeMap::new(),
            next: 0,
            latency_us: (500, 2_000),
            rng: StdRng::seed_from_u64(seed),
            packs: PackFaults::default(),
        };
        SlowDisk {
            state: Arc::new(Mutex::new(state)),
            immediate_sync: false,
        }
    }

    /// A handle to this disk whose syncs are durable on return.
    pub fn with_immediate_sync(&self) -> SlowDisk {
        SlowDisk {
            state: self.state.clone(),
            immediate_sync: true,
        }
    }

    /// Sets the range of fsync latencies.
    pub fn set_sync_latency(&self, min: Duration, max: Duration) {
        let us = |d: Duration| u64::try_from(d.as_micros()).unwrap_or(u64::MAX);
        self.state.lock().latency_us = (us(min), us(max).max(us(min)));
    }

    /// Draws the latency of the next fsync.
    pub fn sample_sync_latency(&self) -> Duration {
        let mut state = self.state.lock();
        let (min, max) = state.latency_us;
        Duration::from_micros(state.rng.random_range(min..=max))
    }

    /// Makes the next fsync fail.
    pub fn fail_next_sync(&self) {
        self.state.lock().cache.set_faults(DiskFaults {
            sync_fails_at: Some(1),
            ..DiskFaults::default()
        });
    }

    /// Flips a random bit after the first `header_len` bytes of a file with extension `extension`. False if there is no
    /// such file.
    pub fn flip_random_bit(&self, extension: &str, header_len: usize) -> bool {
        let mut state = self.state.lock();
        // Bit rot affects the backing disk, so apply all pending operations first.
        let all = state.journal.len();
        state.replay(all);
        let mut files = state.backing.files_with_extension(extension);
        files.retain(|(_, len)| *len > header_len);
        if files.is_empty() {
            return false;
        }
        let nth = state.rng.random_range(0..files.len());
        let (path, len) = &files[nth];
        let (at, bit) = (state.rng.random_range(header_len..*len), state.rng.random_range(0..8));
        state.cache.flip_bit(path, at, bit);
        state.backing.flip_bit(path, at, bit);
        true
    }

    /// Reads or changes the faults of the packs.
    pub fn pack_faults<T>(&self, access: impl FnOnce(&mut PackFaults) -> T) -> T {
        access(&mut self.state.lock().packs)
    }

    /// The paths and contents of all files.
    pub fn files(&self) -> Vec<(PathBuf, Vec<u8>)> {
        self.state.lock().cache.all_contents()
    }

    /// Flips a bit in a random byte that is not zero, after the header of a file that `is_target`. False if
    /// there is no such byte.
    pub fn flip_used_bit(&self, is_target: impl Fn(&Path) -> bool, header_len: usize) -> bool {
        self.complete_pending();
        let mut files = self.files();
        files.retain(|(path, _)| is_target(path));
        let mut places = Vec::new();
        for (path, bytes) in &files {
            places.extend(
                (header_len..bytes.len())
                    .filter(|at| bytes[*at] != 0)
                    .map(|at| (path, at)),
            );
        }
        if places.is_empty() {
            return false;
        }
        let mut state = self.state.lock();
        let (path, at) = places[state.rng.random_range(0..places.len())];
        let bit = state.rng.random_range(0..8);
        state.cache.flip_bit(path, at, bit);
        state.backing.flip_bit(path, at, bit);
        true
    }

    /// Damages the last used sector of the WAL. Returns false if there is no WAL.
    pub fn damage_last_wal_sector(&self, fault: SectorFault) -> bool {
        self.complete_pending();
        let state = self.state.lock();
        state.cache.damage_last_wal_sector(fault) && state.backing.damage_last_wal_sector(fault)
    }

    /// Completes all pending operations, which makes earlier syncs durable.
    pub fn complete_pending(&self) {
        let mut state = self.state.lock();
        let all = state.journal.len();
        state.replay(all);
    }

    /// Returns the disk after a power loss or, without `power_loss`, after a process crash, which keeps unsynced
    /// writes.
    pub fn crash(&self, power_loss: bool) -> SlowDisk {
        let mut state = self.state.lock();
        let all = state.journal.len();
        let upto = state.rng.random_range(0..=all);
        state.replay(upto);
        let power_loss = power_loss || state.packs.has_lost_power();
        let SlowDiskState { backing, rng, .. } = &mut *state;
        let left = if power_loss {
            backing.after_power_loss(rng)
        } else {
            backing.after_process_crash()
        };
        let disk = SlowDisk::from_disks(left.after_process_crash(), left, rng.random());
        disk.state.lock().latency_us = state.latency_us;
        disk.state.lock().packs = state.packs.after_crash();
        disk
    }

    fn with<T>(&self, f: impl FnOnce(&mut SlowDiskState) -> io::Result<T>) -> io::Result<T> {
        f(&mut self.state.lock())
    }

    fn change<T>(&self, kind: FileKind, f: impl FnOnce(&mut SlowDiskState) -> io::Result<T>) -> io::Result<T> {
        let mut state = self.state.lock();
        state.packs.before_change(kind)?;
        f(&mut state)
    }

    fn file(
        &self,
        state: &mut SlowDiskState,
        path: &Path,
        file: FaultyFile,
        step: impl FnOnce(u64) -> JournalOp,
    ) -> SlowFile {
        state.next += 1;
        let handle = state.next;
        state.journal.push(step(handle));
        SlowFile {
            disk: self.clone(),
            file,
            handle,
            kind: FileKind::of(path),
        }
    }
}

impl SlowDiskState {
    fn replay(&mut self, upto: usize) {
        let backing = self.backing.clone();
        for step in self.journal.drain(..upto) {
            let done = match step {
                JournalOp::Create(path, handle) => backing
                    .create(&path)
                    .map(|file| drop(self.handles.insert(handle, file))),
                JournalOp::Open(path, handle) => {
                    backing.open(&path).map(|file| drop(self.handles.insert(handle, file)))
                }
                JournalOp::Rename(from, to) => backing.rename(&from, &to),
                JournalOp::Remove(path) => backing.remove(&path),
                JournalOp::Write(handle, bytes, at) => self.handles[&handle].write_at(&bytes, at),
                JournalOp::SetLen(handle, len) => self.handles[&handle].set_len(len),
                JournalOp::Sync(handle) => self.handles[&handle].sync(),
                JournalOp::SyncDir(dir) => backing.sync_dir(&dir),
            };
            // The same operation succeeded on the cache, which started from the same state.
            debug_assert!(done.is_ok(), "{done:?}");
        }
    }
}

impl Disk for SlowDisk {
    type File = SlowFile;

    fn create_dir_all(&self, dir: &Path) -> io::Result<()> {
        self.with(|state| state.cache.create_dir_all(dir))
    }

    fn list_dir(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.with(|state| state.cache.list_dir(dir))
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.with(|state| state.cache.read(path))
    }

    fn create(&self, path: &Path) -> io::Result<SlowFile> {
        self.change(FileKind::of(path), |state| {
            let file = state.cache.create(path)?;
            Ok(self.file(state, path, file, |handle| JournalOp::Create(path.to_owned(), handle)))
        })
    }

    fn open(&self, path: &Path) -> io::Result<SlowFile> {
        self.with(|state| {
            let file = state.cache.open(path)?;
            Ok(self.file(state, path, file, |handle| JournalOp::Open(path.to_owned(), handle)))
        })
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.change(FileKind::of(to), |state| {
            state.cache.rename(from, to)?;
            state.journal.push(JournalOp::Rename(from.to_owned(), to.to_owned()));
            Ok(())
        })
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.change(FileKind::of(path), |state| {
            state.cache.remove(path)?;
            state.packs.counts.deleted_packs += u64::from(FileKind::of(path) == FileKind::Pack);
            state.journal.push(JournalOp::Remove(path.to_owned()));
            Ok(())
        })
    }

    fn sync_dir(&self, dir: &Path) -> io::Result<()> {
        self.change(FileKind::of(dir), |state| {
            state.cache.sync_dir(dir)?;
            state.journal.push(JournalOp::SyncDir(dir.to_owned()));
            Ok(())
        })?;
        if self.immediate_sync {
            self.complete_pending();
        }
        Ok(())
    }

    fn free_space(&self, dir: &Path) -> io::Result<u64> {
        self.with(|state| {
            if state.packs.is_full(FileKind::of(dir)) {
                Ok(0)
            } else {
                state.cache.free_space(dir)
            }
        })
    }
}

impl DiskFile for SlowFile {
    fn read_at(&self, out: &mut [u8], at: u64) -> io::Result<usize> {
        self.disk.with(|state| {
            state.packs.before_read(self.kind);
            self.file.read_at(out, at)
        })
    }

    fn len(&self) -> io::Result<u64> {
        self.disk.with(|_| self.file.len())
    }

    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<()> {
        self.disk.change(self.kind, |state| {
            if at + bytes.len() as u64 > self.file.len()? {
                state.packs.before_growth(self.kind)?;
            }
            if self.kind == FileKind::Pack && bytes.iter().all(|byte| *byte == 0) {
                state.packs.counts.zeroed_extents += 1;
                if state.packs.skips(self.kind, SkippedOperation::Zeroing) {
                    return Ok(());
                }
            }
            self.file.write_at(bytes, at)?;
            state.journal.push(JournalOp::Write(self.handle, bytes.to_vec(), at));
            Ok(())
        })
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.disk.change(self.kind, |state| {
            if len > self.file.len()? {
                state.packs.before_growth(self.kind)?;
            }
            self.file.set_len(len)?;
            state.journal.push(JournalOp::SetLen(self.handle, len));
            Ok(())
        })
    }

    fn sync(&self) -> io::Result<()> {
        self.disk.change(self.kind, |state| {
            if state.packs.skips(self.kind, SkippedOperation::Sync) {
                return Ok(());
            }
            self.file.sync()?;
            state.journal.push(JournalOp::Sync(self.handle));
            Ok(())
        })?;
        if self.disk.immediate_sync {
            self.disk.complete_pending();
        }
        Ok(())
    }
}
