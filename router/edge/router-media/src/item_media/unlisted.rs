//! Hides files that are in a store although their item does not list them.
//!
//! A restore can bring back deleted files, and files and manifests from after the restored moment. A node that was down
//! or is partitioned can miss a deletion, and so can its replica. A file is therefore served only if the gallery lists
//! it, which any replica can confirm, and the shard's leader has no tombstone for it. A node that cannot ask serves none.

use super::{ItemMediaState, has_left, tombstones, worker};
use auction::{AuctionId, Id};
use marketplace::item_media::{ItemMedia, JobStatus, MediaResult};
use media_store::MediaStore;
use placement::NodeId;
use router_core::http::problem::Problem;
use std::time::Duration;

/// How long a cached gallery shows that a file is listed.
const LISTED_TTL: Duration = Duration::from_secs(10);

pub(super) fn find<'a>(gallery: &'a [ItemMedia], id: &Id) -> Option<&'a ItemMedia> {
    gallery
        .iter()
        .find(|media| media.id == *id && media.status != JobStatus::Deleted)
}

/// A follower may not have applied a new upload yet.
pub(super) async fn read_at_leader(state: &ItemMediaState, auction: &AuctionId) -> Result<MediaResult, Problem> {
    let (shard, port) = (state.routes.shard_of(auction), &state.jobs);
    let response = state
        .routes
        .read_at_leader(shard, |node| port.media_command(node, shard, auction, None));
    Ok(response.await?)
}

/// Whether the auction is known not to have this image or video. Fails if its shard's leader is unreachable.
pub(super) async fn is_unlisted(
    state: &ItemMediaState,
    store: &MediaStore,
    auction: &AuctionId,
    id: &Id,
) -> Result<bool, Problem> {
    // Without a shared store, a deletion is certain to reach only the manifest of the node that holds the media.
    let is_held_here = |gallery: &[ItemMedia]| {
        let map = state.routes.map();
        let holder = find(gallery, id).map(|media| map.data_holder(NodeId(media.node)));
        holder.is_some_and(|node| store.is_shared() || node == state.routes.me() || has_left(&map, node))
    };
    if tombstones::of_auction(state, auction).await?.contains(id) {
        return Ok(true);
    }
    let load = Box::pin(worker::read_gallery(state, auction));
    let cached = state.galleries.get(auction, |_, age| age < LISTED_TTL, load).await?;
    if is_held_here(&cached) {
        return Ok(false);
    }
    if let Ok(gallery) = Box::pin(read_at_leader(state, auction)).await? {
        return Ok(find(&gallery, id).is_none());
    }
    let manifest = worker::load_manifest(state, auction).await;
    Ok(manifest.is_some_and(|manifest| !is_held_here(&manifest)))
}

/// Rewrites a manifest that lists more than the shard does, before it takes the gallery's place after the close.
pub(super) async fn correct_manifest(state: &ItemMediaState, store: &MediaStore, auction: &AuctionId) {
    let Ok(Ok(nearest)) = worker::read_replica(state, auction).await else {
        return;
    };
    let manifest = worker::load_manifest(state, auction).await.unwrap_or_default();
    if manifest.iter().any(|media| find(&nearest, &media.id).is_none())
        && let Ok(Ok(gallery)) = read_at_leader(state, auction).await
    {
        worker::save_manifest(store, auction, &gallery).await;
    }
}
