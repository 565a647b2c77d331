//! Reads of an item's public images and videos that all viewers on this edge share.

use super::{ItemMediaState, worker};
use auction::{AuctionId, Id};
use commerce_shows as shows;
use marketplace::item_media::{ItemMedia, JobStatus};
use placement::NodeId;
use router_auth::{User, visibility::read_visible};
use router_core::{
    dto::MediaBody,
    http::problem::{EdgeCode, Problem},
    ports::Freshness,
    util::{shared_cache::SharedCache, time::wall_ms},
};
use std::{sync::Arc, time::Duration};
use tokio::time;

/// Auctions whose media lists are cached.
pub const CAPACITY: usize = 1_024;
/// An auction's media source changes only while it is a draft, and a draft has no public cover.
const SOURCE_TTL: Duration = Duration::from_secs(60);

pub type GalleryCache = SharedCache<AuctionId, Arc<Vec<ItemMedia>>, Problem>;
/// For each auction, the media that have a tombstone.
pub type DeletedCache = SharedCache<AuctionId, Arc<Vec<Id>>, Problem>;
/// For each auction without media, the auction whose media it shares.
pub type SourceCache = SharedCache<AuctionId, Option<AuctionId>, Problem>;

/// Checks that the caller may see the auction, and returns its seller.
#[erased::boxed]
pub async fn authorize(state: &ItemMediaState, auction: &AuctionId, user: Option<&User>) -> Result<Id, Problem> {
    if let Some(seller) = state.rooms.public_seller(auction) {
        return Ok(seller);
    }
    let view = read_visible(&state.routes, auction, Freshness::AtLeast(0), user).await?;
    Ok(view.definition.seller)
}

/// The media that is ready, up to `max_age` old. The caller checks that the auction is visible.
#[erased::boxed]
pub async fn public(state: &ItemMediaState, auction: &AuctionId, max_age: Duration) -> Result<Vec<MediaBody>, Problem> {
    let load = worker::read_gallery(state, auction);
    let gallery = state.galleries.get(auction, |_, age| age < max_age, load).await?;
    Ok(bodies(state, auction, &gallery, false))
}

/// The cover of an auction that is not a draft. A copy without media of its own has its original's cover.
#[erased::boxed]
pub async fn public_cover(
    state: &ItemMediaState,
    auction: &AuctionId,
    max_age: Duration,
    extension: &str,
) -> Result<Option<String>, Problem> {
    let mut items = public(state, auction, max_age).await?;
    if items.is_empty() {
        items = of_original(state, auction, max_age).await?.unwrap_or_default();
    }
    Ok(cover_url(&items, extension))
}

/// The media of the lot of which an auction is a copy. The caller checks that the copy is visible.
#[erased::boxed]
pub async fn of_original(
    state: &ItemMediaState,
    auction: &AuctionId,
    max_age: Duration,
) -> Result<Option<Vec<MediaBody>>, Problem> {
    let load = Box::pin(load_source(state, auction));
    match state.sources.get(auction, |_, age| age < SOURCE_TTL, load).await? {
        Some(source) => public(state, &source, max_age).await.map(Some),
        None => Ok(None),
    }
}

async fn load_source(state: &ItemMediaState, auction: &AuctionId) -> Result<Option<AuctionId>, Problem> {
    Ok(shows::media_source(&state.commerce, auction).await?)
}

/// The ready media of a public auction, from `node`, whose replica has applied the latest change.
#[erased::boxed]
pub async fn public_after_change(
    state: &ItemMediaState,
    auction: &AuctionId,
    node: NodeId,
) -> Result<Vec<MediaBody>, Problem> {
    authorize(state, auction, None).await?;
    let routes = &state.routes;
    let read = state.jobs.media_command(node, routes.shard_of(auction), auction, None);
    let gallery = match time::timeout(routes.request_timeout, read).await {
        Ok(Ok(Ok(gallery))) => gallery,
        // The item has no media, or only its manifest lists them.
        Ok(Ok(Err(_))) => worker::read_gallery(state, auction).await?,
        Ok(Err(_)) | Err(_) => return Err(Problem::edge(EdgeCode::Unavailable)),
    };
    state.galleries.invalidate(auction);
    Ok(bodies(state, auction, &gallery, false))
}

/// The URL of the first image, in the smallest width that is sharp enough for a card on a phone.
pub fn cover_url(items: &[MediaBody], extension: &str) -> Option<String> {
    let first = items.first()?;
    let sizes = &first.shown.as_ref()?.sizes;
    let width = sizes.iter().find(|width| **width >= 600).or(sizes.last())?;
    Some(format!("{}/w{width}.{extension}", first.at))
}

/// The API form of the media that is ready. `own` adds the rest, for the seller.
pub(super) fn bodies(state: &ItemMediaState, auction: &Id, gallery: &[ItemMedia], own: bool) -> Vec<MediaBody> {
    let shared = state.store.as_ref().is_none_or(media_store::MediaStore::is_shared);
    let (map, me) = (state.routes.map(), state.routes.me());
    let items = gallery
        .iter()
        .filter(|media| media.status == JobStatus::Ready || own && media.status != JobStatus::Deleted)
        .map(|media| {
            // Without a shared store, only the node that processed it has the files, or that node's successor.
            let holder = map.data_holder(NodeId(media.node));
            let is_remote_holder = |node: &&placement::Node| !shared && node.id != me && node.id == holder;
            let node = map.nodes.values().find(is_remote_holder);
            let host = match node {
                Some(node) => node.http.as_str(),
                None if shared => state.options.urls.media_cdn.as_str(),
                None => "",
            };
            let is_ready = media.status == JobStatus::Ready;
            let why = match media.status {
                JobStatus::Ready => "",
                JobStatus::Lost => "lost",
                _ => &media.detail,
            };
            MediaBody {
                id: String::from(&media.id),
                kind: media.kind.as_str(),
                name: media.name.clone(),
                work: media.status.as_str(),
                done_ppm: media.progress_ppm,
                why: (!why.is_empty()).then(|| why.to_owned()),
                limit: media_store::describe_limit(&media.detail),
                at: base_url(state, host, auction, &media.id),
                shown: is_ready.then(|| serde_json::from_str(&media.detail).ok()).flatten(),
            }
        });
    items.collect()
}

/// The base URL of an image's or video's files, signed if URLs expire.
fn base_url(state: &ItemMediaState, host: &str, auction: &Id, media: &Id) -> String {
    let plain = format!("{}/item-media/{auction}/{media}", host.trim_end_matches('/'));
    let period_ms = u64::from(state.options.signed_url_hours) * 3_600_000;
    if period_ms == 0 {
        return plain;
    }
    // Rounding keeps the URL stable for one period and valid for one to two.
    let end_ms = (wall_ms() / period_ms + 2) * period_ms;
    let signature = state.signer.sign(
        &signing_purpose(auction.as_str(), media.as_str()),
        &format!("{end_ms:x}"),
    );
    format!("{plain}/until/{signature}")
}

/// The purpose string that binds a signature to one image or video. Changing it would void the URLs that users hold.
pub(super) fn signing_purpose(auction: &str, media: &str) -> String {
    format!("goods {auction}/{media}")
}
