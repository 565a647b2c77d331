//! The archiver: projects changed auctions from this node's shards into the archive (change data capture).
//!
//! ```text
//!   replica --changed ids--> dirty set --read summary, view, new events--> fold --> archive --checkpoint--> offset
//! ```
//!
//! An embedded archive receives every shard with a local replica. A shared archive receives each shard from its leader.
//! During an archive outage only ids are buffered, and the archiver later catches up from the shards. Writes are
//! idempotent, so a deposed leader and its successor can safely archive the same shard.
//!
//! An auction that cannot be read or that the archive rejects is skipped and retried periodically. The checkpoint does
//! not advance meanwhile, so the next leader or process retries it too.

use archive::{
    Archive, ArchiveError, AuctionState, AuctionSummary, AuctionWrite, Checkpoint, OrderRow, Outbox, Phase, Record,
    project, report_skipped, write_isolating,
};
use auction::{AuctionId, AuctionView, Event, EventKind};
use futures_util::future::join_all;
use placement::{ClusterMap, NodeId, ShardId};
use raft_store::{Host, ReadConsistency, ReadError};
use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::watch;
use tokio::task::{AbortHandle, JoinSet};

/// Changes within this window are batched, so that a burst of bids costs one read and one summary row.
const BATCH_WINDOW: Duration = Duration::from_millis(50);
/// The batching window for a remote database, where each statement costs more.
const SHARED_BATCH_WINDOW: Duration = Duration::from_millis(200);
/// Retry delay after a failure.
const RETRY_DELAY: Duration = Duration::from_secs(1);
/// Retry interval for skipped auctions.
const SKIPPED_RETRY_INTERVAL: Duration = Duration::from_secs(60);
/// Poll interval for changes in the set of local replicas.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// Minimum interval between offset checkpoints, each of which costs an fsync.
const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(10);
/// Auctions read concurrently.
const CONCURRENT_AUCTIONS: usize = 64;
/// Events per page.
const EVENTS_PER_PAGE: usize = 500;
/// Maximum cached auction summaries per shard.
const MAX_CACHED_SUMMARIES: usize = 10_000;

/// The archiver of one node.
#[derive(Clone)]
pub(crate) struct Archiver {
    me: NodeId,
    host: Host,
    archive: Archive,
}

/// What one pass over a shard knows about its auctions.
#[derive(Default)]
struct PassState {
    /// Cached copies of the archive's summaries.
    summaries: HashMap<AuctionId, AuctionSummary>,
    /// Auctions whose latest state could not be archived.
    skipped: HashSet<AuctionId>,
}

impl PassState {
    fn skip(&mut self, id: &AuctionId, error: &ArchiveError) {
        self.summaries.remove(id);
        if self.skipped.insert(id.clone()) {
            report_skipped(id.as_str(), error);
        }
    }

    /// Records a stored write. `more` means that more events follow.
    fn stored(&mut self, id: AuctionId, summary: AuctionSummary, more: bool) {
        self.skipped.remove(&id);
        if self.summaries.len() >= MAX_CACHED_SUMMARIES {
            self.summaries.clear();
        }
        // Closed auctions rarely change, so they are not cached.
        if more || summary.phase != Phase::Closed {
            self.summaries.insert(id, summary);
        } else {
            self.summaries.remove(&id);
        }
    }
}

/// Why a pass over a shard ended.
enum PassEnd {
    /// The shard no longer has a replica on this node.
    NotHere,
    /// The shard's state or the archive was replaced, so the pass must restart.
    Replaced,
    Failed(ArchiveError),
}

impl From<ArchiveError> for PassEnd {
    fn from(failed: ArchiveError) -> PassEnd {
        PassEnd::Failed(failed)
    }
}

impl From<ReadError> for PassEnd {
    fn from(error: ReadError) -> PassEnd {
        match error {
            ReadError::NoLocalReplica => PassEnd::NotHere,
            ReadError::Lost | ReadError::Corrupt => PassEnd::Failed(ArchiveError::Rejected(error.to_string())),
            error => PassEnd::Failed(ArchiveError::Unavailable(error.to_string())),
        }
    }
}

impl Archiver {
    pub(crate) fn new(me: NodeId, host: Host, archive: Archive) -> Archiver {
        Archiver { me, host, archive }
    }

    /// Runs one task for each shard that this node must archive. Never returns.
    pub(crate) async fn run(self) {
        let mut tasks = JoinSet::new();
        tasks.spawn(self.archive.clone().probe_health());
        let mut running: BTreeMap<ShardId, AbortHandle> = BTreeMap::new();
        let mut changes = self.host.leadership_changes();
        loop {
            changes.borrow_and_update();
            let assigned = self.assigned_shards();
            running.retain(|shard, task| {
                let stays = assigned.contains(shard) && !task.is_finished();
                if !stays {
                    task.abort();
                }
                stays
            });
            for shard in assigned {
                let one = self.clone();
                running
                    .entry(shard)
                    .or_insert_with(|| tasks.spawn(async move { one.follow(shard).await }));
            }
            while tasks.try_join_next().is_some() {}
            // Also poll, because adding or removing a replica is not a leadership change.
            let _ = tokio::time::timeout(POLL_INTERVAL, changes.changed()).await;
        }
    }

    fn assigned_shards(&self) -> BTreeSet<ShardId> {
        let ours = |leader: Option<NodeId>| !self.archive.is_shared() || leader == Some(self.me);
        let shards = self.host.leaders().into_iter();
        let assigned = shards.filter(|(shard, _, leader)| *shard != ShardId::META && ours(*leader));
        assigned.map(|(shard, ..)| shard).collect()
    }

    /// Archives a shard until its local replica is gone, and retries after failures.
    async fn follow(&self, shard: ShardId) {
        let mut failure_logged = false;
        loop {
            match self.pass(shard, &mut failure_logged).await {
                PassEnd::NotHere => return,
                PassEnd::Replaced => {}
                PassEnd::Failed(why) => {
                    crate::metrics::archive_failed();
                    if !failure_logged {
                        tracing::warn!(shard = shard.0, %why, "cannot archive a shard; retrying every second");
                    }
                    failure_logged = true;
                    tokio::time::sleep(RETRY_DELAY).await;
                }
            }
        }
    }

    /// Catches up from the archive's offset and then follows changes. Returns why it stopped.
    async fn pass(&self, shard: ShardId, failure_logged: &mut bool) -> PassEnd {
        match self.archive_all(shard, failure_logged).await {
            Ok(never) => match never {},
            Err(why) => why,
        }
    }

    async fn archive_all(
        &self,
        shard: ShardId,
        failure_logged: &mut bool,
    ) -> Result<std::convert::Infallible, PassEnd> {
        let (changes, mut renewed) = (
            self.host.changes(shard).ok_or(PassEnd::NotHere)?,
            self.archive.reopened(),
        );
        let known = toggle_index_tag(self.archive.checkpoint(shard.0).await?);
        let at_ms = self.host.wall_ms();
        // `changes` is subscribed before this scan, so no concurrent change is missed.
        let unseen = self
            .host
            .pending_changes(shard, known.epoch, known.settled, known.at_ms)?;
        let mut state = PassState::default();
        let mut retry = tokio::time::interval(SKIPPED_RETRY_INTERVAL);
        retry.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        self.write(shard, unseen.auctions, &mut state).await?;
        let (mut checkpoint, mut at) = (known, Instant::now());
        let mut seen = Checkpoint {
            epoch: unseen.epoch,
            settled: unseen.cold_count,
            at_ms,
        };
        if std::mem::take(failure_logged) {
            tracing::info!(shard = shard.0, "archiving resumed");
        }
        loop {
            let is_due = at.elapsed() >= CHECKPOINT_INTERVAL || checkpoint == known;
            if seen != checkpoint && is_due && state.skipped.is_empty() {
                self.archive.set_checkpoint(shard.0, toggle_index_tag(seen)).await?;
                (checkpoint, at) = (seen, Instant::now());
            }
            // All auctions finalized so far are already in the change set, so this offset is safe after the next write.
            let at_ms = self.host.wall_ms();
            let (epoch, settled) = self.host.archive_position(shard).ok_or(PassEnd::NotHere)?;
            let mut changed = tokio::select! {
                changed = changes.next() => changed,
                // The archive may have lost acknowledged writes.
                _ = renewed.changed() => return Err(PassEnd::Replaced),
                _ = retry.tick(), if !state.skipped.is_empty() => {
                    let skipped = state.skipped.iter().cloned().collect();
                    self.write(shard, skipped, &mut state).await?;
                    continue;
                }
            };
            if !changed.all {
                tokio::time::sleep(self.batch_window()).await;
                let more = changes.take();
                changed.all |= more.all;
                changed.auctions.extend(more.auctions);
            }
            if changed.all {
                return Err(PassEnd::Replaced);
            }
            self.write(shard, changed.auctions.into_iter().collect(), &mut state)
                .await?;
            seen = Checkpoint { epoch, settled, at_ms };
        }
    }

    fn batch_window(&self) -> Duration {
        if self.archive.is_shared() {
            SHARED_BATCH_WINDOW
        } else {
            BATCH_WINDOW
        }
    }

    /// Brings the archive up to date for `auctions`, except those that must be skipped.
    async fn write(&self, shard: ShardId, auctions: Vec<AuctionId>, state: &mut PassState) -> Result<(), PassEnd> {
        for some in auctions.chunks(CONCURRENT_AUCTIONS) {
            let mut left: Vec<AuctionId> = some.to_vec();
            while !left.is_empty() {
                left = self.write_pages(shard, left, state).await?;
            }
        }
        Ok(())
    }

    /// Writes the next page of each auction, and returns the auctions that have more.
    async fn write_pages(
        &self,
        shard: ShardId,
        auctions: Vec<AuctionId>,
        state: &mut PassState,
    ) -> Result<Vec<AuctionId>, PassEnd> {
        let pages = auctions
            .clone()
            .into_iter()
            .map(|id| self.page(shard, state.summaries.get(&id).cloned(), id));
        let pages = join_all(pages).await;
        let (mut writes, mut pending) = (Vec::new(), Vec::new());
        for (id, page) in auctions.into_iter().zip(pages) {
            match page {
                Ok(Some((id, write, more))) => {
                    writes.push(write);
                    pending.push((id, more));
                }
                Ok(None) => {
                    state.skipped.remove(&id);
                }
                Err(PassEnd::Failed(error @ ArchiveError::Rejected(_))) => state.skip(&id, &error),
                Err(end) => return Err(end),
            }
        }
        let rejected = write_isolating(&writes, |batch| self.archive.put(batch)).await?;
        let mut left = Vec::new();
        for (index, (write, (id, more))) in writes.into_iter().zip(pending).enumerate() {
            if let Some((_, error)) = rejected.iter().find(|(rejected, _)| *rejected == index) {
                state.skip(&id, error);
                continue;
            }
            crate::metrics::archived(write.events.len() as u64);
            if more {
                left.push(id.clone());
            }
            state.stored(id, write.summary, more);
        }
        Ok(left)
    }

    /// Builds the next write for one auction, and whether more events follow. `None` if there is nothing to write.
    async fn page(
        &self,
        shard: ShardId,
        summary: Option<AuctionSummary>,
        id: AuctionId,
    ) -> Result<Option<(AuctionId, AuctionWrite, bool)>, PassEnd> {
        let view = match self.host.read(shard, &id, ReadConsistency::AtLeast(0)).await {
            Ok(view) => view,
            // Skip an unreadable auction. Another replica may still have its record.
            Err(ReadError::NotFound | ReadError::Lost | ReadError::Corrupt) => return Ok(None),
            Err(error) => return Err(error.into()),
        };
        let Some(phase) = phase(&view) else { return Ok(None) };
        let summary = match summary {
            None => self.archive.summary(id.as_str()).await?,
            known => known,
        };
        let after = summary.as_ref().map_or(0, |summary| summary.seq);
        let events = self.host.events(shard, &id, after, EVENTS_PER_PAGE).await?;
        let seq = events.last().map_or(after, |event| event.seq);
        let is_complete = seq >= view.seq;
        let is_closed = is_complete && phase == Phase::Closed;
        let bidders = match &summary {
            // The bidders were written with the close.
            Some(summary) if summary.phase == Phase::Closed => BTreeSet::new(),
            _ if !is_closed => BTreeSet::new(),
            _ if after == 0 => bidders(&events).collect(),
            _ => self.bidders(shard, &id).await?,
        };
        let order = if is_closed {
            self.host.local_order(shard, &id).await?
        } else {
            None
        };
        let deal = order.map(|order| OrderRow {
            buyer: String::from(&order.buyer),
            changed_ms: order.changed_ms,
            body: router::records::order(&view, &order),
        });
        let seen = AuctionState {
            auction: String::from(&id),
            version: view.version,
            seq,
            phase: if is_complete { phase } else { Phase::Live },
            title: view.definition.title.clone(),
            seller: String::from(&view.definition.seller),
            currency: view.definition.terms.currency.as_str().into(),
            price: view.price,
            start_ms: view.start_wall_ms.filter(|_| phase == Phase::Scheduled),
            shard_time_ms: events.last().map_or(view.shard_time.0, |event| event.shard_time.0),
            started_at: events
                .first()
                .filter(|event| event.seq == 1)
                .and_then(|first| Some((first.at_ms?, first.shard_time.0))),
            stalled_ms: events.iter().map(stall_ms).sum(),
            body: router::records::auction(&view, shard.0),
            bidders,
            events: events
                .iter()
                .map(|event| (event.seq, router::records::event(event)))
                .collect(),
            order: deal,
        };
        Ok(project(summary.as_ref(), seen, self.host.wall_ms()).map(|write| (id, write, !is_complete)))
    }

    /// All bidders of an auction, read from its full history.
    async fn bidders(&self, shard: ShardId, id: &AuctionId) -> Result<BTreeSet<String>, PassEnd> {
        let (mut all, mut after) = (BTreeSet::new(), 0);
        loop {
            let events = self.host.events(shard, id, after, EVENTS_PER_PAGE).await?;
            let Some(last) = events.last() else { return Ok(all) };
            after = last.seq;
            all.extend(bidders(&events));
        }
    }
}

/// Adds the index version to a checkpoint's epoch, or removes it again. A checkpoint written under another version then
/// appears to be from another epoch, so the whole shard is scanned and reindexed.
fn toggle_index_tag(checkpoint: Checkpoint) -> Checkpoint {
    Checkpoint {
        epoch: checkpoint.epoch ^ (u64::from(archive::INDEX_VERSION) << 48),
        ..checkpoint
    }
}

/// The length of the clock stall that the event records, in milliseconds, or 0.
fn stall_ms(event: &Arc<Event>) -> u64 {
    match event.kind {
        EventKind::ClockStall { duration_ms: dms } => dms,
        _ => 0,
    }
}

fn bidders(events: &[Arc<Event>]) -> impl Iterator<Item = String> {
    let bids = events
        .iter()
        .filter(|event| matches!(event.kind, EventKind::Bid { .. }));
    bids.filter_map(|event| event.actor.as_ref()).map(String::from)
}

/// Copies the admin audit log to the archive, because the map keeps only recent entries. All nodes write the same rows.
pub(crate) async fn archive_audit_log(mut map: watch::Receiver<Arc<ClusterMap>>, outbox: Outbox) {
    let mut archived_version = 0;
    loop {
        let newest = map.borrow_and_update().clone();
        for entry in newest
            .rebalance
            .audit_log
            .iter()
            .filter(|entry| entry.version > archived_version)
        {
            let note = router::records::audit_entry(
                entry.at_ms,
                &entry.actor,
                &entry.description,
                entry.force_reason.as_deref(),
            );
            outbox.push(Record {
                id: format!("map-{}", entry.version),
                ..note
            });
        }
        archived_version = newest.rebalance.version.max(archived_version);
        if map.changed().await.is_err() {
            return;
        }
    }
}

/// The auction's phase in the archive, or `None` for a private auction, which is not archived.
fn phase(view: &AuctionView) -> Option<Phase> {
    (!view.is_private()).then_some(match view.phase {
        auction::Phase::Draft | auction::Phase::Scheduled => Phase::Scheduled,
        auction::Phase::Live | auction::Phase::Paused => Phase::Live,
        auction::Phase::Closed(_) => Phase::Closed,
    })
}
