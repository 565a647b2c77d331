//! openraft's state machine: applies committed entries, publishes their events, and builds and installs snapshots.
//!
//! ```text
//!   openraft --entries--> apply: write lock { apply to the state, publish } --> response to a local proposer
//!                           '--> applied index, cluster map: watched by readers and the host
//! ```
//!
//! `AppliedReplica` is the applied state that the rest of the node sees between entries. It is shared with the proposer
//! (through `ReplicatedLog`), readers and feed subscribers. Only this module applies entries to it.
//!
//! The business rules are in `ReplicatedState` and `auction`. `group::compaction` decides when to take a snapshot.

mod snapshots;
mod table_reads;

use crate::{
    clock::HybridClock,
    state::{
        ReplicatedState,
        backlog_audit::BacklogAudit,
        captures::Captures,
        commit_urgency::{CommitUrgency, Urgency},
        consistency_check::{self, ConsistencyCheck},
        feed::EventFeed,
        lookup::cold_dependencies,
        records::{self, PageIn},
        store::{ReplicaStore, SnapshotData},
        term_jumps::TermJump,
        watchers::Watchers,
    },
    storage::{cold::ColdStore, log_store::LogStore, run_blocking},
    types::{
        ApplyResponse, LogEntry, LogId, LogPayload, Payload, SnapshotMeta, StoredMembership, TraceContext, TypeConfig,
    },
};
use auction::{ApplyResult, AuctionId};
use futures_util::{Stream, StreamExt};
use openraft::{
    OptionalSend,
    storage::{EntryResponder, RaftStateMachine},
};
use parking_lot::{Mutex, RwLock};
use placement::ClusterMap;
use snapshots::SnapshotBuilder;
use std::{
    io,
    sync::{Arc, OnceLock},
    time::Instant,
};
use tokio::sync::{Notify, watch};

/// Commands to apply before yielding to the runtime, a few tenths of a millisecond of work. Replaying a long log at
/// startup takes seconds, and must not starve votes, heartbeats and other shards on the same threads.
const COMMANDS_PER_YIELD: usize = 256;

/// A group's applied state, with its feed, watchers and cold store.
pub(crate) struct AppliedReplica {
    pub(crate) state: RwLock<ReplicatedState>,
    pub(crate) feed: EventFeed,
    pub(crate) watchers: Watchers,
    /// The last applied index. Changes wake readers that wait for a version.
    pub(crate) applied: watch::Sender<u64>,
    pub(crate) commit_urgency: Arc<CommitUrgency>,
    /// Notified when an entry writes or deletes a job.
    pub(crate) job_written: Notify,
    /// The cluster map, if this is shard 0.
    pub(crate) map: watch::Sender<Option<Arc<ClusterMap>>>,
    pub(crate) top_received_at: Mutex<Instant>,
    /// Periodic state digests for the consistency check between replicas.
    pub(crate) consistency: Mutex<ConsistencyCheck>,
    /// The auctions whose queues had a backlog at a leader change.
    pub(crate) backlog_audit: Mutex<BacklogAudit>,
    /// Copies of `state` for cluster backups.
    pub(crate) captures: Captures,
    /// The auctions paged out of `state`.
    pub(crate) cold: Arc<ColdStore>,
    /// The corruption error that stopped this replica. The node's other replicas keep running.
    pub(crate) corruption: OnceLock<String>,
    /// `GroupContext::corruptions`, once the replica belongs to a host.
    pub(crate) corruptions: OnceLock<watch::Sender<u64>>,
    /// The corruption in its trees that a shard's only replica keeps running with.
    pub(crate) tree_damage: OnceLock<String>,
    /// When a failed access to the trees was last logged.
    damage_logged_at: Mutex<Option<Instant>>,
    pub(crate) store: Arc<ReplicaStore>,
}

impl AppliedReplica {
    fn new(store: ReplicaStore, state: ReplicatedState, cold: ColdStore) -> AppliedReplica {
        AppliedReplica {
            feed: EventFeed::new(state.feed_epoch),
            watchers: Watchers::default(),
            applied: watch::channel(state.applied).0,
            commit_urgency: Arc::default(),
            job_written: Notify::new(),
            map: watch::channel(state.map.clone()).0,
            top_received_at: Mutex::new(Instant::now()),
            consistency: Mutex::default(),
            backlog_audit: Mutex::default(),
            captures: Captures::default(),
            cold: Arc::new(cold),
            corruption: OnceLock::new(),
            corruptions: OnceLock::new(),
            tree_damage: OnceLock::new(),
            damage_logged_at: Mutex::default(),
            store: Arc::new(store),
            state: RwLock::new(state),
        }
    }

    /// Records a corruption error, so that only this replica stops and not the whole node.
    pub(crate) fn note_corruption(&self, error: &io::Error) {
        if error.kind() == io::ErrorKind::InvalidData {
            let _ = self.corruption.set(error.to_string());
        }
    }
}

/// openraft's state machine over an `AppliedReplica`.
pub(crate) struct StateMachine {
    /// The node's clock, which observes each entry before its effects become visible.
    pub(crate) clock: HybridClock,
    replica: Arc<AppliedReplica>,
    log: LogStore,
    /// Commands applied since the last yield.
    commands_since_yield: usize,
}

impl StateMachine {
    /// Starts from the `state` that `store` has loaded.
    pub(crate) fn new(log: LogStore, store: ReplicaStore, state: ReplicatedState, cold: ColdStore) -> StateMachine {
        StateMachine {
            clock: HybridClock::default(),
            replica: Arc::new(AppliedReplica::new(store, state, cold)),
            log,
            commands_since_yield: 0,
        }
    }

    pub(crate) fn replica(&self) -> Arc<AppliedReplica> {
        self.replica.clone()
    }

    /// Loads the cold auctions that an entry refers to. `evict` evicts them again after it is applied.
    async fn page_in(&self, cold: Vec<u64>) -> Result<(), io::Error> {
        let store = self.replica.cold.clone();
        #[cfg(feature = "sim")]
        cold.iter().for_each(|_| crate::testing::count_cold_access("entry"));
        let load = move || cold.into_iter().map(|number| store.load(number)).collect();
        let paged_in: Vec<_> = run_blocking(load)
            .await
            .inspect_err(|error| self.replica.note_corruption(error))?;
        let mut state = self.replica.state.write();
        paged_in.into_iter().for_each(|auction| state.shard.page_in(auction));
        Ok(())
    }

    fn evict(&self, paged_in: Vec<u64>) {
        if paged_in.is_empty() {
            return;
        }
        let mut state = self.replica.state.write();
        let evicted: Vec<_> = paged_in
            .into_iter()
            .map(|number| state.shard.evict_paged_in(number))
            .collect();
        drop(state);
        drop(evicted);
    }

    /// Yields to the runtime every `COMMANDS_PER_YIELD` commands.
    async fn yield_periodically(&mut self, entry: &LogEntry) {
        let commands = if let LogPayload::Normal(logged) = &entry.payload
            && let Payload::Entry { entry, .. } = logged.payload()
        {
            entry.commands.len()
        } else {
            0
        };
        self.commands_since_yield += 1 + commands;
        if self.commands_since_yield >= COMMANDS_PER_YIELD {
            self.commands_since_yield = 0;
            tokio::task::yield_now().await;
        }
    }

    /// Applies an entry. If it refers to auctions or records that are not in memory, changes nothing and returns them.
    fn apply_one(&self, entry: &LogEntry) -> Result<ApplyResponse, NeedsPageIn> {
        let LogEntry { log_id, payload } = entry;
        let mut position = self.replica.store.position.lock();
        let response = match payload {
            LogPayload::Blank => self.apply_no_op(log_id.index),
            LogPayload::Membership(membership) => {
                position.last_membership = StoredMembership::new(Some(*log_id), membership.clone());
                self.apply_no_op(log_id.index)
            }
            LogPayload::Normal(logged) => {
                self.clock.observe(logged.timestamp());
                self.replica
                    .captures
                    .before_entry(logged.timestamp(), &self.replica.state);
                self.apply_payload(log_id.index, logged.payload())?
            }
        };
        if let Some(jump) = position.last_log_id.and_then(|last| TermJump::between(last, *log_id)) {
            self.replica.state.write().term_jumps.push(jump);
        }
        position.last_log_id = Some(*log_id);
        drop(position);
        let urgency = Urgency::of(log_id.index, payload, &response);
        self.replica.commit_urgency.record(log_id.index, urgency);
        self.replica.applied.send_replace(log_id.index);
        Ok(response)
    }

    fn apply_no_op(&self, index: u64) -> ApplyResponse {
        self.replica.state.write().applied = index;
        ApplyResponse::Empty
    }

    fn apply_payload(&self, index: u64, payload: &Payload) -> Result<ApplyResponse, NeedsPageIn> {
        let mut state = self.replica.state.write();
        // The order comes first, because one that exists does not need its cold auction.
        if matches!(payload, Payload::Order(command) if !state.orders.is_in_memory(&command.auction)) {
            return Err(NeedsPageIn::Trees(PageIn::begin(&state, payload)));
        }
        // The pager takes the same lock, so no auction can be paged out between this check and the apply.
        let cold = cold_dependencies(&self.replica.cold, &state, payload).map_err(NeedsPageIn::Lookups)?;
        if !cold.is_empty() {
            return Err(NeedsPageIn::Auctions(cold));
        }
        let (top, job_writes) = (state.shard.time(), state.records.job_writes());
        let response = records::apply(&mut state, payload).map_err(NeedsPageIn::Trees)?;
        state.applied = index;
        if state.records.job_writes() != job_writes {
            self.replica.job_written.notify_one();
        }
        if state.shard.time() != top {
            // If the entry has left the log, a snapshot covers it and its arrival time no longer matters.
            let received_at = self.log.appended_at(index).unwrap_or_else(Instant::now);
            *self.replica.top_received_at.lock() = received_at;
        }
        match (&response, payload) {
            (ApplyResponse::Entry(applied), Payload::Entry { entry, .. }) if entry.seq == 0 => {
                if matches!(**applied, ApplyResult::Applied(_)) {
                    self.replica.backlog_audit.lock().record_epoch_start(&state.shard);
                }
            }
            (ApplyResponse::Entry(applied), Payload::Entry { traces, .. }) => {
                let _spans: Vec<_> = traces.iter().map(|(_, trace)| publish_span(*trace)).collect();
                if let ApplyResult::Applied(done) = &**applied {
                    self.replica.feed.publish(done, &state.shard);
                }
            }
            (ApplyResponse::Order(Ok(_)), Payload::Order(command)) => self.replica.feed.mark_changed(&command.auction),
            (_, Payload::Rollback { .. }) => {
                self.replica.feed.reset(state.feed_epoch);
                self.replica.watchers.close();
            }
            (ApplyResponse::Meta { stored: true, .. }, _) => {
                self.replica.map.send_replace(state.map.clone());
            }
            _ => {}
        }
        self.replica.watchers.notify(payload, &response);
        Ok(response)
    }
}

/// What must be read from the disk before an entry can be applied.
enum NeedsPageIn {
    /// Whether these auctions are cold.
    Lookups(Vec<AuctionId>),
    /// Cold auctions, by record number.
    Auctions(Vec<u64>),
    /// Records, accounts or orders.
    Trees(PageIn),
}

/// Starts a span that continues the trace of a command's sender, on whichever replica applies it.
fn publish_span(trace: TraceContext) -> tracing::Span {
    use opentelemetry::trace::{SpanContext, SpanId, TraceContextExt, TraceFlags, TraceId, TraceState};
    use tracing_opentelemetry::OpenTelemetrySpanExt;
    let parent = SpanContext::new(
        TraceId::from_bytes(trace.trace.to_be_bytes()),
        SpanId::from_bytes(trace.span.to_be_bytes()),
        TraceFlags::new(trace.flags),
        true,
        TraceState::default(),
    );
    let span = tracing::info_span!("feed.publish");
    // Fails only if no exporter is configured, and then there is no trace to continue.
    let _ = span.set_parent(opentelemetry::Context::new().with_remote_span_context(parent));
    span
}

impl RaftStateMachine<TypeConfig> for StateMachine {
    type SnapshotData = SnapshotData;
    type SnapshotBuilder = SnapshotBuilder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        let position = self.replica.store.position.lock();
        Ok((position.last_log_id, position.last_membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            let index = entry.log_id.index;
            let mut paged_in = Vec::new();
            let mut tree_pins = Vec::new();
            let mut lookups = Vec::new();
            let response = loop {
                match self.apply_one(&entry) {
                    Ok(response) => break response,
                    Err(NeedsPageIn::Trees(page_in)) => {
                        let read = page_in.finish(&self.replica.state).await;
                        tree_pins.push(read.inspect_err(|error| self.replica.note_corruption(error))?);
                    }
                    Err(NeedsPageIn::Lookups(auctions)) => lookups.extend(self.replica.pin_lookups(auctions).await?),
                    Err(NeedsPageIn::Auctions(cold)) => {
                        paged_in.extend_from_slice(&cold);
                        self.page_in(cold).await?;
                    }
                }
            };
            self.evict(paged_in);
            if index.is_multiple_of(consistency_check::DIGEST_INTERVAL) {
                let digest = self.replica.state.read().digest();
                // A diverged replica must stop, because its state cannot be trusted.
                self.replica
                    .consistency
                    .lock()
                    .record_own(index, digest)
                    .map_err(io::Error::other)?;
            }
            if let Some(responder) = responder {
                responder.send(response);
            }
            self.yield_periodically(&entry).await;
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<SnapshotBuilder> {
        let builder = self.get_snapshot_builder().await;
        // A snapshot that fills the disk would stop the replica, so postpone it until there is space.
        if !force && let Err(error) = self.replica.check_snapshot_space(self.log.bytes()) {
            tracing::debug!(%error, "postponing a snapshot");
            return None;
        }
        Some(builder)
    }

    async fn get_snapshot_builder(&mut self) -> SnapshotBuilder {
        SnapshotBuilder {
            replica: self.replica.clone(),
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> Result<(), io::Error> {
        self.replica.install(meta.clone(), snapshot).await
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<RaftSnapshot>, io::Error> {
        self.replica.current_snapshot().await
    }
}

type RaftSnapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, SnapshotData>;

#[cfg(test)]
mod tests;
