//! Pictures: decoded within bounds that their header is held against, turned upright, made smaller, written anew.

use crate::{Failed, Made, Shown, avif::Plain, decode_cost};
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use fast_image_resize::{FilterType, ResizeAlg, ResizeOptions, Resizer};
use image::{DynamicImage, ImageDecoder, ImageError, ImageFormat, ImageReader, Limits, metadata::Orientation};
use std::io::Cursor;
use tokio::sync::Semaphore;

/// Largest file, bytes.
pub const PICTURE_MAX: u64 = 30 << 20;
/// Most pixels, and longest side: what cameras of this decade make, and some more. A WebP has no longer one.
const PIXELS_MAX: u64 = 65_000_000;
const SIDE_MAX: u32 = 16_383;
/// Most memory for one, bytes: the largest photo takes three a pixel, and six while its scans are added up.
pub(crate) const BYTES_MAX: u64 = 9 * PIXELS_MAX;
/// The same for what a PNG says beside its picture: profiles and texts, which may be packed a thousandfold.
const WORDS_MAX: u64 = 16 << 20;
/// Most pixels that are gone over, one that comes in many scans counted as often. Cameras make ten of them.
const WORK_MAX: u64 = 20 * PIXELS_MAX;
/// Widths that are made, the largest first.
const WIDTHS: [u32; 3] = [1_920, 960, 320];
const QUALITY: f32 = 80.0;
/// From 0, the fastest, to 6, the smallest.
const EFFORT: i32 = 2;
/// Width and most rows of what is seen at once: it stands in a shard's log.
const BLUR: (u32, u32) = (16, 48);
/// Pictures that are decoded at a time.
static AT_ONCE: Semaphore = Semaphore::const_new(2);

/// Makes all sizes of a picture.
pub(crate) async fn make(bytes: Bytes) -> Result<Made, Failed> {
    // Never closed; a permit that isn't given is nothing to fail for.
    let _turn = AT_ONCE.acquire().await.ok();
    // A decoder that panics is one that refuses.
    let made = tokio::task::spawn_blocking(move || make_here(&bytes)).await;
    made.unwrap_or_else(|_| Err(Failed::for_good("damaged")))
}

/// The same on the caller's thread.
pub(crate) fn make_here(bytes: &[u8]) -> Result<Made, Failed> {
    sizes(&decode(bytes)?)
}

fn decode(bytes: &[u8]) -> Result<DynamicImage, Failed> {
    let (damaged, too_large) = (|| Failed::for_good("damaged"), || Failed::for_good("too_large"));
    let no = |error| match error {
        ImageError::Limits(_) => too_large(),
        _ => damaged(),
    };
    let taken = [ImageFormat::Jpeg, ImageFormat::Png, ImageFormat::Gif, ImageFormat::WebP];
    let format = image::guess_format(bytes).ok().filter(|format| taken.contains(format));
    let format = format.ok_or_else(|| Failed::for_good("kind"))?;
    let (bytes, claims) = decode_cost::read(format, bytes).ok_or_else(damaged)?;
    let mut reader = ImageReader::with_format(Cursor::new(bytes), format);
    reader.limits(at_most(WORDS_MAX));
    let mut decoder = reader.into_decoder().map_err(no)?;
    // Nothing of it is in memory yet.
    let (w, h) = decoder.dimensions();
    if w == 0 || h == 0 {
        return Err(damaged());
    }
    let pixels = claims.pixels.max(u64::from(w) * u64::from(h));
    if w.max(h) > SIDE_MAX || pixels > PIXELS_MAX || pixels * claims.passes > WORK_MAX {
        return Err(too_large());
    }
    // While it is turned there are two of it.
    let whole = decoder.total_bytes();
    let left = BYTES_MAX.checked_sub(whole + whole.max(claims.beside * pixels));
    decoder.set_limits(at_most(left.ok_or_else(too_large)?)).map_err(no)?;
    let turned = decoder.orientation().unwrap_or(Orientation::NoTransforms);
    let mut picture = DynamicImage::from_decoder(decoder).map_err(no)?;
    picture.apply_orientation(turned);
    Ok(picture)
}

/// What a decoder may take for itself, bytes.
fn at_most(bytes: u64) -> Limits {
    let mut limits = Limits::no_limits();
    limits.max_alloc = Some(bytes);
    limits
}

fn sizes(picture: &DynamicImage) -> Result<Made, Failed> {
    let (w, h) = (picture.width(), picture.height());
    let mut widths: Vec<u32> = WIDTHS.into_iter().filter(|width| *width < w).collect();
    if widths.len() < WIDTHS.len() {
        widths.insert(0, w);
    }
    let mut resizer = Resizer::new();
    let mut scaled = |from: &DynamicImage, width: u32, rows_max: u32| {
        let height = (u64::from(h) * u64::from(width)).div_ceil(u64::from(w));
        let height = u32::try_from(height).unwrap_or(rows_max).clamp(1, rows_max);
        let mut to = DynamicImage::new(width, height, from.color());
        let how = ResizeOptions::new().resize_alg(ResizeAlg::Convolution(FilterType::CatmullRom));
        resizer.resize(from, &mut to, &how).map_err(Failed::for_now)?;
        Ok::<_, Failed>(to)
    };
    let (mut files, mut made) = (Vec::new(), Vec::<DynamicImage>::new());
    for width in &widths {
        // Each of the one before: the first costs most.
        let next = if *width == w {
            picture.clone()
        } else {
            scaled(made.last().unwrap_or(picture), *width, SIDE_MAX)?
        };
        files.push((format!("w{width}.webp"), encode(&next)?));
        made.push(next);
    }
    let small = scaled(made.last().unwrap_or(picture), BLUR.0.min(w), BLUR.1)?;
    let blur = format!("data:image/webp;base64,{}", STANDARD.encode(encode(&small)?));
    let largest = widths.first().copied().unwrap_or(w);
    widths.reverse();
    Ok(Made {
        files,
        plain: Plain::of(&made),
        shown: Shown {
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

fn encode(picture: &DynamicImage) -> Result<Bytes, Failed> {
    let mut config = webp::WebPConfig::new().map_err(|()| Failed::for_now("webp: no configuration"))?;
    (config.quality, config.method) = (QUALITY, EFFORT);
    let (w, h) = (picture.width(), picture.height());
    let encoded = if picture.color().has_alpha() {
        webp::Encoder::from_rgba(&picture.to_rgba8(), w, h).encode_advanced(&config)
    } else {
        webp::Encoder::from_rgb(&picture.to_rgb8(), w, h).encode_advanced(&config)
    };
    let encoded = encoded.map_err(|error| Failed::for_now(format!("webp: {error:?}")))?;
    Ok(Bytes::copy_from_slice(&encoded))
}
