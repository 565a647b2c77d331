//! The idempotency table: the command ids that an auction has executed, and their results.
//!
//! The key is (auction, actor, id), and each record stores a hash of the command body. An accepted id is kept as long
//! as the auction's log. A rejection is kept for `refusals_ms` of shard time, measured against the retry's `arrived`,
//! so expiry does not depend on load. Nothing is evicted early, because a retry of an evicted rejection could be
//! accepted and give its sender two different verdicts. Admission control bounds the table instead: once an actor has
//! `refusals_max` unexpired rejections, the leader rejects further commands without logging them (`Shard::early`).
//! Commands already in flight are still recorded, so the table can exceed the limit by one pipeline window.
//!
//! A command carries the time of its first attempt (`Command::first_sent`). If a rejection from that time could have
//! expired, the command is rejected as `expired`, without a record. A rejected id is therefore never accepted later,
//! provided that its sender reports that time truthfully.
//!
//! Records omit the verdict's leading bidder, hash and deadline, which can be read from the auction's log.

use crate::{
    Id, Money, Phase, Reason, Stamp,
    fold::Fold,
    shard::BodyHash,
    table::{Table, hash_one, hash_two},
};
use alloc::{boxed::Box, collections::VecDeque, sync::Arc, vec::Vec};

/// The stored result of one command.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) struct Record {
    pub(crate) body: BodyHash,
    /// `None`: accepted.
    pub(crate) refused: Option<Reason>,
    pub(crate) seq: u64,
    pub(crate) ct: Stamp,
    pub(crate) price: Money,
    pub(crate) least: Money,
    pub(crate) phase: Phase,
}

/// One entry of the table.
#[derive(Clone, Debug)]
pub(crate) struct Seen {
    pub(crate) actor: Id,
    pub(crate) id: Id,
    pub(crate) record: Record,
}

/// An actor's command id with its hash, computed once for both lookup and insertion.
#[derive(Clone, Copy)]
pub(crate) struct Key<'a> {
    actor: &'a Id,
    id: &'a Id,
    hash: u64,
}

impl Key<'_> {
    pub(crate) fn new<'a>(actor: &'a Id, id: &'a Id) -> Key<'a> {
        Key {
            actor,
            id,
            hash: hash_two(actor.as_str(), id.as_str()),
        }
    }
}

/// The times of one actor's logged rejections, oldest first.
#[derive(Clone, Debug)]
struct Refused {
    actor: Id,
    stamps: VecDeque<Stamp>,
}

/// The idempotency table of one auction.
#[derive(Clone, Debug, Default)]
pub(crate) struct Once {
    seen: Table<Arc<Seen>>,
    refused: Table<Box<Refused>>,
    /// Logged rejections, oldest first.
    refusals: VecDeque<Arc<Seen>>,
    /// The sum of all records' fingerprints: an incremental checksum.
    sum: u64,
}

impl Once {
    /// The record for `key`, unless it is a rejection that has expired by `now`.
    pub(crate) fn look(&self, key: Key<'_>, now: Stamp, refusals_ms: u64) -> Option<&Record> {
        let seen = self
            .seen
            .get(key.hash, |seen| seen.id == *key.id && seen.actor == *key.actor)?;
        let record = &seen.record;
        (record.refused.is_none() || record.ct.plus(refusals_ms) > now).then_some(record)
    }

    /// Counts the actor's logged rejections that have not expired by `now`.
    pub(crate) fn alive(&self, actor: &Id, now: Stamp, refusals_ms: u64) -> usize {
        self.refused
            .get(hash_one(actor.as_str()), |refused| refused.actor == *actor)
            .map_or(0, |refused| {
                let dead = refused.stamps.partition_point(|ct| ct.plus(refusals_ms) <= now);
                refused.stamps.len() - dead
            })
    }

    /// Records a result. The id must not be in the table.
    pub(crate) fn put(&mut self, key: Key<'_>, record: Record) {
        let Key { actor, id, hash } = key;
        let seen = Arc::new(Seen {
            actor: actor.clone(),
            id: id.clone(),
            record,
        });
        self.sum = self.sum.wrapping_add(fingerprint(hash, &record));
        if record.refused.is_some() {
            self.refusals.push_back(Arc::clone(&seen));
            let whose = hash_one(actor.as_str());
            match self.refused.get_mut(whose, |refused| refused.actor == *actor) {
                Some(refused) => refused.stamps.push_back(record.ct),
                None => {
                    let stamps = VecDeque::from([record.ct]);
                    self.refused.insert(
                        whose,
                        Box::new(Refused {
                            actor: actor.clone(),
                            stamps,
                        }),
                    );
                }
            }
        }
        self.seen.insert(hash, seen);
    }

    /// When the oldest logged rejection expires.
    pub(crate) fn next_expiry(&self, refusals_ms: u64) -> Option<Stamp> {
        self.refusals.front().map(|oldest| oldest.record.ct.plus(refusals_ms))
    }

    /// Drops the rejections that have expired by `now`.
    pub(crate) fn prune(&mut self, now: Stamp, refusals_ms: u64) {
        while self.next_expiry(refusals_ms).is_some_and(|over| over <= now) {
            self.forget_oldest();
        }
    }

    /// Drops the oldest logged rejection.
    pub(crate) fn forget_oldest(&mut self) {
        let Some(oldest) = self.refusals.pop_front() else {
            return;
        };
        let hash = hash_two(oldest.actor.as_str(), oldest.id.as_str());
        if self.seen.remove(hash, |seen| Arc::ptr_eq(seen, &oldest)).is_some() {
            self.sum = self.sum.wrapping_sub(fingerprint(hash, &oldest.record));
        }
        let whose = hash_one(oldest.actor.as_str());
        if let Some(refused) = self.refused.get_mut(whose, |refused| refused.actor == oldest.actor) {
            refused.stamps.pop_front();
            if refused.stamps.is_empty() {
                self.refused.remove(whose, |refused| refused.actor == oldest.actor);
            }
        }
    }

    pub(crate) fn has_refusals(&self) -> bool {
        !self.refusals.is_empty()
    }

    /// Every entry, in arbitrary order.
    pub(crate) fn all(&self) -> impl Iterator<Item = &Seen> {
        self.seen.values().map(|seen| &**seen)
    }

    /// Rebuilds the table from its entries.
    pub(crate) fn of(mut all: Vec<Seen>) -> Once {
        // Order among equal times is irrelevant, because those records expire together.
        all.sort_by_key(|seen| seen.record.ct);
        let mut once = Once::default();
        for seen in all {
            once.put(Key::new(&seen.actor, &seen.id), seen.record);
        }
        once
    }

    /// The sum of all records' fingerprints.
    pub(crate) fn sum(&self) -> u64 {
        self.sum
    }
}

fn fingerprint(key: u64, record: &Record) -> u64 {
    Fold::new(key)
        .word(record.body)
        .word(record.refused.map_or(0, |reason| u64::from(reason.number())))
        .word(record.seq)
        .word(record.ct.0)
        .word(record.price)
        .word(record.least)
        .word(phase_number(record.phase))
        .done()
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
