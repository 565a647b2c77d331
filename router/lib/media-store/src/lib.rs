//! Item media: stores resumable uploads of images and videos, and converts them into the renditions that browsers load.
//!
//! ```text
//!   upload chunks --> uploads/ID/OFFSET…  --process-->  items/AUCTION/ID/w320.webp w960.webp …
//!                     (a directory or a bucket)                          index.m3u8 0.m3u8 0_0001.ts …
//! ```
//!
//! Uploaded bytes are never served. Every rendition is re-encoded from decoded pixels, which defeats polyglot files and
//! strips metadata such as GPS positions. An image's decoding cost is checked from its headers before memory is
//! allocated (`decode`, `decode_cost`). Decoders that are not memory-safe run in a `sandbox`: ffmpeg for videos, and
//! `vips` for HEIC, AVIF, CMYK and very large images. [`spawn_ffmpeg`] offers the same sandbox for live audio.
//!
//! An upload's only state is its stored chunks, so it can resume after any failure on any node that shares the store.
//!
//! Authorization and the assignment of jobs to nodes are in `marketplace::item_media`.
//!
//! Log targets start with `goods`, the name that operators' log filters use for this crate.

mod avif;
mod color;
mod container;
mod decode;
mod decode_cost;
mod heif;
mod jpeg;
mod photo;
mod resize;
mod sandbox;
mod store;
mod transcode;
mod vips;

pub use decode::IMAGE_BYTES_MAX;
pub use jpeg::ensure_jpeg;
pub use photo::{shrink, thumbnail};
pub use sandbox::ToolError;
pub use sandbox::streaming::{StreamingProcess, spawn_ffmpeg};
pub use store::erasure::{ErasureCursor, IMPORT_MARKER};
pub use store::presign::{PresignedChunk, PutSigner};
pub use store::{Backup, MediaStore, UploadMeta, content_type};

use serde::{Deserialize, Serialize};

/// Maximum size of an uploaded video in bytes.
pub const VIDEO_BYTES_MAX: u64 = 2 << 30;

/// Names the limit behind a [`ProcessError::code`], if the code stands for one.
#[must_use]
pub fn describe_limit(code: &str) -> Option<String> {
    use transcode::input::{DURATION_MAX_S, FRAME_PIXELS_MAX, SIDE_MAX};
    match code {
        "too_large" => Some(format!(
            "an image may have at most {} megapixels and {} pixels a side, and a video at most {SIDE_MAX}x{} pixels",
            decode::PIXELS_MAX / 1_000_000,
            decode::SIDE_MAX,
            FRAME_PIXELS_MAX / SIDE_MAX,
        )),
        "too_long" => Some(format!("a video may last at most {DURATION_MAX_S} seconds")),
        _ => None,
    }
}

/// Runs ffmpeg and vips in the sandbox, under the writable directory `scratch`. Returns the name of each, with the
/// reason if it fails.
pub async fn check_tools(scratch: &std::path::Path) -> [(&'static str, Result<(), String>); 2] {
    [
        ("ffmpeg", sandbox::FFMPEG.ready(scratch).await),
        ("vips", sandbox::VIPS.ready(scratch).await),
    ]
}

/// Like [`check_tools`], for ffmpeg alone.
///
/// # Errors
/// The reason why ffmpeg does not run in the sandbox.
#[erased::boxed]
pub async fn check_ffmpeg(scratch: &std::path::Path) -> Result<(), ToolError> {
    sandbox::FFMPEG.probe(scratch).await
}

/// Why an upload could not be processed. Shown to the seller.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{code}")]
pub struct ProcessError {
    /// Reason code, translated by `web/src/i18n`.
    pub code: String,
    /// Whether the failure is permanent, so that a retry would not help.
    pub permanent: bool,
}

impl ProcessError {
    fn permanent(reason: &str) -> ProcessError {
        ProcessError {
            code: reason.into(),
            permanent: true,
        }
    }

    /// A failure of this node rather than of the file. It may succeed later or on another node. Logs the cause.
    fn transient(reason: impl std::fmt::Display) -> ProcessError {
        tracing::warn!(target: "goods", %reason, "media processing failed with a transient error");
        ProcessError {
            code: "trouble".into(),
            permanent: false,
        }
    }
}

/// What a client needs to display a processed image or video.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MediaInfo {
    /// Width of the largest rendition.
    pub w: u32,
    /// Height of the largest rendition.
    pub h: u32,
    /// Widths of the renditions, each stored as `wWIDTH.webp`. For a video, these are its poster's.
    pub sizes: Vec<u32>,
    /// A tiny placeholder image as a `data:` URL, shown while a rendition loads.
    pub blur: String,
    /// Duration of a video, which is played from `index.m3u8`. `None` for an image.
    #[serde(rename = "film_ms", default, skip_serializing_if = "Option::is_none")]
    pub duration_ms: Option<u64>,
}

/// The type of an upload, detected from its magic bytes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MediaKind {
    /// JPEG, PNG, GIF, WebP, HEIC or AVIF.
    Image,
    /// MP4, QuickTime, WebM or Matroska.
    Video,
}

/// Number of leading bytes that [`sniff`] needs.
pub const SNIFF_BYTES: usize = 16;

/// Detects a file's type from its first bytes. `None` if the type is not supported.
#[must_use]
pub fn sniff(first: &[u8]) -> Option<MediaKind> {
    let is = |at: usize, magic: &[u8]| first.get(at..at + magic.len()) == Some(magic);
    let image =
        is(0, b"\xff\xd8\xff") || is(0, b"\x89PNG\r\n\x1a\n") || is(0, b"GIF8") || is(0, b"RIFF") && is(8, b"WEBP");
    let video = is(4, b"ftyp") || is(0, &container::MATROSKA_MAGIC);
    if image || heif::is_heif(first) {
        Some(MediaKind::Image)
    } else {
        video.then_some(MediaKind::Video)
    }
}

/// Converts a complete upload into renditions and stores them under its auction. `on_progress` receives the progress in
/// parts per million.
///
/// # Errors
/// [`ProcessError`] says whether the file was rejected or the job can be retried.
pub async fn process(
    store: &MediaStore,
    upload: &str,
    auction: &str,
    kind: MediaKind,
    on_progress: impl Fn(u32) + Send + Sync,
) -> Result<MediaInfo, ProcessError> {
    let renditions = match kind {
        MediaKind::Image => photo::render_upload(store, upload).await?,
        MediaKind::Video => {
            let dir = store.scratch_dir().map_err(ProcessError::transient)?;
            store
                .download(upload, &dir.path().join("in"))
                .await
                .map_err(ProcessError::transient)?;
            transcode::to_hls(store, auction, upload, dir.path(), on_progress).await?
        }
    };
    for (name, bytes) in renditions.files {
        store
            .put(auction, upload, &name, bytes)
            .await
            .map_err(ProcessError::transient)?;
    }
    if let Some(avif_input) = renditions.avif_input {
        avif::spawn_encode(store, auction, upload, avif_input);
    }
    // The caller now marks the media as ready, and a restore to any later moment needs its files.
    store.flush_backup(auction, upload).await;
    Ok(renditions.info)
}

/// Image renditions to be stored, by file name, and their description.
struct Renditions {
    files: Vec<(String, bytes::Bytes)>,
    /// Input for the background AVIF encoding, if the image qualifies.
    avif_input: Option<avif::AvifInput>,
    info: MediaInfo,
}

#[cfg(test)]
mod tests;
