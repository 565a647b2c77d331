//! Tracks how soon followers need to learn that an entry is committed.
//!
//! A commit notification costs a follower as many wake-ups as an entry does, and the next entry carries the commit index
//! for free. The leader therefore classifies each entry that it applies, and `group::network` holds back the
//! notifications that no reader waits for. This affects only when followers apply, never what is durable or committed.

use crate::types::{ApplyResponse, LogPayload, Payload};
use auction::{ApplyResult, EventKind};
use std::sync::atomic::{AtomicU64, Ordering};

/// Every so many entries even a tick is announced, so that the replicas of a quiet shard regularly reach the same index.
const ANNOUNCE_INTERVAL: u64 = 10;

/// Who needs an entry applied promptly on a follower.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Urgency {
    /// A tick without a visible effect.
    NoReplicas,
    /// Several accepted bids and nothing else, which suggests that the next entry is near.
    Feeds,
    /// Any other entry.
    AllReplicas,
}

impl Urgency {
    pub(crate) fn of(index: u64, payload: &LogPayload, response: &ApplyResponse) -> Urgency {
        let (LogPayload::Normal(logged), ApplyResponse::Entry(applied)) = (payload, response) else {
            return Urgency::AllReplicas;
        };
        let (Payload::Entry { entry, .. }, ApplyResult::Applied(done)) = (logged.payload(), &**applied) else {
            return Urgency::AllReplicas;
        };
        let is_bid = |kind: &EventKind| matches!(kind, EventKind::Bid { .. } | EventKind::Raise { .. });
        let has_only_bids = entry.seq > 0
            && done.changed.is_empty()
            && done.events.len() == done.verdicts.len()
            && done.events.iter().all(|event| is_bid(&event.kind));
        match done.verdicts.len() {
            0 if has_only_bids && !index.is_multiple_of(ANNOUNCE_INTERVAL) => Urgency::NoReplicas,
            2.. if has_only_bids => Urgency::Feeds,
            _ => Urgency::AllReplicas,
        }
    }
}

/// The index of the latest applied entry, and of the latest one of each urgency.
#[derive(Debug, Default)]
pub(crate) struct CommitUrgency {
    applied: AtomicU64,
    for_feeds: AtomicU64,
    for_all_replicas: AtomicU64,
}

impl CommitUrgency {
    pub(crate) fn record(&self, index: u64, urgency: Urgency) {
        match urgency {
            Urgency::NoReplicas => {}
            Urgency::Feeds => self.for_feeds.store(index, Ordering::Relaxed),
            Urgency::AllReplicas => self.for_all_replicas.store(index, Ordering::Relaxed),
        }
        self.applied.store(index, Ordering::Release);
    }

    /// An upper bound for the urgency of the entries in `(after, upto]`. Those not yet applied count as urgent.
    pub(crate) fn between(&self, after: u64, upto: u64) -> Urgency {
        if self.applied.load(Ordering::Acquire) < upto || self.for_all_replicas.load(Ordering::Relaxed) > after {
            Urgency::AllReplicas
        } else if self.for_feeds.load(Ordering::Relaxed) > after {
            Urgency::Feeds
        } else {
            Urgency::NoReplicas
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_range_is_as_urgent_as_its_most_urgent_entry() {
        let entries = CommitUrgency::default();
        for (index, urgency) in [(1, Urgency::AllReplicas), (2, Urgency::Feeds), (3, Urgency::NoReplicas)] {
            entries.record(index, urgency);
        }
        assert_eq!(entries.between(0, 3), Urgency::AllReplicas);
        assert_eq!(entries.between(1, 3), Urgency::Feeds);
        assert_eq!(entries.between(2, 3), Urgency::NoReplicas);
        assert_eq!(entries.between(3, 4), Urgency::AllReplicas, "4 may close an auction");
    }
}
