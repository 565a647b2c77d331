//! The trees of a state that belongs to no replica, as in a restore, and how such a state becomes a replica.
//!
//! All functions block.

use super::{
    ReplicatedState,
    records::stored::RECORDS,
    snapshot::{self, StateSnapshot, TABLES},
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
use block_tree::{BlockSource, Store, StoreConfig, Transaction, UnreadableBlock, View};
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

    /// Copies the snapshot and the readable blocks of a closed replica, and changes none of its files. If any block is
    /// unreadable, the state's digests and derived tables are wrong.
    pub(crate) fn load_replica(
        &mut self,
        file: &SnapshotFile,
        config: StoreConfig,
        limits: RejectionLimits,
    ) -> io::Result<Option<LoadedReplica>> {
        let Some((meta, stored)) = file.read()? else {
            return Ok(None);
        };
        if stored.format != SnapshotFormat::Head {
            let (trees, mut state) =
                self.write(|transaction| snapshot::load_into_trees(&stored, transaction, limits))?;
            state.set_trees(trees);
            let unreadable = Vec::new();
            return Ok(Some(LoadedReplica {
                meta,
                state,
                unreadable,
            }));
        }
        let mut head = snapshot::read_head(&stored)?;
        let source = Store::open_read_only(config, &head.block_store)?;
        source.suspect_all_packs();
        let unreadable = source.find_unreadable(&TABLES)?;
        let (trees, ()) = self.write(|transaction| match unreadable.is_empty() {
            true => transaction.copy_from(&source.view()),
            false => copy_readable(transaction, &source.view(), &unreadable),
        })?;
        if !unreadable.is_empty() {
            let lost_sum = source
                .view()
                .tree(RECORDS.name)
                .sum()
                .minus(&trees.tree(RECORDS.name).sum().0);
            snapshot::subtract_lost(&mut head, &lost_sum)?;
        }
        let state = snapshot::from_decoded_head(head, trees, limits)?;
        Ok(Some(LoadedReplica {
            meta,
            state,
            unreadable,
        }))
    }
}

/// The result of `DetachedStore::load_replica`.
pub(crate) struct LoadedReplica {
    pub(crate) meta: SnapshotMeta,
    pub(crate) state: ReplicatedState,
    pub(crate) unreadable: Vec<UnreadableBlock>,
}

/// Copies the entries outside the unreadable blocks, except those of the derived tables.
fn copy_readable(transaction: &mut Transaction, source: &View, unreadable: &[UnreadableBlock]) -> io::Result<()> {
    for table in TABLES.iter().filter(|table| table.digest.is_some()) {
        let mut lost = unreadable
            .iter()
            .filter(|lost| lost.table.name == table.name)
            .peekable();
        let mut reader = source.tree(table.name).reader(BlockSource::File);
        let mut after = None;
        loop {
            while let Some(skipped) = lost.next_if(|lost| lost.after == after) {
                after = Some(skipped.block.summary.last_key.clone());
            }
            let entries = reader.rest_of_leaf(after.as_deref())?;
            if entries.is_empty() {
                break;
            }
            for entry in entries {
                transaction.put(table, &entry.key, &entry.value)?;
                after = Some(entry.key);
            }
        }
    }
    Ok(())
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
