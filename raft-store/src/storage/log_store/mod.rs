//! One group's Raft log: openraft's `RaftLogStorage`, kept in memory and persisted through the node's shared `wal`.
//!
//! ```text
//!   openraft --append--> memory (readable at once) --push--> wal --fsync--> callback --> openraft counts it as durable
//! ```
//!
//! `group::compaction` bounds the log's size (`RaftOptions::snapshot_bytes` and `keep_bytes`), so all live entries
//! fit in memory, and replication and apply never read the disk. Appends update memory and the WAL queue under one
//! lock, so both see the same order, even with a concurrent `rewrite`.
//!
//! A granted vote is durable before `save_vote` returns, and so before it is sent. The commit index is written lazily
//! (`Wal::push_lazy`). It only lets a restarted replica apply entries without waiting for a leader.

#[cfg(test)]
mod crash_tests;
pub(crate) mod divergence;
mod reconcile;
pub(crate) mod replay;
#[cfg(test)]
mod tests;

use crate::{
    config::RaftOptions,
    storage::wal::{RecordKind, Wal, WalRecord, WriteOp, payload},
    types::{LogEntry, LogId, LogPayload, TypeConfig, Vote},
};
use bytes::Bytes;
use openraft::{
    LogState, OptionalSend, RaftLogReader,
    entry::RaftEntry,
    storage::{IOFlushed, RaftLogStorage},
};
use parking_lot::Mutex;
use std::{
    collections::{BTreeMap, VecDeque},
    fmt::Debug,
    io,
    ops::{Bound, RangeBounds},
    sync::Arc,
    time::Instant,
};

/// Why a replica's log cannot be opened.
#[derive(Debug, thiserror::Error)]
pub(crate) enum LogOpenError {
    #[error(
        "group {group}: the log of replica {replica} is corrupt ({reason}); it must be rebuilt under a new replica id"
    )]
    Corrupt { group: u32, replica: u64, reason: String },
    #[error("group {group}: entries {missing:?} are missing from the log")]
    Gap { group: u32, missing: std::ops::Range<u64> },
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// An injected bug: the write (vote or truncation) that a test or simulation makes this log skip.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
enum SkippedWrite {
    Vote,
    Truncate,
}

/// Whether that bug is enabled. Always false in production builds.
#[inline]
fn mutant_skips(write: SkippedWrite) -> bool {
    #[cfg(test)]
    if tests::SKIPPED.get() == Some(write) {
        return true;
    }
    #[cfg(feature = "sim")]
    return crate::testing::is_enabled(match write {
        SkippedWrite::Vote => crate::testing::Mutant::VoteNotPersisted,
        SkippedWrite::Truncate => crate::testing::Mutant::TruncateNotPersisted,
    });
    #[cfg(not(feature = "sim"))]
    {
        let _ = write;
        false
    }
}

/// One group's log as recovered from the WAL.
#[derive(Clone, Default)]
pub(crate) struct RecoveredLog {
    owner: Option<u64>,
    vote: Option<Vote>,
    committed: Option<LogId>,
    purged: Option<LogId>,
    entries: BTreeMap<u64, LogEntry>,
    /// Why the log is corrupt, if it lost records.
    corruption: Option<String>,
}

impl RecoveredLog {
    /// Why `replica` must not use this log: corruption destroyed records that it may have acknowledged. Corruption in
    /// another replica's log does not count.
    pub(crate) fn corruption(&self, replica: u64) -> Option<&str> {
        self.corruption.as_deref().filter(|_| self.owner == Some(replica))
    }

    /// Marks the log as corrupt, keeping any earlier reason.
    pub(crate) fn mark_corrupt(mut self, reason: &str) -> RecoveredLog {
        self.corruption.get_or_insert_with(|| reason.to_owned());
        self
    }

    /// Its entries, in order.
    pub(crate) fn entries(&self) -> impl Iterator<Item = &LogEntry> {
        self.entries.values()
    }

    /// The entries that continue a snapshot. A tail that conflicts with it was never committed, and is left out. Opening
    /// a replica removes such a tail (`reconcile`), but an offline replica may still have it.
    pub(crate) fn entries_after(&self, snapshot: Option<LogId>) -> impl Iterator<Item = &LogEntry> {
        let at_snapshot = snapshot.and_then(|id| self.entries.get(&id.index));
        let matches = at_snapshot.is_none_or(|entry| Some(entry.log_id) == snapshot);
        let later = self.entries.range(snapshot.map_or(0, |id| id.index + 1)..);
        later
            .map(|(_, entry)| entry)
            .take_while(move |entry| matches && Some(entry.log_id) > snapshot)
    }

    /// The id of the last purged entry.
    pub(crate) fn purged(&self) -> Option<LogId> {
        self.purged
    }

    /// Term and index of the last entry before any gap, counting purged entries. Unsafe recovery cannot use entries
    /// after a gap.
    pub(crate) fn last_term_and_index(&self) -> (u64, u64) {
        let mut last = self.purged;
        for entry in self.entries() {
            if last.is_some_and(|id| entry.log_id.index != id.index + 1 || entry.log_id < id) {
                break;
            }
            last = Some(entry.log_id);
        }
        last.map_or((0, 0), |id| (id.leader_id.term, id.index))
    }

    /// The highest term in the vote or the log.
    pub(crate) fn term(&self) -> u64 {
        let vote = self.vote.map_or(0, |vote| vote.leader_id.term);
        let last = self.entries.last_key_value().map(|(_, entry)| entry.log_id);
        vote.max(last.or(self.purged).map_or(0, |id| id.leader_id.term))
    }

    /// Whether the log has no owner: its replica was removed or never created. A corrupt log may have one.
    pub(crate) fn is_unowned(&self) -> bool {
        self.owner().is_none() && self.corruption.is_none()
    }

    /// The id of the replica that owns this log, unless it was removed.
    pub(crate) fn owner(&self) -> Option<u64> {
        self.owner.filter(|replica| *replica > 0)
    }
}

struct CachedEntry {
    entry: LogEntry,
    bytes: usize,
    appended_at: Instant,
}

impl CachedEntry {
    fn new(entry: LogEntry, appended_at: Instant) -> CachedEntry {
        let bytes = payload::entry_size(&entry);
        CachedEntry {
            entry,
            bytes,
            appended_at,
        }
    }
}

fn is_erasable(entry: &LogEntry) -> bool {
    matches!(&entry.payload, LogPayload::Normal(logged) if logged.payload().is_erasable())
}

struct InMemoryLog {
    vote: Option<Vote>,
    /// `vote` is not in the WAL yet. It is written with the next append.
    vote_deferred: bool,
    committed: Option<LogId>,
    purged: Option<LogId>,
    /// Index of the first of `entries`, or of the next entry if there is none.
    first: u64,
    /// Contiguous from `first`.
    entries: VecDeque<CachedEntry>,
    /// The total size of `entries`.
    bytes: u64,
}

impl InMemoryLog {
    fn end(&self) -> u64 {
        self.first + self.entries.len() as u64
    }

    /// Whether the log never had an entry. Raft then starts at index 0, but openraft's test suite at 1.
    fn never_had_entries(&self) -> bool {
        self.entries.is_empty() && self.purged.is_none()
    }

    fn last_log_id(&self) -> Option<LogId> {
        self.entries.back().map(|cached| cached.entry.log_id).or(self.purged)
    }

    fn get(&self, index: u64) -> Option<&CachedEntry> {
        self.entries.get(usize::try_from(index.checked_sub(self.first)?).ok()?)
    }

    fn push(&mut self, cached: CachedEntry) {
        self.bytes += cached.bytes as u64;
        self.entries.push_back(cached);
    }

    /// Drops entries from `index` on.
    fn truncate(&mut self, index: u64) {
        let keep = usize::try_from(index.saturating_sub(self.first)).unwrap_or(usize::MAX);
        while self.entries.len() > keep {
            self.bytes -= self.entries.pop_back().map_or(0, |cached| cached.bytes as u64);
        }
    }

    fn purge(&mut self, id: LogId) {
        while self.first <= id.index
            && let Some(cached) = self.entries.pop_front()
        {
            self.bytes -= cached.bytes as u64;
            self.first += 1;
        }
        self.first = self.first.max(id.index + 1);
        self.purged = self.purged.max(Some(id));
        // Otherwise every group keeps the capacity of its longest log.
        self.entries.shrink_to(2 * self.entries.len());
    }
}

/// A group's Raft log. Clones are cheap and share state.
#[derive(Clone)]
pub(crate) struct LogStore {
    group: u32,
    wal: Wal,
    memory: Arc<Mutex<InMemoryLog>>,
    append_bytes_max: usize,
}

impl LogStore {
    /// Opens the recovered log of `replica`. A log that belongs to another replica is durably discarded.
    pub(crate) async fn open(
        group: u32,
        replica: u64,
        wal: Wal,
        recovered: Option<RecoveredLog>,
        options: &RaftOptions,
    ) -> Result<LogStore, LogOpenError> {
        if let Some(reason) = recovered.as_ref().and_then(|recovered| recovered.corruption(replica)) {
            return Err(LogOpenError::Corrupt {
                group,
                replica,
                reason: reason.to_owned(),
            });
        }
        let recovered = match recovered {
            Some(recovered) if recovered.owner == Some(replica) => recovered,
            _ => {
                let created = WalRecord::new(
                    group,
                    RecordKind::ReplicaCreated,
                    payload::write_replica_id(replica),
                    Bytes::new(),
                );
                wal.write(vec![created]).await?;
                RecoveredLog::default()
            }
        };
        let now = Instant::now();
        let RecoveredLog {
            vote,
            committed,
            purged,
            entries,
            ..
        } = recovered;
        let mut memory = InMemoryLog {
            vote,
            vote_deferred: false,
            committed,
            purged,
            first: purged.map_or(0, |id| id.index + 1),
            entries: VecDeque::new(),
            bytes: 0,
        };
        for (index, entry) in entries {
            if index != memory.end() {
                let missing = memory.end()..index;
                return Err(LogOpenError::Gap { group, missing });
            }
            memory.push(CachedEntry::new(entry, now));
        }
        let memory = Arc::new(Mutex::new(memory));
        Ok(LogStore {
            group,
            wal,
            memory,
            append_bytes_max: options.append_bytes_max,
        })
    }

    /// Initializes the log of a restored replica: its id, a vote for itself, and a purge up to `last`, which a durable
    /// snapshot must already cover. This is a single, idempotent write.
    pub(crate) async fn init_restored(
        group: u32,
        wal: &Wal,
        replica: u64,
        vote: Vote,
        last: LogId,
    ) -> io::Result<RecoveredLog> {
        let record = |kind, payload| WalRecord::new(group, kind, payload, Bytes::new());
        wal.write(vec![
            record(RecordKind::ReplicaCreated, payload::write_replica_id(replica)),
            record(RecordKind::Vote, payload::write_vote(&vote)),
            record(RecordKind::Purge, payload::write_log_id(&last)),
        ])
        .await?;
        Ok(RecoveredLog {
            owner: Some(replica),
            vote: Some(vote),
            purged: Some(last),
            ..RecoveredLog::default()
        })
    }

    /// The id of its newest entry.
    pub(crate) fn last_log_id(&self) -> Option<LogId> {
        self.memory.lock().last_log_id()
    }

    /// Term and index of its newest entry.
    pub(crate) fn last_term_and_index(&self) -> (u64, u64) {
        self.last_log_id().map_or((0, 0), |id| (id.leader_id.term, id.index))
    }

    /// Waits until the vote and all entries are durable.
    pub(crate) async fn flush(&self) -> io::Result<()> {
        let Some(vote) = self.memory.lock().vote else {
            return Ok(());
        };
        let record = self.record(RecordKind::Vote, payload::write_vote(&vote));
        self.wal.write(vec![record]).await
    }

    /// The id of the last entry that only a snapshot has.
    pub(crate) fn last_purged(&self) -> Option<LogId> {
        self.memory.lock().purged
    }

    /// Whether the log has the entry `id`, or begins right after it.
    pub(crate) fn continues_from(&self, id: LogId) -> bool {
        let memory = self.memory.lock();
        memory.purged == Some(id) || memory.get(id.index).is_some_and(|cached| cached.entry.log_id == id)
    }

    /// Copies the log into the form that recovery would return for `replica`. The group must have stopped.
    pub(crate) fn to_recovered(&self, replica: u64) -> RecoveredLog {
        let memory = self.memory.lock();
        let entries = memory.entries.iter().map(|cached| &cached.entry);
        RecoveredLog {
            owner: Some(replica),
            vote: memory.vote,
            committed: memory.committed,
            purged: memory.purged,
            entries: entries.map(|entry| (entry.log_id.index, entry.clone())).collect(),
            corruption: None,
        }
    }

    /// Durably discards a group's log, which must be closed. The group has no replica here until one with a new id
    /// opens.
    pub(crate) async fn discard(group: u32, wal: &Wal) -> io::Result<()> {
        let tombstone = WalRecord::new(
            group,
            RecordKind::ReplicaCreated,
            payload::write_replica_id(0),
            Bytes::new(),
        );
        wal.write(vec![tombstone]).await
    }

    /// The index of the oldest entry that is not purged.
    pub(crate) fn first_index(&self) -> u64 {
        self.memory.lock().first
    }

    /// When the entry at `index` was appended on this node. `None` if it is no longer in the log.
    pub(crate) fn appended_at(&self, index: u64) -> Option<Instant> {
        self.memory.lock().get(index).map(|cached| cached.appended_at)
    }

    /// Bytes of entries above `index`.
    pub(crate) fn bytes_after(&self, index: u64) -> u64 {
        let memory = self.memory.lock();
        let after = memory
            .entries
            .iter()
            .rev()
            .take_while(|cached| cached.entry.log_id.index > index);
        after.map(|cached| cached.bytes as u64).sum()
    }

    /// The total size of the live entries.
    pub(crate) fn bytes(&self) -> u64 {
        self.memory.lock().bytes
    }

    /// The highest index, at most `upto`, that can be purged while retaining `keep` bytes of entries.
    pub(crate) fn purgeable_index(&self, upto: u64, keep: u64) -> Option<u64> {
        let memory = self.memory.lock();
        let mut kept = 0;
        let mut entries = memory.entries.iter().rev();
        let oldest_kept = entries.find(|cached| {
            kept += cached.bytes as u64;
            kept > keep
        })?;
        let index = oldest_kept.entry.log_id.index.min(upto);
        (index >= memory.first).then_some(index)
    }

    /// The index of the last account or record write in the log, up to `upto`.
    pub(crate) fn last_erasable_index(&self, upto: u64) -> Option<u64> {
        let memory = self.memory.lock();
        let mut entries = memory.entries.iter().rev().map(|cached| &cached.entry);
        let last = entries.find(|entry| entry.log_id.index <= upto && is_erasable(entry));
        last.map(|entry| entry.log_id.index)
    }

    /// Rewrites all live entries at the tail of the WAL, so that they no longer pin old segments.
    pub(crate) async fn rewrite(&self) -> io::Result<()> {
        let permit = self.wal.reserve().await?;
        let memory = self.memory.lock();
        let records = memory.entries.iter().map(|cached| self.entry_record(&cached.entry));
        let op = WriteOp {
            rewrites_group: Some(self.group),
            ..WriteOp::new(records.collect(), None)
        };
        self.wal.push(permit, op);
        Ok(())
    }

    /// The WAL record for an entry that is about to be queued.
    fn entry_record(&self, entry: &LogEntry) -> WalRecord {
        if is_erasable(entry) {
            self.wal.mark_erasable();
        }
        payload::entry_record(self.group, entry)
    }

    fn record(&self, kind: RecordKind, payload: Vec<u8>) -> WalRecord {
        WalRecord::new(self.group, kind, payload, Bytes::new())
    }

    /// The entries of `range` that the log has, up to `bytes_max` bytes but at least one.
    pub(crate) fn range(&self, range: impl RangeBounds<u64>, bytes_max: usize) -> Vec<LogEntry> {
        let memory = self.memory.lock();
        let start = match range.start_bound() {
            Bound::Included(start) => *start,
            Bound::Excluded(start) => start + 1,
            Bound::Unbounded => 0,
        };
        let end = match range.end_bound() {
            Bound::Included(end) => end.saturating_add(1),
            Bound::Excluded(end) => *end,
            Bound::Unbounded => u64::MAX,
        };
        let (mut out, mut bytes) = (Vec::new(), 0);
        for index in start.max(memory.first)..end.min(memory.end()) {
            let Some(cached) = memory.get(index) else { break };
            bytes += cached.bytes;
            if bytes > bytes_max && !out.is_empty() {
                break;
            }
            out.push(cached.entry.clone());
        }
        out
    }
}

impl RaftLogReader<TypeConfig> for LogStore {
    async fn try_get_log_entries<RB>(&mut self, range: RB) -> Result<Vec<LogEntry>, io::Error>
    where
        RB: RangeBounds<u64> + Clone + Debug + OptionalSend,
    {
        Ok(self.range(range, usize::MAX))
    }

    async fn limited_get_log_entries(&mut self, start: u64, end: u64) -> Result<Vec<LogEntry>, io::Error> {
        Ok(self.range(start..end, self.append_bytes_max))
    }

    async fn read_vote(&mut self) -> Result<Option<Vote>, io::Error> {
        Ok(self.memory.lock().vote)
    }
}

impl RaftLogStorage<TypeConfig> for LogStore {
    type LogReader = LogStore;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let memory = self.memory.lock();
        Ok(LogState {
            last_purged_log_id: memory.purged,
            last_log_id: memory.last_log_id(),
        })
    }

    async fn get_log_reader(&mut self) -> LogStore {
        self.clone()
    }

    /// Persists a granted vote before returning, but defers a committed vote (openraft's record of an election result).
    /// That is written just ahead of the leader's first entries, which saves every replica an fsync during failover.
    ///
    /// Losing it in a crash is safe. A majority has persisted its votes for this leader, so no other can win the term
    /// and no older leader can reach a quorum. Any replica that acknowledged an entry has also persisted the committed
    /// vote.
    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        let deferred = vote.committed;
        if !deferred && !mutant_skips(SkippedWrite::Vote) {
            self.wal
                .write(vec![self.record(RecordKind::Vote, payload::write_vote(vote))])
                .await?;
        }
        let mut memory = self.memory.lock();
        (memory.vote, memory.vote_deferred) = (Some(*vote), deferred);
        Ok(())
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        if let Some(id) = committed {
            self.memory.lock().committed = Some(id);
            self.wal
                .push_lazy(self.record(RecordKind::Commit, payload::write_log_id(&id)));
        }
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        // The commit index is written lazily and independently, so it may be ahead of the recovered log.
        let memory = self.memory.lock();
        Ok(memory.committed.min(memory.last_log_id()))
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = LogEntry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let permit = self.wal.reserve().await?;
        let now = Instant::now();
        let mut records = Vec::new();
        let mut memory = self.memory.lock();
        if let Some(vote) = memory
            .vote
            .filter(|_| std::mem::take(&mut memory.vote_deferred) && !mutant_skips(SkippedWrite::Vote))
        {
            records.push(self.record(RecordKind::Vote, payload::write_vote(&vote)));
        }
        for entry in entries {
            if memory.never_had_entries() {
                memory.first = entry.index();
            }
            if entry.index() != memory.end() {
                let text = format!(
                    "cannot append entry {}: the next log index is {}",
                    entry.index(),
                    memory.end()
                );
                return Err(io::Error::other(text));
            }
            records.push(self.entry_record(&entry));
            memory.push(CachedEntry::new(entry, now));
        }
        let done = Box::new(move |result| callback.io_completed(result));
        self.wal.push_entries(permit, WriteOp::new(records, Some(done)));
        Ok(())
    }

    /// Returns only once the truncation is durable. openraft may next install a snapshot or save a commit index, and
    /// either can reach the disk ahead of the WAL's queue, where it would contradict the entries removed here.
    async fn truncate_after(&mut self, last: Option<LogId>) -> Result<(), io::Error> {
        let from = last.map_or(0, |id| id.index + 1);
        self.memory.lock().check_truncation(from).map_err(io::Error::other)?;
        // Memory first, so that a concurrent `rewrite` cannot queue the removed entries behind the truncation.
        self.memory.lock().truncate(from);
        if mutant_skips(SkippedWrite::Truncate) {
            return Ok(());
        }
        let record = self.record(RecordKind::Truncate, payload::write_truncate(from));
        self.wal.write(vec![record]).await
    }

    async fn purge(&mut self, id: LogId) -> Result<(), io::Error> {
        let permit = self.wal.reserve().await?;
        let mut memory = self.memory.lock();
        memory.purge(id);
        // No need to wait: losing the purge only brings back entries that a durable snapshot covers.
        self.wal.push(
            permit,
            WriteOp::new(vec![self.record(RecordKind::Purge, payload::write_log_id(&id))], None),
        );
        Ok(())
    }
}
