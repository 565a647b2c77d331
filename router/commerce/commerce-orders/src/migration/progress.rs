//! Starts the migrations that a shard lacks, and reports what remains.
//!
//! All state is in the shards. A migration's marker commits with its first job, and each job schedules its successor
//! before it is deleted. A shard that has the marker and no job has therefore finished.

use super::{
    exposures::{self, CountHistory},
    ledgers::{self, UpgradeLedgers},
    order_keys::{self, BackfillPage},
};
use crate::{
    provider,
    restores::{scan, shard_partitions},
};
use auction::Id;
use commerce_core::{
    context::Context,
    jobs::{FAILURES_TO_REPORT, Job, stored_failures},
    records::{Page, write},
};
use commerce_types::error::{Error, Result};
use futures_util::future::try_join_all;
use marketplace::{
    outbox::{JOB_KIND, MARKER_KIND, MIGRATION_QUEUE, due_and_body, job_value, queue_and_type},
    record::{Change, Record},
};
use std::{sync::Arc, time::Duration};
use tokio::time::sleep;

/// The failures in a row after which the site opens without a job. They take about 15 s, and the runner has logged it.
const FAILURES_TO_SKIP: u32 = FAILURES_TO_REPORT + 2;
/// Longer than the runner waits after a failure.
const MAX_BACKOFF_MS: u64 = 60_000;
const START_RETRY: Duration = Duration::from_secs(1);

/// How far the migration of a cluster's data has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MigrationProgress {
    /// The shards that have nothing left to do.
    pub migrated_shards: u32,
    /// All shards.
    pub shards: u32,
    /// The first step that some shard has yet to finish, as a phrase such as "importing orders".
    pub step: &'static str,
}

impl MigrationProgress {
    /// Whether the cluster can serve.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.shards > 0 && self.migrated_shards == self.shards
    }
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    /// The scan of the sales may still be scheduled, and that covers every shard.
    Prepare,
    ImportOrders,
    UpgradeLedgers,
    CountExposures,
    IndexOrders,
    Done,
}

impl Step {
    fn of_job(job: &Record) -> Step {
        match queue_and_type(&job.name) {
            _ if stored_failures(job) >= FAILURES_TO_SKIP => Step::Done,
            (_, scan::SCAN_SHARD) => Step::ImportOrders,
            (MIGRATION_QUEUE, _) => Step::Prepare,
            (_, UpgradeLedgers::TYPE) => Step::UpgradeLedgers,
            (_, CountHistory::TYPE) => Step::CountExposures,
            (_, BackfillPage::TYPE) => Step::IndexOrders,
            _ => Step::Done,
        }
    }

    fn phrase(self) -> &'static str {
        match self {
            Step::Prepare => "preparing the shards",
            Step::ImportOrders => "importing orders",
            Step::UpgradeLedgers => "upgrading ledgers",
            Step::CountExposures => "counting settled orders",
            Step::IndexOrders => "indexing orders",
            Step::Done => "finished",
        }
    }
}

/// Starts the migrations that a shard has no marker of. On a new shard they find nothing, and only leave their markers.
#[erased::boxed]
pub(super) async fn start_shard(cx: &Context, shard: &Id) -> Result<()> {
    ledgers::start(cx, shard).await?;
    exposures::start(cx, shard).await?;
    order_keys::start(cx, shard).await
}

/// Starts what the shards lack, and the card processor's sweep, once the cluster is live. A node does so whenever it
/// starts, because a new payment provider in its configuration can need either.
#[erased::boxed]
pub async fn start_jobs(cx: Arc<Context>) {
    while cx.ports.cluster.shard_count() == 0 || !cx.ports.cluster.is_live() {
        sleep(START_RETRY).await;
    }
    for shard in shard_partitions(&cx) {
        while start_shard(&cx, &shard).await.is_err() {
            sleep(START_RETRY).await;
        }
    }
    while provider::start_sweep(&cx).await.is_err() {
        sleep(START_RETRY).await;
    }
}

/// Starts what the shards lack, and reports what remains. Any node may call it at any time, except while a restore
/// has shards left to install. It fails while a shard is unavailable.
#[erased::boxed]
pub async fn advance(cx: &Context) -> Result<MigrationProgress> {
    let shards = shard_partitions(cx);
    let mut progress = MigrationProgress {
        migrated_shards: 0,
        shards: u32::try_from(shards.len()).unwrap_or(u32::MAX),
        step: Step::Prepare.phrase(),
    };
    // A shard's job schedules the cluster's, which schedules one in each shard. Reading in that order misses none.
    if shards.is_empty() || advance_shards(cx, &shards).await?.contains(&Step::Prepare) {
        return Ok(progress);
    }
    if advance_jobs(cx, &scan::cluster_partition()).await? == Step::Prepare {
        return Ok(progress);
    }
    let reads: Vec<_> = shards.iter().map(|shard| advance_jobs(cx, shard)).collect();
    let steps = try_join_all(reads).await?;
    progress.migrated_shards = steps.iter().map(|step| u32::from(*step == Step::Done)).sum();
    progress.step = steps.into_iter().min().unwrap_or(Step::Done).phrase();
    Ok(progress)
}

async fn advance_shards(cx: &Context, shards: &[Id]) -> Result<Vec<Step>> {
    let mut steps = Vec::new();
    for (number, shard) in (1_u32..).zip(shards) {
        steps.push(async move {
            let step = advance_shard(cx, shard).await;
            step.map_err(|error| Error::Unavailable(format!("shard {number}: {error}")))
        });
    }
    try_join_all(steps).await
}

async fn advance_shard(cx: &Context, shard: &Id) -> Result<Step> {
    // The outbox marker commits with the job that schedules the scan.
    if cx.records.get_raw(MARKER_KIND, shard, "").await?.is_none() {
        return Ok(Step::Prepare);
    }
    start_shard(cx, shard).await?;
    advance_jobs(cx, shard).await
}

/// Returns the first step that has a job in the partition, and makes those jobs due. The scan's delay is for a restore
/// that is still installing shards, and any other comes from a clock that was ahead.
async fn advance_jobs(cx: &Context, partition: &Id) -> Result<Step> {
    let mut jobs = cx
        .records
        .list_raw(JOB_KIND, partition, Page::first(usize::MAX))
        .await?;
    jobs.retain(|job| Step::of_job(job) != Step::Done);
    for job in &jobs {
        let (due_ms, body) = due_and_body(&job.value);
        let backoff_ms = if stored_failures(job) > 0 { MAX_BACKOFF_MS } else { 0 };
        if due_ms > cx.now_ms() + backoff_ms {
            let due_now = write(JOB_KIND, &job.name, Some(job.version), Change::Put(job_value(0, body)));
            cx.records.commit(partition, vec![due_now]).await?;
        }
    }
    Ok(jobs.iter().map(Step::of_job).min().unwrap_or(Step::Done))
}
