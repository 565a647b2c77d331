//! Writes a replica's snapshots, merges its overlays, and zeroes the blocks that merges have replaced.

use super::{StoreWriter, WAL_HEADROOM_BYTES, begin_transaction};
use crate::{
    state::{Overlays, ReplicatedState, snapshot::StateSnapshot},
    storage::snapshot::SnapshotFormat,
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
    /// Trees that have the applied entries. The file is replaced only if it is a head.
    Merge,
}

/// The result of `StoreWriter::write`.
pub(crate) struct Written {
    /// The state as it was written.
    pub(crate) copy: StateSnapshot,
    /// Why the overlays were not merged. The file then has them, so the log may still be purged.
    pub(crate) merge_error: Option<io::Error>,
}

impl StoreWriter {
    /// Makes the current state durable. `on_success` runs once a new file is, and before the store can close.
    pub(crate) fn write(
        &self,
        state: &RwLock<ReplicatedState>,
        cluster_version: u32,
        reason: WriteReason,
        on_success: impl FnOnce(&StateSnapshot),
    ) -> io::Result<Written> {
        let store = &self.store;
        let format = store.format(cluster_version);
        let (meta, mut copy, overlays) = self.capture(state, reason);
        let (prepared, merged, merge_error) = match overlays.as_ref().map(|overlays| self.merge(overlays)) {
            Some(Ok(prepared)) => (prepared, overlays, None),
            unmerged => (store.blocks.begin()?.prepare()?, None, unmerged.and_then(Result::err)),
        };
        if let Some(overlays) = &merged {
            #[cfg(feature = "sim")]
            crate::testing::count_merge(&prepared.view());
            copy.finish_merge(overlays, prepared.view());
        }
        let trees = if format == SnapshotFormat::Head || reason == WriteReason::Snapshot {
            match copy.write_temporary(&store.file, &meta, format, prepared.state()) {
                Ok(file) => store.commit(meta, Arc::new(file), prepared, || on_success(&copy))?,
                Err(error) => {
                    prepared.abort();
                    return Err(error);
                }
            }
        } else {
            prepared.commit()
        };
        // `overlays` still refers to the merged values, so they are freed outside the lock.
        match merged {
            Some(overlays) => state.write().finish_merge(&overlays, trees),
            None => state.write().set_trees(trees),
        }
        store.reclaim();
        Ok(Written { copy, merge_error })
    }

    /// Copies the state between two entries, and begins a merge if one is due.
    fn capture(
        &self,
        state: &RwLock<ReplicatedState>,
        reason: WriteReason,
    ) -> (SnapshotMeta, StateSnapshot, Option<Overlays>) {
        let tolerated_bytes = match reason {
            WriteReason::Snapshot => self.store.options.merge_bytes,
            WriteReason::Merge => 0,
        };
        let position = self.store.position.lock();
        let mut state = state.write();
        let overlays = (state.overlay_bytes() > tolerated_bytes).then(|| state.begin_merge());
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
