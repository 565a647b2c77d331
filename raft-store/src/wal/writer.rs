//! The WAL writer thread: group commit, segment rotation and deletion of unpinned segments.
//!
//! It is a thread because `fdatasync` can block indefinitely, and a blocked runtime worker would delay heartbeats.
//!
//! Startup writes a checkpoint after the recovered records, so that a torn checkpoint is never the only one and those
//! records are no longer the last batch. A tally (per-group record counts) is written every `tally_bytes`, a second
//! after the last batch, and at shutdown. `proof` and `scan` depend on tallies to detect and attribute corruption.
//!
//! I/O errors are never retried; see `wal`.

use super::{
    Done, Op, Options, Queue, Shared, WalError,
    disk::{Disk, DiskFile},
    ledger::Ledger,
    plant::{self, Plant},
    record::{Form, HEADER, Kind, Mark, Record},
    recover::Recovered,
    segment::{Preparer, Segment},
    space::Space,
};
use bytes::Bytes;
use std::{
    collections::BTreeMap,
    io,
    path::PathBuf,
    sync::Arc,
    time::{Duration, Instant},
};

/// Idle time after which a tally is written behind the last batch.
const REST: Duration = Duration::from_secs(1);

pub(super) struct Writer<D: Disk> {
    dir: PathBuf,
    options: Options,
    space: Arc<Space>,
    preparer: Preparer<D>,
    current: Segment<D::File>,
    /// The write offset in `current`.
    at: u64,
    batch: u64,
    ledger: Ledger,
    /// Bytes since the last tally.
    untallied: u64,
    buffer: Vec<u8>,
}

/// The contents of the next batch.
pub(super) struct Work {
    pub(super) ops: Vec<Op>,
    pub(super) lazy: BTreeMap<u32, Record>,
    /// The WAL is idle or closing, so a tally is due.
    pub(super) rests: bool,
}

/// The result of writing a batch, and the callbacks that wait for it.
struct Stored {
    done: Vec<Done>,
    result: io::Result<()>,
}

impl<D: Disk> Writer<D> {
    pub(super) fn new(
        disk: D,
        dir: PathBuf,
        options: Options,
        space: Arc<Space>,
        recovered: Recovered<D::File>,
    ) -> Result<Writer<D>, WalError> {
        let failed = |what: &str| {
            let what = format!("{what} in {}", dir.display());
            move |source| WalError::Io { what, source }
        };
        let preparer = Preparer::start(disk, dir.clone(), options, space.clone()).map_err(failed("starting"))?;
        let Recovered {
            tail,
            next_seq,
            next_batch,
            before,
            ledger,
            hurt,
        } = recovered;
        let (current, at) = match tail {
            Some(tail) => tail,
            None => {
                let room = Ledger::size_of(&ledger.checkpoint(), NEW) + NEW.seal();
                let made = preparer.make(next_seq, before, next_batch, room as u64);
                (made.map_err(failed("making a segment"))?, HEADER as u64)
            }
        };
        let mut writer = Writer {
            dir: dir.clone(),
            options,
            space,
            preparer,
            current,
            at,
            batch: next_batch,
            ledger,
            untallied: 0,
            buffer: Vec::new(),
        };
        writer.ledger.pins.entry(writer.current.header.seq).or_default();
        writer.begin(hurt).map_err(failed("writing a checkpoint"))?;
        Ok(writer)
    }

    /// Writes a checkpoint after recovery and records which groups are corrupt.
    fn begin(&mut self, hurt: BTreeMap<u32, String>) -> io::Result<()> {
        let room = Ledger::size_of(&self.ledger.checkpoint(), NEW) + NEW.seal();
        if self.current.header.form.version != NEW.version || self.at + room as u64 > self.current.capacity {
            self.roll(0)?;
        } else {
            let checkpoint = self.ledger.checkpoint();
            self.put(&checkpoint.iter().collect::<Vec<_>>(), true)?;
        }
        let unknown = |group: &u32| {
            let account = self.ledger.accounts.get(group);
            account.is_some_and(|account| !account.is_hurt())
        };
        let news = hurt.into_iter().filter(|(group, _)| unknown(group));
        let news: Vec<Record> = news
            .map(|(group, why)| Record::new(group, Kind::Hurt, why.into_bytes(), Bytes::new()))
            .collect();
        if news.is_empty() || plant::is(Plant::HurtForgotten) {
            Ok(())
        } else {
            self.write(&news)
        }
    }

    pub(super) fn run(mut self, shared: &Arc<Shared>) {
        while let Some(work) = self.gather(shared) {
            if let Err(error) = self.commit(work) {
                self.fail(shared, &error);
                return;
            }
            *shared.pinned.lock() = self.pinned();
            crate::metrics::segments(self.ledger.pins.len());
        }
    }

    /// Waits for writes or the idle timeout and dequeues a batch. Returns `None` once the WAL is closed and drained.
    fn gather(&self, shared: &Shared) -> Option<Work> {
        let mut queue = shared.queue.lock();
        while queue.ops.is_empty() && !queue.closed {
            if self.untallied == 0 {
                shared.wake.wait(&mut queue);
            } else if shared.wake.wait_for(&mut queue, REST).timed_out() {
                break;
            }
        }
        self.take(&mut queue)
    }

    /// Dequeues up to `batch_bytes` of writes, but at least one. Returns `None` once the WAL is closed and drained.
    fn take(&self, queue: &mut Queue) -> Option<Work> {
        let mut bytes = 0;
        let form = self.current.header.form;
        let mut fits = |op: &Op| {
            let first = bytes == 0;
            bytes += Ledger::size_of(&op.records, form);
            first || bytes <= self.options.batch_bytes
        };
        let n = queue.ops.iter().take_while(|(op, _)| fits(op)).count();
        // Dropping the permits frees queue slots while this batch is written.
        let ops: Vec<Op> = queue.ops.drain(..n).map(|(op, _permit)| op).collect();
        let rests = ops.is_empty();
        let Queue { lazy, closed, .. } = queue;
        let lazy = std::mem::take(lazy);
        let over = *closed && rests && lazy.is_empty() && self.untallied == 0;
        (!over).then_some(Work { ops, lazy, rests })
    }

    /// Writes one batch and runs its callbacks.
    pub(super) fn commit(&mut self, work: Work) -> io::Result<()> {
        let stored = self.store(work);
        self.answer(stored)
    }

    /// Writes and syncs one batch without acknowledging it.
    fn store(&mut self, work: Work) -> Stored {
        let Work { ops, lazy, rests } = work;
        let mut records = Vec::with_capacity(ops.len() + lazy.len());
        let mut done: Vec<Done> = Vec::with_capacity(ops.len());
        let mut rewritten = Vec::new();
        for op in ops {
            records.extend(op.records);
            done.extend(op.done);
            rewritten.extend(op.rewrite);
        }
        records.extend(lazy.into_values());
        self.space.busy(true);
        if plant::is(Plant::AckUnwritten) {
            done.drain(..).for_each(|done| done(Ok(())));
        }
        let mut result = if records.is_empty() {
            Ok(())
        } else {
            self.write(&records)
        };
        if result.is_ok() {
            // Must precede anything that may rotate the segment: `current` still holds the rewritten entries.
            for group in rewritten {
                let here = self.current.header.seq + u64::from(plant::is(Plant::RewroteTooFar));
                self.ledger.forget_before(group, here);
            }
        }
        if rests && result.is_ok() && self.untallied > 0 {
            result = self.rest();
        }
        Stored { done, result }
    }

    /// Runs the batch's callbacks, then deletes unpinned segments.
    fn answer(&mut self, stored: Stored) -> io::Result<()> {
        let Stored { done, result } = stored;
        #[cfg(feature = "sim")]
        let result = if crate::sim::planted(crate::sim::Plant::FsyncErrorIgnored) {
            Ok(())
        } else {
            result
        };
        self.space.busy(false);
        let answer = result.as_ref().err().map(|error| (error.kind(), error.to_string()));
        for done in done {
            let answer = answer.clone();
            done(answer.map_or(Ok(()), |(kind, text)| Err(io::Error::new(kind, text))));
        }
        result?;
        self.drop_free()
    }

    /// Writes a tally as a separate batch, so that corruption before it cannot be mistaken for a torn tail.
    fn rest(&mut self) -> io::Result<()> {
        self.make_room(self.ledger.tally_size(self.current.header.form))?;
        // Build the tally after any rotation, because checkpoint records advance the counts.
        let tally = self.ledger.tally();
        self.put(&[&tally], false)
    }

    /// Writes and syncs `records` as one batch, then adds them to the ledger.
    fn write(&mut self, records: &[Record]) -> io::Result<()> {
        let form = self.current.header.form;
        let size = Ledger::size_of(records, form);
        self.make_room(size + self.ledger.tally_size(form))?;
        // Build the tally after any rotation, because checkpoint records advance the counts.
        let due = self.untallied > 0 && self.untallied + size as u64 > self.options.tally_bytes;
        let tally = due.then(|| self.ledger.tally());
        let batch: Vec<&Record> = tally.iter().chain(records).collect();
        self.put(&batch, false)?;
        self.untallied += size as u64;
        for record in records {
            self.ledger.take(self.current.header.seq, record);
        }
        Ok(())
    }

    fn make_room(&mut self, size: usize) -> io::Result<()> {
        let need = size + self.current.header.form.seal();
        if self.at + need as u64 > self.current.capacity {
            self.roll(size)?;
        }
        Ok(())
    }

    /// Encodes, writes and fsyncs one batch. `copies` flags its records as checkpoint copies.
    fn put(&mut self, records: &[&Record], copies: bool) -> io::Result<()> {
        self.buffer.clear();
        let form = self.current.header.form;
        for (i, record) in records.iter().enumerate() {
            let of_group = record.kind.is_of_group();
            let mark = Mark {
                batch: self.batch,
                last: i + 1 == records.len(),
                copy: copies && of_group,
                nth: if of_group { self.ledger.number(record.group) } else { 0 },
            };
            record.write(&mut self.buffer, self.at as usize, form, mark);
        }
        let started = Instant::now();
        self.current.file.write_at(&self.buffer, self.at)?;
        if !plant::is(Plant::AckUnsynced) {
            let synced = self.current.file.sync();
            if synced.is_err() && plant::is(Plant::RetriedSync) {
                self.current.file.sync()?;
            } else {
                synced?;
            }
        }
        crate::metrics::fsync(started.elapsed().as_secs_f64(), records.len(), self.buffer.len() as u64);
        self.space.synced(self.buffer.len() as u64);
        self.at += self.buffer.len() as u64;
        self.batch += 1;
        if records.iter().any(|record| record.kind == Kind::Tally) {
            // A checkpoint's copies follow its tally, so they need another tally after them.
            self.untallied = u64::from(copies);
        }
        Ok(())
    }

    /// Rotates to a new segment that starts with a checkpoint and has space for `need` more bytes.
    fn roll(&mut self, need: usize) -> io::Result<()> {
        let header = self.current.header;
        let checkpoint = self.ledger.checkpoint();
        let size = need + Ledger::size_of(&checkpoint, NEW) + NEW.seal();
        let number = (header.seq + 1).to_le_bytes().to_vec();
        let seal = Record::new(0, Kind::Seal, number, Bytes::new());
        let first = plant::is(Plant::SealedFirst);
        if first {
            self.put(&[&seal], false)?;
        }
        // The footer is its own batch, written once the next file exists: a footer with no successor means data loss.
        let batch = self.batch + u64::from(!first);
        let next = self
            .preparer
            .make(header.seq + 1, header.form.salt, batch, size as u64)?;
        if !first {
            self.put(&[&seal], false)?;
        }
        self.current = next;
        self.at = HEADER as u64;
        self.ledger.pins.insert(self.current.header.seq, BTreeMap::new());
        self.put(&checkpoint.iter().collect::<Vec<_>>(), true)
    }

    /// Deletes the oldest segments as long as they hold no live entries.
    fn drop_free(&mut self) -> io::Result<()> {
        while let Some((&seq, groups)) = self.ledger.pins.first_key_value() {
            let lives = !groups.is_empty() && !plant::is(Plant::DroppedPinned);
            if seq == self.current.header.seq || lives {
                break;
            }
            self.preparer.delete(seq)?;
            self.ledger.pins.remove(&seq);
        }
        Ok(())
    }

    fn pinned(&self) -> Vec<u32> {
        match self.ledger.pins.first_key_value() {
            Some((_, groups)) if self.ledger.pins.len() > self.options.segments_soft => {
                groups.keys().copied().collect()
            }
            _ => Vec::new(),
        }
    }

    /// Stops the WAL after a disk error and fails all queued writes.
    fn fail(self, shared: &Shared, error: &io::Error) {
        tracing::error!(%error, dir = %self.dir.display(), "the log's disk failed: this node must stop");
        let mut queue = shared.queue.lock();
        queue.closed = true;
        let waiting = std::mem::take(&mut queue.ops);
        drop(queue);
        shared.room.close();
        shared.failed.send_replace(Some(error.to_string()));
        for (op, _) in waiting {
            op.refuse();
        }
    }
}

#[cfg(feature = "sim")]
impl Writer<super::lag_disk::LagDisk> {
    /// The writer loop as a simulation task, which sleeps for the fsync latency. A crash during the sleep loses some or
    /// all of the batch, which has not been acknowledged yet.
    pub(super) async fn run_as_task(mut self, shared: Arc<Shared>, disk: super::lag_disk::LagDisk) {
        while let Some(work) = self.gather_as_task(&shared).await {
            let stored = self.store(work);
            if !crate::sim::planted(crate::sim::Plant::AckBeforeFsync) {
                tokio::time::sleep(disk.lag()).await;
                disk.settle();
            }
            if let Err(error) = self.answer(stored) {
                self.fail(&shared, &error);
                return;
            }
            *shared.pinned.lock() = self.pinned();
        }
    }

    async fn gather_as_task(&self, shared: &Shared) -> Option<Work> {
        loop {
            {
                let mut queue = shared.queue.lock();
                if !queue.ops.is_empty() || queue.closed {
                    return self.take(&mut queue);
                }
            }
            let woken = shared.wake_task.notified();
            if self.untallied == 0 {
                woken.await;
            } else if tokio::time::timeout(REST, woken).await.is_err() {
                return self.take(&mut shared.queue.lock());
            }
        }
    }
}

/// The format of new segments, for size calculations. Sizes do not depend on the salt.
const NEW: Form = Form {
    version: super::record::VERSION,
    salt: 0,
};
