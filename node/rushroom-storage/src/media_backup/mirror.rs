//! Keeps the backup of a node's store up to date: copies each file as it is written, and sweeps for what that missed.
//!
//! The queue is in memory and bounded, so a sweep follows each start and each overflow. No write waits for the backup
//! store, except in `flush`.

use super::copies::CopyStore;
use super::live::LiveStore;
use super::queue::{Change, Queue};
use super::transfer::{CONCURRENCY, Transfer, upload};
use crate::wall_clock::wall_ms;
use anyhow::Result;
use futures_util::future::{BoxFuture, FutureExt as _, join, join_all};
use futures_util::stream::TryStreamExt as _;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout, timeout_at};

/// The longest that an upload stays in processing for the sake of its backup.
pub(super) const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_DELAY: Duration = Duration::from_secs(2);
/// The time between sweeps for each page of a listing, so that their cost does not grow with the store.
pub(super) const SWEEP_INTERVAL: Duration = Duration::from_secs(600);
const FILES_PER_PAGE: u64 = 1_000;
/// A larger store is still swept once a day.
const PAGES_MAX: u64 = 144;
/// After a failed sweep, for each page that it listed, and after the last of a series of requests for one.
pub(super) const SWEEP_DELAY: Duration = Duration::from_secs(5);

/// What a mirror needs to know of its cluster.
pub trait ClusterView: Send + Sync {
    /// `ClusterMap::cluster_id`, or 0 until continuous backup has confirmed that this history is the cluster's own.
    fn cluster_id(&self) -> u64;
    /// Whether this node runs the periodic sweeps of stores that all nodes share.
    fn sweeps_shared_stores(&self) -> bool;
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Debug)]
pub struct MirrorStatus {
    /// The time of the oldest change that is not in the backup, or may not be.
    pub oldest_ms: Option<u64>,
    pub is_failing: bool,
    pub failures: u64,
}

#[derive(Debug)]
struct State {
    queue: Queue,
    /// The latest copy failed or was too slow to wait for.
    is_degraded: bool,
    failures: u64,
    /// The oldest change that only the next sweep will copy, and the oldest that the running one has to.
    unswept_ms: Option<u64>,
    sweeping_ms: Option<u64>,
    has_sweep_failed: bool,
    /// When the next sweep is due, if one was requested.
    sweep_at: Option<Instant>,
}

fn keep_oldest(oldest_ms: &mut Option<u64>, ms: u64) {
    *oldest_ms = Some(oldest_ms.map_or(ms, |oldest_ms| oldest_ms.min(ms)));
}

impl State {
    fn is_failing(&self) -> bool {
        self.has_sweep_failed || self.queue.has_failures()
    }

    /// Logs only the first failure of an outage.
    fn count_failure(&mut self, error: &anyhow::Error) {
        if !self.is_failing() {
            let error = format!("{error:#}");
            tracing::warn!(error, "cannot back up item media or recordings; will retry");
        }
        self.failures += 1;
    }
}

#[derive(Debug)]
pub struct Mirror {
    live: LiveStore,
    state: watch::Sender<State>,
}

impl Mirror {
    pub fn new(live: LiveStore) -> Mirror {
        let state = watch::Sender::new(State {
            queue: Queue::default(),
            is_degraded: false,
            failures: 0,
            unswept_ms: Some(wall_ms()),
            sweeping_ms: None,
            has_sweep_failed: false,
            sweep_at: Some(Instant::now()),
        });
        Mirror { live, state }
    }

    pub fn status(&self) -> MirrorStatus {
        let state = self.state.borrow();
        let oldest_ms = [state.queue.oldest_ms(), state.unswept_ms, state.sweeping_ms];
        MirrorStatus {
            oldest_ms: oldest_ms.into_iter().flatten().min(),
            is_failing: state.is_failing(),
            failures: state.failures,
        }
    }

    /// Schedules a sweep for changes that bypass the queue. A series of calls causes one sweep, after its end.
    pub fn request_sweep(&self) {
        self.state.send_modify(|state| {
            keep_oldest(&mut state.unswept_ms, wall_ms());
            state.sweep_at = Some(Instant::now() + SWEEP_DELAY);
        });
    }

    fn enqueue(&self, directory: &str, file: Option<&str>) {
        let (directory, file) = (directory.to_owned(), file.map(String::from));
        let change = Change { directory, file };
        if !self.state.send_if_modified(|state| state.queue.push(change, wall_ms())) {
            self.request_sweep();
        }
    }

    /// Runs until it is dropped, and can then be run again.
    ///
    /// `open` is retried, so that a node starts without its backup store.
    pub async fn run<F>(&self, open: F, retention: Duration, cluster: &dyn ClusterView)
    where
        F: Fn() -> BoxFuture<'static, Result<CopyStore>> + Send,
    {
        self.state.send_modify(|state| {
            state.queue.requeue_running();
            keep_oldest(&mut state.unswept_ms, state.sweeping_ms.take().unwrap_or_else(wall_ms));
            state.sweep_at = Some(Instant::now());
        });
        let copies = loop {
            match open().await {
                Ok(copies) => break copies,
                Err(error) => self.state.send_modify(|state| {
                    state.count_failure(&error);
                    (state.is_degraded, state.has_sweep_failed) = (true, true);
                }),
            }
            sleep(SWEEP_DELAY).await;
        };
        let mut workers = Vec::new();
        for _ in 0..CONCURRENCY {
            workers.push(self.copy_changes(&copies, cluster).boxed());
        }
        join(join_all(workers), self.run_sweeps(&copies, retention, cluster).boxed()).await;
    }

    async fn copy_changes(&self, copies: &CopyStore, cluster: &dyn ClusterView) {
        let mut changes = self.state.subscribe();
        while changes.wait_for(|state| state.queue.has_waiting()).await.is_ok() {
            let mut next = None;
            self.state.send_if_modified(|state| {
                next = state.queue.start_next();
                false
            });
            let Some(change) = next else { continue };
            let Change { directory, file } = &change;
            let result = match file {
                Some(name) => upload(&self.live, copies, &format!("{directory}/{name}"))
                    .await
                    .map(drop),
                None => self.put_tombstone(copies, directory, wall_ms(), cluster).await,
            };
            self.state.send_modify(|state| {
                if let Err(error) = &result {
                    state.count_failure(error);
                }
                state.is_degraded = result.is_err();
                state.queue.finish(&change, result.is_err());
            });
            if result.is_err() {
                sleep(RETRY_DELAY).await;
            }
        }
    }

    /// A tombstone names its cluster, so the deletion stays in the live store's journal until the cluster has an id.
    async fn put_tombstone(
        &self,
        copies: &CopyStore,
        directory: &str,
        ms: u64,
        cluster: &dyn ClusterView,
    ) -> Result<()> {
        match cluster.cluster_id() {
            0 => return Ok(()),
            id => copies.put_tombstone(directory, ms, id).await?,
        }
        self.live.forget_deletion(directory).await
    }

    async fn run_sweeps(&self, copies: &CopyStore, retention: Duration, cluster: &dyn ClusterView) {
        let (mut changes, mut periodic_at) = (self.state.subscribe(), Instant::now() + SWEEP_INTERVAL);
        let mut pages = 1;
        loop {
            let requested_at = self.state.borrow().sweep_at;
            let due = requested_at.map_or(periodic_at, |at| at.min(periodic_at));
            let rescheduled = changes.wait_for(|state| state.sweep_at != requested_at);
            if timeout_at(due, rescheduled).await.is_ok() {
                continue;
            }
            if requested_at.is_some() || !self.live.is_shared || cluster.sweeps_shared_stores() {
                self.state
                    .send_modify(|state| (state.sweeping_ms, state.sweep_at) = (state.unswept_ms.take(), None));
                let files = AtomicU64::new(0);
                let result = self.sweep(copies, retention, cluster, &files).await;
                pages = files.into_inner().div_ceil(FILES_PER_PAGE).clamp(1, PAGES_MAX) as u32;
                self.state.send_modify(|state| finish_sweep(state, result, pages));
            }
            periodic_at = Instant::now() + SWEEP_INTERVAL * pages;
        }
    }

    /// Counts the files that it has compared in `files`, also if it fails.
    async fn sweep(
        &self,
        copies: &CopyStore,
        period: Duration,
        cluster: &dyn ClusterView,
        files: &AtomicU64,
    ) -> Result<()> {
        let mut deletions = self.live.deletions();
        while let Some((directory, deleted_ms)) = deletions.try_next().await? {
            self.put_tombstone(copies, &directory, deleted_ms, cluster).await?;
        }
        let (id, period_ms) = (
            cluster.cluster_id(),
            u64::try_from(period.as_millis()).unwrap_or(u64::MAX),
        );
        let retention = copies.retention(id, wall_ms(), period_ms).await?;
        let transfer = Transfer {
            live: &self.live,
            copies,
            dry_run: false,
            on_progress: &|stats| files.store(stats.copied + stats.unchanged, Relaxed),
        };
        let on_missing = |ms: u64| self.state.send_modify(|state| keep_oldest(&mut state.sweeping_ms, ms));
        let stats = transfer.sweep((id != 0).then_some(&retention), &on_missing).await?;
        if stats.copied > 0 {
            tracing::info!(
                files = stats.copied,
                bytes = stats.bytes,
                "caught up on the media backup"
            );
        }
        Ok(())
    }
}

fn finish_sweep(state: &mut State, result: Result<()>, pages: u32) {
    let swept_ms = state.sweeping_ms.take();
    match &result {
        // A failed copy is still in the queue, and its retry decides.
        Ok(()) => state.is_degraded &= state.queue.oldest_ms().is_some(),
        Err(error) => {
            state.count_failure(error);
            state.unswept_ms = state.unswept_ms.into_iter().chain(swept_ms).min();
            state.sweep_at = Some(Instant::now() + SWEEP_DELAY * pages);
        }
    }
    state.has_sweep_failed = result.is_err();
}

impl media_store::Backup for Mirror {
    fn stored(&self, directory: &str, name: &str) {
        self.enqueue(directory, Some(name));
    }

    fn flush<'a>(&'a self, directory: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            let mut changes = self.state.subscribe();
            let copied = changes.wait_for(|state| state.is_degraded || !state.queue.has_directory(directory));
            if timeout(FLUSH_TIMEOUT, copied).await.is_err() {
                self.state.send_modify(|state| state.is_degraded = true);
            }
        })
    }

    fn deleting<'a>(&'a self, directory: &'a str) -> BoxFuture<'a, ()> {
        Box::pin(async move {
            // A full disk must not prevent a deletion. The queue still delivers it, unless the node stops first.
            if let Err(error) = self.live.record_deletion(directory).await {
                tracing::warn!(directory, %error, "cannot record a deletion for the media backup");
            }
            self.enqueue(directory, None);
        })
    }
}
