//! Restore and unsafe recovery on disk: recreates a shard as a new single-voter group, like etcd's `force-new-cluster`.
//!
//! ```text
//!   a backup, or a surviving replica's data --> State, with a new feed epoch and a recorded history gap
//!     --> shard-0007.plant-31 (staged, durable)           no effect yet
//!     --> WAL: replica 31, vote, purge to the snapshot    one write, the commit point: this node is now replica 31
//!     --> shard-0007.snap                                 by renaming; retried whenever replica 31 opens
//! ```
//!
//! A recovery fence (`placement::Seal`) keeps the shard closed meanwhile, so the replica sends nothing until all of
//! this is durable. After a crash between any two steps, running `plant` again completes the rest.
//!
//! Unsafe recovery applies the survivor's *entire* log, committed or not. An acknowledged bid is on a majority of
//! disks, and this may be the only one left. An entry that never reached a majority is committed now, as it would be by
//! a newly elected leader that had it.
//!
//! `host::refound` and the operator decide whether a recovery is appropriate.

use crate::{
    cold::salvage::{Gap, salvage},
    group::Ground,
    log_store::{Found, LogStore},
    snapshot::{self, Image, SnapshotFile},
    state::{Lost, State},
    state_machine::blocking,
    types::{Home, LeaderId, LogEntry, LogId, LogPayload, Membership, Payload, SnapshotMeta, StoredMembership, Vote},
};
use auction::{Cold, Entry, Settled};
use openraft::vote::RaftLeaderId;
use placement::{NodeId, ReplicaId, ShardId};
use std::{
    collections::{BTreeMap, BTreeSet},
    io,
};

/// Rebuilds the state of a closed replica from its snapshot, its readable cold records and its entire log. Unreadable
/// auctions are added to the state's `Lost` and also returned. Changes nothing on disk.
pub(crate) async fn leftover(ground: &Ground, shard: ShardId, found: Found) -> io::Result<(State, Found, Lost)> {
    let (file, limits) = (SnapshotFile::new(&ground.snapshots, shard.0), ground.limits);
    let place = ground.cold.clone();
    blocking(move || {
        let mut state = match file.read()? {
            Some((_, stored)) => snapshot::decode(stored.body()?, limits)?,
            None => State::new(limits),
        };
        let (cold, mut lost) = (state.shard.cold(), Lost::default());
        if cold.count > 0 {
            // All cold auctions stay in memory until the new replica pages them out again.
            let mut parts = Vec::new();
            let each = |settled: Settled| {
                parts.push(settled.parts());
                Ok(())
            };
            let gaps = salvage(&place, shard.0, found.born().unwrap_or(0), &cold, each)?;
            let image = Image::of(&state).with(parts);
            state = image.into_state(limits)?;
            lose(&mut lost, &gaps);
            lose(&mut state.lost, &gaps);
        }
        for entry in found.entries() {
            replay(&mut state, entry)?;
        }
        Ok((state, found, lost))
    })
    .await
}

/// Lists the unreadable cold auctions of an open or closed replica. Those paged out since its snapshot are in its log.
pub(crate) async fn lacks(ground: &Ground, shard: ShardId, replica: u64) -> io::Result<Lost> {
    let (file, place) = (SnapshotFile::new(&ground.snapshots, shard.0), ground.cold.clone());
    blocking(move || {
        let cold = file.read()?.map_or_else(Cold::default, |(_, stored)| stored.cold);
        let mut lost = Lost::default();
        lose(&mut lost, &salvage(&place, shard.0, replica, &cold, |_| Ok(()))?);
        Ok(lost)
    })
    .await
}

fn lose(lost: &mut Lost, gaps: &[Gap]) {
    for Gap { auction, what } in gaps {
        match auction {
            Some(auction) => drop(lost.auctions.insert(auction.clone(), what.clone())),
            None => lost.unnamed += 1,
        }
    }
}

fn replay(state: &mut State, entry: &LogEntry) -> io::Result<()> {
    let index = entry.log_id.index;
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
        // Drop commands on lost auctions: a settled auction would have ignored them, and they must not recreate it.
        LogPayload::Normal(logged) => match logged.payload() {
            Payload::Entry { entry, .. } if names(entry, &state.lost) => {
                let mut entry = (**entry).clone();
                entry
                    .commands
                    .retain(|stamped| !state.lost.auctions.contains_key(&stamped.command.auction));
                state.apply(&Payload::entry(entry));
            }
            payload => drop(state.apply(payload)),
        },
        LogPayload::Blank | LogPayload::Membership(_) => {}
    }
    state.applied = index;
    Ok(())
}

fn names(entry: &Entry, lost: &Lost) -> bool {
    let mut commands = entry.commands.iter();
    commands.any(|stamped| lost.auctions.contains_key(&stamped.command.auction))
}

/// Writes `state` to this node's disk as the only replica of its group, and returns the new log.
pub(crate) async fn plant(
    ground: &Ground,
    shard: ShardId,
    (node, replica): (NodeId, ReplicaId),
    state: State,
    before: Option<&Found>,
) -> io::Result<Found> {
    // Exceed every term seen on this node, because the shard's leader epochs must never go back.
    let term = state.shard.office().term.max(before.map_or(0, Found::term)) + 1;
    let leader_id = LeaderId::new(term, replica.0);
    let last = LogId {
        leader_id,
        index: state.applied.max(1),
    };
    let members = Membership::new(
        vec![BTreeSet::from([replica.0])],
        BTreeMap::from([(replica.0, Home(node.0))]),
    );
    let members = members.map_err(|error| io::Error::other(error.to_string()))?;
    let meta = SnapshotMeta {
        last_log_id: Some(last),
        last_membership: StoredMembership::new(Some(last), members),
    };
    let (planted, file) = files(ground, shard, replica.0);
    blocking(move || {
        let mut state = state;
        state.applied = last.index;
        let image = Image::of(&state);
        planted.write(&meta, &image.cold(), &image.encode(), || ()).map(drop)
    })
    .await?;
    let vote = Vote {
        leader_id,
        committed: true,
    };
    let found = LogStore::found_as(shard.0, &ground.wal, replica.0, vote, last).await?;
    let (planted, _) = files(ground, shard, replica.0);
    blocking(move || adopt(&planted, &file)).await?;
    Ok(found)
}

/// Renames a replica's staged snapshot to the group's snapshot file, if that has not happened yet.
pub(crate) fn adopt_planted(ground: &Ground, shard: ShardId, replica: u64) -> io::Result<()> {
    let (planted, file) = files(ground, shard, replica);
    adopt(&planted, &file)
}

/// Whether the log shows that `replica` was restored on this node.
pub(crate) fn is_planted(found: Option<&Found>, replica: ReplicaId) -> bool {
    found.is_some_and(|found| found.born() == Some(replica.0) && found.purged().is_some() && found.term() > 0)
}

fn files(ground: &Ground, shard: ShardId, replica: u64) -> (SnapshotFile, SnapshotFile) {
    (
        SnapshotFile::planted(&ground.snapshots, shard.0, replica),
        SnapshotFile::new(&ground.snapshots, shard.0),
    )
}

fn adopt(planted: &SnapshotFile, file: &SnapshotFile) -> io::Result<()> {
    match planted.read()? {
        Some((meta, stored)) => file.adopt(&stored, meta.last_log_id, || ()),
        None => Ok(()),
    }
}
