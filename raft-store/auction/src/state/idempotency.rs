//! The idempotency table: the command ids that an auction has executed, and their results.
//!
//! The key is (auction, actor, id), and each record stores a hash of the command body. An accepted id is kept as long
//! as the auction's log. A rejection is kept for `retention_ms` of shard time, measured against the retry's `arrived`,
//! so expiry does not depend on load. Nothing is evicted early, because a retry of an evicted rejection could be
//! accepted and give its sender two different verdicts. Admission control bounds the table instead: once an actor has
//! `per_actor_max` unexpired rejections, the leader rejects further commands without logging them
//! (`Shard::early_rejection`). Commands already in flight are still recorded, so the table can exceed the limit by one
//! pipeline window.
//!
//! A command carries the time of its first attempt (`Command::first_sent`). If a rejection from that time could have
//! expired, the command is rejected as `expired`, without a record. A rejected id is therefore never accepted later,
//! provided that its sender reports that time truthfully.
//!
//! Records omit the verdict's leading bidder, hash and deadline, which can be read from the auction's log.

use crate::{
    BodyHash, Id, Money, Phase, Reason, ShardTime,
    hash::{
        stable::StableHasher,
        table::{PrehashedTable, hash_pair, hash_str},
    },
};
use alloc::{boxed::Box, collections::VecDeque, sync::Arc, vec::Vec};

/// The stored result of one command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct StoredResult {
    pub(crate) body: BodyHash,
    /// `None`: accepted.
    pub(crate) rejection: Option<Reason>,
    pub(crate) seq: u64,
    pub(crate) shard_time: ShardTime,
    pub(crate) price: Money,
    pub(crate) min_next_bid: Money,
    pub(crate) phase: Phase,
}

/// One entry of the table.
#[derive(Clone, Debug)]
pub(crate) struct IdempotencyEntry {
    pub(crate) actor: Id,
    pub(crate) id: Id,
    pub(crate) record: StoredResult,
}

/// An actor's command id with its hash, computed once for both lookup and insertion.
#[derive(Clone, Copy)]
pub(crate) struct HashedKey<'a> {
    actor: &'a Id,
    id: &'a Id,
    hash: u64,
}

impl HashedKey<'_> {
    pub(crate) fn new<'a>(actor: &'a Id, id: &'a Id) -> HashedKey<'a> {
        HashedKey {
            actor,
            id,
            hash: hash_pair(actor.as_str(), id.as_str()),
        }
    }
}

/// The times of one actor's logged rejections, oldest first.
#[derive(Clone, Debug)]
struct ActorRejections {
    actor: Id,
    times: VecDeque<ShardTime>,
}

/// The idempotency table of one auction.
#[derive(Clone, Debug, Default)]
pub(crate) struct IdempotencyTable {
    entries: PrehashedTable<Arc<IdempotencyEntry>>,
    rejections_by_actor: PrehashedTable<Box<ActorRejections>>,
    /// Logged rejections, oldest first.
    rejections: VecDeque<Arc<IdempotencyEntry>>,
    /// The sum of all records' fingerprints: an incremental checksum.
    checksum: u64,
}

impl IdempotencyTable {
    /// The record for `key`, unless it is a rejection that has expired by `now`.
    pub(crate) fn get(&self, key: HashedKey<'_>, now: ShardTime, retention_ms: u64) -> Option<&StoredResult> {
        let entry = self
            .entries
            .get(key.hash, |entry| entry.id == *key.id && entry.actor == *key.actor)?;
        let record = &entry.record;
        (record.rejection.is_none() || record.shard_time.plus(retention_ms) > now).then_some(record)
    }

    /// Counts the actor's logged rejections that have not expired by `now`.
    pub(crate) fn unexpired_rejections(&self, actor: &Id, now: ShardTime, retention_ms: u64) -> usize {
        self.rejections_by_actor
            .get(hash_str(actor.as_str()), |by_actor| by_actor.actor == *actor)
            .map_or(0, |by_actor| {
                let expired = by_actor
                    .times
                    .partition_point(|shard_time| shard_time.plus(retention_ms) <= now);
                by_actor.times.len() - expired
            })
    }

    /// Records a result. The id must not be in the table.
    pub(crate) fn insert(&mut self, key: HashedKey<'_>, record: StoredResult) {
        let HashedKey { actor, id, hash } = key;
        let entry = Arc::new(IdempotencyEntry {
            actor: actor.clone(),
            id: id.clone(),
            record,
        });
        self.checksum = self.checksum.wrapping_add(fingerprint(hash, &record));
        if record.rejection.is_some() {
            self.rejections.push_back(Arc::clone(&entry));
            let actor_hash = hash_str(actor.as_str());
            match self
                .rejections_by_actor
                .get_mut(actor_hash, |by_actor| by_actor.actor == *actor)
            {
                Some(by_actor) => by_actor.times.push_back(record.shard_time),
                None => {
                    let times = VecDeque::from([record.shard_time]);
                    self.rejections_by_actor.insert(
                        actor_hash,
                        Box::new(ActorRejections {
                            actor: actor.clone(),
                            times,
                        }),
                    );
                }
            }
        }
        self.entries.insert(hash, entry);
    }

    /// When the oldest logged rejection expires.
    pub(crate) fn next_expiry(&self, retention_ms: u64) -> Option<ShardTime> {
        self.rejections
            .front()
            .map(|oldest| oldest.record.shard_time.plus(retention_ms))
    }

    /// Drops the rejections that have expired by `now`.
    pub(crate) fn prune(&mut self, now: ShardTime, retention_ms: u64) {
        while self.next_expiry(retention_ms).is_some_and(|expiry| expiry <= now) {
            self.drop_oldest();
        }
    }

    /// Drops the oldest logged rejection.
    pub(crate) fn drop_oldest(&mut self) {
        let Some(oldest) = self.rejections.pop_front() else {
            return;
        };
        let hash = hash_pair(oldest.actor.as_str(), oldest.id.as_str());
        if self.entries.remove(hash, |entry| Arc::ptr_eq(entry, &oldest)).is_some() {
            self.checksum = self.checksum.wrapping_sub(fingerprint(hash, &oldest.record));
        }
        let actor_hash = hash_str(oldest.actor.as_str());
        if let Some(by_actor) = self
            .rejections_by_actor
            .get_mut(actor_hash, |by_actor| by_actor.actor == oldest.actor)
        {
            by_actor.times.pop_front();
            if by_actor.times.is_empty() {
                self.rejections_by_actor
                    .remove(actor_hash, |by_actor| by_actor.actor == oldest.actor);
            }
        }
    }

    pub(crate) fn has_rejections(&self) -> bool {
        !self.rejections.is_empty()
    }

    /// Every entry, in arbitrary order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &IdempotencyEntry> {
        self.entries.values().map(|entry| &**entry)
    }

    /// Rebuilds the table from its entries.
    pub(crate) fn from_entries(mut all: Vec<IdempotencyEntry>) -> IdempotencyTable {
        // Order among equal times is irrelevant, because those records expire together.
        all.sort_by_key(|entry| entry.record.shard_time);
        let mut table = IdempotencyTable::default();
        for entry in all {
            table.insert(HashedKey::new(&entry.actor, &entry.id), entry.record);
        }
        table
    }

    /// The sum of all records' fingerprints.
    pub(crate) fn checksum(&self) -> u64 {
        self.checksum
    }
}

fn fingerprint(key: u64, record: &StoredResult) -> u64 {
    StableHasher::new(key)
        .number(record.body)
        .number(record.rejection.map_or(0, |reason| u64::from(reason.number())))
        .number(record.seq)
        .number(record.shard_time.0)
        .number(record.price)
        .number(record.min_next_bid)
        .number(phase_number(record.phase))
        .finish()
}

/// A phase as a number, for digests.
pub(crate) fn phase_number(phase: Phase) -> u64 {
    match phase {
        Phase::Draft => 0,
        Phase::Scheduled => 1,
        Phase::Live => 2,
        Phase::Paused => 3,
        Phase::Closed(outcome) => 4 + outcome as u64,
    }
}
