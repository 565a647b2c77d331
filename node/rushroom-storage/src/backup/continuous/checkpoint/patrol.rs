//! The patrol of one shard's blocks.
//!
//! Only the retained trees show whether a block that lacks a copy is needed, and whether one lacks both. Walking them
//! reads every index object, so a pass does that only if the listing shows a single copy, and otherwise every few days.

use super::directory::BlockDirectory;
use super::object::ObjectName;
use super::upload::newest_of;
use crate::backup::BackupError;
use crate::backup::continuous::ContinuousStore;
use crate::backup::continuous::patrol::SHARD_BUDGET;
use crate::backup::patrol::{Patrol, Slice, Unreadable, units};
use placement::ShardId;
use std::collections::BTreeSet;

const MAX_ROUNDS_BETWEEN_WALKS: u64 = 16;

impl ContinuousStore {
    pub(in crate::backup::continuous) async fn patrol_blocks(
        &self,
        shard: ShardId,
        patrol: &mut Patrol<'_>,
    ) -> Result<(), BackupError> {
        let options = patrol.options;
        let directory = BlockDirectory::of(self, shard);
        let retention = options.retention_lock.lock().await;
        let listed = directory.list(None).await?;
        let total = listed.values().map(|listed| units(listed.bytes));
        let slice = Slice::new(options.selection, total.sum(), SHARD_BUDGET);
        let mut names: BTreeSet<ObjectName> = listed.keys().copied().collect();
        if listed.values().any(|listed| !listed.is_pair) || slice.begins_turn(MAX_ROUNDS_BETWEEN_WALKS) {
            let retained = self.retained_blocks(shard, &BTreeSet::new()).await?;
            // Where release 0.5.0 has expired a block, its second copy is left over.
            let left_over = listed
                .iter()
                .filter(|(name, listed)| !listed.is_pair && retained.is_garbage(name));
            let left_over: Vec<ObjectName> = left_over.map(|(name, _)| *name).collect();
            if options.repairs.is_some()
                && let Err(error) = directory.delete(left_over).await
                && !error.is_denied()
            {
                return Err(error);
            }
            names = retained.restorable;
        }
        drop(retention);

        names.retain(|name| !listed.get(name).is_some_and(|listed| listed.is_pair) || slice.contains(name));
        let listed_bytes = |name: &ObjectName| listed.get(name).map_or(0, |listed| listed.bytes);
        let mut targets = names
            .into_iter()
            .map(|name| directory.target(name, listed_bytes(&name)));
        let unreadable = patrol.inspect(&mut targets).await?;
        if !unreadable.is_empty() {
            self.report_lost_blocks(shard, &unreadable, patrol).await?;
        }
        Ok(())
    }

    /// If the newest checkpoint has lost a block, this deletes its anchor. Later ones would otherwise share the loss.
    async fn report_lost_blocks(
        &self,
        shard: ShardId,
        unreadable: &[Unreadable],
        patrol: &mut Patrol<'_>,
    ) -> Result<(), BackupError> {
        let options = patrol.options;
        let _retention = options.retention_lock.lock().await;
        let is_among = |object: &Unreadable, names: &BTreeSet<ObjectName>| {
            ObjectName::parse(&object.path).is_some_and(|name| names.contains(&name))
        };
        let restorable = self.retained_blocks(shard, &BTreeSet::new()).await?.restorable;
        for object in unreadable.iter().filter(|object| is_among(object, &restorable)) {
            patrol.record_lost(object);
        }
        let newest = newest_of(&self.anchored_snapshots().await?.intact, shard);
        let Some(newest) = newest.filter(|_| options.repairs.is_some()) else {
            return Ok(());
        };
        if let Some(info) = self.manifest(&newest).await?.checkpoint {
            let roots = vec![ObjectName::root(info.upload)];
            let tree = BlockDirectory::of(self, shard).walk(roots).await?;
            if unreadable.iter().any(|object| is_among(object, &tree.reached)) {
                self.delete_anchor(info.anchor).await?;
            }
        }
        Ok(())
    }
}
