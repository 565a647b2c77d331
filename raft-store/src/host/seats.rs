//! Opens and removes local replicas to match the cluster map, and handles the mover's requests to this node.
//!
//! ```text
//!   new map --> replicas no longer assigned here: stop them, end their feeds, delete their data
//!           --> newly assigned replicas: open them; initial members initialize the group, others wait to be added
//! ```
//!
//! Removal writes a tombstone to the WAL (a creation record with replica id 0), so it survives a crash. Replica ids are
//! never reused: a later replica of the shard on this node has a new one.

use super::{Inner, Seat, open::seat};
use crate::{
    cold,
    group::NotOpened,
    log_store::{Found, LogStore},
    moves::{Here, Looked, NotStored},
    port::Log,
    snapshot::SnapshotFile,
    state_machine::blocking,
    types::{Answer, LogId, MetaCommand, Payload},
    versions,
};
use futures_util::future::BoxFuture;
use placement::{ClusterMap, NodeId, ReplicaId, ShardId, Work};
use std::{
    collections::BTreeMap,
    sync::{Arc, Weak, atomic::Ordering},
};

/// Reconciles the open replicas with the map.
pub(super) async fn take_seats(inner: &Arc<Inner>, map: &ClusterMap) -> Result<(), String> {
    let me = inner.options.node;
    let open: Vec<Arc<Seat>> = inner.seats();
    for seat in open {
        let shard = seat.group.shard;
        if map.is_sealed(shard) {
            tracing::warn!(shard = shard.0, "[shard_sealed] closed until it is founded anew");
            shut_seat(inner, &seat).await;
            continue;
        }
        match map.seat_on(shard, me) {
            _ if shard == ShardId::META => {}
            Some(given) if given == ReplicaId(seat.group.id) => {}
            // The move that replaced a corrupt replica was rolled back. The old replica's data is gone, and it must not
            // restart empty. Keeping the newer replica on disk prevents that.
            Some(older) if older < ReplicaId(seat.group.id) => shut_seat(inner, &seat).await,
            _ => leave_seat(inner, &seat).await?,
        }
    }
    for (shard, replica) in map.seats_on(me) {
        if shard == ShardId::META || inner.seat(shard).is_some() || map.is_sealed(shard) {
            continue;
        }
        if inner.born(shard) > Some(replica) {
            // The map is stale (replayed after a restart), or a move was rolled back. A newer map will follow.
            continue;
        }
        if inner.was_lost(shard, replica) {
            // The mover sees that it stays closed, and replaces it.
            continue;
        }
        let hurt = inner.hurt(shard, replica);
        if let Some(why) = hurt {
            // Other local replicas are unaffected. This one is rebuilt when the map assigns it a new id.
            tracing::error!(shard = shard.0, replica = replica.0, %why, "a replica is hurt and stays shut");
            continue;
        }
        match seat(inner, shard, replica.0, inner.first_members(map, shard)).await {
            Ok(_) => {}
            Err(NotOpened::Failed(why)) => return Err(why),
            Err(NotOpened::Hurt(why, found)) => {
                tracing::error!(shard = shard.0, replica = replica.0, %why, "a replica's stored data is missing or corrupt; it stays closed until it is rebuilt from its peers");
                inner.found.lock().extend(found.map(|found| (shard.0, found)));
            }
        }
    }
    for (shard, replica) in inner.gone(map) {
        throw_away(inner, shard).await?;
        inner.found.lock().remove(&shard.0);
        tracing::info!(
            shard = shard.0,
            replica = replica.0,
            "a replica went while it was closed"
        );
    }
    Ok(())
}

async fn stop_seat(inner: &Arc<Inner>, seat: &Seat) {
    let group = &seat.group;
    inner.seats.write().remove(&group.shard);
    inner.seats_version.fetch_add(1, Ordering::Release);
    // Watchers of the leaderships must forget this replica, or they would keep reporting the last leader that it saw.
    inner.ground.led.send_modify(|changes| *changes += 1);
    inner.service.remove(group.shard.0);
    if let Some(proposer) = &seat.proposer {
        proposer.shutdown().await;
    }
    group.shutdown().await;
    group.replica.feed.close();
}

/// Closes a replica but keeps its data, so that it can be reopened.
pub(super) async fn shut_seat(inner: &Arc<Inner>, seat: &Seat) {
    stop_seat(inner, seat).await;
    let group = &seat.group;
    inner.found.lock().insert(group.shard.0, group.log.leave(group.id));
}

/// Closes replicas that hit a corrupt cold record while applying their log. Like replicas found corrupt at startup,
/// they stay closed until the map assigns new ones to this node.
pub(super) async fn shut_hurt(inner: &Arc<Inner>) {
    for seat in inner.seats() {
        let group = &seat.group;
        let Some(why) = group.replica.hurt.get() else { continue };
        tracing::error!(shard = group.shard.0, replica = group.id, %why, "a replica's stored data is corrupt; it is closed until it is rebuilt from its peers");
        stop_seat(inner, &seat).await;
        let left = group.log.leave(group.id).hurt_by(why);
        inner.found.lock().insert(group.shard.0, left);
    }
}

async fn throw_away(inner: &Arc<Inner>, shard: ShardId) -> Result<(), String> {
    LogStore::disown(shard.0, &inner.ground.wal)
        .await
        .map_err(|error| format!("throwing a replica away: {error}"))?;
    let file = SnapshotFile::new(&inner.ground.snapshots, shard.0);
    let place = inner.ground.cold.clone();
    blocking(move || {
        file.remove()?;
        cold::clear(&place.disk, &place.dir, shard.0)
    })
    .await
    .map_err(|error| format!("throwing a snapshot away: {error}"))
}

async fn leave_seat(inner: &Arc<Inner>, seat: &Seat) -> Result<(), String> {
    let group = &seat.group;
    stop_seat(inner, seat).await;
    throw_away(inner, group.shard).await?;
    tracing::info!(shard = group.shard.0, replica = group.id, "a replica has moved away");
    Ok(())
}

/// The local handler for the mover's requests.
pub(super) struct Own(pub(super) Weak<Inner>);

impl Here for Own {
    fn look(&self) -> Looked {
        self.0.upgrade().map_or_else(Looked::default, |inner| inner.looked())
    }

    fn work(&self, shard: ShardId, work: Work, seen: Option<LogId>) -> BoxFuture<'static, Result<(), String>> {
        let inner = self.0.clone();
        Box::pin(async move {
            let inner = inner.upgrade().ok_or("this node is stopping")?;
            let seat = inner.seat(shard).ok_or("no replica of that shard here")?;
            match work {
                Work::HandOver(to) => seat.hand_over(to, |node| inner.pulse.can_lead(node)).await,
                work => seat.group.change(work, seen).await,
            }
        })
    }

    fn store(&self, expected: u64, map: ClusterMap) -> BoxFuture<'static, Result<(), NotStored>> {
        let inner = self.0.clone();
        Box::pin(async move {
            let seat = inner.upgrade().and_then(|inner| inner.seat(ShardId::META));
            let group = seat.map(|seat| seat.group.clone()).ok_or(NotStored::NotLeader(None))?;
            let known = *group.leadership().borrow();
            if !known.leading {
                return Err(NotStored::NotLeader(known.leader));
            }
            let map = Box::new(map);
            let command = Payload::Meta(MetaCommand::Steer { expected, map });
            match group.decree(known.term, command).await {
                Ok(Answer::Meta { stored: true, .. }) => Ok(()),
                Ok(_) => Err(NotStored::Stale),
                Err(crate::ProposeError::NotLeader { hint, .. }) => Err(NotStored::NotLeader(hint)),
                Err(crate::ProposeError::Unknown) => Err(NotStored::Unknown(
                    "no majority of shard 0 has answered: it may be stored, or may not".into(),
                )),
            }
        })
    }
}

impl Inner {
    /// The corruption in the WAL that prevents this replica from opening, if any.
    pub(super) fn hurt(&self, shard: ShardId, replica: ReplicaId) -> Option<String> {
        let found = self.found.lock();
        found.get(&shard.0)?.hurt(replica.0).map(str::to_owned)
    }

    /// Whether a replica belongs to a previous data directory of this node, and so may have voted or acknowledged there.
    ///
    /// Replica ids only increase, and a directory gets its meta replica first. So any lower id without a log here is older
    /// than the directory.
    fn was_lost(&self, shard: ShardId, replica: ReplicaId) -> bool {
        let older = |meta: Arc<Seat>| replica.0 < meta.group.id;
        self.born(shard) != Some(replica) && self.seat(ShardId::META).is_none_or(older)
    }

    /// The id of the shard's closed replica in the WAL, if any.
    pub(super) fn born(&self, shard: ShardId) -> Option<ReplicaId> {
        self.found.lock().get(&shard.0).and_then(Found::born).map(ReplicaId)
    }

    /// Closed replicas that the map no longer assigns to this node. The map must have issued their ids, which rules out
    /// a stale map.
    fn gone(&self, map: &ClusterMap) -> Vec<(ShardId, ReplicaId)> {
        let found = self.found.lock();
        let born = found
            .iter()
            .filter_map(|(shard, found)| Some((ShardId(*shard), ReplicaId(found.born()?))));
        let me = self.options.node;
        let gone = |(shard, replica): &(ShardId, ReplicaId)| {
            *shard != ShardId::META
                && !map.is_sealed(*shard)
                && map.seat_on(*shard, me).is_none()
                && replica.0 <= map.replica_ids
        };
        born.filter(gone).collect()
    }

    fn looked(&self) -> Looked {
        let me = self.options.node;
        // Read before the seats: the mover takes a replica that is missing at the current version for lost.
        let version = self.seated.load(Ordering::Acquire);
        let seats = self.seats();
        let led = seats.iter().filter_map(|seat| {
            let led = seat.group.as_led(me, closes_in(seat))?;
            Some((seat.group.shard, led))
        });
        let found = self.found.lock();
        let closed = found.iter().filter_map(|(shard, found)| {
            let replica = ReplicaId(found.born()?);
            Some((ShardId(*shard), (replica, found.tail())))
        });
        let closed = closed.collect();
        drop(found);
        Looked {
            closed,
            version,
            led: led.collect(),
            newest: versions::NEWEST,
            build: versions::BUILD.into(),
            seats: seats
                .iter()
                .map(|seat| (seat.group.shard, ReplicaId(seat.group.id)))
                .collect(),
            tails: seats
                .iter()
                .map(|seat| (seat.group.shard, seat.group.log.tail()))
                .collect(),
        }
    }

    /// The initial membership of a group. Empty unless the shard still has its bootstrap placement.
    fn first_members(&self, map: &ClusterMap, shard: ShardId) -> BTreeMap<u64, crate::types::Home> {
        let first = crate::meta::first_map(&self.options.founders, map.shards);
        let mut born: Vec<(NodeId, ReplicaId)> = first.replicas_of(shard).to_vec();
        let mut present: Vec<(NodeId, ReplicaId)> = map.replicas_of(shard).to_vec();
        born.sort_unstable();
        present.sort_unstable();
        let same = born == present && !map.steering.moves.contains_key(&shard);
        let members = present
            .iter()
            .map(|(node, replica)| (replica.0, crate::types::Home(node.0)));
        if same { members.collect() } else { BTreeMap::new() }
    }
}

/// Milliseconds of shard time until the next timer of a shard that this node leads.
fn closes_in(seat: &Seat) -> Option<u64> {
    let reading = seat.proposer.as_ref()?.reading()?;
    let due = seat.group.replica.state.read().shard.next_deadline()?;
    Some(due.0.saturating_sub(reading.now.0))
}
