//! The node's write-ahead log (WAL), shared by all its Raft groups, with group commit.
//!
//! A bid is acknowledged once a majority has fsynced it, so fsync dominates the cost of a commit. With one log per
//! group, sixteen busy groups need sixteen fsyncs instead of one (measured: a third of the throughput). Here the
//! entries, votes, truncations and purges of all groups are records in one sequence of segment files. A writer thread
//! takes whatever queued up during the previous write as one *batch*, calls `fdatasync` once and acknowledges the
//! batch.
//!
//! ```text
//!   group 0 --.                 .-------- writer thread --------.
//!   group 1 ---+--> queue --> batch --> pwrite --> fdatasync --> callback of every write in the batch
//!   group 7 --'                 |
//!                               '--> segment full: write its footer, take the preallocated file, write a checkpoint
//!                                       ^
//!                 allocator thread -----'  zero-fills the next file, so that a commit never extends one
//! ```
//!
//! **Recovery** (`recover`) replays the segments in order and passes each record (see `record` for the format) to its
//! group. The last batch may be a torn write (`scan`), unless `segment::durable_end` shows that it was synced. A torn
//! write was never acknowledged, so it is truncated. Anything else that is unreadable is corruption, which `integrity`
//! attributes to groups: their replicas stop and are rebuilt under new ids, while the other groups continue. If the
//! corruption cannot be attributed, the WAL does not open.
//!
//! **Space.** Each segment starts with a checkpoint of every group's metadata (`group_index`), so the oldest segment is
//! deleted as soon as it holds no live entries. An idle group would pin it forever, so compaction rewrites a short log
//! at the tail (`WriteOp::rewrites_group`) and snapshots a long one. `disk_status` reports low disk space early, and
//! reserve segments keep the log writable for a while on a full disk.
//!
//! **A failed fsync is fatal.** The kernel may have dropped the dirty pages, so a retry could falsely report success.
//! The first error stops the log: pending writes fail, `failed` notifies the host, and the node must restart and
//! recover.
//!
//! Tests inject torn writes, bit flips, misplaced blocks, a full disk and crashes at any byte through `disk`.
//!
//! The WAL is read only at startup, because `log_store` keeps live entries in memory. Payloads are not compressed, and
//! are opaque here except for an entry's index.

mod disk_status;
mod error;
#[doc(hidden)]
pub mod fuzzing;
mod group_index;
pub mod inspect;
mod integrity;
mod mutants;
pub(crate) mod payload;
pub(crate) mod record;
mod recover;
mod scan;
mod segment;
#[cfg(test)]
mod tests;
mod writer;

pub use disk_status::DiskPressure;
pub use error::{PayloadError, WalError};
pub(crate) use record::{RecordKind, WalRecord};
pub(crate) use recover::RecordVisitor;

#[cfg(feature = "sim")]
use disk::slow::SlowDisk;
use disk::{Disk, OsDisk, remove_matching};
use disk_status::DiskStatus;
use parking_lot::{Condvar, Mutex, MutexGuard};
use std::{
    collections::BTreeMap,
    io,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    thread::JoinHandle,
    time::Duration,
};
use tokio::sync::{OwnedSemaphorePermit, Semaphore, watch};

/// WAL settings.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct WalOptions {
    /// Size of a segment file.
    pub segment_bytes: u64,
    /// Segment count above which the groups that pin the oldest segment must rewrite their entries or take a snapshot.
    pub segments_soft: usize,
    /// Capacity of the write queue. A full queue applies backpressure to callers.
    pub queue: usize,
    /// Size limit of a batch. Further writes go into the next one.
    pub batch_bytes: usize,
    /// Bytes between tallies (per-group record counts). Corruption after the last tally cannot be attributed to groups.
    pub tally_bytes: u64,
    /// Allocate the next segment in the background and zero-fill ahead of writes, so that commits never grow a file.
    pub preallocate: bool,
    /// Spare segments kept for when the disk is full. Requires `preallocate`.
    pub reserve_segments: usize,
    /// Free space below which the WAL reports `DiskPressure::Low`.
    pub low_water_bytes: u64,
}

impl Default for WalOptions {
    fn default() -> WalOptions {
        WalOptions {
            segment_bytes: 64 * 1024 * 1024,
            segments_soft: 4,
            queue: 4096,
            batch_bytes: 8 * 1024 * 1024,
            tally_bytes: 256 * 1024,
            preallocate: true,
            reserve_segments: 1,
            low_water_bytes: 256 * 1024 * 1024,
        }
    }
}

/// Whether `dir` contains any segment.
pub(crate) fn exists(dir: &Path) -> bool {
    segment::list(&OsDisk, dir).is_ok_and(|segments| !segments.is_empty())
}

/// Deletes the segments that recovery set aside as not belonging to this WAL. Blocks.
pub(crate) fn remove_strays(disk: &impl Disk, dir: &Path) -> io::Result<()> {
    remove_matching(disk, dir, |name| name.ends_with(".stray"))
}

/// Completion callback of a write, called once its batch is durable or has failed.
pub(crate) type WriteCallback = Box<dyn FnOnce(io::Result<()>) + Send>;

/// Records that are written together, in order.
pub(crate) struct WriteOp {
    pub(crate) records: Vec<WalRecord>,
    /// Marks `records` as all live entries of this group, which unpins the older segments that hold them.
    pub(crate) rewrites_group: Option<u32>,
    /// Starts a new segment after the batch.
    pub(crate) retires_segments: bool,
    pub(crate) callback: Option<WriteCallback>,
}

impl WriteOp {
    pub(crate) fn new(records: Vec<WalRecord>, callback: Option<WriteCallback>) -> WriteOp {
        WriteOp {
            records,
            rewrites_group: None,
            retires_segments: false,
            callback,
        }
    }
}

/// Pending writes. The lock is never held during I/O.
#[derive(Default)]
struct WriteQueue {
    ops: Vec<(WriteOp, Option<OwnedSemaphorePermit>)>,
    /// Each group's latest commit record. It goes with the next batch and does not trigger an fsync of its own.
    pending_commits: BTreeMap<u32, WalRecord>,
    /// The last batch served several groups, so the next one probably will.
    last_batch_was_shared: bool,
    closed: bool,
}

/// What a start would have to read.
#[derive(Clone, Debug)]
pub(crate) struct WalUsage {
    /// The number of segments before the current one.
    pub(crate) sealed: usize,
    /// The groups with live entries in the oldest of those.
    pub(crate) pinning_oldest: Vec<u32>,
    /// The used part of the current segment.
    pub(crate) current_bytes: u64,
}

struct WalShared {
    queue: Mutex<WriteQueue>,
    wake: Condvar,
    /// Replaces `wake` when the writer runs as a task.
    #[cfg(feature = "sim")]
    wake_task: tokio::sync::Notify,
    permits: Arc<Semaphore>,
    failed: watch::Sender<Option<String>>,
    usage: Mutex<WalUsage>,
    segments_soft: usize,
    /// Personal data may have been written since `take_erasable`.
    has_erasable: AtomicBool,
    disk_status: Arc<DiskStatus>,
}

impl WalShared {
    fn wake(&self) {
        self.wake.notify_one();
        #[cfg(feature = "sim")]
        self.wake_task.notify_one();
    }
}

/// A handle to the WAL. Cheap to clone; the writer thread runs until `close`.
#[derive(Clone)]
pub(crate) struct Wal {
    shared: Arc<WalShared>,
    thread: Arc<Mutex<Option<JoinHandle<()>>>>,
}

/// A permit for one `WriteOp` in the write queue, released when the writer dequeues it.
pub(crate) struct QueuePermit(OwnedSemaphorePermit);

impl Wal {
    /// Recovers the WAL in `dir`, passing each record to `visit`, and starts the writer.
    pub(crate) fn open(
        dir: &Path,
        options: WalOptions,
        visit: &mut recover::RecordVisitor<'_>,
    ) -> Result<Wal, WalError> {
        Wal::open_on(OsDisk, dir, options, visit)
    }

    /// Like `open`, on the given disk.
    pub(crate) fn open_on<D: Disk>(
        disk: D,
        dir: &Path,
        options: WalOptions,
        visit: &mut recover::RecordVisitor<'_>,
    ) -> Result<Wal, WalError> {
        let (writer, shared) = Wal::recover_writer(disk, dir, options, visit)?;
        let thread = std::thread::Builder::new().name("wal".into()).spawn({
            let shared = shared.clone();
            move || writer.run(&shared)
        });
        let thread = thread.map_err(|source| WalError::Io {
            what: "starting the WAL writer".into(),
            source,
        })?;
        Ok(Wal {
            shared,
            thread: Arc::new(Mutex::new(Some(thread))),
        })
    }

    /// Like `open`, for simulations: the writer is a task, and the disk sets the fsync latency.
    #[cfg(feature = "sim")]
    pub(crate) fn open_as_task(
        disk: SlowDisk,
        dir: &Path,
        options: WalOptions,
        visit: &mut recover::RecordVisitor<'_>,
    ) -> Result<Wal, WalError> {
        let (writer, shared) = Wal::recover_writer(disk.clone(), dir, options, visit)?;
        disk.complete_pending();
        erased::spawn(writer.run_as_task(shared.clone(), disk));
        Ok(Wal {
            shared,
            thread: Arc::default(),
        })
    }

    fn recover_writer<D: Disk>(
        disk: D,
        dir: &Path,
        options: WalOptions,
        visit: &mut recover::RecordVisitor<'_>,
    ) -> Result<(writer::WalWriter<D>, Arc<WalShared>), WalError> {
        let recovered = recover::recover(&disk, dir, visit)?;
        let disk_status = Arc::new(DiskStatus::new(recovered.next_batch));
        let writer = writer::WalWriter::new(disk, dir.to_owned(), options, disk_status.clone(), recovered)?;
        let shared = Arc::new(WalShared {
            queue: Mutex::new(WriteQueue::default()),
            wake: Condvar::new(),
            #[cfg(feature = "sim")]
            wake_task: tokio::sync::Notify::new(),
            permits: Arc::new(Semaphore::new(options.queue.max(1))),
            failed: watch::channel(None).0,
            usage: Mutex::new(writer.usage()),
            segments_soft: options.segments_soft,
            // Recovered segments may hold some.
            has_erasable: AtomicBool::new(true),
            disk_status,
        });
        Ok((writer, shared))
    }

    /// Waits for a free slot in the write queue.
    pub(crate) async fn reserve(&self) -> io::Result<QueuePermit> {
        match self.shared.permits.clone().acquire_owned().await {
            Ok(permit) => Ok(QueuePermit(permit)),
            Err(_) => Err(io::Error::other("the WAL is closed")),
        }
    }

    /// Queues a write. Writes reach the disk in call order.
    pub(crate) fn push(&self, permit: QueuePermit, op: WriteOp) {
        drop(self.enqueue(permit, op));
        self.shared.wake();
    }

    /// Like `push`, for log entries, which many groups append in the same round. An idle writer is woken only after the
    /// tasks that are already runnable, or it would sync the first group's entry alone. Requires a tokio runtime.
    pub(crate) fn push_entries(&self, permit: QueuePermit, op: WriteOp) {
        let Some(queue) = self.enqueue(permit, op) else { return };
        let (is_first, is_shared) = (queue.ops.len() == 1, queue.last_batch_was_shared);
        drop(queue);
        if !is_shared {
            self.shared.wake();
        } else if is_first {
            // This also covers later writes, because the writer sleeps only on an empty queue.
            let shared = self.shared.clone();
            erased::spawn(async move {
                tokio::task::yield_now().await;
                shared.wake();
            });
        }
    }

    /// Appends to the write queue and returns it, or fails the write if the WAL is closed.
    fn enqueue(&self, permit: QueuePermit, op: WriteOp) -> Option<MutexGuard<'_, WriteQueue>> {
        let mut queue = self.shared.queue.lock();
        if queue.closed {
            drop(queue);
            op.reject_closed();
            return None;
        }
        queue.ops.push((op, Some(permit.0)));
        Some(queue)
    }

    /// Replaces a group's pending commit record, which is written with the next batch.
    pub(crate) fn push_lazy(&self, record: WalRecord) {
        self.shared.queue.lock().pending_commits.insert(record.group, record);
    }

    /// Queues a write and waits until it is durable.
    pub(crate) async fn write(&self, records: Vec<WalRecord>) -> io::Result<()> {
        self.complete(WriteOp::new(records, None)).await
    }

    /// Starts a new segment. The older ones are deleted once every group has rewritten or purged its entries in them.
    pub(crate) async fn retire_segments(&self) -> io::Result<()> {
        let op = WriteOp {
            retires_segments: true,
            ..WriteOp::new(Vec::new(), None)
        };
        self.complete(op).await
    }

    /// Whether a segment from before the last `retire_segments` still exists.
    pub(crate) fn has_retired_segments(&self) -> bool {
        self.shared.disk_status.has_retired_segments.load(Ordering::Acquire)
    }

    /// Notes that the WAL holds personal data, which may be erased later.
    pub(crate) fn mark_erasable(&self) {
        self.shared.has_erasable.store(true, Ordering::Release);
    }

    /// Whether `mark_erasable` was called since the last call. The first call returns `true`.
    pub(crate) fn take_erasable(&self) -> bool {
        self.shared.has_erasable.swap(false, Ordering::AcqRel)
    }

    async fn complete(&self, op: WriteOp) -> io::Result<()> {
        let permit = self.reserve().await?;
        let (tx, rx) = tokio::sync::oneshot::channel();
        let callback: WriteCallback = Box::new(move |result| drop(tx.send(result)));
        self.push(
            permit,
            WriteOp {
                callback: Some(callback),
                ..op
            },
        );
        rx.await.unwrap_or_else(|_| Err(io::Error::other("the WAL is closed")))
    }

    /// Watches for the error that stopped the WAL.
    pub(crate) fn failed(&self) -> watch::Receiver<Option<String>> {
        self.shared.failed.subscribe()
    }

    /// Watches the disk space level.
    pub(crate) fn pressure(&self) -> watch::Receiver<DiskPressure> {
        self.shared.disk_status.pressure.subscribe()
    }

    /// How long the current batch has been in flight, or zero when idle. Lets a leader on a hung disk step down.
    pub(crate) fn stall_duration(&self) -> Duration {
        self.shared.disk_status.stall_duration()
    }

    /// Whether the disk is degraded: the last preallocation failed for a reason other than a full disk.
    pub(crate) fn is_degraded(&self) -> bool {
        self.shared.disk_status.is_degraded()
    }

    /// The number of the last batch that this process has synced for a group. No crash can lose it.
    pub(crate) fn synced_batch(&self) -> Option<u64> {
        Some(self.shared.disk_status.synced_batch.load(Ordering::Relaxed)).filter(|batch| *batch > 0)
    }

    /// Whether the WAL ended before `batch` when it was opened.
    pub(crate) fn opened_without(&self, batch: u64) -> bool {
        batch >= self.shared.disk_status.first_new_batch
    }

    /// The number of batch fsyncs and the bytes written since opening.
    pub(crate) fn write_totals(&self) -> (u64, u64) {
        self.shared.disk_status.write_totals()
    }

    /// The groups that pin the oldest segment while there are more than `segments_soft`.
    pub(crate) fn pinning_groups(&self) -> Vec<u32> {
        let usage = self.usage();
        if usage.sealed >= self.shared.segments_soft {
            usage.pinning_oldest
        } else {
            Vec::new()
        }
    }

    /// The segments as of the last batch.
    pub(crate) fn usage(&self) -> WalUsage {
        self.shared.usage.lock().clone()
    }

    /// Flushes the queue and stops the writer. Blocks on disk I/O.
    pub(crate) fn close(&self) {
        self.shared.queue.lock().closed = true;
        self.shared.wake();
        self.shared.permits.close();
        let thread = self.thread.lock().take();
        if let Some(thread) = thread {
            // The panic hook has already reported any panic of the writer.
            let _ = thread.join();
        }
    }
}

impl WriteOp {
    fn reject_closed(self) {
        if let Some(callback) = self.callback {
            callback(Err(io::Error::other("the WAL is closed")));
        }
    }
}
