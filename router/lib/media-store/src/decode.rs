//! Checks an image's headers against the limits, chooses its decoder, and decodes common images in this process.
//!
//! The decoders here are memory-safe, but hold the whole image in memory. Larger images, and formats that have no such
//! decoder, are left to `vips`.

use crate::{ProcessError, color::Cicp, container, decode_cost, heif};
use image::{DynamicImage, ImageDecoder, ImageError, ImageFormat, ImageReader, Limits, metadata::Orientation};
use moxcms::ColorProfile;
use std::io::Cursor;

/// Maximum size of an uploaded image in bytes. A 200-megapixel JPEG takes about half of it.
pub const IMAGE_BYTES_MAX: u64 = 100 << 20;
pub(crate) const PIXELS_MAX: u64 = 250_000_000;
/// Maximum width or height. WebP's maximum height is half of this, so a tall image keeps at least half its resolution.
pub(crate) const SIDE_MAX: u32 = 32_766;
/// Limit on a JPEG's scans at the maximum pixel count, which bounds decoding time. Cameras write about ten.
const PASSES_MAX: u64 = 20;
/// Most pixels that are decoded in this process.
const IN_PROCESS_PIXELS_MAX: u64 = 65_000_000;
/// Memory limit for decoding one image in this process. A photo takes 3 bytes per pixel, plus 6 for the coefficients of
/// a progressive JPEG.
pub(crate) const BYTES_MAX: u64 = 9 * IN_PROCESS_PIXELS_MAX;
/// Memory limit for a PNG's ICC profile and text chunks, which can be compressed a thousandfold.
const METADATA_BYTES_MAX: u64 = 16 << 20;

/// Where an image is decoded.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DecoderChoice {
    InProcess,
    Vips(VipsInput),
}

/// Why an image needs `vips`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum VipsInput {
    /// HEIC or AVIF, with its colour description if it has no ICC profile.
    Heif(Option<Cicp>),
    /// A CMYK JPEG. The decoder in this process can read it, but ignores its profile.
    Cmyk,
    /// Too large for this process.
    Large,
}

/// An upright image in its own colour space, with 8 bits per channel.
pub(crate) struct SourceImage {
    pub(crate) pixels: DynamicImage,
    /// `None` means sRGB.
    pub(crate) profile: Option<ColorProfile>,
}

/// An image of which only the headers have been read.
struct OpenImage<'a> {
    decoder: Box<dyn ImageDecoder + 'a>,
    is_cmyk: bool,
    /// What `BYTES_MAX` leaves for the decoder's other allocations. `None` if the image is too large for this process.
    spare_bytes: Option<u64>,
}

/// Reads only headers. Fails if the image is unsupported, truncated or past the limits.
pub(crate) fn choose_decoder(bytes: &[u8]) -> Result<DecoderChoice, ProcessError> {
    if heif::is_heif(bytes) {
        let header = heif::read_header(bytes).ok_or_else(damaged)?;
        check_dimensions(header.width, header.height)?;
        return match container::is_truncated(Cursor::new(bytes)) {
            Ok(false) => Ok(DecoderChoice::Vips(VipsInput::Heif(header.cicp))),
            _ => Err(damaged()),
        };
    }
    let image = open(bytes)?;
    Ok(match image.spare_bytes {
        _ if image.is_cmyk => DecoderChoice::Vips(VipsInput::Cmyk),
        None => DecoderChoice::Vips(VipsInput::Large),
        Some(_) => DecoderChoice::InProcess,
    })
}

/// Decodes an image within `BYTES_MAX` and applies its EXIF orientation.
pub(crate) fn decode(bytes: &[u8]) -> Result<SourceImage, ProcessError> {
    let OpenImage {
        mut decoder,
        spare_bytes,
        ..
    } = open(bytes)?;
    let limits = alloc_limit(spare_bytes.ok_or_else(too_large)?);
    decoder.set_limits(limits).map_err(classify)?;
    let orientation = decoder.orientation().unwrap_or(Orientation::NoTransforms);
    let icc = decoder.icc_profile().ok().flatten();
    let profile = icc.and_then(|icc| ColorProfile::new_from_slice(&icc).ok());
    let decoded = DynamicImage::from_decoder(decoder).map_err(classify)?;
    // Renditions have 8 bits per channel anyway. The copy takes the memory that is set aside for the rotation.
    let mut pixels: DynamicImage = match (decoded.color().has_color(), decoded.color().has_alpha()) {
        (false, false) => decoded.into_luma8().into(),
        (false, true) => decoded.into_luma_alpha8().into(),
        (true, false) => decoded.into_rgb8().into(),
        (true, true) => decoded.into_rgba8().into(),
    };
    pixels.apply_orientation(orientation);
    Ok(SourceImage { pixels, profile })
}

fn open(bytes: &[u8]) -> Result<OpenImage<'_>, ProcessError> {
    let supported = [ImageFormat::Jpeg, ImageFormat::Png, ImageFormat::Gif, ImageFormat::WebP];
    let format = image::guess_format(bytes)
        .ok()
        .filter(|format| supported.contains(format));
    let format = format.ok_or_else(|| ProcessError::permanent("kind"))?;
    let (bytes, cost) = decode_cost::estimate(format, bytes).ok_or_else(damaged)?;
    let mut reader = ImageReader::with_format(Cursor::new(bytes), format);
    reader.limits(alloc_limit(METADATA_BYTES_MAX));
    let decoder = reader.into_decoder().map_err(classify)?;
    let (w, h) = decoder.dimensions();
    let pixels = check_dimensions(w, h)?.max(cost.pixels);
    if pixels > PIXELS_MAX || pixels * cost.passes > PASSES_MAX * PIXELS_MAX {
        return Err(too_large());
    }
    if cost.is_truncated {
        return Err(damaged());
    }
    // Rotation needs a second copy of the image.
    let image_bytes = decoder.total_bytes();
    let spare_bytes = BYTES_MAX.checked_sub(image_bytes + image_bytes.max(cost.extra_bytes_per_pixel * pixels));
    let is_small = pixels <= IN_PROCESS_PIXELS_MAX && pixels * cost.passes <= PASSES_MAX * IN_PROCESS_PIXELS_MAX;
    Ok(OpenImage {
        decoder: Box::new(decoder),
        is_cmyk: cost.is_cmyk,
        spare_bytes: spare_bytes.filter(|_| is_small),
    })
}

/// Returns the pixel count.
fn check_dimensions(w: u32, h: u32) -> Result<u64, ProcessError> {
    match u64::from(w) * u64::from(h) {
        0 => Err(damaged()),
        pixels if pixels > PIXELS_MAX || w.max(h) > SIDE_MAX => Err(too_large()),
        pixels => Ok(pixels),
    }
}

/// Decoder limits that allow `bytes` of allocations.
fn alloc_limit(bytes: u64) -> Limits {
    let mut limits = Limits::no_limits();
    limits.max_alloc = Some(bytes);
    limits
}

fn damaged() -> ProcessError {
    ProcessError::permanent("damaged")
}

fn too_large() -> ProcessError {
    ProcessError::permanent("too_large")
}

fn classify(error: ImageError) -> ProcessError {
    match error {
        ImageError::Limits(_) => too_large(),
        _ => damaged(),
    }
}
