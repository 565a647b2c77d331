//! openraft's state machine: applies committed entries, publishes their events, and builds and installs snapshots.
//!
//! ```text
//!   openraft --entries--> apply: write lock { State::apply, Feed::publish } --> response to a local proposer
//!                           '--> heard_top, applied index, cluster map: watched by readers and the host
//! ```
//!
//! `Replica` is the applied state that the rest of the node sees between entries. It is shared with the proposer
//! (through `port::Log`), readers and feed subscribers. Only this module applies entries to it.
//!
//! The business rules are in `State` and `auction`. `janitor` decides when to take a snapshot.

use crate::{
    behind::Remembered,
    cold::ColdStore,
    feed::Feed,
    log_store::LogStore,
    marks::{self, Marks},
    snapshot::{self, Image, SnapshotFile},
    state::State,
    types::{
        Answer, LogEntry, LogId, LogPayload, Payload, SnapshotData, SnapshotMeta, StoredMembership, TraceContext,
        TypeConfig,
    },
};
use auction::{Applied, Limits};
use futures_util::{Stream, StreamExt};
use openraft::{
    OptionalSend, RaftSnapshotBuilder,
    storage::{EntryResponder, RaftStateMachine, Snapshot},
};
use parking_lot::{Mutex, RwLock};
use placement::ClusterMap;
use std::{
    io,
    sync::{Arc, OnceLock},
    time::Instant,
};
use tokio::sync::watch;

/// Disk space that a snapshot must leave free for the WAL.
const ROOM_LEFT: u64 = 1024 * 1024;
/// Commands to apply before yielding to the runtime, a few tenths of a millisecond of work. Replaying a long log at
/// startup takes seconds, and must not starve votes, heartbeats and other shards on the same threads.
const TURN: usize = 256;

/// A group's applied state, with its feed, watchers and cold store.
pub(crate) struct Replica {
    pub(crate) state: RwLock<State>,
    pub(crate) feed: Feed,
    /// The last applied index. Changes wake readers that wait for a version.
    pub(crate) applied: watch::Sender<u64>,
    /// The cluster map, if this is shard 0.
    pub(crate) map: watch::Sender<Option<Arc<ClusterMap>>>,
    pub(crate) heard_top: Mutex<Instant>,
    /// Periodic state digests for the consistency check between replicas.
    pub(crate) marks: Mutex<Marks>,
    /// The auctions whose queues had a backlog at a leader change.
    pub(crate) behind: Mutex<Remembered>,
    /// The auctions paged out of `state`.
    pub(crate) cold: Arc<ColdStore>,
    /// The corruption error that stopped this replica. The node's other replicas keep running.
    pub(crate) hurt: OnceLock<String>,
}

impl Replica {
    fn new(state: State, cold: ColdStore) -> Replica {
        Replica {
            feed: Feed::new(state.feed_epoch),
            applied: watch::channel(state.applied).0,
            map: watch::channel(state.map.clone()).0,
            heard_top: Mutex::new(Instant::now()),
            marks: Mutex::default(),
            behind: Mutex::default(),
            cold: Arc::new(cold),
            hurt: OnceLock::new(),
            state: RwLock::new(state),
        }
    }
}

/// openraft's state machine over a `Replica`.
pub(crate) struct StateMachine {
    replica: Arc<Replica>,
    log: LogStore,
    file: SnapshotFile,
    limits: Limits,
    applied: Option<LogId>,
    membership: StoredMembership,
    /// Commands applied since the last yield.
    turn: usize,
}

impl StateMachine {
    /// Restores the state machine from the group's snapshot file, if there is one. Blocks.
    pub(crate) fn open(log: LogStore, file: SnapshotFile, limits: Limits, cold: ColdStore) -> io::Result<StateMachine> {
        let (state, applied, membership) = match file.read()? {
            Some((meta, stored)) => (
                snapshot::decode(stored.body()?, limits)?,
                meta.last_log_id,
                meta.last_membership,
            ),
            None => (State::new(limits), None, StoredMembership::default()),
        };
        Ok(StateMachine {
            replica: Arc::new(Replica::new(state, cold)),
            log,
            file,
            limits,
            applied,
            membership,
            turn: 0,
        })
    }

    pub(crate) fn replica(&self) -> Arc<Replica> {
        self.replica.clone()
    }

    /// Records a corruption error, so that only this replica stops and not the whole node.
    fn is_hurt(&self, error: &io::Error) {
        if error.kind() == io::ErrorKind::InvalidData {
            let _ = self.replica.hurt.set(error.to_string());
        }
    }

    /// Loads the cold auctions that an entry refers to. `send_away` evicts them again after it is applied.
    async fn page_in(&self, cold: Vec<u64>) -> Result<(), io::Error> {
        let store = self.replica.cold.clone();
        #[cfg(feature = "sim")]
        cold.iter().for_each(|_| crate::sim::met_cold("entry"));
        let load = move || cold.into_iter().map(|number| store.load(number)).collect();
        let guests: Vec<_> = blocking(load).await.inspect_err(|error| self.is_hurt(error))?;
        let mut state = self.replica.state.write();
        guests.into_iter().for_each(|guest| state.shard.page_in(guest));
        Ok(())
    }

    fn send_away(&self, guests: Vec<u64>) {
        if guests.is_empty() {
            return;
        }
        let mut state = self.replica.state.write();
        let gone: Vec<_> = guests.into_iter().map(|number| state.shard.send_away(number)).collect();
        drop(state);
        drop(gone);
    }

    /// Yields to the runtime every `TURN` commands.
    async fn take_turns(&mut self, entry: &LogEntry) {
        let commands = if let LogPayload::Normal(logged) = &entry.payload
            && let Payload::Entry { entry, .. } = logged.payload()
        {
            entry.commands.len()
        } else {
            0
        };
        self.turn += 1 + commands;
        if self.turn >= TURN {
            self.turn = 0;
            tokio::task::yield_now().await;
        }
    }

    /// Applies an entry. If it refers to cold auctions, changes nothing and returns their numbers.
    fn apply_one(&mut self, entry: &LogEntry) -> Result<Answer, Missing> {
        let LogEntry { log_id, payload } = entry;
        let answer = match payload {
            LogPayload::Blank => self.touch(log_id.index),
            LogPayload::Membership(membership) => {
                self.membership = StoredMembership::new(Some(*log_id), membership.clone());
                self.touch(log_id.index)
            }
            LogPayload::Normal(logged) => self.apply_payload(log_id.index, logged.payload())?,
        };
        self.applied = Some(*log_id);
        self.replica.applied.send_replace(log_id.index);
        Ok(answer)
    }

    fn touch(&self, index: u64) -> Answer {
        self.replica.state.write().applied = index;
        Answer::Nothing
    }

    fn apply_payload(&self, index: u64, payload: &Payload) -> Result<Answer, Missing> {
        let mut state = self.replica.state.write();
        // The pager takes the same lock, so no auction can be paged out between this check and the apply.
        let cold = self.replica.named(&state, payload);
        if !cold.is_empty() {
            return Err(Missing(cold));
        }
        let top = state.shard.top();
        let answer = state.apply(payload);
        state.applied = index;
        if state.shard.top() != top {
            // If the entry has left the log, a snapshot covers it and its arrival time no longer matters.
            let heard = self.log.heard(index).unwrap_or_else(Instant::now);
            *self.replica.heard_top.lock() = heard;
        }
        match (&answer, payload) {
            (Answer::Entry(applied), Payload::Entry { entry, .. }) if entry.n == 0 => {
                if matches!(**applied, Applied::Done(_)) {
                    self.replica.behind.lock().taken(&state.shard);
                }
            }
            (Answer::Entry(applied), Payload::Entry { traces, .. }) => {
                let _spans: Vec<_> = traces.iter().map(|(_, trace)| publish_span(*trace)).collect();
                if let Applied::Done(done) = &**applied {
                    self.replica.feed.publish(done, &state.shard);
                }
            }
            (Answer::Order(Ok(_)), Payload::Order(ask)) => self.replica.feed.changed(&ask.auction),
            (Answer::Meta { stored: true, .. }, _) => {
                self.replica.map.send_replace(state.map.clone());
            }
            _ => {}
        }
        Ok(answer)
    }
}

/// The record numbers of the cold auctions that must be paged in before an entry can be applied.
struct Missing(Vec<u64>);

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
    type SnapshotBuilder = Builder;

    async fn applied_state(&mut self) -> Result<(Option<LogId>, StoredMembership), io::Error> {
        Ok((self.applied, self.membership.clone()))
    }

    async fn apply<Strm>(&mut self, mut entries: Strm) -> Result<(), io::Error>
    where
        Strm: Stream<Item = Result<EntryResponder<TypeConfig>, io::Error>> + Unpin + OptionalSend,
    {
        while let Some(item) = entries.next().await {
            let (entry, responder) = item?;
            let index = entry.log_id.index;
            let mut guests = Vec::new();
            let answer = loop {
                match self.apply_one(&entry) {
                    Ok(answer) => break answer,
                    Err(Missing(cold)) => {
                        guests.extend_from_slice(&cold);
                        self.page_in(cold).await?;
                    }
                }
            };
            self.send_away(guests);
            if index.is_multiple_of(marks::EVERY) {
                let digest = self.replica.state.read().digest();
                // A diverged replica must stop, because its state cannot be trusted.
                self.replica
                    .marks
                    .lock()
                    .mark(index, digest)
                    .map_err(io::Error::other)?;
            }
            if let Some(responder) = responder {
                responder.send(answer);
            }
            self.take_turns(&entry).await;
        }
        Ok(())
    }

    async fn try_create_snapshot_builder(&mut self, force: bool) -> Option<Builder> {
        // A snapshot that fills the disk would stop the replica, so postpone it until there is space.
        let need = 2 * self.file.bytes() + self.log.bytes() + ROOM_LEFT;
        let room = self.file.free().unwrap_or(u64::MAX);
        if !force && room < need {
            tracing::debug!(room, need, "no room for a snapshot");
            return None;
        }
        Some(self.get_snapshot_builder().await)
    }

    async fn get_snapshot_builder(&mut self) -> Builder {
        Builder {
            image: Some(Image::of(&self.replica.state.read())),
            meta: SnapshotMeta {
                last_log_id: self.applied,
                last_membership: self.membership.clone(),
            },
            file: self.file.clone(),
            cold: self.replica.cold.clone(),
        }
    }

    async fn install_snapshot(&mut self, meta: &SnapshotMeta, snapshot: SnapshotData) -> Result<(), io::Error> {
        let (file, limits) = (self.file.clone(), self.limits);
        let (applied, membership) = (meta.last_log_id, meta.last_membership.clone());
        let cold = self.replica.cold.clone();
        let state = blocking(move || {
            let state = snapshot::decode(snapshot.0.body()?, limits)?;
            // The cold records are sent first, and the snapshot is unusable without them.
            cold.holds(&state.shard.cold())?;
            // openraft does not wait for this on shutdown, after which the files belong to the next replica.
            file.adopt(&snapshot.0, applied, || cold.succeed())?;
            Ok(state)
        })
        .await?;
        self.applied = applied;
        self.membership = membership;
        let index = state.applied;
        let mut present = self.replica.state.write();
        *present = state;
        *self.replica.heard_top.lock() = Instant::now();
        self.replica.map.send_replace(present.map.clone());
        self.replica.feed.reset(present.feed_epoch);
        drop(present);
        self.replica.applied.send_replace(index);
        Ok(())
    }

    async fn get_current_snapshot(&mut self) -> Result<Option<Snapshot1>, io::Error> {
        let file = self.file.clone();
        let found = blocking(move || file.read())
            .await
            .inspect_err(|error| self.is_hurt(error))?;
        Ok(found.map(|(meta, stored)| Snapshot {
            meta,
            snapshot: SnapshotData(Arc::new(stored)),
        }))
    }
}

type Snapshot1 = openraft::type_config::alias::SnapshotOf<TypeConfig, SnapshotData>;

/// Encodes and writes a copy of the state that was taken between two entries.
pub(crate) struct Builder {
    image: Option<Image>,
    meta: SnapshotMeta,
    file: SnapshotFile,
    cold: Arc<ColdStore>,
}

impl RaftSnapshotBuilder<TypeConfig> for Builder {
    type SnapshotData = SnapshotData;

    async fn build_snapshot(&mut self) -> Result<Snapshot1, io::Error> {
        let Some(image) = self.image.take() else {
            return Err(io::Error::other("an image is built once"));
        };
        let (meta, file, store) = (self.meta.clone(), self.file.clone(), self.cold.clone());
        let (meta, stored) = blocking(move || {
            let cold = image.cold();
            let body = image.encode();
            file.write(&meta, &cold, &body, || {
                // A replica that caught up from the log never installs a snapshot, so delete its predecessor's files
                // here.
                if cold.count > 0 {
                    store.succeed();
                }
            })
        })
        .await?;
        // This is the snapshot just built, or a newer one that was installed meanwhile.
        Ok(Snapshot {
            meta,
            snapshot: SnapshotData(Arc::new(stored)),
        })
    }
}

/// Runs disk I/O on the blocking thread pool.
pub(crate) async fn blocking<T: Send + 'static>(f: impl FnOnce() -> io::Result<T> + Send + 'static) -> io::Result<T> {
    // A simulated disk never blocks, and a real thread would make the run nondeterministic.
    #[cfg(feature = "sim")]
    if crate::sim::running() {
        return f();
    }
    tokio::task::spawn_blocking(f)
        .await
        .unwrap_or_else(|error| Err(io::Error::other(error)))
}

#[cfg(test)]
mod tests;
