//! The `/hls/` endpoints: URL parsing, status codes and cache headers.

use super::{HlsState, PublicStream, cache::FileKey};
use auction::{AuctionId, Id, Reason};
use axum::{
    extract::{FromRequestParts, Path, Query, State},
    http::{HeaderMap, HeaderValue, header, request::Parts},
    response::{IntoResponse, Response},
};
use router_core::{
    http::{
        AuctionPath, Peer,
        problem::{EdgeCode, Problem, Problems},
        public_json::{accepts_gzip, gzip},
        query,
    },
    metrics,
    ports::{HlsError, HlsFile, HlsRequest, Streams},
};
use std::{net::IpAddr, sync::Arc, time::Duration};
use tokio::time::{Instant, sleep};

const INDEX: &str = "index.m3u8";
const PLAYLIST_TYPE: &str = "application/vnd.apple.mpegurl";
/// Maximum length of a generation's or a file's name.
const NAME_MAX: usize = 64;
/// Above the index of any part, at the shortest part target. Each value of `_HLS_part` is a fetch of its own, which the
/// origin holds even after the client has left.
const PART_MAX: u32 = 31;
/// For errors that a whole audience gets at once, as after a failover. A CDN coalesces only cacheable responses.
const CACHEABLE_ERROR: &str = "public, max-age=1";

/// The directory of a timeline's files.
const TIMELINE: &str = "live/";
/// How long a request waits for a failover. Some players stop at their first error, and hls.js waits for 10 s.
const FAILOVER_WAIT: Duration = Duration::from_secs(8);
const RETRY_INTERVAL: Duration = Duration::from_millis(200);
/// The file that an origin serves without starting its packager.
const PREVIEW: &str = "preview";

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
        Ok(FileRequest(
            auction,
            HlsRequest {
                file,
                msn,
                part,
                is_closed: false,
            },
        ))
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
/// Credentials are ignored, so a draft is refused even to its seller. Playback continues through the seller's
/// reconnections and a node's failure, and ends with `EXT-X-ENDLIST`.
#[utoipa::path(get, path = "/hls/{id}/index.m3u8", tag = "hls", params(("id" = String, Path)),
    responses((status = 200, body = String, content_type = "application/vnd.apple.mpegurl"), Problems<404, 409, 503>))]
pub(crate) async fn index(
    State(state): State<Arc<HlsState>>,
    Peer(peer): Peer,
    headers: HeaderMap,
    AuctionPath(auction): AuctionPath,
) -> Result<Response, Problem> {
    let request = HlsRequest {
        file: INDEX.into(),
        ..HlsRequest::default()
    };
    serve(&state, peer, &headers, auction, request).await
}

/// Get a recent frame of a show's or an auction's live stream, normally at most 40 s old.
///
/// It is a keyframe as the seller sent it: a WebP image for VP8, and an MP4 of one frame for H.264 and VP9. Credentials
/// are ignored.
///
/// AV1 has no preview, and returns 404. The caller does not count as a viewer. The origin takes a new frame at most
/// every 15 s, and a CDN may cache the response for 5 s.
#[utoipa::path(get, path = "/hls/{id}/preview", tag = "hls", params(("id" = String, Path)),
    responses((status = 200, content(("image/webp"), ("video/mp4"))), Problems<404, 409, 503>))]
pub(crate) async fn preview(
    State(state): State<Arc<HlsState>>,
    Peer(peer): Peer,
    headers: HeaderMap,
    AuctionPath(auction): AuctionPath,
) -> Result<Response, Problem> {
    let request = HlsRequest {
        file: PREVIEW.into(),
        ..HlsRequest::default()
    };
    serve(&state, peer, &headers, auction, request).await
}

/// Get a media playlist, an initialization segment, a segment or a part of a live stream.
///
/// A blocking playlist reload, or a request for a hinted part, is held for up to 10 s.
///
/// Returns 400 if the `_HLS_` parameters are invalid or too far ahead. Other query parameters are ignored. Delta
/// updates (`_HLS_skip`) and range requests are not supported. Playlists are compressed for a client that accepts gzip.
///
/// A file is `public` for its lifetime, except that a media playlist without `_HLS_msn` is `no-store`. A 404 for a
/// missing publisher or an expired URL, and `unsupported_codec`, may be cached for a second. Other errors are
/// `no-store`.
#[utoipa::path(get, path = "/hls/{id}/{generation}/{file}", tag = "hls",
    params(("id" = String, Path), ("generation" = String, Path), ("file" = String, Path), ReloadQuery),
    responses((status = 200, content((String = "application/vnd.apple.mpegurl"), ("video/mp4"))),
        Problems<400, 404, 409, 503>))]
pub(crate) async fn file(
    State(state): State<Arc<HlsState>>,
    Peer(peer): Peer,
    headers: HeaderMap,
    FileRequest(auction, request): FileRequest,
) -> Result<Response, Problem> {
    serve(&state, peer, &headers, auction, request).await
}

/// A denial is returned as a `Problem`, which like every response is `no-store` by default.
async fn serve(
    state: &HlsState,
    peer: IpAddr,
    headers: &HeaderMap,
    auction: AuctionId,
    request: HlsRequest,
) -> Result<Response, Problem> {
    let (client, deadline) = (state.limits.rate_limit_key(peer), Instant::now() + FAILOVER_WAIT);
    let codings = headers.get(header::ACCEPT_ENCODING).and_then(|list| list.to_str().ok());
    let is_gzip = is_playlist(&request.file) && codings.is_some_and(accepts_gzip);
    let survives_failover = request.file == INDEX || request.file.starts_with(TIMELINE);
    loop {
        let result = fetch(state, client, &auction, &request, is_gzip).await;
        let is_transient = matches!(
            result,
            Ok(Err(HlsError::Unavailable)) | Err(Problem { status: 500.., .. })
        );
        let may_retry = is_transient && survives_failover && Instant::now() < deadline;
        let Some(_permit) = may_retry.then(|| state.lookups.try_acquire(client)).flatten() else {
            return Ok(match result? {
                Ok(found) => file_response(&request.file, found, is_gzip),
                Err(error) => error_response(&error),
            });
        };
        sleep(RETRY_INTERVAL).await;
    }
}

/// Checks that the stream is public, and gets the file from the cache or from the node that has the timeline now.
async fn fetch(
    state: &HlsState,
    client: Option<IpAddr>,
    auction: &AuctionId,
    request: &HlsRequest,
    is_gzip: bool,
) -> Result<Result<HlsFile, HlsError>, Problem> {
    let Some(permit) = state.lookups.try_acquire(client) else {
        metrics::hls_request("shed");
        return Ok(Err(HlsError::Busy));
    };
    let PublicStream { origin, is_closed } = state.public_origin(auction).await?;
    drop(permit);
    // After the close, viewers may finish but not join.
    let may_fetch = !is_closed || request.file.starts_with(TIMELINE);
    let mut result = Err(HlsError::NotFound);
    if let Some(origin) = state.streams.hls_node(auction, origin).filter(|_| may_fetch) {
        let request = HlsRequest {
            is_closed,
            ..request.clone()
        };
        let key = FileKey {
            auction: auction.clone(),
            origin,
            request,
            is_gzip,
        };
        result = state
            .files
            .get(&key, client, || load(state.streams.clone(), key.clone()))
            .await;
    }
    match result {
        Err(HlsError::NotFound) if is_closed => Err(Problem::reason(Reason::Closed)),
        result => Ok(result),
    }
}

async fn load(streams: Arc<dyn Streams>, key: FileKey) -> Result<HlsFile, HlsError> {
    let mut found = streams.hls(&key.auction, key.origin, key.request).await?;
    if key.is_gzip {
        found.body = gzip(&found.body).map_err(|_| HlsError::Unavailable)?;
    }
    Ok(found)
}

fn file_response(name: &str, found: HlsFile, is_gzip: bool) -> Response {
    let (content_type, caching) = match found.max_age.as_secs() {
        // A CDN that raises browser lifetimes leaves `no-store` alone, but not `max-age=0`.
        0 if is_playlist(name) => (PLAYLIST_TYPE, "no-store".to_owned()),
        // Only shared caches keep it. Adding `max-age=0` would stop CloudFront from collapsing requests.
        age if is_playlist(name) => (PLAYLIST_TYPE, format!("public, s-maxage={age}")),
        age if name == PREVIEW => {
            let is_webp = found.body.starts_with(b"RIFF");
            (
                if is_webp { "image/webp" } else { "video/mp4" },
                format!("public, max-age={age}"),
            )
        }
        age => ("video/mp4", format!("public, max-age={age}, immutable")),
    };
    let headers = [
        (header::CONTENT_TYPE, content_type.to_owned()),
        (header::CACHE_CONTROL, caching),
    ];
    let vary = is_playlist(name).then_some([(header::VARY, HeaderValue::from_static("accept-encoding"))]);
    let coding = is_gzip.then_some([(header::CONTENT_ENCODING, HeaderValue::from_static("gzip"))]);
    (headers, vary, coding, found.body).into_response()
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
