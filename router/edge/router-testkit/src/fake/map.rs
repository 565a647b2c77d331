//! Cluster maps for the fake: three nodes that replicate every shard.

use super::Fake;
use placement::{
    ClusterMap, LeaderRegions, MoveStep, Node, NodeId, Placement, RegionPolicy, ReplicaId, ReplicaMove, ShardId,
    Survival,
};
use std::sync::Arc;

/// The version at which a new cluster starts.
const NEWEST_VERSION: u32 = 9;

pub(crate) const NODES: [u64; 3] = [1, 2, 3];

pub fn three_nodes() -> ClusterMap {
    let node = |n: u64| Node {
        id: NodeId(n),
        zone: format!("z{n}"),
        region: "seoul".into(),
        weight: 1,
        grpc: String::new(),
        http: format!("http://10.0.0.{n}:8080"),
        trunk: String::new(),
    };
    let replicas = NODES.map(|n| (NodeId(n), ReplicaId(n))).to_vec();
    let mut map = ClusterMap {
        epoch: 1,
        shards: 2,
        nodes: NODES.map(|n| (NodeId(n), node(n))).into(),
        placement: (0..=2)
            .map(|s| {
                (
                    ShardId(s),
                    Placement {
                        replicas: replicas.clone(),
                    },
                )
            })
            .collect(),
        ..ClusterMap::default()
    };
    map.rebalance.cluster_version = NEWEST_VERSION;
    map
}

/// The same nodes with `shards` shards, none of them on node 1.
pub(crate) fn elsewhere(shards: u32) -> ClusterMap {
    let replicas = [2, 3].map(|n| (NodeId(n), ReplicaId(n))).to_vec();
    let placement = |shard| {
        let replicas = replicas.clone();
        (ShardId(shard), Placement { replicas })
    };
    ClusterMap {
        shards,
        placement: (0..=shards).map(placement).collect(),
        ..three_nodes()
    }
}

impl Fake {
    /// Replaces the region policy. Without markets, it clears the policy.
    pub fn set_markets(&self, markets: &[&str]) {
        let policy = (!markets.is_empty()).then(|| RegionPolicy {
            leaders: LeaderRegions::Markets(markets.iter().map(|&market| market.to_owned()).collect()),
            survival: Survival::Region,
        });
        self.map.send_modify(|map| Arc::make_mut(map).set_region_policy(policy));
    }

    pub fn set_mode(&self, mode: placement::ClusterMode) {
        self.map.send_modify(|map| Arc::make_mut(map).run_state.mode = mode);
    }

    pub fn set_cluster_version(&self, version: u32) {
        self.map
            .send_modify(|map| Arc::make_mut(map).rebalance.cluster_version = version);
    }

    /// Publishes the next map, as each step of a real restore does.
    pub fn advance_map_epoch(&self) {
        self.map.send_modify(|map| Arc::make_mut(map).epoch += 1);
    }

    /// Gives `node` a map with this epoch, whatever the edge's map is.
    pub fn set_map_epoch_of(&self, node: u64, epoch: u64) {
        self.inner.lock().map_epochs.insert(node, epoch);
    }

    /// Publishes a map in which `node` has no replica, as after a restore on another node.
    pub fn remove_replicas_of(&self, node: u64) {
        self.map.send_modify(|map| {
            for placement in Arc::make_mut(map).placement.values_mut() {
                placement.replicas.retain(|(holder, _)| holder.0 != node);
            }
        });
    }

    /// Publishes a map in which every shard has begun to add a replica on `node`.
    pub fn plan_replicas_on(&self, node: u64) {
        let planned = ReplicaMove {
            id: 1,
            from: None,
            to: Some((NodeId(node), ReplicaId(9))),
            step: MoveStep::Planned,
            rolling_back: false,
            forced: None,
            reason: String::new(),
            started_ms: 0,
        };
        self.map.send_modify(|map| {
            let map = Arc::make_mut(map);
            map.rebalance.moves = map.placement.keys().map(|shard| (*shard, planned.clone())).collect();
        });
    }

    pub fn cluster_map(&self) -> Arc<ClusterMap> {
        self.map.borrow().clone()
    }

    /// The same cluster, for an edge that receives no further maps.
    pub fn with_frozen_map(&self) -> Fake {
        Fake {
            map: tokio::sync::watch::Sender::new(self.cluster_map()),
            ..self.clone()
        }
    }
}
