//! Writes a replica's snapshots, merges its overlays, and zeroes the blocks that merges have replaced.

use super::{StoreWriter, WAL_HEADROOM_BYTES, begin_transaction, is_out_of_space};
use crate::{
    state::{Overlays, ReplicatedState, snapshot::StateSnapshot},
    storage::snapshot::VerifiedSnapshot,
    types::SnapshotMeta,
};
use block_tree::{Prepared, Transaction};
use parking_lot::{RwLock, RwLockWriteGuard};
use std::{io, sync::Arc};

/// What the caller of `StoreWriter::write` needs.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum WriteReason {
    /// A file that covers the applied entries. The overlays are merged only if they are large.
    Snapshot,
    /// Trees that have the applied entries.
    Merge,
}

/// The result of `StoreWriter::write`.
pub(crate) struct Written {
    /// The state as it was written.
    pub(crate) copy: StateSnapshot,
    /// Why the overlays were not merged. The file then has them, so the log may still be purged.
    pub(crate) merge_error: Option<io::Error>,
}

/// The state between two entries.
pub(super) struct CapturedState {
    meta: SnapshotMeta,
    copy: StateSnapshot,
    /// Present if a merge began at the same point.
    pub(super) overlays: Option<Overlays>,
}

/// Trees that are synced, but not committed.
pub(super) struct MergedTrees {
    pub(super) prepared: Prepared,
    /// The changes that they include.
    pub(super) overlays: Option<Overlays>,
}

/// A write that is synced, but not committed.
pub(super) struct StagedWrite {
    meta: SnapshotMeta,
    file: VerifiedSnapshot,
    merged: MergedTrees,
    written: Written,
}

impl StoreWriter {
    /// Makes the current state durable. `on_success` runs once a new file is, and before the store can close.
    pub(crate) fn write(
        &self,
        state: &RwLock<ReplicatedState>,
        reason: WriteReason,
        on_success: impl FnOnce(&StateSnapshot),
    ) -> io::Result<Written> {
        let store = &self.store;
        let overlay_bytes = state.read().overlay_bytes();
        let should_merge = match reason {
            WriteReason::Snapshot => overlay_bytes > store.options.merge_bytes,
            WriteReason::Merge => overlay_bytes > 0 || store.blocks.needs_evacuation(),
        };
        let staged = match self.stage(state, should_merge) {
            // The merge may have taken the file's space, and a replica whose snapshot fails stops.
            Err(error) if should_merge && reason == WriteReason::Snapshot && is_out_of_space(&error) => {
                let mut unmerged = self.stage(state, false)?;
                unmerged.written.merge_error = Some(error);
                unmerged
            }
            staged => staged?,
        };
        self.switch(state, staged, on_success)
    }

    /// Commits a staged write, and makes the state read from its trees.
    pub(super) fn switch(
        &self,
        state: &RwLock<ReplicatedState>,
        staged: StagedWrite,
        on_success: impl FnOnce(&StateSnapshot),
    ) -> io::Result<Written> {
        let StagedWrite {
            meta,
            file,
            merged,
            written,
        } = staged;
        let trees = self
            .store
            .commit(meta, Arc::new(file), merged.prepared, || on_success(&written.copy))?;
        // `overlays` still refers to the merged values, so they are freed outside the lock.
        match merged.overlays {
            Some(overlays) => state.write().finish_merge(&overlays, trees),
            None => state.write().set_trees(trees),
        }
        self.store.reclaim();
        Ok(written)
    }

    /// Writes the new blocks, and a temporary file. An error leaves neither.
    fn stage(&self, state: &RwLock<ReplicatedState>, should_merge: bool) -> io::Result<StagedWrite> {
        let mut captured = self.capture(state, should_merge)?;
        let overlays = captured.overlays.take();
        match overlays.as_ref().map(|overlays| self.merge(overlays)) {
            Some(Ok(prepared)) => self.write_head(captured, MergedTrees { prepared, overlays }, None),
            unmerged => {
                let unchanged = MergedTrees {
                    prepared: self.store.blocks.begin()?.prepare()?,
                    overlays: None,
                };
                self.write_head(captured, unchanged, unmerged.and_then(Result::err))
            }
        }
    }

    /// Writes the temporary file. An error removes the new blocks.
    pub(super) fn write_head(
        &self,
        captured: CapturedState,
        merged: MergedTrees,
        merge_error: Option<io::Error>,
    ) -> io::Result<StagedWrite> {
        let CapturedState { meta, mut copy, .. } = captured;
        if let Some(overlays) = &merged.overlays {
            #[cfg(feature = "sim")]
            crate::testing::count_merge(&merged.prepared.view());
            copy.finish_merge(overlays, merged.prepared.view());
        }
        match copy.write_temporary(&self.store.file, &meta, merged.prepared.state()) {
            Ok(file) => Ok(StagedWrite {
                meta,
                file,
                merged,
                written: Written { copy, merge_error },
            }),
            Err(error) => {
                merged.prepared.abort();
                Err(error)
            }
        }
    }

    pub(super) fn capture(&self, state: &RwLock<ReplicatedState>, should_merge: bool) -> io::Result<CapturedState> {
        if self.store.lacks_state {
            return Err(io::Error::other("the replica has no state until it gets a snapshot"));
        }
        let position = self.store.position.lock();
        let mut state = state.write();
        let overlays = should_merge.then(|| state.begin_merge());
        Ok(CapturedState {
            meta: position.clone(),
            copy: StateSnapshot::capture(&RwLockWriteGuard::downgrade(state)),
            overlays,
        })
    }

    pub(super) fn begin_merge(&self) -> io::Result<Transaction> {
        let store = &self.store;
        // The file comes next, and a replica that cannot write it stops.
        let reserved_bytes = 2 * store.file_bytes() + WAL_HEADROOM_BYTES;
        begin_transaction(&store.blocks, &store.file, reserved_bytes)
    }

    fn merge(&self, overlays: &Overlays) -> io::Result<Prepared> {
        let mut transaction = self.begin_merge()?;
        overlays.write_changes(&mut transaction)?;
        transaction.prepare()
    }

    /// Zeroes the replaced blocks that no reader pins. Returns whether none from before `generation` is left.
    pub(crate) fn erase_through(&self, generation: u64) -> io::Result<bool> {
        self.store.blocks.erase_through(generation)
    }
}
