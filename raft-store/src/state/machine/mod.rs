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
//! An entry that needs corrupt data stalls the replica. It then discards committed entries, which stay in its log, so
//! that openraft keeps voting and appending. openraft's applied index is meaningless from then on. See `host::repair`.
//!
//! The business rules are in `ReplicatedState` and `auction`. `group::compaction` decides when to take a snapshot.

mod damage;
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
    storage::{cold::ColdStore, damage::Damage, log_store::LogStore, run_blocking},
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
use std::{io, sync::Arc, time::Instant};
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
    pub(crate) damage: Arc<Damage>,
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
            damage: cold.damage.clone(),
            cold: Arc::new(cold),
            damage_logged_at: Mutex::default(),
            store: Arc::new(store),
            state: RwLock::new(state),
        }
    }
}

/// openraft's state machine over an `AppliedReplica`.
pub(crate) struct StateMachine {
    /// The node's clock, which observes each entry before its effects become visible.
    pub(crate) clock: HybridClock,
    /// Otherwise corruption stops the group. A node cannot run without the state of shard 0.
    pub(crate) may_stall: bool,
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
            may_stall: false,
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
        let paged_in: Vec<_> = run_blocking(load).await?;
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

    /// Applies an entry, after reading what it needs. Returns `None` if the replica has stalled.
    async fn read_and_apply(&self, entry: &LogEntry, paged_in: &mut Vec<u64>) -> io::Result<Option<ApplyResponse>> {
        let mut tree_pins = Vec::new();
        let mut lookups = Vec::new();
        loop {
            match self.apply_one(entry) {
                Ok(response) => return Ok(response),
                Err(NeedsPageIn::Trees(page_in)) => {
                    let read = page_in.finish(&self.replica.state).await;
                    tree_pins.push(read.inspect_err(|error| self.replica.report_damage(error))?);
                }
                Err(NeedsPageIn::Lookups(auctions)) => lookups.extend(self.replica.pin_lookups(auctions).await?),
                Err(NeedsPageIn::Auctions(cold)) => {
                    self.page_in(cold.clone()).await?;
                    paged_in.extend(cold);
                }
            }
        }
    }

    /// Applies an entry. If it refers to auctions or records that are not in memory, changes nothing and returns them.
    fn apply_one(&self, entry: &LogEntry) -> Result<Option<ApplyResponse>, NeedsPageIn> {
        let LogEntry { log_id, payload } = entry;
        let mut position = self.replica.store.position.lock();
        // Under the lock, because a snapshot may replace the state of a stalled replica at any time.
        if self.replica.damage.is_stalled() {
            return Ok(None);
        }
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
        Ok(Some(response))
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
    type SnapshotData = StoredSnapshot;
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
            let applied = self.read_and_apply(&entry, &mut paged_in).await;
            self.evict(paged_in);
            let response = match applied {
                Ok(Some(response)) => response,
                Ok(None) => continue,
                Err(error) if error.kind() == io::ErrorKind::InvalidData && self.may_stall => {
                    self.replica.stall(&error);
                    continue;
                }
                Err(error) => return Err(self.replica.stop_if_corrupt(error)),
            };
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

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: StoredSnapshot) -> Result<(), io::Error> {
        let snapshot = snapshot.ok_or_else(|| io::Error::other("the snapshot to install has no data"))?;
        let installed = self.replica.install(meta.clone(), snapshot).await;
        installed.map_err(|error| self.replica.stop_if_corrupt(error))
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<RaftSnapshot>, io::Error> {
        self.replica.current_snapshot().await
    }
}

/// `None` stands for a corrupt file. openraft stops a replica whose purged log has no snapshot.
pub(crate) type StoredSnapshot = Option<SnapshotData>;

type RaftSnapshot = openraft::type_config::alias::SnapshotOf<TypeConfig, StoredSnapshot>;

#[cfg(test)]
mod tests;
