//! Finds the objects of a stored checkpoint that a new one can reuse.

use super::UploadError;
use super::directory::BlockDirectory;
use super::object::{BlockId, NamingKey, ObjectName};
use crate::backup::run_blocking;
use raft_store::SharedBlock;
use raft_store::metrics::DamageKind;
use std::collections::BTreeMap;
use std::io;

/// The roots of the subtrees that are not uploaded.
pub(super) type SharedRoots = BTreeMap<BlockId, ObjectName>;

/// Descends both trees level by level, where they differ. A base that has lost one index object may have lost
/// more, so nothing of it is shared.
pub(super) async fn find(
    directory: &BlockDirectory,
    key: &NamingKey,
    base: u64,
    root: &SharedBlock,
) -> Result<SharedRoots, UploadError> {
    let mut shared = SharedRoots::new();
    let mut stored = vec![ObjectName::root(base)];
    let mut local = vec![root.clone()];
    while let Some(level) = next_level(&stored, &local) {
        let mut unmatched: BTreeMap<BlockId, ObjectName> = stored
            .extract_if(.., |name| name.level == level)
            .map(|name| (name.id, name))
            .collect();
        let mut changed = Vec::new();
        for block in local.extract_if(.., |block| block.level() == level) {
            match unmatched.remove(&key.id_of(&*block)) {
                Some(name) => shared.extend([(name.id, name)]),
                None => changed.push(block),
            }
        }
        let expansion = directory.expand(unmatched.into_values().collect()).await?;
        if expansion.is_incomplete {
            DamageKind::Backup.count_found();
            return Ok(SharedRoots::new());
        }
        stored.extend(expansion.children);
        let children = run_blocking(move || Ok(children_of(&changed))).await?;
        local.extend(children.map_err(UploadError::Replica)?);
    }
    Ok(shared)
}

/// `None` once one side has nothing left that the other could match.
fn next_level(stored: &[ObjectName], local: &[SharedBlock]) -> Option<u8> {
    let stored_level = stored.iter().map(|name| name.level).max()?;
    let local_level = local.iter().map(|block| block.level()).max()?;
    Some(stored_level.max(local_level))
}

fn children_of(blocks: &[SharedBlock]) -> io::Result<Vec<SharedBlock>> {
    let mut children = Vec::new();
    for block in blocks {
        children.extend(block.children()?);
    }
    Ok(children)
}
