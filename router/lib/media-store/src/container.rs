//! Reads the outer structure of ISO BMFF (MP4, QuickTime, HEIF) and Matroska files.
//!
//! Decoders treat a truncated file as a shorter one and report success, so truncation is detected here.

use std::{
    io::{self, Read, Seek, SeekFrom},
    iter,
};

/// The first bytes of a Matroska or WebM file.
pub(crate) const MATROSKA_MAGIC: [u8; 4] = *b"\x1a\x45\xdf\xa3";
const MATROSKA_SEGMENT: [u8; 4] = *b"\x18\x53\x80\x67";
/// Most top-level boxes that are checked. A fragmented MP4 has two per fragment.
const BOXES_MAX: usize = 100_000;

/// Iterates over a list of ISO BMFF boxes as (type, content). Stops at the first malformed box.
pub(crate) fn boxes(mut list: &[u8]) -> impl Iterator<Item = ([u8; 4], &[u8])> {
    iter::from_fn(move || {
        let (length, mut content) = (list.len() as u64, list);
        let (name, size) = box_header(&mut content, length).ok()?;
        let header_bytes = list.len() - content.len();
        let (whole, rest) = list.split_at_checked(usize::try_from(size).ok()?)?;
        list = rest;
        Some((name, whole.get(header_bytes..)?))
    })
}

/// Whether the file ends before the media that it declares. Matroska that was written as a stream declares no length.
pub(crate) fn is_truncated(mut file: impl Read + Seek) -> io::Result<bool> {
    let length = file.seek(SeekFrom::End(0))?;
    file.rewind()?;
    let result = read_array::<4>(&mut file).and_then(|magic| match magic {
        MATROSKA_MAGIC => is_matroska_truncated(&mut file, length),
        _ => is_bmff_truncated(&mut file, length),
    });
    match result {
        Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => Ok(true),
        result => result,
    }
}

fn read_array<const N: usize>(file: &mut impl Read) -> io::Result<[u8; N]> {
    let mut bytes = [0; N];
    file.read_exact(&mut bytes)?;
    Ok(bytes)
}

/// Reads a box's type and its size, which includes the header.
fn box_header(file: &mut impl Read, remaining_bytes: u64) -> io::Result<([u8; 4], u64)> {
    let size = u32::from_be_bytes(read_array(file)?);
    let name = read_array(file)?;
    let size = match size {
        0 => remaining_bytes,
        1 => u64::from_be_bytes(read_array(file)?),
        size => u64::from(size),
    };
    Ok((name, size))
}

fn is_bmff_truncated(file: &mut (impl Read + Seek), length: u64) -> io::Result<bool> {
    let (mut at, mut has_media) = (0, false);
    for _ in 0..BOXES_MAX {
        if length - at < 16 {
            return Ok(!has_media);
        }
        file.seek(SeekFrom::Start(at))?;
        let (name, size) = box_header(file, length - at)?;
        if size > length - at {
            // Some phones append data that is not a box.
            return Ok(matches!(&name, b"mdat" | b"moov" | b"moof" | b"meta"));
        }
        has_media |= &name == b"mdat";
        at += size.max(8);
    }
    Ok(false)
}

/// Reads an EBML element's size (RFC 8794, section 6). `None` if it is unknown or invalid.
fn ebml_size(file: &mut impl Read) -> io::Result<Option<u64>> {
    let [first] = read_array::<1>(file)?;
    let width = first.leading_zeros() + 1;
    if width > 8 {
        return Ok(None);
    }
    let mut size = u64::from(first);
    for _ in 1..width {
        let [next] = read_array::<1>(file)?;
        size = (size << 8) | u64::from(next);
    }
    let unknown = (1_u64 << (7 * width)) - 1;
    Ok(Some(size & unknown).filter(|size| *size != unknown))
}

/// The file is positioned after its magic bytes.
fn is_matroska_truncated(file: &mut (impl Read + Seek), length: u64) -> io::Result<bool> {
    let Some(header_bytes) = ebml_size(file)? else {
        return Ok(false);
    };
    let segment_at = file.stream_position()? + header_bytes;
    file.seek(SeekFrom::Start(segment_at.min(length)))?;
    if read_array::<4>(file)? != MATROSKA_SEGMENT {
        return Ok(false);
    }
    let segment_bytes = ebml_size(file)?.unwrap_or(0);
    Ok(file.stream_position()? + segment_bytes > length)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn truncation_follows_the_declared_lengths() {
        let mp4 = |header: &[u8]| [&b"\0\0\0\x0cftypisom"[..], header, &[7; 16]].concat();
        let mkv = |size: &[u8]| [&MATROSKA_MAGIC[..], b"\x81\0", &MATROSKA_SEGMENT, size, &[7; 16]].concat();
        for (what, file, expected) in [
            ("a whole box", mp4(b"\0\0\0\x18mdat"), false),
            ("one byte missing", mp4(b"\0\0\0\x19mdat"), true),
            ("a box up to the end", mp4(b"\0\0\0\0mdat"), false),
            ("a whole 64-bit box", mp4(b"\0\0\0\x01mdat\0\0\0\0\0\0\0\x20"), false),
            ("a cut 64-bit box", mp4(b"\0\0\0\x01mdat\0\0\0\x01\0\0\0\0"), true),
            ("a cut between boxes", mp4(b"\0\0\0\x18moov"), true),
            ("a vendor's trailer", mp4(b"trailing"), false),
            ("a whole segment", mkv(b"\x40\x10"), false),
            ("a cut segment", mkv(b"\x40\x11"), true),
            ("a browser recording", mkv(b"\x01\xff\xff\xff\xff\xff\xff\xff"), false),
            ("only the magic bytes", MATROSKA_MAGIC.to_vec(), true),
        ] {
            assert_eq!(is_truncated(io::Cursor::new(file)).unwrap(), expected, "{what}");
        }
    }
}
