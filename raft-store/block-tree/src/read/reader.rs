//! Lookups by key and by position.

use super::{pin::BlockSource, tree::Tree};
use crate::{
    error::invalid_input,
    format::{
        block::{Block, BlockRef, BlockSummary, Entry, Location},
        filter,
        key::TERMINATOR,
    },
};
use bytes::Bytes;
use std::{io, ops::Range, sync::Arc};

/// A block, and its place in the tree.
pub(crate) struct FoundBlock {
    pub(crate) block: BlockRef,
    /// The number of entries before the block.
    pub(crate) position: u64,
    /// The key of the last of them.
    pub(crate) previous_key: Option<Bytes>,
}

struct LoadedBlock {
    location: Location,
    position: u64,
    block: Arc<Block>,
}

/// Reads one tree. It keeps the last block of each level, so nearby reads need neither the cache nor the disk.
pub struct Reader {
    tree: Tree,
    source: BlockSource,
    /// Indexed by level.
    path: Vec<Option<LoadedBlock>>,
}

impl Reader {
    pub(super) fn new(tree: Tree, source: BlockSource) -> Reader {
        let path = (0..tree.height()).map(|_| None).collect();
        Reader { tree, source, path }
    }

    /// The value of a key. An absent key rarely needs its leaf.
    pub fn find(&mut self, key: &[u8]) -> io::Result<Option<Bytes>> {
        let Some(found) = self.candidate_leaf(key)? else {
            return Ok(None);
        };
        let leaf = self.load(&found)?;
        let at = leaf.partition_point(|other| other < key);
        Ok((at < leaf.entry_count() && leaf.key(at) == key).then(|| leaf.entry(at).value))
    }

    /// The entry that has `position` entries before it. Fails with `InvalidInput` past the end.
    pub fn get(&mut self, position: u64) -> io::Result<Entry> {
        if let Some(Some(leaf)) = self.path.first()
            && let Some(at) = position.checked_sub(leaf.position)
            && at < leaf.block.entry_count() as u64
        {
            self.tree.pin()?.check()?;
            return Ok(leaf.block.entry(at as usize));
        }
        let found = self.descend(0, |block, first| first + block.count <= position)?;
        let found = found.ok_or_else(|| invalid_input(format_args!("{:?} has no position {position}", self.tree)))?;
        Ok(self.load(&found)?.entry((position - found.position) as usize))
    }

    /// The position of the first key that fails `is_before`, as in `slice::partition_point`.
    pub fn partition_point(&mut self, is_before: impl Fn(&[u8]) -> bool) -> io::Result<u64> {
        match self.descend(0, |block, _| is_before(&block.last_key))? {
            Some(found) => Ok(found.position + self.load(&found)?.partition_point(is_before) as u64),
            None => Ok(self.tree.len()),
        }
    }

    /// The positions of the keys that start with `prefix`, or `0..0` if there are none.
    pub fn prefix_range(&mut self, prefix: &[u8]) -> io::Result<Range<u64>> {
        if !self.may_contain_prefix(prefix)? {
            return Ok(0..0);
        }
        let start = self.partition_point(|key| key < prefix)?;
        let end = self.partition_point(|key| key < prefix || key.starts_with(prefix))?;
        Ok(if start == end { 0..0 } else { start..end })
    }

    /// False if the key is certainly absent. Reads no leaf.
    pub fn may_contain(&mut self, key: &[u8]) -> io::Result<bool> {
        Ok(self.candidate_leaf(key)?.is_some())
    }

    /// False if certainly no key starts with `prefix`. Reads no leaf. Filters cover only prefixes from `join_key`.
    pub fn may_contain_prefix(&mut self, prefix: &[u8]) -> io::Result<bool> {
        if prefix.last() == Some(&TERMINATOR) {
            self.may_contain(prefix)
        } else {
            Ok(!self.tree.is_empty())
        }
    }

    /// Iterates over the entries at `positions`, as far as the tree has them.
    pub fn entries(self, positions: Range<u64>) -> Entries {
        Entries {
            positions: positions.start..positions.end.min(self.tree.len()),
            reader: self,
        }
    }

    /// The entries above `after` of the first leaf that has any. It reads no other leaf, which may be corrupt.
    pub fn rest_of_leaf(&mut self, after: Option<&[u8]>) -> io::Result<Vec<Entry>> {
        let Some(found) = self.descend(0, |block, _| Some(&*block.last_key) <= after)? else {
            return Ok(Vec::new());
        };
        let leaf = self.load(&found)?;
        let first = leaf.partition_point(|key| Some(key) <= after);
        Ok((first..leaf.entry_count()).map(|at| leaf.entry(at)).collect())
    }

    /// The block of `level` that ends with `last_key`. Reads only the levels above it.
    pub fn find_block(&mut self, level: u8, last_key: &[u8]) -> io::Result<Option<BlockRef>> {
        let block = self.seek(level, last_key)?.map(|found| found.block);
        Ok(block.filter(|block| block.summary.last_key == last_key))
    }

    /// The first block of `level` that has `key` or a greater one.
    pub(crate) fn seek(&mut self, level: u8, key: &[u8]) -> io::Result<Option<FoundBlock>> {
        self.descend(level, |block, _| *block.last_key < *key)
    }

    fn candidate_leaf(&mut self, key: &[u8]) -> io::Result<Option<FoundBlock>> {
        Ok(self
            .seek(0, key)?
            .filter(|found| filter::may_contain(&found.block.filter, key)))
    }

    /// Finds the first block of `level` that fails `is_before`, which also gets the position of the block's first entry.
    fn descend(&mut self, level: u8, is_before: impl Fn(&BlockSummary, u64) -> bool) -> io::Result<Option<FoundBlock>> {
        let Some(root) = self.tree.root() else {
            return Ok(None);
        };
        self.tree.pin()?.check()?;
        if root.summary.level < level || is_before(&root.summary, 0) {
            return Ok(None);
        }
        let mut found = FoundBlock {
            block: root.clone(),
            position: 0,
            previous_key: None,
        };
        while found.block.summary.level > level {
            let children = &self.load(&found)?.children;
            let mut at = 0;
            while at + 1 < children.len() && is_before(&children[at].summary, found.position) {
                found.position += children[at].summary.count;
                at += 1;
            }
            if let Some(previous) = children[..at].last() {
                found.previous_key = Some(previous.summary.last_key.clone());
            }
            found.block = children[at].clone();
        }
        Ok(Some(found))
    }

    fn load(&mut self, found: &FoundBlock) -> io::Result<&Block> {
        let slot = &mut self.path[usize::from(found.block.summary.level)];
        let loaded = match slot.take() {
            Some(loaded) if loaded.location == found.block.location => loaded,
            _ => LoadedBlock {
                location: found.block.location,
                position: found.position,
                block: self.tree.pin()?.load(&found.block, self.source)?,
            },
        };
        Ok(&slot.insert(loaded).block)
    }
}

/// Consecutive entries of a tree. The iteration ends after an error.
pub struct Entries {
    reader: Reader,
    positions: Range<u64>,
}

impl Entries {
    fn read(&mut self, position: u64) -> io::Result<Entry> {
        self.reader.get(position).inspect_err(|_| self.positions = 0..0)
    }
}

impl Iterator for Entries {
    type Item = io::Result<Entry>;

    fn next(&mut self) -> Option<io::Result<Entry>> {
        self.positions.next().map(|position| self.read(position))
    }
}

impl DoubleEndedIterator for Entries {
    fn next_back(&mut self) -> Option<io::Result<Entry>> {
        self.positions.next_back().map(|position| self.read(position))
    }
}
