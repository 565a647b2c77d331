//! The registry of open replicas, through which peers' RPCs and heartbeats find their target and are authorized.

mod fence;

use super::Group;
use crate::transport::connector::PeerIdentity;
use parking_lot::{Mutex, RwLock};
use placement::{NodeId, ShardId};
use proto::raft::v1 as pb;
use std::{collections::HashMap, sync::Arc};
use tokio_util::sync::CancellationToken;
use tonic::Status;

/// Why a peer's message may not reach a local replica.
#[derive(Debug, thiserror::Error)]
pub(crate) enum AccessError {
    #[error("this node is starting")]
    Starting,
    #[error("[other_cluster] this node belongs to another cluster")]
    OtherCluster,
    #[error("this node has no replica of group {group}")]
    NoReplica { group: u32 },
    #[error("group {group}: this node has replica {local}, not {requested}")]
    OtherReplica { group: u32, local: u64, requested: u64 },
    #[error(
        "[not_yours] replica {replica} of shard {shard} belongs to node {owner}, but the message came from node {sender}"
    )]
    ForeignReplica {
        shard: u32,
        replica: u64,
        owner: u64,
        sender: u64,
    },
}

impl From<AccessError> for Status {
    fn from(error: AccessError) -> Status {
        match error {
            AccessError::ForeignReplica { .. } => Status::permission_denied(error.to_string()),
            _ => Status::failed_precondition(error.to_string()),
        }
    }
}

/// The open replicas, by group.
#[derive(Clone, Default)]
pub(crate) struct GroupRegistry {
    open: Arc<RwLock<HashMap<u32, Arc<Group>>>>,
    /// Cancelled when the node stops.
    pub(crate) closed: CancellationToken,
    pub(crate) snapshot_transfers: Arc<InboundTransfers>,
    fence: Arc<fence::Fence>,
}

impl GroupRegistry {
    /// Ends all peer streams and rejects new ones.
    pub(crate) fn close(&self) {
        self.closed.cancel();
        self.open.write().clear();
    }

    pub(crate) fn insert(&self, group: Arc<Group>) {
        self.open.write().insert(group.shard.0, group);
    }

    /// Unregisters a replica, so that it receives no more requests.
    pub(crate) fn remove(&self, group: u32) {
        self.open.write().remove(&group);
    }

    /// The local replica of a group, whatever its id.
    pub(crate) fn get(&self, group: u32) -> Option<Arc<Group>> {
        self.open.read().get(&group).cloned()
    }

    /// Checks that the peer hosts the replica named in `vote`. A replica that neither the membership nor the map knows
    /// is accepted: both may be stale, and the peer is at least a member of this cluster.
    pub(crate) fn authorize(
        &self,
        peer: Option<PeerIdentity>,
        group: &Group,
        vote: Option<&pb::Vote>,
    ) -> Result<(), AccessError> {
        let (Some(PeerIdentity(node)), Some(vote)) = (peer, vote) else {
            return Ok(());
        };
        let replica = vote.leader.as_ref().map_or(0, |leader| leader.replica);
        let owner = group.node_of(replica).or_else(|| self.owner_in_map(group, replica));
        match owner {
            Some(owner) if owner != node => {
                tracing::warn!(
                    shard = group.shard.0,
                    replica,
                    node = node.0,
                    owner = owner.0,
                    "rejected a Raft message from a node that does not host the sending replica"
                );
                Err(AccessError::ForeignReplica {
                    shard: group.shard.0,
                    replica,
                    owner: owner.0,
                    sender: node.0,
                })
            }
            _ => Ok(()),
        }
    }

    fn owner_in_map(&self, group: &Group, replica: u64) -> Option<NodeId> {
        let map = self.get(ShardId::META.0)?.replica.map.borrow().clone()?;
        let replicas = map.replicas_of(group.shard).iter();
        replicas.clone().find(|(_, id)| id.0 == replica).map(|(node, _)| *node)
    }

    /// The local replica of `group`, provided that its id is `replica`.
    pub(crate) fn find(&self, group: u32, replica: u64) -> Result<Arc<Group>, AccessError> {
        self.check_fence()?;
        match self.get(group) {
            Some(local) if local.id == replica => Ok(local),
            Some(local) => Err(AccessError::OtherReplica {
                group,
                local: local.id,
                requested: replica,
            }),
            None => Err(AccessError::NoReplica { group }),
        }
    }
}

/// The generation number of each group's current inbound snapshot transfer.
#[derive(Default)]
pub(crate) struct InboundTransfers(Mutex<HashMap<u32, u64>>);

impl InboundTransfers {
    /// Starts a new generation, which supersedes any earlier transfer.
    pub(crate) fn begin(&self, group: u32) -> u64 {
        let mut generations = self.0.lock();
        let generation = generations.entry(group).or_default();
        *generation += 1;
        *generation
    }

    pub(crate) fn is_current(&self, group: u32, generation: u64) -> bool {
        self.0.lock().get(&group) == Some(&generation)
    }
}
