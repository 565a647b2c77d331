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
//! Unsafe recovery applies the survivor's *entire* log, committed or not. An acknowledged bid is on a majority of
//! disks, and this may be the only one left. An entry that never reached a majority is committed now, as it would be by
//! a newly elected leader that had it.
//!
//! `host::restore` and the operator decide whether a recovery is appropriate.

use super::replay::{ShardReplay, StagedAuctions};
use crate::{
    group::{GroupContext, adopt_staged_snapshot},
    state::{
        LostAuctions, ReplicatedState,
        detached::{self, DetachedStore},
        snapshot::{self, StateSnapshot},
    },
    storage::{
        cold::salvage::{UnreadableAuction, salvage},
        log_store::{LogStore, RecoveredLog},
        run_blocking,
        scratch::ScratchDir,
        snapshot::{SnapshotFile, SnapshotFormat, fields::malformed},
    },
    types::{
        LeaderId, LogEntry, LogId, LogPayload, Membership, Payload, ReplicaNode, SnapshotMeta, StoredMembership, Vote,
    },
};
use auction::{AuctionSnapshot, ColdSummary, FinalizedAuction, ShardEntry};
use block_tree::View;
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

/// Rebuilds the state of a closed replica from its snapshot, its readable cold records and its entire log. Unreadable
/// auctions are added to the state's `LostAuctions` and also returned. Changes nothing on disk.
pub(crate) async fn load_survivor(
    context: &GroupContext,
    shard: ShardId,
    log: RecoveredLog,
) -> io::Result<(ShardReplay, RecoveredLog, LostAuctions)> {
    let (file, limits) = (SnapshotFile::new(&context.snapshots, shard.0), context.limits);
    let (cold_dir, scratch) = (context.cold.clone(), context.scratch_dir());
    let block_dir = context.blocks.clone();
    run_blocking(move || {
        let mut blocks = DetachedStore::new(&scratch)?;
        let loaded = blocks.load_replica(&file, &block_dir, shard.0, log.owner().unwrap_or(0), limits)?;
        let snapshot_end = loaded.as_ref().and_then(|(meta, _)| meta.last_log_id);
        let mut state = loaded.map_or_else(|| ReplicatedState::new(limits), |(_, state)| state);
        let (cold, mut lost) = (state.shard.cold(), LostAuctions::default());
        let (mut staged, mut salvaged) = (StagedAuctions::new(scratch)?, ColdSummary::default());
        if cold.count > 0 {
            let each = |auction: FinalizedAuction| {
                // The numbers must stay consecutive, although some auctions may have been lost.
                let renumbered = AuctionSnapshot {
                    finalized: Some(salvaged.count),
                    ..auction.snapshot()
                };
                let auction = FinalizedAuction::from_snapshot(renumbered).map_err(|invalid| malformed(invalid.0))?;
                salvaged = salvaged.plus(auction.digest());
                staged.push(&auction)
            };
            let gaps = salvage(&cold_dir, shard.0, log.owner().unwrap_or(0), &cold, each)?;
            let captured = StateSnapshot::capture(&state).with_cold(salvaged);
            state = captured.into_state(limits)?;
            record_lost(&mut lost, &gaps);
            record_lost(&mut state.lost_auctions, &gaps);
        }
        let mut survivor = ShardReplay::new(state, staged, blocks);
        for entry in log.entries_after(snapshot_end) {
            replay(&mut survivor, entry)?;
        }
        Ok((survivor, log, lost))
    })
    .await
}

/// Lists the unreadable cold auctions of an open or closed replica. Those paged out since its snapshot are in its log.
pub(crate) async fn unreadable_auctions(
    context: &GroupContext,
    shard: ShardId,
    replica: u64,
) -> io::Result<LostAuctions> {
    let (file, cold_dir) = (SnapshotFile::new(&context.snapshots, shard.0), context.cold.clone());
    run_blocking(move || {
        let cold = file
            .read()?
            .map_or_else(ColdSummary::default, |(_, stored)| stored.cold);
        let mut lost = LostAuctions::default();
        record_lost(&mut lost, &salvage(&cold_dir, shard.0, replica, &cold, |_| Ok(()))?);
        Ok(lost)
    })
    .await
}

/// Reads every block of a replica, so that damage refuses a recovery before the shard goes offline. `open` has the trees
/// of a replica that is running, whose files may change.
pub(crate) async fn verify_blocks(
    context: &GroupContext,
    shard: ShardId,
    replica: u64,
    open: Option<View>,
) -> io::Result<()> {
    let context = context.clone();
    run_blocking(move || {
        let file = SnapshotFile::new(&context.snapshots, shard.0);
        // An older snapshot holds all its data itself.
        if file
            .read()?
            .is_none_or(|(_, stored)| stored.format != SnapshotFormat::Head)
        {
            return Ok(());
        }
        if let Some(trees) = open {
            let verify = |name: &String| trees.tree(name).verify(None, None, u64::MAX).map(drop);
            match trees.names().iter().try_for_each(verify) {
                // The fence of an earlier attempt has closed the replica meanwhile.
                Err(error) if block_tree::is_revoked(&error) => {}
                result => return result,
            }
        }
        let mut copy = DetachedStore::new(&context.scratch_dir())?;
        copy.load_replica(&file, &context.blocks, shard.0, replica, context.limits)
            .map(drop)
    })
    .await
}

fn record_lost(lost: &mut LostAuctions, gaps: &[UnreadableAuction]) {
    for UnreadableAuction { auction, reason } in gaps {
        match auction {
            Some(auction) => drop(lost.auctions.insert(auction.clone(), reason.clone())),
            None => lost.unnamed += 1,
        }
    }
}

fn replay(survivor: &mut ShardReplay, entry: &LogEntry) -> io::Result<()> {
    let (state, index) = (&survivor.state, entry.log_id.index);
    if index <= state.applied && state.applied > 0 {
        return Ok(());
    }
    // An empty state accepts any first index, because a group's log starts with its membership entry.
    let next = if state.applied == 0 { index } else { state.applied + 1 };
    if index != next {
        let text = format!("entries {}..{index} are missing from the log", state.applied + 1);
        return Err(io::Error::new(io::ErrorKind::InvalidData, text));
    }
    match &entry.payload {
        // Drop commands on lost auctions: a finalized auction would have ignored them, and they must not recreate it.
        LogPayload::Normal(encoded) => match encoded.payload() {
            Payload::Entry { entry, .. } if refers_to_lost(entry, &state.lost_auctions) => {
                let mut entry = (**entry).clone();
                entry
                    .commands
                    .retain(|stamped| !state.lost_auctions.auctions.contains_key(&stamped.command.auction));
                survivor.apply_payload(&Payload::entry(entry))?;
            }
            payload => survivor.apply_payload(payload)?,
        },
        LogPayload::Blank | LogPayload::Membership(_) => {}
    }
    survivor.state.applied = index;
    Ok(())
}

fn refers_to_lost(entry: &ShardEntry, lost: &LostAuctions) -> bool {
    let mut commands = entry.commands.iter();
    commands.any(|stamped| lost.auctions.contains_key(&stamped.command.auction))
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
    verify_blocks(context, shard, replica.0, None).await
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
