//! Handles to the trees of one commit, and access to their blocks.

use super::{
    pin::{BlockSource, Pin},
    reader::{Entries, Reader},
};
use crate::{
    error::invalid_input,
    format::{
        block::{BlockRef, BlockSummary, Entry, portable_index},
        frame::COMPRESSION_LEVEL,
        state::{Roots, summaries},
    },
};
use auction::DigestSum;
use bytes::Bytes;
use std::{collections::BTreeMap, fmt, io, sync::Arc};

/// All trees of a store as of one commit. It pins their blocks. The default is empty, and has no store.
#[derive(Clone, Default)]
pub struct View {
    pub(crate) pin: Option<Arc<Pin>>,
    pub(crate) roots: Arc<Roots>,
}

impl View {
    /// The tree with this name, which is empty if it was never written.
    pub fn tree(&self, name: &str) -> Tree {
        Tree::new(self.pin.clone(), self.roots.get(name).cloned())
    }

    /// The names of the non-empty trees, sorted.
    pub fn names(&self) -> Vec<String> {
        self.roots.keys().cloned().collect()
    }

    /// The roots of the non-empty trees, by name.
    pub fn roots(&self) -> BTreeMap<String, BlockSummary> {
        summaries(&self.roots)
    }

    /// Counts the commits that changed a root since the store was opened.
    pub fn generation(&self) -> u64 {
        self.pin.as_ref().map_or(0, |pin| pin.generation)
    }

    /// Whether both are the same generation of the same store.
    pub fn is_same(&self, other: &View) -> bool {
        self.pin.as_ref().map(Arc::as_ptr) == other.pin.as_ref().map(Arc::as_ptr)
    }

    /// Whether reads fail, because the view was revoked or its store closed.
    pub fn is_revoked(&self) -> bool {
        self.pin.as_ref().is_some_and(|pin| pin.is_revoked())
    }
}

impl fmt::Debug for View {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "generation {} of the trees {:?}", self.generation(), self.names())
    }
}

/// An immutable sorted map. It pins the blocks of its view. The default is empty.
#[derive(Clone, Default)]
pub struct Tree {
    pin: Option<Arc<Pin>>,
    root: Option<Arc<BlockRef>>,
}

impl Tree {
    pub(crate) fn new(pin: Option<Arc<Pin>>, root: Option<BlockRef>) -> Tree {
        Tree {
            pin: pin.filter(|_| root.is_some()),
            root: root.map(Arc::new),
        }
    }

    pub(crate) fn pin(&self) -> io::Result<&Pin> {
        self.pin
            .as_deref()
            .ok_or_else(|| invalid_input("an empty tree has no blocks"))
    }

    /// The top block, unless the tree is empty.
    pub fn root(&self) -> Option<&BlockRef> {
        self.root.as_deref()
    }

    /// The number of entries.
    pub fn len(&self) -> u64 {
        self.root().map_or(0, |root| root.summary.count)
    }

    /// Whether there are no entries.
    pub fn is_empty(&self) -> bool {
        self.root.is_none()
    }

    /// The uncompressed size of the entries.
    pub fn bytes(&self) -> u64 {
        self.root().map_or(0, |root| root.summary.bytes)
    }

    /// The number of levels.
    pub fn height(&self) -> u8 {
        self.root().map_or(0, |root| root.summary.level + 1)
    }

    /// The sum of the entries' digests.
    pub fn sum(&self) -> DigestSum {
        self.root().map(|root| root.summary.sum).unwrap_or_default()
    }

    /// The root's hash, which depends on the contents but not on how they were written.
    pub fn hash(&self) -> Option<[u8; 32]> {
        self.root().map(|root| root.summary.hash)
    }

    /// A reader for lookups and pages.
    pub fn reader(&self, source: BlockSource) -> Reader {
        Reader::new(self.clone(), source)
    }

    /// Scans all entries, past the cache.
    pub fn iter(&self) -> Entries {
        self.reader(BlockSource::File).entries(0..self.len())
    }

    /// The children of an index block. A leaf has none, and is not read.
    pub fn children(&self, block: &BlockRef) -> io::Result<Vec<BlockRef>> {
        if block.summary.level == 0 {
            return Ok(Vec::new());
        }
        Ok(self.pin()?.load_once(block)?.children.clone())
    }

    /// The entries of a leaf. An index block has none.
    pub fn leaf_entries(&self, block: &BlockRef) -> io::Result<Vec<Entry>> {
        Ok(self.pin()?.load_once(block)?.to_entries())
    }

    /// A block as a frame that any store can import. A leaf is not compressed again.
    pub fn export(&self, block: &BlockRef) -> io::Result<Bytes> {
        if block.summary.level == 0 {
            return self.pin()?.read_frame(block);
        }
        let index = self.pin()?.load_once(block)?;
        let portable = portable_index(index.level, index.children.iter().map(|child| &child.summary));
        zstd::bulk::compress(&portable, COMPRESSION_LEVEL).map(Bytes::from)
    }

    /// The block of `level` that ends with `last_key`. Reads only the levels above it.
    pub fn find_block(&self, level: u8, last_key: &[u8]) -> io::Result<Option<BlockRef>> {
        self.reader(BlockSource::CacheOrFile).find_block(level, last_key)
    }

    /// Whether the tree has this block, and therefore all blocks below it.
    pub fn has_block(&self, summary: &BlockSummary) -> io::Result<bool> {
        let found = self.find_block(summary.level, &summary.last_key)?;
        Ok(found.is_some_and(|block| block.summary == *summary))
    }
}

impl fmt::Debug for Tree {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "a tree of {} entries", self.len())
    }
}
