//! Finds the file that a request names in a window.

use crate::hls::playlist::{MediaPlaylist, MultivariantPlaylist};
use crate::hls::resource::Resource;
use crate::hls::window::Window;
use crate::hls::{HlsError, HlsFile, HlsRequest};
use bytes::Bytes;
use std::time::Duration;

/// Short, because the next stream may have other renditions.
const INDEX_MAX_AGE: Duration = Duration::from_secs(1);
const BLOCKING_MAX_AGE: Duration = Duration::from_secs(12);
const MEDIA_MAX_AGE: Duration = Duration::from_secs(3_600);
/// A player keeps requesting its rendition after the seller has reconnected with fewer layers.
const RENDITIONS_MAX: usize = 8;

pub(super) fn index(window: &Window) -> HlsFile {
    HlsFile {
        body: MultivariantPlaylist { window }.to_string().into(),
        max_age: INDEX_MAX_AGE,
    }
}

/// The requested file, or `None` if the request must be held.
pub(in crate::hls) fn respond(
    window: &Window,
    resource: Resource,
    request: &HlsRequest,
) -> Result<Option<HlsFile>, HlsError> {
    let body = match resource {
        Resource::Playlist(rendition) | Resource::Segment(rendition, _) | Resource::Part(rendition, _)
            if rendition >= RENDITIONS_MAX.max(window.variants.len()) =>
        {
            return Err(HlsError::NotFound);
        }
        Resource::Playlist(rendition) => return media_playlist(window, rendition, request),
        Resource::Init(number) => Some(window.init_bytes(number).ok_or(HlsError::NotFound)?),
        Resource::Segment(rendition, msn) => {
            let chunks = window.segment_chunks(rendition, msn).ok_or(HlsError::NotFound)?;
            Some(Bytes::from(chunks.concat()))
        }
        Resource::Part(rendition, number) => window.part_bytes(rendition, number)?,
    };
    Ok(body.map(|body| HlsFile {
        body,
        max_age: MEDIA_MAX_AGE,
    }))
}

fn media_playlist(window: &Window, rendition: usize, request: &HlsRequest) -> Result<Option<HlsFile>, HlsError> {
    let (is_ready, max_age) = match (request.msn, request.part) {
        (Some(msn), part) => (window.has_reached(msn, part)?, BLOCKING_MAX_AGE),
        (None, Some(_)) => return Err(HlsError::BadRequest("_HLS_part needs _HLS_msn".to_owned())),
        // A client that follows preload hints would take a stale playlist's hint and play that part twice.
        (None, None) => (true, Duration::ZERO),
    };
    Ok((is_ready && window.is_playable()).then(|| HlsFile {
        body: MediaPlaylist { window, rendition }.to_string().into(),
        max_age,
    }))
}
