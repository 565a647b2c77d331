//! Opens a replica's files. A start reads a head and no block, or builds the trees from a file of version 2 or 3.

use super::{ReplicaStore, StoreOptions, WAL_HEADROOM_BYTES, begin_transaction, is_out_of_space};
use crate::{
    state::{ReplicatedState, snapshot},
    storage::snapshot::{SnapshotFile, SnapshotFormat, VerifiedSnapshot},
    types::{LogId, SnapshotMeta},
};
use auction::RejectionLimits;
use block_tree::{Store, StoreConfig};
use parking_lot::Mutex;
use std::{io, sync::Arc};

impl ReplicaStore {
    /// Returns the store and the state of its snapshot. `InvalidData` means that the replica is corrupt. Blocks.
    ///
    /// `check_end` may reject the snapshot by its last log id. It runs before packs are truncated to match the snapshot.
    pub(crate) fn open(
        file: SnapshotFile,
        config: StoreConfig,
        options: StoreOptions,
        check_end: impl FnOnce(Option<LogId>) -> io::Result<()>,
    ) -> io::Result<(ReplicaStore, ReplicatedState)> {
        let found = file.open_for_loading()?;
        let position = found.as_ref().map(|(meta, _)| meta.clone()).unwrap_or_default();
        check_end(position.last_log_id)?;
        let (blocks, mut state) = match &found {
            Some((_, stored)) if stored.format == SnapshotFormat::Head => open_head(stored, config, options.limits)?,
            Some((_, stored)) => derive_trees(&file, stored, config, options.limits)?,
            None => (Store::open(config, &[])?, ReplicatedState::new(options.limits)),
        };
        state.set_trees(blocks.view());
        let store = ReplicaStore {
            file,
            blocks,
            position: Mutex::new(position),
            lacks_state: false,
            options,
            turn: Arc::default(),
            current: Mutex::default(),
        };
        if let Some((meta, stored)) = found {
            store.set_current(meta, Arc::new(stored), &state.trees);
        }
        Ok((store, state))
    }

    /// A store that ignores its corrupt files, and changes none until it has received a snapshot. The replica's log begins
    /// after `purged`.
    pub(crate) fn without_state(
        file: SnapshotFile,
        config: StoreConfig,
        options: StoreOptions,
        purged: Option<LogId>,
    ) -> (ReplicaStore, ReplicatedState) {
        let position = SnapshotMeta {
            last_log_id: purged,
            ..SnapshotMeta::default()
        };
        let store = ReplicaStore {
            file,
            blocks: Store::empty(config),
            position: Mutex::new(position),
            lacks_state: true,
            options,
            turn: Arc::default(),
            current: Mutex::default(),
        };
        (store, ReplicatedState::new(options.limits))
    }
}

fn open_head(
    stored: &VerifiedSnapshot,
    config: StoreConfig,
    limits: RejectionLimits,
) -> io::Result<(Store, ReplicatedState)> {
    let head = snapshot::read_head(stored).map_err(|error| classify(stored, error))?;
    let blocks = Store::open(config, &head.block_store)?;
    let state = snapshot::from_decoded_head(head, blocks.view(), limits).map_err(|error| classify(stored, error))?;
    Ok((blocks, state))
}

fn derive_trees(
    file: &SnapshotFile,
    stored: &VerifiedSnapshot,
    config: StoreConfig,
    limits: RejectionLimits,
) -> io::Result<(Store, ReplicatedState)> {
    // A head with a damaged version must not lose its packs.
    stored.verify()?;
    let blocks = Store::open(config, &[])?;
    let loaded = begin_transaction(&blocks, file, WAL_HEADROOM_BYTES).and_then(|mut transaction| {
        let state = snapshot::load_into_trees(stored, &mut transaction, limits)?;
        transaction.prepare()?.commit();
        Ok(state)
    });
    let loaded = match loaded {
        Err(error) if is_out_of_space(&error) => {
            tracing::warn!(snapshot = ?stored, %error, "keeping a shard's records in memory until the disk has free space");
            snapshot::load_into_memory(stored, limits)
        }
        loaded => loaded,
    };
    Ok((blocks, loaded.map_err(|error| classify(stored, error))?))
}

/// The result is `InvalidData` only if the file is corrupt, and not if this build fails to decode an intact one.
fn classify(stored: &VerifiedSnapshot, error: io::Error) -> io::Error {
    stored.verify().err().unwrap_or_else(|| io::Error::other(error))
}
