//! A replica's files: opens them consistently with each other, and writes them outside openraft's snapshot cycle.
//!
//! Such a write can leave the snapshot ahead of the one that openraft knows, which only delays a purge. It sends no
//! message, so it does not wake a quiesced shard.

use super::{Group, GroupContext, GroupOpenError};
use crate::{
    state::{
        ReplicatedState,
        machine::StateMachine,
        snapshot::StateSnapshot,
        store::{ReplicaStore, StoreOptions, WriteReason, Written},
    },
    storage::{
        cold::ColdStore,
        log_store::{LogStore, RecoveredLog},
        run_blocking,
        snapshot::{SnapshotDir, SnapshotFile},
    },
};
use placement::ShardId;
use std::io;

impl Group {
    /// Makes the applied state durable, and returns it. A failed merge is an error too.
    pub(crate) async fn persist(&self, reason: WriteReason) -> io::Result<StateSnapshot> {
        self.replica.check_snapshot_space(self.log.bytes())?;
        let Written { copy, merge_error } = self.replica.persist(reason).await?;
        merge_error.map_or(Ok(copy), Err)
    }

    /// A copy of the state with every entry that was applied before the call. Its overlays are empty, unless they
    /// cannot be merged: a full or failing disk is a reason to take a backup.
    pub(crate) async fn merged_snapshot(&self) -> io::Result<StateSnapshot> {
        let has_overlay = self.replica.state.read().overlay_bytes() > 0;
        if has_overlay {
            match self.persist(WriteReason::Merge).await {
                Ok(copy) => return Ok(copy),
                Err(error) if self.stopping.is_cancelled() => return Err(error),
                Err(error) => {
                    tracing::warn!(shard = self.shard.0, %error, "copying a shard without merging its changes");
                }
            }
        }
        Ok(StateSnapshot::capture(&self.replica.state.read()))
    }

    /// Reads the snapshot file again, and checks its checksum.
    pub(crate) async fn verify_snapshot_file(&self) -> io::Result<()> {
        let store = self.replica.store.clone();
        let must_exist = store.file_bytes() > 0;
        let exists = run_blocking(move || Ok(store.file.read()?.is_some())).await?;
        if must_exist && !exists && !self.stopping.is_cancelled() {
            return Err(io::Error::new(
                io::ErrorKind::InvalidData,
                "the snapshot file is missing",
            ));
        }
        Ok(())
    }
}

/// Loads the replica's snapshot, and opens its log and cold store consistently with it.
pub(super) async fn open_storage(
    context: &GroupContext,
    shard: ShardId,
    id: u64,
    recovered: Option<RecoveredLog>,
) -> Result<(LogStore, StateMachine), GroupOpenError> {
    let opened = async {
        let (store, state) = open_store(context, shard, id, recovered.as_ref()).await?;
        let summary = state.shard.cold();
        let cold_dir = context.cold.clone();
        let cold = run_blocking(move || ColdStore::open(&cold_dir, shard.0, id, &summary)).await?;
        io::Result::Ok((store, state, cold))
    };
    let (store, state, cold) = match opened.await {
        Ok(opened) => opened,
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            let reason = error.to_string();
            return Err(GroupOpenError::Corrupt(
                reason.clone(),
                recovered.map(|recovered| recovered.mark_corrupt(&reason)),
            ));
        }
        Err(error) => return Err(error.to_string().into()),
    };
    let log = LogStore::open(shard.0, id, context.wal.clone(), recovered, &context.raft).await;
    let log = log.map_err(|error| error.to_string())?;
    let snapshot = store.position.lock().last_log_id;
    log.reconcile(snapshot).await.map_err(|error| error.to_string())?;
    Ok((log.clone(), StateMachine::new(log, store, state, cold)))
}

/// Removes what earlier replicas have left, loads the snapshot, and checks that it covers the purged log.
/// `InvalidData` means that the replica is corrupt.
async fn open_store(
    context: &GroupContext,
    shard: ShardId,
    id: u64,
    recovered: Option<&RecoveredLog>,
) -> io::Result<(ReplicaStore, ReplicatedState)> {
    let own_log = recovered.filter(|log| log.owner() == Some(id));
    let is_new = own_log.is_none();
    let purged = own_log.and_then(RecoveredLog::purged);
    let snapshots = context.snapshots.clone();
    let blocks = context.blocks.clone();
    let options = StoreOptions {
        limits: context.limits,
        merge_bytes: context.raft.merge_bytes,
        low_water_bytes: context.low_water_bytes,
    };
    run_blocking(move || {
        let file = SnapshotFile::new(&snapshots, shard.0);
        if is_new {
            file.remove()?;
            snapshots.remove_transfers(shard.0)?;
        } else {
            adopt_staged_snapshot(&snapshots, shard, id)?;
        }
        blocks.remove_packs(|group, replica| group == shard.0 && replica < id)?;
        ReplicaStore::open(file, blocks.config(shard.0, id), options, |snapshot| {
            if purged <= snapshot {
                return Ok(());
            }
            let problem = if snapshot.is_some() { "outdated" } else { "missing" };
            let reason = format!(
                "[log_without_snapshot] shard {}: the snapshot in {} is {problem}, and replica {id}'s log no longer has \
                 the entries that it covered",
                shard.0,
                snapshots.dir.display()
            );
            Err(io::Error::new(io::ErrorKind::InvalidData, reason))
        })
    })
    .await
}

/// Renames the snapshot that a restore staged for `replica` to the group's snapshot file, unless that is done already.
pub(crate) fn adopt_staged_snapshot(dir: &SnapshotDir, shard: ShardId, replica: u64) -> io::Result<()> {
    match SnapshotFile::staged(dir, shard.0, replica).read()? {
        Some((_, stored)) => {
            dir.remove_transfers(shard.0)?;
            SnapshotFile::new(dir, shard.0).install(&stored, || ())
        }
        None => Ok(()),
    }
}
