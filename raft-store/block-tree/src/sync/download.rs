//! Finds the blocks of remote trees that a store lacks, and collects them in a spool.
//!
//! The walk starts at the roots, and skips each subtree that the base view has. It continues through the blocks that are
//! already spooled, so a download resumes even if the roots have changed. The store is not written until `import`, and
//! may merge meanwhile.

use super::{
    spool::Spool,
    tree_block::{TreeBlock, export},
};
use crate::{BlockSummary, FrameContents, Transaction, View};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    io,
};

/// A download of all trees of a remote store. After an error other than a rejected frame, start a new one.
pub struct Download {
    spool: Spool,
    base: View,
    roots: Vec<TreeBlock>,
    /// By level. Visiting the lowest level first bounds each queue to the children of the requests in flight.
    unvisited: BTreeMap<u8, VecDeque<TreeBlock>>,
    /// The tree and hash of each block in flight.
    requested: BTreeSet<(String, [u8; 32])>,
    collected_bytes: u64,
}

impl Download {
    /// `base` is a view of the store that will import the trees of `roots`.
    #[must_use]
    pub fn new(spool: Spool, base: View, roots: Vec<TreeBlock>) -> Download {
        let mut download = Download {
            spool,
            base,
            roots: roots.clone(),
            unvisited: BTreeMap::new(),
            requested: BTreeSet::new(),
            collected_bytes: 0,
        };
        for root in roots {
            download.enqueue(root);
        }
        download
    }

    /// Returns up to `limit` further blocks to fetch. Accepting an index block can make more available.
    pub fn next_wanted(&mut self, limit: usize) -> io::Result<Vec<TreeBlock>> {
        let mut wanted = Vec::new();
        while wanted.len() < limit
            && let Some(block) = self.unvisited.values_mut().find_map(VecDeque::pop_front)
        {
            if self.base.tree(&block.tree).has_block(&block.summary)? {
                continue;
            }
            if let Some(frame_len) = self.spool.frame_len(&block.summary.hash) {
                self.collected_bytes += frame_len as u64;
                if block.summary.level > 0 {
                    let frame = self.read(&block.tree, &block.summary)?;
                    self.enqueue_children(&block.tree, block.summary.open_frame(&frame)?);
                }
            } else if self.requested.insert((block.tree.clone(), block.summary.hash)) {
                wanted.push(block);
            }
        }
        Ok(wanted)
    }

    /// Verifies and stores a wanted block, in any order. A wrong frame is `InvalidInput`, and changes nothing.
    pub fn accept(&mut self, block: &TreeBlock, frame: &[u8]) -> io::Result<()> {
        let request = (block.tree.clone(), block.summary.hash);
        if !self.requested.contains(&request) {
            return Err(io::Error::new(
                io::ErrorKind::InvalidInput,
                "the block was not requested",
            ));
        }
        let contents = block.summary.open_frame(frame)?;
        self.spool.append(&block.summary.hash, frame)?;
        self.requested.remove(&request);
        self.collected_bytes += frame.len() as u64;
        self.enqueue_children(&block.tree, contents);
        Ok(())
    }

    /// Whether the spool and the base are known to have every block.
    #[must_use]
    pub fn is_complete(&self) -> bool {
        self.requested.is_empty() && self.unvisited.values().all(VecDeque::is_empty)
    }

    /// The size of the frames found so far that `import` will copy from the spool.
    #[must_use]
    pub fn collected_bytes(&self) -> u64 {
        self.collected_bytes
    }

    /// Replaces all trees of a store by the downloaded ones. `current` is the view on which `transaction` began.
    pub fn import(&self, transaction: &mut Transaction, current: &View) -> io::Result<()> {
        for name in current.names() {
            if self.roots.iter().all(|root| root.tree != name) {
                transaction.clear(&name)?;
            }
        }
        for root in &self.roots {
            transaction.import(&root.tree, Some(&root.summary), None, |block| {
                self.read(&root.tree, block)
            })?;
        }
        Ok(())
    }

    /// The base supplies the blocks that were skipped, and that a merge has since replaced in the store.
    fn read(&self, tree: &str, block: &BlockSummary) -> io::Result<Bytes> {
        if let Some(frame) = self.spool.read(&block.hash)? {
            return Ok(frame);
        }
        let frame = export(&self.base.tree(tree), block)?;
        frame.ok_or_else(|| io::Error::other(format!("a block of the tree {tree} has not been downloaded")))
    }

    fn enqueue(&mut self, block: TreeBlock) {
        self.unvisited.entry(block.summary.level).or_default().push_back(block);
    }

    fn enqueue_children(&mut self, tree: &str, contents: FrameContents) {
        let FrameContents::Index(children) = contents else {
            return;
        };
        for summary in children {
            let tree = tree.to_owned();
            self.enqueue(TreeBlock { tree, summary });
        }
    }
}
