//! Image renditions: scales a decoded image down, converts it to sRGB and encodes it as WebP.

use crate::{MediaInfo, ProcessError, Renditions, avif::AvifInput, color};
use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use fast_image_resize::{
    FilterType, IntoImageView, IntoImageViewMut, PixelTrait, ResizeAlg, ResizeError, ResizeOptions, Resizer,
    pixels::{U8, U8x2, U8x3, U8x4},
};
use image::DynamicImage;
use moxcms::ColorProfile;

/// Maximum width of a rendition.
pub(crate) const WIDTH_MAX: u32 = 1_920;
/// Maximum height of a rendition, which is WebP's limit. It is far above the width so that text in a tall image stays
/// readable.
pub(crate) const HEIGHT_MAX: u32 = 16_383;
/// Widths of the smaller renditions, largest first.
const SMALLER_WIDTHS: [u32; 2] = [960, 320];
const QUALITY: f32 = 80.0;
/// libwebp's `method`, from 0 (fastest) to 6 (smallest).
const EFFORT: i32 = 2;
/// Width and maximum height of the placeholder image. It is tiny because it is stored in the shard's log.
const PLACEHOLDER_SIZE: (u32, u32) = (16, 48);

/// Produces all renditions of an image whose colours are in `profile`, or else in sRGB.
pub(crate) fn scale_and_encode(
    source: DynamicImage,
    profile: Option<&ColorProfile>,
) -> Result<Renditions, ProcessError> {
    let (w, h) = (source.width(), source.height());
    let fitting_width = u64::from(w) * u64::from(HEIGHT_MAX) / u64::from(h);
    let largest_width = u32::try_from(fitting_width).unwrap_or(w).clamp(1, w.min(WIDTH_MAX));
    let mut resizer = Resizer::new();
    let mut scaled = |from: &DynamicImage, width: u32, height_max: u32| {
        let height = (u64::from(h) * u64::from(width)).div_ceil(u64::from(w));
        let height = u32::try_from(height).unwrap_or(height_max).clamp(1, height_max);
        let mut to = DynamicImage::new(width, height, from.color());
        let options = ResizeOptions::new().resize_alg(ResizeAlg::Convolution(FilterType::CatmullRom));
        resize(&mut resizer, from, &mut to, &options)?;
        Ok::<_, ProcessError>(to)
    };
    let mut largest = source;
    if largest_width < w || h > HEIGHT_MAX {
        largest = scaled(&largest, largest_width, HEIGHT_MAX)?;
    }
    // Converting after scaling touches far fewer pixels.
    if let Some(converted) = profile.and_then(|profile| color::to_srgb(&largest, profile)) {
        largest = converted;
    }
    // Each rendition is scaled from the previous one.
    let mut images = vec![largest];
    for width in SMALLER_WIDTHS.into_iter().filter(|width| *width < largest_width) {
        let next = scaled(&images[images.len() - 1], width, HEIGHT_MAX)?;
        images.push(next);
    }
    let smallest = &images[images.len() - 1];
    let placeholder = scaled(smallest, PLACEHOLDER_SIZE.0.min(w), PLACEHOLDER_SIZE.1)?;
    let mut files = Vec::new();
    for image in &images {
        files.push((format!("w{}.webp", image.width()), encode(image)?));
    }
    Ok(Renditions {
        files,
        avif_input: AvifInput::new(&images),
        info: MediaInfo {
            w: largest_width,
            h: u32::try_from(u64::from(h) * u64::from(largest_width) / u64::from(w))
                .unwrap_or(h)
                .clamp(1, HEIGHT_MAX),
            sizes: images.iter().rev().map(DynamicImage::width).collect(),
            blur: format!("data:image/webp;base64,{}", STANDARD.encode(encode(&placeholder)?)),
            duration_ms: None,
        },
    })
}

/// Scales and crops an image to fill `width` by `height` pixels.
pub(crate) fn fill_and_encode(
    source: &DynamicImage,
    profile: Option<&ColorProfile>,
    width: u32,
    height: u32,
) -> Result<Bytes, ProcessError> {
    let mut filled = DynamicImage::new(width, height, source.color());
    let options = ResizeOptions::new()
        .resize_alg(ResizeAlg::Convolution(FilterType::CatmullRom))
        .fit_into_destination(None);
    resize(&mut Resizer::new(), source, &mut filled, &options)?;
    let converted = profile.and_then(|profile| color::to_srgb(&filled, profile));
    encode(&converted.unwrap_or(filled))
}

/// Scales an image down until no side exceeds `side_max`, and further until its file has at most `bytes_max` bytes.
pub(crate) fn fit_and_encode(
    source: &DynamicImage,
    profile: Option<&ColorProfile>,
    side_max: u32,
    bytes_max: usize,
) -> Result<Bytes, ProcessError> {
    let longest = source.width().max(source.height());
    let mut side = longest.min(side_max);
    while side > 0 {
        let scaled = |length: u32| (length.saturating_mul(side) / longest).max(1);
        let file = fill_and_encode(source, profile, scaled(source.width()), scaled(source.height()))?;
        if file.len() <= bytes_max {
            return Ok(file);
        }
        side = side * 3 / 4;
    }
    Err(ProcessError::permanent("too_large"))
}

/// `Resizer::resize` would compile the filters for thirteen pixel types, and `decode` produces only four.
fn resize(
    resizer: &mut Resizer,
    from: &DynamicImage,
    to: &mut DynamicImage,
    options: &ResizeOptions,
) -> Result<(), ProcessError> {
    fn typed<P: PixelTrait>(
        resizer: &mut Resizer,
        from: &DynamicImage,
        to: &mut DynamicImage,
        options: &ResizeOptions,
    ) -> Result<(), ResizeError> {
        let views = from.image_view::<P>().zip(to.image_view_mut::<P>());
        let (from, mut to) = views.ok_or(ResizeError::PixelTypesAreDifferent)?;
        resizer.resize_typed(&from, &mut to, options)
    }
    let resize = match from.color().channel_count() {
        1 => typed::<U8>,
        2 => typed::<U8x2>,
        3 => typed::<U8x3>,
        _ => typed::<U8x4>,
    };
    resize(resizer, from, to, options).map_err(ProcessError::transient)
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_noisy_image_shrinks_to_its_byte_limit_and_keeps_its_shape() {
        let noise =
            |x: u32, y: u32| image::Luma([(x * 401 + y).wrapping_pow(3).wrapping_mul(0x9e37_79b1).to_be_bytes()[0]]);
        let source = DynamicImage::from(image::GrayImage::from_fn(400, 200, noise));
        let fit = |side_max, bytes_max| {
            let file = fit_and_encode(&source, None, side_max, bytes_max).unwrap();
            let pixels = crate::decode::decode(&file).unwrap().pixels;
            assert!(file.len() <= bytes_max && pixels.width() / 2 == pixels.height());
            pixels.width()
        };
        assert_eq!([fit(800, usize::MAX), fit(300, usize::MAX)], [400, 300]);
        assert!(fit(300, 4_000) < 300);
    }
}
