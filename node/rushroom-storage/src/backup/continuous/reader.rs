//! Rebuilds shards from a continuous backup: a snapshot, and the log entries after it up to a point in time.
//!
//! A segment mixes the entries of many shards. They are downloaded once into an unlinked temporary file, so that only
//! one shard is rebuilt at a time.

use super::chain::Chain;
use super::segment::{self, MAX_SEGMENT_BYTES};
use super::window::{Coverage, of_shard};
use super::{CLOCK_MARGIN_MS, CONCURRENCY, ClusterId, ContinuousStore, SegmentName, SnapshotName};
use crate::backup::{BackupError, run_blocking};
use crate::spool::Spool;
use futures_util::{StreamExt as _, future::BoxFuture, stream};
use placement::ShardId;
use raft_store::{LogBatch, ShardLog, ShardReplay, TableCheck};
use std::collections::{BTreeMap, BTreeSet};

/// Segments of one shard that contradict each other. Sessions keep copies of a disk apart, so it takes cluster version
/// 6, or a copy of a running process.
#[derive(Clone, Copy)]
pub(super) struct Fork {
    /// The log is of one history up to this time.
    pub(super) sound_until_ms: u64,
    /// The time of the last segment that contradicts it.
    pub(super) last_seen_ms: u64,
}

pub(super) fn describe_fork(shard: ShardId) -> String {
    format!(
        "the log of shard {} forks: two copies of the cluster wrote to it, as after a disk rollback",
        shard.0
    )
}

/// Where `LogReader::replay` stops.
#[derive(Clone, Copy)]
pub(super) enum Until {
    /// Before the first entry after this Unix time in milliseconds.
    Time(u64),
    /// After the entry with this index.
    Index(u64),
}

/// The downloaded part of one cluster's log.
pub struct LogReader {
    pub store: ContinuousStore,
    pub snapshots: Vec<SnapshotName>,
    pub(super) coverage: Coverage,
    /// Why segments could not be read. That matters only if they leave a gap.
    pub(super) damaged: Vec<String>,
    pub(super) downloaded: BTreeSet<SegmentName>,
    pub(super) forks: BTreeMap<ShardId, Fork>,
    /// By shard and epoch.
    chains: BTreeMap<(ShardId, u64), Chain>,
    spool: Spool,
}

impl LogReader {
    #[erased::boxed]
    pub async fn open(store: ContinuousStore) -> Result<LogReader, BackupError> {
        Ok(LogReader {
            snapshots: store.snapshots().await?,
            store,
            coverage: Coverage::default(),
            damaged: Vec::new(),
            downloaded: BTreeSet::new(),
            forks: BTreeMap::new(),
            chains: BTreeMap::new(),
            spool: Spool::new()?,
        })
    }

    pub fn cluster(&self) -> ClusterId {
        self.store.cluster
    }

    /// Downloads what `state_at` needs for these shards, and fails unless that is complete.
    #[erased::boxed]
    pub async fn prepare(&mut self, shards: &[ShardId], at_ms: u64) -> Result<(), BackupError> {
        let bases: Vec<SnapshotName> = shards
            .iter()
            .map(|shard| self.base(*shard, at_ms))
            .collect::<Result<_, _>>()?;
        let first_short = |coverage: &Coverage| {
            let reaches = |base: &SnapshotName| coverage.window_of(base).is_some_and(|window| window.contains(at_ms));
            bases.iter().copied().find(|base| !reaches(base))
        };
        let is_ordered = !self.store.has_unordered_times;
        self.download_after(&bases, |coverage| is_ordered && first_short(coverage).is_none())
            .await?;
        bases.iter().try_for_each(|base| self.check_no_fork(base, at_ms))?;
        let Some(short) = first_short(&self.coverage) else {
            return Ok(());
        };
        let cause = self.damaged.first().map_or("a segment is missing", String::as_str);
        Err(BackupError::Corrupt(format!(
            "the log of shard {} is incomplete ({cause}). `backup verify` shows which times can be restored",
            short.shard.0
        )))
    }

    /// Downloads everything after the newest snapshots, for `state_at(shard, u64::MAX)`. The log may end anywhere.
    #[erased::boxed]
    pub async fn prepare_newest(&mut self, shards: &[ShardId]) -> Result<(), BackupError> {
        let bases = shards.iter().filter_map(|shard| self.base(*shard, u64::MAX).ok());
        self.download_after(&bases.collect::<Vec<_>>(), |_| false).await
    }

    /// Of the shard's snapshots at or before a time, the one that is furthest along its log.
    pub fn base(&self, shard: ShardId, at_ms: u64) -> Result<SnapshotName, BackupError> {
        let own = of_shard(&self.snapshots, shard).iter();
        let old_enough = own.copied().filter(|snapshot| snapshot.taken_ms <= at_ms);
        let base = old_enough.max_by_key(SnapshotName::log_position);
        base.ok_or_else(|| BackupError::Missing(format!("shard {} has no snapshot that is old enough", shard.0)))
    }

    /// The shard's state after its entries up to a time. If its snapshot is corrupt, an older one is used. If all are,
    /// the error lists what `salvage_at` would give up.
    #[erased::boxed]
    pub async fn state_at(&mut self, shard: ShardId, at_ms: u64) -> Result<ShardReplay, BackupError> {
        let replay = self.salvage_at(shard, at_ms).await?;
        if replay.lost_ranges().is_empty() {
            return Ok(replay);
        }
        let lines: String = replay.lost_ranges().iter().map(|lost| format!("\n  {lost}")).collect();
        Err(BackupError::Corrupt(format!(
            "shard {} has blocks of which no copy is readable. --give-up-unreadable restores it without:{lines}",
            shard.0
        )))
    }

    /// Like `state_at`, but if every snapshot is corrupt, it leaves out the unreadable blocks of the newest one.
    #[erased::boxed]
    pub async fn salvage_at(&mut self, shard: ShardId, at_ms: u64) -> Result<ShardReplay, BackupError> {
        let mut corrupt = Vec::new();
        let error = loop {
            let base = self.base(shard, at_ms)?;
            let read = self.store.read_snapshot(&base, TableCheck::Hashes, None);
            let error = match self.state_from(base, at_ms, read).await {
                Err(error @ (BackupError::Corrupt(_) | BackupError::Missing(_))) => error,
                result => return result,
            };
            corrupt.push(base);
            self.snapshots.retain(|snapshot| *snapshot != base);
            let older = match at_ms {
                u64::MAX => self.prepare_newest(&[shard]).await,
                _ => self.prepare(&[shard], at_ms).await,
            };
            if older.is_err() || self.base(shard, at_ms).is_err() {
                break error;
            }
        };
        for base in corrupt {
            let replay = match self.state_from(base, at_ms, self.store.salvage_snapshot(&base)).await {
                Err(BackupError::Corrupt(_) | BackupError::Missing(_)) => continue,
                replay => replay?,
            };
            self.snapshots.push(base);
            self.snapshots.sort();
            return Ok(replay);
        }
        Err(error)
    }

    /// Advances the result of `state_at(shard, at_ms)` to that of `state_at(shard, u64::MAX)`. Returns `false`, and does
    /// nothing, if that one starts from another snapshot. Blocks.
    pub fn replay_to_end(&self, shard: ShardId, at_ms: u64, replay: &mut ShardReplay) -> Result<bool, BackupError> {
        let base = self.base(shard, u64::MAX)?;
        if base != self.base(shard, at_ms)? {
            return Ok(false);
        }
        self.check_no_fork(&base, u64::MAX)?;
        self.replay(&base, replay, Until::Time(u64::MAX)).map(|()| true)
    }

    async fn state_from(
        &self,
        base: SnapshotName,
        at_ms: u64,
        read: BoxFuture<'_, Result<ShardReplay, BackupError>>,
    ) -> Result<ShardReplay, BackupError> {
        self.check_no_fork(&base, at_ms)?;
        let mut replay = read.await?;
        // After a clock step, the end of the window stands for the end of the log.
        let end_ms = self.coverage.run_after(&base).map_or(u64::MAX, |run| run.resolved_ms);
        let is_end = self.store.has_unordered_times && at_ms >= end_ms.saturating_sub(CLOCK_MARGIN_MS);
        self.replay(&base, &mut replay, Until::Time(if is_end { u64::MAX } else { at_ms }))?;
        Ok(replay)
    }

    /// Applies downloaded entries until the limit, or until the first one that is missing. Blocks.
    pub(super) fn replay(
        &self,
        base: &SnapshotName,
        replay: &mut ShardReplay,
        until: Until,
    ) -> Result<(), BackupError> {
        let failed = |error| BackupError::from_replay(format!("shard {}", base.shard.0), error);
        let chain = self.chains.get(&(base.shard, base.epoch));
        for (first_index, chunk) in chain.into_iter().flat_map(|chain| &chain.chunks) {
            let Some(applied) = replay.next_index().checked_sub(*first_index) else {
                break;
            };
            if chunk.end_index <= replay.next_index() {
                continue;
            }
            // Entries cannot both follow a snapshot and be older than it.
            if chunk.collected_ms < self.log_start_ms(base) {
                return Err(BackupError::Corrupt(describe_fork(base.shard)));
            }
            let (until_us, last_index) = match until {
                // An entry that claims to be later than its own upload was stamped by a faulty clock.
                Until::Time(at_ms) if at_ms >= chunk.collected_ms => (u64::MAX, u64::MAX),
                Until::Time(at_ms) => (at_ms * 1_000, u64::MAX),
                Until::Index(index) => (u64::MAX, index),
            };
            for payload in chunk.payloads(&self.spool)?.into_iter().skip(applied as usize) {
                if replay.next_index() > last_index || !replay.apply(payload, until_us).map_err(failed)? {
                    return Ok(());
                }
            }
        }
        Ok(())
    }

    /// Downloads the segments after the oldest of `bases`, oldest first, until `is_enough`.
    pub(super) async fn download_after(
        &mut self,
        bases: &[SnapshotName],
        is_enough: impl Fn(&Coverage) -> bool,
    ) -> Result<(), BackupError> {
        let Some(oldest_ms) = bases.iter().map(|base| self.log_start_ms(base)).min() else {
            return Ok(());
        };
        let store = self.store.clone();
        let mut names = store.segments(oldest_ms..=u64::MAX).await?;
        names.retain(|name| store.lineage.has_segment(name) && !self.downloaded.contains(name));
        let segments = stream::iter(names).map(|name| read_segment(&store, name));
        let mut segments = segments.buffered(CONCURRENCY);
        while !is_enough(&self.coverage)
            && let Some((name, batch)) = segments.next().await
        {
            match batch {
                Ok(batch) => self.keep(batch)?,
                Err(BackupError::Corrupt(problem)) => self.damaged.push(format!("{name}: {problem}")),
                // Retention has just deleted it. The coverage shows whether it was needed.
                Err(BackupError::Missing(_)) => {}
                Err(error) => return Err(error),
            }
            self.downloaded.insert(name);
        }
        Ok(())
    }

    fn keep(&mut self, batch: LogBatch) -> Result<(), BackupError> {
        for log in &batch.shards {
            let has_gone_back = self.is_behind_a_snapshot(log);
            let chain = self.chains.entry((log.shard, log.position.epoch)).or_default();
            if !has_gone_back && chain.add(log, batch.collected_ms, &mut self.spool)? {
                self.coverage.add(log.shard, log.position);
                continue;
            }
            let resolved_ms = self.coverage.last_run(log.shard).map_or(0, |run| run.resolved_ms);
            let (sound_until_ms, last_seen_ms) = (resolved_ms.min(batch.collected_ms), batch.collected_ms);
            let fork = self.forks.entry(log.shard).or_insert(Fork {
                sound_until_ms,
                last_seen_ms,
            });
            fork.sound_until_ms = fork.sound_until_ms.min(sound_until_ms);
            fork.last_seen_ms = fork.last_seen_ms.max(last_seen_ms);
        }
        Ok(())
    }

    /// Whether the log claims to be complete at a time when a snapshot already had later entries.
    fn is_behind_a_snapshot(&self, log: &ShardLog) -> bool {
        let is_ahead = |snapshot: &SnapshotName| {
            snapshot.epoch == log.position.epoch
                && snapshot.index >= log.position.end_index
                && snapshot.taken_ms < log.position.resolved_ms.saturating_sub(CLOCK_MARGIN_MS)
        };
        !self.store.has_unordered_times && of_shard(&self.snapshots, log.shard).iter().any(is_ahead)
    }

    fn check_no_fork(&self, base: &SnapshotName, at_ms: u64) -> Result<(), BackupError> {
        match self.forks.get(&base.shard) {
            Some(fork) if at_ms > fork.sound_until_ms && base.taken_ms <= fork.last_seen_ms => {
                let fork = describe_fork(base.shard);
                Err(BackupError::Corrupt(format!(
                    "{fork}. `backup verify` shows which times can be restored"
                )))
            }
            _ => Ok(()),
        }
    }

    /// The time of the earliest segment that can continue a snapshot.
    fn log_start_ms(&self, base: &SnapshotName) -> u64 {
        match self.store.has_unordered_times {
            true => 0,
            false => base.taken_ms.saturating_sub(CLOCK_MARGIN_MS),
        }
    }
}

async fn read_segment(store: &ContinuousStore, name: SegmentName) -> (SegmentName, Result<LogBatch, BackupError>) {
    let (cluster, identities) = (store.cluster, store.location.identities.clone());
    let check = |bytes| segment::check(bytes, cluster);
    let batch = match store
        .location
        .read_intact(&store.path(&name), MAX_SEGMENT_BYTES, check)
        .await
    {
        Ok(checked) => run_blocking(move || segment::decode(checked, &identities)).await,
        Err(error) => Err(error),
    };
    (name, batch)
}
