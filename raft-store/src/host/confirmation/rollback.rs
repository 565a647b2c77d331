//! Detects that this node has started without writes that it had synced, so that an operator learns of it.
//!
//! Confirmation makes such a start safe whether or not it is detected. A shorter log alone proves nothing, because the
//! replica may have lagged. So each node's heartbeats say how far its WAL is synced, and its peers return the last such
//! mark with their positions. They store the marks, which covers a restart of all nodes.
//!
//! The marks are stored once a second, without an fsync. If all nodes restart, a rollback that the stored marks have
//! missed too goes unreported.

use crate::{
    host::{Host, HostInner},
    liveness::{NodeLiveness, wal_marks::WalMarks},
    metrics::{self, DamageKind},
    storage::run_blocking,
};
use disk::{AnyDisk, Disk as _, DiskFile as _};
use erased::JoinSetExt as _;
use placement::ShardId;
use proto::raft::v1 as pb;
use std::{
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

const MARKS_FILE: &str = "wal-marks";
/// A shorter rollback during a restart of all nodes may go unnoticed.
const STORE_INTERVAL: Duration = Duration::from_secs(1);

/// Whether this process has started from a rolled-back disk. It is counted once.
#[derive(Default)]
pub(super) struct Rollback {
    is_found: AtomicBool,
    is_repaired: AtomicBool,
}

impl Rollback {
    /// Compares the WAL with a peer's mark of it.
    pub(super) fn check_mark(&self, inner: &HostInner, mark: pb::WalMark) {
        let meta = inner.replica(ShardId::META);
        let is_same_wal = meta.is_some_and(|meta| meta.group.id == mark.meta_replica);
        if is_same_wal && inner.context.wal.opened_without(mark.batch) {
            self.report();
        }
    }

    pub(super) fn report(&self) {
        if !self.is_found.swap(true, Ordering::Relaxed) {
            metrics::rollback();
            DamageKind::Rollback.count_found();
            tracing::warn!(
                "this node has started without writes that it had synced, and gets them again from its peers. Its disk \
                 was rolled back, or does not keep synced writes"
            );
        }
    }

    /// Call it while every replica has caught up.
    pub(super) fn note_caught_up(&self) {
        if self.is_found.load(Ordering::Relaxed) && !self.is_repaired.swap(true, Ordering::Relaxed) {
            DamageKind::Rollback.count_repaired();
        }
    }
}

impl Host {
    /// Whether a peer has shown that this process started without writes that an earlier one had synced.
    #[must_use]
    pub fn was_rolled_back(&self) -> bool {
        self.inner.confirmations.rollback.is_found.load(Ordering::Relaxed)
    }
}

/// Loads the peers' marks, and starts the task that stores them. Must run before the node serves its peers.
pub(in crate::host) async fn keep_wal_marks(inner: &HostInner) {
    let disk = inner.context.snapshots.disk.clone();
    let path = inner.options.dir.join(MARKS_FILE);
    let (source, file) = (disk.clone(), path.clone());
    let stored = run_blocking(move || source.read(&file)).await.unwrap_or_default();
    *inner.liveness.wal_marks.lock() = WalMarks::decode(&stored);
    let task = store_marks(inner.liveness.clone(), disk, path);
    inner.tasks.lock().spawn_boxed(task);
}

/// Overwrites the file without an fsync, which would compete with the WAL's. An older mark is still true.
async fn store_marks(liveness: Arc<NodeLiveness>, disk: AnyDisk, path: PathBuf) {
    let mut stored = liveness.wal_marks.lock().encode();
    loop {
        tokio::time::sleep(STORE_INTERVAL).await;
        let current = liveness.wal_marks.lock().encode();
        if current == stored {
            continue;
        }
        let (disk, path, bytes) = (disk.clone(), path.clone(), current.clone());
        let write = move || disk.open(&path).or_else(|_| disk.create(&path))?.write_at(&bytes, 0);
        match run_blocking(write).await {
            Ok(()) => stored = current,
            Err(error) => tracing::debug!(%error, "cannot store the peers' WAL marks"),
        }
    }
}
