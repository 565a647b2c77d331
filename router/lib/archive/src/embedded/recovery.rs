//! Reopens the archive's files after a failure, and repairs them (docs/design/storage.md).
//!
//! ```text
//!   I/O error ----------------------------------------------------------> reopen
//!   checksum mismatch, in a read or a scrub --> integrity check --passes--> new checksums, reopen
//!                                                     '--fails--> lists: an empty file, which the archiver refills
//!                                                                 chat logs: a new file with every readable record
//! ```
//!
//! The two files recover independently, so that damage to one does not stop the other.

use super::db_file::{DbFile, catch_panic, is_damage};
use super::{BODIES, CHECKPOINTS, EVENTS, Embedded, Inner, LISTS, RECORDS, SUMMARIES, chat_logs, upgrade};
use metric_table::DamageKind;
use redb::{Database, ReadableDatabase, ReadableTable, TableDefinition, TableError, WriteTransaction};
use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::{sync::watch, time::sleep};

/// A larger file is scanned on a thread of its own, so that neither a start, a request nor a shutdown waits for it.
const INLINE_SCAN_BYTES_MAX: u64 = if cfg!(test) { 1 << 20 } else { 16 << 20 };
const RETRY_INTERVAL: Duration = Duration::from_secs(5);
/// Every read is verified anyway, so a scrub only finds damage earlier.
const FIRST_SCRUB_DELAY: Duration = Duration::from_secs(10);
const SCRUB_INTERVAL: Duration = Duration::from_secs(86_400);
const SCRUB_STEP_BYTES: usize = 1 << 20;
const SCRUB_PAUSE: Duration = Duration::from_millis(50);

/// Exists until the archiver has refilled the lists, so a restart cannot pass them off as complete. Its only row says
/// whether damage caused the rebuild.
const REBUILD: TableDefinition<'_, (), bool> = TableDefinition::new("rebuild");

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FileKind {
    Lists,
    ChatLogs,
}

/// Why a new file of lists is empty.
#[derive(Clone, Copy, PartialEq, Eq)]
enum EmptyCause {
    NewNode,
    /// The old lists cannot be found or copied.
    Missing,
    Damage,
}

#[derive(Default)]
pub(super) struct RecoveryState {
    /// The lists may lack auctions, so only the archiver can read them.
    pub(super) is_rebuilding: AtomicBool,
    /// The lists have no file yet. The first attempt to open the chat logs creates it, because they may be in that
    /// file.
    pub(super) awaits_upgrade: AtomicBool,
    /// From the start of a salvage until the file is open again. A failed attempt may have replaced the file already.
    is_salvaging: AtomicBool,
    /// Counts the times that the chat logs were salvaged.
    pub(super) salvage_count: watch::Sender<u64>,
}

pub(super) fn create_list_tables(txn: &WriteTransaction) -> Result<(), redb::Error> {
    txn.open_table(SUMMARIES)?;
    txn.open_table(LISTS)?;
    txn.open_table(BODIES)?;
    txn.open_table(EVENTS)?;
    txn.open_table(RECORDS)?;
    txn.open_table(CHECKPOINTS)?;
    Ok(())
}

impl Inner {
    pub(super) fn file(&self, kind: FileKind) -> &DbFile {
        match kind {
            FileKind::Lists => &self.lists,
            FileKind::ChatLogs => &self.chat_logs.file,
        }
    }

    /// Reopens or repairs a file if it needs that, and if an attempt is due.
    pub(super) fn recover(self: &Arc<Self>, kind: FileKind) {
        let file = self.file(kind);
        if kind == FileKind::Lists && self.recovery.awaits_upgrade.load(Ordering::Relaxed) {
            return;
        }
        let Some(began) = file.begin_attempt() else { return };
        if !file.is_suspect() {
            let opened = self.open(kind);
            if opened.is_ok() || !file.is_suspect() {
                return self.end_attempt(kind, began, opened);
            }
        }
        let inner = self.clone();
        let scan = move || {
            let repaired = catch_panic(|| match kind {
                FileKind::Lists => inner.repair_lists(),
                FileKind::ChatLogs => inner.repair_chat_logs(),
            });
            inner.end_attempt(kind, began, repaired.and_then(|()| inner.open(kind)));
        };
        if file.size_bytes() <= INLINE_SCAN_BYTES_MAX {
            scan();
        } else if let Err(error) = std::thread::Builder::new().name("archive-scan".into()).spawn(scan) {
            self.end_attempt(kind, began, Err(error.into()));
        }
    }

    fn end_attempt(self: &Arc<Self>, kind: FileKind, began: Instant, result: Result<(), redb::Error>) {
        let has_chat_logs_again = kind == FileKind::ChatLogs && result.is_ok();
        if has_chat_logs_again && self.recovery.is_salvaging.swap(false, Ordering::Relaxed) {
            self.recovery.salvage_count.send_modify(|count| *count += 1);
        }
        self.file(kind).end_attempt(began, result);
        if kind == FileKind::ChatLogs && self.recovery.awaits_upgrade.swap(false, Ordering::Relaxed) {
            self.recover(FileKind::Lists);
        }
    }

    fn open(&self, kind: FileKind) -> Result<(), redb::Error> {
        self.file(kind).open(|db| {
            match db.begin_read()?.open_table(REBUILD) {
                Ok(_) => self.recovery.is_rebuilding.store(true, Ordering::Relaxed),
                Err(TableError::TableDoesNotExist(_)) => {}
                Err(error) => return Err(error.into()),
            }
            Ok(())
        })
    }

    fn repair_lists(&self) -> Result<(), redb::Error> {
        if !self.lists.was_created() {
            return self.empty_lists(EmptyCause::Missing);
        }
        match self.lists.verify().and_then(|db| self.lists.accept(db)) {
            Err(error) if is_damage(&error) => {
                tracing::error!(%error, "the archive's lists are corrupt; rebuilding them from the shards");
                self.empty_lists(EmptyCause::Damage)
            }
            result => result,
        }
    }

    fn empty_lists(&self, cause: EmptyCause) -> Result<(), redb::Error> {
        if cause == EmptyCause::Damage {
            DamageKind::Archive.count_found();
        }
        self.lists.replace(|txn| {
            if cause != EmptyCause::NewNode {
                txn.open_table(REBUILD)?.insert((), cause == EmptyCause::Damage)?;
            }
            create_list_tables(txn)
        })
    }

    /// Durably marks the lists as complete.
    pub(super) fn finish_rebuild(&self) -> Result<(), redb::Error> {
        let mut was_damaged = false;
        self.write_durably(|txn| {
            was_damaged = txn.open_table(REBUILD)?.get(())?.is_some_and(|row| row.value());
            txn.delete_table(REBUILD)?;
            Ok(())
        })?;
        self.recovery.is_rebuilding.store(false, Ordering::Relaxed);
        if was_damaged {
            DamageKind::Archive.count_repaired();
        }
        tracing::info!("the archive's lists are complete again");
        Ok(())
    }

    fn repair_chat_logs(&self) -> Result<(), redb::Error> {
        let file = &self.chat_logs.file;
        let awaits_upgrade = self.recovery.awaits_upgrade.load(Ordering::Relaxed);
        if !file.was_created() {
            if awaits_upgrade {
                self.empty_lists(EmptyCause::NewNode)?;
            }
            return file.replace(chat_logs::create_table);
        }
        let error = match catch_panic(|| self.accept_chat_logs(file.verify()?)) {
            Err(error) if is_damage(&error) => error,
            result => return result,
        };
        DamageKind::ChatLog.count_found();
        tracing::error!(%error, "the file of the chat logs is corrupt; copying its readable records");
        if awaits_upgrade && !self.lists.was_created() {
            self.empty_lists(EmptyCause::Damage)?;
        }
        self.recovery.is_salvaging.store(true, Ordering::Relaxed);
        if self.chat_logs.salvage()? {
            DamageKind::ChatLog.count_repaired();
        }
        Ok(())
    }

    /// Moves the lists out of a verified file if an older release has used it. Each step is atomic, and is repeated or
    /// skipped after a crash.
    fn accept_chat_logs(&self, verified: Database) -> Result<(), redb::Error> {
        let old = verified.begin_read()?;
        if upgrade::has_only_chat_logs(&old)? {
            drop(old);
            return self.chat_logs.file.accept(verified);
        }
        if !self.recovery.awaits_upgrade.load(Ordering::Relaxed) {
            // After a rollback, our own lists agree with their checkpoints, but lack what happened meanwhile.
            self.recovery.is_rebuilding.store(true, Ordering::Relaxed);
        } else if let Err(error) = self.lists.replace(|new| upgrade::copy_lists(&old, new)) {
            tracing::warn!(%error, "cannot copy the archive's lists to their own file; rebuilding them");
        }
        self.chat_logs.file.replace(|new| upgrade::copy_chat_logs(&old, new))
    }
}

impl Embedded {
    /// Reopens a closed file that no operation uses. Never returns.
    pub(super) async fn retry_recovery(&self) {
        loop {
            sleep(RETRY_INTERVAL).await;
            for kind in [FileKind::ChatLogs, FileKind::Lists] {
                if self.inner.file(kind).must_reopen() {
                    let inner = self.inner.clone();
                    let _ = self.threads.read(move || inner.recover(kind)).await;
                }
            }
        }
    }

    /// Verifies every block of both files, shortly after the start and then daily. Never returns.
    pub(super) async fn run_scrubber(&self) {
        sleep(FIRST_SCRUB_DELAY).await;
        loop {
            for kind in [FileKind::ChatLogs, FileKind::Lists] {
                for offset in (0..).step_by(SCRUB_STEP_BYTES) {
                    let step = move |inner: &Inner| inner.file(kind).scrub(offset, SCRUB_STEP_BYTES);
                    // A failure starts a recovery, which scans the whole file.
                    if self.read(kind, step).await != Ok(true) {
                        break;
                    }
                    sleep(SCRUB_PAUSE).await;
                }
            }
            sleep(SCRUB_INTERVAL).await;
        }
    }
}
