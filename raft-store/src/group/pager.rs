//! The pager: one task per node that moves auctions from memory to the cold store some time after they are finalized.
//!
//! ```text
//!   poll: finalized `cold_after` ago? --clone Arcs (read lock)--> append, sync (no lock) --> page_out (write lock)
//! ```
//!
//! Nothing waits for the pager. It works in bounded batches, lowest sequence number first, and frees the memory outside
//! the lock. If the disk is low on space or fails, the auctions stay in memory and it retries later: bids and the WAL
//! have priority.
//!
//! It sends no messages, so it does not wake a quiesced shard.

use crate::{
    group::Group,
    metrics,
    storage::{run_blocking, snapshot::SnapshotDir},
};
use auction::FinalizedAuction;
use disk::Disk;
use std::{
    collections::{BTreeMap, VecDeque},
    io,
    sync::Arc,
    time::Duration,
};
use tokio::time::Instant;

/// Maximum auctions per batch.
const BATCH: usize = 256;
/// Maximum events per batch, unless a single auction has more.
const BATCH_EVENTS: usize = 100_000;
/// Bounds of the poll interval.
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(5);
const MIN_POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Retry delay for a shard after a failed write.
const RETRY_DELAY: Duration = Duration::from_secs(10);

/// Samples of a shard's finalized count over time, which give the age of its finalized auctions.
#[derive(Default)]
struct AgeTracker {
    samples: VecDeque<(u64, Instant)>,
    /// Auctions numbered below this are old enough to page out.
    eligible: u64,
    not_before: Option<Instant>,
    /// When a failed merge is tried again.
    merge_not_before: Option<Instant>,
}

impl AgeTracker {
    /// Records the current finalized `count`, and returns how many auctions were finalized at least `after` ago.
    fn observe(&mut self, count: u64, now: Instant, after: Duration) -> u64 {
        if self.samples.back().is_none_or(|(known, _)| *known < count) && count > self.eligible {
            self.samples.push_back((count, now));
        }
        while let Some((upto, since)) = self.samples.front()
            && now.duration_since(*since) >= after
        {
            self.eligible = self.eligible.max(*upto);
            self.samples.pop_front();
        }
        self.eligible
    }
}

/// Polls the node's groups until the task is aborted. A zero `after` disables paging.
pub(crate) async fn run(after: Duration, groups: impl Fn() -> Vec<Arc<Group>> + Send) {
    if after.is_zero() {
        return;
    }
    let mut ages: BTreeMap<(u32, u64), AgeTracker> = BTreeMap::new();
    let mut ticker = tokio::time::interval((after / 4).clamp(MIN_POLL_INTERVAL, MAX_POLL_INTERVAL));
    ticker.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
    loop {
        ticker.tick().await;
        let groups = groups();
        ages.retain(|(shard, id), _| groups.iter().any(|group| (group.shard.0, group.id) == (*shard, *id)));
        let (mut auctions, mut bytes) = (0, 0);
        for group in groups.into_iter().filter(|group| !group.is_stalled()) {
            let ages = ages.entry((group.shard.0, group.id)).or_default();
            page_out_group(&group, ages, after).await;
            merge_lookup_trees(&group, ages).await;
            auctions += group.replica.state.read().shard.cold().count;
            bytes += group.replica.cold.bytes();
        }
        metrics::cold_size(auctions, bytes);
    }
}

/// Pages out all of one group's auctions that are old enough.
async fn page_out_group(group: &Arc<Group>, ages: &mut AgeTracker, after: Duration) {
    let (count, cold) = {
        let state = group.replica.state.read();
        (state.shard.finalized_count(), state.shard.cold().count)
    };
    let now = Instant::now();
    let eligible = ages.observe(count, now, after).min(count);
    if eligible <= cold || ages.not_before.is_some_and(|at| now < at) {
        return;
    }
    // Drain the whole backlog. One batch per poll could fall behind the rate at which auctions close.
    let mut left = eligible - cold;
    while left > 0 {
        match page_out(group, eligible).await {
            Ok(0) => return,
            Ok(paged_out) => left = left.saturating_sub(paged_out),
            Err(error) => {
                metrics::cold_failed();
                if ages.not_before.is_none() {
                    tracing::warn!(shard = group.shard.0, %error, "cannot write to the cold store; finalized auctions stay in memory");
                }
                ages.not_before = Some(now + RETRY_DELAY);
                return;
            }
        }
        tokio::task::yield_now().await;
    }
    ages.not_before = None;
}

/// Moves the ids of cold auctions out of memory too, once a snapshot refers to enough of them.
async fn merge_lookup_trees(group: &Group, ages: &mut AgeTracker) {
    let store = group.replica.cold.clone();
    let must_wait = ages.merge_not_before.is_some_and(|at| Instant::now() < at);
    if must_wait || group.stopping.is_cancelled() || !store.is_merge_due() {
        return;
    }
    let dir = group.snapshots.clone();
    let low_water = group.low_water_bytes;
    let merged = run_blocking(move || check_space(&dir, low_water).and_then(|()| store.merge())).await;
    if let Err(error) = &merged {
        metrics::cold_failed();
        if ages.merge_not_before.is_none() {
            tracing::warn!(shard = group.shard.0, %error, "cannot write the lookup trees of finished auctions; their ids stay in memory");
        }
    }
    ages.merge_not_before = merged.is_err().then(|| Instant::now() + RETRY_DELAY);
}

/// Leaves the last free space to the WAL. Blocks.
fn check_space(dir: &SnapshotDir, low_water: u64) -> io::Result<()> {
    if dir.disk.free_space(&dir.dir).unwrap_or(u64::MAX) < low_water.saturating_mul(2) {
        return Err(io::Error::new(io::ErrorKind::StorageFull, "not enough free disk space"));
    }
    Ok(())
}

/// Pages out one batch of auctions numbered below `eligible`, and returns its size.
async fn page_out(group: &Arc<Group>, eligible: u64) -> io::Result<u64> {
    let batch = batch(group, eligible);
    let (store, dir, low_water) = (
        group.replica.cold.clone(),
        group.snapshots.clone(),
        group.low_water_bytes,
    );
    let (durable, batch) = run_blocking(move || {
        check_space(&dir, low_water)?;
        for finalized in &batch {
            store.append(finalized)?;
        }
        Ok((store.sync()?, batch))
    })
    .await?;
    let mut paged_out = Vec::with_capacity(batch.len());
    {
        let mut state = group.replica.state.write();
        for finalized in batch.iter().filter(|finalized| finalized.number() < durable) {
            // A no-op if a snapshot was installed meanwhile and this auction is no longer the next to page out.
            paged_out.extend(state.shard.page_out(finalized.number()));
        }
    }
    metrics::cold_paged_out(paged_out.len());
    Ok(paged_out.len() as u64)
}

fn batch(group: &Group, eligible: u64) -> Vec<Arc<FinalizedAuction>> {
    let state = group.replica.state.read();
    let warm = state.shard.warm().take(BATCH).take_while(|s| s.number() < eligible);
    let mut events = 0;
    let fits = warm.take_while(|finalized| {
        let first = events == 0;
        events += finalized.events().len();
        first || events <= BATCH_EVENTS
    });
    fits.cloned().collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn auctions_become_eligible_after_the_delay() {
        let began = Instant::now();
        let after = Duration::from_secs(60);
        let mut ages = AgeTracker::default();
        // (second, finalized count, count old enough)
        for (at, count, eligible) in [
            (0, 0, 0),
            (1, 3, 0),
            (30, 5, 0),
            (60, 5, 0),
            (61, 5, 3),
            (89, 9, 3),
            (90, 9, 5),
            (300, 9, 9),
            (301, 9, 9),
        ] {
            let now = began + Duration::from_secs(at);
            assert_eq!(ages.observe(count, now, after), eligible, "second {at}");
        }
        assert!(ages.samples.len() <= 1, "old samples are dropped");
    }
}
