//! What the file of a clip says of its sale: a box that programs show as the file's title and comment.
//!
//! ```text
//!   ftyp moov | meta ( hdlr, ilst ( title, comment ) ) | moof mdat, moof mdat, ...
//!   stored    | made here                              | stored
//! ```
//!
//! `meta` may stand between any two boxes of a file (ISO/IEC 14496-12, 8.11.1): those who don't know it step over it, and
//! nothing that is stored has to be read or written anew, as it would for a place within `moov`. Fragments say where their
//! samples are from their own first byte on, so they may be moved.

use super::{Part, Source};

/// The title, as iTunes and all after it name it.
const TITLE: &[u8; 4] = b"\xa9nam";
/// The comment: the only common entry that takes any text and that programs show whole.
const COMMENT: &[u8; 4] = b"\xa9cmt";
/// Says that `ilst` follows; then a name, which is empty.
const HANDLER: &[u8] = b"\0\0\0\0\0\0\0\0mdirappl\0\0\0\0\0\0\0\0\0";
/// Of an entry: it is UTF-8, in no language.
const UTF8: &[u8] = &[0, 0, 0, 1, 0, 0, 0, 0];
/// `meta` has a version and flags before its boxes.
const VERSION: &[u8] = &[0; 4];

/// A box: its length, its kind, what is in it. Ours have some kilobytes.
fn boxed(kind: &[u8; 4], content: &[&[u8]]) -> Vec<u8> {
    let content = content.concat();
    let length = (8 + content.len()) as u32;
    [&length.to_be_bytes(), kind, content.as_slice()].concat()
}

fn entry(kind: &[u8; 4], text: &str) -> Vec<u8> {
    boxed(kind, &[&boxed(b"data", &[UTF8, text.as_bytes()])])
}

/// The part of a clip's file that says what was sold. The same words give the same bytes, at any node.
pub(crate) fn label(title: &str, facts: &str) -> Part {
    let list = boxed(b"ilst", &[&entry(TITLE, title), &entry(COMMENT, facts)]);
    let bytes = boxed(b"meta", &[VERSION, &boxed(b"hdlr", &[HANDLER]), &list]);
    Part {
        bytes: bytes.len() as u64,
        sha256: hex::encode(ring::digest::digest(&ring::digest::SHA256, &bytes)),
        source: Source::Made(bytes.into()),
    }
}
