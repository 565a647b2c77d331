//! Collects a group's reads and writes into rounds, each of which is one round trip to the quorum.
//!
//! A round's writes become one log entry. That entry also serves the round's reads: it was proposed after they arrived,
//! so once it is applied the state has everything that was committed before them. A round without writes uses one
//! `ReadIndex` (section 6.4 of Ongaro's dissertation). A request never joins a round that has begun.
//!
//! As in Nagle's algorithm, an idle group starts a round at once, and requests that arrive meanwhile wait for its end.
//! A busy group then lingers for twice the round's duration, up to `max_linger`. With a distant quorum, rounds overlap
//! instead, and start `max_linger` apart.

use crate::{
    state::replicated_log::ProposeError,
    types::{ApplyResponse, Payload},
};
use marketplace::{
    outbox::{JOB_KIND, SHOW_PUBLISH_QUEUE, SHOW_STEP_QUEUE, queue_and_type},
    record::{Change, RecordWrite},
};
use std::time::Duration;
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep, timeout, timeout_at},
};

/// Capacity of the queue, and the most reads in a round.
const REQUESTS_MAX: usize = 1024;
const WRITES_MAX: usize = 64;
/// An entry ends with the write that takes it past this size.
const ENTRY_BYTES: usize = 256 << 10;
/// The number of requests, in a round and behind it, from which a group counts as busy.
const BUSY_FROM: usize = 4;
/// How long a slow round delays the next one, and how long reads rely on an entry. `ReadIndex` needs no disk write.
pub(super) const STALL_TIMEOUT: Duration = Duration::from_millis(200);
/// How long the deletion of a finished job waits for another write's entry, as a multiple of `max_linger`.
pub(super) const DEFERRAL_FACTOR: u32 = 5;
/// Deferred writes that get an entry at once. Each occupies one of the job runner's slots.
const DEFERRED_MAX: usize = 8;

pub(super) type WriteResult = Result<ApplyResponse, ProposeError>;

/// The round trips that a leader can make.
pub(in crate::group) trait Quorum: Clone + Send + Sync + 'static {
    /// Proposes an entry, and waits until it is applied.
    fn commit(&self, payload: Payload) -> impl Future<Output = WriteResult> + Send;

    /// Runs `ReadIndex`, and returns whether it succeeded.
    fn confirm(&self) -> impl Future<Output = bool> + Send;

    /// The allowance for a round trip. Zero on a LAN.
    fn distance(&self) -> Duration;
}

enum Request {
    Read(oneshot::Sender<bool>),
    Write(Box<Payload>, oneshot::Sender<WriteResult>),
}

/// The callers' end of the queue. They apply their own timeouts.
pub(in crate::group) struct Batcher(mpsc::Sender<Request>);

impl Batcher {
    pub(in crate::group) fn new(max_linger: Duration) -> (Batcher, RoundScheduler) {
        let (sender, requests) = mpsc::channel(REQUESTS_MAX);
        let scheduler = RoundScheduler {
            requests,
            max_linger,
            reads: Vec::new(),
            writes: PendingWrites::default(),
        };
        (Batcher(sender), scheduler)
    }

    /// Whether the local state now has every entry that was committed before the call.
    pub(super) async fn read(&self) -> bool {
        let (reply, is_confirmed) = oneshot::channel();
        self.0.send(Request::Read(reply)).await.is_ok() && is_confirmed.await == Ok(true)
    }

    pub(super) async fn write(&self, payload: Payload) -> WriteResult {
        let (reply, result) = oneshot::channel();
        // A failed send drops `reply`.
        let _ = self.0.send(Request::Write(Box::new(payload), reply)).await;
        result.await.unwrap_or(Err(ProposeError::Unknown))
    }
}

/// The writes of the next entry.
#[derive(Default)]
struct PendingWrites {
    payloads: Vec<Payload>,
    replies: Vec<oneshot::Sender<WriteResult>>,
    bytes: usize,
    /// When the most urgent one must be proposed.
    due_at: Option<Instant>,
}

impl PendingWrites {
    fn is_due(&self) -> bool {
        self.payloads.len() >= DEFERRED_MAX || self.due_at.is_some_and(|at| at <= Instant::now())
    }

    /// Commits the entry and replies to the writers. Returns whether it was applied.
    async fn commit(self, quorum: &impl Quorum) -> bool {
        let payload = match <[Payload; 1]>::try_from(self.payloads) {
            Ok([single]) => single,
            Err(parts) if parts.is_empty() => return false,
            Err(parts) => Payload::Batch(parts),
        };
        let result = quorum.commit(payload).await;
        let is_applied = result.is_ok();
        let results = match result {
            Ok(ApplyResponse::Batch(parts)) => parts.into_iter().map(Ok).collect(),
            shared => vec![shared; self.replies.len()],
        };
        for (reply, result) in self.replies.into_iter().zip(results) {
            let _ = reply.send(result);
        }
        is_applied
    }
}

/// The task that forms the rounds.
pub(in crate::group) struct RoundScheduler {
    requests: mpsc::Receiver<Request>,
    max_linger: Duration,
    reads: Vec<oneshot::Sender<bool>>,
    writes: PendingWrites,
}

impl RoundScheduler {
    /// Runs until the `Batcher` is dropped.
    pub(in crate::group) async fn run(mut self, quorum: impl Quorum) {
        while self.collect().await.is_some() {
            let (is_full, reads) = (self.is_full(), std::mem::take(&mut self.reads));
            let writes = match self.writes.is_due() {
                true => std::mem::take(&mut self.writes),
                false => PendingWrites::default(),
            };
            let (size, started_at) = (reads.len() + writes.payloads.len(), Instant::now());
            let round = tokio::spawn(run_round(quorum.clone(), reads, writes));
            if is_full || self.max_linger.is_zero() {
                continue;
            }
            let is_near = quorum.distance().is_zero();
            let max_wait = if is_near { STALL_TIMEOUT } else { self.max_linger };
            if timeout(max_wait, round).await.is_ok() && size + self.requests.len() >= BUSY_FROM {
                sleep(self.max_linger.min(2 * started_at.elapsed())).await;
            }
        }
    }

    /// Waits until a round is due, and adds what is queued by then. `None` once the queue is closed.
    async fn collect(&mut self) -> Option<()> {
        while self.reads.is_empty() && !self.writes.is_due() {
            let received = match self.writes.due_at {
                Some(due_at) => timeout_at(due_at, self.requests.recv()).await,
                None => Ok(self.requests.recv().await),
            };
            if let Ok(request) = received {
                self.add(request?);
            }
        }
        while !self.is_full()
            && let Ok(request) = self.requests.try_recv()
        {
            self.add(request);
        }
        Some(())
    }

    fn is_full(&self) -> bool {
        self.reads.len() >= REQUESTS_MAX || self.writes.payloads.len() >= WRITES_MAX || self.writes.bytes >= ENTRY_BYTES
    }

    fn add(&mut self, request: Request) {
        let (payload, reply) = match request {
            Request::Read(reply) => return self.reads.push(reply),
            Request::Write(payload, reply) => (*payload, reply),
        };
        let (writes, mut due_at) = (&mut self.writes, Instant::now());
        if let Payload::Records(commit) = &payload {
            writes.bytes += commit.writes.iter().map(RecordWrite::size).sum::<usize>();
            if commit.writes.iter().all(can_wait) {
                due_at += DEFERRAL_FACTOR * self.max_linger;
            }
        }
        writes.due_at = Some(writes.due_at.map_or(due_at, |earlier| earlier.min(due_at)));
        writes.payloads.push(payload);
        writes.replies.push(reply);
    }
}

/// No user waits for a finished job's deletion, except that a show's next step cannot start before it.
fn can_wait(write: &RecordWrite) -> bool {
    write.kind == JOB_KIND
        && write.change == Change::Delete
        && !matches!(queue_and_type(&write.name).0, SHOW_STEP_QUEUE | SHOW_PUBLISH_QUEUE)
}

async fn run_round(quorum: impl Quorum, reads: Vec<oneshot::Sender<bool>>, writes: PendingWrites) {
    let (report, is_applied) = oneshot::channel();
    let write = async {
        let _ = report.send(writes.commit(&quorum).await);
    };
    let read = async {
        if reads.is_empty() {
            return;
        }
        let is_applied = timeout(STALL_TIMEOUT + 2 * quorum.distance(), is_applied).await;
        let is_confirmed = matches!(is_applied, Ok(Ok(true))) || quorum.confirm().await;
        for reply in reads {
            let _ = reply.send(is_confirmed);
        }
    };
    futures_util::future::join(write, read).await;
}
