//! Per-replica quiescence state: whether the replica is quiesced, and what wakes it.
//!
//! An idle shard needs no Raft heartbeats. Its replicas *quiesce*, and the lease of the leader's node (`liveness`)
//! replaces the leader's lease. Each replica has one flag, which every proposal and every incoming or outgoing message
//! clears. Any traffic therefore wakes both ends.
//!
//! ```text
//!            .------ try_quiesce(seen): only if there was no activity since `seen` ------.
//!            v                                                                           |
//!         quiesced ------ wake: a message in or out, a proposal, the ticker ------> active
//! ```
//!
//! The race between the two is resolved as in Dekker's algorithm. `wake` increments the counter and then reads the
//! flag; `try_quiesce` sets the flag and then reads the counter. At least one sees the other's write.
//!
//! **Leader stickiness.** A replica woken by a vote request would grant it, because openraft's leader
//! lease expired during quiescence. If the leader's node is alive, the replica instead rejects votes for one lease, and
//! the leader is prompted to send a heartbeat.
//!
//! **Log comparison.** Rejected votes reveal which log is longer, and this is stored until the next leader message. A
//! replica with a shorter log cannot win, so it campaigns last. One with a longer log campaigns at once.
//!
//! `liveness` decides when to quiesce. openraft is unaware of quiescence.

use std::{
    sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering::SeqCst},
    time::Duration,
};
use tokio::{sync::watch, time::Instant};

/// How this replica's log compares with another's, as learned in an election.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[repr(u8)]
pub(crate) enum LogComparison {
    /// No election since the last leader message.
    #[default]
    Unknown,
    /// A voter has a longer log.
    Shorter,
    /// A candidate, or a voter that rejected this replica, has a shorter log.
    Longer,
}

/// A replica's quiescence state, shared by the network layer and the ticker. Times are milliseconds since host start.
#[derive(Debug)]
pub(crate) struct Quiescence {
    started_at: Instant,
    quiesced: AtomicBool,
    activity_count: AtomicU64,
    last_contact: AtomicU64,
    reject_votes_until: AtomicU64,
    /// A `LogComparison`.
    log_comparison: AtomicU8,
    /// Unix time in milliseconds at which the replica must wake, or `u64::MAX` for never.
    wake_at_wall_ms: AtomicU64,
    /// Incremented whenever any replica of the host wakes.
    wakeups: watch::Sender<u64>,
}

impl Quiescence {
    /// Starts in the active state.
    pub(crate) fn new(started_at: Instant, wakeups: watch::Sender<u64>) -> Quiescence {
        let quiescence = Quiescence {
            started_at,
            quiesced: AtomicBool::new(false),
            activity_count: AtomicU64::new(0),
            last_contact: AtomicU64::new(0),
            reject_votes_until: AtomicU64::new(0),
            log_comparison: AtomicU8::new(LogComparison::Unknown as u8),
            wake_at_wall_ms: AtomicU64::new(u64::MAX),
            wakeups,
        };
        quiescence.reset_election_timer();
        quiescence
    }

    /// Milliseconds since host start.
    pub(crate) fn now(&self) -> u64 {
        u64::try_from(self.started_at.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// The time `ago` before now, in milliseconds since host start.
    pub(crate) fn ago(&self, ago: Duration) -> u64 {
        let ago = u64::try_from(ago.as_millis()).unwrap_or(u64::MAX);
        self.now().saturating_sub(ago)
    }

    pub(crate) fn is_quiesced(&self) -> bool {
        self.quiesced.load(SeqCst)
    }

    /// The activity counter, to pass to `try_quiesce`.
    pub(crate) fn activity_count(&self) -> u64 {
        self.activity_count.load(SeqCst)
    }

    /// Records activity and wakes the replica. Returns whether it was quiesced.
    pub(crate) fn wake(&self) -> bool {
        self.activity_count.fetch_add(1, SeqCst);
        // Load before swapping, because this runs for every message.
        let was_quiesced = self.quiesced.load(SeqCst) && self.quiesced.swap(false, SeqCst);
        if was_quiesced {
            self.wakeups.send_modify(|count| *count += 1);
        }
        was_quiesced
    }

    /// Like `wake`, when the leader is known to be alive. It also resets the election timer of a quiesced replica,
    /// which would otherwise campaign at once, even against the target of a leadership transfer.
    pub(crate) fn wake_with_live_leader(&self) -> bool {
        // Reset before clearing the flag, because the ticker checks the timer from then on.
        if self.is_quiesced() {
            self.reset_election_timer();
        }
        self.wake()
    }

    /// Quiesces until `wake_at_wall_ms` at the latest, unless there was activity since `seen`. Returns whether it did.
    pub(crate) fn try_quiesce(&self, seen: u64, wake_at_wall_ms: u64) -> bool {
        self.wake_at_wall_ms.store(wake_at_wall_ms, SeqCst);
        self.reset_election_timer();
        self.quiesced.store(true, SeqCst);
        if self.activity_count() != seen {
            self.quiesced.store(false, SeqCst);
        }
        self.is_quiesced()
    }

    /// Whether the replica is still quiesced past its wake-up time.
    pub(crate) fn is_wake_due(&self, wall_ms: u64) -> bool {
        self.is_quiesced() && wall_ms >= self.wake_at_wall_ms.load(SeqCst)
    }

    /// Resets the election timer, after accepting a leader's message or granting a vote.
    pub(crate) fn reset_election_timer(&self) {
        self.last_contact.fetch_max(self.now(), SeqCst);
        self.set_log_comparison(LogComparison::Unknown);
    }

    /// Records a log comparison from an election.
    pub(crate) fn set_log_comparison(&self, log_comparison: LogComparison) {
        self.log_comparison.store(log_comparison as u8, SeqCst);
    }

    /// The latest log comparison.
    pub(crate) fn log_comparison(&self) -> LogComparison {
        match self.log_comparison.load(SeqCst) {
            1 => LogComparison::Shorter,
            2 => LogComparison::Longer,
            _ => LogComparison::Unknown,
        }
    }

    /// When the election timer was last reset.
    pub(crate) fn last_contact(&self) -> u64 {
        self.last_contact.load(SeqCst)
    }

    /// Rejects votes for the next `ms`.
    pub(crate) fn reject_votes_for(&self, ms: u64) {
        self.reject_votes_until.fetch_max(self.now() + ms, SeqCst);
    }

    /// Whether a vote must be refused now.
    pub(crate) fn rejects_votes(&self) -> bool {
        self.now() < self.reject_votes_until.load(SeqCst)
    }

    /// Allows votes again, because the leader is lost.
    pub(crate) fn allow_votes(&self) {
        self.reject_votes_until.store(0, SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn quiesces_only_without_intervening_activity() {
        let wakeups = watch::Sender::new(0);
        let quiescence = Quiescence::new(Instant::now(), wakeups.clone());
        let seen = quiescence.activity_count();
        assert!(!quiescence.wake(), "it was active");
        assert!(!quiescence.try_quiesce(seen, u64::MAX), "there was activity since");
        assert!(quiescence.try_quiesce(quiescence.activity_count(), 1_000));
        assert!(!quiescence.is_wake_due(999) && quiescence.is_wake_due(1_000));
        assert_eq!(*wakeups.borrow(), 0, "no wake-up yet");
        assert!(quiescence.wake(), "it was quiesced");
        assert_eq!(*wakeups.borrow(), 1);
        assert!(!quiescence.is_quiesced() && !quiescence.is_wake_due(2_000));
    }

    #[tokio::test(start_paused = true)]
    async fn waking_with_a_live_leader_resets_the_election_timer() {
        let quiescence = Quiescence::new(Instant::now(), watch::Sender::new(0));
        let sleep = async || {
            assert!(quiescence.try_quiesce(quiescence.activity_count(), u64::MAX));
            tokio::time::advance(Duration::from_secs(2)).await;
        };
        sleep().await;
        assert!(quiescence.wake_with_live_leader());
        assert_eq!(quiescence.last_contact(), 2_000);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert!(!quiescence.wake_with_live_leader());
        assert_eq!(
            quiescence.last_contact(),
            2_000,
            "an active replica's timer is reset only by leader messages"
        );
        sleep().await;
        assert!(quiescence.wake());
        assert_eq!(
            quiescence.last_contact(),
            3_000,
            "without a live leader, the timer counts from when the replica quiesced"
        );
    }

    #[test]
    fn leader_message_clears_the_log_comparison() {
        let quiescence = Quiescence::new(Instant::now(), watch::Sender::new(0));
        for log_comparison in [LogComparison::Shorter, LogComparison::Longer] {
            quiescence.set_log_comparison(log_comparison);
            assert_eq!(quiescence.log_comparison(), log_comparison);
            quiescence.reset_election_timer();
            assert_eq!(quiescence.log_comparison(), LogComparison::Unknown);
        }
    }

    /// Races `try_quiesce` against `wake` on two threads. The wake-up must never be lost.
    #[test]
    fn concurrent_wake_is_never_lost() {
        for _ in 0..2_000 {
            let quiescence = Quiescence::new(Instant::now(), watch::Sender::new(0));
            let seen = quiescence.activity_count();
            std::thread::scope(|scope| {
                scope.spawn(|| quiescence.try_quiesce(seen, u64::MAX));
                scope.spawn(|| quiescence.wake());
            });
            // In either order, `wake` woke the replica or `try_quiesce` saw the counter change.
            assert!(!quiescence.is_quiesced());
        }
    }
}
