//! WAL segment files: naming, creation, background preallocation and a reserve for a full disk.
//!
//! ```text
//!   next-N.tmp  allocated, fsynced ────.
//!                                      ├─> header, fsync ──> wal-M.seg, directory fsynced
//!   reserve-N.tmp, if the disk is full ┘
//! ```
//!
//! A file with a segment's name always has a complete header. The allocator thread keeps one file ready, refills the
//! reserve and polls free space once a second. On a full disk it retries at each poll and after each segment deletion.
//!
//! **Zero-filling is incremental.** The first write to an allocated block changes the file's metadata, which makes its
//! fsync slower. Zero-filling a whole segment avoids that, but delays commits on the same disk for long enough to
//! stall the clock. So only a new file's first chunk is zero-filled, and the first batch to reach a later chunk fills
//! the rest of that chunk (`Segment::padding`).
//!
//! **An I/O error during preallocation** does not stop the WAL, because the file holds no acknowledged data. The file
//! is deleted without another fsync, and the next poll starts a new one. Until one succeeds the disk counts as degraded
//! (`disk_status`), so the node leads no shard. If the writer runs out of files meanwhile, it makes one last attempt,
//! and an error there is fatal.

pub(super) mod durable_end;

use super::{
    WalOptions,
    disk_status::DiskStatus,
    mutants::{self, WalMutant},
    record::{SEGMENT_HEADER_LEN, SegmentFormat, SegmentHeader, VERSION},
};
use disk::{Disk, DiskFile};
use parking_lot::{Condvar, Mutex};
use std::{
    io,
    path::{Path, PathBuf},
    sync::Arc,
    thread::JoinHandle,
    time::Duration,
};

/// Interval between free space polls.
const POLL_INTERVAL: Duration = Duration::from_secs(1);
/// The unit of zero-filling. Writing one takes about a millisecond.
pub(super) const ZERO_FILL_CHUNK: u64 = 256 * 1024;

/// An open segment.
pub(super) struct Segment<F> {
    pub(super) header: SegmentHeader,
    pub(super) file: F,
    pub(super) capacity: u64,
}

impl<F> Segment<F> {
    /// How many zeros to append to a batch of `len` bytes at `offset`: the rest of its last chunk, if it is the first
    /// batch there.
    pub(super) fn padding(&self, offset: u64, len: u64) -> u64 {
        let chunk_end = |at: u64| at.next_multiple_of(ZERO_FILL_CHUNK).min(self.capacity);
        let end = offset + len;
        if chunk_end(end) > chunk_end(offset) {
            chunk_end(end).saturating_sub(end)
        } else {
            0
        }
    }
}

pub(super) fn path(dir: &Path, seq: u64) -> PathBuf {
    dir.join(format!("wal-{seq:016}.seg"))
}

/// Parses the sequence number from a segment's file name.
fn parse_seq(name: &str) -> Option<u64> {
    name.strip_prefix("wal-")?.strip_suffix(".seg")?.parse().ok()
}

/// The segments in `dir`, oldest first.
pub(super) fn list(disk: &impl Disk, dir: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let names = disk.list_dir(dir)?;
    let mut found: Vec<_> = names
        .iter()
        .filter_map(|name| Some((parse_seq(name)?, dir.join(name))))
        .collect();
    found.sort_unstable();
    Ok(found)
}

/// Deletes preallocated files left by a previous run.
pub(super) fn remove_preallocated(disk: &impl Disk, dir: &Path) -> io::Result<()> {
    for name in disk.list_dir(dir)? {
        if (name.starts_with("next-") || name.starts_with("reserve-")) && name.ends_with(".tmp") {
            disk.remove(&dir.join(name))?;
        }
    }
    Ok(())
}

fn is_full(kind: io::ErrorKind) -> bool {
    matches!(kind, io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}

type PreallocatedFile<F> = (PathBuf, F);

struct PoolState<F> {
    ready: Option<PreallocatedFile<F>>,
    reserve: Vec<PreallocatedFile<F>>,
    /// A full disk forced the WAL to use the reserve, which has not been refilled yet.
    reserve_in_use: bool,
    /// The error of the last preallocation, if it failed.
    failed: Option<(io::ErrorKind, String)>,
    stop: bool,
    /// A segment was deleted, so a retry may succeed.
    freed: bool,
    file_counter: u64,
}

struct FilePool<D: Disk> {
    disk: D,
    dir: PathBuf,
    options: WalOptions,
    disk_status: Arc<DiskStatus>,
    state: Mutex<PoolState<D::File>>,
    changed: Condvar,
}

/// Creates and deletes segments, preallocating one ahead.
pub(super) struct SegmentAllocator<D: Disk> {
    pool: Arc<FilePool<D>>,
    thread: Option<JoinHandle<()>>,
}

impl<D: Disk> SegmentAllocator<D> {
    /// Starts the allocator thread if `preallocate` is set. It stops when the `SegmentAllocator` is dropped.
    pub(super) fn start(
        disk: D,
        dir: PathBuf,
        options: WalOptions,
        disk_status: Arc<DiskStatus>,
    ) -> io::Result<SegmentAllocator<D>> {
        let state = PoolState {
            ready: None,
            reserve: Vec::new(),
            reserve_in_use: false,
            failed: None,
            stop: false,
            freed: false,
            file_counter: 0,
        };
        let pool = Arc::new(FilePool {
            disk,
            dir,
            options,
            disk_status,
            state: Mutex::new(state),
            changed: Condvar::new(),
        });
        let mut thread = None;
        if options.preallocate {
            let pool = pool.clone();
            thread = Some(
                std::thread::Builder::new()
                    .name("wal-next".into())
                    .spawn(move || pool.run())?,
            );
        } else {
            pool.poll_free_space();
        }
        Ok(SegmentAllocator { pool, thread })
    }

    /// Creates segment `seq` with at least `need` bytes of space after its header.
    pub(super) fn create(&self, seq: u64, previous_salt: u64, batch: u64, need: u64) -> io::Result<Segment<D::File>> {
        let pool = &self.pool;
        let required = need + SEGMENT_HEADER_LEN as u64;
        let capacity = required.max(pool.options.segment_bytes);
        let prepared = match self.thread {
            Some(_) if required <= pool.options.segment_bytes => pool.take()?,
            _ => pool.preallocate("next-odd", capacity)?,
        };
        let (temporary, file) = prepared;
        let header = SegmentHeader {
            format: SegmentFormat {
                version: VERSION,
                salt: rand::random(),
            },
            seq,
            previous_salt,
            batch,
        };
        file.write_at(&header.encode(), 0)?;
        if !mutants::is_enabled(WalMutant::HeaderNotSynced) {
            file.sync()?;
        }
        pool.disk.rename(&temporary, &path(&pool.dir, seq))?;
        if !mutants::is_enabled(WalMutant::DirectoryNotSynced) {
            pool.disk.sync_dir(&pool.dir)?;
        }
        Ok(Segment { header, file, capacity })
    }

    /// Deletes segment `seq` and syncs the directory, so that a crash cannot reorder deletions and leave a gap.
    pub(super) fn delete(&self, seq: u64) -> io::Result<()> {
        let pool = &self.pool;
        pool.disk.remove(&path(&pool.dir, seq))?;
        pool.disk.sync_dir(&pool.dir)?;
        pool.state.lock().freed = true;
        pool.changed.notify_all();
        Ok(())
    }
}

impl<D: Disk> Drop for SegmentAllocator<D> {
    fn drop(&mut self) {
        self.pool.state.lock().stop = true;
        self.pool.changed.notify_all();
        if let Some(thread) = self.thread.take() {
            // The panic hook has already reported any panic of the thread.
            let _ = thread.join();
        }
    }
}

impl<D: Disk> FilePool<D> {
    /// Waits for the next preallocated file. Falls back to the reserve if preallocation is failing.
    fn take(&self) -> io::Result<PreallocatedFile<D::File>> {
        let mut state = self.state.lock();
        loop {
            if let Some(prepared) = state.ready.take() {
                self.changed.notify_all();
                return Ok(prepared);
            }
            if let Some((kind, _)) = state.failed {
                if let Some(prepared) = state.reserve.pop() {
                    state.reserve_in_use |= is_full(kind);
                    drop(state);
                    if is_full(kind) {
                        self.disk_status.update_pressure(0, self.options.low_water_bytes, true);
                    }
                    return Ok(prepared);
                }
                drop(state);
                // Last attempt: the disk may have recovered.
                return self.preallocate("next-odd", self.options.segment_bytes);
            }
            self.changed.wait(&mut state);
        }
    }

    /// The allocator thread's loop.
    fn run(&self) {
        while let Some(what) = self.wait_for_work() {
            self.poll_free_space();
            let made = what
                .map(|name| self.preallocate(name, self.options.segment_bytes))
                .transpose();
            let mut state = self.state.lock();
            match made {
                Ok(None) => {}
                Ok(Some(prepared)) => {
                    self.disk_status.set_degraded(false);
                    state.failed = None;
                    if state.ready.is_none() {
                        state.ready = Some(prepared);
                    } else {
                        state.reserve.push(prepared);
                        state.reserve_in_use &= state.reserve.len() < self.options.reserve_segments;
                    }
                }
                Err(error) => {
                    self.disk_status.set_degraded(!is_full(error.kind()));
                    if state.failed.is_none() {
                        tracing::warn!(%error, "cannot preallocate a WAL segment; retrying every second");
                    }
                    crate::metrics::wal_preallocation_failed();
                    state.failed = Some((error.kind(), error.to_string()));
                }
            }
            self.changed.notify_all();
        }
    }

    /// Waits for work. Returns the name prefix of a file to create, `Some(None)` to poll free space, or `None` to stop.
    fn wait_for_work(&self) -> Option<Option<&'static str>> {
        let mut state = self.state.lock();
        let next_file = |state: &PoolState<D::File>| {
            let reserve = state.reserve.len() < self.options.reserve_segments;
            let reserve = reserve.then_some("reserve");
            if state.ready.is_none() { Some("next") } else { reserve }
        };
        if state.stop {
            return None;
        }
        // After a failure, retry only once per poll.
        let is_idle = |state: &mut PoolState<D::File>| {
            !state.stop && !state.freed && (state.failed.is_some() || next_file(state).is_none())
        };
        self.changed.wait_while_for(&mut state, is_idle, POLL_INTERVAL);
        state.freed = false;
        (!state.stop).then(|| next_file(&state))
    }

    /// Polls free space and publishes the pressure level.
    fn poll_free_space(&self) {
        let free = match self.disk.free_space(&self.dir) {
            Ok(free) => free,
            Err(error) => {
                tracing::warn!(%error, "cannot read the free space of the WAL disk");
                return;
            }
        };
        let state = self.state.lock();
        let full = state.failed.as_ref().is_some_and(|(kind, _)| is_full(*kind));
        // Stay at `Reserve` until the reserve is fully refilled, even if the disk had space for one module.
        let used = state.reserve_in_use || full && state.reserve.len() < self.options.reserve_segments;
        drop(state);
        self.disk_status
            .update_pressure(free, self.options.low_water_bytes, used);
        crate::metrics::wal_stalled(self.disk_status.stall_duration().as_secs_f64());
    }

    /// Creates and syncs a file of `bytes` zeros. Deletes it on error.
    fn preallocate(&self, name: &str, bytes: u64) -> io::Result<PreallocatedFile<D::File>> {
        let n = {
            let mut state = self.state.lock();
            state.file_counter += 1;
            state.file_counter
        };
        let path = self.dir.join(format!("{name}-{n}.tmp"));
        match self.create_zeroed(&path, bytes) {
            Ok(file) => Ok((path, file)),
            Err(error) => {
                // The file may not exist.
                let _ = self.disk.remove(&path);
                Err(error)
            }
        }
    }

    fn create_zeroed(&self, path: &Path, bytes: u64) -> io::Result<D::File> {
        let file = self.disk.create(path)?;
        if self.options.preallocate {
            file.write_at(&vec![0; ZERO_FILL_CHUNK.min(bytes) as usize], 0)?;
            file.allocate(bytes)?;
        } else {
            file.set_len(bytes)?;
        }
        file.sync()?;
        Ok(file)
    }
}
