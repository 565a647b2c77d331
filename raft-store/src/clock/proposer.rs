//! The proposer: the task that turns a shard's commands into log entries while its replica leads.
//!
//! `Office` makes the decisions. This module supplies the I/O: the lock that makes admission, timestamping and queueing
//! atomic, the task that polls the clock, and the futures of in-flight entries.
//!
//! ```text
//!   submit (any task) --- state.read, office.lock: deduplicate, admit, timestamp, enqueue ---> wakes the task
//!                                                                                               |
//!   task: poll -> batch -> Log::propose ... up to `window` commands in flight ... -> settle -> Reply to each sender
//!           ^--- every look_ms while there are timers or commands, and never otherwise
//! ```
//!
//! There is one lock per shard. Admission holds it for 2-4 µs (measured on a busy machine, including the shard's
//! lookups), so 50,000 commands a second occupy it an eighth of the time. Per-queue locks would still need a shard lock
//! for the clock and the shared budget.
//!
//! The lock order is state, then office, and neither is held across an await. `apply` takes only the state lock and
//! never replies to senders; its output returns as the result of the proposal.
//!
//! On election the task commits an epoch marker, calls `Office::take`, and polls until the leader epoch ends. If
//! another replica leads, senders get a leader hint. If a proposal failed, the next epoch starts after a short backoff.
//!
//! During a leader change, commands wait briefly at admission instead of being rejected. Otherwise hundreds of senders
//! retrying every few milliseconds keep the new leader from starting its epoch.

mod reign;

use crate::{
    clock::{
        office::{Office, Options},
        time::Time,
    },
    fitness::Intake,
    metrics,
    port::{Leadership, Log},
};
use auction::{Command, Reply, Stamp};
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
use tracing::{Instrument, Span};

/// Maximum admission pause for a leadership transfer.
pub const SHUT_MAX: Duration = Duration::from_millis(50);

/// Maximum wait at admission while there is no leader to redirect to. An election normally finishes by then.
const DOOR_MAX: Duration = Duration::from_millis(100);

/// Wall time: the median of what the nodes report, with its error.
pub type Wall = Arc<dyn Fn() -> auction::Wall + Send + Sync>;

/// A leader's clock reading, as sent to edges.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct Reading {
    /// The leader epoch that took the reading.
    pub office: auction::Office,
    /// The current shard time.
    pub now: Stamp,
    /// The latest applied timestamp.
    pub top: Stamp,
    /// Whether any timer is pending. If not, nothing depends on this clock.
    pub timers: bool,
    /// Flow-control credit: how many commands the shard commits in `lane_ms`. Edges queue any excess.
    pub drains: u32,
}

/// A sender waiting for its reply.
struct Waiter {
    reply: oneshot::Sender<Reply>,
    span: Span,
}

/// An admission decision.
enum Door {
    /// An immediate reply.
    Said(Reply),
    /// Admitted. The reply arrives on this channel.
    In(oneshot::Receiver<Reply>),
    /// A leader change is in progress. Carries the command to retry, and the reply to use on timeout.
    Between(Command, Reply),
}

struct Shared {
    shard: ShardId,
    options: Options,
    log: Arc<dyn Log>,
    wall: Wall,
    time: Time,
    /// `None` outside a leader epoch. Lock it after the state lock.
    office: Mutex<Option<Office<Waiter>>>,
    /// Wakes the task when a command is queued.
    work: Notify,
    /// Notified when nothing is queued or in flight.
    still: Notify,
    /// Wakes commands waiting at admission, because the decision may have changed.
    door: Notify,
    /// Total stall time of finished epochs, in milliseconds.
    held_before: AtomicU64,
    /// The admission level, an `Intake`.
    intake: AtomicU8,
    /// The `top` at which recent epochs ended without advancing it, and their stall time. The next epoch at that `top`
    /// measures from the same instant and subtracts this, or repeated elections would count one outage many times.
    stretch: Mutex<(Stamp, u64)>,
    stop: CancellationToken,
}

/// Handle to a shard's proposer. Dropping it stops the task.
pub struct ProposerHandle {
    shared: Arc<Shared>,
    task: Mutex<Option<JoinHandle<()>>>,
}

/// Starts proposers.
pub struct Proposer;

impl Proposer {
    /// Spawns the proposer of one replica, which is idle until the replica leads. Requires a tokio runtime.
    pub fn spawn(shard: ShardId, log: Arc<dyn Log>, options: Options, time: Time, wall: Wall) -> ProposerHandle {
        let shared = Arc::new(Shared {
            shard,
            options,
            log,
            wall,
            time,
            office: Mutex::new(None),
            work: Notify::new(),
            still: Notify::new(),
            door: Notify::new(),
            held_before: AtomicU64::new(0),
            intake: AtomicU8::new(Intake::All as u8),
            stretch: Mutex::default(),
            stop: CancellationToken::new(),
        });
        let task = tokio::spawn(reign::run(shared.clone()));
        ProposerHandle {
            shared,
            task: Mutex::new(Some(task)),
        }
    }
}

impl ProposerHandle {
    /// Submits a command and waits for its verdict or another `Reply`. Dropping the future does not cancel the command.
    pub async fn submit(&self, command: Command) -> Reply {
        let span = tracing::info_span!("shard.submit", shard = self.shared.shard.0, auction = %command.auction);
        let reply = self.shared.submit(command, span.clone()).instrument(span).await;
        metrics::judged(&reply);
        reply
    }

    /// Advances and reads the shard's clock. Returns `None` outside a leader epoch.
    pub fn reading(&self) -> Option<Reading> {
        let state = self.shared.log.state().read();
        let mut office = self.shared.office.lock();
        let office = office.as_mut()?;
        let now = office.read(self.shared.mono(), &state.shard);
        Some(Reading {
            office: office.id(),
            now,
            top: state.shard.top(),
            timers: state.shard.has_timers(),
            drains: u32::try_from(office.load().drains).unwrap_or(u32::MAX),
        })
    }

    /// Total clock stall time over all of this replica's leader epochs.
    pub fn held_total_ms(&self) -> u64 {
        let office = self.shared.office.lock();
        let now = office.as_ref().map_or(0, |office| office.clock().held_total_ms());
        self.shared.held_before.load(Ordering::Relaxed) + now
    }

    /// Whether the clock recently stalled so much that another replica should lead (see `clock::Options`).
    pub fn is_strained(&self) -> bool {
        self.shared
            .office
            .lock()
            .as_ref()
            .is_some_and(|office| office.clock().is_strained())
    }

    /// Whether nothing is queued or in flight. A caller that also needs the state lock must take it first.
    pub fn is_still(&self) -> bool {
        self.shared.office.lock().as_ref().is_none_or(Office::is_still)
    }

    /// Pauses admission and waits for the queues to drain, so that a leadership transfer finds an up-to-date follower.
    /// Returns whether they drained. Admission resumes after `SHUT_MAX` in any case, so a failed transfer cannot block
    /// the shard.
    pub async fn quiesce(&self) -> bool {
        let shut_ms = u64::try_from(SHUT_MAX.as_millis()).unwrap_or(u64::MAX);
        match self.shared.office.lock().as_mut() {
            Some(office) => office.shut(self.shared.mono(), shut_ms),
            None => return true,
        }
        let becomes_still = async {
            loop {
                let changed = self.shared.still.notified();
                if self.shared.office.lock().as_ref().is_none_or(Office::is_still) {
                    return;
                }
                changed.await;
            }
        };
        tokio::time::timeout(SHUT_MAX, becomes_still).await.is_ok()
    }

    /// Resumes admission immediately.
    pub fn reopen(&self) {
        if let Some(office) = self.shared.office.lock().as_mut() {
            office.reopen();
        }
        self.shared.door.notify_waiters();
        self.shared.work.notify_one();
    }

    /// Sets the admission level. A node that is low on disk space admits fewer kinds of command.
    pub fn narrow(&self, intake: Intake) {
        if self.shared.intake.swap(intake as u8, Ordering::Relaxed) != intake as u8 {
            // Scheduled starts may have become due in the meantime.
            self.shared.work.notify_one();
        }
    }

    /// Stops the task. Queued commands are not executed, and in-flight commands get `Unknown`.
    pub async fn shutdown(&self) {
        self.shared.stop.cancel();
        let task = self.task.lock().take();
        if let Some(task) = task
            && let Err(error) = task.await
        {
            tracing::error!(shard = self.shared.shard.0, %error, "the proposer ended badly");
        }
    }
}

impl Drop for ProposerHandle {
    fn drop(&mut self) {
        self.shared.stop.cancel();
    }
}

impl Shared {
    fn intake(&self) -> Intake {
        Intake::from_number(self.intake.load(Ordering::Relaxed))
    }

    /// This node's monotonic clock, ms.
    fn mono(&self) -> u64 {
        self.time.mono_ms()
    }

    async fn submit(&self, mut command: Command, span: Span) -> Reply {
        #[cfg(feature = "sim")]
        let hoped = crate::sim::planted(crate::sim::Plant::AckBeforeCommit).then(|| self.hoped(&command));
        let until = Instant::now() + DOOR_MAX;
        let waits = loop {
            // Register before checking, so that no change is missed.
            let turns = self.door.notified();
            match self.knock(command, &span) {
                Door::Said(reply) => return reply,
                Door::In(waits) => break waits,
                Door::Between(_, otherwise) if Instant::now() >= until => return otherwise,
                Door::Between(again, _) => {
                    // A pause for a leadership transfer expires without a notification.
                    let _ = tokio::time::timeout_at(until.min(Instant::now() + SHUT_MAX), turns).await;
                    command = again;
                }
            }
        };
        #[cfg(feature = "sim")]
        if let Some(hoped) = hoped {
            return hoped;
        }
        // The channel closes without a reply only if the task died, so the outcome is unknown.
        waits.await.unwrap_or(Reply::Unknown)
    }

    /// One admission attempt.
    fn knock(&self, command: Command, span: &Span) -> Door {
        let (reply, waits) = oneshot::channel();
        let waiter = Waiter {
            reply,
            span: span.clone(),
        };
        let look = {
            let state = self.log.state().read();
            let mut office = self.office.lock();
            let Some(office) = office.as_mut() else {
                return self.elsewhere(command);
            };
            office.narrow(self.intake());
            let mono = self.mono();
            let again = office.is_shut(mono).then(|| command.clone());
            match (office.submit(mono, &state.shard, command, waiter), again) {
                (Some((_, busy @ Reply::Busy { .. })), Some(again)) => return Door::Between(again, busy),
                (Some((_, reply)), _) => return Door::Said(reply),
                (None, _) => office.wants_look(),
            }
        };
        // Under load, avoid waking the task for every bid when it cannot propose anyway.
        if look {
            self.work.notify_one();
        }
        Door::In(waits)
    }

    /// For the injected bug `AckBeforeCommit`: the verdict that a command would get if it were applied now.
    #[cfg(feature = "sim")]
    fn hoped(&self, command: &Command) -> Reply {
        let mut shard = self.log.state().read().shard.clone();
        let (office, n, at) = (shard.office(), shard.next_n(), shard.top());
        let (arrived, command) = (at, command.clone());
        let entry = auction::Entry {
            office,
            n,
            at,
            commands: vec![auction::Stamped { arrived, command }],
            ..auction::Entry::default()
        };
        match shard.apply(&entry) {
            auction::Applied::Done(done) => done.verdicts.into_iter().next().map_or(Reply::Unknown, Reply::Verdict),
            auction::Applied::Void => Reply::Unknown,
        }
    }

    /// The admission decision outside a leader epoch.
    fn elsewhere(&self, command: Command) -> Door {
        let now = *self.log.leadership().borrow();
        match now.leader {
            // This replica is about to start its epoch, so a redirect would only bounce the sender.
            _ if now.leading || now.elected => Door::Between(command, Reply::NotJudged),
            Some(_) => Door::Said(not_leader(now)),
            None => Door::Between(command, not_leader(now)),
        }
    }
}

fn not_leader(now: Leadership) -> Reply {
    Reply::NotLeader {
        hint: now.leader.map(|node| node.0),
        term: now.term,
    }
}
