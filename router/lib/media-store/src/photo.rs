//! The image pipeline: chooses a decoder, and limits how many images are in memory at once.

use crate::{
    IMAGE_BYTES_MAX, MediaStore, ProcessError, Renditions,
    color::Cicp,
    decode::{self, DecoderChoice, VipsInput},
    resize, sandbox, vips,
};
use bytes::Bytes;
use tokio::sync::Semaphore;

/// Limits how many images are decoded concurrently. It is never closed, so acquiring cannot fail.
static DECODE_SLOTS: Semaphore = Semaphore::const_new(2);

/// Produces all renditions of an uploaded image.
pub(crate) async fn render_upload(store: &MediaStore, upload: &str) -> Result<Renditions, ProcessError> {
    let _permit = DECODE_SLOTS.acquire().await.ok();
    let bytes = store.read_upload(upload, IMAGE_BYTES_MAX).await;
    let bytes = bytes.map_err(ProcessError::transient)?;
    let file = bytes.clone();
    let input = match blocking(move || decode::choose_decoder(&file)).await? {
        DecoderChoice::Vips(input) if input != VipsInput::Cmyk || can_convert_cmyk(store).await => input,
        _ => return blocking(move || render_blocking(&bytes, None)).await,
    };
    let dir = store.scratch_dir().map_err(ProcessError::transient)?;
    let (png, cicp) = vips::to_png(dir.path(), bytes, input).await?;
    blocking(move || render_blocking(&png, cicp)).await
}

/// Produces all renditions of an image that can be decoded in this process, such as a video's poster.
pub(crate) async fn render(bytes: Bytes) -> Result<Renditions, ProcessError> {
    let _permit = DECODE_SLOTS.acquire().await.ok();
    blocking(move || render_blocking(&bytes, None)).await
}

/// Crops an image around its center to exactly `width` by `height` pixels, and encodes it as WebP without metadata.
///
/// # Errors
/// Fails unless it is a JPEG, PNG, GIF or WebP image that can be decoded in this process.
#[erased::boxed]
pub async fn thumbnail(bytes: Bytes, width: u32, height: u32) -> Result<Bytes, ProcessError> {
    let permit = DECODE_SLOTS.acquire().await.ok();
    // The thread holds the permit, because it keeps running if the request is canceled.
    blocking(move || {
        let _permit = permit;
        let image = decode::decode(&bytes)?;
        resize::fill_and_encode(&image.pixels, image.profile.as_ref(), width, height)
    })
    .await
}

/// Like [`thumbnail`], but keeps the whole image, within `side_max` pixels a side and `bytes_max` bytes.
///
/// # Errors
/// Fails unless it is a JPEG, PNG, GIF or WebP image that can be decoded in this process.
#[erased::boxed]
pub async fn shrink(bytes: Bytes, side_max: u32, bytes_max: usize) -> Result<Bytes, ProcessError> {
    let permit = DECODE_SLOTS.acquire().await.ok();
    blocking(move || {
        let _permit = permit;
        let image = decode::decode(&bytes)?;
        resize::fit_and_encode(&image.pixels, image.profile.as_ref(), side_max, bytes_max)
    })
    .await
}

/// Like [`render`], on the caller's thread. `cicp` describes an image that has no ICC profile.
pub(crate) fn render_blocking(bytes: &[u8], cicp: Option<Cicp>) -> Result<Renditions, ProcessError> {
    let image = decode::decode(bytes)?;
    let profile = image.profile.or_else(|| cicp?.profile());
    resize::scale_and_encode(image.pixels, profile.as_ref())
}

async fn can_convert_cmyk(store: &MediaStore) -> bool {
    let ready = sandbox::VIPS.ready(store.scratch_root()).await;
    if let Err(reason) = &ready {
        tracing::warn!(target: "goods::photo", %reason, "converting a CMYK image without its colour profile");
    }
    ready.is_ok()
}

/// Runs a decoder on a blocking thread. A panic counts as a corrupt file.
pub(crate) async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, ProcessError> + Send + 'static,
) -> Result<T, ProcessError> {
    let result = erased::spawn_blocking(work).await;
    result.unwrap_or_else(|_| Err(ProcessError::permanent("damaged")))
}
