//! Reads the dimensions and colour description of a HEIF image (ISO/IEC 23008-12), such as HEIC or AVIF, without
//! decoding it.

use crate::{color::Cicp, container::boxes};

/// Major brands of HEIF files. They share the `ftyp` box with MP4.
const BRANDS: [&[u8]; 11] = [
    b"heic", b"heix", b"heim", b"heis", b"hevc", b"hevx", b"mif1", b"mif2", b"msf1", b"avif", b"avis",
];
/// Property indexes have 15 bits.
const PROPERTIES_MAX: usize = 1 << 15;

/// The properties of a file's primary image.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct HeifHeader {
    pub(crate) width: u32,
    pub(crate) height: u32,
    /// `None` if the image has an ICC profile, or no colour description.
    pub(crate) cicp: Option<Cicp>,
}

/// Whether these are the first bytes of a HEIF file.
pub(crate) fn is_heif(first: &[u8]) -> bool {
    first.get(4..8) == Some(&b"ftyp"[..]) && first.get(8..12).is_some_and(|brand| BRANDS.contains(&brand))
}

/// `None` if the file is malformed.
pub(crate) fn read_header(file: &[u8]) -> Option<HeifHeader> {
    let meta = child(file, *b"meta")?.get(4..)?;
    let mut pitm = child(meta, *b"pitm")?;
    let version = take(&mut pitm, 4)? >> 24;
    let primary = take(&mut pitm, if version == 0 { 2 } else { 4 })?;
    let iprp = child(meta, *b"iprp")?;
    let all: Vec<_> = boxes(child(iprp, *b"ipco")?).take(PROPERTIES_MAX).collect();
    let own: Vec<_> = property_indexes(child(iprp, *b"ipma")?, primary)?
        .into_iter()
        .filter_map(|index| all.get(index.checked_sub(1)?).copied())
        .collect();
    let mut size = named(&own, *b"ispe").first()?.get(4..)?;
    let mut colors = named(&own, *b"colr");
    if colors.is_empty() {
        // A grid may leave the colour description to its tiles.
        colors = named(&all, *b"colr");
    }
    let has_profile = colors.iter().any(|colr| !colr.starts_with(b"nclx"));
    let cicp = colors.first().filter(|_| !has_profile).and_then(|colr| {
        let mut fields = colr.get(4..)?;
        Some(Cicp {
            primaries: take(&mut fields, 2)?,
            transfer: take(&mut fields, 2)?,
        })
    });
    Some(HeifHeader {
        width: take(&mut size, 4)?,
        height: take(&mut size, 4)?,
        cicp,
    })
}

fn child(list: &[u8], name: [u8; 4]) -> Option<&[u8]> {
    boxes(list).find(|found| found.0 == name).map(|found| found.1)
}

fn named<'a>(properties: &[([u8; 4], &'a [u8])], name: [u8; 4]) -> Vec<&'a [u8]> {
    let matching = properties.iter().filter(|found| found.0 == name);
    matching.map(|found| found.1).collect()
}

/// Consumes a big-endian integer of up to four bytes.
fn take(data: &mut &[u8], bytes: usize) -> Option<u32> {
    let (number, rest) = data.split_at_checked(bytes)?;
    *data = rest;
    Some(number.iter().fold(0, |sum, byte| (sum << 8) | u32::from(*byte)))
}

/// The one-based indexes of an item's properties, from the `ipma` box.
fn property_indexes(mut ipma: &[u8], item: u32) -> Option<Vec<usize>> {
    let (version, flags) = (take(&mut ipma, 1)?, take(&mut ipma, 3)?);
    // The top bit of an index marks the property as essential.
    let (index_bytes, mask) = if flags & 1 == 0 { (1, 0x7f) } else { (2, 0x7fff) };
    for _ in 0..take(&mut ipma, 4)? {
        let id = take(&mut ipma, if version == 0 { 2 } else { 4 })?;
        let count = take(&mut ipma, 1)?;
        let indexes = (0..count).map(|_| Some((take(&mut ipma, index_bytes)? & mask) as usize));
        let indexes = indexes.collect::<Option<Vec<_>>>()?;
        if id == item {
            return Some(indexes);
        }
    }
    None
}
