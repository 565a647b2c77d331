//! Endpoints that list, order and delete an item's images and videos, and serve their files.
//!
//! Files are immutable and have unguessable names, so caches may keep them forever. With `items.sign_h` set, URLs carry
//! an expiring signature. It is part of the path, so that relative URLs in a playlist inherit it, and it is the same on
//! all nodes for hours, so that caches stay effective.

use super::worker;
use crate::{
    auctions::queries::seen,
    auth::wall_ms,
    edge::State,
    http::{
        AuctionPath, Caller, Json, Signed,
        problem::{EdgeCode, Problem},
    },
    ports::Freshness,
    recordings::{
        Asked,
        handlers::{has, no_such_range, sent, tagged, wanted},
    },
};
use auction::{
    Id, Reason, Rights,
    goods::{Good, Stage, Step},
};
use axum::{
    body::Body,
    extract::{Path, State as FromState},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use utoipa::ToSchema;

const FOR_EVER_S: u64 = 31_536_000;
/// Cache policy of the cover redirect, whose target may change.
const A_MINUTE: &str = "public, max-age=60";
/// Cache policy of the WebP fallback for an AVIF file, which may appear within a second or never.
const AN_HOUR: &str = "public, max-age=3600";

/// An image or video of an item.
#[derive(Serialize, ToSchema)]
#[schema(as = Good)]
pub(crate) struct GoodBody {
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
    shown: Option<ShownBody>,
}

/// The metadata needed to display an image or video.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(as = GoodShown)]
pub(crate) struct ShownBody {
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

/// An item's images and videos.
#[derive(Serialize, ToSchema)]
#[schema(as = Goods)]
pub(crate) struct Gallery {
    /// In display order.
    items: Vec<GoodBody>,
}

impl Gallery {
    fn of(state: &State, auction: &Id, goods: &[Good], own: bool) -> Gallery {
        let shared = state.ports.goods.as_ref().is_none_or(goods::Store::is_shared);
        let (map, me) = (state.routes.map(), state.ports.map.me());
        let items = goods
            .iter()
            .filter(|good| good.stage == Stage::Ready || own && good.stage != Stage::Gone)
            .map(|good| {
                // Without a shared store, only the node that processed it has the files.
                let away = |node: &&placement::Node| !shared && node.id != me && node.id.0 == good.node;
                let node = map.nodes.values().find(away);
                let host = match node {
                    Some(node) => node.http.as_str(),
                    None if shared => state.options.items_url.as_str(),
                    None => "",
                };
                let is_ready = good.stage == Stage::Ready;
                GoodBody {
                    id: String::from(&good.id),
                    kind: good.kind.word(),
                    name: good.name.clone(),
                    work: good.stage.word(),
                    done_ppm: good.done_ppm,
                    why: Some(good.said.clone()).filter(|why| !is_ready && !why.is_empty()),
                    at: at(state, host, auction, &good.id),
                    shown: is_ready.then(|| serde_json::from_str(&good.said).ok()).flatten(),
                }
            });
        Gallery { items: items.collect() }
    }
}

/// The base URL of an image's or video's files, signed if URLs expire.
fn at(state: &State, host: &str, auction: &Id, good: &Id) -> String {
    let plain = format!("{}/goods/{auction}/{good}", host.trim_end_matches('/'));
    let span_ms = u64::from(state.options.items_sign_h) * 3_600_000;
    if span_ms == 0 {
        return plain;
    }
    // Rounding keeps the URL stable for one period and valid for one to two.
    let end_ms = (wall_ms() / span_ms + 2) * span_ms;
    let seal = state
        .seals
        .seal(&sealed(auction.as_str(), good.as_str()), &format!("{end_ms:x}"));
    format!("{plain}/until/{seal}")
}

/// The purpose string that binds a signature to one image or video.
fn sealed(auction: &str, good: &str) -> String {
    format!("goods {auction}/{good}")
}

/// List an item's images and videos. The seller also sees those that are not ready.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/goods", operation_id = "goods", params(("id" = String, Path)),
    responses((status = 200, body = Gallery), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn list(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Caller(user): Caller,
) -> Result<axum::Json<Gallery>, Problem> {
    let view = seen(&state, &auction, Freshness::AtLeast(0), user.as_ref()).await?;
    let own = user.is_some_and(|user| user.id == view.definition.seller);
    let goods = worker::look(&state, &auction).await?;
    Ok(axum::Json(Gallery::of(&state, &auction, &goods, own)))
}

/// A display order.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = GoodsOrder)]
pub(crate) struct Arranged {
    /// The ids to put first, in order.
    #[schema(max_items = 24)]
    ids: Vec<String>,
}

/// Reorder an item's images and videos. For the seller.
#[utoipa::path(put, path = "/api/v1/auctions/{id}/goods", operation_id = "goods_arrange", params(("id" = String, Path)), request_body = Arranged,
    responses((status = 200, body = Gallery), (status = 401, body = Problem), (status = 403, body = Problem), (status = 404, body = Problem),
        (status = 422, body = Problem)))]
pub(crate) async fn arrange(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Signed(user): Signed,
    Json(order): Json<Arranged>,
) -> Result<axum::Json<Gallery>, Problem> {
    state.limit_command(&user)?;
    if order.ids.len() > auction::goods::GOODS_MAX {
        return Err(Problem::reason(Reason::Invalid).because("ids: at most 24 of them"));
    }
    // Malformed ids are ignored like unknown ones.
    let ids = order.ids.iter().filter_map(|id| Id::parse(id)).collect();
    let goods = worker::ask(&state, &auction, user.actor(), Step::Arrange { ids }).await?;
    let goods = goods.map_err(Problem::reason)?;
    Ok(axum::Json(Gallery::of(&state, &auction, &goods, true)))
}

/// Delete an image or video. For the seller, moderators and operators.
#[utoipa::path(delete, path = "/api/v1/auctions/{id}/goods/{good}", operation_id = "goods_drop", params(("id" = String, Path), ("good" = String, Path)),
    responses((status = 200, body = Gallery), (status = 401, body = Problem), (status = 403, body = Problem), (status = 404, body = Problem)))]
pub(crate) async fn drop_one(
    FromState(state): FromState<Arc<State>>,
    Path((auction, good)): Path<(String, String)>,
    Signed(user): Signed,
) -> Result<axum::Json<Gallery>, Problem> {
    state.limit_command(&user)?;
    let none = || Problem::reason(Reason::NotFound);
    let (auction, id) = (
        Id::parse(&auction).ok_or_else(none)?,
        Id::parse(&good).ok_or_else(none)?,
    );
    let step = Step::Drop { id: id.clone() };
    let goods = match worker::ask(&state, &auction, user.actor(), step).await? {
        Err(Reason::NotFound) => {
            let view = seen(&state, &auction, Freshness::AtLeast(0), Some(&user)).await?;
            let staff = user.rights.has(Rights::OPERATOR) || user.rights.has(Rights::MODERATOR);
            if !staff && view.definition.seller != user.id {
                return Err(Problem::reason(Reason::Auth));
            }
            worker::strike(&state, &auction, &id).await?
        }
        told => told.map_err(Problem::reason)?,
    };
    // Without a shared store, the node that has the files deletes them on its next poll.
    if let Some(store) = &state.ports.goods {
        worker::undo(store, &auction, &id).await;
    }
    Ok(axum::Json(Gallery::of(&state, &auction, &goods, true)))
}

/// Redirect to an auction's cover image. Returns 204 if it has none.
#[utoipa::path(get, path = "/goods/{id}/cover", operation_id = "goods_cover", params(("id" = String, Path)),
    responses((status = 302), (status = 204), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn cover(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    // Drafts have no public cover. Their seller uses the media list.
    seen(&state, &auction, Freshness::AtLeast(0), None).await?;
    let goods = worker::look(&state, &auction).await?;
    let first = Gallery::of(&state, &auction, &goods, false).items.into_iter().next();
    let accepts = headers.get(header::ACCEPT).and_then(|accepts| accepts.to_str().ok());
    let kind = match accepts {
        Some(accepts) if accepts.contains("image/avif") => "avif",
        _ => "webp",
    };
    let at = first.and_then(|good| Some(format!("{}/w{}.{kind}", good.at, smallest(&good.shown?)?)));
    let mut response = match at {
        Some(at) => (StatusCode::FOUND, [(header::LOCATION, at)]).into_response(),
        None => StatusCode::NO_CONTENT.into_response(),
    };
    for (name, value) in [(header::CACHE_CONTROL, A_MINUTE), (header::VARY, "accept")] {
        response.headers_mut().insert(name, HeaderValue::from_static(value));
    }
    Ok(response)
}

/// The smallest width that is sharp enough for a card on a phone.
fn smallest(shown: &ShownBody) -> Option<u32> {
    let enough = shown.sizes.iter().copied().find(|width| *width >= 600);
    enough.or_else(|| shown.sizes.last().copied())
}

/// Get a file of an image or video.
#[utoipa::path(get, path = "/goods/{id}/{good}/{file}", operation_id = "goods_file",
    params(("id" = String, Path), ("good" = String, Path), ("file" = String, Path)),
    responses((status = 200, content_type = "image/webp"), (status = 206), (status = 304), (status = 403, body = Problem), (status = 404, body = Problem),
        (status = 416, body = Problem)))]
pub(crate) async fn file(
    FromState(state): FromState<Arc<State>>,
    Path((auction, good, name)): Path<(String, String, String)>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    if state.options.items_sign_h > 0 {
        return Err(Problem::reason(Reason::Auth).because("this address has no seal"));
    }
    send(&state, &auction, &good, &name, &headers, FOR_EVER_S).await
}

/// Get a file of an image or video through a signed, expiring URL.
#[utoipa::path(get, path = "/goods/{id}/{good}/until/{seal}/{file}", operation_id = "goods_sealed_file",
    params(("id" = String, Path), ("good" = String, Path), ("seal" = String, Path), ("file" = String, Path)),
    responses((status = 200, content_type = "image/webp"), (status = 206), (status = 304), (status = 403, body = Problem), (status = 404, body = Problem),
        (status = 416, body = Problem)))]
pub(crate) async fn sealed_file(
    FromState(state): FromState<Arc<State>>,
    Path((auction, good, seal, name)): Path<(String, String, String, String)>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let opened = state.seals.open(&sealed(&auction, &good), &seal);
    let end_ms = opened.and_then(|opened| u64::from_str_radix(opened.text, 16).ok());
    let left_s = end_ms.map_or(0, |end_ms| end_ms.saturating_sub(wall_ms()) / 1_000);
    if left_s == 0 {
        return Err(Problem::reason(Reason::Auth).because("this address has ended, or was never ours"));
    }
    send(&state, &auction, &good, &name, &headers, left_s).await
}

/// Serves a file or a byte range, cacheable for `max_age_s`. AVIF is encoded later, if at all, so a missing AVIF file
/// falls back to WebP for an hour. Browsers that accept AVIF also accept WebP and sniff the format.
async fn send(
    state: &State,
    auction: &str,
    good: &str,
    name: &str,
    headers: &HeaderMap,
    keep_s: u64,
) -> Result<Response, Problem> {
    let keep = format!("public, max-age={keep_s}, immutable");
    let sent = send_one(state, auction, good, name, headers, &keep).await;
    match (sent, name.strip_suffix(".avif")) {
        (Err(problem), Some(stem)) if problem.status == StatusCode::NOT_FOUND.as_u16() => {
            send_one(state, auction, good, &format!("{stem}.webp"), headers, AN_HOUR).await
        }
        (sent, _) => sent,
    }
}

async fn send_one(
    state: &State,
    auction: &str,
    good: &str,
    name: &str,
    headers: &HeaderMap,
    keep: &str,
) -> Result<Response, Problem> {
    let none = || Problem::reason(Reason::NotFound).because("no such file");
    let is_name = |name: &str| {
        name.len() <= 40
            && name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"._".contains(&byte))
    };
    if Id::parse(auction).is_none()
        || Id::parse(good).is_none()
        || !is_name(name)
        // The metadata stored next to the files is private.
        || matches!(goods::kind(name), "application/octet-stream" | "application/json")
    {
        return Err(none());
    }
    let away = |why: object_store::Error| {
        tracing::warn!(%why, "a picture or film can't be read");
        Problem::edge(EdgeCode::Unavailable).because("the store gives no answer")
    };
    let store = state.ports.goods.as_ref().ok_or_else(none)?;
    let size = store
        .size(auction, good, name)
        .await
        .map_err(away)?
        .filter(|size| *size > 0);
    let size = size.ok_or_else(none)?;
    let etag = format!("{good}.{name}");
    // Check existence first, so that a deleted file is never revalidated.
    if has(headers, &etag) {
        return Ok(tagged(StatusCode::NOT_MODIFIED.into_response(), &etag, keep));
    }
    let (range, part) = match wanted(headers, &etag, size) {
        Asked::Whole => (0..size, false),
        Asked::Part(part) => (part, true),
        Asked::None => return Ok(no_such_range(size)),
    };
    let bytes = store.read(auction, good, name, range.clone()).await.map_err(away)?;
    Ok(tagged(
        sent(Body::from_stream(bytes), goods::kind(name), size, range, part),
        &etag,
        keep,
    ))
}
