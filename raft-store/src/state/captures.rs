//! Copies of a replica's state as of chosen timestamps, for cluster backups (`host::backup::as_of`).
//!
//! A capture is armed ahead of its timestamp, and taken just before the first later entry is applied. It has a lease,
//! so that an abandoned backup does not keep the copy in memory.

use super::{ReplicatedState, snapshot::StateSnapshot};
use parking_lot::{Mutex, RwLock};
use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};
use tokio::time::Instant;

/// Each capture is a copy of the state, so a further one replaces the one whose lease ends first.
const MAX_CAPTURES: usize = 4;

struct Capture {
    expires_at: Instant,
    /// `None` until an entry later than the capture's timestamp arrives.
    copy: Option<Arc<StateSnapshot>>,
}

/// The result of looking up a capture.
pub(crate) enum CaptureLookup {
    /// It was never armed on this replica, or has been dropped.
    Missing,
    /// The replica has applied no later entry.
    Pending,
    Taken(Arc<StateSnapshot>),
}

/// One replica's captures, by timestamp in microseconds. Lock them before the state.
pub(crate) struct Captures {
    all: Mutex<BTreeMap<u64, Capture>>,
    /// The earliest timestamp of a pending capture, or `u64::MAX`.
    next_us: AtomicU64,
}

impl Default for Captures {
    fn default() -> Captures {
        Captures {
            all: Mutex::default(),
            next_us: AtomicU64::new(u64::MAX),
        }
    }
}

impl Captures {
    fn change<T>(&self, change: impl FnOnce(&mut BTreeMap<u64, Capture>) -> T) -> T {
        let mut all = self.all.lock();
        let result = change(&mut all);
        let next = all.iter().find(|(_, capture)| capture.copy.is_none());
        // Sequentially consistent, like the hybrid clock: either `before_entry` sees a new capture, or the node that
        // arms it sees the entry's timestamp and gives up.
        self.next_us
            .store(next.map_or(u64::MAX, |(at_us, _)| *at_us), Ordering::SeqCst);
        result
    }

    /// Arms a capture. It is valid only if the node's clock has not passed `at_us` when this returns.
    pub(crate) fn arm(&self, at_us: u64, expires_at: Instant) {
        self.change(|all| {
            if all.len() >= MAX_CAPTURES && !all.contains_key(&at_us) {
                let stalest = all.iter().min_by_key(|(_, capture)| capture.expires_at);
                let stalest = stalest.map(|(at_us, _)| *at_us);
                all.retain(|at_us, _| Some(*at_us) != stalest);
            }
            all.entry(at_us).or_insert(Capture { expires_at, copy: None });
        });
    }

    /// Extends a capture's lease. Returns whether the capture exists.
    pub(crate) fn renew(&self, at_us: u64, expires_at: Instant) -> bool {
        let mut all = self.all.lock();
        all.get_mut(&at_us)
            .map(|capture| capture.expires_at = expires_at)
            .is_some()
    }

    pub(crate) fn release(&self, at_us: u64) {
        // Freed outside the lock.
        drop(self.change(|all| all.remove(&at_us)));
    }

    /// Drops the capture if its lease has ended. Returns whether it still exists.
    pub(crate) fn expire(&self, at_us: u64, now: Instant) -> bool {
        let expires_at = self.all.lock().get(&at_us).map(|capture| capture.expires_at);
        let is_leased = expires_at.is_some_and(|expires_at| now < expires_at);
        if !is_leased {
            self.release(at_us);
        }
        is_leased
    }

    /// Takes the captures that an entry with this timestamp must not be part of. Call it after the clock has observed
    /// the timestamp, and before the entry is applied.
    pub(crate) fn before_entry(&self, timestamp_us: u64, state: &RwLock<ReplicatedState>) {
        if timestamp_us <= self.next_us.load(Ordering::SeqCst) {
            return;
        }
        self.change(|all| {
            for (_, capture) in all.range_mut(..timestamp_us) {
                let copy = || Arc::new(StateSnapshot::capture(&state.read()));
                capture.copy.get_or_insert_with(copy);
            }
        });
    }

    /// Drops the pending captures, because a Raft snapshot may skip past their timestamps.
    pub(crate) fn before_snapshot_install(&self) {
        self.change(|all| all.retain(|_, capture| capture.copy.is_some()));
    }

    pub(crate) fn get(&self, at_us: u64) -> CaptureLookup {
        match self.all.lock().get(&at_us) {
            None => CaptureLookup::Missing,
            Some(capture) => capture
                .copy
                .clone()
                .map_or(CaptureLookup::Pending, CaptureLookup::Taken),
        }
    }

    /// Takes a pending capture from the current state. The caller knows that no earlier entry is still to be applied.
    pub(crate) fn take_now(&self, at_us: u64, state: &RwLock<ReplicatedState>) -> Option<Arc<StateSnapshot>> {
        self.change(|all| {
            let copy = || Arc::new(StateSnapshot::capture(&state.read()));
            Some(all.get_mut(&at_us)?.copy.get_or_insert_with(copy).clone())
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use auction::RejectionLimits;
    use std::time::Duration;

    const LEASE: Duration = Duration::from_secs(60);

    struct Replica {
        captures: Captures,
        state: RwLock<ReplicatedState>,
    }

    impl Replica {
        fn armed_at(timestamps: &[u64]) -> Replica {
            let captures = Captures::default();
            for (n, at_us) in (0..).zip(timestamps) {
                captures.arm(*at_us, Instant::now() + LEASE + Duration::from_secs(n));
            }
            let state = RwLock::new(ReplicatedState::new(RejectionLimits::default()));
            Replica { captures, state }
        }

        fn apply(&self, timestamps: &[u64]) {
            for timestamp_us in timestamps {
                self.captures.before_entry(*timestamp_us, &self.state);
                self.state.write().applied += 1;
            }
        }

        /// The number of entries in a capture.
        fn entries_at(&self, at_us: u64) -> Option<u64> {
            let copy = StateSnapshot::clone(&*self.captures.take_now(at_us, &self.state)?);
            Some(copy.into_state(RejectionLimits::default()).unwrap().applied)
        }
    }

    #[test]
    fn a_capture_ends_before_the_first_later_entry() {
        let replica = Replica::armed_at(&[100, 200, 900]);
        // A new leader's first entries can be earlier than its predecessor's last.
        replica.apply(&[50, 100, 101, 99, 250]);
        assert!(matches!(replica.captures.get(900), CaptureLookup::Pending));
        let entries = [100, 200, 900, 500].map(|at_us| replica.entries_at(at_us));
        assert_eq!(entries, [Some(2), Some(4), Some(5), None]);
        assert_eq!(replica.captures.next_us.load(Ordering::SeqCst), u64::MAX);
    }

    #[test]
    fn a_raft_snapshot_invalidates_only_pending_captures() {
        let replica = Replica::armed_at(&[100, 200]);
        replica.apply(&[50, 150]);
        replica.captures.before_snapshot_install();
        replica.apply(&[250]);
        assert_eq!([100, 200].map(|at_us| replica.entries_at(at_us)), [Some(1), None]);
    }

    #[test]
    fn a_capture_expires_unless_it_is_renewed() {
        let (replica, later) = (Replica::armed_at(&[100, 200]), Instant::now() + 2 * LEASE);
        assert!(replica.captures.renew(200, later + LEASE));
        assert_eq!(
            [100, 200].map(|at_us| replica.captures.expire(at_us, later)),
            [false, true]
        );
        assert_eq!([100, 200].map(|at_us| replica.entries_at(at_us)), [None, Some(0)]);
        assert!(!replica.captures.renew(100, later + LEASE));
    }

    #[test]
    fn abandoned_captures_make_room_for_a_new_one() {
        let replica = Replica::armed_at(&[1, 2, 3, 4]);
        replica.captures.renew(1, Instant::now() + 2 * LEASE);
        replica.captures.arm(5, Instant::now() + LEASE);
        let kept = [1, 2, 3, 4, 5].map(|at_us| replica.entries_at(at_us).is_some());
        assert_eq!(kept, [true, false, true, true, true]);
    }
}
