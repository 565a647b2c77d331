//! Rebuilds shards from a continuous backup: a snapshot, and the log entries after it up to a point in time.
//!
//! A segment mixes the entries of many shards. They are downloaded once into an unlinked temporary file, so that only
//! one shard's state is in memory at a time.

use super::segment::{self, MAX_SEGMENT_BYTES};
use super::window::{Coverage, of_shard};
use super::{CLOCK_MARGIN_MS, CONCURRENCY, ClusterId, ContinuousStore, SegmentName, SnapshotName};
use crate::backup::{BackupError, run_blocking};
use crate::spool::{Spool, SpoolEntry};
use bytes::Bytes;
use futures_util::{StreamExt as _, stream};
use placement::ShardId;
use prost::Message as _;
use proto::log::v1 as pb;
use raft_store::{LogBatch, ShardReplay};
use std::collections::{BTreeMap, BTreeSet};

/// Consecutive entries of one shard, from one segment.
struct Chunk {
    end_index: u64,
    collected_ms: u64,
    entries: SpoolEntry,
}

/// Where `LogReader::replay` stops.
#[derive(Clone, Copy)]
pub enum Until {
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
    /// By shard and epoch, and then by the index of the first entry.
    chunks: BTreeMap<(ShardId, u64), BTreeMap<u64, Chunk>>,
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
            chunks: BTreeMap::new(),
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
        self.download_after(&bases, |coverage| first_short(coverage).is_none())
            .await?;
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

    /// The shard's newest snapshot at or before a time.
    pub fn base(&self, shard: ShardId, at_ms: u64) -> Result<SnapshotName, BackupError> {
        let own = of_shard(&self.snapshots, shard).iter();
        let base = own.copied().rfind(|snapshot| snapshot.taken_ms <= at_ms);
        base.ok_or_else(|| BackupError::Missing(format!("shard {} has no snapshot that is old enough", shard.0)))
    }

    /// The shard's state after its entries up to a time. If its snapshot is corrupt, an older one is used.
    #[erased::boxed]
    pub async fn state_at(&mut self, shard: ShardId, at_ms: u64) -> Result<ShardReplay, BackupError> {
        loop {
            let base = self.base(shard, at_ms)?;
            let error = match self.state_from(base, at_ms).await {
                Err(error @ (BackupError::Corrupt(_) | BackupError::Missing(_))) => error,
                result => return result,
            };
            self.snapshots.retain(|snapshot| *snapshot != base);
            let older = match at_ms {
                u64::MAX => self.prepare_newest(&[shard]).await,
                _ => self.prepare(&[shard], at_ms).await,
            };
            if older.is_err() || self.base(shard, at_ms).is_err() {
                return Err(error);
            }
        }
    }

    async fn state_from(&self, base: SnapshotName, at_ms: u64) -> Result<ShardReplay, BackupError> {
        let directory = self.store.epoch_directory(base.epoch);
        let (_, body) = directory.read_body(&base.in_epoch()).await?;
        let mut replay = ShardReplay::new(body).map_err(|error| BackupError::Corrupt(format!("{base}: {error}")))?;
        self.replay(base.shard, &mut replay, Until::Time(at_ms))?;
        Ok(replay)
    }

    /// Applies downloaded entries until the limit, or until the first one that is missing. Blocks.
    pub fn replay(&self, shard: ShardId, replay: &mut ShardReplay, until: Until) -> Result<(), BackupError> {
        let corrupt = |error: String| BackupError::Corrupt(format!("shard {}: {error}", shard.0));
        let chunks = self.chunks.get(&(shard, replay.state.feed_epoch));
        for (first_index, chunk) in chunks.into_iter().flatten() {
            let Some(applied) = replay.next_index().checked_sub(*first_index) else {
                break;
            };
            if chunk.end_index <= replay.next_index() {
                continue;
            }
            let (until_us, last_index) = match until {
                // An entry that claims to be later than its own upload was stamped by a faulty clock.
                Until::Time(at_ms) if at_ms >= chunk.collected_ms => (u64::MAX, u64::MAX),
                Until::Time(at_ms) => (at_ms * 1_000, u64::MAX),
                Until::Index(index) => (u64::MAX, index),
            };
            let entries = pb::ShardEntries::decode(self.spool.read(chunk.entries)?);
            let payloads: Vec<Bytes> = entries.map_err(|error| corrupt(error.to_string()))?.payloads;
            for payload in payloads.into_iter().skip(applied as usize) {
                if replay.next_index() > last_index
                    || !replay
                        .apply(payload, until_us)
                        .map_err(|error| corrupt(error.to_string()))?
                {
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
        let Some(oldest_ms) = bases.iter().map(|base| base.taken_ms).min() else {
            return Ok(());
        };
        let store = self.store.clone();
        let mut names = store
            .segments(oldest_ms.saturating_sub(CLOCK_MARGIN_MS)..=u64::MAX)
            .await?;
        names.retain(|name| !self.downloaded.contains(name));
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
        for log in batch.shards {
            let position = log.position;
            self.coverage.add(log.shard, position);
            let chunks = self.chunks.entry((log.shard, position.epoch)).or_default();
            let known = chunks.get(&position.first_index);
            if position.end_index > known.map_or(position.first_index, |known| known.end_index) {
                let entries = pb::ShardEntries { payloads: log.payloads };
                let chunk = Chunk {
                    end_index: position.end_index,
                    collected_ms: batch.collected_ms,
                    entries: self.spool.append(&entries.encode_to_vec())?,
                };
                chunks.insert(position.first_index, chunk);
            }
        }
        Ok(())
    }
}

async fn read_segment(store: &ContinuousStore, name: SegmentName) -> (SegmentName, Result<LogBatch, BackupError>) {
    let (cluster, identities) = (store.cluster, store.location.identities.clone());
    let batch = match store.location.read_object(&store.path(&name), MAX_SEGMENT_BYTES).await {
        Ok(bytes) => run_blocking(move || segment::decode(bytes, cluster, &identities)).await,
        Err(error) => Err(error),
    };
    (name, batch)
}
