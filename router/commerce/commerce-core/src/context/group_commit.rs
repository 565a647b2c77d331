//! Group commit: the transactions that queue for a partition run one after another, and share one commit.
//!
//! ```text
//!   lock --> run on the group's overlay --> join the group --> unlock --> lock again --> commit the group
//!                                                                '--> or another member has committed it
//! ```
//!
//! The lock is FIFO, so everything that was waiting joins before the first member has it again. The commit is the
//! members' writes in order, under the first member's condition on the head. No member returns before its outcome is
//! known, not even one that only read or was refused, because it may have seen uncommitted writes. After a conflict all
//! run again.
//!
//! No task owns a group, so any member may be cancelled. If that interrupts the commit, the next holder of the lock sends
//! the same commit again, which applies at most once.

use super::{
    Context,
    overlay::{Overlay, UNCOMMITTED_VERSION},
    transaction::PreparedCommit,
};
use admission::work;
use auction::Id;
use commerce_types::error::{Error, Result};
use futures_util::future::BoxFuture;
use marketplace::record::RecordWrite;
use std::time::Duration;
use tokio::{
    sync::{Mutex, MutexGuard, oneshot},
    time::{Instant, sleep},
};

/// A group takes no more members once it has this size or age.
const GROUP_BYTES: usize = 256 << 10;
const GROUP_AGE: Duration = Duration::from_millis(200);
/// The longest that a busy partition's group waits for more members.
const LINGER_MAX: Duration = Duration::from_millis(20);

/// What a partition's lock protects.
#[derive(Default)]
pub(super) struct PartitionState {
    group: Option<CommitGroup>,
    /// The duration of the last commit, up to `LINGER_MAX`, if it had several members.
    linger: Duration,
}

struct CommitGroup {
    commit: PreparedCommit,
    overlay: Overlay,
    bytes: usize,
    opened_at: Instant,
    /// The commit may have been sent, so it must not change.
    is_sent: bool,
    /// Each member learns whether it committed. A `watch` would wake them in random order, which no seed can replay.
    members: Vec<oneshot::Sender<Result<bool>>>,
}

impl CommitGroup {
    fn new(head_version: u64) -> CommitGroup {
        let writes = Vec::new();
        CommitGroup {
            commit: PreparedCommit { head_version, writes },
            overlay: Overlay::default(),
            bytes: 0,
            opened_at: Instant::now(),
            is_sent: false,
            members: Vec::new(),
        }
    }

    fn is_open(&self) -> bool {
        !self.is_sent && self.bytes < GROUP_BYTES && self.opened_at.elapsed() < GROUP_AGE
    }

    /// Returns `false` after a conflict. Until a member writes, each reads the stored head, which another node can change.
    fn add(&mut self, partition: &Id, mut member: PreparedCommit) -> bool {
        let has_same_head = [self.commit.head_version, UNCOMMITTED_VERSION].contains(&member.head_version);
        if !has_same_head || !self.overlay.add(partition, &mut member.writes) {
            return false;
        }
        self.bytes += member.writes.iter().map(RecordWrite::size).sum::<usize>();
        self.commit.writes.extend(member.writes);
        true
    }
}

impl PartitionState {
    /// Commits the group, if it has a member left, and reports the outcome to its members.
    async fn flush(&mut self, cx: &Context, partition: &Id) {
        if let Some(group) = &mut self.group
            && !group.members.iter().all(oneshot::Sender::is_closed)
        {
            group.is_sent = true;
            let (started_at, is_shared) = (Instant::now(), group.members.len() > 1);
            let outcome = group.commit.clone().send(cx, partition).await;
            for member in group.members.drain(..) {
                let _ = member.send(outcome.clone());
            }
            self.linger = match is_shared {
                true => started_at.elapsed().min(LINGER_MAX),
                false => Duration::ZERO,
            };
        }
        self.group = None;
    }
}

/// The right to run the partition's next transaction.
pub(super) struct Turn<'a> {
    cx: &'a Context,
    partition: &'a Id,
    state: MutexGuard<'a, PartitionState>,
    is_alone: bool,
}

impl<'a> Turn<'a> {
    /// Waits for the partition. Each edge bounds its own writers, and a request's deadline bounds its wait. Nothing
    /// refuses the holder's calls, which would waste the wait of everyone behind it.
    /// With `is_alone`, the transaction gets a commit of its own.
    pub(super) fn take(
        cx: &'a Context,
        partition: &'a Id,
        lock: &'a Mutex<PartitionState>,
        is_alone: bool,
    ) -> BoxFuture<'a, Turn<'a>> {
        Box::pin(async move {
            let mut state = lock.lock().await;
            work::stop_shedding();
            if is_alone || !state.group.as_ref().is_some_and(CommitGroup::is_open) {
                state.flush(cx, partition).await;
            }
            Turn {
                cx,
                partition,
                state,
                is_alone,
            }
        })
    }

    /// The writes of the group's earlier members.
    pub(super) fn overlay(&self) -> Option<&Overlay> {
        self.state.group.as_ref().map(|group| &group.overlay)
    }

    /// Commits a transaction that ran in this turn. Returns `false` after a conflict.
    pub(super) fn commit(self, member: PreparedCommit) -> BoxFuture<'a, Result<bool>> {
        let (cx, partition, is_alone, mut state) = (self.cx, self.partition, self.is_alone, self.state);
        Box::pin(async move {
            if is_alone {
                return member.send(cx, partition).await;
            }
            let (lock, linger) = (MutexGuard::mutex(&state), state.linger);
            let group = state.group.get_or_insert_with(|| CommitGroup::new(member.head_version));
            if !group.add(partition, member) {
                return Ok(false);
            }
            let (report, mut outcome) = oneshot::channel();
            group.members.push(report);
            drop(state);
            let next_turn = async {
                if !linger.is_zero() {
                    sleep(linger).await;
                }
                lock.lock().await
            };
            let mut state = tokio::select! {
                biased;
                outcome = &mut outcome => return outcome.unwrap_or(Err(Error::Timeout)),
                state = next_turn => state,
            };
            // Without an outcome, the partition's group is still this member's.
            if outcome.is_empty() {
                state.flush(cx, partition).await;
            }
            outcome.try_recv().unwrap_or(Err(Error::Timeout))
        })
    }
}
