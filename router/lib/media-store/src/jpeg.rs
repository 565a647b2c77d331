//! JPEG renditions for link previews, because many crawlers cannot read WebP.
//!
//! Few images are ever shared, so a JPEG is converted from its WebP rendition on first use, and then stored.

use crate::{MediaStore, ProcessError, decode, photo::blocking};
use bytes::Bytes;
use futures_util::TryStreamExt as _;
use image::{Pixel as _, RgbImage, Rgba, codecs::jpeg::JpegEncoder};
use tokio::sync::Semaphore;

/// Anyone can cause a conversion, so only small renditions are converted, one at a time.
const WIDTH_MAX: u32 = 960;
static CONVERSION_SLOT: Semaphore = Semaphore::const_new(1);
const QUALITY: u8 = 85;

/// Stores `wWIDTH.jpg` unless it exists. Returns false if the image has no such rendition, or was deleted.
///
/// # Errors
/// Fails if the store does, or if the WebP rendition is corrupt.
#[erased::boxed]
pub async fn ensure_jpeg(store: &MediaStore, auction: &str, media_id: &str, width: u32) -> Result<bool, ProcessError> {
    let (webp, jpeg) = (format!("w{width}.webp"), format!("w{width}.jpg"));
    let (webp, jpeg) = (webp.as_str(), jpeg.as_str());
    let size = move |name| async move {
        store
            .size(auction, media_id, name)
            .await
            .map_err(ProcessError::transient)
    };
    let Some(webp_size) = size(webp).await?.filter(|_| width <= WIDTH_MAX) else {
        return Ok(false);
    };
    if size(jpeg).await?.is_some() {
        return Ok(true);
    }
    let permit = CONVERSION_SLOT.acquire().await;
    // Crawlers arrive together, so the previous holder has often converted the same image.
    if size(jpeg).await?.is_some() {
        return Ok(true);
    }
    let chunks = store.read(auction, media_id, webp, 0..webp_size).await;
    let chunks = chunks
        .map_err(ProcessError::transient)?
        .try_collect::<Vec<Bytes>>()
        .await;
    let source = chunks.map_err(ProcessError::transient)?.concat();
    // The thread holds the permit, because it keeps running if the request is canceled.
    let (converted, _permit) = blocking(move || Ok((convert(&source)?, permit))).await?;
    let put = store.put(auction, media_id, jpeg, converted).await;
    put.map_err(ProcessError::transient)?;
    // If the image was deleted meanwhile, delete what was just written too.
    let is_deleted = size(webp).await?.is_none();
    if is_deleted {
        let deleted = store.delete_media(auction, media_id).await;
        deleted.map_err(ProcessError::transient)?;
    }
    Ok(!is_deleted)
}

/// JPEG has no transparency, so the image is drawn on white.
fn convert(webp: &[u8]) -> Result<Bytes, ProcessError> {
    let source = decode::decode(webp)?.pixels.into_rgba8();
    let opaque = RgbImage::from_fn(source.width(), source.height(), |x, y| {
        let mut pixel = Rgba([u8::MAX; 4]);
        pixel.blend(source.get_pixel(x, y));
        pixel.to_rgb()
    });
    let mut jpeg = Vec::new();
    let encoded = JpegEncoder::new_with_quality(&mut jpeg, QUALITY).encode_image(&opaque);
    encoded.map_err(ProcessError::transient)?;
    Ok(jpeg.into())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn colours_are_kept_and_transparency_becomes_white() {
        for (source, expected) in [([200, 20, 20, 255], [200, 20, 20]), ([0; 4], [255; 3])] {
            let webp = webp::Encoder::from_rgba(&source.repeat(64), 8, 8).encode_lossless();
            let jpeg = image::load_from_memory(&convert(&webp).unwrap()).unwrap().into_rgb8();
            let pixel = jpeg.get_pixel(4, 4).0;
            assert!(pixel.iter().zip(expected).all(|(a, b)| a.abs_diff(b) < 5), "{pixel:?}");
        }
    }
}
