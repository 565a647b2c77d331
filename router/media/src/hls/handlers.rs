//! The `/hls/` endpoints: URL parsing, status codes and cache headers.

use super::{HlsState, cache::FileKey};
use auction::{AuctionId, Id, Reason};
use axum::{
    extract::{FromRequestParts, Path, Query, State},
    http::{header, request::Parts},
    response::{IntoResponse, Response},
};
use router_core::{
    http::{
        AuctionPath, Peer,
        problem::{EdgeCode, Problem, Problems},
        query,
    },
    metrics,
    ports::{HlsError, HlsFile, HlsRequest},
};
use std::{net::IpAddr, sync::Arc};

/// Maximum length of a generation's or a file's name.
const NAME_MAX: usize = 64;
/// Above the index of any part, at the shortest part target. Each value of `_HLS_part` is a fetch of its own, which the
/// origin holds even after the client has left.
const PART_MAX: u32 = 31;
/// For errors that a whole audience gets at once, as after a failover. A CDN coalesces only cacheable responses.
const CACHEABLE_ERROR: &str = "public, max-age=1";

/// The delivery directives of a blocking playlist reload.
#[derive(Default, serde::Deserialize, utoipa::IntoParams)]
#[into_params(parameter_in = Query)]
struct ReloadQuery {
    /// Holds the request until the playlist contains the segment with this media sequence number.
    #[serde(rename = "_HLS_msn")]
    msn: Option<u64>,
    /// Waits only for this part of that segment.
    #[serde(rename = "_HLS_part")]
    part: Option<u32>,
}

/// A request for a generation's file. A malformed path is a 404.
pub(crate) struct FileRequest(AuctionId, HlsRequest);

impl<S: Send + Sync> FromRequestParts<S> for FileRequest {
    type Rejection = Problem;

    async fn from_request_parts(parts: &mut Parts, state: &S) -> Result<FileRequest, Problem> {
        let not_found = || Problem::reason(Reason::NotFound);
        let path = Path::<(String, String, String)>::from_request_parts(parts, state).await;
        let Path((id, generation, name)) = path.map_err(|_| not_found())?;
        let auction = Id::parse(&id).filter(|_| is_name(&generation) && is_name(&name));
        let auction = auction.ok_or_else(not_found)?;
        // A query must not multiply the cache entries of a media file.
        let ReloadQuery { msn, part } = if is_playlist(&name) {
            query(Query::try_from_uri(&parts.uri))?
        } else {
            ReloadQuery::default()
        };
        if part.is_some_and(|part| part > PART_MAX) {
            let detail = format!("_HLS_part must be at most {PART_MAX}");
            return Err(Problem::edge(EdgeCode::BadRequest).with_detail(detail));
        }
        let file = format!("{generation}/{name}");
        Ok(FileRequest(auction, HlsRequest { file, msn, part }))
    }
}

fn is_name(text: &str) -> bool {
    let is_allowed = |byte: u8| matches!(byte, b'a'..=b'z' | b'0'..=b'9' | b'.' | b'_' | b'-');
    (1..=NAME_MAX).contains(&text.len()) && text.bytes().all(is_allowed)
}

fn is_playlist(name: &str) -> bool {
    name.ends_with(".m3u8")
}

/// Get the multivariant playlist of a show's or an auction's live stream (Low-Latency HLS).
///
/// Credentials are ignored, so a draft is refused even to its seller. Load this playlist again when one of its URLs
/// returns 404.
#[utoipa::path(get, path = "/hls/{id}/index.m3u8", tag = "hls", params(("id" = String, Path)),
    responses((status = 200, body = String, content_type = "application/vnd.apple.mpegurl"), Problems<404, 409, 503>))]
pub(crate) async fn index(
    State(state): State<Arc<HlsState>>,
    Peer(peer): Peer,
    AuctionPath(auction): AuctionPath,
) -> Result<Response, Problem> {
    let request = HlsRequest {
        file: "index.m3u8".into(),
        msn: None,
        part: None,
    };
    serve(&state, peer, auction, request).await
}

/// Get a media playlist, an initialization segment, a segment or a part of a live stream.
///
/// A blocking playlist reload, or a request for a hinted part, is held for up to 10 s.
#[utoipa::path(get, path = "/hls/{id}/{generation}/{file}", tag = "hls",
    params(("id" = String, Path), ("generation" = String, Path), ("file" = String, Path), ReloadQuery),
    responses((status = 200, content((String = "application/vnd.apple.mpegurl"), ("video/mp4"))),
        Problems<400, 404, 409, 503>))]
pub(crate) async fn file(
    State(state): State<Arc<HlsState>>,
    Peer(peer): Peer,
    FileRequest(auction, request): FileRequest,
) -> Result<Response, Problem> {
    serve(&state, peer, auction, request).await
}

/// A denial is returned as a `Problem`, which like every response is `no-store` by default.
async fn serve(state: &HlsState, peer: IpAddr, auction: AuctionId, request: HlsRequest) -> Result<Response, Problem> {
    let client = state.limits.rate_limit_key(peer);
    let Some(permit) = state.lookups.try_acquire(client) else {
        metrics::hls_request("shed");
        return Ok(error_response(&HlsError::Busy));
    };
    let origin = state.public_origin(&auction).await?;
    drop(permit);
    let Some(origin) = origin else {
        let problem = Problem::reason(Reason::NotFound).with_detail("nobody is publishing a stream");
        return Ok(cacheable(problem));
    };
    let key = FileKey {
        auction,
        origin,
        request,
    };
    let fetch = || {
        let (streams, key) = (state.streams.clone(), key.clone());
        async move { streams.hls(&key.auction, key.origin, key.request).await }
    };
    Ok(match state.files.get(&key, client, fetch).await {
        Ok(found) => file_response(&key.request.file, found),
        Err(error) => error_response(&error),
    })
}

fn file_response(name: &str, found: HlsFile) -> Response {
    let (content_type, suffix) = if is_playlist(name) {
        ("application/vnd.apple.mpegurl", "")
    } else {
        ("video/mp4", ", immutable")
    };
    let caching = format!("public, max-age={}{suffix}", found.max_age.as_secs());
    let headers = [
        (header::CONTENT_TYPE, content_type.to_owned()),
        (header::CACHE_CONTROL, caching),
    ];
    (headers, found.body).into_response()
}

fn error_response(error: &HlsError) -> Response {
    let problem = |code: EdgeCode| Problem::edge(code).with_detail(error.to_string());
    let retryable = |code: EdgeCode| Problem {
        retry_after_s: Some(1),
        ..problem(code)
    };
    match error {
        HlsError::NotFound => cacheable(Problem::reason(Reason::NotFound).with_detail(error.to_string())),
        HlsError::UnsupportedCodec(_) => cacheable(problem(EdgeCode::UnsupportedCodec)),
        HlsError::BadRequest(_) => problem(EdgeCode::BadRequest).into_response(),
        // HLS prescribes 503 for a blocking reload that times out.
        HlsError::Timeout | HlsError::Unavailable => retryable(EdgeCode::Unavailable).into_response(),
        // A refused player must not keep an idle connection that a bidder could use.
        HlsError::Busy => ([(header::CONNECTION, "close")], retryable(EdgeCode::Busy)).into_response(),
    }
}

fn cacheable(problem: Problem) -> Response {
    ([(header::CACHE_CONTROL, CACHEABLE_ERROR)], problem).into_response()
}
