//! Builds and installs a replica's snapshots on blocking threads.

use super::{AppliedReplica, RaftSnapshot, StoredSnapshot};
use crate::{
    metrics::{self, DamageKind},
    state::{
        ReplicatedState,
        snapshot::StateSnapshot,
        store::{SnapshotData, WAL_HEADROOM_BYTES, WriteReason, Written},
    },
    storage::{damage::DamageOutcome, run_blocking},
    types::{SnapshotMeta, TypeConfig},
};
use openraft::{RaftSnapshotBuilder, storage::Snapshot};
use std::{io, sync::Arc, time::Instant};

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
            let written = writer.write(&replica.state, reason, |copy| replica.note_snapshot(copy))?;
            if let Some(error) = &written.merge_error {
                metrics::merge_failed();
                replica.report_damage(error);
            }
            Ok(written)
        })
        .await
    }

    /// Runs once a snapshot of `copy` is durable. Blocks.
    pub(crate) fn note_snapshot(&self, copy: &StateSnapshot) {
        self.cold.note_snapshot(copy.cold().count);
        // A replica that caught up from the log never installs a snapshot, so its predecessor's files go here.
        if (1..=self.cold.count()).contains(&copy.cold().count) {
            self.cold.remove_predecessors();
        }
    }

    pub(crate) async fn current_snapshot(&self) -> io::Result<Option<RaftSnapshot>> {
        let store = self.store.clone();
        match run_blocking(move || store.current()).await {
            Ok(Some((meta, snapshot))) => {
                return Ok(Some(Snapshot {
                    meta,
                    snapshot: Some(snapshot),
                }));
            }
            Ok(None) if !self.store.lacks_state => return Ok(None),
            Ok(None) => {}
            Err(error) if error.kind() == io::ErrorKind::InvalidData => self.damage.report(DamageKind::Snapshot, error),
            Err(error) => return Err(error),
        }
        let meta = self.store.position.lock().clone();
        Ok(Some(Snapshot { meta, snapshot: None }))
    }

    pub(crate) async fn install(self: &Arc<Self>, meta: SnapshotMeta, snapshot: SnapshotData) -> io::Result<()> {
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
        installed.await?;
        if self.damage.is_stalled() {
            self.damage.count_repaired();
            self.damage.conclude(DamageOutcome::Reopen);
        }
        Ok(())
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
    type SnapshotData = StoredSnapshot;

    async fn build_snapshot(&mut self) -> Result<RaftSnapshot, io::Error> {
        let replica = &self.replica;
        let written = replica.persist(WriteReason::Snapshot).await.map(drop);
        written.map_err(|error| replica.stop_if_corrupt(error))?;
        let current = replica.current_snapshot().await?;
        current.ok_or_else(|| io::Error::other("the new snapshot is missing"))
    }
}
