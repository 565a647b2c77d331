//! One of the archive's redb files: opens it with checksums, closes it after a failure, verifies it and replaces it.

use super::checked_file::{self, BLOCK_BYTES, CheckedFile, FileLock};
use parking_lot::{MappedRecursiveRwLockReadGuard, Mutex, RecursiveRwLock, RecursiveRwLockReadGuard, RwLock};
use redb::{Database, Durability, WriteTransaction};
use std::{
    fs::{self, File},
    io::{self, ErrorKind},
    os::unix::fs::FileExt as _,
    panic::{AssertUnwindSafe, catch_unwind},
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::{Duration, Instant},
};
use tokio::sync::watch;

/// Minimum time between attempts to reopen the file.
const REOPEN_DELAY: Duration = Duration::from_secs(1);
/// Bit 0 of this header byte selects one of redb's last two commits. None of redb's checksums covers it.
const COMMIT_SELECTOR_OFFSET: usize = 9;
/// Where the header has the transaction id of each of those commits.
const COMMIT_ID_OFFSETS: [usize; 2] = [168, 296];
const EIO: i32 = 5;
const BEING_CHECKED: &str = "the file is being verified, repaired or upgraded";

struct OpenFile {
    db: Database,
    file: CheckedFile,
}

pub(super) struct DbFile {
    pub(super) path: PathBuf,
    cache_bytes: usize,
    /// The database, or the reason why it is not open.
    state: RecursiveRwLock<Result<OpenFile, String>>,
    /// Shared by the operations in flight, and exclusive while `state` changes. `state` favours its readers, so a steady
    /// load would otherwise keep a corrupt file from ever closing.
    operations: RwLock<()>,
    /// Counts the times that the database was closed, which loses its unsynced writes.
    pub(super) close_count: Arc<watch::Sender<u64>>,
    must_reopen: AtomicBool,
    /// Set by a sign of corruption, until the file has been verified or replaced.
    is_suspect: Arc<AtomicBool>,
    /// An operation failed although its blocks matched their checksums, so it may fail again after the scan.
    may_fail_again: AtomicBool,
    /// The earliest time of the next attempt to reopen. `None` during one.
    next_attempt: Mutex<Option<Instant>>,
}

/// redb may panic on a corrupt file.
pub(super) fn catch_panic<T>(work: impl FnOnce() -> Result<T, redb::Error>) -> Result<T, redb::Error> {
    catch_unwind(AssertUnwindSafe(work))
        .unwrap_or_else(|_| Err(redb::Error::Corrupted("an operation on the file panicked".into())))
}

/// Whether the file's content causes an error, as opposed to a full disk or a missing permission.
pub(super) fn is_damage(error: &redb::Error) -> bool {
    match error {
        redb::Error::Io(error) => {
            matches!(error.kind(), ErrorKind::InvalidData | ErrorKind::UnexpectedEof)
                || error.raw_os_error() == Some(EIO)
        }
        redb::Error::Corrupted(_) | redb::Error::LockPoisoned(_) | redb::Error::UpgradeRequired(_) => true,
        _ => false,
    }
}

fn selects_older_commit(header: &[u8; BLOCK_BYTES]) -> bool {
    let ids = COMMIT_ID_OFFSETS.map(|offset| header[offset..].first_chunk().copied().map(u64::from_le_bytes));
    let selected = usize::from(header[COMMIT_SELECTOR_OFFSET] & 1);
    ids[selected] < ids[1 - selected]
}

fn begin(db: &Database, durability: Durability) -> Result<WriteTransaction, redb::Error> {
    let mut txn = db.begin_write()?;
    txn.set_durability(durability)?;
    // Persist the allocator state with each sync, which avoids a full scan after a crash.
    txn.set_quick_repair(true);
    Ok(txn)
}

impl DbFile {
    /// The file is closed until the first attempt to open it.
    pub(super) fn new(path: PathBuf, cache_bytes: usize) -> DbFile {
        DbFile {
            path,
            cache_bytes,
            state: RecursiveRwLock::new(Err(BEING_CHECKED.into())),
            operations: RwLock::default(),
            close_count: Arc::default(),
            must_reopen: AtomicBool::new(true),
            is_suspect: Arc::default(),
            may_fail_again: AtomicBool::new(false),
            next_attempt: Mutex::new(Some(Instant::now())),
        }
    }

    /// The lock is recursive, because an operation can hold several of these guards.
    fn open_file(&self) -> Result<MappedRecursiveRwLockReadGuard<'_, OpenFile>, redb::Error> {
        RecursiveRwLockReadGuard::try_map(self.state.read(), |state| state.as_ref().ok())
            .map_err(|state| io::Error::other(state.as_ref().err().map_or("", String::as_str)).into())
    }

    pub(super) fn db(&self) -> Result<MappedRecursiveRwLockReadGuard<'_, Database>, redb::Error> {
        Ok(MappedRecursiveRwLockReadGuard::map(self.open_file()?, |open| &open.db))
    }

    /// Runs an operation, during which the file is neither closed nor replaced.
    pub(super) fn run<T>(&self, work: impl FnOnce() -> Result<T, redb::Error>) -> Result<T, redb::Error> {
        let _unchanged = self.operations.read();
        catch_panic(work).inspect_err(|error| match error {
            redb::Error::Io(_) | redb::Error::PreviousIo => self.must_reopen.store(true, Ordering::Relaxed),
            error if is_damage(error) => {
                self.may_fail_again.store(true, Ordering::Relaxed);
                self.is_suspect.store(true, Ordering::Relaxed);
            }
            _ => {}
        })
    }

    pub(super) fn write<T>(
        &self,
        durability: Durability,
        work: impl FnOnce(&WriteTransaction) -> Result<T, redb::Error>,
    ) -> Result<T, redb::Error> {
        let db = self.db()?;
        let txn = begin(&db, durability)?;
        let result = work(&txn)?;
        txn.commit()?;
        Ok(result)
    }

    /// See [`CheckedFile::scrub`].
    pub(super) fn scrub(&self, offset: u64, bytes: usize) -> Result<bool, redb::Error> {
        Ok(self.open_file()?.file.scrub(offset, bytes)?)
    }

    pub(super) fn closed_reason(&self) -> Option<String> {
        self.state.read().as_ref().err().cloned()
    }

    pub(super) fn is_suspect(&self) -> bool {
        self.is_suspect.load(Ordering::Relaxed)
    }

    pub(super) fn must_reopen(&self) -> bool {
        self.must_reopen.load(Ordering::Relaxed) || self.is_suspect()
    }

    pub(super) fn size_bytes(&self) -> u64 {
        fs::metadata(&self.path).map_or(0, |metadata| metadata.len())
    }

    /// True also if only the checksums are left, or if the file cannot be examined: an empty one must not replace it.
    pub(super) fn was_created(&self) -> bool {
        let has_data = match fs::metadata(&self.path) {
            Ok(metadata) => metadata.len() > 0,
            Err(error) => error.kind() != ErrorKind::NotFound,
        };
        has_data || checked_file::checksums_path(&self.path).exists()
    }

    pub(super) fn is_locked_elsewhere(&self) -> bool {
        FileLock::acquire(&self.path).is_err_and(|error| error.kind() == ErrorKind::WouldBlock)
    }

    /// Closes the file if an attempt to reopen it is due. The caller must then call [`DbFile::end_attempt`].
    pub(super) fn begin_attempt(&self) -> Option<Instant> {
        let began = Instant::now();
        self.next_attempt
            .lock()
            .take_if(|at| self.must_reopen() && *at <= began)?;
        let exclusive = self.operations.write();
        let mut state = self.state.write();
        self.must_reopen.store(true, Ordering::Relaxed);
        if state.is_ok() {
            let previous = std::mem::replace(&mut *state, Err(BEING_CHECKED.into()));
            self.close_count.send_modify(|count| *count += 1);
            drop((state, exclusive));
            // Closing commits, so it can be slow, and can panic too.
            let _ = catch_unwind(AssertUnwindSafe(move || drop(previous)));
        }
        Some(began)
    }

    pub(super) fn end_attempt(&self, began: Instant, result: Result<(), redb::Error>) {
        // The attempt may have scanned the whole file on the WAL's disk, so back off in proportion.
        let backoff = REOPEN_DELAY.max(began.elapsed() * 10);
        let delay = match result {
            Ok(()) if self.may_fail_again.swap(false, Ordering::Relaxed) => backoff,
            Ok(()) if *self.close_count.borrow() == 0 => Duration::ZERO,
            Ok(()) => REOPEN_DELAY,
            Err(error) => {
                let error = error.to_string();
                let previous = std::mem::replace(&mut *self.state.write(), Err(error.clone()));
                if previous.err().as_ref() != Some(&error) {
                    tracing::warn!(file = %self.path.display(), error, "cannot open an archive file; will retry");
                }
                backoff
            }
        };
        *self.next_attempt.lock() = Some(Instant::now() + delay);
    }

    /// Opens the file without a scan. If it needs one, this fails and the file is suspect. `prepare` runs before any
    /// operation.
    pub(super) fn open(&self, prepare: impl FnOnce(&Database) -> Result<(), redb::Error>) -> Result<(), redb::Error> {
        let opened = catch_panic(|| {
            // A crash can leave the copy behind, and a wipe would not reach it.
            let _ = fs::remove_file(self.temporary_path());
            let file = CheckedFile::open(&self.path, self.is_suspect.clone())?;
            let mut builder = self.builder();
            builder.set_repair_callback(|repair| repair.abort());
            let db = builder.create_with_backend(file.clone())?;
            prepare(&db)?;
            Ok(OpenFile { db, file })
        });
        let opened = opened.inspect_err(|error| {
            let is_missing = matches!(error, redb::Error::Io(error) if error.kind() == ErrorKind::NotFound);
            if is_missing || is_damage(error) || matches!(error, redb::Error::RepairAborted) {
                self.is_suspect.store(true, Ordering::Relaxed);
            }
        })?;
        let _exclusive = self.operations.write();
        let mut state = self.state.write();
        *state = Ok(opened);
        self.must_reopen.store(false, Ordering::Relaxed);
        Ok(())
    }

    fn builder(&self) -> redb::Builder {
        let mut builder = Database::builder();
        builder.set_cache_size(self.cache_bytes);
        builder
    }

    fn temporary_path(&self) -> PathBuf {
        self.path.with_extension("new")
    }

    /// Runs redb's integrity check on the closed file, which verifies the Merkle tree of all pages in use.
    pub(super) fn verify(&self) -> Result<Database, redb::Error> {
        if self.size_bytes() == 0 && self.path.try_exists().is_ok() {
            return Err(redb::Error::Corrupted("the file is missing or empty".into()));
        }
        let mut header = [0; BLOCK_BYTES];
        File::open(&self.path)?.read_exact_at(&mut header, 0)?;
        // A commit ends by flipping the selector to the newer one, and a crash can leave the checksum from before that.
        let is_stale = selects_older_commit(&header);
        header[COMMIT_SELECTOR_OFFSET] ^= 1;
        if is_stale && checked_file::read_checksums(&self.path).first() == Some(&checked_file::checksum(&header)) {
            return Err(redb::Error::Corrupted("its header selects the wrong commit".into()));
        }
        catch_panic(|| Ok(self.builder().set_check_integrity_on_open(true).open(&self.path)?))
    }

    /// Closes the result of [`DbFile::verify`], and computes its checksums.
    pub(super) fn accept(&self, verified: Database) -> Result<(), redb::Error> {
        verified.close()?;
        checked_file::write_checksums(&self.path)?;
        self.is_suspect.store(false, Ordering::Relaxed);
        Ok(())
    }

    /// Atomically replaces the closed file with a database that `fill` writes.
    pub(super) fn replace(
        &self,
        fill: impl FnOnce(&WriteTransaction) -> Result<(), redb::Error>,
    ) -> Result<(), redb::Error> {
        let temporary = self.temporary_path();
        let dir = self.path.parent().unwrap_or(&self.path);
        let _ = fs::remove_file(&temporary);
        let written = catch_panic(|| {
            fs::create_dir_all(dir)?;
            let db = self.builder().create(&temporary)?;
            let txn = begin(&db, Durability::Immediate)?;
            fill(&txn)?;
            txn.commit()?;
            db.close()?;
            Ok(fs::rename(&temporary, &self.path)?)
        });
        // A partial copy must not fill the WAL's disk.
        written.inspect_err(|_| drop(fs::remove_file(&temporary)))?;
        File::open(dir)?.sync_all()?;
        checked_file::write_checksums(&self.path)?;
        self.is_suspect.store(false, Ordering::Relaxed);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_that_cannot_be_examined_is_not_taken_for_a_new_one() {
        let dir = tempfile::tempdir().unwrap();
        let file = DbFile::new(dir.path().join("test.redb"), 1 << 20);
        assert!(!file.was_created());
        std::os::unix::fs::symlink(&file.path, &file.path).unwrap();
        assert!(file.was_created());
    }

    #[test]
    fn an_operation_that_always_panics_does_not_keep_the_file_closed_for_scans() {
        let scan_time = Duration::from_secs(30);
        let dir = tempfile::tempdir().unwrap();
        let file = DbFile::new(dir.path().join("test.redb"), 1 << 20);
        file.replace(|_| Ok(())).unwrap();
        file.open(|_| Ok(())).unwrap();
        file.run::<()>(|| panic!("injected")).unwrap_err();
        let began = file.begin_attempt().unwrap().checked_sub(scan_time).unwrap();
        file.accept(file.verify().unwrap()).unwrap();
        let ended = Instant::now();
        file.end_attempt(began, file.open(|_| Ok(())));
        assert!(file.next_attempt.lock().unwrap() > ended + scan_time);
    }
}
