//! A replica's files: opens them consistently with each other, and writes them outside openraft's snapshot cycle.
//!
//! Such a write can leave the snapshot ahead of the one that openraft knows, which only delays a purge. It sends no
//! message, so it does not wake a quiesced shard.

use super::{Group, GroupContext, GroupOpenError};
use crate::{
    metrics::{self, DamageKind},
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
    types::LogId,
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

/// A replica's snapshot, packs and cold store.
struct OpenedFiles {
    store: ReplicaStore,
    state: ReplicatedState,
    cold: ColdStore,
    /// Why the replica cannot apply its log.
    stall_cause: Option<io::Error>,
}

/// Loads the replica's snapshot, and opens its log and cold store consistently with it.
pub(super) async fn open_storage(
    context: &GroupContext,
    shard: ShardId,
    id: u64,
    recovered: Option<RecoveredLog>,
    has_peers: bool,
) -> Result<(LogStore, StateMachine), GroupOpenError> {
    let own_log = recovered.as_ref().filter(|log| log.owner() == Some(id));
    let opener = FileOpener {
        context: context.clone(),
        shard,
        id,
        is_new: own_log.is_none(),
        purged: own_log.and_then(RecoveredLog::purged),
        may_stall: has_peers && own_log.is_some(),
    };
    let OpenedFiles {
        store,
        state,
        cold,
        stall_cause,
    } = match run_blocking(move || opener.open()).await {
        Ok(opened) => opened,
        Err(error) if error.kind() == io::ErrorKind::InvalidData => {
            let reason = error.to_string();
            return Err(GroupOpenError::Corrupt(
                reason.clone(),
                recovered.map(|recovered| Box::new(recovered.mark_corrupt(&reason))),
            ));
        }
        Err(error) => return Err(error.to_string().into()),
    };
    let log = LogStore::open(shard.0, id, context.wal.clone(), recovered, &context.raft).await;
    let log = log.map_err(|error| error.to_string())?;
    let snapshot = store.position.lock().last_log_id;
    log.reconcile(snapshot).await.map_err(|error| error.to_string())?;
    let machine = StateMachine::new(log.clone(), store, state, cold);
    if let Some(cause) = stall_cause {
        machine.replica().stall(&cause);
    }
    Ok((log, machine))
}

/// Opens one replica's files. Its methods block, and `InvalidData` means that the replica is corrupt.
struct FileOpener {
    context: GroupContext,
    shard: ShardId,
    id: u64,
    is_new: bool,
    /// The last entry that the log no longer has.
    purged: Option<LogId>,
    /// A peer can send what is corrupt.
    may_stall: bool,
}

impl FileOpener {
    fn open(&self) -> io::Result<OpenedFiles> {
        let (cold_dir, shard) = (&self.context.cold, self.shard.0);
        let is_marked = cold_dir.load_mark(shard, self.id)?;
        let file = SnapshotFile::new(&self.context.snapshots, shard);
        let mut finding = None;
        let (store, state) = match self.open_store(file.clone()) {
            Ok(opened) => opened,
            Err(error) => {
                finding = Some(self.tolerate(DamageKind::Snapshot, error)?);
                let config = self.context.blocks.config(shard, self.id);
                ReplicaStore::without_state(file, config, self.options(), self.purged)
            }
        };
        let unopened = || ColdStore::unopened(cold_dir, shard, self.id);
        // Without the snapshot's count, opening would truncate records that may be the last good copies.
        let cold = match (!store.lacks_state).then(|| ColdStore::open(cold_dir, shard, self.id, &state.shard.cold())) {
            Some(Ok(cold)) => cold,
            Some(Err(error)) => {
                finding = Some(self.tolerate(DamageKind::ColdIndex, error)?);
                unopened()
            }
            None => unopened(),
        };
        if let Some((kind, error)) = &finding {
            cold.damage.report(*kind, error);
        }
        if store.blocks.has_suspect_packs() {
            metrics::block_corrupt();
            let cause = format!("a pack of {} is missing or truncated", store.blocks.config().name);
            tracing::error!(shard, "{cause}");
            cold.damage.report(DamageKind::Block, cause);
        }
        if is_marked {
            cold.damage.search_everything();
        }
        Ok(OpenedFiles {
            store,
            state,
            cold,
            stall_cause: finding.map(|(_, error)| error),
        })
    }

    /// Fails with `error`, unless the replica can start in spite of it.
    fn tolerate(&self, kind: DamageKind, error: io::Error) -> io::Result<(DamageKind, io::Error)> {
        if error.kind() != io::ErrorKind::InvalidData {
            return Err(error);
        }
        if self.may_stall {
            return Ok((kind, error));
        }
        kind.count_found();
        Err(error)
    }

    fn options(&self) -> StoreOptions {
        StoreOptions {
            limits: self.context.limits,
            merge_bytes: self.context.raft.merge_bytes,
            low_water_bytes: self.context.low_water_bytes,
        }
    }

    /// Removes what earlier replicas have left, loads the snapshot, and checks that it covers the purged log.
    fn open_store(&self, file: SnapshotFile) -> io::Result<(ReplicaStore, ReplicatedState)> {
        let FileOpener { shard, id, purged, .. } = *self;
        let GroupContext { snapshots, blocks, .. } = &self.context;
        if self.is_new {
            file.remove()?;
            snapshots.remove_transfers(shard.0)?;
        } else {
            adopt_staged_snapshot(snapshots, shard, id)?;
        }
        blocks.remove_packs(|group, replica| group == shard.0 && replica < id)?;
        ReplicaStore::open(file, blocks.config(shard.0, id), self.options(), |snapshot| {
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
    }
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
