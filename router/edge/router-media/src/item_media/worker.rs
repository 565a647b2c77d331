//! The worker that processes uploaded images and videos. The node that received an upload starts the job, and any
//! eligible node takes over an abandoned one.
//!
//! ```text
//!   upload complete --Add--> the auction's shard grants a lease --media_store::process--> Complete or Fail
//!                                ^ heartbeat with progress, every few seconds
//!   poll finds an expired lease --Claim--> the same job, from the same chunks
//! ```
//!
//! The shard owns the lease: a worker that returns after losing it is rejected and stops. Without a shared store, only
//! the receiving node can run a job. A job that fails too often waits for an operator (see [`super::jobs`]). While the
//! store is unreachable no job is claimed and failures do not count as attempts, so an outage of any length loses
//! nothing.

use super::{ItemMediaState, has_left, tombstones};
use auction::{Actor, AuctionId, Id, Reason};
use bytes::Bytes;
use futures_util::future::join_all;
use marketplace::item_media::{
    ItemMedia, JobFilter, JobStatus, MediaAction, MediaCommand, MediaJob, MediaKind, MediaResult,
};
use media_store::{MediaStore, ProcessError};
use placement::{NodeId, ShardId};
use router_core::{
    http::problem::Problem,
    metrics,
    util::{ids::system_actor, time::wall_ms},
};
use serde::{Deserialize, Serialize};
use std::{
    collections::HashMap,
    sync::{
        Arc, Weak,
        atomic::{AtomicU32, Ordering},
    },
    time::Duration,
};
use tokio::{sync::Semaphore, time};

/// Maximum media jobs fetched from another node per poll.
const JOBS_PER_NODE_MAX: usize = 200;
/// How long a job stays claimed without a heartbeat.
pub(crate) const LEASE: Duration = Duration::from_secs(15);
const HEARTBEAT_INTERVAL: Duration = Duration::from_secs(2);
const POLL_INTERVAL: Duration = Duration::from_secs(3);
/// After this delay any node may claim a job, because the store may be unreachable from the shard's leader alone.
const OVERDUE_MS: u64 = 60_000;
/// Age at which an abandoned upload is deleted.
const UPLOAD_TTL_MS: u64 = 24 * 3_600_000;
const SWEEP_INTERVAL: Duration = Duration::from_secs(3_600);
/// Timeout for saving the gallery manifest.
const MANIFEST_TIMEOUT: Duration = Duration::from_secs(3);
/// One video at a time per node, because a transcode takes more than a core.
static TRANSCODE_PERMITS: Semaphore = Semaphore::const_new(1);
/// Location of the gallery manifest among an auction's files. It outlives the shard's own copy.
const MANIFEST: (&str, &str) = ("gallery", "list.json");

/// An entry of the gallery manifest. This is a stored format, of which a handover reads `id` and `node`.
#[derive(Serialize, Deserialize)]
struct ManifestEntry {
    id: String,
    film: bool,
    name: String,
    node: u64,
    said: String,
}

/// Applies a media command at the shard's leader and saves the resulting manifest.
pub(crate) async fn command(
    state: &ItemMediaState,
    auction: &AuctionId,
    actor: Actor,
    action: MediaAction,
) -> Result<MediaResult, Problem> {
    if matches!(action, MediaAction::Add { .. }) {
        state.check_accepts_uploads()?;
    }
    let (shard, port) = (state.routes.shard_of(auction), &state.jobs);
    let request = MediaCommand {
        auction: auction.clone(),
        actor,
        // The leader sets the time.
        now_ms: 0,
        action,
    };
    let response = state.routes.at_leader(shard, |node| {
        let request = Some(request.clone());
        async move { port.media_command(node, shard, auction, request).await }
    });
    let result = response.await?;
    state.galleries.invalidate(auction);
    if let (Ok(gallery), Some(store)) = (&result, &state.store) {
        save_manifest(store, auction, gallery).await;
    }
    Ok(result)
}

/// Reads an auction's media from a replica.
pub(super) async fn read_replica(state: &ItemMediaState, auction: &AuctionId) -> Result<MediaResult, Problem> {
    let (shard, port) = (state.routes.shard_of(auction), &state.jobs);
    let response = state
        .routes
        .nearest(shard, |node| port.media_command(node, shard, auction, None));
    Ok(response.await?)
}

/// Reads an auction's media from a replica, or from the manifest if the shard no longer has it.
pub(crate) async fn read_gallery(state: &ItemMediaState, auction: &AuctionId) -> Result<Arc<Vec<ItemMedia>>, Problem> {
    match read_replica(state, auction).await? {
        Ok(gallery) => Ok(gallery),
        Err(Reason::NotFound) => Box::pin(read_manifest(state, auction)).await.map(Arc::new),
        Err(reason) => Err(Problem::reason(reason)),
    }
}

/// The manifest's media without the deleted ones, which it still lists if this store missed the deletion.
async fn read_manifest(state: &ItemMediaState, auction: &AuctionId) -> Result<Vec<ItemMedia>, Problem> {
    let mut listed = load_manifest(state, auction).await.unwrap_or_default();
    if !listed.is_empty() {
        let deleted = tombstones::of_auction(state, auction).await?;
        listed.retain(|media| !deleted.contains(&media.id));
    }
    Ok(listed)
}

pub(super) async fn save_manifest(store: &MediaStore, auction: &AuctionId, gallery: &[ItemMedia]) {
    let ready = gallery.iter().filter(|media| media.status == JobStatus::Ready);
    let entries = ready.map(|media| ManifestEntry {
        id: String::from(&media.id),
        film: media.kind == MediaKind::Video,
        name: media.name.clone(),
        node: media.node,
        said: media.detail.clone(),
    });
    let text = serde_json::to_vec(&entries.collect::<Vec<_>>()).unwrap_or_default();
    let put = store.put(auction.as_str(), MANIFEST.0, MANIFEST.1, Bytes::from(text));
    if !matches!(time::timeout(MANIFEST_TIMEOUT, put).await, Ok(Ok(()))) {
        tracing::warn!(%auction, "failed to save the gallery manifest");
    }
}

pub(super) async fn load_manifest(state: &ItemMediaState, auction: &AuctionId) -> Option<Vec<ItemMedia>> {
    use futures_util::TryStreamExt as _;
    let (store, auction) = (state.store.as_ref()?, auction.as_str());
    let size = store.size(auction, MANIFEST.0, MANIFEST.1).await.ok()??;
    let text = store.read(auction, MANIFEST.0, MANIFEST.1, 0..size.max(1)).await.ok()?;
    let text: Vec<Bytes> = text.try_collect().await.ok()?;
    let entries: Vec<ManifestEntry> = serde_json::from_slice(&text.concat()).ok()?;
    let media = |entry: ManifestEntry| {
        Some(ItemMedia {
            id: Id::parse(&entry.id)?,
            kind: if entry.film { MediaKind::Video } else { MediaKind::Image },
            name: entry.name,
            status: JobStatus::Ready,
            node: entry.node,
            until_ms: 0,
            attempts: 0,
            progress_ppm: 1_000_000,
            detail: entry.said,
        })
    };
    Some(entries.into_iter().filter_map(media).collect())
}

/// Reports on a job. Returns the rejection if this node has lost the lease. An unreachable leader is ignored, because
/// the lease outlasts an election.
async fn report(state: &ItemMediaState, auction: &AuctionId, action: MediaAction) -> Option<Reason> {
    command(state, auction, system_actor(), action).await.ok()?.err()
}

/// Deletes the files of removed media and returns whether that succeeded. Never call it for a job that another node
/// took over, because its files have the same names.
pub(crate) async fn delete_files(store: &MediaStore, auction: &AuctionId, media: &Id) -> bool {
    let deleted = store.delete_media(auction.as_str(), media.as_str()).await;
    if let Err(why) = &deleted {
        tracing::warn!(%auction, %media, %why, "failed to delete the files of removed media");
    }
    deleted.is_ok()
}

/// Removes an entry from the manifest of an auction whose shard no longer has it.
pub(crate) async fn remove_from_manifest(
    state: &ItemMediaState,
    auction: &AuctionId,
    media: &Id,
) -> Result<(), Problem> {
    let mut gallery = load_manifest(state, auction).await.unwrap_or_default();
    let at = gallery.iter().position(|item| item.id == *media);
    gallery.remove(at.ok_or_else(|| Problem::reason(Reason::NotFound))?);
    if let Some(store) = &state.store {
        save_manifest(store, auction, &gallery).await;
    }
    Ok(())
}

/// Runs a job that this node has claimed, in the background.
pub(crate) fn spawn_job(state: &Arc<ItemMediaState>, auction: AuctionId, media: Id, kind: MediaKind) {
    let state = state.clone();
    erased::spawn(async move {
        let Some(store) = state.store.clone() else {
            return;
        };
        let (node, done) = (state.routes.me().0, AtomicU32::new(0));
        let lease = async {
            loop {
                time::sleep(HEARTBEAT_INTERVAL).await;
                let action = MediaAction::RenewLease {
                    id: media.clone(),
                    node,
                    lease_ms: LEASE.as_millis() as u64,
                    progress_ppm: done.load(Ordering::Relaxed),
                };
                if let Some(why) = report(&state, &auction, action).await {
                    return why;
                }
            }
        };
        let result = tokio::select! {
            result = process(&store, &auction, &media, kind, &done) => result,
            why = lease => {
                tracing::info!(%auction, %media, why = why.code(), "lost the lease of a media job");
                if why == Reason::NotFound {
                    delete_files(&store, &auction, &media).await;
                }
                return;
            }
        };
        finish(&state, &store, &auction, media, result).await;
    });
}

async fn process(
    store: &MediaStore,
    auction: &AuctionId,
    media: &Id,
    kind: MediaKind,
    done: &AtomicU32,
) -> Result<media_store::MediaInfo, ProcessError> {
    let kind = match kind {
        MediaKind::Image => media_store::MediaKind::Image,
        MediaKind::Video => media_store::MediaKind::Video,
    };
    // The semaphore is never closed.
    let _permit = match kind {
        media_store::MediaKind::Video => TRANSCODE_PERMITS.acquire().await.ok(),
        media_store::MediaKind::Image => None,
    };
    let on_progress = |ppm| done.store(ppm, Ordering::Relaxed);
    media_store::process(store, media.as_str(), auction.as_str(), kind, on_progress).await
}

async fn finish(
    state: &Arc<ItemMediaState>,
    store: &MediaStore,
    auction: &AuctionId,
    id: Id,
    outcome: Result<media_store::MediaInfo, ProcessError>,
) {
    let node = state.routes.me().0;
    let is_transient = outcome.as_ref().is_err_and(|failed| !failed.permanent);
    let is_store_down = is_transient && store.ping().await.is_err();
    let (action, is_final) = match outcome {
        Err(_) if is_store_down => {
            metrics::media_job("put_off");
            (MediaAction::Postpone { id: id.clone(), node }, false)
        }
        Ok(result) => {
            metrics::media_job("ready");
            let info_json = serde_json::to_string(&result).unwrap_or_default();
            (
                MediaAction::Complete {
                    id: id.clone(),
                    node,
                    detail: info_json,
                },
                true,
            )
        }
        Err(ProcessError { code: why, permanent }) => {
            metrics::media_job(if permanent { "refused" } else { "failed" });
            (
                MediaAction::Fail {
                    id: id.clone(),
                    node,
                    error: why,
                    permanent,
                },
                permanent,
            )
        }
    };
    // Retry through an election, until the leader responds or the lease expires.
    let reported = async {
        loop {
            match command(state, auction, system_actor(), action.clone()).await {
                Ok(response) => return Some(response),
                Err(_) => time::sleep(HEARTBEAT_INTERVAL).await,
            }
        }
    };
    let response = time::timeout(LEASE, reported).await.ok().flatten();
    if matches!(response, Some(Err(Reason::NotFound))) {
        delete_files(store, auction, &id).await;
    }
    if is_final && matches!(response, Some(Ok(_) | Err(Reason::NotFound))) {
        let _ = store.delete_chunks(id.as_str()).await;
    }
}

/// Deletes the files and upload of removed media, leaves a tombstone, and then lets the shard drop its entry.
async fn purge(state: &ItemMediaState, store: &MediaStore, auction: &AuctionId, id: Id) {
    if !delete_files(store, auction, &id).await || store.delete_upload(id.as_str()).await.is_err() {
        return;
    }
    if let Err(error) = tombstones::record(&state.commerce, auction, &id).await {
        tracing::debug!(%auction, media = %id, %error, "cannot record a deletion; will retry at the next poll");
        return;
    }
    let action = MediaAction::Fail {
        id,
        node: state.routes.me().0,
        error: String::new(),
        permanent: true,
    };
    report(state, auction, action).await;
}

/// Deleted media in per-node stores, with the time at which this node first saw it.
type Deletions = HashMap<Id, time::Instant>;

/// Purges deleted media from per-node stores. A restore puts a copy on every node, so each deletes its own, and the
/// holder leaves the entry in the shard until the others have polled. The leader stands in for a holder that has left.
async fn purge_copies(state: &ItemMediaState, store: &MediaStore, jobs: Vec<MediaJob>, seen: &Deletions) -> Deletions {
    let (map, me, mut current) = (state.routes.map(), state.routes.me(), Deletions::new());
    for MediaJob { auction, media, .. } in jobs {
        let since = match seen.get(&media.id) {
            Some(since) => *since,
            None if delete_files(store, &auction, &media.id).await => time::Instant::now(),
            None => continue,
        };
        current.insert(media.id.clone(), since);
        let is_leader = state.routes.clocks.leader(state.routes.shard_of(&auction)) == Some(me);
        let holder = map.data_holder(NodeId(media.node));
        let is_ours = holder == me || is_leader && has_left(&map, holder);
        if is_ours && since.elapsed() >= 2 * POLL_INTERVAL {
            purge(state, store, &auction, media.id).await;
        }
    }
    current
}

/// Lists unclaimed jobs. Without a shared store, a job for this node may be in a shard that it does not replicate, so
/// every other node is queried once for the shards that it leads. A leaderless shard is picked up by a later poll.
async fn unclaimed_jobs(state: &ItemMediaState, store: &MediaStore) -> Vec<MediaJob> {
    let mut jobs = state.jobs.pending_jobs();
    let (map, me) = (state.routes.map(), state.routes.me());
    let is_here = |shard: ShardId| map.replica_on(shard, me).is_some();
    if store.is_shared() || (1..=map.shards).map(ShardId).all(is_here) {
        return jobs;
    }
    let port = &state.jobs;
    let owners: Vec<NodeId> = map.nodes_held_by(me).collect();
    for owner in owners {
        let filter = JobFilter::ClaimableOn(owner.0);
        let others = map.nodes.keys().filter(|node| **node != me);
        let response = join_all(others.map(|node| port.jobs(*node, &filter, JOBS_PER_NODE_MAX))).await;
        let response = response.into_iter().flatten().flatten();
        jobs.extend(response.filter(|job| !is_here(map.shard_of(job.auction.as_str()))));
    }
    jobs
}

/// Whether a job may still need this upload.
async fn is_needed(state: &ItemMediaState, store: &MediaStore, upload: &str) -> object_store::Result<bool> {
    let meta = store.upload_meta(upload).await?;
    let Some(auction) = meta.and_then(|meta| Id::parse(&meta.auction)) else {
        return Ok(false);
    };
    // If the shard is unreachable, keep the upload until the next sweep.
    let Ok(gallery) = read_gallery(state, &auction).await else {
        return Ok(true);
    };
    let mut gallery = gallery.iter();
    Ok(gallery.any(|media| media.id.as_str() == upload && media.needs_upload(wall_ms())))
}

/// Deletes abandoned uploads.
async fn sweep(state: &ItemMediaState, store: &MediaStore) -> object_store::Result<()> {
    for upload in store.stale_uploads(wall_ms().saturating_sub(UPLOAD_TTL_MS)).await? {
        let deleted = match is_needed(state, store, &upload).await {
            Ok(false) => store.delete_upload(&upload).await,
            other => other.map(drop),
        };
        if let Err(error) = deleted {
            tracing::warn!(upload, %error, "cannot delete an abandoned upload; will retry at the next sweep");
        }
    }
    Ok(())
}

/// Whether this node should claim a job. With a shared store that is the shard's leader, or any node once the job is
/// overdue.
fn should_claim(media: &ItemMedia, me: NodeId, shared: bool, leader: Option<NodeId>, now_ms: u64) -> bool {
    let is_overdue = media.until_ms.saturating_add(OVERDUE_MS) < now_ms;
    if shared {
        is_overdue || leader == Some(me)
    } else {
        media.node == me.0
    }
}

/// Polls for jobs until the edge is dropped.
#[erased::boxed]
pub async fn run(state: Weak<ItemMediaState>) {
    let (mut swept, mut deletions) = (time::Instant::now(), Deletions::new());
    loop {
        time::sleep(POLL_INTERVAL).await;
        let Some(state) = state.upgrade() else { return };
        let Some(store) = state.store.clone() else {
            return;
        };
        let me = state.routes.me();
        let mut jobs = unclaimed_jobs(&state, &store).await;
        if !jobs.is_empty() && store.ping().await.is_err() {
            jobs.clear();
        }
        if !store.is_shared() {
            let deleted = jobs
                .extract_if(.., |job| job.media.status == JobStatus::Deleted)
                .collect();
            deletions = purge_copies(&state, &store, deleted, &deletions).await;
        }
        for MediaJob { auction, media, .. } in jobs {
            let leader = state.routes.clocks.leader(state.routes.shard_of(&auction));
            let ours = should_claim(&media, me, store.is_shared(), leader, wall_ms());
            if ours && media.status == JobStatus::Deleted {
                purge(&state, &store, &auction, media.id).await;
                continue;
            }
            let action = MediaAction::Claim {
                id: media.id.clone(),
                node: me.0,
                lease_ms: LEASE.as_millis() as u64,
            };
            if ours && matches!(command(&state, &auction, system_actor(), action).await, Ok(Ok(_))) {
                tracing::info!(%auction, media = %media.id, attempts = media.attempts, "taking over a media job");
                spawn_job(&state, auction, media.id, media.kind);
            }
        }
        if swept.elapsed() >= SWEEP_INTERVAL {
            swept = time::Instant::now();
            if let Err(why) = sweep(&state, &store).await {
                tracing::warn!(%why, "failed to sweep abandoned uploads");
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn any_node_claims_an_overdue_job() {
        let free_since = 5_000;
        let media = ItemMedia {
            id: Id::parse("photo").unwrap(),
            kind: MediaKind::Image,
            name: "a.png".into(),
            status: JobStatus::Waiting,
            node: 3,
            until_ms: free_since,
            attempts: 1,
            progress_ppm: 0,
            detail: String::new(),
        };
        // shared store | leader | unclaimed for (ms) | nodes that claim it
        for (shared, leader, idle_ms, who) in [
            (true, Some(2), 0, &[2][..]),
            (true, Some(2), OVERDUE_MS, &[2]),
            (true, Some(2), OVERDUE_MS + 1, &[1, 2, 3]),
            (true, None, OVERDUE_MS, &[]),
            (true, None, OVERDUE_MS + 1, &[1, 2, 3]),
            (false, Some(2), 0, &[3]),
            (false, Some(2), OVERDUE_MS + 1, &[3]),
        ] {
            let leader = leader.map(NodeId);
            let claims = |node: &u64| should_claim(&media, NodeId(*node), shared, leader, free_since + idle_ms);
            let response: Vec<u64> = [1, 2, 3].into_iter().filter(claims).collect();
            assert_eq!(response, who, "shared: {shared}, {leader:?} leads, after {idle_ms} ms");
        }
    }
}
