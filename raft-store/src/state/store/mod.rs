//! A replica's durable state: its snapshot file, and the packs that hold its trees.
//!
//! ```text
//!   1. merge the overlays into the trees, if that is due; sync the packs     no effect yet
//!   2. write and sync the new file; rename it; sync the directory            the only commit point
//!   3. switch the readers to the new trees                                   replaced blocks may now be zeroed
//! ```
//!
//! Snapshots, merges, installs and erasure all need the replica's one `StoreWriter`. It copies the state only once it
//! has its turn, so an older snapshot never replaces a newer one. None of them needs a new log entry.
//!
//! The file of a release up to 0.4.0 has all of the state, and `open` derives the packs from it. Converting a replica is
//! therefore only writing a head.

mod install;
mod open;
mod refill;
#[cfg(test)]
mod tests;
mod writer;

use crate::{
    storage::snapshot::{SnapshotFile, SnapshotFormat, VerifiedSnapshot},
    types::SnapshotMeta,
};
use auction::RejectionLimits;
use block_tree::{Prepared, Store, Transaction, View};
use parking_lot::Mutex;
use std::{fmt, io, sync::Arc};
use tokio::sync::OwnedMutexGuard;

pub(crate) use refill::{LostBlocks, RangeRead};
pub(crate) use writer::{WriteReason, Written};

/// Disk space that a snapshot must leave free for the WAL.
pub(crate) const WAL_HEADROOM_BYTES: u64 = 1024 * 1024;

/// A snapshot as openraft passes it around. Cheap to clone.
#[derive(Clone)]
pub(crate) struct SnapshotData {
    pub(crate) file: Arc<VerifiedSnapshot>,
    /// The pinned trees of a local head. `None` for an older version, and for a received snapshot.
    pub(crate) trees: Option<View>,
    prepared: Arc<Mutex<Option<install::PreparedInstall>>>,
}

impl fmt::Debug for SnapshotData {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.file.fmt(f)
    }
}

/// The settings of a `ReplicaStore`.
#[derive(Clone, Copy)]
pub(crate) struct StoreOptions {
    pub(crate) limits: RejectionLimits,
    /// `RaftOptions::merge_bytes`.
    pub(crate) merge_bytes: u64,
    /// Free bytes that must remain after an install.
    pub(crate) low_water_bytes: u64,
}

/// One replica's snapshot file and packs.
pub(crate) struct ReplicaStore {
    pub(crate) file: SnapshotFile,
    pub(crate) blocks: Store,
    /// The last applied log id and the membership. The state machine holds the lock while it applies an entry, and
    /// takes it before the state's.
    pub(crate) position: Mutex<SnapshotMeta>,
    /// The snapshot was corrupt at the start, so the state is empty although `position` is not.
    pub(crate) lacks_state: bool,
    options: StoreOptions,
    turn: Arc<tokio::sync::Mutex<()>>,
    /// The file as it was last loaded, written or installed.
    current: Mutex<Option<(SnapshotMeta, SnapshotData)>>,
}

/// The exclusive right to change a replica's files. Its methods block.
pub(crate) struct StoreWriter {
    store: Arc<ReplicaStore>,
    _turn: OwnedMutexGuard<()>,
}

impl ReplicaStore {
    /// Waits for the previous writer.
    pub(crate) async fn writer(self: &Arc<Self>) -> StoreWriter {
        StoreWriter {
            _turn: self.turn.clone().lock_owned().await,
            store: self.clone(),
        }
    }

    /// The snapshot to send to a peer. Entries are not applied during this call, so it reads only a suspect file.
    pub(crate) fn current(&self) -> io::Result<Option<(SnapshotMeta, SnapshotData)>> {
        let current = self.current.lock().clone();
        if let Some((_, snapshot)) = &current {
            self.file.verify_if_suspect(&snapshot.file)?;
        }
        Ok(current)
    }

    /// The size of the snapshot file, or 0 if there is none.
    pub(crate) fn file_bytes(&self) -> u64 {
        self.current
            .lock()
            .as_ref()
            .map_or(0, |(_, snapshot)| snapshot.file.size)
    }

    /// Whether the snapshot file repeats the contents of the trees.
    pub(crate) fn has_full_file(&self) -> bool {
        let current = self.current.lock();
        current
            .as_ref()
            .is_some_and(|(_, snapshot)| snapshot.file.format != SnapshotFormat::Head)
    }

    /// Fails all later reads and writes, because the files may soon belong to another replica. Blocks.
    pub(crate) fn close(&self) {
        self.blocks.close();
        self.file.close();
    }

    /// Renames a synced file into place, and commits its trees. `on_success` is as in `SnapshotFile::install`.
    fn commit(
        &self,
        meta: SnapshotMeta,
        file: Arc<VerifiedSnapshot>,
        prepared: Prepared,
        on_success: impl FnOnce(),
    ) -> io::Result<View> {
        // After an error, a crash may leave either file. Dropping `prepared` keeps the trees of both valid.
        self.file.install(&file, on_success)?;
        let trees = prepared.commit();
        self.set_current(meta, file, &trees);
        Ok(trees)
    }

    fn set_current(&self, meta: SnapshotMeta, file: Arc<VerifiedSnapshot>, trees: &View) {
        let snapshot = SnapshotData {
            trees: (file.format == SnapshotFormat::Head).then(|| trees.clone()),
            file,
            prepared: Arc::default(),
        };
        // Closing a large deleted file is slow, so it happens outside the lock.
        let replaced = self.current.lock().replace((meta, snapshot));
        drop(replaced);
    }

    fn reclaim(&self) {
        if let Err(error) = self.blocks.reclaim() {
            tracing::debug!(%error, "cannot free the space of replaced blocks; the next snapshot tries again");
        }
    }
}

/// Begins a transaction that fails with `StorageFull` rather than use the disk's last `reserved_bytes`.
fn begin_transaction(blocks: &Store, file: &SnapshotFile, reserved_bytes: u64) -> io::Result<Transaction> {
    let mut transaction = blocks.begin()?;
    let file = file.clone();
    transaction.set_throttle(move |bytes| file.check_space(reserved_bytes.saturating_add(bytes as u64)));
    Ok(transaction)
}

fn is_out_of_space(error: &io::Error) -> bool {
    matches!(error.kind(), io::ErrorKind::StorageFull | io::ErrorKind::QuotaExceeded)
}
