//! Leaves, index blocks and the references between them.

use super::{
    boundary::MAX_ENTRY_OFFSET,
    codec::{Decoder, put_bytes, put_number},
    filter,
};
use crate::error::{corrupt, invalid_block};
use auction::DigestSum;
use bytes::Bytes;
use sha2::{Digest, Sha256};
use std::{io, ops::Range};

/// Releases before 0.5.0 limit the name of a record only by the size of its request.
pub(crate) const MAX_KEY_BYTES: usize = 256 << 10;
pub(crate) const MAX_VALUE_BYTES: usize = 16 << 20;
/// Bounds what decompressing a block can allocate.
pub(super) const MAX_BLOCK_BYTES: usize = MAX_VALUE_BYTES + (1 << 20);
/// Bounds recursion. Each level has at most half as many blocks as the one below, rounded up.
const MAX_LEVEL: u8 = 48;

/// Computes what an entry adds to its tree's digest sum.
pub type EntryDigest = fn(key: &[u8], value: &[u8]) -> io::Result<[u8; 32]>;

/// A key and its value. Both keep their whole block in memory.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Entry {
    /// The key.
    pub key: Bytes,
    /// The value.
    pub value: Bytes,
}

/// Describes a block and the subtree below it, identically in every store.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct BlockSummary {
    /// 0 for a leaf.
    pub level: u8,
    /// The subtree's greatest key.
    pub last_key: Bytes,
    /// The number of entries in its leaves.
    pub count: u64,
    /// The uncompressed size of its leaves.
    pub bytes: u64,
    /// The sum of its entries' digests.
    pub sum: DigestSum,
    /// The SHA-256 of the block's portable form.
    pub hash: [u8; 32],
}

impl BlockSummary {
    /// Encodes the summary for a message or a manifest.
    pub fn to_bytes(&self) -> Bytes {
        let mut out = vec![self.level];
        self.encode(&mut out);
        out.into()
    }

    /// Reverses `to_bytes`, or fails with `InvalidInput`.
    pub fn from_bytes(bytes: &[u8]) -> io::Result<BlockSummary> {
        let bytes = Bytes::copy_from_slice(bytes);
        let mut decoder = Decoder::new(&bytes);
        let level = decode_level(&mut decoder).map_err(invalid_block)?;
        let summary = BlockSummary::decode(level, &mut decoder).map_err(invalid_block)?;
        decoder.finish().map_err(invalid_block)?;
        Ok(summary)
    }

    /// Appends all fields but the level.
    pub(crate) fn encode(&self, out: &mut Vec<u8>) {
        put_bytes(out, &self.last_key);
        put_number(out, self.count);
        put_number(out, self.bytes);
        out.extend_from_slice(&self.sum.0);
        out.extend_from_slice(&self.hash);
    }

    pub(super) fn decode(level: u8, decoder: &mut Decoder<'_>) -> io::Result<BlockSummary> {
        Ok(BlockSummary {
            level,
            last_key: decoder.bytes(MAX_KEY_BYTES)?,
            count: decoder.number()?,
            bytes: decoder.number()?,
            sum: DigestSum(decoder.array()?),
            hash: decoder.array()?,
        })
    }

    /// Summarizes an index block, and checks that its children ascend.
    pub(super) fn of_index<'a>(
        level: u8,
        children: impl Iterator<Item = &'a BlockSummary> + Clone,
    ) -> io::Result<BlockSummary> {
        if !children.clone().is_sorted_by(|a, b| a.last_key < b.last_key) {
            return Err(corrupt("an index block's keys are out of order"));
        }
        let last = children
            .clone()
            .last()
            .ok_or_else(|| corrupt("an index block is empty"))?;
        let total = |field: fn(&BlockSummary) -> u64| {
            // The bound leaves room for any later merge.
            let total = children.clone().map(field).try_fold(0, u64::checked_add);
            total
                .filter(|total| *total < 1 << 62)
                .ok_or_else(|| corrupt("an index block's totals overflow"))
        };
        Ok(BlockSummary {
            level,
            last_key: Bytes::copy_from_slice(&last.last_key),
            count: total(|child| child.count)?,
            bytes: total(|child| child.bytes)?,
            sum: children
                .clone()
                .fold(DigestSum::default(), |sum, child| sum.plus(&child.sum.0)),
            hash: Sha256::digest(portable_index(level, children)).into(),
        })
    }

    pub(crate) fn check_equals(&self, expected: &BlockSummary) -> io::Result<()> {
        if self.hash != expected.hash {
            return Err(corrupt("its hash is not the expected one"));
        }
        if self != expected {
            return Err(corrupt(
                "its last key, count, size or digest sum is not the expected one",
            ));
        }
        Ok(())
    }
}

pub(super) fn decode_level(decoder: &mut Decoder<'_>) -> io::Result<u8> {
    match decoder.array()? {
        [level @ 0..=MAX_LEVEL] => Ok(level),
        _ => Err(corrupt("a block's level is too high")),
    }
}

/// An index block without the fields that differ between stores.
pub(crate) fn portable_index<'a>(level: u8, children: impl Iterator<Item = &'a BlockSummary>) -> Vec<u8> {
    let mut out = vec![level];
    for child in children {
        child.encode(&mut out);
    }
    out
}

/// Where a store keeps a block's zstd frame.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug, Default)]
pub(crate) struct Location {
    pub(crate) pack: u32,
    pub(crate) offset: u64,
    pub(crate) len: u32,
    pub(crate) crc32c: u32,
}

/// A block of one store. It is valid only with the `Tree` that returned it.
#[derive(Clone, Debug)]
pub struct BlockRef {
    /// What the block contains.
    pub summary: BlockSummary,
    pub(crate) location: Location,
    /// Empty unless the block is a leaf.
    pub(crate) filter: Bytes,
}

impl BlockRef {
    /// The compressed size of this block alone.
    pub fn stored_bytes(&self) -> u64 {
        self.location.len.into()
    }

    pub(super) fn encode(&self, out: &mut Vec<u8>) {
        self.summary.encode(out);
        put_number(out, self.location.pack.into());
        put_number(out, self.location.offset);
        put_number(out, self.location.len.into());
        out.extend_from_slice(&self.location.crc32c.to_le_bytes());
        put_bytes(out, &self.filter);
    }

    pub(super) fn decode(level: u8, decoder: &mut Decoder<'_>) -> io::Result<BlockRef> {
        Ok(BlockRef {
            summary: BlockSummary::decode(level, decoder)?,
            location: Location {
                pack: decoder.number()?,
                offset: decoder.number()?,
                len: decoder.number()?,
                crc32c: u32::from_le_bytes(decoder.array()?),
            },
            filter: decoder.bytes(MAX_BLOCK_BYTES)?,
        })
    }
}

/// Appends an entry to a leaf.
pub(crate) fn encode_entry(leaf: &mut Vec<u8>, key: &[u8], value: &[u8]) {
    put_bytes(leaf, key);
    put_bytes(leaf, value);
}

struct EntrySpan {
    key: Range<usize>,
    value: Range<usize>,
}

/// A decoded block. A leaf has only entries, and an index block only children.
pub(crate) struct Block {
    pub(crate) level: u8,
    /// The stored form, uncompressed.
    pub(crate) encoded: Bytes,
    pub(crate) children: Vec<BlockRef>,
    entries: Vec<EntrySpan>,
}

impl Block {
    pub(crate) fn decode(encoded: Bytes) -> io::Result<Block> {
        let mut decoder = Decoder::new(&encoded);
        let level = decode_level(&mut decoder)?;
        let mut children = Vec::new();
        let mut entries: Vec<EntrySpan> = Vec::new();
        while !decoder.is_done() {
            if level > 0 {
                children.push(BlockRef::decode(level - 1, &mut decoder)?);
            } else if entries.last().is_some_and(|last| last.value.end > MAX_ENTRY_OFFSET) {
                return Err(corrupt("a leaf has too many entries"));
            } else {
                entries.push(EntrySpan {
                    key: decoder.span(MAX_KEY_BYTES)?,
                    value: decoder.span(MAX_VALUE_BYTES)?,
                });
            }
        }
        if children.is_empty() && entries.is_empty() {
            return Err(corrupt("a block is empty"));
        }
        children.shrink_to_fit();
        Ok(Block {
            level,
            encoded,
            children,
            entries,
        })
    }

    /// Builds an index block that shares no memory with the blocks that `children` came from.
    pub(crate) fn index(level: u8, children: &[BlockRef]) -> io::Result<Block> {
        let mut encoded = vec![level];
        for child in children {
            child.encode(&mut encoded);
        }
        Block::decode(encoded.into_boxed_slice().into())
    }

    pub(crate) fn memory_bytes(&self) -> usize {
        size_of::<Block>()
            + self.encoded.len()
            + self.children.capacity() * size_of::<BlockRef>()
            + self.entries.capacity() * size_of::<EntrySpan>()
    }

    pub(crate) fn entry_count(&self) -> usize {
        self.entries.len()
    }

    pub(crate) fn key(&self, at: usize) -> &[u8] {
        &self.encoded[self.entries[at].key.clone()]
    }

    pub(crate) fn value(&self, at: usize) -> &[u8] {
        &self.encoded[self.entries[at].value.clone()]
    }

    pub(crate) fn entry(&self, at: usize) -> Entry {
        Entry {
            key: self.encoded.slice(self.entries[at].key.clone()),
            value: self.encoded.slice(self.entries[at].value.clone()),
        }
    }

    pub(crate) fn to_entries(&self) -> Vec<Entry> {
        (0..self.entry_count()).map(|at| self.entry(at)).collect()
    }

    fn keys(&self) -> impl DoubleEndedIterator<Item = &[u8]> {
        (0..self.entry_count()).map(|at| self.key(at))
    }

    pub(crate) fn partition_point(&self, is_before: impl Fn(&[u8]) -> bool) -> usize {
        self.entries
            .partition_point(|entry| is_before(&self.encoded[entry.key.clone()]))
    }

    pub(crate) fn build_filter(&self) -> Bytes {
        filter::build(self.keys())
    }

    /// The digest sum of a leaf's entries, from the one at `start` on.
    pub(crate) fn sum_from(&self, start: usize, digest: EntryDigest) -> io::Result<DigestSum> {
        let mut sum = DigestSum::default();
        for at in start..self.entry_count() {
            sum = sum.plus(&digest(self.key(at), self.value(at))?);
        }
        Ok(sum)
    }

    /// Hashes the block, and checks that its keys ascend. An index block ignores `leaf_sum`.
    pub(crate) fn summarize(&self, leaf_sum: DigestSum) -> io::Result<BlockSummary> {
        let Some(last_key) = self.keys().next_back() else {
            return BlockSummary::of_index(self.level, self.children.iter().map(|child| &child.summary));
        };
        if !self.keys().is_sorted_by(|a, b| a < b) {
            return Err(corrupt("a leaf's keys are out of order"));
        }
        Ok(BlockSummary {
            level: 0,
            last_key: Bytes::copy_from_slice(last_key),
            count: self.entry_count() as u64,
            bytes: self.encoded.len() as u64,
            sum: leaf_sum,
            hash: Sha256::digest(&self.encoded).into(),
        })
    }

    /// Checks the block against its parent's entry. Without `digest`, a leaf's sum is not checked.
    pub(crate) fn check(&self, expected: &BlockSummary, digest: Option<EntryDigest>) -> io::Result<()> {
        let leaf_sum = digest.map_or(Ok(expected.sum), |digest| self.sum_from(0, digest))?;
        self.summarize(leaf_sum)?.check_equals(expected)
    }
}
