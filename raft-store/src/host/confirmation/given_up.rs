//! Remembers the nodes that an operator has given up, so that no later restart waits for them.
//!
//! Each is an empty file in the data directory, because a restarted node needs the list before shard 0 can commit. A
//! node deletes the file before it helps to confirm the returning node, which a full disk cannot prevent. The file can
//! be rolled back with the disk, so `evidence::are_given_up` believes it only if the other voters have it too.

use crate::{
    error::OpenError,
    host::{Host, HostInner},
    storage::run_blocking,
};
use disk::{Disk as _, remove_matching, replace_file};
use parking_lot::Mutex;
use placement::NodeId;
use std::{collections::BTreeSet, io};

const FILE_PREFIX: &str = "given-up-node-";

/// The nodes that have a file.
#[derive(Default)]
pub(super) struct GivenUpNodes {
    nodes: Mutex<BTreeSet<NodeId>>,
    /// Held while a file is written or deleted.
    writing: tokio::sync::Mutex<()>,
}

impl GivenUpNodes {
    pub(super) fn all(&self) -> Vec<NodeId> {
        self.nodes.lock().iter().copied().collect()
    }
}

fn file_name(node: NodeId) -> String {
    format!("{FILE_PREFIX}{}", node.0)
}

impl HostInner {
    /// Must run before the node serves its peers.
    pub(in crate::host) fn load_given_up_nodes(&self) -> Result<(), OpenError> {
        let dir = &self.options.dir;
        let names = self.context.snapshots.disk.list_dir(dir).map_err(|source| {
            let what = format!("listing {}", dir.display());
            OpenError::Io { what, source }
        })?;
        let node = |name: &String| name.strip_prefix(FILE_PREFIX)?.parse().ok().map(NodeId);
        *self.confirmations.given_up.nodes.lock() = names.iter().filter_map(node).collect();
        Ok(())
    }

    pub(super) fn given_up_nodes(&self) -> Vec<NodeId> {
        let mut nodes = self.confirmations.given_up.all();
        nodes.retain(|node| !self.liveness.is_alive(*node));
        nodes
    }

    /// Durably forgets that `node` was given up, if it was.
    pub(super) async fn record_return(&self, node: NodeId) -> io::Result<()> {
        let given_up = &self.confirmations.given_up;
        let _writing = given_up.writing.lock().await;
        if !given_up.nodes.lock().contains(&node) {
            return Ok(());
        }
        let disk = self.context.snapshots.disk.clone();
        let dir = self.options.dir.clone();
        run_blocking(move || {
            remove_matching(&disk, &dir, |name| name == file_name(node))?;
            // An earlier attempt may have deleted the file without syncing that.
            disk.sync_dir(&dir)
        })
        .await?;
        given_up.nodes.lock().remove(&node);
        tracing::info!(node = node.0, "a node that was given up has returned");
        Ok(())
    }
}

impl Host {
    /// Keeps later restarts from waiting for `node`, until it returns. That takes effect once all other voters of a shard
    /// have been told. Replicas that wait now need [`Host::stop_waiting_for`].
    ///
    /// # Errors
    /// If the decision cannot be stored.
    #[erased::boxed]
    pub async fn give_up_node(&self, node: NodeId) -> io::Result<()> {
        let confirmations = &self.inner.confirmations;
        let _writing = confirmations.given_up.writing.lock().await;
        // First, so that a return also deletes the file of a write that failed halfway.
        confirmations.given_up.nodes.lock().insert(node);
        confirmations.wake.notify_one();
        let disk = self.inner.context.snapshots.disk.clone();
        let dir = self.inner.options.dir.clone();
        run_blocking(move || replace_file(&disk, &dir, &file_name(node), &[])).await
    }

    /// The nodes that an operator has given up, and that this node has not seen since.
    #[must_use]
    pub fn given_up_nodes(&self) -> Vec<NodeId> {
        self.inner.given_up_nodes()
    }
}
