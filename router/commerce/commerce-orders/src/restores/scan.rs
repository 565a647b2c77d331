//! Hands over every sale after an upgrade or a restore, so that lists and the ledger are complete.
//!
//! A shard cannot tell which sales its sellers are missing, so each such event scans all shards. The scan waits until
//! the events have stopped, because a sale's records are spread over several shards that are restored one by one.

use super::{outages::AwaitsShards, shard_partitions};
use crate::{
    guests::RescanClaims,
    handover::hand_over,
    jobs::orders::IndexPurchase,
    lists::offers_of,
    old_data, provider,
    records::{LineRef, Purchase, list_name},
};
use auction::{AuctionId, Id};
use commerce_core::{
    context::{Context, Operation, Transaction},
    jobs::{FAILURES_TO_REPORT, Job, JobAttempt, JobOutcome, RunJob},
    records::Page,
    registry::Registry,
};
use commerce_types::{error::Result, ids::fixed_id};
use futures_util::{StreamExt as _, future::try_join_all, stream};
use marketplace::outbox::{JOB_KIND, MIGRATION_QUEUE, SHARD_UPGRADED, job_name, queue_and_type, shard_of_partition};
use serde::{Deserialize, Serialize};

const SCAN_DELAY_MS: u64 = 5_000;
const AUCTIONS_PER_JOB: usize = 100;
/// Most sales need only reads, and concurrent reads of a shard share one confirmation of its leader.
pub(super) const CONCURRENT_REPAIRS: usize = 8;
/// The type of the job that scans a page of one shard.
pub(crate) const SCAN_SHARD: &str = "sales.scan_shard";
const RETRY_SUFFIX: &str = ".retry";

pub(super) fn register(registry: &mut Registry) {
    registry.job::<AwaitsShards<ShardUpgraded>>();
    registry.job::<AwaitsShards<ScanCluster>>();
    registry.job::<AwaitsShards<ScanShard>>();
    registry.operation::<ScheduleScan>();
}

/// The partition of the job that starts the scans of all shards.
pub(crate) fn cluster_partition() -> Id {
    fixed_id("migration")
}

/// Whether a scan is due or running, given the shards' own partitions. A page that is being retried does not count.
///
/// Each job schedules its successor before it is deleted, so reading the partitions in that order misses none.
#[erased::boxed]
pub async fn is_running(cx: &Context, shards: &[Id]) -> Result<bool> {
    for partitions in [shards, &[cluster_partition()], shards] {
        let reads: Vec<_> = partitions.iter().map(|partition| has_scan_job(cx, partition)).collect();
        if try_join_all(reads).await?.contains(&true) {
            return Ok(true);
        }
    }
    Ok(false)
}

async fn has_scan_job(cx: &Context, partition: &Id) -> Result<bool> {
    let jobs = cx
        .records
        .list_raw(JOB_KIND, partition, Page::first(usize::MAX))
        .await?;
    let is_scan = |name: &str| queue_and_type(name).0 == MIGRATION_QUEUE && !name.ends_with(RETRY_SUFFIX);
    Ok(jobs.iter().any(|job| is_scan(&job.name)))
}

/// Written by a shard when its outbox is turned on, and after its recovery.
#[derive(Serialize, Deserialize)]
struct ShardUpgraded {}

impl Job for ShardUpgraded {
    const TYPE: &'static str = SHARD_UPGRADED;

    fn queue(&self) -> String {
        MIGRATION_QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for ShardUpgraded {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        // A record that keeps failing must not hold up the scan. The node's own poll retries it.
        if attempt.failures < FAILURES_TO_REPORT {
            old_data::hook(cx)?.convert_webhooks(cx, attempt.partition).await?;
        }
        if !is_new_shard(cx, attempt.partition).await? {
            request_full_scan(cx).await?;
        }
        restart_jobs(cx, attempt.partition).await?;
        Ok(JobOutcome::Done)
    }
}

pub(super) async fn request_full_scan(cx: &Context) -> Result<()> {
    let partition = cluster_partition();
    cx.call(&ScheduleScan { partition, shard: None }).await
}

/// Starts the jobs whose work a restore may have undone, which includes the migrations.
pub(super) async fn restart_jobs(cx: &Context, shard: &Id) -> Result<()> {
    old_data::hook(cx)?.start_migrations(cx, shard).await?;
    cx.call(&RescanClaims::first_page(shard)).await?;
    provider::start_sweep(cx).await
}

/// Whether the marker's commit was the shard's first, and the shard has no closed auction.
async fn is_new_shard(cx: &Context, partition: &Id) -> Result<bool> {
    let name = job_name(MIGRATION_QUEUE, SHARD_UPGRADED, "");
    let job = cx.records.get_raw(JOB_KIND, partition, &name).await?;
    Ok(job.is_some_and(|job| job.version == 1) && closed_auctions(cx, partition, None, 1).await?.is_empty())
}

async fn closed_auctions(cx: &Context, shard: &Id, after: Option<&AuctionId>, limit: usize) -> Result<Vec<AuctionId>> {
    match shard_of_partition(shard) {
        Some(shard) => cx.ports.cluster.closed_auctions(shard, after, limit).await,
        None => Ok(Vec::new()),
    }
}

/// Schedules the scan of one shard at once, or else postpones that of the cluster.
#[derive(Serialize, Deserialize)]
struct ScheduleScan {
    partition: Id,
    shard: Option<ScanShard>,
}

#[erased::boxed]
impl Operation for ScheduleScan {
    const NAME: &'static str = "sales.schedule_scan";
    type Output = ();

    fn partition(&self) -> &Id {
        &self.partition
    }

    async fn apply(&self, tx: &mut Transaction<'_>) -> Result<()> {
        let later_ms = tx.now_ms() + SCAN_DELAY_MS;
        match &self.shard {
            Some(scan) => tx.schedule(scan),
            None => tx.schedule_at(&ScanCluster {}, later_ms),
        }
    }
}

#[derive(Serialize, Deserialize)]
struct ScanCluster {}

impl Job for ScanCluster {
    const TYPE: &'static str = "sales.scan_cluster";

    fn queue(&self) -> String {
        MIGRATION_QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for ScanCluster {
    async fn run(&self, cx: &Context, _: JobAttempt<'_>) -> Result<JobOutcome> {
        for partition in shard_partitions(cx) {
            let shard = Some(ScanShard::default());
            cx.call(&ScheduleScan { partition, shard }).await?;
        }
        Ok(JobOutcome::Done)
    }
}

/// Hands an auction over, and lists its offers among their buyers' purchases, which a restore may have lost too.
async fn repair(cx: &Context, auction: &AuctionId) -> Result<()> {
    if !hand_over(cx, auction).await? {
        return Ok(());
    }
    let Some(seller) = cx.ports.cluster.seller_of(auction).await? else {
        return Ok(());
    };
    for entry in purchase_entries(cx, &seller, auction).await? {
        let known = cx.records.get::<Purchase>(&entry.buyer, &entry.name).await?;
        if known.is_none_or(|known| known.value.at != entry.purchase.at) {
            cx.call(&entry).await?;
        }
    }
    Ok(())
}

/// The entry that each offer of a sale should have among its buyer's purchases.
pub(super) async fn purchase_entries(cx: &Context, seller: &Id, auction: &AuctionId) -> Result<Vec<IndexPurchase>> {
    let mut entries = Vec::new();
    for listed in offers_of(cx, seller, auction).await? {
        let line = &listed.order.lines[listed.line];
        entries.push(IndexPurchase {
            buyer: line.buyer.clone(),
            name: list_name(line),
            purchase: Purchase {
                seller: seller.clone(),
                at: LineRef {
                    order: listed.order.id,
                    line: listed.line,
                },
                added_ms: line.created_ms,
            },
            activity: None,
        });
    }
    Ok(entries)
}

/// Repairs one page of a shard's closed auctions.
#[derive(Default, Serialize, Deserialize)]
struct ScanShard {
    after: Option<AuctionId>,
    /// The page had a failure, and the scan has moved on without waiting for it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    is_retry: bool,
}

impl Job for ScanShard {
    const TYPE: &'static str = SCAN_SHARD;

    fn queue(&self) -> String {
        MIGRATION_QUEUE.into()
    }

    fn key(&self) -> String {
        let after = self.after.as_ref().map_or("", Id::as_str);
        format!("{after}{}", if self.is_retry { RETRY_SUFFIX } else { "" })
    }
}

#[erased::boxed]
impl RunJob for ScanShard {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let page = closed_auctions(cx, attempt.partition, self.after.as_ref(), AUCTIONS_PER_JOB).await?;
        let repairs: Vec<_> = page.iter().map(|auction| repair(cx, auction)).collect();
        // A failure must not keep the rest of the page from being repaired.
        let results: Vec<_> = stream::iter(repairs).buffered(CONCURRENT_REPAIRS).collect().await;
        let outcome = results.into_iter().collect::<Result<()>>().map(|()| JobOutcome::Done);
        if self.is_retry {
            return outcome;
        }
        let retry = outcome.is_err().then(|| (self.after.clone(), true));
        let next = (page.len() == AUCTIONS_PER_JOB).then(|| (page.last().cloned(), false));
        for (after, is_retry) in [retry, next].into_iter().flatten() {
            let (partition, shard) = (attempt.partition.clone(), Some(ScanShard { after, is_retry }));
            cx.call(&ScheduleScan { partition, shard }).await?;
        }
        Ok(JobOutcome::Done)
    }
}
