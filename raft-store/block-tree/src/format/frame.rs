//! Compressed blocks, and the checks on those that come from another store.

use super::{
    block::{Block, BlockSummary, Entry, EntryDigest, MAX_BLOCK_BYTES, decode_level},
    codec::Decoder,
};
use crate::error::{corrupt, invalid_block};
use bytes::Bytes;
use std::{cell::RefCell, io};
use zstd::{bulk::Decompressor, zstd_safe};

/// The fastest regular level, because a node compresses while it serves bids.
pub(crate) const COMPRESSION_LEVEL: i32 = 1;
/// No valid frame is larger.
pub const MAX_FRAME_BYTES: usize = MAX_BLOCK_BYTES + (1 << 20);
/// More than the boundary rule ever puts into an index block.
const MAX_CHILDREN: usize = 128;

thread_local! {
    /// Creating a context executes CPUID, which traps in a virtual machine. No result depends on an earlier frame.
    static DECOMPRESSOR: RefCell<Decompressor<'static>> = RefCell::default();
}

/// The contents of a verified frame.
#[derive(Clone, PartialEq, Eq, Debug)]
pub enum FrameContents {
    /// A leaf's entries, in key order.
    Leaf(Vec<Entry>),
    /// An index block's children, in key order.
    Index(Vec<BlockSummary>),
}

pub(crate) fn decompress(frame: &[u8]) -> io::Result<Bytes> {
    if frame.len() > MAX_FRAME_BYTES || zstd_safe::find_frame_compressed_size(frame) != Ok(frame.len()) {
        return Err(corrupt("it is not exactly one zstd frame"));
    }
    let len = zstd_safe::get_frame_content_size(frame).ok().flatten();
    let len = len.filter(|len| *len <= MAX_BLOCK_BYTES as u64);
    let len = len.ok_or_else(|| {
        corrupt(format_args!(
            "it does not declare a size of at most {MAX_BLOCK_BYTES} bytes"
        ))
    })?;
    DECOMPRESSOR
        .with_borrow_mut(|decompressor| decompressor.decompress(frame, len as usize))
        .map(Bytes::from)
        .map_err(corrupt)
}

impl BlockSummary {
    /// Decodes an untrusted frame. Fails with `InvalidInput` unless it is the block that this summary describes.
    pub fn open_frame(&self, frame: &[u8]) -> io::Result<FrameContents> {
        let contents = match self.level {
            0 => self
                .open_leaf(frame, None)
                .map(|leaf| FrameContents::Leaf(leaf.to_entries())),
            _ => self.open_index(frame).map(FrameContents::Index),
        };
        contents.map_err(invalid_block)
    }

    pub(crate) fn open_leaf(&self, frame: &[u8], digest: Option<EntryDigest>) -> io::Result<Block> {
        let encoded = decompress(frame)?;
        if encoded.first() != Some(&0) {
            return Err(corrupt("it is not a leaf"));
        }
        let leaf = Block::decode(encoded)?;
        leaf.check(self, digest)?;
        Ok(leaf)
    }

    pub(crate) fn open_index(&self, frame: &[u8]) -> io::Result<Vec<BlockSummary>> {
        let encoded = decompress(frame)?;
        let mut decoder = Decoder::new(&encoded);
        let level = decode_level(&mut decoder)?;
        let child_level = level
            .checked_sub(1)
            .ok_or_else(|| corrupt("it is not an index block"))?;
        let mut children = Vec::new();
        while !decoder.is_done() {
            if children.len() == MAX_CHILDREN {
                return Err(corrupt("it has too many children"));
            }
            children.push(BlockSummary::decode(child_level, &mut decoder)?);
        }
        BlockSummary::of_index(level, children.iter())?.check_equals(self)?;
        Ok(children)
    }
}
