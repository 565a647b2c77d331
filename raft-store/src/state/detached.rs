//! The trees of a state that belongs to no replica, as in a restore, and how such a state becomes a replica.
//!
//! All functions block.

use super::{
    ReplicatedState,
    snapshot::{self, StateSnapshot},
};
use crate::{
    storage::{
        blocks::BlockDir,
        scratch::ScratchDir,
        snapshot::{SnapshotFile, SnapshotFormat},
    },
    types::SnapshotMeta,
};
use auction::RejectionLimits;
use block_tree::{Store, Transaction, View};
use std::io;

/// Trees in temporary files, which are freed with the store and its last view.
pub(crate) struct DetachedStore {
    blocks: Store,
    scratch: ScratchDir,
}

impl DetachedStore {
    pub(crate) fn new(scratch: &ScratchDir) -> io::Result<DetachedStore> {
        scratch.check_space(0)?;
        Ok(DetachedStore {
            blocks: scratch.block_store(),
            scratch: scratch.clone(),
        })
    }

    /// Commits what `fill` writes, and returns the new trees with its result.
    pub(crate) fn write<T>(&mut self, fill: impl FnOnce(&mut Transaction) -> io::Result<T>) -> io::Result<(View, T)> {
        let mut transaction = self.blocks.begin()?;
        let scratch = self.scratch.clone();
        transaction.set_throttle(move |bytes| scratch.check_space(bytes as u64));
        let result = fill(&mut transaction)?;
        Ok((transaction.prepare()?.commit(), result))
    }

    /// Pages out the overlays of a state whose trees are this store's current ones.
    pub(crate) fn merge(&mut self, state: &mut ReplicatedState) -> io::Result<()> {
        let overlays = state.begin_merge();
        let (trees, ()) = self.write(|transaction| overlays.write_changes(transaction))?;
        state.finish_merge(&overlays, trees);
        drop(overlays);
        self.blocks.reclaim()
    }

    /// Copies the snapshot and the trees of a closed replica, and changes none of its files.
    pub(crate) fn load_replica(
        &mut self,
        file: &SnapshotFile,
        blocks: &BlockDir,
        shard: u32,
        replica: u64,
        limits: RejectionLimits,
    ) -> io::Result<Option<(SnapshotMeta, ReplicatedState)>> {
        let Some((meta, stored)) = file.read()? else {
            return Ok(None);
        };
        let (trees, mut state) = self.write(|transaction| {
            if stored.format != SnapshotFormat::Head {
                return snapshot::load_into_trees(&stored, transaction, limits);
            }
            let head = snapshot::read_head(&stored)?;
            let source = Store::open_read_only(blocks.config(shard, replica), &head.block_store)?;
            transaction.copy_from(&source.view())?;
            snapshot::from_decoded_head(head, source.view(), limits)
        })?;
        state.set_trees(trees);
        Ok(Some((meta, state)))
    }
}

/// Durably writes the packs and the snapshot of a replica that the WAL does not know yet. It may be repeated.
pub(crate) fn write_replica(
    state: &ReplicatedState,
    meta: &SnapshotMeta,
    staged: &SnapshotFile,
    blocks: &BlockDir,
    shard: u32,
    replica: u64,
) -> io::Result<()> {
    let store = Store::open(blocks.config(shard, replica), &[])?;
    let mut transaction = store.begin()?;
    transaction.copy_from(&state.trees)?;
    transaction.prepare()?.commit();
    let block_store = store.state();
    store.close();
    let written = StateSnapshot::capture(state).write_temporary(staged, meta, block_store)?;
    staged.install(&written, || ())
}

/// An estimate of the disk space that a replica needs for the records, accounts and orders of `state`.
pub(crate) fn disk_bytes(state: &ReplicatedState) -> u64 {
    /// Records shrink to about a sixth. A write that needs more fails before its commit point.
    const ASSUMED_COMPRESSION: u64 = 3;
    state.tree_bytes() / ASSUMED_COMPRESSION + state.overlay_bytes()
}
