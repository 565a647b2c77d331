//! An in-memory disk for fault injection: torn writes, power loss, failed or hung fsyncs, bad sectors and a full disk.
//!
//! ```text
//!   write_at --> cache and `dirty` --sync--> `durable`
//!   crash:       `durable`, any subset of the dirty sectors, and any prefix of the unsynced directory operations
//! ```
//!
//! For tests and simulations (`slow`) only: it panics if one of its own files is missing.
#![allow(clippy::unwrap_used)]

use crate::{Disk, DiskFile, bad_sector::SECTOR_BYTES};
use parking_lot::{Condvar, Mutex};
use rand::{Rng, RngExt};
use std::{
    collections::BTreeMap,
    io,
    ops::Range,
    path::{Path, PathBuf},
    sync::Arc,
};

const SECTOR: usize = 512;

#[derive(Clone, Default)]
struct Inode {
    cache: Vec<u8>,
    durable: Vec<u8>,
    /// Writes since the last sync.
    dirty: Vec<(usize, Vec<u8>)>,
    /// An fsync of this file failed, so its durable contents are unknown.
    sync_failed: bool,
    /// At least one fsync succeeded.
    synced: bool,
    /// Sectors that give EIO until they are overwritten in full.
    unreadable: Vec<Range<usize>>,
}

impl Inode {
    fn read(&self, range: Range<usize>) -> io::Result<&[u8]> {
        if self
            .unreadable
            .iter()
            .any(|bad| bad.start.max(range.start) < bad.end.min(range.end))
        {
            return Err(rustix::io::Errno::IO.into());
        }
        Ok(&self.cache[range])
    }

    /// The file after a crash that left these bytes. Its bad sectors stay.
    fn after_crash(&self, bytes: Vec<u8>) -> Inode {
        Inode {
            unreadable: self.unreadable.clone(),
            ..FaultyDisk::synced_inode(bytes)
        }
    }
}

/// How a sector goes bad.
#[derive(Clone, Copy, Debug)]
pub enum SectorFault {
    /// Reads return zeros.
    Zeroed,
    /// Reads return other bytes.
    Overwritten,
    /// Reads fail with EIO.
    Unreadable,
}

impl SectorFault {
    /// Every variant.
    pub const ALL: [SectorFault; 3] = [SectorFault::Zeroed, SectorFault::Overwritten, SectorFault::Unreadable];
}

#[derive(Clone)]
enum DirOp {
    Link(PathBuf, u64),
    Unlink(PathBuf),
}

/// The faults to inject.
#[derive(Clone, Copy, Default, Debug)]
pub struct DiskFaults {
    /// The power fails after this many more bytes are written.
    pub power_loss_after: Option<u64>,
    /// The nth fsync from now fails.
    pub sync_fails_at: Option<u64>,
    /// Limit on the total size of all files.
    pub capacity: Option<u64>,
    /// Overrides the result of `free`, which otherwise follows from `capacity`.
    pub free: Option<u64>,
    /// The first fsync of each `.tmp` file fails, which breaks only preallocation.
    pub preallocation_fails: bool,
    /// Fsyncs block until this is cleared.
    pub sync_hangs: bool,
}

#[derive(Default)]
struct FaultyDiskState {
    inodes: BTreeMap<u64, Inode>,
    names: BTreeMap<PathBuf, u64>,
    durable_names: BTreeMap<PathBuf, u64>,
    journal: Vec<DirOp>,
    next: u64,
    faults: DiskFaults,
    dead: bool,
    syncs: u64,
    /// The number of fsyncs issued after one had failed.
    retried_syncs: u64,
    sync_failed: bool,
    /// The number of writes refused because the disk was full.
    refused_writes: u64,
    bytes_read: u64,
    bytes_written: u64,
    /// The number of operations that succeed before the power fails.
    operations_left: Option<u64>,
}

impl FaultyDiskState {
    fn begin_operation(&mut self) -> io::Result<()> {
        self.dead |= self.operations_left == Some(0);
        self.operations_left = self.operations_left.map(|left| left.saturating_sub(1));
        if self.dead { Err(power_loss_error()) } else { Ok(()) }
    }
}

/// An in-memory disk with injected faults. Clones share its files.
#[derive(Clone, Default)]
pub struct FaultyDisk(Arc<(Mutex<FaultyDiskState>, Condvar)>);

/// An open file of a `FaultyDisk`.
pub struct FaultyFile(FaultyDisk, u64);

fn power_loss_error() -> io::Error {
    io::Error::other("simulated power loss")
}

fn apply(names: &mut BTreeMap<PathBuf, u64>, op: DirOp) {
    match op {
        DirOp::Link(path, id) => drop(names.insert(path, id)),
        DirOp::Unlink(path) => drop(names.remove(&path)),
    }
}

fn write(bytes: &mut Vec<u8>, at: usize, data: &[u8]) {
    if bytes.len() < at + data.len() {
        bytes.resize(at + data.len(), 0);
    }
    bytes[at..at + data.len()].copy_from_slice(data);
}

impl FaultyDisk {
    fn with_state<T>(&self, f: impl FnOnce(&mut FaultyDiskState) -> io::Result<T>) -> io::Result<T> {
        let mut state = self.0.0.lock();
        state.begin_operation()?;
        f(&mut state)
    }

    /// Makes the power fail after this many more operations of any kind.
    pub fn lose_power_after_operations(&self, operations: u64) {
        self.0.0.lock().operations_left = Some(operations);
    }

    /// The total size of all writes.
    pub fn bytes_written(&self) -> u64 {
        self.0.0.lock().bytes_written
    }

    /// Replaces the injected faults.
    pub fn set_faults(&self, faults: DiskFaults) {
        let mut state = self.0.0.lock();
        state.faults = faults;
        state.syncs = 0;
        self.0.1.notify_all();
    }

    /// The number of fsyncs that followed a failed one, which callers must never attempt.
    pub fn retried_syncs(&self) -> u64 {
        self.0.0.lock().retried_syncs
    }

    /// The number of writes refused because the disk was full.
    pub fn refused_writes(&self) -> u64 {
        self.0.0.lock().refused_writes
    }

    /// The bytes that all reads have returned.
    pub fn bytes_read(&self) -> u64 {
        self.0.0.lock().bytes_read
    }

    /// Returns the disk after a power loss: synced data, random dirty sectors and a prefix of the directory journal.
    pub fn after_power_loss(&self, rng: &mut impl Rng) -> FaultyDisk {
        let state = self.0.0.lock();
        let mut names = state.durable_names.clone();
        let kept = rng.random_range(0..=state.journal.len());
        state.journal[..kept]
            .iter()
            .cloned()
            .for_each(|op| apply(&mut names, op));
        let keep = [0.0, 0.5, 0.9, 1.0][rng.random_range(0..4)];
        let mut inodes = BTreeMap::new();
        for id in names.values() {
            let mut inode = state.inodes[id].clone();
            for (at, bytes) in &inode.dirty {
                let mut from = 0;
                while from < bytes.len() {
                    let to = (from + SECTOR - (at + from) % SECTOR).min(bytes.len());
                    if rng.random_bool(keep) {
                        write(&mut inode.durable, at + from, &bytes[from..to]);
                    }
                    from = to;
                }
            }
            inodes.insert(*id, state.inodes[id].after_crash(inode.durable));
        }
        FaultyDisk::from_parts(inodes, names, state.next)
    }

    /// Returns the disk after a process crash, which loses nothing.
    pub fn after_process_crash(&self) -> FaultyDisk {
        let state = self.0.0.lock();
        let inodes = state.inodes.iter();
        let inodes = inodes
            .map(|(id, inode)| (*id, inode.after_crash(inode.cache.clone())))
            .collect();
        FaultyDisk::from_parts(inodes, state.names.clone(), state.next)
    }

    fn synced_inode(bytes: Vec<u8>) -> Inode {
        Inode {
            cache: bytes.clone(),
            durable: bytes,
            dirty: Vec::new(),
            sync_failed: false,
            synced: true,
            unreadable: Vec::new(),
        }
    }

    fn from_parts(inodes: BTreeMap<u64, Inode>, names: BTreeMap<PathBuf, u64>, next: u64) -> FaultyDisk {
        let state = FaultyDiskState {
            inodes,
            durable_names: names.clone(),
            names,
            next,
            ..FaultyDiskState::default()
        };
        FaultyDisk(Arc::new((Mutex::new(state), Condvar::new())))
    }

    /// The number of files.
    pub fn file_count(&self) -> usize {
        self.0.0.lock().names.len()
    }

    /// The total size of all files.
    pub fn total_bytes(&self) -> usize {
        let state = self.0.0.lock();
        state.names.values().map(|id| state.inodes[id].cache.len()).sum()
    }

    /// The total size of all files, counting only synced data.
    pub fn durable_bytes(&self) -> usize {
        let state = self.0.0.lock();
        state.names.values().map(|id| state.inodes[id].durable.len()).sum()
    }

    /// The paths and sizes of all files with extension `extension`.
    pub fn files_with_extension(&self, extension: &str) -> Vec<(PathBuf, usize)> {
        let state = self.0.0.lock();
        let files = state
            .names
            .iter()
            .map(|(path, id)| (path, state.inodes[id].cache.len()));
        let ours = files.filter(|(path, _)| path.extension().is_some_and(|e| e == extension));
        ours.map(|(path, len)| (path.clone(), len)).collect()
    }

    /// Simulates bit rot: flips one bit in both the cached and the durable contents.
    pub fn flip_bit(&self, path: &Path, at: usize, bit: u8) {
        let mut state = self.0.0.lock();
        let id = state.names[path];
        let inode = state.inodes.get_mut(&id).unwrap();
        for bytes in [&mut inode.cache, &mut inode.durable] {
            if let Some(byte) = bytes.get_mut(at) {
                *byte ^= 1 << (bit % 8);
            }
        }
    }

    /// Damages the sector that holds byte `at`.
    pub fn damage_sector(&self, path: &Path, at: usize, fault: SectorFault) {
        let mut state = self.0.0.lock();
        let id = state.names[path];
        let inode = state.inodes.get_mut(&id).unwrap();
        let start = at - at % SECTOR_BYTES;
        let sector = start..inode.cache.len().min(start + SECTOR_BYTES);
        let fill: u8 = match fault {
            SectorFault::Zeroed => 0,
            SectorFault::Overwritten => 0xa5,
            SectorFault::Unreadable => {
                inode.unreadable.push(sector);
                return;
            }
        };
        for bytes in [&mut inode.cache, &mut inode.durable] {
            write(bytes, start, &vec![fill; sector.len()]);
        }
    }

    /// Damages the last used sector of the WAL. Returns false if there is no WAL.
    pub fn damage_last_wal_sector(&self, fault: SectorFault) -> bool {
        let Some((path, bytes)) = self.segments().pop() else {
            return false;
        };
        self.damage_sector(&path, bytes.iter().rposition(|byte| *byte != 0).unwrap_or(0), fault);
        true
    }

    /// The paths and contents of all files, sorted by name.
    pub fn all_contents(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let state = self.0.0.lock();
        let files = state.names.iter();
        files
            .map(|(path, id)| (path.clone(), state.inodes[id].cache.clone()))
            .collect()
    }

    /// The paths and contents of all WAL segments, sorted by name.
    pub fn segments(&self) -> Vec<(PathBuf, Vec<u8>)> {
        let mut files = self.all_contents();
        files.retain(|(path, _)| path.extension().is_some_and(|e| e == "seg"));
        files
    }

    /// Creates or overwrites a file durably, bypassing the injected faults.
    pub fn overwrite(&self, path: &Path, bytes: Vec<u8>) {
        let mut state = self.0.0.lock();
        let id = match state.names.get(path) {
            Some(id) => *id,
            None => {
                state.next += 1;
                let id = state.next;
                state.names.insert(path.to_owned(), id);
                state.durable_names.insert(path.to_owned(), id);
                id
            }
        };
        state.inodes.insert(id, FaultyDisk::synced_inode(bytes));
    }

    /// Deletes a file durably, bypassing the injected faults.
    pub fn delete_file(&self, path: &Path) {
        let mut state = self.0.0.lock();
        state.names.remove(path);
        state.durable_names.remove(path);
    }
}

impl Disk for FaultyDisk {
    type File = FaultyFile;

    fn create_dir_all(&self, _: &Path) -> io::Result<()> {
        self.with_state(|_| Ok(()))
    }

    fn list_dir(&self, dir: &Path) -> io::Result<Vec<String>> {
        self.with_state(|state| {
            let inside = state.names.keys().filter(|path| path.parent() == Some(dir));
            Ok(inside
                .map(|path| path.file_name().unwrap().to_string_lossy().into_owned())
                .collect())
        })
    }

    fn read(&self, path: &Path) -> io::Result<Vec<u8>> {
        self.with_state(|state| {
            let id = state.names.get(path).ok_or(io::ErrorKind::NotFound)?;
            let inode = &state.inodes[id];
            state.bytes_read += inode.cache.len() as u64;
            Ok(inode.read(0..inode.cache.len())?.to_vec())
        })
    }

    fn create(&self, path: &Path) -> io::Result<FaultyFile> {
        self.with_state(|state| {
            state.next += 1;
            let id = state.next;
            state.inodes.insert(id, Inode::default());
            let op = DirOp::Link(path.to_owned(), id);
            state.journal.push(op.clone());
            apply(&mut state.names, op);
            Ok(FaultyFile(self.clone(), id))
        })
    }

    fn open(&self, path: &Path) -> io::Result<FaultyFile> {
        self.with_state(|state| {
            let id = *state.names.get(path).ok_or(io::ErrorKind::NotFound)?;
            Ok(FaultyFile(self.clone(), id))
        })
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.with_state(|state| {
            let id = *state.names.get(from).ok_or(io::ErrorKind::NotFound)?;
            for op in [DirOp::Link(to.to_owned(), id), DirOp::Unlink(from.to_owned())] {
                state.journal.push(op.clone());
                apply(&mut state.names, op);
            }
            Ok(())
        })
    }

    fn remove(&self, path: &Path) -> io::Result<()> {
        self.with_state(|state| {
            state.names.get(path).ok_or(io::ErrorKind::NotFound)?;
            let op = DirOp::Unlink(path.to_owned());
            state.journal.push(op.clone());
            apply(&mut state.names, op);
            Ok(())
        })
    }

    fn sync_dir(&self, _: &Path) -> io::Result<()> {
        self.with_state(|state| {
            let names = state.names.clone();
            state.durable_names = names;
            state.journal.clear();
            Ok(())
        })
    }

    fn free_space(&self, _: &Path) -> io::Result<u64> {
        self.with_state(|state| {
            let used: u64 = state.names.values().map(|id| state.inodes[id].cache.len() as u64).sum();
            let by_capacity = state.faults.capacity.map_or(u64::MAX, |all| all.saturating_sub(used));
            Ok(state.faults.free.unwrap_or(by_capacity))
        })
    }
}

impl FaultyFile {
    fn grow(&self, state: &mut FaultyDiskState, len: usize) -> io::Result<()> {
        let used: u64 = state.names.values().map(|id| state.inodes[id].cache.len() as u64).sum();
        let growth = len.saturating_sub(state.inodes[&self.1].cache.len()) as u64;
        if growth > 0 && state.faults.capacity.is_some_and(|all| used + growth > all) {
            state.refused_writes += 1;
            return Err(io::ErrorKind::StorageFull.into());
        }
        Ok(())
    }
}

impl DiskFile for FaultyFile {
    fn read_at(&self, out: &mut [u8], at: u64) -> io::Result<usize> {
        self.0.with_state(|state| {
            let cache = &state.inodes[&self.1].cache;
            let from = cache.len().min(at as usize);
            let n = out.len().min(cache.len() - from);
            out[..n].copy_from_slice(state.inodes[&self.1].read(from..from + n)?);
            state.bytes_read += n as u64;
            Ok(n)
        })
    }

    fn len(&self) -> io::Result<u64> {
        self.0.with_state(|state| Ok(state.inodes[&self.1].cache.len() as u64))
    }

    fn write_at(&self, bytes: &[u8], at: u64) -> io::Result<()> {
        self.0.with_state(|state| {
            self.grow(state, at as usize + bytes.len())?;
            let n = state
                .faults
                .power_loss_after
                .map_or(bytes.len() as u64, |left| left.min(bytes.len() as u64));
            state.bytes_written += n;
            let inode = state.inodes.get_mut(&self.1).unwrap();
            write(&mut inode.cache, at as usize, &bytes[..n as usize]);
            inode.dirty.push((at as usize, bytes[..n as usize].to_vec()));
            inode
                .unreadable
                .retain(|bad| bad.start < at as usize || bad.end > (at + n) as usize);
            if let Some(left) = &mut state.faults.power_loss_after {
                *left -= n;
                if n < bytes.len() as u64 {
                    state.dead = true;
                    return Err(power_loss_error());
                }
            }
            Ok(())
        })
    }

    fn set_len(&self, len: u64) -> io::Result<()> {
        self.0.with_state(|state| {
            self.grow(state, len as usize)?;
            let inode = state.inodes.get_mut(&self.1).unwrap();
            let before = inode.cache.len();
            inode.cache.resize(len as usize, 0);
            if before < len as usize {
                inode.dirty.push((before, vec![0; len as usize - before]));
            }
            Ok(())
        })
    }

    fn sync(&self) -> io::Result<()> {
        let mut state = self.0.0.0.lock();
        self.0.0.1.wait_while(&mut state, |state| state.faults.sync_hangs);
        state.begin_operation()?;
        state.syncs += 1;
        state.retried_syncs += u64::from(state.sync_failed);
        let at = state.faults.sync_fails_at == Some(state.syncs);
        state.sync_failed |= at;
        let name = state.names.iter().find(|(_, id)| **id == self.1).map(|(path, _)| path);
        let spare = name.is_some_and(|path| path.extension().is_some_and(|e| e == "tmp"));
        let fails = at || (spare && !state.inodes[&self.1].synced && state.faults.preallocation_fails);
        state.retried_syncs += u64::from(state.inodes[&self.1].sync_failed && !state.sync_failed);
        let inode = state.inodes.get_mut(&self.1).unwrap();
        inode.sync_failed |= fails;
        inode.synced |= !fails;
        let dirty = std::mem::take(&mut inode.dirty);
        if fails {
            // Like Linux, treat the dirty pages as clean although they were never written.
            return Err(io::Error::from_raw_os_error(5));
        }
        for (at, bytes) in dirty {
            write(&mut inode.durable, at, &bytes);
        }
        let len = inode.cache.len();
        inode.durable.resize(len, 0);
        Ok(())
    }
}
