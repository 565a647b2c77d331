//! Estimates an image's decoding cost from its headers, to reject decompression bombs.
//!
//! The decoders' own limits cover little more than the image's dimensions, so a file of a few KB can still cost
//! gigabytes or minutes:
//!
//! - A JPEG can have many scans, each a pass over the whole image. Its coefficients are kept until the last scan, at
//!   two bytes per sample.
//! - A WebP is a list of chunks. Each embedded image has its own dimensions, and the decoder allocates whatever length
//!   a chunk declares.
//!
//! The PNG and GIF decoders respect the limits that `decode` sets.

use image::ImageFormat;
use std::iter;

/// What decoding an image will cost.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DecodeCost {
    /// Working memory in bytes per pixel, on top of the output image.
    pub(crate) extra_bytes_per_pixel: u64,
    /// Number of passes over the whole image.
    pub(crate) passes: u64,
    /// Pixel count of the largest embedded image, or 0 if there is none.
    pub(crate) pixels: u64,
    /// A JPEG with four colour components.
    pub(crate) is_cmyk: bool,
    /// A JPEG without its end marker. The decoder would fill the missing part with grey.
    pub(crate) is_truncated: bool,
}

impl DecodeCost {
    const BASELINE: DecodeCost = DecodeCost {
        extra_bytes_per_pixel: 0,
        passes: 1,
        pixels: 0,
        is_cmyk: false,
        is_truncated: false,
    };
}

/// Returns the part of the file to decode and its cost. `None` if its structure is invalid.
pub(crate) fn estimate(format: ImageFormat, file: &[u8]) -> Option<(&[u8], DecodeCost)> {
    match format {
        ImageFormat::Jpeg => Some((file, jpeg(file))),
        ImageFormat::WebP => {
            // Trailing data is hidden from the decoder too, so that it sees only what was checked.
            let length = u32::from_le_bytes(*file.get(4..)?.first_chunk()?);
            let file = file.get(..8 + length as usize).unwrap_or(file);
            Some((file, webp(file.get(12..)?, false)?))
        }
        _ => Some((file, DecodeCost::BASELINE)),
    }
}

fn jpeg(file: &[u8]) -> DecodeCost {
    let (mut rest, mut scans, mut components, mut is_progressive) = (file, 0, 3, false);
    let mut is_truncated = true;
    while let Some(at) = rest.iter().position(|byte| *byte == 0xff) {
        rest = &rest[at + 1..];
        match *rest {
            // Markers without a length: a stuffed or fill byte, TEM, restart markers and SOI.
            [0x00 | 0x01 | 0xd0..=0xd8 | 0xff, ..] => {}
            [0xd9, ..] => {
                is_truncated = false;
                break;
            }
            [] | [_] | [_, _] => break,
            [marker, high, low, ..] => {
                // A start-of-frame marker gives the number of colour components.
                if matches!(marker, 0xc0..=0xcf) && !matches!(marker, 0xc4 | 0xc8 | 0xcc) {
                    components = rest.get(8).copied().unwrap_or(components);
                    is_progressive |= !matches!(marker, 0xc0 | 0xc1);
                }
                scans += u64::from(marker == 0xda);
                let length = usize::from(u16::from_be_bytes([high, low]));
                rest = rest.get(1 + length..).unwrap_or_default();
            }
        }
    }
    DecodeCost {
        extra_bytes_per_pixel: if scans == 1 && !is_progressive {
            0
        } else {
            2 * u64::from(components)
        },
        passes: scans.max(1),
        pixels: 0,
        is_cmyk: components == 4,
        is_truncated,
    }
}

/// Iterates over RIFF chunks as (FourCC, content). Yields `None` for a chunk that overruns its container.
fn chunks(mut list: &[u8]) -> impl Iterator<Item = Option<([u8; 4], &[u8])>> {
    iter::from_fn(move || {
        let (name, rest) = list.split_first_chunk::<4>()?;
        let (length, rest) = rest.split_first_chunk::<4>()?;
        let length = u32::from_le_bytes(*length) as usize;
        // Chunks are padded to an even length.
        list = rest.get(length + length % 2..).unwrap_or_default();
        Some(rest.get(..length).map(|content| (*name, content)))
    })
}

/// `in_frame` is true for the chunks inside an animation frame.
fn webp(list: &[u8], in_frame: bool) -> Option<DecodeCost> {
    // Assume the lossless decoder, which needs more than the lossy one.
    let mut cost = DecodeCost {
        extra_bytes_per_pixel: 4,
        ..DecodeCost::BASELINE
    };
    for chunk in chunks(list) {
        let (name, content) = chunk?;
        match &name {
            // An animation frame is composited onto a canvas that exists twice. Frames cannot nest.
            b"ANMF" if !in_frame => {
                let frame = webp(content.get(16..)?, true)?;
                cost.extra_bytes_per_pixel = cost.extra_bytes_per_pixel.max(frame.extra_bytes_per_pixel + 6);
                cost.pixels = cost.pixels.max(frame.pixels);
            }
            b"ALPH" => cost.extra_bytes_per_pixel = cost.extra_bytes_per_pixel.max(7),
            b"VP8 " => cost.pixels = cost.pixels.max(side(content, 6)? * side(content, 8)?),
            _ => {}
        }
    }
    Some(cost)
}

/// Reads a 14-bit VP8 width or height.
fn side(content: &[u8], at: usize) -> Option<u64> {
    let side = u16::from_le_bytes(*content.get(at..)?.first_chunk()?);
    Some(u64::from(side & 0x3fff))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn jpeg_cost_follows_its_scans() {
        // Builds a JPEG with a thumbnail in its EXIF segment and trailing data. Neither counts as a scan.
        let marker = |kind: u8, content: &[u8]| {
            let length = u16::try_from(content.len() + 2).unwrap().to_be_bytes();
            [&[0xff, kind][..], &length, content].concat()
        };
        let size = |kind| marker(kind, &[8, 0, 9, 0, 9, 4]);
        let scan = [marker(0xda, &[1, 2, 3]), vec![7, 0xff, 0, 0xff, 0xd3, 7]].concat();
        let exif = marker(0xe1, &scan);
        let photo = |kind, scans| {
            [
                &b"\xff\xd8"[..],
                &exif,
                &size(kind),
                &scan.repeat(scans),
                b"\xff\xd9",
                &scan,
            ]
            .concat()
        };
        // Start-of-frame marker (baseline or progressive), scans, expected (extra bytes per pixel, passes).
        for (kind, scans, expected) in [
            (0xc0, 1, (0, 1)),
            (0xc0, 3, (8, 3)),
            (0xc2, 1, (8, 1)),
            (0xc2, 900, (8, 900)),
        ] {
            let photo = photo(kind, scans);
            let (_, cost) = estimate(ImageFormat::Jpeg, &photo).unwrap();
            assert_eq!((cost.extra_bytes_per_pixel, cost.passes), expected, "{kind:x} {scans}");
        }
        let photo = photo(0xc0, 1);
        for end in 0..photo.len() {
            assert!(estimate(ImageFormat::Jpeg, &photo[..end]).is_some());
        }
    }

    #[test]
    fn webp_cost_covers_embedded_images() {
        let chunk = |name: &[u8; 4], content: &[u8]| {
            let length = u32::try_from(content.len()).unwrap().to_le_bytes();
            [&name[..], &length, content, &vec![0_u8; content.len() % 2]].concat()
        };
        let riff = |list: &[u8]| chunk(b"RIFF", &[&b"WEBP"[..], list].concat());
        let image = chunk(b"VP8 ", b"\x10\0\0\x9d\x01\x2a\xff\x3f\xff\xff\0");
        let frame = chunk(b"ANMF", &[&[0_u8; 16][..], &image].concat());
        let oversized = [&b"EXIF\xf0\xff\xff\xff"[..], &image].concat();
        // Frames nested as deeply as the file's length allows.
        let deep = (0..50_000_u32).rev();
        let deep = deep.flat_map(|inner| [&b"ANMF"[..], &(16 + 24 * inner).to_le_bytes(), &[0; 16]].concat());
        let max_pixels = 16_383 * 16_383;
        // Chunks, expected (extra bytes per pixel, embedded pixels).
        for (list, expected) in [
            (image.clone(), Some((4, max_pixels))),
            (
                [chunk(b"VP8X", &[0; 10]), chunk(b"ALPH", b"a"), image].concat(),
                Some((7, max_pixels)),
            ),
            (frame, Some((10, max_pixels))),
            (oversized.clone(), None),
            (chunk(b"ANMF", &[&[0_u8; 16][..], &oversized].concat()), None),
            (chunk(b"ANMF", b"short"), None),
            (deep.collect(), Some((10, 0))),
        ] {
            // Trailing data is ignored.
            let file = [riff(&list), oversized.clone()].concat();
            let result = estimate(ImageFormat::WebP, &file);
            assert_eq!(
                result.map(|(_, cost)| (cost.extra_bytes_per_pixel, cost.pixels)),
                expected
            );
            assert!(result.is_none_or(|(part, _)| part == riff(&list)));
        }
    }
}
