//! Image renditions: decodes an upload within memory and CPU limits, applies its EXIF orientation, scales it down and
//! encodes it as WebP.

use crate::{MediaInfo, ProcessError, Renditions, avif::AvifInput, decode_cost};
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use fast_image_resize::{FilterType, ResizeAlg, ResizeOptions, Resizer};
use image::{DynamicImage, ImageDecoder, ImageError, ImageFormat, ImageReader, Limits, metadata::Orientation};
use std::io::Cursor;
use tokio::sync::Semaphore;

/// Maximum size of an uploaded image in bytes.
pub const IMAGE_BYTES_MAX: u64 = 30 << 20;
/// Maximum pixel count and side length. These cover current cameras, and the side length is WebP's own limit.
const PIXELS_MAX: u64 = 65_000_000;
const SIDE_MAX: u32 = 16_383;
/// Memory limit for one image. The largest photo takes 3 bytes per pixel, plus 6 for the coefficients of a progressive
/// JPEG.
pub(crate) const BYTES_MAX: u64 = 9 * PIXELS_MAX;
/// Memory limit for a PNG's ICC profile and text chunks, which can be compressed a thousandfold.
const METADATA_BYTES_MAX: u64 = 16 << 20;
/// Limit on pixels times scans, which bounds decoding time. Cameras write about ten scans.
const SCANNED_PIXELS_MAX: u64 = 20 * PIXELS_MAX;
/// Rendition widths, largest first.
const WIDTHS: [u32; 3] = [1_920, 960, 320];
const QUALITY: f32 = 80.0;
/// libwebp's `method`, from 0 (fastest) to 6 (smallest).
const EFFORT: i32 = 2;
/// Width and maximum height of the placeholder image. It is tiny because it is stored in the shard's log.
const PLACEHOLDER_SIZE: (u32, u32) = (16, 48);
/// Limits how many images are decoded concurrently.
static DECODE_SLOTS: Semaphore = Semaphore::const_new(2);

/// Produces all renditions of an image on a blocking thread.
pub(crate) async fn render(bytes: Bytes) -> Result<Renditions, ProcessError> {
    // The semaphore is never closed, so this cannot fail.
    let _permit = DECODE_SLOTS.acquire().await.ok();
    // A decoder panic counts as a corrupt file.
    let result = tokio::task::spawn_blocking(move || render_blocking(&bytes)).await;
    result.unwrap_or_else(|_| Err(ProcessError::permanent("damaged")))
}

/// Like [`render`], on the caller's thread.
pub(crate) fn render_blocking(bytes: &[u8]) -> Result<Renditions, ProcessError> {
    scale_and_encode(&decode(bytes)?)
}

fn decode(bytes: &[u8]) -> Result<DynamicImage, ProcessError> {
    let (damaged, too_large) = (
        || ProcessError::permanent("damaged"),
        || ProcessError::permanent("too_large"),
    );
    let classify = |error| match error {
        ImageError::Limits(_) => too_large(),
        _ => damaged(),
    };
    let supported = [ImageFormat::Jpeg, ImageFormat::Png, ImageFormat::Gif, ImageFormat::WebP];
    let format = image::guess_format(bytes)
        .ok()
        .filter(|format| supported.contains(format));
    let format = format.ok_or_else(|| ProcessError::permanent("kind"))?;
    let (bytes, cost) = decode_cost::estimate(format, bytes).ok_or_else(damaged)?;
    let mut reader = ImageReader::with_format(Cursor::new(bytes), format);
    reader.limits(alloc_limit(METADATA_BYTES_MAX));
    let mut decoder = reader.into_decoder().map_err(classify)?;
    // Only the header has been read so far.
    let (w, h) = decoder.dimensions();
    if w == 0 || h == 0 {
        return Err(damaged());
    }
    let pixels = cost.pixels.max(u64::from(w) * u64::from(h));
    if w.max(h) > SIDE_MAX || pixels > PIXELS_MAX || pixels * cost.passes > SCANNED_PIXELS_MAX {
        return Err(too_large());
    }
    // Rotation needs a second copy of the image.
    let image_bytes = decoder.total_bytes();
    let remaining = BYTES_MAX.checked_sub(image_bytes + image_bytes.max(cost.extra_bytes_per_pixel * pixels));
    decoder
        .set_limits(alloc_limit(remaining.ok_or_else(too_large)?))
        .map_err(classify)?;
    let orientation = decoder.orientation().unwrap_or(Orientation::NoTransforms);
    let mut decoded = DynamicImage::from_decoder(decoder).map_err(classify)?;
    decoded.apply_orientation(orientation);
    Ok(decoded)
}

/// Decoder limits that allow `bytes` of allocations.
fn alloc_limit(bytes: u64) -> Limits {
    let mut limits = Limits::no_limits();
    limits.max_alloc = Some(bytes);
    limits
}

fn scale_and_encode(decoded: &DynamicImage) -> Result<Renditions, ProcessError> {
    let (w, h) = (decoded.width(), decoded.height());
    let mut widths: Vec<u32> = WIDTHS.into_iter().filter(|width| *width < w).collect();
    if widths.len() < WIDTHS.len() {
        widths.insert(0, w);
    }
    let mut resizer = Resizer::new();
    let mut scaled = |from: &DynamicImage, width: u32, height_max: u32| {
        let height = (u64::from(h) * u64::from(width)).div_ceil(u64::from(w));
        let height = u32::try_from(height).unwrap_or(height_max).clamp(1, height_max);
        let mut to = DynamicImage::new(width, height, from.color());
        let options = ResizeOptions::new().resize_alg(ResizeAlg::Convolution(FilterType::CatmullRom));
        resizer
            .resize(from, &mut to, &options)
            .map_err(ProcessError::transient)?;
        Ok::<_, ProcessError>(to)
    };
    let (mut files, mut images) = (Vec::new(), Vec::<DynamicImage>::new());
    for width in &widths {
        // Scale each rendition from the previous one, so that only the first reads the full image.
        let next = if *width == w {
            decoded.clone()
        } else {
            scaled(images.last().unwrap_or(decoded), *width, SIDE_MAX)?
        };
        files.push((format!("w{width}.webp"), encode(&next)?));
        images.push(next);
    }
    let placeholder = scaled(
        images.last().unwrap_or(decoded),
        PLACEHOLDER_SIZE.0.min(w),
        PLACEHOLDER_SIZE.1,
    )?;
    let blur = format!("data:image/webp;base64,{}", STANDARD.encode(encode(&placeholder)?));
    let largest = widths.first().copied().unwrap_or(w);
    widths.reverse();
    Ok(Renditions {
        files,
        avif_input: AvifInput::new(&images),
        info: MediaInfo {
            w: largest,
            h: u32::try_from(u64::from(h) * u64::from(largest) / u64::from(w))
                .unwrap_or(h)
                .max(1),
            sizes: widths,
            blur,
            film_ms: None,
        },
    })
}

fn encode(decoded: &DynamicImage) -> Result<Bytes, ProcessError> {
    let mut config = webp::WebPConfig::new()
        .map_err(|()| ProcessError::transient("webp: cannot create the encoder configuration"))?;
    (config.quality, config.method) = (QUALITY, EFFORT);
    let (w, h) = (decoded.width(), decoded.height());
    let encoded = if decoded.color().has_alpha() {
        webp::Encoder::from_rgba(&decoded.to_rgba8(), w, h).encode_advanced(&config)
    } else {
        webp::Encoder::from_rgb(&decoded.to_rgb8(), w, h).encode_advanced(&config)
    };
    let encoded = encoded.map_err(|error| ProcessError::transient(format!("webp: {error:?}")))?;
    Ok(Bytes::copy_from_slice(&encoded))
}
