//! Resumable uploads with tus 1.0.0 (creation and termination extensions). An upload can resume at any node that shares
//! the store.
//!
//! ```text
//!   POST /api/v1/auctions/ID/goods   Upload-Length, Upload-Metadata: filename BASE64   --> 201, Location
//!   PATCH Location                   Upload-Offset, bytes --> 204, Upload-Offset       again and again
//!   HEAD Location                    --> Upload-Offset: where to go on
//!   POST Location                    X-HTTP-Method-Override: what is meant, from where only GET and POST get through
//! ```
//!
//! The file type is sniffed from the first bytes. Uploads are never served as they are: [`super::worker`] converts
//! them.

use super::worker;
use crate::{
    auctions::queries::seen,
    auth::{User, wall_ms},
    edge::State,
    http::{
        AuctionPath, Json, Signed,
        problem::{EdgeCode, Problem},
    },
    ports::Freshness,
};
use auction::{
    Id, Reason,
    goods::{GOODS_MAX, Step, count},
    phase::{self, enter},
};
use axum::{
    body::Body,
    extract::{Path, Request, State as FromState},
    http::{HeaderMap, HeaderName, HeaderValue, Method, StatusCode, header},
    middleware::Next,
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use futures_util::{StreamExt, stream};
use goods::{FILM_MAX, Head, Kind, PICTURE_MAX, SNIFF, Store};
use serde::{Deserialize, Serialize};
use std::{sync::Arc, time::Duration};
use utoipa::ToSchema;

const VERSION: HeaderValue = HeaderValue::from_static("1.0.0");
const RESUMABLE: HeaderName = HeaderName::from_static("tus-resumable");
const OFFSET: HeaderName = HeaderName::from_static("upload-offset");
const LENGTH: HeaderName = HeaderName::from_static("upload-length");
const METADATA: HeaderName = HeaderName::from_static("upload-metadata");
const MEANT: HeaderName = HeaderName::from_static("x-http-method-override");
const BYTES: &str = "application/offset+octet-stream";
/// Idle timeout of an upload's body.
const QUIET: Duration = Duration::from_secs(30);
/// Maximum file name length in characters.
const NAME_MAX: usize = 100;

/// The `Tus-Resumable` header, which every response to a tus client needs, errors included.
pub(crate) fn version(request: &Request) -> Option<(HeaderName, HeaderValue)> {
    let speaks = request.headers().contains_key(RESUMABLE) || request.uri().path().starts_with("/api/v1/uploads/");
    speaks.then_some((RESUMABLE, VERSION))
}

/// Builds a tus response with numeric headers.
fn told(status: StatusCode, headers: &[(HeaderName, u64)]) -> Response {
    let mut response = status.into_response();
    response.headers_mut().insert(RESUMABLE, VERSION);
    for (name, number) in headers {
        response.headers_mut().insert(name.clone(), HeaderValue::from(*number));
    }
    response
}

/// Advertises the server's tus capabilities (`OPTIONS`).
pub(crate) async fn able() -> Response {
    let mut response = told(
        StatusCode::NO_CONTENT,
        &[(HeaderName::from_static("tus-max-size"), FILM_MAX)],
    );
    let (headers, can) = (response.headers_mut(), HeaderValue::from_static("creation,termination"));
    headers.insert(HeaderName::from_static("tus-version"), VERSION);
    headers.insert(HeaderName::from_static("tus-extension"), can);
    response
}

/// Rejects other tus versions. A request without `Tus-Resumable` is accepted.
pub(crate) async fn speak(request: Request, next: Next) -> Response {
    let theirs = request.headers().get(&RESUMABLE);
    if request.method() == Method::OPTIONS || theirs.is_none_or(|version| *version == VERSION) {
        return next.run(request).await;
    }
    let problem = Problem {
        status: StatusCode::PRECONDITION_FAILED.as_u16(),
        ..Problem::edge(EdgeCode::Unsupported).because("this is tus 1.0.0")
    };
    let mut response = problem.into_response();
    response
        .headers_mut()
        .insert(HeaderName::from_static("tus-version"), VERSION);
    response
}

fn number(headers: &HeaderMap, name: &HeaderName) -> Result<u64, Problem> {
    let value = headers.get(name).and_then(|value| value.to_str().ok()?.parse().ok());
    value.ok_or_else(|| Problem::edge(EdgeCode::BadRequest).because(format!("{name} is a number")))
}

/// Decodes the file name from `Upload-Metadata`.
fn name(headers: &HeaderMap) -> Option<String> {
    let pairs = headers.get(METADATA)?.to_str().ok()?.split(',');
    let named = pairs
        .filter_map(|pair| pair.trim().split_once(' '))
        .find(|(key, _)| *key == "filename");
    let text = String::from_utf8(STANDARD.decode(named?.1.trim()).ok()?).ok()?;
    let shown = text.chars().filter(|letter| !letter.is_control());
    Some(shown.take(NAME_MAX).collect())
}

fn store(state: &State) -> Result<&Store, Problem> {
    let none = || Problem::edge(EdgeCode::Unavailable).because("this node takes no files");
    state.ports.goods.as_ref().ok_or_else(none)
}

/// On a local disk, free space for the Raft log takes priority over uploads.
fn has_room(store: &Store, bytes: u64) -> Result<(), Problem> {
    let full = || Problem::edge(EdgeCode::DiskFull);
    store.has_room(bytes).then_some(()).ok_or_else(full)
}

fn away(why: object_store::Error) -> Problem {
    tracing::warn!(%why, "the store of pictures and films gives no answer");
    Problem::edge(EdgeCode::Unavailable).because("the store gives no answer")
}

/// Start uploading an image (JPEG, PNG, GIF, WebP; 30 MB) or a video (MP4, QuickTime, WebM, Matroska; 2 GB, 10
/// minutes). For the seller. `Location` is the tus 1.0.0 upload URL.
#[utoipa::path(post, path = "/api/v1/auctions/{id}/goods", operation_id = "upload_begin",
    params(("id" = String, Path), ("upload-length" = u64, Header, minimum = 1, maximum = 2147483648_u64), ("upload-metadata" = Option<String>, Header)),
    responses((status = 201), (status = 400, body = Problem), (status = 401, body = Problem), (status = 403, body = Problem),
        (status = 404, body = Problem), (status = 409, body = Problem), (status = 413, body = Problem)))]
pub(crate) async fn create(
    FromState(state): FromState<Arc<State>>,
    AuctionPath(auction): AuctionPath,
    Signed(user): Signed,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    state.limit_command(&user)?;
    let store = store(&state)?;
    let bytes = number(&headers, &LENGTH)?;
    let view = seen(&state, &auction, Freshness::AtLeast(0), Some(&user)).await?;
    if view.definition.seller != user.id {
        return Err(Problem::reason(Reason::Auth).because("pictures and films come from the seller"));
    }
    enter(view.phase, phase::Door::Goods).map_err(Problem::reason)?;
    if bytes == 0 {
        return Err(Problem::edge(EdgeCode::BadRequest).because("a file has at least one byte"));
    }
    if bytes > FILM_MAX {
        return Err(Problem::edge(EdgeCode::TooLarge).because(format!("at most {FILM_MAX} bytes")));
    }
    if count(&worker::look(&state, &auction).await?) >= GOODS_MAX {
        return Err(Problem::reason(Reason::Invalid).because(format!("at most {GOODS_MAX} pictures and films")));
    }
    has_room(store, bytes)?;
    let upload = hex::encode(rand::random::<[u8; 16]>());
    let head = Head {
        auction: String::from(&auction),
        owner: String::from(&user.id),
        name: name(&headers).unwrap_or_default(),
        metadata: headers.get(METADATA).and_then(|said| Some(said.to_str().ok()?.into())),
        bytes,
        since_ms: wall_ms(),
    };
    store.begin(&upload, &head).await.map_err(away)?;
    let mut response = told(StatusCode::CREATED, &[]);
    // Without a shared store, the upload can continue only on this node.
    let is_alone = state.routes.map().nodes.len() < 2;
    let here = if store.is_shared() || is_alone {
        String::new()
    } else {
        state.here()
    };
    if let Ok(at) = HeaderValue::from_str(&format!("{here}/api/v1/uploads/{upload}")) {
        response.headers_mut().insert(header::LOCATION, at);
    }
    Ok(response)
}

/// Loads an upload that belongs to the caller.
async fn own(store: &Store, upload: &str, user: &User) -> Result<Head, Problem> {
    // Validate the id, because it becomes part of a storage path.
    let id = Id::parse(upload).ok_or_else(|| Problem::reason(Reason::NotFound))?;
    let head = store.head(id.as_str()).await.map_err(away)?;
    let head = head.filter(|head| head.owner == user.id.as_str());
    head.ok_or_else(|| Problem::reason(Reason::NotFound).because("no such upload"))
}

/// The upload's offset. Deletes an upload that exceeds its declared length, which a direct `PUT` to the bucket can
/// cause.
async fn reached(store: &Store, upload: &str, head: &Head) -> Result<u64, Problem> {
    let offset = store.offset(upload).await.map_err(away)?;
    if offset > head.bytes {
        store.end(upload).await.map_err(away)?;
        return Err(Problem::edge(EdgeCode::TooLarge).because("more came than was announced"));
    }
    Ok(offset)
}

/// Get the offset at which an upload resumes.
#[utoipa::path(head, path = "/api/v1/uploads/{upload}", operation_id = "upload_look", params(("upload" = String, Path)),
    responses((status = 200), (status = 401), (status = 404), (status = 413)))]
pub(crate) async fn look(
    FromState(state): FromState<Arc<State>>,
    Path(upload): Path<String>,
    Signed(user): Signed,
) -> Result<Response, Problem> {
    let store = store(&state)?;
    let head = own(store, &upload, &user).await?;
    let mut offset = reached(store, &upload, &head).await?;
    if offset == head.bytes {
        whole(&state, store, &upload, &head, &user).await?;
    } else if offset == 0 && is_known(&state, &upload, &head).await? {
        // The upload was processed and its chunks were deleted.
        offset = head.bytes;
    }
    let mut response = told(StatusCode::OK, &[(OFFSET, offset), (LENGTH, head.bytes)]);
    let metadata = head.metadata.and_then(|said| HeaderValue::try_from(said).ok());
    response.headers_mut().extend(metadata.map(|said| (METADATA, said)));
    Ok(response)
}

/// Append to an upload at `Upload-Offset`. Returns 409 if the offset is wrong. Processing starts when the upload is
/// complete.
#[utoipa::path(patch, path = "/api/v1/uploads/{upload}", operation_id = "upload_go_on",
    params(("upload" = String, Path), ("upload-offset" = u64, Header)),
    request_body(content = Vec<u8>, content_type = "application/offset+octet-stream"),
    responses((status = 204), (status = 400, body = Problem), (status = 401, body = Problem), (status = 404, body = Problem),
        (status = 409, body = Problem), (status = 413, body = Problem), (status = 415, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn more(
    FromState(state): FromState<Arc<State>>,
    Path(upload): Path<String>,
    Signed(user): Signed,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    let store = store(&state)?;
    let head = own(store, &upload, &user).await?;
    if headers
        .get(header::CONTENT_TYPE)
        .is_none_or(|kind| kind.as_bytes() != BYTES.as_bytes())
    {
        return Err(Problem::edge(EdgeCode::Unsupported).because(format!("send {BYTES}")));
    }
    let (from, offset) = (number(&headers, &OFFSET)?, reached(store, &upload, &head).await?);
    if from != offset {
        return Err(Problem::reason(Reason::Stale).because(format!("it goes on at {offset}")));
    }
    has_room(store, head.bytes - offset)?;
    let body = stream::unfold(body.into_data_stream(), |mut body| async move {
        let next = tokio::time::timeout(QUIET, body.next()).await.ok()??;
        Some((next, body))
    });
    let offset = store
        .take(&upload, offset, head.bytes - offset, Box::pin(body))
        .await
        .map_err(away)?;
    let is_new = from < SNIFF as u64 && offset >= SNIFF as u64;
    if is_new || offset == head.bytes {
        kind(store, &upload, &head).await?;
    }
    if offset == head.bytes {
        whole(&state, store, &upload, &head, &user).await?;
    }
    Ok(told(StatusCode::NO_CONTENT, &[(OFFSET, offset)]))
}

/// Sniffs the upload's type. Deletes an upload that is unsupported or too large.
async fn kind(store: &Store, upload: &str, head: &Head) -> Result<Kind, Problem> {
    let first = store.first(upload).await.map_err(away)?;
    let refused = match goods::sniff(&first) {
        Some(Kind::Picture) if head.bytes > PICTURE_MAX => {
            Problem::edge(EdgeCode::TooLarge).because(format!("a picture has at most {PICTURE_MAX} bytes"))
        }
        Some(kind) => return Ok(kind),
        None => Problem::edge(EdgeCode::Unsupported).because("JPEG, PNG, GIF, WebP; MP4, QuickTime, WebM, Matroska"),
    };
    store.end(upload).await.map_err(away)?;
    Err(refused)
}

/// Whether the auction's shard already knows this upload.
async fn is_known(state: &State, upload: &str, head: &Head) -> Result<bool, Problem> {
    let auction = Id::parse(&head.auction).ok_or_else(|| Problem::reason(Reason::NotFound))?;
    let goods = worker::look(state, &auction).await?;
    Ok(goods.iter().any(|good| good.id.as_str() == upload))
}

/// Registers a complete upload with the auction's shard and starts processing it. Idempotent.
async fn whole(state: &Arc<State>, store: &Store, upload: &str, head: &Head, user: &User) -> Result<(), Problem> {
    let gone = || Problem::reason(Reason::NotFound);
    let (auction, id) = (
        Id::parse(&head.auction).ok_or_else(gone)?,
        Id::parse(upload).ok_or_else(gone)?,
    );
    let kind = match kind(store, upload, head).await? {
        Kind::Picture => auction::goods::Kind::Picture,
        Kind::Film => auction::goods::Kind::Film,
    };
    if is_known(state, upload, head).await? {
        return Ok(());
    }
    let step = Step::Add {
        id: id.clone(),
        kind,
        name: head.name.clone(),
        node: state.ports.map.me().0,
        for_ms: worker::LEASE.as_millis() as u64,
    };
    if let Err(reason) = worker::ask(state, &auction, user.actor(), step).await? {
        store.end(upload).await.map_err(away)?;
        return Err(Problem::reason(reason));
    }
    worker::begin(state, auction, id, kind);
    Ok(())
}

/// Cancel an upload.
#[utoipa::path(delete, path = "/api/v1/uploads/{upload}", operation_id = "upload_end", params(("upload" = String, Path)),
    responses((status = 204), (status = 401, body = Problem), (status = 404, body = Problem)))]
pub(crate) async fn end(
    FromState(state): FromState<Arc<State>>,
    Path(upload): Path<String>,
    Signed(user): Signed,
) -> Result<Response, Problem> {
    let store = store(&state)?;
    own(store, &upload, &user).await?;
    store.end(&upload).await.map_err(away)?;
    Ok(told(StatusCode::NO_CONTENT, &[]))
}

/// Send `HEAD`, `PATCH` or `DELETE` through `X-HTTP-Method-Override`, for networks that allow only `GET` and `POST`.
#[utoipa::path(post, path = "/api/v1/uploads/{upload}", operation_id = "upload_as_meant",
    params(("upload" = String, Path), ("x-http-method-override" = String, Header, pattern = "^(HEAD|PATCH|DELETE)$")),
    responses((status = 200), (status = 204), (status = 401, body = Problem), (status = 404, body = Problem), (status = 405, body = Problem)))]
pub(crate) async fn as_meant(
    state: FromState<Arc<State>>,
    upload: Path<String>,
    user: Signed,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Problem> {
    match headers.get(MEANT).map(HeaderValue::as_bytes) {
        Some(b"HEAD") => look(state, upload, user).await,
        Some(b"PATCH") => more(state, upload, user, headers, body).await,
        Some(b"DELETE") => end(state, upload, user).await,
        _ => {
            let ways = [(header::ALLOW, "HEAD, PATCH, DELETE")];
            Ok((ways, Problem::edge(EdgeCode::Method)).into_response())
        }
    }
}

/// The offset of a chunk.
#[derive(Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[schema(as = UploadPiece)]
pub(crate) struct Piece {
    offset: u64,
}

/// A presigned upload URL.
#[derive(Serialize, ToSchema)]
#[schema(as = UploadDoor)]
pub(crate) struct Door {
    /// `PUT` the chunk here within an hour. `null` if the cluster has no bucket, in which case use `PATCH`.
    url: Option<String>,
}

/// Get a presigned URL to upload a chunk directly to the bucket. A `HEAD` request on the upload then confirms it.
#[utoipa::path(post, path = "/api/v1/uploads/{upload}/door", operation_id = "upload_door", params(("upload" = String, Path)), request_body = Piece,
    responses((status = 200, body = Door), (status = 401, body = Problem), (status = 404, body = Problem), (status = 422, body = Problem)))]
pub(crate) async fn door(
    FromState(state): FromState<Arc<State>>,
    Path(upload): Path<String>,
    Signed(user): Signed,
    Json(piece): Json<Piece>,
) -> Result<axum::Json<Door>, Problem> {
    let store = store(&state)?;
    let head = own(store, &upload, &user).await?;
    if piece.offset >= head.bytes {
        return Err(Problem::reason(Reason::Invalid).because("offset: it is shorter"));
    }
    let url = store.door(&upload, piece.offset).await.map_err(away)?;
    Ok(axum::Json(Door { url }))
}
