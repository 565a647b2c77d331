//! Names a block in a way that is valid in any store, and finds it by that name.

use crate::{BlockSummary, Tree, View};
use bytes::Bytes;
use std::io;

/// A block of one of a store's trees.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct TreeBlock {
    /// The name of the tree.
    pub tree: String,
    /// The block, as its parent describes it.
    pub summary: BlockSummary,
}

/// The roots of the trees that are not empty, in name order.
#[must_use]
pub fn roots(view: &View) -> Vec<TreeBlock> {
    let root_of = |tree: String| {
        let summary = view.tree(&tree).root()?.summary.clone();
        Some(TreeBlock { tree, summary })
    };
    view.names().into_iter().filter_map(root_of).collect()
}

/// Reads the frame of a block, or returns `None` if the tree has no such block.
///
/// The frame is verified as a receiver would, so a store cannot keep sending a block that is always rejected.
pub fn export(tree: &Tree, block: &BlockSummary) -> io::Result<Option<Bytes>> {
    let found = tree.find_block(block.level, &block.last_key)?;
    let Some(found) = found.filter(|found| found.summary == *block) else {
        return Ok(None);
    };
    let frame = tree.export(&found)?;
    match block.open_frame(&frame) {
        Ok(_) => Ok(Some(frame)),
        Err(error) => Err(tree.pin()?.files.corrupt_block(found.location, error)),
    }
}
