//! The WAL writer thread: group commit, segment rotation and deletion of unpinned segments.
//!
//! It is a thread because `fdatasync` can block indefinitely, and a blocked runtime worker would delay heartbeats.
//!
//! Startup writes a checkpoint after the recovered records, so that a torn checkpoint is never the only one and those
//! records are no longer the last batch. A tally (per-group record counts) is written every `tally_bytes`, a second
//! after the last batch, and at shutdown. `integrity` and `scan` depend on tallies to detect and attribute corruption.
//!
//! I/O errors are never retried; see `wal`.

use super::{
    WalError, WalOptions, WalShared, WalUsage, WriteCallback, WriteOp, WriteQueue,
    disk_status::DiskStatus,
    group_index::GroupIndex,
    mutants::{self, WalMutant},
    record::{RecordKind, RecordMeta, SEGMENT_HEADER_LEN, SegmentFormat, WalRecord},
    recover::RecoveredWal,
    segment::{
        Segment, SegmentAllocator,
        durable_end::{DurableEndWriter, WalPosition},
    },
};
use bytes::Bytes;
#[cfg(feature = "sim")]
use disk::slow::SlowDisk;
use disk::{Disk, DiskFile};
use std::{
    collections::BTreeMap,
    io,
    path::PathBuf,
    sync::{Arc, atomic::Ordering},
    time::{Duration, Instant},
};

/// Idle time after which a tally is written behind the last batch.
const IDLE_TALLY_DELAY: Duration = Duration::from_secs(1);

pub(super) struct WalWriter<D: Disk> {
    dir: PathBuf,
    options: WalOptions,
    disk_status: Arc<DiskStatus>,
    allocator: SegmentAllocator<D>,
    durable_end: DurableEndWriter<D>,
    current: Segment<D::File>,
    /// The write offset in `current`.
    offset: u64,
    batch: u64,
    group_index: GroupIndex,
    /// Bytes since the last tally.
    bytes_since_tally: u64,
    /// The segments before this one are retired.
    first_kept: u64,
    buffer: Vec<u8>,
}

/// The contents of the next batch.
pub(super) struct Batch {
    pub(super) ops: Vec<WriteOp>,
    pub(super) pending_commits: BTreeMap<u32, WalRecord>,
    /// The WAL is idle or closing, so a tally is due.
    pub(super) tally_due: bool,
}

/// The result of writing a batch, and the callbacks that wait for it.
struct WrittenBatch {
    callbacks: Vec<WriteCallback>,
    result: io::Result<()>,
}

impl<D: Disk> WalWriter<D> {
    pub(super) fn new(
        disk: D,
        dir: PathBuf,
        options: WalOptions,
        disk_status: Arc<DiskStatus>,
        recovered: RecoveredWal<D::File>,
    ) -> Result<WalWriter<D>, WalError> {
        let failed = |what: &str| {
            let what = format!("{what} in {}", dir.display());
            move |source| WalError::Io { what, source }
        };
        let durable_end = DurableEndWriter::open(disk.clone(), &dir).map_err(failed("opening durable-end"))?;
        let allocator = SegmentAllocator::start(disk, dir.clone(), options, disk_status.clone())
            .map_err(failed("starting the segment allocator"))?;
        let RecoveredWal {
            tail,
            next_seq,
            next_batch,
            previous_salt,
            group_index,
            corrupt,
        } = recovered;
        let (current, at) = match tail {
            Some(tail) => tail,
            None => {
                let needed = GroupIndex::encoded_size(&group_index.checkpoint(), NEW_FORMAT) + NEW_FORMAT.footer_len();
                let made = allocator.create(next_seq, previous_salt, next_batch, needed as u64);
                (made.map_err(failed("creating a segment"))?, SEGMENT_HEADER_LEN as u64)
            }
        };
        let mut writer = WalWriter {
            dir: dir.clone(),
            options,
            disk_status,
            allocator,
            durable_end,
            current,
            offset: at,
            batch: next_batch,
            group_index,
            bytes_since_tally: 0,
            first_kept: 0,
            buffer: Vec::new(),
        };
        writer.group_index.pins.entry(writer.current.header.seq).or_default();
        writer
            .write_startup_checkpoint(corrupt)
            .map_err(failed("writing a checkpoint"))?;
        writer.durable_end.sync().map_err(failed("writing durable-end"))?;
        Ok(writer)
    }

    /// Writes a checkpoint after recovery and records which groups are corrupt.
    fn write_startup_checkpoint(&mut self, corrupt: BTreeMap<u32, String>) -> io::Result<()> {
        let needed = GroupIndex::encoded_size(&self.group_index.checkpoint(), NEW_FORMAT) + NEW_FORMAT.footer_len();
        if self.current.header.format.version != NEW_FORMAT.version
            || self.offset + needed as u64 > self.current.capacity
        {
            self.rotate(0)?;
        } else {
            let checkpoint = self.group_index.checkpoint();
            self.write_and_sync(&checkpoint.iter().collect::<Vec<_>>(), true)?;
        }
        let unknown = |group: &u32| {
            let state = self.group_index.groups.get(group);
            state.is_some_and(|state| !state.is_corrupt())
        };
        let newly_corrupt = corrupt.into_iter().filter(|(group, _)| unknown(group));
        let newly_corrupt: Vec<WalRecord> = newly_corrupt
            .map(|(group, reason)| WalRecord::new(group, RecordKind::Corrupt, reason.into_bytes(), Bytes::new()))
            .collect();
        if newly_corrupt.is_empty() || mutants::is_enabled(WalMutant::CorruptionNotRecorded) {
            Ok(())
        } else {
            self.append_records(&newly_corrupt)
        }
    }

    pub(super) fn run(mut self, shared: &Arc<WalShared>) {
        while let Some(batch) = self.wait_for_batch(shared) {
            if let Err(error) = self.commit(batch) {
                self.fail(shared, &error);
                return;
            }
            *shared.usage.lock() = self.usage();
            crate::metrics::wal_segments(self.group_index.pins.len());
        }
    }

    /// Waits for writes or the idle timeout and dequeues a batch. Returns `None` once the WAL is closed and drained.
    fn wait_for_batch(&self, shared: &WalShared) -> Option<Batch> {
        let mut queue = shared.queue.lock();
        while queue.ops.is_empty() && !queue.closed {
            if self.bytes_since_tally == 0 {
                shared.wake.wait(&mut queue);
            } else if shared.wake.wait_for(&mut queue, IDLE_TALLY_DELAY).timed_out() {
                break;
            }
        }
        self.dequeue_batch(&mut queue)
    }

    /// Dequeues up to `batch_bytes` of writes, but at least one. Returns `None` once the WAL is closed and drained.
    fn dequeue_batch(&self, queue: &mut WriteQueue) -> Option<Batch> {
        let mut bytes = 0;
        let format = self.current.header.format;
        let mut fits = |op: &WriteOp| {
            let first = bytes == 0;
            bytes += GroupIndex::encoded_size(&op.records, format);
            first || bytes <= self.options.batch_bytes
        };
        let n = queue.ops.iter().take_while(|(op, _)| fits(op)).count();
        // Dropping the permits frees queue slots while this batch is written.
        let ops: Vec<WriteOp> = queue.ops.drain(..n).map(|(op, _permit)| op).collect();
        let tally_due = ops.is_empty();
        let group_of = |op: &WriteOp| op.records.first().map(|record| record.group);
        queue.last_batch_was_shared = ops.windows(2).any(|pair| group_of(&pair[0]) != group_of(&pair[1]));
        let WriteQueue {
            pending_commits,
            closed,
            ..
        } = queue;
        let pending_commits = std::mem::take(pending_commits);
        let drained = *closed && tally_due && pending_commits.is_empty() && self.bytes_since_tally == 0;
        (!drained).then_some(Batch {
            ops,
            pending_commits,
            tally_due,
        })
    }

    /// Writes one batch and runs its callbacks.
    pub(super) fn commit(&mut self, batch: Batch) -> io::Result<()> {
        let written = self.write_batch(batch);
        self.acknowledge(written)
    }

    /// Writes and syncs one batch without acknowledging it.
    fn write_batch(&mut self, batch: Batch) -> WrittenBatch {
        let Batch {
            ops,
            pending_commits,
            tally_due,
        } = batch;
        let mut records = Vec::with_capacity(ops.len() + pending_commits.len());
        let mut done: Vec<WriteCallback> = Vec::with_capacity(ops.len());
        let mut rewritten = Vec::new();
        let retires_segments = ops.iter().any(|op| op.retires_segments);
        for op in ops {
            records.extend(op.records);
            done.extend(op.callback);
            rewritten.extend(op.rewrites_group);
        }
        records.extend(pending_commits.into_values());
        self.disk_status.set_in_flight(true);
        if mutants::is_enabled(WalMutant::AckBeforeWrite) {
            done.drain(..).for_each(|done| done(Ok(())));
        }
        let mut result = if records.is_empty() {
            Ok(())
        } else {
            self.append_records(&records)
        };
        if result.is_ok() {
            // Must precede anything that may rotate the segment: `current` still holds the rewritten entries.
            for group in rewritten {
                let here = self.current.header.seq + u64::from(mutants::is_enabled(WalMutant::RewriteUnpinsOwnSegment));
                self.group_index.unpin_before(group, here);
            }
        }
        if retires_segments && result.is_ok() {
            result = self.rotate(0);
            self.first_kept = self.current.header.seq;
            self.disk_status.has_retired_segments.store(true, Ordering::Release);
        }
        // The new checkpoint may soon be the only one, so it must not be the last batch, which recovery can truncate.
        if (tally_due || retires_segments) && result.is_ok() && self.bytes_since_tally > 0 {
            result = self.write_tally();
        }
        WrittenBatch {
            callbacks: done,
            result,
        }
    }

    /// Runs the batch's callbacks, then deletes unpinned segments.
    fn acknowledge(&mut self, written: WrittenBatch) -> io::Result<()> {
        let WrittenBatch {
            callbacks: done,
            result,
        } = written;
        #[cfg(feature = "sim")]
        let result = if crate::testing::is_enabled(crate::testing::Mutant::FsyncErrorIgnored) {
            Ok(())
        } else {
            result
        };
        self.disk_status.set_in_flight(false);
        let failure = result.as_ref().err().map(|error| (error.kind(), error.to_string()));
        for done in done {
            let failure = failure.clone();
            done(failure.map_or(Ok(()), |(kind, text)| Err(io::Error::new(kind, text))));
        }
        result?;
        self.delete_unpinned()
    }

    /// Writes a tally as a separate batch, so that corruption before it cannot be mistaken for a torn tail.
    /// No client waits for it, so this is also when the durable end is synced.
    fn write_tally(&mut self) -> io::Result<()> {
        self.ensure_capacity(self.group_index.tally_size(self.current.header.format))?;
        // Build the tally after any rotation, because checkpoint records advance the counts.
        let tally = self.group_index.tally();
        self.write_and_sync(&[&tally], false)?;
        if mutants::is_enabled(WalMutant::DurableEndNotSynced) {
            return Ok(());
        }
        self.durable_end.sync()
    }

    /// Writes and syncs `records` as one batch, then adds them to the group index.
    fn append_records(&mut self, records: &[WalRecord]) -> io::Result<()> {
        let format = self.current.header.format;
        let size = GroupIndex::encoded_size(records, format);
        self.ensure_capacity(size + self.group_index.tally_size(format))?;
        // Build the tally after any rotation, because checkpoint records advance the counts.
        let due = self.bytes_since_tally > 0 && self.bytes_since_tally + size as u64 > self.options.tally_bytes;
        let tally = due.then(|| self.group_index.tally());
        let batch: Vec<&WalRecord> = tally.iter().chain(records).collect();
        self.write_and_sync(&batch, false)?;
        self.bytes_since_tally += size as u64;
        for record in records {
            self.group_index.apply(self.current.header.seq, record);
        }
        Ok(())
    }

    fn ensure_capacity(&mut self, size: usize) -> io::Result<()> {
        let need = size + self.current.header.format.footer_len();
        if self.offset + need as u64 > self.current.capacity {
            self.rotate(size)?;
        }
        Ok(())
    }

    /// Encodes, writes and fsyncs one batch. `copies` flags its records as checkpoint copies.
    fn write_and_sync(&mut self, records: &[&WalRecord], copies: bool) -> io::Result<()> {
        self.buffer.clear();
        let format = self.current.header.format;
        for (i, record) in records.iter().enumerate() {
            let of_group = record.kind.belongs_to_group();
            let meta = RecordMeta {
                batch: self.batch,
                last: i + 1 == records.len(),
                copy: copies && of_group,
                group_seq: if of_group {
                    self.group_index.next_seq(record.group)
                } else {
                    0
                },
            };
            record.encode(&mut self.buffer, self.offset as usize, format, meta);
        }
        let (started, len) = (Instant::now(), self.buffer.len() as u64);
        if self.options.preallocate {
            let padding = self.current.padding(self.offset, len);
            self.buffer.resize((len + padding) as usize, 0);
        }
        self.current.file.write_at(&self.buffer, self.offset)?;
        if !mutants::is_enabled(WalMutant::AckBeforeFsync) {
            let synced = self.current.file.sync();
            if synced.is_err() && mutants::is_enabled(WalMutant::FsyncRetried) {
                self.current.file.sync()?;
            } else {
                synced?;
            }
        }
        crate::metrics::fsync(started.elapsed().as_secs_f64(), records.len(), len);
        #[cfg(feature = "sim")]
        crate::testing::count_io(|io| {
            io.fsyncs += 1;
            io.wal_bytes += len;
        });
        self.disk_status.record_sync(len);
        self.offset += len;
        self.batch += 1;
        if records.iter().any(|record| record.kind == RecordKind::Tally) {
            // A checkpoint's copies follow its tally, so they need another tally after them.
            self.bytes_since_tally = u64::from(copies);
        }
        // Losing a last batch without a group's records is harmless, so it must not stop the node.
        if records.iter().any(|record| record.kind.belongs_to_group()) {
            self.disk_status.synced_batch.store(self.batch - 1, Ordering::Relaxed);
            self.durable_end.advance(WalPosition {
                segment: self.current.header.seq,
                offset: self.offset,
            })?;
        }
        Ok(())
    }

    /// Rotates to a new segment that starts with a checkpoint and has space for `need` more bytes.
    fn rotate(&mut self, need: usize) -> io::Result<()> {
        let header = self.current.header;
        let checkpoint = self.group_index.checkpoint();
        let size = need + GroupIndex::encoded_size(&checkpoint, NEW_FORMAT) + NEW_FORMAT.footer_len();
        let number = (header.seq + 1).to_le_bytes().to_vec();
        let footer = WalRecord::new(0, RecordKind::Footer, number, Bytes::new());
        let first = mutants::is_enabled(WalMutant::FooterBeforeNextSegment);
        if first {
            self.write_and_sync(&[&footer], false)?;
        }
        // The footer is its own batch, written once the next file exists: a footer with no successor means data loss.
        let batch = self.batch + u64::from(!first);
        let next = self
            .allocator
            .create(header.seq + 1, header.format.salt, batch, size as u64)?;
        if !first {
            self.write_and_sync(&[&footer], false)?;
        }
        self.current = next;
        self.offset = SEGMENT_HEADER_LEN as u64;
        self.group_index.pins.insert(self.current.header.seq, BTreeMap::new());
        self.write_and_sync(&checkpoint.iter().collect::<Vec<_>>(), true)
    }

    /// Deletes the oldest segments as long as they hold no live entries.
    fn delete_unpinned(&mut self) -> io::Result<()> {
        while let Some((&seq, groups)) = self.group_index.pins.first_key_value() {
            let is_pinned = !groups.is_empty() && !mutants::is_enabled(WalMutant::PinnedSegmentDeleted);
            if seq == self.current.header.seq || is_pinned {
                break;
            }
            self.allocator.delete(seq)?;
            self.group_index.pins.remove(&seq);
            if self.group_index.pins.range(..self.first_kept).next().is_none() {
                self.disk_status.has_retired_segments.store(false, Ordering::Release);
            }
        }
        Ok(())
    }

    pub(super) fn usage(&self) -> WalUsage {
        let sealed = self.group_index.pins.range(..self.current.header.seq);
        let oldest = sealed.clone().next();
        WalUsage {
            sealed: sealed.count(),
            pinning_oldest: oldest.map_or_else(Vec::new, |(_, groups)| groups.keys().copied().collect()),
            current_bytes: self.offset,
        }
    }

    /// Stops the WAL after a disk error and fails all queued writes.
    fn fail(self, shared: &WalShared, error: &io::Error) {
        tracing::error!(%error, dir = %self.dir.display(), "WAL write failed; this node must stop");
        let mut queue = shared.queue.lock();
        queue.closed = true;
        let waiting = std::mem::take(&mut queue.ops);
        drop(queue);
        shared.permits.close();
        shared.failed.send_replace(Some(error.to_string()));
        for (op, _) in waiting {
            op.reject_closed();
        }
    }
}

#[cfg(feature = "sim")]
impl WalWriter<SlowDisk> {
    /// The writer loop as a simulation task, which sleeps for the fsync latency. A crash during the sleep loses some or
    /// all of the batch, which has not been acknowledged yet.
    pub(super) async fn run_as_task(mut self, shared: Arc<WalShared>, disk: SlowDisk) {
        while let Some(batch) = self.wait_for_batch_async(&shared).await {
            let written = self.write_batch(batch);
            if !crate::testing::is_enabled(crate::testing::Mutant::AckBeforeFsync) {
                tokio::time::sleep(disk.sample_sync_latency()).await;
                disk.complete_pending();
            }
            if let Err(error) = self.acknowledge(written) {
                self.fail(&shared, &error);
                return;
            }
            *shared.usage.lock() = self.usage();
        }
    }

    async fn wait_for_batch_async(&self, shared: &WalShared) -> Option<Batch> {
        loop {
            {
                let mut queue = shared.queue.lock();
                if !queue.ops.is_empty() || queue.closed {
                    return self.dequeue_batch(&mut queue);
                }
            }
            let woken = shared.wake_task.notified();
            if self.bytes_since_tally == 0 {
                woken.await;
            } else if tokio::time::timeout(IDLE_TALLY_DELAY, woken).await.is_err() {
                return self.dequeue_batch(&mut shared.queue.lock());
            }
        }
    }
}

/// The format of new segments, for size calculations. Sizes do not depend on the salt.
const NEW_FORMAT: SegmentFormat = SegmentFormat {
    version: super::record::VERSION,
    salt: 0,
};
