//! The entries in which two trees differ. Subtrees with equal hashes are not read.

use crate::{BlockRef, Entry, Tree};
use bytes::Bytes;
use std::{cmp::Ordering, io};

/// A key whose value differs between two trees.
#[derive(Clone, PartialEq, Eq, Debug)]
pub struct Difference {
    /// The key.
    pub key: Bytes,
    /// Its value in the old tree, if it has one.
    pub old: Option<Bytes>,
    /// Its value in the new tree, if it has one.
    pub new: Option<Bytes>,
}

/// Iterates over the differences in key order. The trees may be in different stores.
#[must_use]
pub fn diff(old: &Tree, new: &Tree) -> Diff {
    Diff {
        old: Unvisited::all_of(old),
        new: Unvisited::all_of(new),
        has_failed: false,
    }
}

/// The iterator of [`diff`]. It ends after an error.
pub struct Diff {
    old: Unvisited,
    new: Unvisited,
    has_failed: bool,
}

/// The rest of a tree: some entries of one leaf, and the subtrees after it. Both are stacks with the lowest key on top.
struct Unvisited {
    tree: Tree,
    entries: Vec<Entry>,
    blocks: Vec<BlockRef>,
}

impl Unvisited {
    fn all_of(tree: &Tree) -> Unvisited {
        Unvisited {
            tree: tree.clone(),
            entries: Vec::new(),
            blocks: tree.root().cloned().into_iter().collect(),
        }
    }

    /// The next subtree, unless an entry precedes it.
    fn next_block(&self) -> Option<&BlockRef> {
        self.blocks.last().filter(|_| self.entries.is_empty())
    }

    /// Replaces the next subtree by its children or entries.
    fn descend(&mut self) -> io::Result<()> {
        let Some(block) = self.blocks.pop() else {
            return Ok(());
        };
        if block.summary.level == 0 {
            self.entries.extend(self.tree.leaf_entries(&block)?.into_iter().rev());
        } else {
            self.blocks.extend(self.tree.children(&block)?.into_iter().rev());
        }
        Ok(())
    }
}

impl Diff {
    /// Skips equal subtrees and opens the others, until each side is at an entry or at its end.
    fn advance_to_entries(&mut self) -> io::Result<()> {
        loop {
            match (self.old.next_block(), self.new.next_block()) {
                (None, None) => return Ok(()),
                (Some(old), Some(new)) if old.summary.hash == new.summary.hash => {
                    self.old.blocks.pop();
                    self.new.blocks.pop();
                }
                (Some(old), Some(new)) if old.summary.level < new.summary.level => self.new.descend()?,
                (Some(_), _) => self.old.descend()?,
                (None, Some(_)) => self.new.descend()?,
            }
        }
    }

    /// Takes the lowest key from each side that has it. The two values may be equal.
    fn take_lowest_key(&mut self) -> Option<Difference> {
        let order = match (self.old.entries.last(), self.new.entries.last()) {
            (Some(old), Some(new)) => old.key.cmp(&new.key),
            (Some(_), None) => Ordering::Less,
            (None, _) => Ordering::Greater,
        };
        let old = self.old.entries.pop_if(|_| order.is_le());
        let new = self.new.entries.pop_if(|_| order.is_ge());
        Some(Difference {
            key: old.as_ref().or(new.as_ref())?.key.clone(),
            old: old.map(|entry| entry.value),
            new: new.map(|entry| entry.value),
        })
    }
}

impl Iterator for Diff {
    type Item = io::Result<Difference>;

    fn next(&mut self) -> Option<io::Result<Difference>> {
        while !self.has_failed {
            if let Err(error) = self.advance_to_entries() {
                self.has_failed = true;
                return Some(Err(error));
            }
            let candidate = self.take_lowest_key()?;
            if candidate.old != candidate.new {
                return Some(Ok(candidate));
            }
        }
        None
    }
}
