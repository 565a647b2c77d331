//! One pass over a shard: catches up from the archive's checkpoint, then follows changes until something fails.
//!
//! An auction that is corrupt or that the archive rejects is skipped and retried periodically. The skipped ids are stored
//! before each checkpoint, so the checkpoint advances and the next leader or process still retries them.

use super::changes::Subscription;
use admission::{Class, Controller};
use archive::{
    Archive, ArchiveError, AuctionSummary, AuctionWrite, Checkpoint, INDEX_VERSION, Phase, Record, report_skipped,
    write_isolating,
};
use auction::AuctionId;
use futures_util::future::join_all;
use quick_cache::unsync::Cache;
use raft_store::{PendingChanges, ReadError};
use std::{collections::BTreeSet, convert::Infallible, ops::Range, time::Duration};
use tokio::time::{self, Instant, MissedTickBehavior};

/// Changes within this window are batched, so that a burst of bids costs one read of the auction.
const BATCH_WINDOW: Duration = Duration::from_millis(50);
/// The batching window for a remote database, where each statement costs more.
const SHARED_BATCH_WINDOW: Duration = Duration::from_millis(200);
/// Retry interval for skipped auctions.
const SKIPPED_RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// The most skipped ids that fit in one record. More indicate a general fault, and hold the checkpoint back.
const MAX_STORED_SKIPS: usize = 500;
/// Minimum interval between checkpoints, each of which costs an fsync.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(10);
/// Auctions read concurrently.
const CONCURRENT_AUCTIONS: usize = 64;
/// Cold auctions listed at a time, which bounds the memory of a rebuild. Tests cross a page boundary with three.
const COLD_IDS_PER_PAGE: usize = if cfg!(test) { 2 } else { 4_096 };
/// Maximum cached auction summaries per shard.
const MAX_CACHED_SUMMARIES: usize = 10_000;

/// Why a pass over a shard ended, or why it could not read an auction.
#[derive(Debug)]
pub(super) enum PassError {
    /// The shard no longer has a replica on this node.
    NotHere,
    /// The shard's state or the archive was replaced, so the pass must restart.
    Replaced,
    /// The auction was deleted, or lost in an unsafe recovery. A retry cannot succeed.
    Gone,
    Failed(ArchiveError),
}

impl From<ArchiveError> for PassError {
    fn from(failed: ArchiveError) -> PassError {
        PassError::Failed(failed)
    }
}

impl From<ReadError> for PassError {
    fn from(error: ReadError) -> PassError {
        match error {
            ReadError::NoLocalReplica => PassError::NotHere,
            ReadError::NotFound | ReadError::Lost => PassError::Gone,
            ReadError::Corrupt => PassError::Failed(ArchiveError::Rejected(error.to_string())),
            error => PassError::Failed(ArchiveError::Unavailable(error.to_string())),
        }
    }
}

/// The next write for an auction.
pub(super) struct Page {
    pub(super) write: AuctionWrite,
    /// More events follow.
    pub(super) has_more: bool,
}

/// The local replica of one shard.
#[erased::boxed]
pub(super) trait ShardSource: Send + Sync {
    fn wall_ms(&self) -> u64;
    /// Subscribes to changes. `None` without a local replica.
    fn changes(&self) -> Option<Subscription>;
    /// The auctions that may have changed since a checkpoint.
    async fn pending(&self, since: Checkpoint) -> Result<PendingChanges, ReadError>;
    /// The cold auctions with these numbers.
    async fn cold_ids(&self, numbers: Range<u64>) -> Result<Vec<AuctionId>, ReadError>;
    /// The feed epoch and the number of cold auctions. `None` without a local replica.
    fn position(&self) -> Option<(u64, u64)>;
    /// Builds the next write, or `None` if the archive is up to date. `cached` saves reading the stored summary.
    async fn page(&self, id: &AuctionId, cached: Option<AuctionSummary>) -> Result<Option<Page>, PassError>;
}

/// The state of one pass.
pub(super) struct Pass<'a> {
    shard: u32,
    source: &'a dyn ShardSource,
    archive: &'a Archive,
    admission: Controller,
    /// Cached copies of the archive's summaries.
    summaries: Cache<AuctionId, AuctionSummary>,
    /// Auctions whose latest state could not be archived.
    skipped: BTreeSet<AuctionId>,
    /// The stored copy of `skipped`, with the ids separated by spaces.
    skipped_record: Record,
}

fn checkpoint((epoch, settled): (u64, u64), at_ms: u64) -> Checkpoint {
    Checkpoint {
        index_version: INDEX_VERSION,
        epoch,
        settled,
        at_ms,
    }
}

impl<'a> Pass<'a> {
    pub(super) fn new(
        shard: u32,
        source: &'a dyn ShardSource,
        archive: &'a Archive,
        admission: Controller,
    ) -> Pass<'a> {
        Pass {
            shard,
            source,
            archive,
            admission,
            summaries: Cache::new(MAX_CACHED_SUMMARIES),
            skipped: BTreeSet::new(),
            skipped_record: Record {
                list: format!("skipped/{shard}"),
                at_ms: 0,
                id: "auctions".into(),
                order: 0,
                body: String::new(),
            },
        }
    }

    /// Runs until it fails. Calls `on_caught_up` after the initial scan.
    pub(super) async fn run(mut self, on_caught_up: impl FnOnce() + Send) -> Result<Infallible, PassError> {
        // Subscribed before the scan, so no concurrent change is missed.
        let changes = self.source.changes().ok_or(PassError::NotHere)?;
        let mut reopened = self.archive.reopened();
        let mut seen = self.catch_up().await?;
        on_caught_up();
        let mut retry = time::interval_at(Instant::now() + SKIPPED_RETRY_INTERVAL, SKIPPED_RETRY_INTERVAL);
        retry.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut checkpoint_due = Instant::now();
        loop {
            if Instant::now() >= checkpoint_due {
                self.save(seen).await?;
                checkpoint_due = Instant::now() + CHECKPOINT_INTERVAL;
            }
            // All auctions finalized so far are already in the change set, so this offset is safe after the next write.
            let at_ms = self.source.wall_ms();
            let position = self.source.position().ok_or(PassError::NotHere)?;
            let mut changed = tokio::select! {
                changed = changes.next() => changed,
                // The archive may have lost acknowledged writes.
                _ = reopened.changed() => return Err(PassError::Replaced),
                _ = retry.tick(), if !self.skipped.is_empty() => {
                    let skipped = self.skipped.iter().cloned().collect();
                    self.write(skipped).await?;
                    continue;
                }
            };
            if !changed.all {
                time::sleep(self.batch_window()).await;
                let more = changes.take();
                changed.all |= more.all;
                changed.auctions.extend(more.auctions);
            }
            if changed.all {
                return Err(PassError::Replaced);
            }
            self.write(changed.auctions.into_iter().collect()).await?;
            seen = checkpoint(position, at_ms);
        }
    }

    /// Archives what has changed since the stored checkpoint or was skipped before it. Returns the position reached.
    async fn catch_up(&mut self) -> Result<Checkpoint, PassError> {
        let stored = self.archive.checkpoint(self.shard).await?;
        // With other index terms, every auction has to be indexed again.
        let since = if stored.index_version == INDEX_VERSION {
            stored
        } else {
            Checkpoint::default()
        };
        if let Some(record) = self.archive.records(&self.skipped_record.list, None, 1).await?.pop() {
            self.skipped_record = record;
        }
        let at_ms = self.source.wall_ms();
        let pending = self.source.pending(since).await?;
        for first in pending.cold.clone().step_by(COLD_IDS_PER_PAGE) {
            let end = pending.cold.end.min(first + COLD_IDS_PER_PAGE as u64);
            let ids = self.source.cold_ids(first..end).await?;
            self.write(ids).await?;
        }
        self.write(pending.auctions).await?;
        let skipped = self.skipped_record.body.split_whitespace();
        let skipped = skipped.filter_map(AuctionId::parse).collect();
        self.write(skipped).await?;
        Ok(checkpoint((pending.epoch, pending.cold.end), at_ms))
    }

    /// Stores the skipped ids if they have changed, and then the checkpoint.
    async fn save(&mut self, checkpoint: Checkpoint) -> Result<(), ArchiveError> {
        if self.skipped.len() > MAX_STORED_SKIPS {
            return Ok(());
        }
        let ids: Vec<&str> = self.skipped.iter().map(AuctionId::as_str).collect();
        let (body, record) = (ids.join(" "), &mut self.skipped_record);
        if body != record.body {
            (record.body, record.order) = (body, self.source.wall_ms().max(record.order + 1));
            self.archive.put_records(vec![record.clone()]).await?;
        }
        self.archive.set_checkpoint(self.shard, checkpoint).await
    }

    fn batch_window(&self) -> Duration {
        if self.archive.is_shared() {
            SHARED_BATCH_WINDOW
        } else {
            BATCH_WINDOW
        }
    }

    /// Brings the archive up to date for `auctions`, except those that must be skipped.
    async fn write(&mut self, auctions: Vec<AuctionId>) -> Result<(), PassError> {
        for some in auctions.chunks(CONCURRENT_AUCTIONS) {
            let mut left: Vec<AuctionId> = some.to_vec();
            while !left.is_empty() {
                let _slot = self.admission.admit_job(Class::Background).await;
                left = self.write_pages(left).await?;
            }
        }
        Ok(())
    }

    /// Writes the next page of each auction, and returns the auctions that have more.
    async fn write_pages(&mut self, auctions: Vec<AuctionId>) -> Result<Vec<AuctionId>, PassError> {
        let (source, archive) = (self.source, self.archive);
        let mut reads = Vec::new();
        for id in &auctions {
            reads.push(source.page(id, self.summaries.get(id).cloned()));
        }
        let pages = join_all(reads).await;
        let (mut writes, mut pending) = (Vec::new(), Vec::new());
        for (id, page) in auctions.into_iter().zip(pages) {
            match page {
                Ok(Some(Page { write, has_more })) => {
                    writes.push(write);
                    pending.push((id, has_more));
                }
                Ok(None) | Err(PassError::Gone) => {
                    self.skipped.remove(&id);
                }
                Err(PassError::Failed(error @ ArchiveError::Rejected(_))) => self.skip(id, &error),
                Err(end) => return Err(end),
            }
        }
        if writes.is_empty() {
            return Ok(Vec::new());
        }
        let rejected = write_isolating(&writes, |batch| archive.put(batch)).await?;
        let mut left = Vec::new();
        for (index, (write, (id, has_more))) in writes.into_iter().zip(pending).enumerate() {
            if let Some((_, error)) = rejected.iter().find(|(rejected, _)| *rejected == index) {
                self.skip(id, error);
                continue;
            }
            if !archive.is_local_index() {
                rushroom_metrics::archived(write.events.len() as u64);
            }
            self.skipped.remove(&id);
            if has_more {
                left.push(id.clone());
            }
            // Closed auctions rarely change, so they are not cached.
            if has_more || write.summary.phase != Phase::Closed {
                self.summaries.insert(id, write.summary);
            } else {
                self.summaries.remove(&id);
            }
        }
        Ok(left)
    }

    fn skip(&mut self, id: AuctionId, error: &ArchiveError) {
        self.summaries.remove(&id);
        if !self.skipped.contains(&id) {
            report_skipped(id.as_str(), error);
            self.skipped.insert(id);
        }
    }
}
