//! Cluster bootstrap: shard 0, the meta shard, creates and stores the first cluster map.
//!
//! ```text
//!   each initial member: same member list --> derives the same membership of shard 0
//!   its leader:          no map yet? --> placement::place(members) --> StoreMap{expected: 0} --> log
//!   each node:           applies the map --> opens the replicas assigned to it
//!   preferred replica of each shard: initializes its group, and so becomes its first leader
//! ```
//!
//! Only the leader computes the map, so floating point or library differences cannot make nodes disagree. If two
//! leaders try, the compare-and-set on the epoch picks one.
//!
//! All initial members vote in shard 0, and startup rejects more than `VOTERS_MAX` of them. A node that joins later is
//! a learner of shard 0, so every node has the map. The reconciler may promote it.
//!
//! Later changes to the map are made by `rebalance::reconciler` and `host::admin`.

use crate::{
    group::Group,
    state::replicated_log::ReplicatedLog,
    types::{ApplyResponse, MetaCommand, Payload, ReplicaNode},
};
use placement::{ClusterMap, ClusterMode, Node, NodeId, Placement, ReplicaId, ShardId, place};
use std::{collections::BTreeMap, sync::Arc, time::Duration};

/// Maximum number of initial members, all of which vote in shard 0.
pub(crate) const VOTERS_MAX: usize = 7;

/// The initial membership of shard 0. Replica ids follow node id order, so every node derives the same ones.
pub(crate) fn members(initial_members: &[Node]) -> BTreeMap<u64, ReplicaNode> {
    let mut nodes: Vec<NodeId> = initial_members.iter().map(|node| node.id).collect();
    nodes.sort_unstable();
    (1..).zip(nodes.into_iter().map(|node| ReplicaNode(node.0))).collect()
}

/// The first cluster map: the initial members and the placement of every shard.
pub(crate) fn initial_map(initial_members: &[Node], shards: u32) -> ClusterMap {
    let members = members(initial_members);
    let replicas = members
        .iter()
        .map(|(replica, member)| (member.node(), ReplicaId(*replica)))
        .collect();
    let bare = ClusterMap {
        epoch: 0,
        shards,
        nodes: initial_members.iter().map(|node| (node.id, node.clone())).collect(),
        placement: BTreeMap::from([(ShardId::META, Placement { replicas })]),
        last_replica_id: members.len() as u64,
        ..ClusterMap::default()
    };
    let mut map = place::place(&bare, place::PlacementRules::default());
    map.epoch = 1;
    map
}

/// Proposes the first map whenever this node leads shard 0. Returns once a map exists.
pub(crate) async fn store_initial_map(
    meta: Arc<Group>,
    initial_members: Vec<Node>,
    shards: u32,
    version: u32,
    mode: ClusterMode,
) {
    let mut leadership = meta.leadership();
    let mut map = meta.replica.map.subscribe();
    loop {
        if map.borrow_and_update().is_some() {
            return;
        }
        let latest = *leadership.borrow_and_update();
        if latest.leading {
            let mut first = Box::new(initial_map(&initial_members, shards));
            first.rebalance.cluster_version = version;
            first.run_state.mode = mode;
            let command = MetaCommand::StoreMap {
                expected: 0,
                map: first,
            };
            match meta.write_with_timeout(latest.term, Payload::Meta(command)).await {
                Ok(ApplyResponse::Meta { epoch, stored: true }) => {
                    tracing::info!(epoch, shards, "cluster bootstrapped");
                }
                Ok(_) => {}
                Err(error) => tracing::debug!(%error, "the first map was not stored"),
            }
        }
        tokio::select! {
            changed = leadership.changed() => if changed.is_err() { return },
            changed = map.changed() => if changed.is_err() { return },
            () = tokio::time::sleep(Duration::from_millis(200)) => {}
        }
    }
}
