//! The scrubber: one task per node that removes erased accounts and records from the data directory.
//!
//! A deletion is only another log entry, so the old value stays in the log, the WAL, the last snapshot and a pack. A
//! round removes it from all four:
//!
//! ```text
//!   1. each group whose log has an account or record write: snapshot, and purge the log up to the last such write
//!   2. each group: merge its overlays, and zero the blocks that this or an earlier merge has replaced
//!   3. the WAL: start a new segment
//!   4. each group: move what is left of its log to that segment, which lets the WAL delete all older ones
//!   5. each group whose replaced blocks are pinned: wait for the readers, then revoke their pins and zero the blocks
//! ```
//!
//! Groups take turns, with a pause between them. Every step is local, so it works on followers and does not wake a
//! quiesced shard. A node without such a write since its last round does nothing.
//!
//! A round starts every half of `RaftOptions::erase_within`, which leaves the other half for it and its retries. After
//! a restart, one also starts when replicas have caught up, because they may have just applied an old erasure.

use super::REWRITE_MAX;
use crate::{
    group::Group,
    state::store::WriteReason,
    storage::{
        run_blocking,
        snapshot::time_allowance,
        wal::{self, DiskPressure, Wal},
    },
    types::LogId,
};
use disk::AnyDisk;
use openraft::async_runtime::watch::WatchReceiver;
use std::{collections::BTreeSet, io, path::PathBuf, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

/// The longest interval between checks for a due round.
const MAX_POLL_INTERVAL: Duration = Duration::from_secs(60);
/// The longest pause between two groups.
const MAX_PAUSE: Duration = Duration::from_millis(250);
/// How long a round waits for one snapshot, purge or deletion, and how often it checks.
const STEP_TIMEOUT: Duration = Duration::from_secs(60);
const STEP_POLL_INTERVAL: Duration = Duration::from_millis(50);

/// What the scrubber works on.
pub(crate) struct Scrubber<G> {
    pub(crate) wal: Wal,
    pub(crate) disk: AnyDisk,
    pub(crate) wal_dir: PathBuf,
    /// `RaftOptions::erase_within`.
    pub(crate) within: Duration,
    /// Returns the node's open groups.
    pub(crate) groups: G,
}

impl<G: Fn() -> Vec<Arc<Group>>> Scrubber<G> {
    /// Runs until aborted. `recovered` are the shards that had a replica here before this start.
    pub(crate) async fn run(self, mut recovered: BTreeSet<u32>) {
        if self.within.is_zero() {
            return;
        }
        let (mut last_round, mut interval) = (Instant::now(), self.within / 2);
        loop {
            sleep(MAX_POLL_INTERVAL.min(self.within / 16)).await;
            let behind = recovered.len();
            for group in (self.groups)().iter().filter(|group| has_caught_up(group)) {
                recovered.remove(&group.shard.0);
            }
            if recovered.len() == behind && last_round.elapsed() < interval {
                continue;
            }
            (last_round, interval) = (Instant::now(), self.within / 2);
            if let Err(error) = self.round().await {
                crate::metrics::scrub_failed();
                tracing::warn!(%error, "erased data may still be on this node's disk; the scrub will be retried");
                self.wal.mark_erasable();
                interval = self.within / 16;
            }
        }
    }

    async fn round(&self) -> io::Result<()> {
        let shards: Vec<u32> = (self.groups)().iter().map(|group| group.shard.0).collect();
        let pause = MAX_PAUSE.min(self.within / 16 / shards.len().max(1) as u32);
        // A group that fails must not keep the others from being scrubbed.
        let (mut wal_is_dirty, mut result) = (self.wal.take_erasable(), Ok(()));
        let revoke_at = Instant::now() + self.within / 4;
        let mut pinned = Vec::new();
        for shard in shards {
            let Some(group) = self.group(shard) else { continue };
            if group.is_stalled() {
                result = result.and(Err(io::Error::other(format!("shard {shard} waits for a repair"))));
                continue;
            }
            let applied = group.replica.state.read().applied;
            if let Some(index) = group.log.last_erasable_index(applied) {
                wal_is_dirty = true;
                result = result.and(purge(&group, index).await);
                sleep(pause).await;
            }
            // Blocks that earlier merges have replaced are zeroed even if this one fails.
            result = result.and(merge(&group).await);
            let generation = group.replica.store.blocks.view().generation();
            match erase(&group, generation).await {
                Ok(true) => {}
                Ok(false) => pinned.push((group.clone(), generation)),
                Err(error) => result = result.and(Err(error)),
            }
            let (dir, replica) = (group.snapshots.clone(), group.id);
            result = result.and(run_blocking(move || dir.remove_obsolete_files(shard, replica, applied)).await);
        }
        if wal_is_dirty {
            result = result.and(self.retire_segments(pause).await);
        }
        for (group, generation) in pinned {
            result = result.and(self.erase_pinned(&group, generation, revoke_at).await);
        }
        if wal_is_dirty && result.is_ok() {
            #[cfg(feature = "sim")]
            crate::testing::count_store_event(crate::testing::StoreEvent::ScrubRound);
            tracing::info!("scrubbed erased data from the WAL and the snapshots");
        }
        result
    }

    /// Waits until no reader pins trees older than `generation`, and revokes the pins that are left at `revoke_at`.
    async fn erase_pinned(&self, group: &Group, generation: u64, revoke_at: Instant) -> io::Result<()> {
        while Instant::now() < revoke_at {
            if erase(group, generation).await? {
                return Ok(());
            }
            sleep(MAX_POLL_INTERVAL.min(self.within / 64)).await;
        }
        group.replica.store.blocks.revoke_before(generation);
        if erase(group, generation).await? {
            return Ok(());
        }
        // The blocks of a head whose rename has failed stay until another head is durable.
        group.persist(WriteReason::Merge).await?;
        if erase(group, generation).await? {
            return Ok(());
        }
        Err(io::Error::other(format!(
            "shard {} still has replaced blocks",
            group.shard.0
        )))
    }

    async fn retire_segments(&self, pause: Duration) -> io::Result<()> {
        // On a full disk the new segment would come from the reserve, and the node would refuse bids.
        if *self.wal.pressure().borrow() != DiskPressure::Normal || self.wal.is_degraded() {
            return Err(io::Error::other("the WAL's disk is nearly full or failing"));
        }
        self.wal.retire_segments().await?;
        let shards: Vec<u32> = (self.groups)().iter().map(|group| group.shard.0).collect();
        let mut result = Ok(());
        for shard in shards {
            let Some(group) = self.group(shard) else { continue };
            result = result.and(release_segments(&group).await);
            sleep(pause).await;
        }
        let (disk, dir) = (self.disk.clone(), self.wal_dir.clone());
        result.and(run_blocking(move || wal::remove_strays(&disk, &dir)).await)?;
        let deadline = Instant::now() + STEP_TIMEOUT;
        while self.wal.has_retired_segments() {
            if Instant::now() > deadline {
                return Err(io::Error::other("an offline replica still needs an old WAL segment"));
            }
            sleep(STEP_POLL_INTERVAL).await;
        }
        Ok(())
    }

    fn group(&self, shard: u32) -> Option<Arc<Group>> {
        (self.groups)().into_iter().find(|group| group.shard.0 == shard)
    }
}

/// Merges the overlays, which may supersede erased values even if the log that wrote them is gone. A merge also
/// evacuates the packs that the previous round could not zero.
async fn merge(group: &Group) -> io::Result<()> {
    let overlay_bytes = group.replica.state.read().overlay_bytes();
    if overlay_bytes == 0 && !group.replica.store.blocks.needs_evacuation() {
        return Ok(());
    }
    group.persist(WriteReason::Merge).await.map(drop)
}

async fn erase(group: &Group, generation: u64) -> io::Result<bool> {
    let writer = group.replica.store.writer().await;
    run_blocking(move || writer.erase_through(generation)).await
}

/// Whether the replica has applied everything that a leader has reported as committed since this start.
fn has_caught_up(group: &Group) -> bool {
    let metrics = group.raft.data_metrics();
    let metrics = metrics.borrow_watched();
    metrics.cluster_committed.is_some() && metrics.last_applied >= metrics.cluster_committed
}

/// The indexes of the group's snapshot and of its last purged entry.
fn snapshot_and_purged(group: &Group) -> (Option<u64>, Option<u64>) {
    let metrics = group.raft.data_metrics();
    let metrics = metrics.borrow_watched();
    let index = |id: Option<LogId>| id.map(|id| id.index);
    (index(metrics.snapshot), index(metrics.purged))
}

/// Purges the log up to the applied entry `index`, after taking a snapshot unless the last one covers it.
async fn purge(group: &Group, index: u64) -> io::Result<()> {
    let deadline = Instant::now() + STEP_TIMEOUT + time_allowance(group.replica.store.file_bytes());
    let failed = |what: &str| io::Error::other(format!("shard {} {what}", group.shard.0));
    loop {
        let (snapshot, purged) = snapshot_and_purged(group);
        if purged >= Some(index) {
            return Ok(());
        }
        if group.stopping.is_cancelled() {
            return Err(failed("has stopped"));
        }
        if Instant::now() > deadline {
            return Err(failed("has not finished its snapshot and purge"));
        }
        // openraft ignores either request while an earlier one is in progress.
        let requested = if snapshot < Some(index) {
            group.raft.trigger().snapshot().await
        } else if group.backup_hold(true).is_some_and(|held| held <= index) {
            Ok(())
        } else {
            group.raft.trigger().purge_log(index).await
        };
        requested.map_err(|_| failed("has stopped"))?;
        sleep(STEP_POLL_INTERVAL).await;
    }
}

/// Rewrites the group's log at the tail of the WAL. A long log is purged first, because bids would wait for the write.
async fn release_segments(group: &Group) -> io::Result<()> {
    if group.log.bytes() > REWRITE_MAX && !group.is_stalled() {
        let applied = group.replica.state.read().applied;
        let (snapshot, _) = snapshot_and_purged(group);
        let is_recent = |index: &u64| group.log.bytes_after(*index) <= REWRITE_MAX;
        purge(group, snapshot.filter(is_recent).unwrap_or(applied)).await?;
    }
    // The log of a stopped replica may already have been discarded, and must not be written again.
    if group.stopping.is_cancelled() {
        return Ok(());
    }
    group.log.rewrite().await
}
