//! Reads a checkpoint's objects back at a fixed rate, because a shared object is otherwise never read or written again.
//!
//! Each upload continues where its base stopped. A leaf that moves across the cursor waits for the next pass.

use super::BLOCK_CONCURRENCY;
use super::directory::BlockDirectory;
use super::object::ObjectName;
use crate::backup::BackupError;
use futures_util::{StreamExt as _, stream};
use std::collections::BTreeSet;

pub(super) const MS_PER_LEAF: u64 = 4_000;
/// A day's worth, so that an outage does not delay the snapshot after it.
const MAX_LEAVES: u64 = 86_400_000 / MS_PER_LEAF;

#[derive(Default)]
pub(super) struct ReadBack {
    /// The objects that are missing or corrupt.
    pub(super) unreadable: BTreeSet<ObjectName>,
    /// The child indexes from the root to the next object. Empty at the start of a pass.
    pub(super) cursor: Vec<usize>,
}

/// How many leaves are due between the times of two checkpoints.
pub(super) fn leaves_due(base_ms: u64, taken_ms: u64) -> usize {
    let due = (taken_ms / MS_PER_LEAF).saturating_sub(base_ms / MS_PER_LEAF);
    due.min(MAX_LEAVES) as usize
}

/// Reads up to `max_leaves` from `cursor` on, and their ancestors.
pub(super) async fn read_slice(
    directory: &BlockDirectory,
    upload: u64,
    cursor: Vec<usize>,
    max_leaves: usize,
) -> Result<ReadBack, BackupError> {
    let mut result = ReadBack::default();
    let mut leaves = Vec::new();
    let mut pending: Vec<(ObjectName, Vec<usize>)> = vec![(ObjectName::root(upload), Vec::new())];
    while let Some((name, position)) = pending.pop() {
        if leaves.len() == max_leaves {
            result.cursor = std::cmp::max(position, cursor);
            break;
        }
        if name.level == 0 {
            leaves.push(name);
            continue;
        }
        let expansion = directory.expand(vec![name]).await?;
        for (index, child) in expansion.children().into_iter().enumerate().rev() {
            let mut below = position.clone();
            below.push(index);
            if below > cursor || cursor.starts_with(&below) {
                pending.push((child, below));
            }
        }
        result.unreadable.extend(expansion.unreadable);
    }
    let reads = stream::iter(leaves).map(|name| async move { (name, directory.get(name).await) });
    let mut reads = reads.buffer_unordered(BLOCK_CONCURRENCY);
    while let Some((name, object)) = reads.next().await {
        match object {
            Ok(_) => {}
            Err(BackupError::Corrupt(_)) => {
                result.unreadable.insert(name);
            }
            Err(error) => return Err(error),
        }
    }
    Ok(result)
}
