//! Finds what depends on lost objects, and takes the checkpoints that stay incomplete out of the restore window.

use super::Marker;
use super::directory::BlockDirectory;
use super::object::ObjectName;
use crate::backup::BackupError;
use crate::backup::continuous::{ContinuousStore, DAMAGED, is_usable};
use object_store::{ObjectStoreExt as _, PutPayload};
use placement::ShardId;
use std::collections::BTreeSet;

/// The result of checking that all objects of some checkpoints exist.
#[derive(Default)]
pub(super) struct Damage {
    pub(super) lost: usize,
    /// The lost objects and their ancestors.
    pub(super) incomplete: BTreeSet<ObjectName>,
}

/// Reads no leaves, so the caller names those that it has found `unreadable`.
pub(super) async fn find_damage(
    directory: &BlockDirectory,
    roots: Vec<ObjectName>,
    unreadable: &BTreeSet<ObjectName>,
) -> Result<Damage, BackupError> {
    let listed = directory.list(None).await?;
    let mut trees = directory.walk(roots).await?;
    let mut incomplete = unreadable.clone();
    incomplete.extend(trees.unreadable.iter().copied());
    incomplete.extend(trees.children().into_iter().filter(|name| !listed.contains(name)));
    let lost = incomplete.len();
    trees.edges.sort_by_key(|(parent, _)| parent.level);
    for (parent, children) in &trees.edges {
        if children.iter().any(|child| incomplete.contains(child)) {
            incomplete.insert(*parent);
        }
    }
    Ok(Damage { lost, incomplete })
}

impl ContinuousStore {
    /// Marks the shard's incomplete checkpoints, so that neither the status nor retention relies on them.
    pub(super) async fn mark_damaged(
        &self,
        shard: ShardId,
        unreadable: &BTreeSet<ObjectName>,
    ) -> Result<(), BackupError> {
        let mut checkpoints = Vec::new();
        for (name, files) in self.snapshot_files().await? {
            if name.shard == shard
                && is_usable(&files)
                && let Some(marker) = files.iter().find_map(Marker::parse)
            {
                checkpoints.push((name, ObjectName::root(marker.upload)));
            }
        }
        let roots: Vec<ObjectName> = checkpoints.iter().map(|(_, root)| *root).collect();
        let damage = find_damage(&BlockDirectory::of(self, shard), roots, unreadable).await?;
        for (name, root) in checkpoints {
            if damage.incomplete.contains(&root) {
                let path = self.location.path(&format!("{name}/{DAMAGED}"));
                self.location.store.put(&path, PutPayload::new()).await?;
            }
        }
        Ok(())
    }
}
