//! The proposer: the task that turns a shard's commands into log entries while its replica leads.
//!
//! `LeaderState` makes the decisions. This module supplies the I/O: the lock that makes admission, timestamping and
//! queueing atomic, the task that polls the clock, and the futures of in-flight entries.
//!
//! ```text
//!   submit (any task) --- state.read, leader.lock: deduplicate, admit, timestamp, enqueue ---> wakes the task
//!                                                                                               |
//!   task: poll -> batch -> propose ... up to `max_in_flight` commands in flight ... -> complete -> Reply to each sender
//!           ^--- at `LeaderState::next_poll` while there are timers or commands, and never otherwise
//! ```
//!
//! There is one lock per shard. Admission holds it for 2-4 µs (measured on a busy machine, including the shard's
//! lookups), so 50,000 commands a second occupy it an eighth of the time. Per-queue locks would still need a shard lock
//! for the clock and the shared budget.
//!
//! The lock order is state, then leader, and neither is held across an await. `apply` takes only the state lock and
//! never replies to senders; its output returns as the result of the proposal.
//!
//! On election the task commits an epoch marker, calls `LeaderState::start`, and polls until the leader epoch ends. If
//! another replica leads, senders get a leader hint. If a proposal failed, the next epoch starts after a short backoff.
//!
//! During a leader change, commands wait briefly at admission instead of being rejected. Otherwise hundreds of senders
//! retrying every few milliseconds keep the new leader from starting its epoch.

pub mod fair_queue;
mod leader_loop;
pub mod leader_state;
pub mod pending;
pub mod rounds;

use crate::{
    clock::source::NodeTime,
    codec::EncodedCommand,
    health::AdmissionLevel,
    metrics,
    proposer::{
        leader_state::{LeaderOptions, LeaderState},
        rounds::Rounds,
    },
    state::replicated_log::{Leadership, ReplicatedLog},
};
use auction::{Command, Reply, ReplyTo, ShardTime};
use bytes::Bytes;
use parking_lot::Mutex;
use placement::ShardId;
use std::{
    sync::{
        Arc,
        atomic::{AtomicU8, AtomicU64, Ordering},
    },
    time::Duration,
};
use tokio::{
    sync::{Notify, oneshot},
    task::JoinHandle,
    time::Instant,
};
use tokio_util::sync::CancellationToken;
use tracing::Span;

/// Maximum admission pause for a leadership transfer on a LAN.
pub const PAUSE_MAX: Duration = Duration::from_millis(50);

/// Maximum wait at admission while there is no leader to redirect to. An election on a LAN normally finishes by then.
const ADMISSION_WAIT_MAX: Duration = Duration::from_millis(100);

/// Wall time: the median of what the nodes report, with its error.
pub type WallClock = Arc<dyn Fn() -> auction::WallTime + Send + Sync>;

/// A leader's clock reading, as sent to edges.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct LeaderReading {
    /// The leader epoch that took the reading.
    pub epoch: auction::LeaderEpoch,
    /// The current shard time.
    pub now: ShardTime,
    /// The latest applied timestamp.
    pub top: ShardTime,
    /// Whether any timer is pending. If not, nothing depends on this clock.
    pub has_timers: bool,
    /// Flow-control credit: how many commands all edges together may have outstanding. Edges queue any excess.
    pub credit: u32,
}

/// A sender waiting for its reply.
struct Waiter {
    responder: Responder,
    span: Span,
    /// The encoding of this sender's command, until it moves into a batch.
    encoded: Bytes,
}

enum Responder {
    Channel(oneshot::Sender<Reply>),
    Address(ReplyTo),
}

impl Waiter {
    /// Runs the sender's code, so no lock may be held.
    fn reply(self, reply: Reply) {
        metrics::command_reply(&reply);
        match self.responder {
            Responder::Channel(channel) => {
                // The sender may have stopped waiting.
                let _ = channel.send(reply);
            }
            Responder::Address(address) => address.send(reply),
        }
    }
}

/// An admission decision.
enum Admission {
    /// An immediate reply.
    Immediate(Waiter, Reply),
    /// Admitted. The leader state keeps the waiter.
    Admitted,
    /// A leader change is in progress. Carries the command to retry, and the reply to use on timeout.
    LeaderChanging(Command, Waiter, Reply),
}

struct ProposerShared {
    shard: ShardId,
    options: LeaderOptions,
    log: Arc<dyn ReplicatedLog>,
    wall: WallClock,
    time: NodeTime,
    /// `None` outside a leader epoch. Lock it after the state lock.
    leader: Mutex<Option<LeaderState<Waiter>>>,
    rounds: Arc<Rounds>,
    /// The round in which the queues last became non-empty. Accessed under the `leader` lock.
    queued_in_round: AtomicU64,
    /// Wakes the task when a command is queued.
    work: Notify,
    /// Notified when nothing is queued or in flight.
    idle: Notify,
    /// Wakes commands waiting at admission, because the decision may have changed.
    admission_changed: Notify,
    /// Total stall time of finished epochs, in milliseconds.
    past_stall_ms: AtomicU64,
    /// The admission level, an `AdmissionLevel`.
    admission_level: AtomicU8,
    /// The `top` at which the last epoch ended, and the stall time counted since it was applied. The next epoch at that
    /// `top` measures from the same instant and subtracts this, or each election would count the outage again.
    counted_stall: Mutex<(ShardTime, u64)>,
    stop: CancellationToken,
}

/// Handle to a shard's proposer. Dropping it stops the task.
pub struct ProposerHandle {
    shared: Arc<ProposerShared>,
    task: Mutex<Option<JoinHandle<()>>>,
}

/// Starts proposers.
pub struct Proposer;

impl Proposer {
    /// Spawns the proposer of one replica, which is idle until the replica leads. Requires a tokio runtime.
    pub fn spawn(
        shard: ShardId,
        log: Arc<dyn ReplicatedLog>,
        options: LeaderOptions,
        time: NodeTime,
        wall: WallClock,
        rounds: Arc<Rounds>,
    ) -> ProposerHandle {
        let shared = Arc::new(ProposerShared {
            shard,
            options,
            log,
            wall,
            time,
            leader: Mutex::new(None),
            rounds,
            queued_in_round: AtomicU64::new(0),
            work: Notify::new(),
            idle: Notify::new(),
            admission_changed: Notify::new(),
            past_stall_ms: AtomicU64::new(0),
            admission_level: AtomicU8::new(AdmissionLevel::All as u8),
            counted_stall: Mutex::default(),
            stop: CancellationToken::new(),
        });
        let task = erased::spawn(leader_loop::run(shared.clone()));
        ProposerHandle {
            shared,
            task: Mutex::new(Some(task)),
        }
    }
}

impl ProposerHandle {
    /// Submits a command and waits for its verdict or another `Reply`. Dropping the future does not cancel the command.
    pub async fn submit(&self, command: impl Into<EncodedCommand>) -> Reply {
        let (command, encoded) = command.into().into_parts();
        #[cfg(feature = "sim")]
        let speculative_reply = crate::testing::is_enabled(crate::testing::Mutant::AckBeforeCommit)
            .then(|| self.shared.speculative_reply(&command));
        let (channel, reply) = oneshot::channel();
        let waiter = self.waiter(&command, encoded, Responder::Channel(channel));
        self.shared.admit(command, waiter).await;
        #[cfg(feature = "sim")]
        if let Some(speculative_reply) = speculative_reply
            && reply.is_empty()
        {
            return speculative_reply;
        }
        // The channel closes without a reply only if the task died, so the outcome is unknown.
        reply.await.unwrap_or(Reply::Unknown)
    }

    /// Like `submit`, without a future. Only a command that must wait out a leader change gets a task.
    pub fn send(&self, command: EncodedCommand, reply_to: ReplyTo) {
        let (command, encoded) = command.into_parts();
        let waiter = self.waiter(&command, encoded, Responder::Address(reply_to));
        match self.shared.try_admit(command, waiter) {
            Admission::Admitted => {}
            Admission::Immediate(waiter, reply) => waiter.reply(reply),
            Admission::LeaderChanging(command, waiter, _) => {
                let shared = self.shared.clone();
                tokio::spawn(async move { shared.admit(command, waiter).await });
            }
        }
    }

    fn waiter(&self, command: &Command, encoded: Bytes, responder: Responder) -> Waiter {
        let span = tracing::info_span!("shard.submit", shard = self.shared.shard.0, auction = %command.auction);
        Waiter {
            responder,
            span,
            encoded,
        }
    }

    /// Advances and reads the shard's clock. Returns `None` outside a leader epoch.
    pub fn reading(&self) -> Option<LeaderReading> {
        let state = self.shared.log.state().read();
        let mut leader = self.shared.leader.lock();
        let leader = leader.as_mut()?;
        let now = leader.read(self.shared.mono(), &state.shard);
        Some(LeaderReading {
            epoch: leader.id(),
            now,
            top: state.shard.time(),
            has_timers: state.shard.has_timers(),
            credit: u32::try_from(leader.load().credit).unwrap_or(u32::MAX),
        })
    }

    /// Total clock stall time over all of this replica's leader epochs.
    pub fn stalled_total_ms(&self) -> u64 {
        let leader = self.shared.leader.lock();
        let now = leader.as_ref().map_or(0, |leader| leader.clock().stalled_total_ms());
        self.shared.past_stall_ms.load(Ordering::Relaxed) + now
    }

    /// Whether the clock recently stalled so much that another replica should lead (see `clock::ClockOptions`).
    pub fn stalls_too_often(&self) -> bool {
        self.shared
            .leader
            .lock()
            .as_ref()
            .is_some_and(|leader| leader.clock().stalls_too_often())
    }

    /// Whether nothing is queued or in flight. A caller that also needs the state lock must take it first.
    pub fn is_idle(&self) -> bool {
        self.shared.leader.lock().as_ref().is_none_or(LeaderState::is_idle)
    }

    /// Pauses admission and waits for the queues to drain, so that a leadership transfer finds an up-to-date follower.
    /// Returns whether they drained. Admission resumes in any case, so a failed transfer cannot block the shard: after
    /// `PAUSE_MAX`, plus a round trip to the quorum for the drain and one to the farthest follower for its catch-up.
    pub async fn pause_and_drain(&self) -> bool {
        let log = &self.shared.log;
        let drain_timeout = PAUSE_MAX + Duration::from_millis(log.quorum_allowance_ms());
        let pause_ms = u64::try_from(drain_timeout.as_millis()).unwrap_or(u64::MAX) + log.peer_allowance_ms();
        match self.shared.leader.lock().as_mut() {
            Some(leader) => leader.pause_admission(self.shared.mono(), pause_ms),
            None => return true,
        }
        // Commands that wait for a round may go now.
        self.shared.work.notify_one();
        let drained = async {
            loop {
                let changed = self.shared.idle.notified();
                if self.shared.leader.lock().as_ref().is_none_or(LeaderState::is_idle) {
                    return;
                }
                changed.await;
            }
        };
        tokio::time::timeout(drain_timeout, drained).await.is_ok()
    }

    /// Resumes admission immediately.
    pub fn resume_admission(&self) {
        if let Some(leader) = self.shared.leader.lock().as_mut() {
            leader.resume_admission();
        }
        self.shared.admission_changed.notify_waiters();
        self.shared.work.notify_one();
    }

    /// Sets the admission level. A node that is low on disk space admits fewer kinds of command.
    pub fn set_admission_level(&self, admission_level: AdmissionLevel) {
        if self
            .shared
            .admission_level
            .swap(admission_level as u8, Ordering::Relaxed)
            != admission_level as u8
        {
            // Scheduled starts may have become due in the meantime.
            self.shared.work.notify_one();
        }
    }

    /// Stops the task. Queued commands are not executed, and in-flight commands get `Unknown`.
    #[erased::boxed]
    pub async fn shutdown(&self) {
        self.shared.stop.cancel();
        let task = self.task.lock().take();
        if let Some(task) = task
            && let Err(error) = task.await
        {
            tracing::error!(shard = self.shared.shard.0, %error, "the proposer task failed");
        }
    }
}

impl Drop for ProposerHandle {
    fn drop(&mut self) {
        self.shared.stop.cancel();
    }
}

impl ProposerShared {
    fn admission_level(&self) -> AdmissionLevel {
        AdmissionLevel::from_number(self.admission_level.load(Ordering::Relaxed))
    }

    /// This node's monotonic clock, ms.
    fn mono(&self) -> u64 {
        self.time.mono_ms()
    }

    /// Admits a command or replies to it, after waiting for a leader change to finish.
    async fn admit(&self, mut command: Command, mut waiter: Waiter) {
        // The votes and the epoch's marker take a round trip each.
        let until = Instant::now() + ADMISSION_WAIT_MAX + Duration::from_millis(2 * self.log.quorum_allowance_ms());
        loop {
            // Register before checking, so that no change is missed.
            let changed = self.admission_changed.notified();
            (command, waiter) = match self.try_admit(command, waiter) {
                Admission::Admitted => return,
                Admission::Immediate(waiter, reply) => return waiter.reply(reply),
                Admission::LeaderChanging(_, waiter, reply) if Instant::now() >= until => return waiter.reply(reply),
                Admission::LeaderChanging(command, waiter, _) => (command, waiter),
            };
            // A pause for a leadership transfer expires without a notification.
            let _ = tokio::time::timeout_at(until.min(Instant::now() + PAUSE_MAX), changed).await;
        }
    }

    /// One admission attempt.
    fn try_admit(&self, command: Command, waiter: Waiter) -> Admission {
        let should_poll = {
            let state = self.log.state().read();
            let mut leader = self.leader.lock();
            let Some(leader) = leader.as_mut() else {
                return self.admit_without_epoch(command, waiter);
            };
            leader.set_admission_level(self.admission_level());
            let mono = self.mono();
            let was_empty = leader.queued() == 0;
            let retry = leader.is_paused(mono).then(|| command.clone());
            match (leader.submit(mono, &state.shard, command, waiter), retry) {
                (Some((waiter, busy @ Reply::Busy { .. })), Some(retry)) => {
                    return Admission::LeaderChanging(retry, waiter, busy);
                }
                (Some((waiter, reply)), _) => return Admission::Immediate(waiter, reply),
                (None, _) => {}
            }
            if was_empty {
                self.queued_in_round.store(self.rounds.number(), Ordering::Relaxed);
            }
            self.rounds.record_admission();
            leader.wants_poll()
        };
        // Under load, avoid waking the task for every bid when it cannot propose anyway.
        if should_poll {
            self.work.notify_one();
        }
        Admission::Admitted
    }

    /// For the injected bug `AckBeforeCommit`: the verdict that a command would get if it were applied now.
    #[cfg(feature = "sim")]
    fn speculative_reply(&self, command: &Command) -> Reply {
        let mut shard = self.log.state().read().shard.clone();
        let (leader, seq, at) = (shard.epoch(), shard.next_entry_seq(), shard.time());
        let (arrived, command) = (at, command.clone());
        let entry = auction::ShardEntry {
            epoch: leader,
            seq,
            at,
            commands: vec![auction::TimedCommand { arrived, command }],
            ..auction::ShardEntry::default()
        };
        match shard.apply(&entry) {
            auction::ApplyResult::Applied(done) => {
                done.verdicts.into_iter().next().map_or(Reply::Unknown, Reply::Verdict)
            }
            auction::ApplyResult::Void => Reply::Unknown,
        }
    }

    /// The admission decision outside a leader epoch.
    fn admit_without_epoch(&self, command: Command, waiter: Waiter) -> Admission {
        let now = *self.log.leadership().borrow();
        match now.leader {
            // This replica is about to start its epoch, so a redirect would only bounce the sender.
            _ if now.leading || now.elected => Admission::LeaderChanging(command, waiter, Reply::NotExecuted),
            Some(_) => Admission::Immediate(waiter, not_leader(now)),
            None => Admission::LeaderChanging(command, waiter, not_leader(now)),
        }
    }
}

fn not_leader(now: Leadership) -> Reply {
    Reply::NotLeader {
        hint: now.leader.map(|node| node.0),
        term: now.term,
    }
}
