//! Reads the state of a surviving replica for an unsafe recovery, and lists what is unreadable. It changes no file.
//!
//! The survivor's *entire* log is applied, committed or not. An acknowledged bid is on a majority of disks, and this may
//! be the only one left. An entry that never reached a majority is committed now, as it would be by a newly elected
//! leader that had it.

use super::{
    checkpoint::LostRange,
    replay::{ShardReplay, StagedAuctions},
};
use crate::{
    group::GroupContext,
    state::{
        LostAuctions, ReplicatedState,
        detached::{DetachedStore, LoadedReplica},
        snapshot::{self, StateSnapshot, TABLES},
        store::ReplicaStore,
    },
    storage::{
        cold::salvage::{UnreadableAuction, salvage},
        log_store::RecoveredLog,
        run_blocking,
        snapshot::{SnapshotFile, SnapshotFormat, fields::malformed},
    },
    types::{LogEntry, LogPayload, Payload, SnapshotMeta},
};
use auction::{AuctionSnapshot, ColdSummary, FinalizedAuction, ShardEntry};
use block_tree::{Store, UnreadableBlock};
use placement::ShardId;
use std::{io, sync::Arc};

/// Rebuilds the state of a closed replica from its snapshot, its readable blocks and cold records, and its entire log.
/// Also returns what is unreadable. The state's `LostAuctions` get the auctions among that.
pub(crate) async fn load(
    context: &GroupContext,
    shard: ShardId,
    log: RecoveredLog,
) -> io::Result<(ShardReplay, RecoveredLog, LostAuctions)> {
    let context = context.clone();
    run_blocking(move || {
        let replica = log.owner().unwrap_or(0);
        let scratch = context.scratch_dir();
        let file = SnapshotFile::new(&context.snapshots, shard.0);
        let mut blocks = DetachedStore::new(&scratch)?;
        let loaded = blocks.load_replica(&file, context.blocks.config(shard.0, replica), context.limits)?;
        let LoadedReplica {
            meta,
            mut state,
            unreadable,
        } = loaded.unwrap_or_else(|| LoadedReplica {
            meta: SnapshotMeta::default(),
            state: ReplicatedState::new(context.limits),
            unreadable: Vec::new(),
        });
        let mut staged = StagedAuctions::new(scratch.clone())?;
        let mut salvaged = ColdSummary::default();
        let gaps = salvage(&context.cold, shard.0, replica, &state.shard.cold(), |auction| {
            // The numbers must stay consecutive, although some auctions may have been lost.
            let renumbered = AuctionSnapshot {
                finalized: Some(salvaged.count),
                ..auction.snapshot()
            };
            let auction = FinalizedAuction::from_snapshot(renumbered).map_err(|invalid| malformed(invalid.0))?;
            salvaged = salvaged.plus(auction.digest());
            staged.push(&auction)
        })?;
        let mut lost = LostAuctions {
            keys: describe(&unreadable),
            ..LostAuctions::default()
        };
        record_lost(&mut lost, &gaps);
        record_lost(&mut state.lost_auctions, &gaps);
        let captured = StateSnapshot::capture(&state).with_cold(salvaged);
        drop(state);
        let mut survivor = if unreadable.is_empty() {
            ShardReplay::new(captured.into_state(context.limits)?, staged, blocks)
        } else {
            ShardReplay::from_partial(captured, staged, LostRange::of_blocks(&unreadable), &scratch)?
        };
        for entry in log.entries_after(meta.last_log_id) {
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

/// Reads every block of a replica, and describes the keys of the unreadable ones. `open` is the store of a replica that
/// is running, whose files may change.
pub(crate) async fn unreadable_keys(
    context: &GroupContext,
    shard: ShardId,
    replica: u64,
    open: Option<Arc<ReplicaStore>>,
) -> io::Result<Vec<String>> {
    if let Some(store) = open.filter(|store| !store.has_full_file()) {
        let writer = store.writer().await;
        store.blocks.suspect_all_packs();
        match run_blocking(move || writer.find_lost_blocks()).await {
            // The fence of an earlier attempt has closed the replica meanwhile.
            Err(error) if block_tree::is_revoked(&error) => {}
            found => return Ok(describe(&found?.blocks)),
        }
    }
    let file = SnapshotFile::new(&context.snapshots, shard.0);
    let config = context.blocks.config(shard.0, replica);
    run_blocking(move || {
        // An older snapshot holds all its data itself.
        let Some((_, stored)) = file.read()?.filter(|(_, stored)| stored.format == SnapshotFormat::Head) else {
            return Ok(Vec::new());
        };
        let blocks = Store::open_read_only(config, &snapshot::read_head(&stored)?.block_store)?;
        blocks.suspect_all_packs();
        Ok(describe(&blocks.find_unreadable(&TABLES)?))
    })
    .await
}

fn describe(blocks: &[UnreadableBlock]) -> Vec<String> {
    LostRange::of_blocks(blocks).iter().map(LostRange::to_string).collect()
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
