//! Builds the MP4 `meta` box that carries a sale's title and receipt in its clip.
//!
//! ```text
//!   ftyp moov | meta ( hdlr, ilst ( title, comment ) ) | moof mdat, moof mdat, ...
//!   stored    | generated                              | stored
//! ```
//!
//! `meta` is allowed at file level (ISO/IEC 14496-12, 8.11.1), so no stored box has to be rewritten, as it would be
//! inside `moov`. Readers that do not know it skip it. Fragments address their samples relative to their own start, so
//! they can be shifted.

use super::{Part, Source};

/// The iTunes-style title tag.
const TITLE: &[u8; 4] = b"\xa9nam";
/// The comment tag, the only common one that takes arbitrary text and is displayed in full.
const COMMENT: &[u8; 4] = b"\xa9cmt";
/// The `hdlr` payload that announces an `ilst`, with an empty name.
const HANDLER: &[u8] = b"\0\0\0\0\0\0\0\0mdirappl\0\0\0\0\0\0\0\0\0";
/// Type and locale of a value: UTF-8, no language.
const UTF8: &[u8] = &[0, 0, 0, 1, 0, 0, 0, 0];
/// Version and flags of the `meta` box.
const VERSION: &[u8] = &[0; 4];

/// Encodes a box. These are a few kilobytes, so the length fits in 32 bits.
fn boxed(kind: &[u8; 4], content: &[&[u8]]) -> Vec<u8> {
    let content = content.concat();
    let length = (8 + content.len()) as u32;
    [&length.to_be_bytes(), kind, content.as_slice()].concat()
}

fn entry(kind: &[u8; 4], text: &str) -> Vec<u8> {
    boxed(kind, &[&boxed(b"data", &[UTF8, text.as_bytes()])])
}

/// Builds the `meta` box. Deterministic, so that the ETag is the same on every node.
pub fn metadata_box(title: &str, facts: &str) -> Part {
    let list = boxed(b"ilst", &[&entry(TITLE, title), &entry(COMMENT, facts)]);
    let bytes = boxed(b"meta", &[VERSION, &boxed(b"hdlr", &[HANDLER]), &list]);
    Part {
        bytes: bytes.len() as u64,
        sha256: hex::encode(ring::digest::digest(&ring::digest::SHA256, &bytes)),
        source: Source::Generated(bytes.into()),
    }
}
