//! Installs another replica's snapshot in two steps, because an error inside openraft's install stops the replica.
//!
//! The first step writes and syncs everything, and may fail. It keeps the `StoreWriter`, so that no merge can follow it.
//! The second only renames a file. If openraft ignores the snapshot instead, dropping it undoes the first.

use super::{SnapshotData, StoreWriter, begin_transaction};
use crate::{
    state::{ReplicatedState, snapshot},
    storage::snapshot::{SnapshotFormat, VerifiedSnapshot},
    types::SnapshotMeta,
};
use block_tree::{Prepared, Transaction};
use parking_lot::Mutex;
use prost::Message as _;
use std::{io, sync::Arc};

/// A received snapshot whose files are durable, but not in use.
pub(crate) struct PreparedInstall {
    meta: SnapshotMeta,
    state: ReplicatedState,
    file: Arc<VerifiedSnapshot>,
    uncommitted: Uncommitted,
}

/// Frees the files of an install that is abandoned before its rename.
struct Uncommitted {
    prepared: Option<Prepared>,
    writer: StoreWriter,
}

impl Drop for Uncommitted {
    fn drop(&mut self) {
        if let Some(prepared) = self.prepared.take() {
            prepared.abort();
            self.writer.store.file.remove_temporary();
        }
    }
}

impl StoreWriter {
    /// The first step. If `received` is a head, `fill` must make all trees equal to the sender's.
    pub(crate) fn prepare_install(
        self,
        meta: SnapshotMeta,
        received: Arc<VerifiedSnapshot>,
        fill: impl FnOnce(&mut Transaction) -> io::Result<()>,
    ) -> io::Result<PreparedInstall> {
        let store = self.store.clone();
        let limits = store.options.limits;
        let mut transaction = begin_transaction(&store.blocks, &store.file, store.options.low_water_bytes)?;
        if received.format != SnapshotFormat::Head {
            let state = snapshot::load_into_trees(&received, &mut transaction, limits)?;
            let uncommitted = self.hold(transaction.prepare()?);
            return Ok(PreparedInstall {
                meta,
                state,
                file: received,
                uncommitted,
            });
        }
        let mut head = snapshot::read_head(&received)?;
        fill(&mut transaction)?;
        let prepared = transaction.prepare()?;
        let trees = prepared.view();
        let sender_state = std::mem::replace(&mut head.block_store, prepared.state());
        let uncommitted = self.hold(prepared);
        if block_tree::roots_of_state(&sender_state)? != trees.roots() {
            return Err(io::Error::other("the received trees are not those of the snapshot"));
        }
        let file = store
            .file
            .write_temporary(&meta, &received.cold, |out| out.write_all(&head.encode_to_vec()))?;
        Ok(PreparedInstall {
            meta,
            state: snapshot::from_decoded_head(head, trees, limits)?,
            file: Arc::new(file),
            uncommitted,
        })
    }

    fn hold(self, prepared: Prepared) -> Uncommitted {
        Uncommitted {
            prepared: Some(prepared),
            writer: self,
        }
    }
}

impl PreparedInstall {
    /// The second step. `on_success` is as in `SnapshotFile::install`, and `switch` must replace the replica's state.
    /// Blocks.
    pub(crate) fn commit(mut self, on_success: impl FnOnce(), switch: impl FnOnce(ReplicatedState)) -> io::Result<()> {
        let store = &self.uncommitted.writer.store;
        let prepared = self.uncommitted.prepared.take();
        let prepared = prepared.ok_or_else(|| io::Error::other("the snapshot is already installed"))?;
        let trees = store.commit(self.meta.clone(), self.file, prepared, on_success)?;
        self.state.set_trees(trees);
        *store.position.lock() = self.meta;
        switch(self.state);
        store.reclaim();
        Ok(())
    }
}

impl From<PreparedInstall> for SnapshotData {
    fn from(install: PreparedInstall) -> SnapshotData {
        SnapshotData {
            file: install.file.clone(),
            trees: None,
            prepared: Arc::new(Mutex::new(Some(install))),
        }
    }
}

impl SnapshotData {
    /// Whether the first step has run, and the second has not.
    pub(crate) fn is_prepared(&self) -> bool {
        self.prepared.lock().is_some()
    }

    /// The result of the first step, if that has run.
    pub(crate) fn take_prepared(&self) -> Option<PreparedInstall> {
        self.prepared.lock().take()
    }
}
