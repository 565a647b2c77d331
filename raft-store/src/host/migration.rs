//! Holds a node whose cluster is below `MIN_CLUSTER_VERSION`, where this build cannot serve.
//!
//! ```text
//!   waiting --every node runs this build: raise the version--> migrating --data has its current form--> serving
//! ```
//!
//! A **waiting** node opens only shard 0, takes no snapshot and moves no replica. Its old binary can therefore still
//! read everything. It reports no applied map, so that an old leader of shard 0 does not take its closed replicas for
//! lost.
//!
//! The write that raises the version also stores `RunState::is_migrating`, and so does the restore of an old site. A
//! **migrating** cluster opens its shards, but their leaders start no epoch, so no bidding time passes. The node's
//! migration task takes both steps.

use super::{Host, HostInner};
use crate::{
    state::cluster_version::{self, MIN_CLUSTER_VERSION},
    storage::run_blocking,
};
use disk::Disk;
use placement::{ChangeRejection, ClusterMap, MapChange};
use std::{io, path::Path, sync::Arc};

/// Whether this build cannot serve at the map's version.
#[must_use]
pub fn is_waiting(map: &ClusterMap) -> bool {
    map.cluster_version() < MIN_CLUSTER_VERSION
}

/// Whether a node that has no map yet is going to wait.
pub(super) fn has_old_data(disk: &impl Disk, dir: &Path) -> bool {
    cluster_version::recorded_version(disk, dir).is_some_and(|version| version < MIN_CLUSTER_VERSION)
}

/// Sets `RunState::is_migrating` in a map that this build cannot serve. Changes are planned from the result, so the one
/// that raises the version stores the flag.
#[must_use]
pub fn mark_if_waiting(mut map: Arc<ClusterMap>) -> Arc<ClusterMap> {
    if is_waiting(&map) {
        Arc::make_mut(&mut map).run_state.is_migrating = true;
    }
    map
}

/// A waiting cluster accepts only the changes that can end the wait. Every release can read their results.
pub(super) fn check_change(map: &ClusterMap, change: &MapChange) -> Result<(), ChangeRejection> {
    let can_end_wait = matches!(
        change,
        MapChange::Upgrade(_)
            | MapChange::Join(_)
            | MapChange::Rejoin { .. }
            | MapChange::Address(_)
            | MapChange::StopWaiting { .. }
            | MapChange::Abandon(_)
    );
    if is_waiting(map) && !can_end_wait {
        return Err(ChangeRejection::VersionTooLow {
            current: map.cluster_version(),
            required: MIN_CLUSTER_VERSION,
        });
    }
    Ok(())
}

impl HostInner {
    /// Whether replicas may write snapshots, which only builds that serve `MIN_CLUSTER_VERSION` can read.
    pub(super) fn may_write_snapshots(&self) -> bool {
        self.context.cluster_version.current() >= MIN_CLUSTER_VERSION
    }

    /// Makes older builds refuse the data directory. The unsafe recovery of shard 0 writes a snapshot even on a waiting
    /// node.
    pub(super) async fn lock_out_older_builds(&self) -> io::Result<()> {
        let (disk, dir) = (self.context.snapshots.disk.clone(), self.options.dir.clone());
        run_blocking(move || cluster_version::mark_data_dir(&disk, &dir, MIN_CLUSTER_VERSION)).await
    }
}

impl Host {
    /// Whether this node has a cluster map at a version that it serves, and so opens its shards.
    #[must_use]
    pub fn serves_cluster_version(&self) -> bool {
        !is_waiting(&self.inner.map.borrow())
    }

    /// Whether this node keeps its shards closed until its cluster's version is raised.
    #[must_use]
    pub fn awaits_upgrade(&self) -> bool {
        let map = self.inner.map.borrow();
        map.run_state.is_migrating && is_waiting(&map)
    }
}
