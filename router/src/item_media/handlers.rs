//! Endpoints that list, order and delete an item's images and videos, and serve their files.
//!
//! Files are immutable and have unguessable names, so caches may keep them forever. With `items.signed_url_hours` set, URLs carry
//! an expiring signature. It is part of the path, so that relative URLs in a playlist inherit it, and it is the same on
//! all nodes for hours, so that caches stay effective.

use super::{ItemMediaState, worker};
use crate::{
    auth::{AuthUser, Caller, visibility::read_visible},
    http::{
        AuctionPath, Json,
        problem::{EdgeCode, Problem},
        range::{
            RangeRequest, etag_matches, file_response, range_not_satisfiable, requested_range, with_cache_headers,
        },
    },
    ports::Freshness,
    util::{renamed_fields::with_standard_names, time::wall_ms},
};
use auction::{Id, Reason, Rights};
use axum::{
    body::Body,
    extract::{Path, State},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use marketplace::item_media::{ItemMedia, JobStatus, MediaAction};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

const ONE_YEAR_S: u64 = 31_536_000;
/// Cache policy of the cover redirect, whose target may change.
const COVER_CACHE: &str = "public, max-age=60";
/// Cache policy of the WebP fallback for an AVIF file, which may appear within a second or never.
const FALLBACK_CACHE: &str = "public, max-age=3600";

/// An image or video of an item.
#[derive(Serialize, ToSchema)]
#[schema(as = ItemMedia)]
pub(crate) struct MediaBody {
    id: String,
    /// `picture` or `film`.
    kind: &'static str,
    /// The uploaded file's name.
    name: String,
    /// `ready` if it can be shown. The seller also sees `working`, `waiting` (will be retried), `refused` and
    /// `given_up` (an operator can retry it).
    work: &'static str,
    /// Progress in parts per million.
    done_ppm: u32,
    /// The reason for a failure or retry: `damaged`, `kind`, `too_large`, `too_long`, `trouble` or `silent`.
    #[serde(skip_serializing_if = "Option::is_none")]
    why: Option<String>,
    /// Base URL of the files: `AT/wWIDTH.webp`, and `AT/index.m3u8` for a video.
    at: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    shown: Option<MediaInfoBody>,
}

/// The metadata needed to display an image or video.
#[derive(Serialize, Deserialize, ToSchema)]
pub(crate) struct MediaInfo {
    /// Width of the largest rendition. `h` is its height.
    w: u32,
    h: u32,
    /// The available widths.
    sizes: Vec<u32>,
    /// A blurred placeholder, as a `data:` URL.
    blur: String,
    /// A video's duration in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    film_ms: Option<u64>,
}

with_standard_names! {
    /// The metadata of an image or video, as the API returns it.
    struct MediaInfoBody(MediaInfo) {
        #[serde(skip_serializing_if = "Option::is_none")]
        duration_ms: Option<u64> = film_ms,
    }
}

/// An item's images and videos.
#[derive(Serialize, ToSchema)]
pub(crate) struct Gallery {
    /// In display order.
    items: Vec<MediaBody>,
}

impl Gallery {
    fn of(state: &ItemMediaState, auction: &Id, gallery: &[ItemMedia], own: bool) -> Gallery {
        let shared = state.store.as_ref().is_none_or(goods::MediaStore::is_shared);
        let (map, me) = (state.routes.map(), state.routes.me());
        let items = gallery
            .iter()
            .filter(|media| media.status == JobStatus::Ready || own && media.status != JobStatus::Deleted)
            .map(|media| {
                // Without a shared store, only the node that processed it has the files.
                let is_remote_holder = |node: &&placement::Node| !shared && node.id != me && node.id.0 == media.node;
                let node = map.nodes.values().find(is_remote_holder);
                let host = match node {
                    Some(node) => node.http.as_str(),
                    None if shared => state.options.media_cdn_url.as_str(),
                    None => "",
                };
                let is_ready = media.status == JobStatus::Ready;
                MediaBody {
                    id: String::from(&media.id),
                    kind: media.kind.as_str(),
                    name: media.name.clone(),
                    work: media.status.as_str(),
                    done_ppm: media.progress_ppm,
                    why: Some(media.detail.clone()).filter(|why| !is_ready && !why.is_empty()),
                    at: base_url(state, host, auction, &media.id),
                    shown: is_ready
                        .then(|| serde_json::from_str(&media.detail).ok())
                        .flatten()
                        .map(MediaInfoBody),
                }
            });
        Gallery { items: items.collect() }
    }
}

/// The base URL of an image's or video's files, signed if URLs expire.
fn base_url(state: &ItemMediaState, host: &str, auction: &Id, media: &Id) -> String {
    // CDNs are configured to fetch and cache this prefix, so URLs use it instead of `/item-media/`.
    let plain = format!("{}/goods/{auction}/{media}", host.trim_end_matches('/'));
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

/// The purpose string that binds a signature to one image or video.
fn signing_purpose(auction: &str, media: &str) -> String {
    format!("goods {auction}/{media}")
}

/// List an item's images and videos. The seller also sees those that are not ready.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/media", params(("id" = String, Path)),
    responses((status = 200, body = Gallery), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn list(
    State(state): State<Arc<ItemMediaState>>,
    AuctionPath(auction): AuctionPath,
    Caller(user): Caller,
) -> Result<axum::Json<Gallery>, Problem> {
    let view = read_visible(&state.routes, &auction, Freshness::AtLeast(0), user.as_ref()).await?;
    let own = user.is_some_and(|user| user.id == view.definition.seller);
    let gallery = worker::read_gallery(&state, &auction).await?;
    Ok(axum::Json(Gallery::of(&state, &auction, &gallery, own)))
}

/// A display order.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = GalleryOrder)]
pub(crate) struct ReorderRequest {
    /// The ids to put first, in order.
    #[schema(max_items = 24)]
    ids: Vec<String>,
}

/// Reorder an item's images and videos. For the seller.
#[utoipa::path(put, path = "/api/v1/auctions/{id}/media", params(("id" = String, Path)), request_body = ReorderRequest,
    responses((status = 200, body = Gallery), (status = 401, body = Problem), (status = 403, body = Problem), (status = 404, body = Problem),
        (status = 422, body = Problem)))]
pub(crate) async fn arrange(
    State(state): State<Arc<ItemMediaState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    Json(order): Json<ReorderRequest>,
) -> Result<axum::Json<Gallery>, Problem> {
    state.limits.check_command(&user)?;
    if order.ids.len() > marketplace::item_media::MEDIA_PER_ITEM_MAX {
        return Err(Problem::reason(Reason::Invalid).with_detail("ids: at most 24"));
    }
    // Malformed ids are ignored like unknown ones.
    let ids = order.ids.iter().filter_map(|id| Id::parse(id)).collect();
    let gallery = worker::command(&state, &auction, user.actor(), MediaAction::Reorder { ids }).await?;
    let gallery = gallery.map_err(Problem::reason)?;
    Ok(axum::Json(Gallery::of(&state, &auction, &gallery, true)))
}

/// Delete an image or video. For the seller, moderators and operators.
#[utoipa::path(delete, path = "/api/v1/auctions/{id}/media/{media}", params(("id" = String, Path), ("media" = String, Path)),
    responses((status = 200, body = Gallery), (status = 401, body = Problem), (status = 403, body = Problem), (status = 404, body = Problem)))]
pub(crate) async fn delete(
    State(state): State<Arc<ItemMediaState>>,
    Path((auction, media)): Path<(String, String)>,
    AuthUser(user): AuthUser,
) -> Result<axum::Json<Gallery>, Problem> {
    state.limits.check_command(&user)?;
    let not_found = || Problem::reason(Reason::NotFound);
    let (auction, id) = (
        Id::parse(&auction).ok_or_else(not_found)?,
        Id::parse(&media).ok_or_else(not_found)?,
    );
    let action = MediaAction::Delete { id: id.clone() };
    let gallery = match worker::command(&state, &auction, user.actor(), action).await? {
        Err(Reason::NotFound) => {
            let view = read_visible(&state.routes, &auction, Freshness::AtLeast(0), Some(&user)).await?;
            let staff = user.rights.has(Rights::OPERATOR) || user.rights.has(Rights::MODERATOR);
            if !staff && view.definition.seller != user.id {
                return Err(Problem::reason(Reason::Auth));
            }
            worker::remove_from_manifest(&state, &auction, &id).await?
        }
        result => result.map_err(Problem::reason)?,
    };
    // Without a shared store, the node that has the files deletes them on its next poll.
    if let Some(store) = &state.store {
        worker::delete_files(store, &auction, &id).await;
    }
    Ok(axum::Json(Gallery::of(&state, &auction, &gallery, true)))
}

/// Redirect to an auction's cover image. Returns 204 if it has none.
#[utoipa::path(get, path = "/item-media/{id}/cover", params(("id" = String, Path)),
    responses((status = 302), (status = 204), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn cover(
    State(state): State<Arc<ItemMediaState>>,
    AuctionPath(auction): AuctionPath,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    // Drafts have no public cover. Their seller uses the media list.
    read_visible(&state.routes, &auction, Freshness::AtLeast(0), None).await?;
    let gallery = worker::read_gallery(&state, &auction).await?;
    let first = Gallery::of(&state, &auction, &gallery, false).items.into_iter().next();
    let accepts = headers.get(header::ACCEPT).and_then(|accepts| accepts.to_str().ok());
    let kind = match accepts {
        Some(accepts) if accepts.contains("image/avif") => "avif",
        _ => "webp",
    };
    let at = first.and_then(|media| Some(format!("{}/w{}.{kind}", media.at, cover_width(&media.shown?.0)?)));
    let mut response = match at {
        Some(at) => (StatusCode::FOUND, [(header::LOCATION, at)]).into_response(),
        None => StatusCode::NO_CONTENT.into_response(),
    };
    for (name, value) in [(header::CACHE_CONTROL, COVER_CACHE), (header::VARY, "accept")] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    Ok(response)
}

/// The smallest width that is sharp enough for a card on a phone.
fn cover_width(shown: &MediaInfo) -> Option<u32> {
    let enough = shown.sizes.iter().copied().find(|width| *width >= 600);
    enough.or_else(|| shown.sizes.last().copied())
}

/// Get a file of an image or video.
#[utoipa::path(get, path = "/item-media/{id}/{media}/{file}",
    params(("id" = String, Path), ("media" = String, Path), ("file" = String, Path)),
    responses((status = 200, content_type = "image/webp"), (status = 206), (status = 304), (status = 403, body = Problem), (status = 404, body = Problem),
        (status = 416, body = Problem)))]
pub(crate) async fn file(
    State(state): State<Arc<ItemMediaState>>,
    Path((auction, media, name)): Path<(String, String, String)>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    if state.options.signed_url_hours > 0 {
        return Err(Problem::reason(Reason::Auth).with_detail("this URL must be signed"));
    }
    send(&state, &auction, &media, &name, &headers, ONE_YEAR_S).await
}

/// Get a file of an image or video through a signed, expiring URL.
#[utoipa::path(get, path = "/item-media/{id}/{media}/until/{signature}/{file}",
    params(("id" = String, Path), ("media" = String, Path), ("signature" = String, Path), ("file" = String, Path)),
    responses((status = 200, content_type = "image/webp"), (status = 206), (status = 304), (status = 403, body = Problem), (status = 404, body = Problem),
        (status = 416, body = Problem)))]
pub(crate) async fn signed_file(
    State(state): State<Arc<ItemMediaState>>,
    Path((auction, media, signature, name)): Path<(String, String, String, String)>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let verified = state.signer.verify(&signing_purpose(&auction, &media), &signature);
    let end_ms = verified.and_then(|verified| u64::from_str_radix(verified.text, 16).ok());
    let left_s = end_ms.map_or(0, |end_ms| end_ms.saturating_sub(wall_ms()) / 1_000);
    if left_s == 0 {
        return Err(Problem::reason(Reason::Auth).with_detail("this URL has expired or has an invalid signature"));
    }
    send(&state, &auction, &media, &name, &headers, left_s).await
}

/// Serves a file or a byte range, cacheable for `max_age_s`. AVIF is encoded later, if at all, so a missing AVIF file
/// falls back to WebP for an hour. Browsers that accept AVIF also accept WebP and sniff the format.
async fn send(
    state: &ItemMediaState,
    auction: &str,
    media: &str,
    name: &str,
    headers: &HeaderMap,
    max_age_s: u64,
) -> Result<Response, Problem> {
    let cache_control = format!("public, max-age={max_age_s}, immutable");
    let sent = send_one(state, auction, media, name, headers, &cache_control).await;
    match (sent, name.strip_suffix(".avif")) {
        (Err(problem), Some(stem)) if problem.status == StatusCode::NOT_FOUND.as_u16() => {
            send_one(state, auction, media, &format!("{stem}.webp"), headers, FALLBACK_CACHE).await
        }
        (sent, _) => sent,
    }
}

async fn send_one(
    state: &ItemMediaState,
    auction: &str,
    media: &str,
    name: &str,
    headers: &HeaderMap,
    cache_control: &str,
) -> Result<Response, Problem> {
    let not_found = || Problem::reason(Reason::NotFound).with_detail("no such file");
    let is_name = |name: &str| {
        name.len() <= 40
            && name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"._".contains(&byte))
    };
    if Id::parse(auction).is_none()
        || Id::parse(media).is_none()
        || !is_name(name)
        // The metadata stored next to the files is private.
        || matches!(goods::content_type(name), "application/octet-stream" | "application/json")
    {
        return Err(not_found());
    }
    let unavailable = |why: object_store::Error| {
        tracing::warn!(%why, "failed to read an item media file");
        Problem::edge(EdgeCode::Unavailable).with_detail("the media store is unavailable")
    };
    let store = state.store.as_ref().ok_or_else(not_found)?;
    let size = store
        .size(auction, media, name)
        .await
        .map_err(unavailable)?
        .filter(|size| *size > 0);
    let size = size.ok_or_else(not_found)?;
    let etag = format!("{media}.{name}");
    // Check existence first, so that a deleted file is never revalidated.
    if etag_matches(headers, &etag) {
        return Ok(with_cache_headers(
            StatusCode::NOT_MODIFIED.into_response(),
            &etag,
            cache_control,
        ));
    }
    let (range, part) = match requested_range(headers, &etag, size) {
        RangeRequest::Whole => (0..size, false),
        RangeRequest::Part(part) => (part, true),
        RangeRequest::Unsatisfiable => return Ok(range_not_satisfiable(size)),
    };
    let bytes = store
        .read(auction, media, name, range.clone())
        .await
        .map_err(unavailable)?;
    Ok(with_cache_headers(
        file_response(Body::from_stream(bytes), goods::content_type(name), size, range, part),
        &etag,
        cache_control,
    ))
}
