//! An item's pictures and films: which there are, in what order, and their files.
//!
//! Files never change and nobody guesses their names, so caches may keep them for ever and need to know nothing. Where addresses are to end
//! (`items.sign_h`), a seal stands in the path: what a playlist names is found behind the same one, and all nodes give the same for hours, so that
//! caches in front of them keep their use.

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
/// Which picture stands for an auction may change.
const A_MINUTE: &str = "public, max-age=60";
/// And what stands for AVIF that isn't there: it may come within a second, or never.
const AN_HOUR: &str = "public, max-age=3600";

/// A picture or a film of an item.
#[derive(Serialize, ToSchema)]
#[schema(as = Good)]
pub(crate) struct GoodBody {
    id: String,
    /// `picture` or `film`.
    kind: &'static str,
    /// What its file was called.
    name: String,
    /// `ready`: it can be shown. Its seller sees others, too: `working`, `waiting` (it is tried again), `refused`, `given_up` (staff may try it anew).
    work: &'static str,
    /// How much of the work is done, ppm.
    done_ppm: u32,
    /// Why it was refused or given up, or has to wait: `damaged`, `kind`, `too_large`, `too_long`, `trouble`, `silent`.
    #[serde(skip_serializing_if = "Option::is_none")]
    why: Option<String>,
    /// Where its files are: `AT/wWIDTH.webp`, and of a film `AT/index.m3u8`.
    at: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    shown: Option<ShownBody>,
}

/// What a page needs to show one.
#[derive(Serialize, Deserialize, ToSchema)]
#[schema(as = GoodShown)]
pub(crate) struct ShownBody {
    /// Width and height of the largest.
    w: u32,
    h: u32,
    /// Widths that there are.
    sizes: Vec<u32>,
    /// Some pixels of it, as a `data:` URL.
    blur: String,
    /// Of a film: how long it is, ms.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    film_ms: Option<u64>,
}

/// An item's pictures and films.
#[derive(Serialize, ToSchema)]
#[schema(as = Goods)]
pub(crate) struct Gallery {
    /// In the order in which they are shown.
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
                // Where each node has a store of its own, its files are there only.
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

/// Where a picture's or film's files are; behind a seal, if addresses are to end.
fn at(state: &State, host: &str, auction: &Id, good: &Id) -> String {
    let plain = format!("{}/goods/{auction}/{good}", host.trim_end_matches('/'));
    let span_ms = u64::from(state.options.items_sign_h) * 3_600_000;
    if span_ms == 0 {
        return plain;
    }
    // The same for a while, and good for one to two spans.
    let end_ms = (wall_ms() / span_ms + 2) * span_ms;
    let seal = state
        .seals
        .seal(&sealed(auction.as_str(), good.as_str()), &format!("{end_ms:x}"));
    format!("{plain}/until/{seal}")
}

/// What a seal is for.
fn sealed(auction: &str, good: &str) -> String {
    format!("goods {auction}/{good}")
}

/// What an item looks like. Its seller sees what isn't ready, too.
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

/// The order in which they are shown.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = GoodsOrder)]
pub(crate) struct Arranged {
    /// The first ones, by id.
    #[schema(max_items = 24)]
    ids: Vec<String>,
}

/// Puts them in order, by their seller.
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
    // What no id can be names nothing here.
    let ids = order.ids.iter().filter_map(|id| Id::parse(id)).collect();
    let goods = worker::ask(&state, &auction, user.actor(), Step::Arrange { ids }).await?;
    let goods = goods.map_err(Problem::reason)?;
    Ok(axum::Json(Gallery::of(&state, &auction, &goods, true)))
}

/// Takes one away, by its seller, a moderator or an operator.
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
    // Where each node has a store of its own, the one that has its files deletes them soon.
    if let Some(store) = &state.ports.goods {
        worker::undo(store, &auction, &id).await;
    }
    Ok(axum::Json(Gallery::of(&state, &auction, &goods, true)))
}

/// The picture that stands for an auction in lists. 204: it has none.
#[utoipa::path(get, path = "/goods/{id}/cover", operation_id = "goods_cover", params(("id" = String, Path)),
    responses((status = 302), (status = 204), (status = 404, body = Problem), (status = 409, body = Problem)))]
pub(crate) async fn cover(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    // Whoever shows a draft's knows its seller, and asks for its goods.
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

/// Enough for a card: two small ones side by side are as wide as a phone.
fn smallest(shown: &ShownBody) -> Option<u32> {
    let enough = shown.sizes.iter().copied().find(|width| *width >= 600);
    enough.or_else(|| shown.sizes.last().copied())
}

/// A file of a picture or film.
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

/// The same, behind a seal that ends.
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

/// A file, or a part of it; caches may keep it for so long. AVIF is there a little later than a picture can be seen, if at all: until then it is
/// answered with WebP, and asked for again in an hour. (Whoever takes the one takes the other, and looks at the bytes.)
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
        // What is written down beside an item's files isn't for others.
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
    // Not before it is known to be there: what was taken away is good no longer.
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
