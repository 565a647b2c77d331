//! Endpoints that list, order and delete an item's images and videos, and serve their files.
//!
//! Files are immutable and have unguessable names, so caches may keep them forever. With `items.signed_url_hours` set, URLs carry
//! an expiring signature. It is part of the path, so that relative URLs in a playlist inherit it, and it is the same on
//! all nodes for hours, so that caches stay effective.

use super::{
    ItemMediaState,
    gallery::{self, signing_purpose},
    pre_bids, tombstones, unlisted, worker,
};
use auction::{Id, Reason, Rights};
use axum::{
    body::Body,
    extract::{Path, RawQuery, State},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use commerce_shows::media_source;
use commerce_types::etag::Etag;
use marketplace::item_media::{ItemMedia, JobStatus, MediaAction};
use router_auth::{AuthUser, Caller, visibility::read_visible};
use router_core::{
    dto::MediaBody,
    http::{
        AuctionPath, IfMatch, Json,
        etag::etag_matches,
        problem::{EdgeCode, Problem, Problems},
        range::{RangeRequest, file_response, range_not_satisfiable, requested_range, with_cache_headers},
    },
    ports::Freshness,
    util::time::wall_ms,
};
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use utoipa::ToSchema;

const ONE_YEAR_S: u64 = 31_536_000;
/// Cache policy of the cover redirect, whose target may change.
const COVER_CACHE: &str = "public, max-age=60";
/// Cache policy of the WebP fallback for an AVIF file, which may appear within a second or never.
const FALLBACK_CACHE: &str = "public, max-age=3600";

/// An item's images and videos.
#[derive(Serialize, ToSchema)]
pub(crate) struct Gallery {
    /// In display order.
    items: Vec<MediaBody>,
    /// The seller's `If-Match` for a new order.
    #[serde(skip_serializing_if = "Option::is_none")]
    etag: Option<String>,
    /// When its seller lists a copy of a lot that has no `items`, those of its original.
    #[serde(skip_serializing_if = "Option::is_none")]
    original_items: Option<Vec<MediaBody>>,
}

fn order_etag<'a>(ids: impl Iterator<Item = &'a str>) -> Etag {
    Etag::of(&Vec::from_iter(ids))
}

impl Gallery {
    fn of(items: Vec<MediaBody>) -> axum::Json<Gallery> {
        axum::Json(Gallery {
            items,
            etag: None,
            original_items: None,
        })
    }

    /// The seller's view, which includes what is not ready.
    fn own(state: &ItemMediaState, auction: &Id, media: &[ItemMedia]) -> axum::Json<Gallery> {
        let mut own = Gallery::of(gallery::bodies(state, auction, media, true));
        let etag = order_etag(own.items.iter().map(|item| item.id.as_str()));
        own.etag = (!own.items.is_empty()).then(|| etag.into());
        own
    }
}

/// List an item's images and videos. The seller also sees those that are not ready.
///
/// For anyone but the seller, the list may be a second old. A copy of a lot lists only its own media, not those that it
/// shares.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/media", tag = "item_media", params(("id" = String, Path)),
    responses((status = 200, body = Gallery), Problems<404, 409>))]
pub(crate) async fn list(
    State(state): State<Arc<ItemMediaState>>,
    AuctionPath(auction): AuctionPath,
    Caller(user): Caller,
) -> Result<axum::Json<Gallery>, Problem> {
    let seller = gallery::authorize(&state, &auction, user.as_ref()).await?;
    // Sellers must see their own changes, so they bypass the cache.
    if user.is_some_and(|user| user.id == seller) {
        let media = worker::read_gallery(&state, &auction).await?;
        let mut own = Gallery::own(&state, &auction, &media);
        if own.items.is_empty()
            && let Some(original) = media_source(&state.commerce, &auction).await?
        {
            own.original_items = Some(gallery::public(&state, &original, Duration::ZERO).await?);
        }
        return Ok(own);
    }
    let max_age = state.options.public_cache_ttl();
    let items = gallery::public(&state, &auction, max_age).await?;
    Ok(Gallery::of(items))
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
///
/// `If-Match` takes the list's `etag`. It is checked just before the change, so two simultaneous requests can both pass.
#[utoipa::path(put, path = "/api/v1/auctions/{id}/media", tag = "item_media",
    params(("id" = String, Path), ("If-Match" = Option<String>, Header)), request_body = ReorderRequest,
    responses((status = 200, body = Gallery), Problems<401, 403, 404, 412, 422>))]
pub(crate) async fn arrange(
    State(state): State<Arc<ItemMediaState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    IfMatch(precondition): IfMatch,
    Json(order): Json<ReorderRequest>,
) -> Result<axum::Json<Gallery>, Problem> {
    state.limits.check_command(&user)?;
    if order.ids.len() > marketplace::item_media::MEDIA_PER_ITEM_MAX {
        return Err(Problem::reason(Reason::Invalid).with_field("ids", "at most 24"));
    }
    if precondition.is_set() && gallery::authorize(&state, &auction, Some(&user)).await? == user.id {
        let current = worker::read_gallery(&state, &auction).await?;
        let listed = current.iter().filter(|media| media.status != JobStatus::Deleted);
        let before = order_etag(listed.map(|media| media.id.as_str()));
        precondition.check_change(&before, &order_etag(order.ids.iter().map(String::as_str)))?;
    }
    // Malformed ids are ignored like unknown ones.
    let ids = order.ids.iter().filter_map(|id| Id::parse(id)).collect();
    let gallery = worker::command(&state, &auction, user.actor(), MediaAction::Reorder { ids }).await?;
    let gallery = gallery.map_err(Problem::reason)?;
    Ok(Gallery::own(&state, &auction, &gallery))
}

/// Delete an image or video. For the seller, moderators and operators.
#[utoipa::path(delete, path = "/api/v1/auctions/{id}/media/{media}", tag = "item_media",
    params(("id" = String, Path), ("media" = String, Path)),
    responses((status = 200, body = Gallery), Problems<401, 403, 404>))]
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
    let before = Box::pin(worker::read_gallery(&state, &auction)).await?;
    if before
        .iter()
        .any(|media| media.id == id && media.status == JobStatus::Ready)
    {
        pre_bids::discard(&state, &auction, &user.id).await?;
    }
    let action = MediaAction::Delete { id: id.clone() };
    let gallery = match worker::command(&state, &auction, user.actor(), action).await? {
        Err(Reason::NotFound) => {
            let view = read_visible(&state.routes, &auction, Freshness::AtLeast(0), Some(&user)).await?;
            let staff = user.rights.has(Rights::OPERATOR) || user.rights.has(Rights::MODERATOR);
            if !staff && view.definition.seller != user.id {
                return Err(Problem::reason(Reason::Auth));
            }
            if before.iter().any(|media| media.id == id) {
                tombstones::record(&state.commerce, &auction, &id).await?;
            }
            worker::remove_from_manifest(&state, &auction, &id).await?;
            Arc::new(before.iter().filter(|media| media.id != id).cloned().collect())
        }
        result => {
            let gallery = result.map_err(Problem::reason)?;
            if gallery.iter().any(|media| media.id == id) {
                tombstones::record(&state.commerce, &auction, &id).await?;
            }
            gallery
        }
    };
    state.deleted.invalidate(&auction);
    state.galleries.invalidate(&auction);
    // Without a shared store, the node that has the files deletes them on its next poll.
    if let Some(store) = &state.store {
        worker::delete_files(store, &auction, &id).await;
    }
    Ok(Gallery::own(&state, &auction, &gallery))
}

/// Redirect to an auction's cover image, which a copy of a lot shares with its original. Returns 204 if it has none.
#[utoipa::path(get, path = "/item-media/{id}/cover", tag = "item_media",
    params(("id" = String, Path),
        ("format" = Option<String>, Query, description = "`jpg` selects JPEG. Otherwise `Accept` decides.")),
    responses((status = 302), (status = 204), Problems<404, 409>))]
pub(crate) async fn cover(
    State(state): State<Arc<ItemMediaState>>,
    AuctionPath(auction): AuctionPath,
    RawQuery(query): RawQuery,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    // Drafts have no public cover. Their seller uses the media list.
    gallery::authorize(&state, &auction, None).await?;
    let max_age = state.options.public_cache_ttl();
    let accepts = headers.get(header::ACCEPT).and_then(|accepts| accepts.to_str().ok());
    let wants_jpeg = query.is_some_and(|query| query.split('&').any(|pair| pair == "format=jpg"));
    let kind = match accepts {
        _ if wants_jpeg => "jpg",
        Some(accepts) if accepts.contains("image/avif") => "avif",
        Some(accepts) if accepts.contains("image/jpeg") && !accepts.contains("image/webp") => "jpg",
        _ => "webp",
    };
    let mut response = match gallery::public_cover(&state, &auction, max_age, kind).await? {
        Some(at) => (StatusCode::FOUND, [(header::LOCATION, at)]).into_response(),
        None => StatusCode::NO_CONTENT.into_response(),
    };
    for (name, value) in [(header::CACHE_CONTROL, COVER_CACHE), (header::VARY, "accept")] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    Ok(response)
}

/// Get a file of an image or video.
///
/// Each width of an image is available as `wWIDTH.webp` and `wWIDTH.avif`, and up to 960 pixels as `wWIDTH.jpg`. Files
/// never change.
#[utoipa::path(get, path = "/item-media/{id}/{media}/{file}", tag = "item_media",
    params(("id" = String, Path), ("media" = String, Path), ("file" = String, Path)),
    responses((status = 200, content_type = "image/webp"), (status = 206), (status = 304), Problems<403, 404, 416>))]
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
#[utoipa::path(get, path = "/item-media/{id}/{media}/until/{signature}/{file}", tag = "item_media",
    params(("id" = String, Path), ("media" = String, Path), ("signature" = String, Path), ("file" = String, Path)),
    responses((status = 200, content_type = "image/webp"), (status = 206), (status = 304), Problems<403, 404, 416>))]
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
    let is_missing = |problem: &Problem| problem.status == StatusCode::NOT_FOUND.as_u16();
    let sent = match (sent, name.strip_suffix(".avif")) {
        (Err(problem), Some(stem)) if is_missing(&problem) => {
            send_one(state, auction, media, &format!("{stem}.webp"), headers, FALLBACK_CACHE).await
        }
        (sent, _) => sent,
    };
    if sent.as_ref().is_err_and(is_missing) {
        state.suspects.add(auction, media);
    }
    sent
}

/// Whether `name` is a valid file name that may be served. The metadata stored next to the files is private.
fn is_public_file(name: &str) -> bool {
    let is_allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"._".contains(&byte);
    name.len() <= 40
        && name.bytes().all(is_allowed)
        && !matches!(
            media_store::content_type(name),
            "application/octet-stream" | "application/json"
        )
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
    let ids = Id::parse(auction)
        .zip(Id::parse(media))
        .filter(|_| is_public_file(name));
    let (auction_id, media_id) = ids.ok_or_else(not_found)?;
    let unavailable = |why: object_store::Error| {
        tracing::warn!(%why, "failed to read an item media file");
        Problem::edge(EdgeCode::Unavailable).with_detail("the media store is unavailable")
    };
    let store = state.store.as_ref().ok_or_else(not_found)?;
    if let Some(width) = name
        .strip_prefix('w')
        .and_then(|rest| rest.strip_suffix(".jpg")?.parse().ok())
    {
        match Box::pin(media_store::ensure_jpeg(store, auction, media, width)).await {
            Ok(true) => {}
            Ok(false) => return Err(not_found()),
            Err(_) => return Err(Problem::edge(EdgeCode::Unavailable).with_detail("cannot convert the image to JPEG")),
        }
    }
    let size = store
        .size(auction, media, name)
        .await
        .map_err(unavailable)?
        .filter(|size| *size > 0);
    let size = size.ok_or_else(not_found)?;
    if Box::pin(unlisted::is_unlisted(state, store, &auction_id, &media_id)).await? {
        return Err(not_found());
    }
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
        file_response(
            Body::from_stream(bytes),
            media_store::content_type(name),
            size,
            range,
            part,
        ),
        &etag,
        cache_control,
    ))
}
