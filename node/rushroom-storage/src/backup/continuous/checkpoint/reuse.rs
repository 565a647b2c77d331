//! Finds the objects of a stored checkpoint that a new one can reuse, and checks that they still exist.

use super::UploadError;
use super::damage::{Damage, find_damage};
use super::directory::BlockDirectory;
use super::object::{BlockId, NamingKey, ObjectName};
use crate::backup::run_blocking;
use raft_store::SharedBlock;
use std::collections::{BTreeMap, BTreeSet};
use std::io;

/// What a checkpoint takes from its base.
#[derive(Default)]
pub(super) struct Reuse {
    /// The roots of the subtrees that are not uploaded.
    pub(super) shared: BTreeMap<BlockId, ObjectName>,
    /// Shared leaves that the store has lost. Uploading them under their old names repairs the older checkpoints too.
    pub(super) repairs: Vec<(ObjectName, SharedBlock)>,
    /// The number of the base's objects that are missing or corrupt.
    pub(super) lost: usize,
}

/// Reads only the index objects that differ, unless `checks_all` is set or an object is lost.
pub(super) async fn find(
    directory: &BlockDirectory,
    key: &NamingKey,
    base: u64,
    root: &SharedBlock,
    checks_all: bool,
    unreadable: &BTreeSet<ObjectName>,
) -> Result<Reuse, UploadError> {
    if !checks_all && unreadable.is_empty() {
        let reuse = compare(directory, key, base, root, &Damage::default()).await?;
        if reuse.lost == 0 {
            return Ok(reuse);
        }
    }
    let damage = find_damage(directory, vec![ObjectName::root(base)], unreadable).await?;
    let mut reuse = compare(directory, key, base, root, &damage).await?;
    reuse.lost = reuse.lost.max(damage.lost);
    Ok(reuse)
}

/// Descends both trees level by level, where they differ.
async fn compare(
    directory: &BlockDirectory,
    key: &NamingKey,
    base: u64,
    root: &SharedBlock,
    damage: &Damage,
) -> Result<Reuse, UploadError> {
    let mut reuse = Reuse::default();
    let mut stored = vec![ObjectName::root(base)];
    let mut local = vec![root.clone()];
    while let Some(level) = next_level(&stored, &local) {
        let mut unmatched: BTreeMap<BlockId, ObjectName> = stored
            .extract_if(.., |name| name.level == level)
            .map(|name| (name.id, name))
            .collect();
        let mut changed = Vec::new();
        for block in local.extract_if(.., |block| block.level() == level) {
            let same = unmatched.get(&key.id_of(&*block)).copied();
            let Some(name) = same.filter(|name| level == 0 || !damage.incomplete.contains(name)) else {
                changed.push(block);
                continue;
            };
            unmatched.remove(&name.id);
            reuse.shared.insert(name.id, name);
            if damage.incomplete.contains(&name) {
                reuse.repairs.push((name, block));
            }
        }
        let expansion = directory.expand(unmatched.into_values().collect()).await?;
        reuse.lost += expansion.unreadable.len();
        stored.extend(expansion.children());
        let children = run_blocking(move || Ok(children_of(&changed))).await?;
        local.extend(children.map_err(UploadError::Replica)?);
    }
    Ok(reuse)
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
