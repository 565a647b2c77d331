//! What a picture's file says of itself, read before anything is decoded. Decoders hold against their limits how large a picture is, and little else:
//! a file of some KB can still ask for gigabytes, or for minutes.
//!
//! - A JPEG may come in scans, each over all of it; what they add up to is kept until the last one, in two bytes for each part of a pixel.
//! - A WebP is a list of chunks with pictures in them, each with a size of its own; a chunk is given the memory that it names.
//!
//! PNG and GIF keep to what `picture` lets them have.

use image::ImageFormat;
use std::iter;

/// What decoding a picture will take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Claims {
    /// Bytes a pixel, beside the picture itself.
    pub(crate) beside: u64,
    /// How often all of it is gone over.
    pub(crate) passes: u64,
    /// Pixels of the largest picture in it, if it names any but its own.
    pub(crate) pixels: u64,
}

impl Claims {
    const FEW: Claims = Claims {
        beside: 0,
        passes: 1,
        pixels: 0,
    };
}

/// What a file is, as far as it is to be read, and what it claims. None: it can't be true.
pub(crate) fn read(format: ImageFormat, file: &[u8]) -> Option<(&[u8], Claims)> {
    match format {
        ImageFormat::Jpeg => Some((file, jpeg(file))),
        ImageFormat::WebP => {
            // What comes after it isn't looked at, neither here nor by its decoder.
            let length = u32::from_le_bytes(*file.get(4..)?.first_chunk()?);
            let file = file.get(..8 + length as usize).unwrap_or(file);
            Some((file, webp(file.get(12..)?, false)?))
        }
        _ => Some((file, Claims::FEW)),
    }
}

fn jpeg(file: &[u8]) -> Claims {
    let (mut rest, mut scans, mut parts, mut is_progressive) = (file, 0, 3, false);
    while let Some(at) = rest.iter().position(|byte| *byte == 0xff) {
        rest = &rest[at + 1..];
        match *rest {
            // Nothing with a length: a 0xff that is meant, the file's beginning, where a scan can be picked up again.
            [0x00 | 0x01 | 0xd0..=0xd8 | 0xff, ..] => {}
            [0xd9, ..] | [] | [_] | [_, _] => break,
            [marker, high, low, ..] => {
                // Its size, and of how many parts: of colours, mostly.
                if matches!(marker, 0xc0..=0xcf) && !matches!(marker, 0xc4 | 0xc8 | 0xcc) {
                    parts = rest.get(8).copied().unwrap_or(parts);
                    is_progressive |= !matches!(marker, 0xc0 | 0xc1);
                }
                scans += u64::from(marker == 0xda);
                let length = usize::from(u16::from_be_bytes([high, low]));
                rest = rest.get(1 + length..).unwrap_or_default();
            }
        }
    }
    Claims {
        beside: if scans == 1 && !is_progressive {
            0
        } else {
            2 * u64::from(parts)
        },
        passes: scans.max(1),
        pixels: 0,
    }
}

/// Name and content of each chunk in a list. None: one that is longer than what it lies in.
fn chunks(mut list: &[u8]) -> impl Iterator<Item = Option<([u8; 4], &[u8])>> {
    iter::from_fn(move || {
        let (name, rest) = list.split_first_chunk::<4>()?;
        let (length, rest) = rest.split_first_chunk::<4>()?;
        let length = u32::from_le_bytes(*length) as usize;
        // To an even place.
        list = rest.get(length + length % 2..).unwrap_or_default();
        Some(rest.get(..length).map(|content| (*name, content)))
    })
}

/// `within`: of one picture among many.
fn webp(list: &[u8], within: bool) -> Option<Claims> {
    // What one without losses takes, which is more than one with them.
    let mut claims = Claims {
        beside: 4,
        ..Claims::FEW
    };
    for chunk in chunks(list) {
        let (name, content) = chunk?;
        match &name {
            // It lies on a canvas, which is there twice. (None lies in another.)
            b"ANMF" if !within => {
                let one = webp(content.get(16..)?, true)?;
                claims.beside = claims.beside.max(one.beside + 6);
                claims.pixels = claims.pixels.max(one.pixels);
            }
            b"ALPH" => claims.beside = claims.beside.max(7),
            b"VP8 " => claims.pixels = claims.pixels.max(side(content, 6)? * side(content, 8)?),
            _ => {}
        }
    }
    Some(claims)
}

/// Width or height, as VP8 has it.
fn side(content: &[u8], at: usize) -> Option<u64> {
    let side = u16::from_le_bytes(*content.get(at..)?.first_chunk()?);
    Some(u64::from(side & 0x3fff))
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn what_a_photo_takes_is_known_from_its_header() {
        // A photo in one scan, with a thumbnail of its own in what its camera says, and a film behind it that isn't read.
        let marker = |kind: u8, content: &[u8]| {
            let length = u16::try_from(content.len() + 2).unwrap().to_be_bytes();
            [&[0xff, kind][..], &length, content].concat()
        };
        let size = |kind| marker(kind, &[8, 0, 9, 0, 9, 4]);
        let scan = [marker(0xda, &[1, 2, 3]), vec![7, 0xff, 0, 0xff, 0xd3, 7]].concat();
        let camera = marker(0xe1, &scan);
        let photo = |kind, scans| {
            [
                &b"\xff\xd8"[..],
                &camera,
                &size(kind),
                &scan.repeat(scans),
                b"\xff\xd9",
                &scan,
            ]
            .concat()
        };
        // marker of its size, which says how it is packed | scans | bytes a pixel beside it, passes
        for (kind, scans, told) in [
            (0xc0, 1, (0, 1)),
            (0xc0, 3, (8, 3)),
            (0xc2, 1, (8, 1)),
            (0xc2, 900, (8, 900)),
        ] {
            let photo = photo(kind, scans);
            let (_, claims) = read(ImageFormat::Jpeg, &photo).unwrap();
            assert_eq!((claims.beside, claims.passes), told, "{kind:x} {scans}");
        }
        let photo = photo(0xc0, 1);
        for end in 0..photo.len() {
            assert!(read(ImageFormat::Jpeg, &photo[..end]).is_some());
        }
    }

    #[test]
    fn a_webp_is_no_larger_within_than_it_says() {
        let chunk = |name: &[u8; 4], content: &[u8]| {
            let length = u32::try_from(content.len()).unwrap().to_le_bytes();
            [&name[..], &length, content, &vec![0_u8; content.len() % 2]].concat()
        };
        let whole = |list: &[u8]| chunk(b"RIFF", &[&b"WEBP"[..], list].concat());
        let picture = chunk(b"VP8 ", b"\x10\0\0\x9d\x01\x2a\xff\x3f\xff\xff\0");
        let frame = chunk(b"ANMF", &[&[0_u8; 16][..], &picture].concat());
        let endless = [&b"EXIF\xf0\xff\xff\xff"[..], &picture].concat();
        // Each in the one before it, as deep as a file is long.
        let deep = (0..50_000_u32).rev();
        let deep = deep.flat_map(|inner| [&b"ANMF"[..], &(16 + 24 * inner).to_le_bytes(), &[0; 16]].concat());
        let most = 16_383 * 16_383;
        // list | bytes a pixel beside it, pixels within it
        for (list, told) in [
            (picture.clone(), Some((4, most))),
            (
                [chunk(b"VP8X", &[0; 10]), chunk(b"ALPH", b"a"), picture].concat(),
                Some((7, most)),
            ),
            (frame, Some((10, most))),
            (endless.clone(), None),
            (chunk(b"ANMF", &[&[0_u8; 16][..], &endless].concat()), None),
            (chunk(b"ANMF", b"short"), None),
            (deep.collect(), Some((10, 0))),
        ] {
            // Whatever follows.
            let file = [whole(&list), endless.clone()].concat();
            let read = read(ImageFormat::WebP, &file);
            assert_eq!(read.map(|(_, claims)| (claims.beside, claims.pixels)), told);
            assert!(read.is_none_or(|(part, _)| part == whole(&list)));
        }
    }
}
