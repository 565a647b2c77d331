//! Detects work that will still add files to this node's stores. Each check fails with what the handover waits for.

use anyhow::{Context as _, Result, ensure};
use auction::AuctionId;
use marketplace::item_media::JobStatus;
use media_store::MediaStore;
use placement::ClusterMap;
use proto::cluster::v1 as pb;
use router::ports::MediaJobs as _;
use rushroom_rpc::adapters::ShardAdapter;
use rushroom_storage::media_backup::{FileStore as _, LiveStore};
use rushroom_storage::wall_clock::wall_ms;
use sfu::record::{MANIFEST, manifest::Manifest};

/// An open recording without a stream and without a write for this long has lost its writer.
const ABANDONED_AFTER_MS: u64 = 60_000;

/// Checks that no upload on this node is being processed, or waits for that.
pub(super) async fn check_no_media_job(store: &MediaStore, shards: &ShardAdapter, map: &ClusterMap) -> Result<()> {
    for upload in store.stale_uploads(u64::MAX).await? {
        // Processing deletes an upload's chunks last.
        let received_bytes = store.offset(&upload).await?;
        let meta = store.upload_meta(&upload).await?;
        let complete = meta.filter(|meta| meta.bytes == received_bytes);
        let Some(auction) = complete.and_then(|meta| AuctionId::parse(&meta.auction)) else {
            continue;
        };
        let shard = map.shard_of(auction.as_str());
        let node = shards.read_replica(map, shard).context("a shard is unreachable")?;
        let gallery = shards
            .media_command(node, shard, &auction, None)
            .await?
            .unwrap_or_default();
        let is_pending = gallery.iter().any(|media| {
            media.id.as_str() == upload && matches!(media.status, JobStatus::Working | JobStatus::Waiting)
        });
        ensure!(!is_pending, "an upload to auction {auction} is still being processed");
    }
    Ok(())
}

/// Checks that the recorder has written the last segment, which it does some time after the stream ends.
pub(super) async fn check_recording_closed(store: &LiveStore, recording: &pb::MediaDirectory) -> Result<()> {
    let written_ms = recording.files.iter().map(|file| file.modified_ms).max().unwrap_or(0);
    if wall_ms().saturating_sub(written_ms) >= ABANDONED_AFTER_MS {
        return Ok(());
    }
    let json = store.read(&format!("{}/{MANIFEST}", recording.path)).await?;
    let manifest = json.and_then(|json| serde_json::from_slice::<Manifest>(&json).ok());
    let is_closed = manifest.is_some_and(|manifest| manifest.complete);
    ensure!(is_closed, "the recording {} is still being written", recording.path);
    Ok(())
}
