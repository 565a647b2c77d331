//! Restore and unsafe recovery on disk: recreates a shard as a new single-voter group, like etcd's `force-new-cluster`.
//!
//! ```text
//!   a backup, or a surviving replica's data --> ReplicatedState, with a new feed epoch and a recorded history gap
//!     --> cold files, packs, shard-0007.plant-31          durable, but no effect yet
//!     --> WAL: replica 31, vote, purge to the snapshot    one write, the commit point: this node is now replica 31
//!     --> shard-0007.snap                                 by renaming; retried whenever replica 31 opens
//! ```
//!
//! A `placement::RecoveryFence` keeps the shard closed meanwhile, so the replica sends nothing until all of
//! this is durable. After a crash between any two steps, running `write_single_voter_replica` again completes the rest.
//!
//! `host::restore` and the operator decide whether a recovery is appropriate.

use super::{replay::ShardReplay, survivor};
use crate::{
    group::{GroupContext, adopt_staged_snapshot},
    state::{detached, snapshot},
    storage::{
        log_store::{LogStore, RecoveredLog},
        run_blocking,
        scratch::ScratchDir,
        snapshot::{SnapshotFile, fields::malformed},
    },
    types::{LeaderId, LogId, Membership, ReplicaNode, SnapshotMeta, StoredMembership, Vote},
};
use disk::AnyDisk;
use openraft::vote::RaftLeaderId;
use placement::{NodeId, ReplicaId, ShardId};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

impl GroupContext {
    /// Temporary files go to the data directory, because a container's `/tmp` is often small or in memory.
    pub(crate) fn scratch_dir(&self) -> ScratchDir {
        if matches!(self.snapshots.disk, AnyDisk::Os) {
            ScratchDir::in_data_dir(self.snapshots.dir.clone(), self.low_water_bytes)
        } else {
            ScratchDir::system()
        }
    }
}

/// Writes `source` to this node's disk as the only replica of its group, and returns the new log.
pub(crate) async fn write_single_voter_replica(
    context: &GroupContext,
    shard: ShardId,
    (node, replica): (NodeId, ReplicaId),
    source: ShardReplay,
    before: Option<&RecoveredLog>,
) -> io::Result<RecoveredLog> {
    let ShardReplay { mut state, cold, .. } = source;
    let has_lost_auctions = !state.lost_auctions.is_empty();
    // Exceed every term seen on this node, because the shard's leader epochs must never go back.
    let term = state.shard.epoch().term.max(before.map_or(0, RecoveredLog::term)) + 1;
    let leader_id = LeaderId::new(term, replica.0);
    let last = LogId {
        leader_id,
        index: state.applied.max(1),
    };
    let members = Membership::new(
        vec![BTreeSet::from([replica.0])],
        BTreeMap::from([(replica.0, ReplicaNode(node.0))]),
    );
    let members = members.map_err(|error| io::Error::other(error.to_string()))?;
    let meta = SnapshotMeta {
        last_log_id: Some(last),
        last_membership: StoredMembership::new(Some(last), members),
    };
    let staged = SnapshotFile::staged(&context.snapshots, shard.0, replica.0);
    let (cold_dir, block_dir) = (context.cold.clone(), context.blocks.clone());
    run_blocking(move || {
        cold.store.copy_to(&cold_dir, shard.0, replica.0)?;
        drop(cold);
        state.applied = last.index;
        // The new group may use terms that the old one skipped.
        state.term_jumps.clear();
        detached::write_replica(&state, &meta, &staged, &block_dir, shard.0, replica.0)
    })
    .await?;
    let vote = Vote {
        leader_id,
        committed: true,
    };
    let log = LogStore::init_restored(shard.0, &context.wal, replica.0, vote, last).await?;
    let owned = context.clone();
    run_blocking(move || {
        adopt_staged_snapshot(&owned.snapshots, shard, replica.0)?;
        if has_lost_auctions {
            keep_lost_files(&owned, shard, replica);
        }
        Ok(())
    })
    .await?;
    Ok(log)
}

/// Repeats the steps of `write_single_voter_replica` after its commit point.
pub(crate) async fn resume_written_replica(
    context: &GroupContext,
    shard: ShardId,
    replica: ReplicaId,
) -> io::Result<()> {
    let (owned, file) = (context.clone(), SnapshotFile::new(&context.snapshots, shard.0));
    run_blocking(move || {
        adopt_staged_snapshot(&owned.snapshots, shard, replica.0)?;
        if let Some((_, stored)) = file.read()?
            && snapshot::has_lost_auctions(&stored)?
        {
            keep_lost_files(&owned, shard, replica);
        }
        Ok(())
    })
    .await?;
    // A repeated restore rewrites the packs, and may have been interrupted too.
    match survivor::unreadable_keys(context, shard, replica.0, None)
        .await?
        .first()
    {
        Some(range) => Err(malformed(format_args!("the new replica cannot read its {range}"))),
        None => Ok(()),
    }
}

/// The old cold files are the last copy of lost auctions, and the new replica would delete them when it opens.
fn keep_lost_files(context: &GroupContext, shard: ShardId, replica: ReplicaId) {
    if let Err(error) = context.cold.quarantine_predecessors(shard.0, replica.0) {
        tracing::error!(shard = shard.0, %error, "failed to set aside the files of lost auctions");
    }
}

/// Whether the log shows that `replica` was restored on this node.
pub(crate) fn is_restored(log: Option<&RecoveredLog>, replica: ReplicaId) -> bool {
    log.is_some_and(|log| log.owner() == Some(replica.0) && log.purged().is_some() && log.term() > 0)
}
