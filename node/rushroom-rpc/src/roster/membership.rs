//! How this node belongs to its cluster: through its Raft replicas, or through the roster alone.

use super::{Attachment, RosterHub};
use placement::{ClusterMap, roster::Roster};
use raft_store::Host;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;

#[derive(Clone)]
pub enum Membership {
    /// A node with the `shard` role, which is in the cluster map.
    Shard(Host, Arc<RosterHub>),
    /// A node that follows a shard node.
    Stateless(Arc<Attachment>),
}

impl Membership {
    /// The local replicas.
    pub fn host(&self) -> Option<&Host> {
        match self {
            Membership::Shard(host, _) => Some(host),
            Membership::Stateless(_) => None,
        }
    }

    pub fn map(&self) -> watch::Receiver<Arc<ClusterMap>> {
        match self {
            Membership::Shard(host, _) => host.map(),
            Membership::Stateless(attachment) => attachment.map(),
        }
    }

    pub fn roster(&self) -> watch::Receiver<Arc<Roster>> {
        match self {
            Membership::Shard(_, hub) => hub.roster(),
            Membership::Stateless(attachment) => attachment.roster(),
        }
    }

    /// Whether all local shards can commit, or a stateless node has a recent view.
    pub fn is_connected(&self) -> bool {
        match self {
            Membership::Shard(host, _) => host.ready(),
            Membership::Stateless(attachment) => attachment.is_attached(),
        }
    }

    /// For how much longer this node counts as in contact with its cluster.
    pub fn contact_lease(&self) -> Duration {
        match self {
            Membership::Shard(host, _) => host.shard_contact_lease(),
            Membership::Stateless(attachment) => attachment.contact_lease(),
        }
    }

    /// Resolves with the reason when the node must stop.
    #[erased::boxed]
    pub async fn failed(&self) -> String {
        match self {
            Membership::Shard(host, _) => host.failed().await,
            Membership::Stateless(attachment) => attachment.refused().await,
        }
    }
}
