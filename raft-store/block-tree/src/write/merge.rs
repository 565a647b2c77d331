//! Applies ascending changes to a tree, in one pass and with one open block per level.
//!
//! The result is the tree that chunking all entries from the start would give. An unchanged subtree is reused only when
//! no block at or below its level is open, because the chunker would then produce that subtree again.

use super::blocks::BlockWriter;
use crate::{
    error::invalid_input,
    format::block::{Block, BlockRef, EntryDigest, Location, MAX_KEY_BYTES, MAX_VALUE_BYTES, encode_entry},
};
use auction::DigestSum;
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    io, mem,
    sync::Arc,
};

/// The level byte that starts a leaf.
const EMPTY_LEAF: [u8; 1] = [0];

/// The leaf of the old tree whose entries are being copied.
struct OldLeaf {
    block: Arc<Block>,
    next: usize,
}

#[derive(Default)]
struct OpenIndex {
    children: Vec<BlockRef>,
    /// The children's hashed fields, whose size decides the boundary.
    hashed: Vec<u8>,
}

/// An old block that was taken apart, and is not released yet.
struct ReplacedBlock {
    reference: BlockRef,
    encoded: Bytes,
}

pub(crate) struct Merge {
    digest: Option<EntryDigest>,
    previous_key: Option<Vec<u8>>,
    /// The old subtrees to the right of `old_leaf`. The next one is last.
    unvisited: Vec<BlockRef>,
    old_leaf: Option<OldLeaf>,
    open_leaf: Vec<u8>,
    /// The digest sum of `open_leaf` and the rest of `old_leaf`.
    open_sum: DigestSum,
    /// The non-empty open index blocks, by level.
    open_indexes: BTreeMap<u8, OpenIndex>,
    /// The latest of each level. It is kept if the merge builds the same block again.
    replaced: BTreeMap<u8, ReplacedBlock>,
    /// The old subtrees that are left out without being read.
    dropped: BTreeSet<Location>,
    is_bulk_load: bool,
}

impl Merge {
    pub(crate) fn new(root: Option<BlockRef>, digest: Option<EntryDigest>) -> Merge {
        Merge {
            digest,
            previous_key: None,
            is_bulk_load: root.is_none(),
            unvisited: root.into_iter().collect(),
            old_leaf: None,
            open_leaf: EMPTY_LEAF.to_vec(),
            open_sum: DigestSum::default(),
            open_indexes: BTreeMap::new(),
            replaced: BTreeMap::new(),
            dropped: BTreeSet::new(),
        }
    }

    /// Sets a key, or deletes it if there is no value. Returns the old value.
    pub(crate) fn apply(
        &mut self,
        writer: &mut BlockWriter,
        key: &[u8],
        value: Option<&[u8]>,
    ) -> io::Result<Option<Bytes>> {
        if key.len() > MAX_KEY_BYTES || value.is_some_and(|value| value.len() > MAX_VALUE_BYTES) {
            return Err(invalid_input(format_args!(
                "a key may have {MAX_KEY_BYTES} bytes, and a value {MAX_VALUE_BYTES}"
            )));
        }
        if self.previous_key.as_deref() >= Some(key) {
            return Err(invalid_input("the keys of a merge must strictly ascend"));
        }
        key.clone_into(self.previous_key.get_or_insert_default());

        self.copy_until(writer, Some(key))?;
        let old_value = self.take_old_value(key);
        if let Some(digest) = self.digest {
            if let Some(old_value) = &old_value {
                self.open_sum = self.open_sum.minus(&digest(key, old_value)?);
            }
            if let Some(value) = value {
                self.open_sum = self.open_sum.plus(&digest(key, value)?);
            }
        }
        if let Some(value) = value {
            self.push_entry(writer, key, value)?;
        }
        Ok(old_value)
    }

    /// Deletes subtrees, which must be in key order. It does not release the blocks below their roots.
    pub(crate) fn drop_subtrees(&mut self, writer: &mut BlockWriter, roots: &[&BlockRef]) -> io::Result<()> {
        self.dropped.extend(roots.iter().map(|root| root.location));
        for root in roots {
            self.copy_until(writer, Some(&root.summary.last_key))?;
        }
        Ok(())
    }

    /// Returns the new root.
    pub(crate) fn finish(mut self, writer: &mut BlockWriter) -> io::Result<Option<BlockRef>> {
        self.copy_until(writer, None)?;
        if self.open_leaf != EMPTY_LEAF {
            self.close_leaf(writer)?;
        }
        let mut root = None;
        while let Some((level, mut open)) = self.open_indexes.pop_first() {
            if self.open_indexes.is_empty() && open.children.len() == 1 {
                root = open.children.pop();
            } else {
                self.close_index(writer, level, &open.children)?;
            }
        }
        for replaced in self.replaced.values() {
            writer.release(replaced.reference.location)?;
        }
        // The last block of a level can have one child, and becomes the top when all others are deleted.
        while !self.is_bulk_load
            && let Some(top) = root.as_ref().filter(|top| top.summary.level > 0)
            && let [only_child] = writer.load(top)?.children.as_slice()
        {
            writer.release(top.location)?;
            root = Some(only_child.clone());
        }
        Ok(root)
    }

    /// Moves everything below `key` to the new tree, or everything if there is no key.
    fn copy_until(&mut self, writer: &mut BlockWriter, key: Option<&[u8]>) -> io::Result<()> {
        loop {
            self.copy_entries(writer, key)?;
            if self.old_leaf.is_some() {
                return Ok(());
            }
            let Some(next) = self.unvisited.pop() else {
                return Ok(());
            };
            if self.dropped.remove(&next.location) {
                writer.release(next.location)?;
                continue;
            }
            let level = next.summary.level;
            // The last subtree need not end at a boundary, so greater keys belong to it too.
            let is_changed = key.is_some_and(|key| *key <= *next.summary.last_key || self.unvisited.is_empty());
            let is_aligned = self.open_leaf == EMPTY_LEAF && self.open_indexes.range(..=level).next().is_none();
            if is_aligned && !is_changed {
                self.push_child(writer, next)?;
            } else {
                self.take_apart(writer, next)?;
            }
        }
    }

    /// Copies the old leaf's entries below `key`. Keeps the leaf only if it has more.
    fn copy_entries(&mut self, writer: &mut BlockWriter, key: Option<&[u8]>) -> io::Result<()> {
        let Some(block) = self.old_leaf.as_ref().map(|old| old.block.clone()) else {
            return Ok(());
        };
        while let Some(old) = self.old_leaf.as_mut().filter(|old| old.next < block.entry_count()) {
            let at = old.next;
            if key.is_some_and(|key| key <= block.key(at)) {
                return Ok(());
            }
            old.next += 1;
            self.push_entry(writer, block.key(at), block.value(at))?;
        }
        self.old_leaf = None;
        Ok(())
    }

    fn take_old_value(&mut self, key: &[u8]) -> Option<Bytes> {
        let old = self.old_leaf.as_mut().filter(|old| old.block.key(old.next) == key)?;
        let value = old.block.entry(old.next).value;
        old.next += 1;
        Some(value)
    }

    fn take_apart(&mut self, writer: &mut BlockWriter, reference: BlockRef) -> io::Result<()> {
        let block = writer.load(&reference)?;
        let level = block.level;
        let encoded = block.encoded.clone();
        if level == 0 {
            self.open_sum = self.open_sum.plus(&reference.summary.sum.0);
            self.old_leaf = Some(OldLeaf { block, next: 0 });
        } else {
            self.unvisited.extend(block.children.iter().rev().cloned());
        }
        match self.replaced.insert(level, ReplacedBlock { reference, encoded }) {
            Some(earlier) => writer.release(earlier.reference.location),
            None => Ok(()),
        }
    }

    fn push_entry(&mut self, writer: &mut BlockWriter, key: &[u8], value: &[u8]) -> io::Result<()> {
        let start = self.open_leaf.len();
        encode_entry(&mut self.open_leaf, key, value);
        let end = self.open_leaf.len();
        if writer
            .files
            .config
            .block_sizes
            .is_boundary(0, key, end - start, end - EMPTY_LEAF.len())
        {
            self.close_leaf(writer)?;
        }
        Ok(())
    }

    fn close_leaf(&mut self, writer: &mut BlockWriter) -> io::Result<()> {
        let leaf = Block::decode(Bytes::copy_from_slice(&self.open_leaf))?;
        self.open_leaf.truncate(EMPTY_LEAF.len());
        let sum = self.split_sum(&leaf)?;
        let reference = match self.take_identical(&leaf) {
            Some(reference) => reference,
            None => writer.write(&leaf, sum)?,
        };
        self.push_child(writer, reference)
    }

    /// Takes a finished leaf's share of `open_sum`. Digests the smaller side, which is empty unless a boundary moved.
    fn split_sum(&mut self, leaf: &Block) -> io::Result<DigestSum> {
        let (Some(digest), Some(old)) = (self.digest, &self.old_leaf) else {
            return Ok(mem::take(&mut self.open_sum));
        };
        let sum = if old.block.entry_count() - old.next < leaf.entry_count() {
            self.open_sum.minus(&old.block.sum_from(old.next, digest)?.0)
        } else {
            leaf.sum_from(0, digest)?
        };
        self.open_sum = self.open_sum.minus(&sum.0);
        Ok(sum)
    }

    fn push_child(&mut self, writer: &mut BlockWriter, child: BlockRef) -> io::Result<()> {
        let level = child.summary.level + 1;
        let open = self.open_indexes.entry(level).or_default();
        let start = open.hashed.len();
        child.summary.encode(&mut open.hashed);
        let end = open.hashed.len();
        let is_boundary = writer
            .files
            .config
            .block_sizes
            .is_boundary(level, &child.summary.last_key, end - start, end);
        open.children.push(child);
        // With one child per block, long keys would add levels forever.
        if is_boundary
            && open.children.len() >= 2
            && let Some(full) = self.open_indexes.remove(&level)
        {
            self.close_index(writer, level, &full.children)?;
        }
        Ok(())
    }

    fn close_index(&mut self, writer: &mut BlockWriter, level: u8, children: &[BlockRef]) -> io::Result<()> {
        let index = Block::index(level, children)?;
        if let Some(reference) = self.take_identical(&index) {
            return self.push_child(writer, reference);
        }
        let reference = writer.write(&index, DigestSum::default())?;
        // Lookups near recent changes are likely, and should find their filters in memory.
        if !self.is_bulk_load {
            writer.files.cache.insert_block(reference.location, Arc::new(index));
        }
        self.push_child(writer, reference)
    }

    fn take_identical(&mut self, block: &Block) -> Option<BlockRef> {
        if self.replaced.get(&block.level)?.encoded != block.encoded {
            return None;
        }
        self.replaced.remove(&block.level).map(|replaced| replaced.reference)
    }
}
