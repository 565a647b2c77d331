//! Replaces a tree with one from an untrusted source, keeping the subtrees that both have.

use super::blocks::BlockWriter;
use crate::{
    error::invalid_block,
    format::block::{BlockRef, BlockSummary, EntryDigest, Location},
    read::{pin::BlockSource, reader::Reader},
};
use bytes::Bytes;
use std::{collections::BTreeSet, io};

pub(crate) type FetchFrame<'a> = &'a mut dyn FnMut(&BlockSummary) -> io::Result<Bytes>;

struct Import<'a> {
    writer: &'a mut BlockWriter,
    fetch: FetchFrame<'a>,
    digest: Option<EntryDigest>,
    old_tree: Reader,
    /// The roots of the old subtrees that the new tree shares.
    kept: BTreeSet<Location>,
    /// The greatest key of the new tree so far.
    previous_key: Option<Bytes>,
}

/// Returns the new root.
pub(crate) fn import_tree(
    writer: &mut BlockWriter,
    old_root: Option<BlockRef>,
    new_root: &BlockSummary,
    digest: Option<EntryDigest>,
    fetch: FetchFrame<'_>,
) -> io::Result<BlockRef> {
    let mut import = Import {
        old_tree: writer.tree(old_root.clone())?.reader(BlockSource::File),
        writer,
        fetch,
        digest,
        kept: BTreeSet::new(),
        previous_key: None,
    };
    let root = import.subtree(new_root)?;
    if let Some(old_root) = old_root {
        import.writer.release_tree(&old_root, &import.kept)?;
    }
    Ok(root)
}

impl Import<'_> {
    fn subtree(&mut self, summary: &BlockSummary) -> io::Result<BlockRef> {
        let block = match self.reuse(summary)? {
            Some(block) => block,
            None if summary.level == 0 => self.fetch_leaf(summary)?,
            None => self.fetch_index(summary)?,
        };
        self.previous_key = Some(summary.last_key.clone());
        Ok(block)
    }

    fn reuse(&mut self, summary: &BlockSummary) -> io::Result<Option<BlockRef>> {
        let found = self.old_tree.seek(summary.level, &summary.last_key)?;
        let Some(found) = found.filter(|found| found.block.summary == *summary) else {
            return Ok(None);
        };
        // Otherwise the old tree's order proves the new one's, without reading a leaf.
        if self.previous_key > found.previous_key {
            let first = self.old_tree.get(found.position)?;
            self.check_order(&first.key)?;
        }
        self.kept.insert(found.block.location);
        Ok(Some(found.block))
    }

    fn fetch_leaf(&mut self, summary: &BlockSummary) -> io::Result<BlockRef> {
        let frame = (self.fetch)(summary)?;
        let leaf = summary.open_leaf(&frame, self.digest).map_err(invalid_block)?;
        self.check_order(leaf.key(0))?;
        Ok(BlockRef {
            summary: summary.clone(),
            filter: leaf.build_filter(),
            location: self.writer.append(&frame)?,
        })
    }

    fn fetch_index(&mut self, summary: &BlockSummary) -> io::Result<BlockRef> {
        let frame = (self.fetch)(summary)?;
        let mut children = Vec::new();
        for child in summary.open_index(&frame).map_err(invalid_block)? {
            children.push(self.subtree(&child)?);
        }
        self.writer.write_index(summary.level, &children)
    }

    fn check_order(&self, first_key: &[u8]) -> io::Result<()> {
        if self.previous_key.as_deref() >= Some(first_key) {
            return Err(invalid_block("its keys overlap those of the previous block"));
        }
        Ok(())
    }
}
