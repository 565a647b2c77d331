//! Sweeps the recording storage periodically: finalizes recordings after a crash, and deletes those no longer needed.

use auction::AuctionId;
use placement::ClusterMap;
use router_core::ports::{Auctions as _, Freshness};
use rushroom_rpc::adapters::ShardAdapter;
use rushroom_storage::recordings::{RecordingStorage, SweepStats};
use rushroom_storage::wall_clock::wall_ms;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

const SWEEP_INTERVAL: Duration = Duration::from_secs(6 * 3_600);
const DAY_MS: u64 = 24 * 3_600_000;

/// Sweeps at startup and then periodically. `days` is the retention period, and 0 keeps recordings forever.
#[erased::boxed]
pub async fn run(store: Arc<RecordingStorage>, days: u32, shards: ShardAdapter, map: watch::Receiver<Arc<ClusterMap>>) {
    let (node, started_ms) = (shards.me.0, wall_ms());
    let is_deleted = move |auction| is_deleted(shards.clone(), map.borrow().clone(), auction);
    let mut ticker = tokio::time::interval(SWEEP_INTERVAL);
    loop {
        ticker.tick().await;
        let oldest_ms = (days > 0).then(|| wall_ms().saturating_sub(u64::from(days) * DAY_MS));
        report(store.sweep(node, started_ms, oldest_ms).await);
        report(store.delete_drafts(&is_deleted).await);
    }
}

fn report(result: object_store::Result<SweepStats>) {
    let stats = match result {
        Ok(stats) => stats,
        Err(error) => return tracing::warn!(%error, "cannot clean up recordings; will retry at the next sweep"),
    };
    if stats.finalized + stats.deleted > 0 {
        tracing::info!(
            finalized = stats.finalized,
            deleted = stats.deleted,
            "cleaned up recordings"
        );
    }
    if let Some(first_error) = stats.first_error {
        tracing::warn!(
            skipped = stats.skipped,
            first_error,
            "cannot clean up some recordings, which outlive media.record_days; check their owner and permissions"
        );
    }
}

/// Whether an auction is a deleted draft. Returns false if the read fails, and the next sweep checks again.
async fn is_deleted(shards: ShardAdapter, map: Arc<ClusterMap>, auction: String) -> bool {
    let Some(auction) = AuctionId::parse(&auction) else {
        return false;
    };
    let shard = map.shard_of(auction.as_str());
    let Some(node) = shards.read_replica(&map, shard) else {
        return false;
    };
    let view = shards.read(node, shard, &auction, Freshness::AtLeast(0)).await;
    view.is_ok_and(|view| view.definition.is_deleted())
}
