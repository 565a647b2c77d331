//! Endpoints for an auction's recordings: the list, HLS playlists and media files.
//!
//! Only files that a manifest names and the caller may see are read from the store, which rules out path traversal.
//! Files are immutable, with their digests as ETags. Playlists are revalidated on every request.

use super::{
    cache::{AuctionRecordings, RecordingsState, load, now_us, store_error},
    receipt::SaleBody,
};
use auction::{AuctionId, Id, Reason};
use axum::{
    body::Body,
    extract::{Path, State},
    http::{HeaderMap, HeaderName, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use futures_util::{StreamExt as _, TryStreamExt as _, stream};
use router_auth::ConfirmedCaller;
use router_core::{
    http::{
        AuctionPath,
        etag::etag_matches,
        problem::{EdgeCode, Problem, Problems},
        public_json::PublicJson,
        range::{RangeRequest, file_response, range_not_satisfiable, requested_range, with_cache_headers},
    },
    playback::{Source, codecs, hls_plays, split_range},
    ports::Segment,
    viewer_state::RecordingBody,
};
use serde::Serialize;
use std::{ops::Range, sync::Arc};
use utoipa::ToSchema;

/// The visible part of a recording, as one file.
const ALL: &str = "all.mp4";
/// The clip of the close, as one file.
pub(crate) const SALE: &str = "sale.mp4";

pub(crate) fn path(auction: &AuctionId, stream: &str, file: &str) -> String {
    format!("/api/v1/auctions/{auction}/recordings/{stream}/{file}")
}

pub(crate) fn length_ms(segments: &[&Segment]) -> u64 {
    let stored = segments.iter().filter(|segment| !segment.missing);
    stored.map(|segment| segment.duration_us).sum::<u64>() / 1_000
}

/// An auction's recordings.
#[derive(Serialize, ToSchema)]
pub(crate) struct RecordingList {
    items: Vec<RecordingBody>,
    /// False if nodes have separate stores, so that other nodes may have other recordings.
    shared: bool,
}

/// List an auction's recordings, from its opening until shortly after its close. The seller sees them in full.
///
/// Recordings are served as HLS and MP4, and those of VP8 play only as MP4. The public list has an `ETag`, and a cache
/// may keep it for a second.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/recordings", tag = "recordings", params(("id" = String, Path)),
    responses((status = 200, body = RecordingList), (status = 304), Problems<404, 503>))]
pub(crate) async fn list(
    State(state): State<Arc<RecordingsState>>,
    AuctionPath(auction): AuctionPath,
    ConfirmedCaller(user): ConfirmedCaller,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let loaded = load(&state, &auction, 0).await?;
    let list = |own| RecordingList {
        items: recording_bodies(&loaded, own),
        shared: state.recordings.is_shared(),
    };
    if loaded.is_own(user.as_ref()) {
        return Ok(axum::Json(list(true)).into_response());
    }
    let body = loaded.public_list.get_or_init(|| PublicJson::encode(&list(false)));
    let mut response = body.as_ref().map_err(Problem::clone)?.respond(&headers);
    // A cache must not give the seller the public list.
    let varies = HeaderValue::from_static("authorization");
    response.headers_mut().append(header::VARY, varies);
    Ok(response)
}

/// The recordings of which the caller may see a part.
pub(super) fn recording_bodies(loaded: &AuctionRecordings, own: bool) -> Vec<RecordingBody> {
    let auction = &loaded.view.id;
    let visible = loaded
        .recordings
        .iter()
        .map(|recording| (recording, loaded.visible_segments(recording, own)));
    let items = visible
        .filter(|(_, segments)| !segments.is_empty())
        .map(|(recording, segments)| {
            let stored = segments.iter().filter(|segment| !segment.missing);
            RecordingBody {
                stream: recording.stream.clone(),
                node: recording.node,
                state: recording.status(now_us()).name(),
                from_ms: segments.first().map_or(0, |segment| segment.start_us / 1_000),
                duration_ms: length_ms(&segments),
                bytes: stored.map(|segment| segment.bytes).sum(),
                lossy: segments.iter().any(|segment| segment.lossy || segment.missing),
                codecs: codecs(recording, &segments),
                playlist: path(auction, &recording.stream, "index.m3u8"),
                hls: hls_plays(recording, &segments),
                file: recording
                    .single_file(&segments, None)
                    .map(|_| path(auction, &recording.stream, ALL)),
            }
        });
    items.collect()
}

fn digest(bytes: impl Iterator<Item = u8>) -> String {
    let bytes: Vec<u8> = bytes.collect();
    let digest = ring::digest::digest(&ring::digest::SHA256, &bytes);
    hex::encode(&digest.as_ref()[..12])
}

fn hls(headers: &HeaderMap, text: String) -> Response {
    const KIND: [(HeaderName, &str); 1] = [(header::CONTENT_TYPE, "application/vnd.apple.mpegurl")];
    let etag = digest(text.bytes());
    let response = if etag_matches(headers, &etag) {
        StatusCode::NOT_MODIFIED.into_response()
    } else {
        (KIND, text).into_response()
    };
    with_cache_headers(response, &etag, "no-cache")
}

/// A malformed id is a 404.
fn parse_auction_id(id: &str) -> Result<AuctionId, Problem> {
    Id::parse(id).ok_or_else(|| Problem::reason(Reason::NotFound))
}

/// Get a recording's HLS playlist, which grows while the stream is live.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/recordings/{stream}/index.m3u8", tag = "recordings",
    params(("id" = String, Path), ("stream" = String, Path)),
    responses((status = 200, body = String, content_type = "application/vnd.apple.mpegurl"), (status = 304),
        Problems<404>))]
pub(crate) async fn playlist(
    State(state): State<Arc<RecordingsState>>,
    Path((id, stream)): Path<(String, String)>,
    ConfirmedCaller(user): ConfirmedCaller,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let loaded = load(&state, &parse_auction_id(&id)?, 0).await?;
    let own = loaded.is_own(user.as_ref());
    let (recording, segments) = loaded.find(&stream, own)?;
    let whole = recording.is_final(&segments, now_us());
    Ok(hls(&headers, recording.playlist(&segments, whole)))
}

/// Get the HLS playlist of the clip of the close.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/recordings/{stream}/sale.m3u8", tag = "recordings",
    params(("id" = String, Path), ("stream" = String, Path)),
    responses((status = 200, body = String, content_type = "application/vnd.apple.mpegurl"), (status = 304),
        Problems<404>))]
pub(crate) async fn sale(
    State(state): State<Arc<RecordingsState>>,
    Path((id, stream)): Path<(String, String)>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let loaded = load(&state, &parse_auction_id(&id)?, 0).await?;
    let clip = loaded.clip().filter(|(recording, _)| recording.stream == stream);
    let (recording, clip) = clip.ok_or_else(|| Problem::edge(EdgeCode::NoRecording))?;
    Ok(hls(&headers, recording.playlist(&clip.segments, clip.complete)))
}

/// Get an immutable fragmented MP4 file from a playlist. `all.mp4` joins all segments.
/// `sale.mp4` is the clip of the close, with the receipt as JSON in its comment tag.
#[utoipa::path(get, path = "/api/v1/auctions/{id}/recordings/{stream}/{file}", tag = "recordings",
    params(("id" = String, Path), ("stream" = String, Path), ("file" = String, Path)),
    responses((status = 200, content_type = "video/mp4"), (status = 206, content_type = "video/mp4"), (status = 304),
        Problems<404, 416>))]
pub(crate) async fn file(
    State(state): State<Arc<RecordingsState>>,
    Path((id, stream, name)): Path<(String, String, String)>,
    ConfirmedCaller(user): ConfirmedCaller,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let auction = parse_auction_id(&id)?;
    let loaded = load(&state, &auction, 0).await?;
    let own = loaded.is_own(user.as_ref());
    let (recording, segments) = loaded.find(&stream, own)?;
    let (parts, cache) = match name.as_str() {
        ALL => (recording.single_file(&segments, None), "no-cache"),
        SALE => {
            let clip = loaded.clip().filter(|(of, _)| of.stream == stream);
            // An unsold auction has a clip but no receipt.
            let metadata = SaleBody::of(&auction, &loaded).and_then(|sale| sale.metadata_box());
            let parts = clip.and_then(|(_, clip)| recording.clip_file(&clip, metadata));
            (parts, "no-cache")
        }
        name if own => (
            recording.part(&segments, name).map(|part| vec![part]),
            "private, max-age=31536000, immutable",
        ),
        name => (
            recording.part(&segments, name).map(|part| vec![part]),
            "public, max-age=31536000, immutable",
        ),
    };
    let parts = parts.ok_or_else(|| Problem::edge(EdgeCode::NoRecording))?;
    let etag = match parts.as_slice() {
        [part] => part.sha256.clone(),
        parts => digest(parts.iter().flat_map(|part| part.sha256.bytes())),
    };
    if etag_matches(&headers, &etag) {
        return Ok(with_cache_headers(
            StatusCode::NOT_MODIFIED.into_response(),
            &etag,
            cache,
        ));
    }
    let size = parts.iter().map(|part| part.bytes).sum();
    let (range, part) = match requested_range(&headers, &etag, size) {
        RangeRequest::Whole => (0..size, false),
        RangeRequest::Part(part) => (part, true),
        RangeRequest::Unsatisfiable => return Ok(range_not_satisfiable(size)),
    };
    let body = read(
        &state,
        loaded.source.clone(),
        stream,
        split_range(&parts, range.clone()),
    )
    .await?;
    Ok(with_cache_headers(
        file_response(body, "video/mp4", size, range, part),
        &etag,
        cache,
    ))
}

/// Streams the parts in order. The first is opened eagerly, so that its failure is an error response and not a broken
/// stream.
async fn read(
    state: &Arc<RecordingsState>,
    auction: AuctionId,
    stream: String,
    parts: Vec<(Source, Range<u64>)>,
) -> Result<Body, Problem> {
    let mut parts = parts.into_iter();
    let Some(first) = parts.next() else {
        return Ok(Body::empty());
    };
    let recordings = state.recordings.clone();
    let open = move |(source, part): (Source, Range<u64>)| {
        let (recordings, auction, stream) = (recordings.clone(), auction.clone(), stream.clone());
        async move {
            match source {
                Source::Stored(name) => recordings.file(&auction, &stream, &name, part).await,
                Source::Generated(bytes) => {
                    let bytes = bytes.slice(part.start as usize..part.end as usize);
                    Ok(stream::iter([Ok(bytes)]).boxed())
                }
            }
        }
    };
    let first = open(first).await.map_err(store_error)?;
    let rest = stream::iter(parts).then(open).map_err(std::io::Error::other);
    Ok(Body::from_stream(first.chain(rest.try_flatten())))
}
