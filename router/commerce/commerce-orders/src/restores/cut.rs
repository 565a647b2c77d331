//! Takes the place of the scan of all sales after a restore of every shard to one moment.
//!
//! That is a consistent cut, in which each unfinished handover still has its job. Only wrong timestamps can break it, by
//! leaving one shard behind the others. Each shard therefore compares its latest sales and its open auctions with their
//! parties' records, and starts the full scan if they disagree.

use super::{
    outages::AwaitsShards,
    scan::{CONCURRENT_REPAIRS, purchase_entries, request_full_scan, restart_jobs},
};
use crate::{
    close,
    records::{Purchase, Sale, sortable},
};
use auction::{AuctionId, AuctionView, Id, Phase};
use commerce_core::{
    context::{Context, Restore},
    jobs::{Job, JobAttempt, JobOutcome, RunJob, failures_of},
    ports::Consistency,
    records::Page,
    registry::Registry,
    seller_status::SellerStatus,
};
use commerce_types::error::Result;
use futures_util::{StreamExt as _, TryStreamExt as _, future::try_join_all, stream};
use marketplace::outbox::{
    AUCTION_CLOSED, AUCTION_QUEUE, JOB_KIND, MIGRATION_QUEUE, VERIFY_CUT, job_name, shard_partition,
};
use serde::{Deserialize, Serialize};

/// How often a shard checks whether the restore has finished. A backoff would outlast a long restore by minutes.
const INSTALL_POLL_MS: u64 = 2_000;

pub(super) fn register(registry: &mut Registry) {
    registry.job::<AwaitsShards<VerifyCut>>();
}

/// Whether these shards were last restored together, and none has found a sign of different moments.
#[erased::boxed]
pub async fn is_intact(cx: &Context, shards: &[Id]) -> Result<bool> {
    let reads: Vec<_> = shards.iter().map(|shard| cut_of(cx, shard)).collect();
    let cuts = try_join_all(reads).await?;
    Ok(cuts.iter().all(|cut| cut.is_some() && *cut == cuts[0]))
}

async fn last_restore(cx: &Context, shard: &Id) -> Result<Option<Restore>> {
    let last = cx.records.list::<Restore>(shard, Page::last(1)).await?.pop();
    Ok(last.map(|stored| stored.value))
}

async fn cut_of(cx: &Context, shard: &Id) -> Result<Option<u64>> {
    Ok(last_restore(cx, shard).await?.and_then(|restore| restore.cut))
}

/// Written by the restore, in the shard's own partition.
#[derive(Serialize, Deserialize)]
struct VerifyCut {
    /// The auctions that sold last.
    sales: Vec<AuctionId>,
}

impl Job for VerifyCut {
    const TYPE: &'static str = VERIFY_CUT;

    fn queue(&self) -> String {
        MIGRATION_QUEUE.into()
    }
}

#[erased::boxed]
impl RunJob for VerifyCut {
    async fn run(&self, cx: &Context, attempt: JobAttempt<'_>) -> Result<JobOutcome> {
        let own = attempt.partition;
        // All shards compare themselves with the one that is installed last.
        let mut pair = vec![own.clone()];
        pair.extend(shard_partition(cx.ports.cluster.shard_count()));
        let verified = match is_intact(cx, &pair).await {
            Err(error) if error.is_transient() => return Ok(JobOutcome::RunAt(cx.now_ms() + INSTALL_POLL_MS)),
            Ok(true) => self.agrees_with_parties(cx, own).await,
            other => other,
        };
        match verified {
            Ok(true) => {}
            Err(error) if error.is_transient() => return Err(error),
            // The full scan reports a sale that cannot be read, and goes on without it.
            Ok(false) | Err(_) => abandon_cut(cx, own).await?,
        }
        restart_jobs(cx, own).await?;
        Ok(JobOutcome::Done)
    }
}

impl VerifyCut {
    #[erased::boxed]
    async fn agrees_with_parties(&self, cx: &Context, own: &Id) -> Result<bool> {
        let cluster = &cx.ports.cluster;
        let open = cluster.unclosed_auctions(cluster.shard_number(own)).await?;
        let open_checks: Vec<_> = open.iter().map(|view| has_no_sale(cx, view)).collect();
        let sale_checks: Vec<_> = self.sales.iter().map(|auction| verify_sale(cx, auction)).collect();
        Ok(all_hold(open_checks).await? && all_hold(sale_checks).await?)
    }
}

async fn all_hold(checks: Vec<impl Future<Output = Result<bool>>>) -> Result<bool> {
    let results: Vec<bool> = stream::iter(checks).buffered(CONCURRENT_REPAIRS).try_collect().await?;
    Ok(!results.contains(&false))
}

/// Returns `false` if the seller's shard has a close that the auction's shard has not reached.
async fn has_no_sale(cx: &Context, open: &AuctionView) -> Result<bool> {
    let sale = cx
        .records
        .get::<Sale>(&open.definition.seller, open.id.as_str())
        .await?;
    if sale.is_none_or(|sale| sale.value.closing_hash.is_empty()) {
        return Ok(true);
    }
    let current = cx.ports.cluster.auction(&open.id, Consistency::Linearizable).await?;
    Ok(current.is_some_and(|view| matches!(view.phase, Phase::Closed(_))))
}

/// Returns `false` if the handover has finished, but the seller's or a buyer's shard has not reached it.
async fn verify_sale(cx: &Context, auction: &AuctionId) -> Result<bool> {
    // The job is deleted after the sale is written, so it is read first.
    let job = job_name(AUCTION_QUEUE, AUCTION_CLOSED, "");
    if cx.records.get_raw(JOB_KIND, auction, &job).await?.is_some() {
        return Ok(true);
    }
    let view = cx.ports.cluster.auction(auction, Consistency::Linearizable).await?;
    let Some(view) = view.filter(close::is_sold) else {
        return Ok(true);
    };
    let sale = cx
        .records
        .get::<Sale>(&view.definition.seller, auction.as_str())
        .await?;
    if sale.is_none_or(|sale| sale.value.closing_hash != close::closing_hash(&view)) {
        return Ok(false);
    }
    Box::pin(buyers_have_sale(cx, &view.definition.seller, auction)).await
}

/// A buyer's shard that lacks this sale may lack older ones too, so adding the one entry would only hide the gap.
async fn buyers_have_sale(cx: &Context, seller: &Id, auction: &AuctionId) -> Result<bool> {
    for entry in purchase_entries(cx, seller, auction).await? {
        // The job, the entry and the erasure that deletes it are read in the order in which they are written.
        let is_scheduled = failures_of(cx, seller, &entry).await?.is_some();
        if is_scheduled || cx.records.get::<Purchase>(&entry.buyer, &entry.name).await?.is_some() {
            continue;
        }
        let status = cx.records.get::<SellerStatus>(&entry.buyer, "").await?;
        if status.is_none_or(|status| status.value.erased_ms.is_none()) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// The record changes first, so that a repeated job comes here again after the scan has removed the evidence.
async fn abandon_cut(cx: &Context, own: &Id) -> Result<()> {
    tracing::warn!(shard = %own, "the restored shards may be from different moments; scanning all sales");
    if let Some(last) = last_restore(cx, own).await? {
        let without_cut = |stored: Option<Restore>| {
            Ok(Restore {
                cut: None,
                ..stored.unwrap_or(last)
            })
        };
        cx.records.update(own, &sortable(last.epoch), without_cut).await?;
    }
    request_full_scan(cx).await
}
