//! Writes a replica's snapshots, merges its overlays, and zeroes the blocks that merges have replaced.

use super::{StoreWriter, WAL_HEADROOM_BYTES, begin_transaction, is_out_of_space};
use crate::{
    state::{Overlays, ReplicatedState, snapshot::StateSnapshot},
    storage::snapshot::VerifiedSnapshot,
    types::SnapshotMeta,
};
use block_tree::Prepared;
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

/// A write that is synced, but not committed.
struct StagedWrite {
    meta: SnapshotMeta,
    file: VerifiedSnapshot,
    prepared: Prepared,
    /// The changes that `prepared` includes.
    merged: Option<Overlays>,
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
        let written = staged.written;
        let trees = store.commit(staged.meta, Arc::new(staged.file), staged.prepared, || {
            on_success(&written.copy);
        })?;
        // `overlays` still refers to the merged values, so they are freed outside the lock.
        match staged.merged {
            Some(overlays) => state.write().finish_merge(&overlays, trees),
            None => state.write().set_trees(trees),
        }
        store.reclaim();
        Ok(written)
    }

    /// Writes the new blocks, and a temporary file. An error leaves neither.
    fn stage(&self, state: &RwLock<ReplicatedState>, should_merge: bool) -> io::Result<StagedWrite> {
        let store = &self.store;
        let (meta, mut copy, overlays) = self.capture(state, should_merge);
        let (prepared, merged, merge_error) = match overlays.as_ref().map(|overlays| self.merge(overlays)) {
            Some(Ok(prepared)) => (prepared, overlays, None),
            unmerged => (store.blocks.begin()?.prepare()?, None, unmerged.and_then(Result::err)),
        };
        if let Some(overlays) = &merged {
            #[cfg(feature = "sim")]
            crate::testing::count_merge(&prepared.view());
            copy.finish_merge(overlays, prepared.view());
        }
        match copy.write_temporary(&store.file, &meta, prepared.state()) {
            Ok(file) => Ok(StagedWrite {
                meta,
                file,
                prepared,
                merged,
                written: Written { copy, merge_error },
            }),
            Err(error) => {
                prepared.abort();
                Err(error)
            }
        }
    }

    /// Copies the state between two entries. A merge begins at the same point.
    fn capture(
        &self,
        state: &RwLock<ReplicatedState>,
        should_merge: bool,
    ) -> (SnapshotMeta, StateSnapshot, Option<Overlays>) {
        let position = self.store.position.lock();
        let mut state = state.write();
        let overlays = should_merge.then(|| state.begin_merge());
        let copy = StateSnapshot::capture(&RwLockWriteGuard::downgrade(state));
        (position.clone(), copy, overlays)
    }

    fn merge(&self, overlays: &Overlays) -> io::Result<Prepared> {
        let store = &self.store;
        // The file comes next, and a replica that cannot write it stops.
        let reserved_bytes = 2 * store.file_bytes() + WAL_HEADROOM_BYTES;
        let mut transaction = begin_transaction(&store.blocks, &store.file, reserved_bytes)?;
        overlays.write_changes(&mut transaction)?;
        transaction.prepare()
    }

    /// Zeroes the replaced blocks that no reader pins. Returns whether none from before `generation` is left.
    pub(crate) fn erase_through(&self, generation: u64) -> io::Result<bool> {
        self.store.blocks.erase_through(generation)
    }
}
