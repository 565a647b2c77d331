//! Resumable uploads with tus 1.0.0 (creation and termination extensions). An upload can resume at any node that shares
//! the store.
//!
//! ```text
//!   POST /api/v1/auctions/ID/media   Upload-Length, Upload-Metadata: filename BASE64   --> 201, Location
//!   PATCH Location                   Upload-Offset, bytes --> 204, Upload-Offset       repeated
//!   HEAD Location                    --> Upload-Offset: where to resume
//!   POST Location                    X-HTTP-Method-Override, for networks that allow only GET and POST
//! ```
//!
//! The file type is sniffed from the first bytes. Uploads are never served as they are: [`super::worker`] converts
//! them.

use super::{ItemMediaState, pre_bids, quota, worker};
use auction::{
    Id, Reason,
    rules::phase::{self, check_access},
};
use axum::{
    body::Body,
    extract::{Path, Query, Request, State, rejection::QueryRejection},
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use futures_util::{StreamExt, stream};
use marketplace::item_media::{MEDIA_PER_ITEM_MAX, MediaAction, check_can_add};
use media_store::{IMAGE_BYTES_MAX, MediaKind, MediaStore, SNIFF_BYTES, UploadMeta, VIDEO_BYTES_MAX};
use router_auth::{AuthUser, User, visibility::read_visible};
use router_core::{
    http::{
        AuctionPath, Json,
        problem::{EdgeCode, Problem, Problems},
    },
    ports::Freshness,
    util::time::wall_ms,
};
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use utoipa::ToSchema;

const VERSION: HeaderValue = HeaderValue::from_static("1.0.0");
const RESUMABLE: HeaderName = HeaderName::from_static("tus-resumable");
const OFFSET: HeaderName = HeaderName::from_static("upload-offset");
const LENGTH: HeaderName = HeaderName::from_static("upload-length");
const METADATA: HeaderName = HeaderName::from_static("upload-metadata");
const METHOD_OVERRIDE: HeaderName = HeaderName::from_static("x-http-method-override");
const BYTES: &str = "application/offset+octet-stream";
/// Idle timeout of an upload's body.
const IDLE_TIMEOUT: Duration = Duration::from_secs(30);
/// Maximum file name length in characters.
const NAME_MAX: usize = 100;

/// The `Tus-Resumable` header, which every response to a tus client needs, errors included.
pub fn version(request: &Request) -> Option<(HeaderName, HeaderValue)> {
    let is_tus = request.headers().contains_key(RESUMABLE) || request.uri().path().starts_with("/api/v1/uploads/");
    is_tus.then_some((RESUMABLE, VERSION))
}

/// Builds a tus response with numeric headers.
fn tus_response(status: StatusCode, headers: &[(HeaderName, u64)]) -> Response {
    let mut response = status.into_response();
    response.headers_mut().insert(RESUMABLE, VERSION);
    for (name, number) in headers {
        response.headers_mut().insert(name.clone(), HeaderValue::from(*number));
    }
    response
}

/// Advertises the server's tus capabilities (`OPTIONS`).
pub(crate) async fn capabilities() -> Response {
    let mut response = tus_response(
        StatusCode::NO_CONTENT,
        &[(HeaderName::from_static("tus-max-size"), VIDEO_BYTES_MAX)],
    );
    let (headers, can) = (response.headers_mut(), HeaderValue::from_static("creation,termination"));
    headers.insert(HeaderName::from_static("tus-version"), VERSION);
    headers.insert(HeaderName::from_static("tus-extension"), can);
    response
}

/// Rejects other tus versions. A request without `Tus-Resumable` is accepted.
pub async fn check_version(request: Request, next: Next) -> Response {
    let theirs = request.headers().get(&RESUMABLE);
    if request.method() == Method::OPTIONS || theirs.is_none_or(|version| *version == VERSION) {
        return next.run(request).await;
    }
    let problem = Problem {
        status: StatusCode::PRECONDITION_FAILED.as_u16(),
        ..Problem::edge(EdgeCode::Unsupported).with_detail("only tus 1.0.0 is supported")
    };
    let mut response = problem.into_response();
    response
        .headers_mut()
        .insert(HeaderName::from_static("tus-version"), VERSION);
    response
}

fn number(headers: &HeaderMap, name: &HeaderName) -> Result<u64, Problem> {
    let value = headers.get(name).and_then(|value| value.to_str().ok()?.parse().ok());
    value.ok_or_else(|| Problem::edge(EdgeCode::BadRequest).with_detail(format!("{name} must be a number")))
}

/// Decodes the file name from `Upload-Metadata`.
fn file_name(headers: &HeaderMap) -> Option<String> {
    let pairs = headers.get(METADATA)?.to_str().ok()?.split(',');
    let named = pairs
        .filter_map(|pair| pair.trim().split_once(' '))
        .find(|(key, _)| *key == "filename");
    let text = String::from_utf8(STANDARD.decode(named?.1.trim()).ok()?).ok()?;
    let printable = text.chars().filter(|c| !c.is_control());
    Some(printable.take(NAME_MAX).collect())
}

fn store(state: &ItemMediaState) -> Result<&MediaStore, Problem> {
    let none = || {
        Problem::edge(EdgeCode::Unavailable)
            .with_detail("this node does not accept uploads, because it has no shared items.store")
    };
    state.store.as_ref().ok_or_else(none)
}

/// On a local disk, free space for the Raft log takes priority over uploads.
fn check_free_space(store: &MediaStore, bytes: u64) -> Result<(), Problem> {
    let full = || Problem::edge(EdgeCode::DiskFull);
    store.has_space(bytes).then_some(()).ok_or_else(full)
}

fn store_unavailable(why: object_store::Error) -> Problem {
    tracing::warn!(%why, "item media store request failed");
    Problem::edge(EdgeCode::Unavailable).with_detail("the media store is unavailable")
}

/// Start uploading an image (JPEG, PNG, GIF, WebP, HEIC, AVIF; 100 MB, 250 megapixels, 32,766 pixels a side) or a video
/// (MP4, QuickTime, WebM, Matroska; 2 GB, 10 minutes, 8192x4352). For the seller. `Location` is the tus 1.0.0 upload
/// URL. It fails with `upload_quota` if the file does not fit in the seller's quota.
///
/// An item has at most 24 images and videos. Images are scaled to fit 1920x16383. HDR gain maps, Dolby Vision metadata
/// and audio in uncommon codecs are dropped.
///
/// If the server has lost an item's files, the next upload that becomes ready takes their place, preferably that of a
/// lost file with the same name. A closed auction accepts one upload for each lost file.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/media", tag = "uploads",
    params(("id" = String, Path), ("upload-length" = u64, Header, minimum = 1, maximum = 2147483648_u64), ("upload-metadata" = Option<String>, Header)),
    responses((status = 201), Problems<400, 401, 403, 404, 409, 413>))]
pub async fn create(
    State(state): State<Arc<ItemMediaState>>,
    AuctionPath(auction): AuctionPath,
    AuthUser(user): AuthUser,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    state.limits.check_command(&user)?;
    let store = store(&state)?;
    state.check_accepts_uploads()?;
    let bytes = number(&headers, &LENGTH)?;
    let view = read_visible(&state.routes, &auction, Freshness::AtLeast(0), Some(&user)).await?;
    if view.definition.seller != user.id {
        return Err(Problem::reason(Reason::Auth).with_detail("only the seller may upload images and videos"));
    }
    let is_closed = check_access(view.phase, phase::Access::ItemMedia).is_err();
    let can_add = check_can_add(&worker::read_gallery(&state, &auction).await?, is_closed);
    if can_add == Err(Reason::Closed) {
        return Err(Problem::reason(Reason::Closed));
    }
    if bytes == 0 {
        return Err(Problem::edge(EdgeCode::BadRequest).with_detail("the file must not be empty"));
    }
    if bytes > VIDEO_BYTES_MAX {
        return Err(Problem::edge(EdgeCode::TooLarge).with_detail(format!("at most {VIDEO_BYTES_MAX} bytes")));
    }
    if can_add.is_err() {
        return Err(
            Problem::reason(Reason::Invalid).with_detail(format!("at most {MEDIA_PER_ITEM_MAX} images and videos"))
        );
    }
    check_free_space(store, bytes)?;
    let upload = hex::encode(rand::random::<[u8; 16]>());
    let meta = UploadMeta {
        auction: String::from(&auction),
        owner: String::from(&user.id),
        name: file_name(&headers).unwrap_or_default(),
        metadata: headers
            .get(METADATA)
            .and_then(|value| Some(value.to_str().ok()?.into())),
        bytes,
        since_ms: wall_ms(),
    };
    quota::charge(&state, &user.id, &upload, bytes).await?;
    if let Err(why) = store.create_upload(&upload, &meta).await {
        quota::refund(&state, &user.id, &upload).await;
        return Err(store_unavailable(why));
    }
    let mut response = tus_response(StatusCode::CREATED, &[]);
    // Without a shared store, the upload can continue only on this node.
    let is_alone = state.routes.map().nodes.len() < 2;
    let here = if store.is_shared() || is_alone {
        String::new()
    } else {
        state.routes.node_url()
    };
    if let Ok(at) = HeaderValue::from_str(&format!("{here}/api/v1/uploads/{upload}")) {
        response.headers_mut().insert(header::LOCATION, at);
    }
    Ok(response)
}

/// Loads an upload that belongs to the caller.
async fn own_upload(store: &MediaStore, upload: &str, user: &User) -> Result<UploadMeta, Problem> {
    // Validate the id, because it becomes part of a storage path.
    let id = Id::parse(upload).ok_or_else(|| Problem::reason(Reason::NotFound))?;
    let meta = store.upload_meta(id.as_str()).await.map_err(store_unavailable)?;
    let meta = meta.filter(|meta| meta.owner == user.id.as_str());
    meta.ok_or_else(|| Problem::reason(Reason::NotFound).with_detail("no such upload"))
}

/// Deletes an upload that exceeds its declared length, which a URL from a node of an older release allows.
async fn check_length(store: &MediaStore, upload: &str, meta: &UploadMeta, position: u64) -> Result<(), Problem> {
    if position > meta.bytes {
        store.delete_upload(upload).await.map_err(store_unavailable)?;
        return Err(Problem::edge(EdgeCode::TooLarge).with_detail("the upload exceeds Upload-Length"));
    }
    Ok(())
}

/// Get the offset at which an upload resumes.
#[utoipa::path(head, path = "/api/v1/uploads/{upload}", tag = "uploads", params(("upload" = String, Path)),
    responses((status = 200), (status = 401), (status = 404), (status = 413)))]
pub(crate) async fn offset(
    State(state): State<Arc<ItemMediaState>>,
    Path(upload): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<Response, Problem> {
    let store = store(&state)?;
    let meta = own_upload(store, &upload, &user).await?;
    let stored = store.offset(&upload).await;
    // The worker deletes a registered upload's chunks, the first one first, and may do so during the listing.
    let position = if matches!(stored, Ok(0) | Err(_)) && is_registered(&state, &upload, &meta).await? {
        meta.bytes
    } else {
        let position = stored.map_err(store_unavailable)?;
        check_length(store, &upload, &meta, position).await?;
        if position == meta.bytes {
            complete(&state, store, &upload, &meta, &user).await?;
        }
        position
    };
    let mut response = tus_response(StatusCode::OK, &[(OFFSET, position), (LENGTH, meta.bytes)]);
    let metadata = meta.metadata.and_then(|value| HeaderValue::try_from(value).ok());
    response.headers_mut().extend(metadata.map(|value| (METADATA, value)));
    Ok(response)
}

/// Append to an upload at `Upload-Offset`. Returns 409 if the offset is wrong. Processing starts when the upload is
/// complete.
#[utoipa::path(patch, path = "/api/v1/uploads/{upload}", tag = "uploads",
    params(("upload" = String, Path), ("upload-offset" = u64, Header)),
    request_body(content = Vec<u8>, content_type = "application/offset+octet-stream"),
    responses((status = 204), Problems<400, 401, 404, 409, 413, 415, 422>))]
pub(crate) async fn append(
    State(state): State<Arc<ItemMediaState>>,
    Path(upload): Path<String>,
    AuthUser(user): AuthUser,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let store = store(&state)?;
    let meta = own_upload(store, &upload, &user).await?;
    if headers
        .get(header::CONTENT_TYPE)
        .is_none_or(|kind| kind.as_bytes() != BYTES.as_bytes())
    {
        return Err(Problem::edge(EdgeCode::Unsupported).with_detail(format!("send {BYTES}")));
    }
    let from = number(&headers, &OFFSET)?;
    let position = store
        .offset_for_append(&upload, from)
        .await
        .map_err(store_unavailable)?;
    check_length(store, &upload, &meta, position).await?;
    if from != position {
        return Err(Problem::reason(Reason::Stale).with_detail(format!("the upload continues at offset {position}")));
    }
    check_free_space(store, meta.bytes - position)?;
    let body = stream::unfold(body.into_data_stream(), |mut body| async move {
        let next = tokio::time::timeout(IDLE_TIMEOUT, body.next()).await.ok()??;
        Some((next, body))
    });
    let position = store
        .append(&upload, position, meta.bytes - position, Box::pin(body))
        .await
        .map_err(store_unavailable)?;
    let is_new = from < SNIFF_BYTES as u64 && position >= SNIFF_BYTES as u64;
    if position == meta.bytes {
        complete(&state, store, &upload, &meta, &user).await?;
    } else if is_new {
        let magic_bytes = store.magic_bytes(&upload).await.map_err(store_unavailable)?;
        sniff_kind(&state, store, &upload, &meta, &magic_bytes).await?;
    }
    Ok(tus_response(StatusCode::NO_CONTENT, &[(OFFSET, position)]))
}

/// Deletes an upload, and refunds it unless it has become part of its item, or presigned URLs could store it again.
async fn discard(state: &ItemMediaState, store: &MediaStore, upload: &str, meta: &UploadMeta) -> Result<(), Problem> {
    store.delete_upload(upload).await.map_err(store_unavailable)?;
    if commerce_core::upload_quota::is_enforced(&state.commerce)
        && matches!(is_registered(state, upload, meta).await, Ok(false))
        && matches!(store.has_presigned_urls(upload).await, Ok(false))
        && let Some(owner) = Id::parse(&meta.owner)
    {
        quota::refund(state, &owner, upload).await;
    }
    Ok(())
}

/// Sniffs the upload's type. Deletes an upload that is unsupported or too large.
async fn sniff_kind(
    state: &ItemMediaState,
    store: &MediaStore,
    upload: &str,
    meta: &UploadMeta,
    magic_bytes: &[u8],
) -> Result<MediaKind, Problem> {
    let refused = match media_store::sniff(magic_bytes) {
        Some(MediaKind::Image) if meta.bytes > IMAGE_BYTES_MAX => {
            Problem::edge(EdgeCode::TooLarge).with_detail(format!("an image may have at most {IMAGE_BYTES_MAX} bytes"))
        }
        Some(kind) => return Ok(kind),
        None => Problem::edge(EdgeCode::Unsupported)
            .with_detail("JPEG, PNG, GIF, WebP, HEIC, AVIF; MP4, QuickTime, WebM, Matroska"),
    };
    discard(state, store, upload, meta).await?;
    Err(refused)
}

/// Whether the auction's shard already knows this upload.
async fn is_registered(state: &ItemMediaState, upload: &str, meta: &UploadMeta) -> Result<bool, Problem> {
    let auction = Id::parse(&meta.auction).ok_or_else(|| Problem::reason(Reason::NotFound))?;
    let gallery = worker::read_gallery(state, &auction).await?;
    Ok(gallery.iter().any(|media| media.id.as_str() == upload))
}

/// Registers a complete upload with the auction's shard and starts processing it. Idempotent.
async fn complete(
    state: &Arc<ItemMediaState>,
    store: &MediaStore,
    upload: &str,
    meta: &UploadMeta,
    user: &User,
) -> Result<(), Problem> {
    let not_found = || Problem::reason(Reason::NotFound);
    let (auction, id) = (
        Id::parse(&meta.auction).ok_or_else(not_found)?,
        Id::parse(upload).ok_or_else(not_found)?,
    );
    // The worker deletes a registered upload's chunks, so this read counts only if the upload is unregistered afterwards.
    let magic_bytes = store.magic_bytes(upload).await;
    if is_registered(state, upload, meta).await? {
        return Ok(());
    }
    let kind = match sniff_kind(state, store, upload, meta, &magic_bytes.map_err(store_unavailable)?).await? {
        MediaKind::Image => marketplace::item_media::MediaKind::Image,
        MediaKind::Video => marketplace::item_media::MediaKind::Video,
    };
    // An upload that will be refused must not discard pre-bids.
    state.check_accepts_uploads()?;
    pre_bids::discard(state, &auction, &user.id).await?;
    let action = MediaAction::Add {
        id: id.clone(),
        kind,
        name: meta.name.clone(),
        node: state.routes.me().0,
        lease_ms: worker::LEASE.as_millis() as u64,
    };
    if let Err(reason) = worker::command(state, &auction, user.actor(), action).await? {
        discard(state, store, upload, meta).await?;
        return Err(Problem::reason(reason));
    }
    worker::spawn_job(state, auction, id, kind);
    Ok(())
}

/// Cancel an upload.
#[utoipa::path(delete, path = "/api/v1/uploads/{upload}", tag = "uploads", params(("upload" = String, Path)),
    responses((status = 204), Problems<401, 404>))]
pub(crate) async fn terminate(
    State(state): State<Arc<ItemMediaState>>,
    Path(upload): Path<String>,
    AuthUser(user): AuthUser,
) -> Result<Response, Problem> {
    let store = store(&state)?;
    let meta = own_upload(store, &upload, &user).await?;
    discard(&state, store, &upload, &meta).await?;
    Ok(tus_response(StatusCode::NO_CONTENT, &[]))
}

/// Send `HEAD`, `PATCH` or `DELETE` through `X-HTTP-Method-Override`, for networks that allow only `GET` and `POST`.
#[utoipa::path(post, path = "/api/v1/uploads/{upload}", tag = "uploads",
    params(("upload" = String, Path), ("x-http-method-override" = String, Header, pattern = "^(HEAD|PATCH|DELETE)$")),
    responses((status = 200), (status = 204), Problems<401, 404, 405>))]
pub(crate) async fn method_override(
    state: State<Arc<ItemMediaState>>,
    upload: Path<String>,
    user: AuthUser,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    match headers.get(METHOD_OVERRIDE).map(HeaderValue::as_bytes) {
        Some(b"HEAD") => offset(state, upload, user).await,
        Some(b"PATCH") => append(state, upload, user, headers, body).await,
        Some(b"DELETE") => terminate(state, upload, user).await,
        _ => {
            let allow = [(header::ALLOW, "HEAD, PATCH, DELETE")];
            Ok((allow, Problem::edge(EdgeCode::Method)).into_response())
        }
    }
}

/// The offset of a chunk.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub(crate) struct ChunkRequest {
    offset: u64,
}

/// What the client can do with a URL.
#[derive(Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct PresignQuery {
    /// The client sends exactly the response's `length`. Any other client gets no URL, which could not limit its chunk.
    exact_length: Option<bool>,
}

/// A presigned upload URL.
#[derive(Serialize, ToSchema)]
pub(crate) struct PresignedUrl {
    /// `PUT` the chunk here within an hour. `null` if the cluster has no bucket, if the offset is not a multiple of
    /// 4 MiB, or without `exact_length`. Use `PATCH` in that case.
    url: Option<String>,
    /// The exact length of the chunk in bytes: 4 MiB, or the rest of the file. Present with a `url`.
    #[serde(skip_serializing_if = "Option::is_none")]
    length: Option<u64>,
}

/// Get a presigned URL to upload a chunk directly to the bucket. A `HEAD` request on the upload then confirms it.
#[utoipa::path(post, path = "/api/v1/uploads/{upload}/presign", tag = "uploads",
    params(("upload" = String, Path), PresignQuery), request_body = ChunkRequest,
    responses((status = 200, body = PresignedUrl), Problems<401, 404, 422>))]
pub(crate) async fn presign(
    State(state): State<Arc<ItemMediaState>>,
    Path(upload): Path<String>,
    AuthUser(user): AuthUser,
    query: Result<Query<PresignQuery>, QueryRejection>,
    Json(chunk): Json<ChunkRequest>,
) -> Result<axum::Json<PresignedUrl>, Problem> {
    let store = store(&state)?;
    let meta = own_upload(store, &upload, &user).await?;
    if chunk.offset >= meta.bytes {
        return Err(Problem::reason(Reason::Invalid).with_field("offset", "beyond the upload's length"));
    }
    let query =
        query.map_err(|_| Problem::reason(Reason::Invalid).with_field("exact_length", "must be true or false"))?;
    if query.exact_length != Some(true) {
        return Ok(axum::Json(PresignedUrl {
            url: None,
            length: None,
        }));
    }
    let presigned = store.presign(&upload, chunk.offset).await.map_err(store_unavailable)?;
    Ok(axum::Json(PresignedUrl {
        length: presigned.as_ref().map(|presigned| presigned.bytes),
        url: presigned.map(|presigned| presigned.url),
    }))
}
