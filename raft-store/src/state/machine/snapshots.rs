//! Builds and installs a replica's snapshots on blocking threads, and reports damage to its trees.

use super::{AppliedReplica, RaftSnapshot};
use crate::{
    metrics,
    state::{
        ReplicatedState,
        snapshot::StateSnapshot,
        store::{SnapshotData, WAL_HEADROOM_BYTES, WriteReason, Written},
    },
    storage::run_blocking,
    types::{SnapshotMeta, TypeConfig},
};
use openraft::{RaftSnapshotBuilder, storage::Snapshot};
use std::{
    io,
    sync::Arc,
    time::{Duration, Instant},
};

/// Callers retry a failed read, so a line for each could fill the disk.
const DAMAGE_LOG_INTERVAL: Duration = Duration::from_secs(60);

impl AppliedReplica {
    /// Fails with `StorageFull` if a snapshot might fill the disk. The log has `log_bytes`.
    pub(crate) fn check_snapshot_space(&self, log_bytes: u64) -> io::Result<()> {
        let store = &self.store;
        // The head that replaces a full file is smaller than it.
        let copies = if store.has_full_file() { 1 } else { 2 };
        let overlay_bytes = self.state.read().overlay_bytes();
        store
            .file
            .check_space(copies * store.file_bytes() + log_bytes.max(overlay_bytes) + WAL_HEADROOM_BYTES)
    }

    /// Runs `StoreWriter::write`, and reports a merge that failed.
    pub(crate) async fn persist(self: &Arc<Self>, reason: WriteReason) -> io::Result<Written> {
        let writer = self.store.writer().await;
        let replica = self.clone();
        run_blocking(move || {
            // A replica that caught up from the log never installs a snapshot, so its predecessor's files go here.
            let on_commit = |copy: &StateSnapshot| {
                replica.cold.note_snapshot(copy.cold().count);
                if copy.cold().count > 0 {
                    replica.cold.remove_predecessors();
                }
            };
            let written = writer.write(&replica.state, reason, on_commit)?;
            if let Some(error) = &written.merge_error {
                metrics::merge_failed();
                replica.report_damage(error);
            }
            Ok(written)
        })
        .await
    }

    /// Reports a failed access to the trees. Corruption takes the replica offline, so that another one leads and it is
    /// rebuilt. A shard's only replica keeps serving what it can read. The caller must not hold the state lock.
    pub(crate) fn report_damage(&self, error: &io::Error) {
        if block_tree::is_revoked(error) {
            return;
        }
        self.log_damage(error);
        if error.kind() != io::ErrorKind::InvalidData {
            return;
        }
        metrics::block_corrupt();
        let voters = self.store.position.lock().last_membership.voter_ids().count();
        if voters <= 1 {
            let _ = self.tree_damage.set(error.to_string());
            return;
        }
        self.note_corruption(error);
        if let Some(corruptions) = self.corruptions.get() {
            corruptions.send_modify(|count| *count += 1);
        }
    }

    fn log_damage(&self, error: &io::Error) {
        let mut logged_at = self.damage_logged_at.lock();
        if logged_at.is_none_or(|at| at.elapsed() >= DAMAGE_LOG_INTERVAL) {
            *logged_at = Some(Instant::now());
            let replica = &self.store.blocks.config().name;
            tracing::error!(%replica, %error, "cannot read or write a shard's stored records and accounts");
        }
    }

    pub(super) async fn current_snapshot(&self) -> io::Result<Option<RaftSnapshot>> {
        let store = self.store.clone();
        let found = run_blocking(move || store.current()).await;
        let found = found.inspect_err(|error| self.note_corruption(error))?;
        Ok(found.map(|(meta, snapshot)| Snapshot { meta, snapshot }))
    }

    pub(super) async fn install(self: &Arc<Self>, meta: SnapshotMeta, snapshot: SnapshotData) -> io::Result<()> {
        let cold = snapshot.file.cold;
        let prepared = match snapshot.take_prepared() {
            Some(prepared) => prepared,
            // openraft's contract lets a state machine install a snapshot that another one in its process has built.
            None => {
                let writer = self.store.writer().await;
                let trees = snapshot.trees.unwrap_or_default();
                let file = snapshot.file;
                run_blocking(move || writer.prepare_install(meta, file, |target| target.copy_from(&trees))).await?
            }
        };
        let replica = self.clone();
        let installed = run_blocking(move || {
            // The cold records are sent first, and the snapshot is unusable without them.
            replica.cold.verify_contains(&cold)?;
            prepared.commit(
                || {
                    replica.cold.note_snapshot(cold.count);
                    replica.cold.remove_predecessors();
                },
                |state| replica.replace_state(state),
            )
        });
        installed.await.inspect_err(|error| {
            if self.cold.damage().is_some() {
                self.note_corruption(error);
            }
        })
    }

    fn replace_state(&self, state: ReplicatedState) {
        let index = state.applied;
        self.captures.before_snapshot_install();
        let mut current = self.state.write();
        *current = state;
        *self.top_received_at.lock() = Instant::now();
        self.map.send_replace(current.map.clone());
        self.feed.reset(current.feed_epoch);
        self.watchers.notify_all();
        drop(current);
        self.applied.send_replace(index);
    }
}

/// Writes a snapshot of the state that the replica has when the build gets its turn.
pub(crate) struct SnapshotBuilder {
    pub(super) replica: Arc<AppliedReplica>,
}

impl RaftSnapshotBuilder<TypeConfig> for SnapshotBuilder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<RaftSnapshot, io::Error> {
        let replica = &self.replica;
        let written = replica.persist(WriteReason::Snapshot).await.map(drop);
        written.inspect_err(|error| replica.note_corruption(error))?;
        let current = replica.current_snapshot().await?;
        current.ok_or_else(|| io::Error::other("the new snapshot is missing"))
    }
}
