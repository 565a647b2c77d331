//! Per-replica quiescence state: whether the replica is quiesced, and what wakes it.
//!
//! An idle shard needs no Raft heartbeats. Its replicas *quiesce*, and the lease of the leader's node (`pulse`)
//! replaces the leader's lease. Each replica has one flag, which every proposal and every incoming or outgoing message
//! clears. Any traffic therefore wakes both ends.
//!
//! ```text
//!            .--------- rest(seen): only if there was no activity since `seen` ---.
//!            v                                                                    |
//!         quiesced ------ stir: a message in or out, a proposal, pulse -------> active
//! ```
//!
//! The race between the two is resolved as in Dekker's algorithm. `stir` increments the counter and then reads the
//! flag; `rest` sets the flag and then reads the counter. At least one sees the other's write.
//!
//! **Leader stickiness (the shield).** A replica woken by a vote request would grant it, because openraft's leader
//! lease expired during quiescence. If the leader's node is alive, the replica instead rejects votes for one lease, and
//! the leader is prompted to send a heartbeat.
//!
//! **Log comparison.** Rejected votes reveal which log is longer, and this is stored until the next leader message. A
//! replica with a shorter log cannot win, so it campaigns last. One with a longer log campaigns at once.
//!
//! `pulse` decides when to quiesce. openraft is unaware of quiescence.

use std::{
    sync::atomic::{AtomicBool, AtomicU8, AtomicU64, Ordering::SeqCst},
    time::Duration,
};
use tokio::{sync::watch, time::Instant};

/// How this replica's log compares with another's, as learned in an election.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
#[repr(u8)]
pub(crate) enum Log {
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
pub(crate) struct Rest {
    began: Instant,
    resting: AtomicBool,
    stirs: AtomicU64,
    heard: AtomicU64,
    shield: AtomicU64,
    /// A `Log`.
    log: AtomicU8,
    /// Unix time in milliseconds at which the replica must wake, or `u64::MAX` for never.
    until_wall: AtomicU64,
    /// Incremented whenever any replica of the host wakes.
    woken: watch::Sender<u64>,
}

impl Rest {
    /// Starts in the active state.
    pub(crate) fn new(began: Instant, woken: watch::Sender<u64>) -> Rest {
        let rest = Rest {
            began,
            resting: AtomicBool::new(false),
            stirs: AtomicU64::new(0),
            heard: AtomicU64::new(0),
            shield: AtomicU64::new(0),
            log: AtomicU8::new(Log::Unknown as u8),
            until_wall: AtomicU64::new(u64::MAX),
            woken,
        };
        rest.hear();
        rest
    }

    /// Milliseconds since host start.
    pub(crate) fn now(&self) -> u64 {
        u64::try_from(self.began.elapsed().as_millis()).unwrap_or(u64::MAX)
    }

    /// The time `ago` before now, in milliseconds since host start.
    pub(crate) fn ago(&self, ago: Duration) -> u64 {
        let ago = u64::try_from(ago.as_millis()).unwrap_or(u64::MAX);
        self.now().saturating_sub(ago)
    }

    pub(crate) fn is_resting(&self) -> bool {
        self.resting.load(SeqCst)
    }

    /// The activity counter, to pass to `rest`.
    pub(crate) fn stirs(&self) -> u64 {
        self.stirs.load(SeqCst)
    }

    /// Records activity and wakes the replica. Returns whether it was quiesced.
    pub(crate) fn stir(&self) -> bool {
        self.stirs.fetch_add(1, SeqCst);
        // Load before swapping, because this runs for every message.
        let rested = self.resting.load(SeqCst) && self.resting.swap(false, SeqCst);
        if rested {
            self.woken.send_modify(|count| *count += 1);
        }
        rested
    }

    /// Like `stir`, when the leader is known to be alive. It also resets the election timer of a quiesced replica,
    /// which would otherwise campaign at once, even against the target of a leadership transfer.
    pub(crate) fn stir_led(&self) -> bool {
        // Reset before clearing the flag, because the ticker checks the timer from then on.
        if self.is_resting() {
            self.hear();
        }
        self.stir()
    }

    /// Quiesces until `until_wall` at the latest, unless there was activity since `seen`. Returns whether it did.
    pub(crate) fn rest(&self, seen: u64, until_wall: u64) -> bool {
        self.until_wall.store(until_wall, SeqCst);
        self.hear();
        self.resting.store(true, SeqCst);
        if self.stirs() != seen {
            self.resting.store(false, SeqCst);
        }
        self.is_resting()
    }

    /// Whether the replica is still quiesced past its wake-up time.
    pub(crate) fn overslept(&self, wall_ms: u64) -> bool {
        self.is_resting() && wall_ms >= self.until_wall.load(SeqCst)
    }

    /// Resets the election timer, after accepting a leader's message or granting a vote.
    pub(crate) fn hear(&self) {
        self.heard.fetch_max(self.now(), SeqCst);
        self.found(Log::Unknown);
    }

    /// Records a log comparison from an election.
    pub(crate) fn found(&self, log: Log) {
        self.log.store(log as u8, SeqCst);
    }

    /// The latest log comparison.
    pub(crate) fn log(&self) -> Log {
        match self.log.load(SeqCst) {
            1 => Log::Shorter,
            2 => Log::Longer,
            _ => Log::Unknown,
        }
    }

    /// When the election timer was last reset.
    pub(crate) fn heard(&self) -> u64 {
        self.heard.load(SeqCst)
    }

    /// Rejects votes for the next `ms`.
    pub(crate) fn shield(&self, ms: u64) {
        self.shield.fetch_max(self.now() + ms, SeqCst);
    }

    /// Whether a vote must be refused now.
    pub(crate) fn is_shielded(&self) -> bool {
        self.now() < self.shield.load(SeqCst)
    }

    /// Allows votes again, because the leader is lost.
    pub(crate) fn unshield(&self) {
        self.shield.store(0, SeqCst);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_rests_only_if_nothing_stirred_since() {
        let woken = watch::Sender::new(0);
        let rest = Rest::new(Instant::now(), woken.clone());
        let seen = rest.stirs();
        assert!(!rest.stir(), "it was awake");
        assert!(!rest.rest(seen, u64::MAX), "it stirred since");
        assert!(rest.rest(rest.stirs(), 1_000));
        assert!(!rest.overslept(999) && rest.overslept(1_000));
        assert_eq!(*woken.borrow(), 0, "nobody was woken yet");
        assert!(rest.stir(), "it rested");
        assert_eq!(*woken.borrow(), 1);
        assert!(!rest.is_resting() && !rest.overslept(2_000));
    }

    #[tokio::test(start_paused = true)]
    async fn who_wakes_was_led_until_now_if_the_leader_lives() {
        let rest = Rest::new(Instant::now(), watch::Sender::new(0));
        let sleep = async || {
            assert!(rest.rest(rest.stirs(), u64::MAX));
            tokio::time::advance(Duration::from_secs(2)).await;
        };
        sleep().await;
        assert!(rest.stir_led());
        assert_eq!(rest.heard(), 2_000);
        tokio::time::advance(Duration::from_secs(1)).await;
        assert!(!rest.stir_led());
        assert_eq!(
            rest.heard(),
            2_000,
            "one that is awake hears the leader itself, or doesn't"
        );
        sleep().await;
        assert!(rest.stir());
        assert_eq!(
            rest.heard(),
            3_000,
            "nobody knows whether the leader lives: it was heard when it went to rest"
        );
    }

    #[test]
    fn what_an_election_showed_is_forgotten_when_a_leader_is_heard() {
        let rest = Rest::new(Instant::now(), watch::Sender::new(0));
        for log in [Log::Shorter, Log::Longer] {
            rest.found(log);
            assert_eq!(rest.log(), log);
            rest.hear();
            assert_eq!(rest.log(), Log::Unknown);
        }
    }

    /// Races `rest` against `stir` on two threads. The wake-up must never be lost.
    #[test]
    fn a_stir_is_never_lost() {
        for _ in 0..2_000 {
            let rest = Rest::new(Instant::now(), watch::Sender::new(0));
            let seen = rest.stirs();
            std::thread::scope(|scope| {
                scope.spawn(|| rest.rest(seen, u64::MAX));
                scope.spawn(|| rest.stir());
            });
            // In either order, `stir` woke the replica or `rest` saw the counter change.
            assert!(!rest.is_resting());
        }
    }
}
