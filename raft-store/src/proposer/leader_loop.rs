//! The leader's event loop for one epoch: commits a no-op marker, proposes batches, and fails pending commands when the
//! epoch ends.
//!
//! ```text
//!   not leading --elected--> marker --applied--> poll, propose, complete, poll ... +--> deposed: not leading
//!                              ^                                                   |
//!                              '------------------ next epoch -- a proposal failed-'
//! ```
//!
//! Only this task proposes timestamped entries, and it handles their results in proposal order.

use super::{ProposerShared, Waiter, not_leader, rounds::Round};
use crate::{
    codec::ProtoCodec as _,
    metrics,
    proposer::leader_state::{Batch, EpochFlow, LeaderState, ProposalOutcome},
    state::replicated_log::{Leadership, ProposeError},
    types::{Payload, TraceContext},
};
use auction::{ApplyResult, EventKind, Reply, ShardEntry};
use bytes::Bytes;
use futures_util::{FutureExt, StreamExt, future::BoxFuture, stream::FuturesOrdered};
use opentelemetry::trace::TraceContextExt;
use std::{
    sync::{Arc, atomic::Ordering},
    time::Duration,
};
use tokio::{sync::watch, time::Instant};
use tracing::Span;
use tracing_opentelemetry::OpenTelemetrySpanExt;

/// Backoff between a failed proposal and the next epoch.
const NEXT_EPOCH_BACKOFF: Duration = Duration::from_millis(20);

/// Why a leader epoch ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum EpochEnd {
    /// The proposer is shutting down.
    Stop,
    /// This replica lost leadership.
    Deposed,
    /// A proposal was rejected or voided, or its outcome is unknown.
    Failed,
}

/// The proposer's task: runs leader epochs whenever this replica is elected.
pub(super) async fn run(shared: Arc<ProposerShared>) {
    let mut leadership = shared.log.leadership();
    let mut last = auction::LeaderEpoch::default();
    let mut after = "start";
    #[cfg(feature = "sim")]
    let mut left = None;
    loop {
        let now = *leadership.borrow_and_update();
        shared.admission_changed.notify_waiters();
        if !now.may_run_clock() {
            tokio::select! {
                () = shared.stop.cancelled() => return,
                changed = leadership.changed() => if changed.is_err() { return },
            }
            continue;
        }
        last = next_epoch(last, now.term, shared.log.state().read().shard.epoch());
        let end = match start_epoch(&shared, &mut leadership, now, last).await {
            Ok(()) => {
                #[cfg(feature = "sim")]
                repropose_stale_entry(&shared, now.term, left.take());
                let mut leader_loop = LeaderLoop::new(&shared, now.term, after);
                let end = leader_loop.run(&mut leadership).await;
                #[cfg(feature = "sim")]
                {
                    left = leader_loop.newest;
                }
                end
            }
            Err(end) => end,
        };
        match end {
            EpochEnd::Stop => return,
            EpochEnd::Deposed => after = "deposed",
            EpochEnd::Failed => {
                after = "failed";
                tokio::select! {
                    () = shared.stop.cancelled() => return,
                    () = tokio::time::sleep(NEXT_EPOCH_BACKOFF) => {}
                }
            }
        }
    }
}

/// Injected bug: proposes an entry of the previous epoch after the new epoch's marker, as a stale queue would.
#[cfg(feature = "sim")]
fn repropose_stale_entry(shared: &ProposerShared, term: u64, entry: Option<ShardEntry>) {
    if let Some(entry) = entry
        && crate::testing::is_enabled(crate::testing::Mutant::StaleEntryReplayed)
    {
        // The result is not needed.
        drop(tokio::spawn(shared.log.propose(
            term,
            Payload::entry(entry),
            Vec::new(),
        )));
    }
}

/// The epoch that follows `last` in `term`. It also follows `applied`, in case the replica restarted within the term.
fn next_epoch(last: auction::LeaderEpoch, term: u64, applied: auction::LeaderEpoch) -> auction::LeaderEpoch {
    let after = |epoch: auction::LeaderEpoch| {
        if epoch.term == term {
            epoch.sub_epoch.saturating_add(1)
        } else {
            0
        }
    };
    auction::LeaderEpoch {
        term,
        sub_epoch: after(last).max(after(applied)),
    }
}

/// Waits until this replica no longer leads in `term`, or must stop its clock.
async fn deposed(leadership: &mut watch::Receiver<Leadership>, term: u64) {
    // An error means that the group has stopped, which also ends its leadership.
    let _ = leadership
        .wait_for(|now| !now.may_run_clock() || now.term != term)
        .await;
}

/// Proposes an epoch's marker and starts the epoch once it is applied. All entries of earlier leaders are applied by
/// then, so no separate barrier is needed.
async fn start_epoch(
    shared: &ProposerShared,
    leadership: &mut watch::Receiver<Leadership>,
    now: Leadership,
    id: auction::LeaderEpoch,
) -> Result<(), EpochEnd> {
    let marker = Payload::entry(ShardEntry {
        epoch: id,
        ..ShardEntry::default()
    });
    let proposed = shared.log.propose(now.term, marker, Vec::new());
    let result = tokio::select! {
        biased;
        () = shared.stop.cancelled() => return Err(EpochEnd::Stop),
        result = proposed => result,
        () = deposed(leadership, now.term) => return Err(EpochEnd::Deposed),
    };
    if let Err(error) = result {
        tracing::debug!(shard = shared.shard.0, term = now.term, %error, "failed to commit the leader epoch's marker");
        return Err(EpochEnd::Failed);
    }
    let top_age_ms = u64::try_from(shared.log.top_received_at().elapsed().as_millis()).unwrap_or(u64::MAX);
    let allowance_ms = shared.log.quorum_allowance_ms();
    let beyond_quorum_ms = shared.log.edge_round_trip_ms().saturating_sub(allowance_ms);
    let mut options = shared.options;
    options.clock = options.clock.with_distant_edges(beyond_quorum_ms);
    let state = shared.log.state().read();
    if state.shard.epoch() != id || state.shard.next_entry_seq() != 1 {
        return Err(EpochEnd::Failed);
    }
    let mut leader = LeaderState::start(options, allowance_ms, id, shared.mono(), &state.shard, top_age_ms);
    let (stalled_at, counted) = *shared.counted_stall.lock();
    if stalled_at == state.shard.time() {
        leader.discount_stall(counted);
    }
    tracing::info!(
        shard = shared.shard.0,
        term = id.term,
        turn = id.sub_epoch,
        base = state.shard.time().0,
        "leader epoch started"
    );
    *shared.leader.lock() = Some(leader);
    shared.admission_changed.notify_waiters();
    Ok(())
}

type ProposalResult = Result<Arc<ApplyResult>, ProposeError>;

/// A completed proposal.
struct CompletedProposal {
    n: u64,
    sent: Instant,
    result: ProposalResult,
}

/// The event loop of one leader epoch.
struct LeaderLoop<'a> {
    shared: &'a ProposerShared,
    term: u64,
    in_flight: FuturesOrdered<BoxFuture<'static, CompletedProposal>>,
    rounds: watch::Receiver<Round>,
    /// Queued commands wait for the next round.
    is_lingering: bool,
    metrics: metrics::EpochMetrics,
    /// Replies to send after releasing the lock.
    out: Vec<(Waiter, Reply)>,
    /// The entry that was proposed last, for `Mutant::StaleEntryReplayed`.
    #[cfg(feature = "sim")]
    newest: Option<ShardEntry>,
}

impl<'a> LeaderLoop<'a> {
    fn new(shared: &'a ProposerShared, term: u64, after: &'static str) -> Self {
        let metrics = metrics::EpochMetrics::start(shared.shard, after);
        Self {
            shared,
            term,
            in_flight: FuturesOrdered::new(),
            rounds: shared.rounds.subscribe(),
            is_lingering: false,
            metrics,
            out: Vec::new(),
            #[cfg(feature = "sim")]
            newest: None,
        }
    }

    async fn run(&mut self, leadership: &mut watch::Receiver<Leadership>) -> EpochEnd {
        let end = loop {
            let next = self.tick();
            tokio::select! {
                biased;
                () = self.shared.stop.cancelled() => break EpochEnd::Stop,
                () = deposed(leadership, self.term) => break EpochEnd::Deposed,
                Some(completed) = self.in_flight.next() => {
                    if self.complete_ready(completed) == EpochFlow::End {
                        break EpochEnd::Failed;
                    }
                }
                Ok(()) = self.rounds.changed(), if self.is_lingering => {}
                // Yield, so that concurrent submissions share one entry.
                () = self.shared.work.notified() => tokio::task::yield_now().await,
                () = sleep_until(next) => {}
            }
        };
        self.end(end, *leadership.borrow());
        end
    }

    /// One tick: builds and proposes all ready batches. Returns the time of the next tick.
    fn tick(&mut self) -> Option<Instant> {
        let Self { shared, .. } = *self;
        let (wall, allowance_ms) = ((shared.wall)(), shared.log.quorum_allowance_ms());
        let (now, mono_us) = (Instant::now(), shared.time.mono_us());
        let mono = mono_us / 1_000;
        let mut ready = Vec::new();
        let (next, linger_until) = {
            let state = shared.log.state().read();
            let mut leader = shared.leader.lock();
            let leader = leader.as_mut()?;
            leader.set_admission_level(shared.admission_level());
            leader.hold_starts(shared.log.holds_starts());
            leader.set_allowance(allowance_ms);
            let queued_in = shared.queued_in_round.load(Ordering::Relaxed);
            let latency = leader.latency_for_rounds(&state.shard);
            let linger_until = leader
                .may_linger(mono)
                .then(|| shared.rounds.linger_until(&mut self.rounds, queued_in, latency))
                .flatten();
            self.is_lingering = linger_until.is_some();
            leader.set_lingering(self.is_lingering);
            while let Some(batch) = leader.next_entry(mono, wall, &state.shard) {
                if let Some(ms) = batch.late_ms {
                    self.metrics.tick_delay(ms);
                }
                let traces = traces(leader, &batch);
                let commands = take_encoded(leader, &batch);
                ready.push((batch.entry, commands, traces));
            }
            let load = leader.load();
            self.metrics
                .record_queue(load.queued, load.in_flight, state.shard.clamped());
            self.metrics
                .record_stall(leader.clock().stalled_total_ms(), leader.clock().stalls_too_often());
            (leader.next_poll(mono, wall.ms, &state.shard), linger_until)
        };
        for (entry, commands, traces) in ready {
            self.propose(entry, commands, traces);
        }
        // Exact to the microsecond, so that shards with the same next poll share a timer wake-up.
        let poll = next.map(|at| now + Duration::from_micros((at * 1_000).saturating_sub(mono_us)));
        poll.into_iter().chain(linger_until).min()
    }

    fn propose(&mut self, entry: ShardEntry, commands: Vec<Bytes>, traces: Traces) {
        self.metrics.proposed(entry.commands.len());
        self.metrics.stalls_logged(entry.stalls.len());
        let (n, sent) = (entry.seq, Instant::now());
        #[cfg(feature = "sim")]
        {
            self.newest = Some(entry.clone());
        }
        let payload = Payload::Entry {
            entry: Arc::new(entry),
            traces: traces.contexts,
        };
        let proposed = self.shared.log.propose(self.term, payload, commands);
        let spans = traces.spans;
        let proposal = async move {
            let result = proposed.await;
            drop(spans);
            CompletedProposal { n, sent, result }
        };
        self.in_flight.push_back(proposal.boxed());
    }

    /// Handles a completed proposal, and any later ones that have also completed.
    fn complete_ready(&mut self, completed: CompletedProposal) -> EpochFlow {
        let mut flow = self.complete(completed);
        while flow == EpochFlow::Continue {
            match self.in_flight.next().now_or_never().flatten() {
                Some(completed) => flow = self.complete(completed),
                None => break,
            }
        }
        self.send_replies();
        flow
    }

    fn complete(&mut self, completed: CompletedProposal) -> EpochFlow {
        let latency = completed.sent.elapsed();
        self.metrics.committed(latency.as_secs_f64() * 1e3);
        if let Ok(applied) = &completed.result {
            self.measure_closes(applied, latency.as_millis() as u64);
        }
        let mono = self.shared.mono();
        let mut leader = self.shared.leader.lock();
        let Some(leader) = leader.as_mut() else {
            return EpochFlow::End;
        };
        let reply;
        let outcome = match &completed.result {
            Ok(applied) => ProposalOutcome::Applied(applied),
            Err(ProposeError::NotLeader { hint, term }) => {
                reply = Reply::NotLeader {
                    hint: hint.map(|node| node.0),
                    term: *term,
                };
                ProposalOutcome::NotLogged(&reply)
            }
            Err(ProposeError::Unknown) => ProposalOutcome::Unknown,
        };
        let flow = leader.complete(mono, completed.n, outcome, &mut self.out);
        if flow == EpochFlow::End {
            let (shard, n) = (self.shared.shard.0, completed.n);
            // A rejection is the normal result of a leadership transfer that overtakes a proposal. Slow fsyncs on the
            // followers cause one too, because they delay the acknowledgements that renew the lease.
            if matches!(outcome, ProposalOutcome::NotLogged(_)) {
                tracing::info!(
                    shard,
                    n,
                    "a proposal was rejected: this replica has lost its leadership or its lease"
                );
            } else {
                tracing::warn!(shard, n, ?outcome, "a proposal failed; ending the leader epoch");
            }
        }
        if leader.is_idle() {
            self.shared.idle.notify_waiters();
        }
        flow
    }

    /// Records the delay of each close. Shard time understates it if the clock stalled. A close is never proposed before
    /// its deadline, so the delay is at least the real time that its entry took to commit.
    fn measure_closes(&self, applied: &ApplyResult, commit_ms: u64) {
        let ApplyResult::Applied(done) = applied else { return };
        let mut closes = done
            .events
            .iter()
            .filter(|event| matches!(event.kind, EventKind::Close { .. }))
            .peekable();
        if closes.peek().is_none() {
            return;
        }
        let state = self.shared.log.state().read();
        if let Some(leader) = self.shared.leader.lock().as_mut() {
            let now = leader.read(self.shared.mono(), &state.shard);
            closes.for_each(|close| self.metrics.close_late(now.since(close.shard_time).max(commit_ms)));
        }
    }

    fn send_replies(&mut self) {
        self.shared.rounds.record_replies(self.out.len());
        for (waiter, reply) in self.out.drain(..) {
            waiter.reply(reply);
        }
    }

    fn end(&mut self, end: EpochEnd, now: Leadership) {
        let unproposed = if end == EpochEnd::Failed {
            Reply::NotExecuted
        } else {
            not_leader(now)
        };
        let top = self.shared.log.state().read().shard.time();
        let leader = self.shared.leader.lock().take();
        if let Some(mut leader) = leader {
            leader.end_epoch(&unproposed, &mut self.out);
            let stalled = leader.clock().stalled_total_ms();
            self.shared.past_stall_ms.fetch_add(stalled, Ordering::Relaxed);
            *self.shared.counted_stall.lock() = (top, leader.clock().stalled_since_ms(top));
            let id = leader.id();
            tracing::info!(
                shard = self.shared.shard.0,
                term = id.term,
                turn = id.sub_epoch,
                ?end,
                "leader epoch ended"
            );
        }
        self.shared.idle.notify_waiters();
        self.send_replies();
    }
}

async fn sleep_until(when: Option<Instant>) {
    match when {
        Some(when) => tokio::time::sleep_until(when).await,
        None => std::future::pending().await,
    }
}

/// The encodings of a batch's commands. Each comes from the original sender, because a retry that joined it may differ
/// in fields that the body hash does not cover. The leader's own commands are encoded here.
fn take_encoded(leader: &mut LeaderState<Waiter>, batch: &Batch) -> Vec<Bytes> {
    let mut encoded = Vec::with_capacity(batch.tickets.len());
    for (ticket, timed) in batch.tickets.iter().zip(&batch.entry.commands) {
        encoded.push(match ticket.and_then(|ticket| leader.waiter_mut(ticket)) {
            Some(waiter) => std::mem::take(&mut waiter.encoded),
            None => timed.command.to_bytes(),
        });
    }
    encoded
}

/// Traces of an entry's sampled commands. The contexts go into the log, and the spans last until the entry is applied.
#[derive(Default)]
struct Traces {
    contexts: Vec<(u32, TraceContext)>,
    spans: Vec<Span>,
}

fn traces(leader: &LeaderState<Waiter>, batch: &Batch) -> Traces {
    let mut traces = Traces::default();
    for (k, ticket) in batch.tickets.iter().enumerate() {
        let Some(waiter) = ticket.and_then(|ticket| leader.waiter(ticket)) else {
            continue;
        };
        if waiter.span.is_disabled() {
            continue;
        }
        let context = waiter.span.context();
        let span = context.span().span_context().clone();
        if !span.is_sampled() {
            continue;
        }
        let (trace, id) = (
            u128::from_be_bytes(span.trace_id().to_bytes()),
            u64::from_be_bytes(span.span_id().to_bytes()),
        );
        let context = TraceContext {
            trace,
            span: id,
            flags: span.trace_flags().to_u8(),
        };
        traces.contexts.push((u32::try_from(k).unwrap_or(u32::MAX), context));
        traces
            .spans
            .push(tracing::info_span!(parent: &waiter.span, "log.commit", n = batch.entry.seq));
    }
    traces
}
