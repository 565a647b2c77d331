//! A disk-backed outbox for records that are in no Raft log: chat messages and the moderation log.
//!
//! ```text
//!   record --channel--> writer thread appends a JSON line to notes/0000000007
//!                                              '--> each second: upload closed files, oldest first, then delete them
//! ```
//!
//! Callers never block, and records that are pending when the process dies are uploaded after its restart. While the
//! archive is down, records accumulate up to a limit. Further ones are dropped with a warning, so chat history can have
//! a gap after an outage of hours. Bids and orders come from the shards and are not affected. Records that cannot be
//! written to disk wait in memory.
//!
//! The files are not fsynced, so a power failure can lose the last few seconds.

use crate::{Archive, Record};
use erased::spawn_blocking;
use parking_lot::Mutex;
use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::{self, Seek, Write},
    path::{Path, PathBuf},
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::{Notify, mpsc},
    time::sleep,
};

/// Batching interval and retry delay. Batching matters because an embedded archive shares its disk with the WAL.
const FLUSH_INTERVAL: Duration = Duration::from_secs(1);
/// Records after which a file is closed. Each file is uploaded as one batch.
const BATCH_RECORDS: u64 = 5_000;
/// During an outage, dropped records are logged once per this many retries.
const WARN_EVERY_RETRIES: u32 = 60;

/// A handle to the outbox. Cheap to clone. The default value discards all records.
#[derive(Clone, Default)]
pub struct Outbox(Option<Queue>);

#[derive(Clone)]
struct Queue {
    records: mpsc::Sender<Record>,
    spool: Arc<Spool>,
    backlog: u64,
}

impl Outbox {
    /// Starts an outbox that spools to `dir` and uploads to `archive` for as long as a clone exists. At most `backlog`
    /// records wait.
    ///
    /// # Errors
    /// Fails if the directory cannot be created or read.
    pub fn start(archive: Archive, dir: &Path, backlog: usize) -> io::Result<Outbox> {
        let backlog = backlog.max(1);
        let (records, queue) = mpsc::channel(backlog);
        let spool = Arc::new(Spool::open(dir)?);
        let writing = spool.clone();
        let write = move || writing.write(queue);
        std::thread::Builder::new().name("notes".into()).spawn(write)?;
        erased::spawn(upload_loop(archive, spool.clone()));
        let backlog = backlog as u64;
        Ok(Outbox(Some(Queue {
            records,
            spool,
            backlog,
        })))
    }

    /// Waits until every record has been archived or dropped. A node whose directory will not survive calls it last.
    #[erased::boxed]
    pub async fn flushed(&self) {
        let Some(queue) = &self.0 else { return };
        while queue.spool.pending.load(Ordering::Relaxed) > 0 {
            sleep(FLUSH_INTERVAL / 20).await;
        }
    }

    /// Enqueues a record without blocking. Drops it if the backlog is full.
    pub fn push(&self, record: Record) {
        let Some(Queue {
            records,
            spool,
            backlog,
        }) = &self.0
        else {
            return;
        };
        if spool.pending.fetch_add(1, Ordering::Relaxed) >= *backlog || records.try_send(record).is_err() {
            spool.record_dropped(1);
        }
    }
}

/// The spool directory, with sequentially numbered files.
struct Spool {
    dir: PathBuf,
    open: Mutex<CurrentFile>,
    /// Records that could not be written to disk.
    unwritten: Mutex<Vec<Record>>,
    /// Number of records not yet archived: in the channel, in memory or on disk.
    pending: AtomicU64,
    dropped: AtomicU64,
    /// Wakes the uploader when there are new records or the writer has ended.
    wakeup: Notify,
    ended: AtomicBool,
}

/// The file being appended to.
struct CurrentFile {
    file: Option<File>,
    records: u64,
    next: u64,
}

impl Spool {
    fn open(dir: &Path) -> io::Result<Spool> {
        fs::create_dir_all(dir)?;
        let dir = dir.to_owned();
        let existing = files(&dir)?;
        let mut pending = 0;
        for (_, path) in &existing {
            // An unreadable file must not prevent startup. `upload_closed_files` logs it.
            let text = fs::read(path).unwrap_or_default();
            pending += text.iter().filter(|byte| **byte == b'\n').count() as u64;
        }
        let next = existing.last().map_or(1, |(number, _)| number + 1);
        let wakeup = Notify::new();
        if !existing.is_empty() {
            wakeup.notify_one();
        }
        Ok(Spool {
            dir,
            open: Mutex::new(CurrentFile {
                file: None,
                records: 0,
                next,
            }),
            unwritten: Mutex::default(),
            pending: pending.into(),
            dropped: 0.into(),
            wakeup,
            ended: false.into(),
        })
    }

    /// Appends incoming records until all senders are dropped.
    fn write(&self, mut queue: mpsc::Receiver<Record>) {
        let mut records = Vec::new();
        while queue.blocking_recv_many(&mut records, BATCH_RECORDS as usize) > 0 {
            if let Err(error) = self.append(&records) {
                let mut unwritten = self.unwritten.lock();
                if unwritten.is_empty() {
                    tracing::warn!(%error, "cannot spool chat and audit records to disk; keeping them in memory");
                }
                unwritten.append(&mut records);
            }
            records.clear();
            self.wakeup.notify_one();
        }
        self.ended.store(true, Ordering::Release);
        self.wakeup.notify_one();
    }

    fn append(&self, records: &[Record]) -> io::Result<()> {
        let mut lines = Vec::new();
        for record in records {
            serde_json::to_writer(&mut lines, record)?;
            lines.push(b'\n');
        }
        let mut open = self.open.lock();
        let file = match &mut open.file {
            Some(file) => file,
            None => {
                let file = File::create_new(self.dir.join(format!("{:010}", open.next)))?;
                open.next += 1;
                open.records = 0;
                open.file.insert(file)
            }
        };
        let before = file.stream_position()?;
        // Truncate a partial line, which would corrupt the next one.
        let written = match file.write_all(&lines) {
            Err(error) => file.set_len(before).and(Err(error)),
            written => written,
        };
        open.records += records.len() as u64;
        if written.is_err() || open.records >= BATCH_RECORDS {
            open.file = None;
        }
        written
    }

    fn record_dropped(&self, records: u64) {
        self.release(records);
        self.dropped.fetch_add(records, Ordering::Relaxed);
    }

    fn log_dropped(&self) {
        let dropped = self.dropped.swap(0, Ordering::Relaxed);
        if dropped > 0 {
            tracing::warn!(
                dropped,
                "dropped chat and audit records: archive.backlog filled up while the archive was unavailable"
            );
        }
    }

    fn release(&self, records: u64) {
        let subtract = |pending: u64| Some(pending.saturating_sub(records));
        let _ = self.pending.try_update(Ordering::Relaxed, Ordering::Relaxed, subtract);
    }

    /// Closes the current file and lists all files. The next record starts a new one.
    fn rotate(&self) -> io::Result<Vec<(u64, PathBuf)>> {
        let mut open = self.open.lock();
        open.file = None;
        files(&self.dir)
    }
}

/// The spool files, oldest first. Files without a numeric name are ignored.
fn files(dir: &Path) -> io::Result<Vec<(u64, PathBuf)>> {
    let mut files = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        if let Some(number) = entry.file_name().to_str().and_then(|name| name.parse().ok()) {
            files.push((number, entry.path()));
        }
    }
    files.sort_unstable();
    Ok(files)
}

async fn upload_loop(archive: Archive, spool: Arc<Spool>) {
    let (mut stuck, mut is_logged) = (BTreeSet::new(), false);
    while !spool.ended.load(Ordering::Acquire) {
        spool.wakeup.notified().await;
        sleep(FLUSH_INTERVAL).await;
        let unwritten = std::mem::take(&mut *spool.unwritten.lock());
        for records in unwritten.chunks(BATCH_RECORDS as usize) {
            upload(&archive, &spool, records).await;
            spool.release(records.len() as u64);
        }
        let read = upload_closed_files(&archive, &spool, &mut stuck).await;
        if let Err(error) = &read {
            if !is_logged {
                tracing::warn!(%error, "cannot list the spooled chat and audit records");
            }
            spool.wakeup.notify_one();
        }
        is_logged = read.is_err();
        spool.log_dropped();
    }
}

/// `stuck` holds the files that could not be read or deleted. They are skipped until the next start.
async fn upload_closed_files(archive: &Archive, spool: &Arc<Spool>, stuck: &mut BTreeSet<u64>) -> io::Result<()> {
    let rotating = spool.clone();
    for (number, path) in spawn_blocking(move || rotating.rotate()).await?? {
        if !stuck.contains(&number)
            && let Err(error) = upload_file(archive, spool, &path).await
        {
            tracing::warn!(%error, file = %path.display(), "cannot read or delete a spool file of chat and audit records; skipping it until the next start");
            stuck.insert(number);
        }
    }
    Ok(())
}

async fn upload_file(archive: &Archive, spool: &Spool, path: &Path) -> io::Result<()> {
    let text = tokio::fs::read(path).await?;
    let lines = || text.split_inclusive(|byte| *byte == b'\n');
    // A power failure may have truncated the last line.
    let records: Vec<Record> = lines().filter_map(|line| serde_json::from_slice(line).ok()).collect();
    upload(archive, spool, &records).await;
    let removed = tokio::fs::remove_file(path).await;
    let complete_lines = lines().filter(|line| line.ends_with(b"\n")).count() as u64;
    spool.release(complete_lines);
    removed
}

/// Retries until the archive has stored or rejected each record. Writes are idempotent.
async fn upload(archive: &Archive, spool: &Spool, records: &[Record]) {
    let mut tries = 0_u32;
    while !records.is_empty() {
        if let Ok(rejected) = crate::write_isolating(records, |batch| archive.put_records(batch)).await {
            for (index, error) in rejected {
                let Record { list, id, .. } = &records[index];
                crate::report_skipped(&format!("{list}/{id}"), &error);
            }
            return;
        }
        tries += 1;
        if tries.is_multiple_of(WARN_EVERY_RETRIES) {
            spool.log_dropped();
        }
        sleep(FLUSH_INTERVAL).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(n: u64) -> Record {
        Record {
            list: "chat/jar".into(),
            at_ms: n,
            id: "1".into(),
            order: 1,
            body: "{}".into(),
        }
    }

    async fn wait_for_records(archive: &Archive, count: usize) -> Vec<u64> {
        loop {
            let stored = archive.records("chat/jar", None, 9).await.unwrap();
            if stored.len() >= count {
                return stored.iter().map(|record| record.at_ms).collect();
            }
            sleep(FLUSH_INTERVAL).await;
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_full_backlog_drops_records_without_blocking() {
        let dir = tempfile::tempdir().unwrap();
        let archive = Archive::embedded(&dir.path().join("archive")).unwrap();
        // An unreadable spool entry does not block the others.
        fs::create_dir_all(dir.path().join("notes/0000000001")).unwrap();
        let outbox = Outbox::start(archive.clone(), &dir.path().join("notes"), 3).unwrap();
        // The runtime has one thread, so nothing is uploaded during this loop.
        for n in 1..=5 {
            outbox.push(record(n));
        }
        assert_eq!(outbox.0.as_ref().unwrap().spool.dropped.load(Ordering::Relaxed), 2);
        assert_eq!(wait_for_records(&archive, 3).await, [3, 2, 1]);
        Outbox::default().push(record(1));
    }

    #[tokio::test(start_paused = true)]
    async fn records_are_archived_when_the_spool_is_unwritable() {
        let dir = tempfile::tempdir().unwrap();
        let spool_dir = dir.path().join("notes");
        let archive = Archive::embedded(&dir.path().join("archive")).unwrap();
        let outbox = Outbox::start(archive.clone(), &spool_dir, 9).unwrap();
        fs::remove_dir(&spool_dir).unwrap();
        outbox.push(record(1));
        assert_eq!(wait_for_records(&archive, 1).await, [1]);
    }

    #[test]
    fn spooled_records_survive_a_restart() {
        let dir = tempfile::tempdir().unwrap();
        let spool_dir = dir.path().join("notes");
        let archive = Archive::embedded(&dir.path().join("archive")).unwrap();
        let runtime = || {
            let mut builder = tokio::runtime::Builder::new_current_thread();
            builder.enable_time().start_paused(true).build().unwrap()
        };
        // This runtime is dropped before it uploads anything.
        let dying = runtime();
        let outbox = dying.block_on(async { Outbox::start(archive.clone(), &spool_dir, 9).unwrap() });
        outbox.push(record(1));
        outbox.push(record(2));
        let written = || {
            let read = |(_, path): &(u64, PathBuf)| fs::read_to_string(path).unwrap();
            files(&spool_dir).unwrap().iter().map(read).collect::<String>()
        };
        while written().lines().count() < 2 {
            std::thread::yield_now();
        }
        drop(dying);
        // Simulate a power failure in the middle of a line.
        let (_, last) = files(&spool_dir).unwrap().pop().unwrap();
        let mut last = File::options().append(true).open(last).unwrap();
        last.write_all(br#"{"list":"chat/j"#).unwrap();
        runtime().block_on(async {
            let outbox = Outbox::start(archive.clone(), &spool_dir, 9).unwrap();
            outbox.push(record(3));
            assert_eq!(wait_for_records(&archive, 3).await, [3, 2, 1]);
            let spool = outbox.0.as_ref().unwrap().spool.clone();
            while spool.pending.load(Ordering::Relaxed) > 0 {
                sleep(FLUSH_INTERVAL).await;
            }
            assert_eq!(written(), "");
        });
    }
}
