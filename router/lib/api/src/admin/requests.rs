//! Requests that change the cluster. They serialize with the names of release 0.1.0, which every server understands.

use super::SurvivalGoal;
use serde::{Deserialize, Serialize};

/// A change to the cluster map.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(tag = "kind", rename_all = "snake_case", deny_unknown_fields)]
pub enum MapChange {
    /// Moves leadership off a node, and its replicas if other nodes can take them.
    Drain {
        /// Node id.
        node: u64,
    },
    /// Reactivates a drained or lost node.
    Resume {
        /// Node id.
        node: u64,
    },
    /// Sets a node's relative share of the shards.
    Weight {
        /// Node id.
        node: u64,
        /// The new weight. With 0, the node gets no shards.
        weight: u32,
    },
    /// Permanently removes a node.
    Decommission {
        /// Node id.
        node: u64,
    },
    /// Moves one replica.
    Move {
        /// Shard id.
        shard: u32,
        /// The node that has the replica.
        from: u64,
        /// The node that gets it.
        to: u64,
    },
    /// Keeps a replica on a node.
    Pin {
        /// Shard id.
        shard: u32,
        /// Node id.
        node: u64,
        /// The override's lifetime. The default is a week, and the maximum 52 weeks.
        hours: Option<u64>,
    },
    /// Keeps a shard off a node.
    Exclude {
        /// Shard id.
        shard: u32,
        /// Node id.
        node: u64,
        /// The override's lifetime. The default is a week, and the maximum 52 weeks.
        hours: Option<u64>,
    },
    /// Makes a node a shard's preferred leader.
    PreferLeader {
        /// Shard id.
        shard: u32,
        /// Node id.
        node: u64,
        /// The override's lifetime. The default is a week, and the maximum 52 weeks.
        hours: Option<u64>,
    },
    /// Removes an override.
    ClearOverride {
        /// Shard id.
        shard: u32,
        /// Node id.
        node: u64,
    },
    /// Cancels replica moves.
    Cancel {
        /// The shard whose move is cancelled. By default, all.
        shard: Option<u32>,
    },
    /// Moves replicas to where the placement rules put them.
    Rebalance {},
    /// Pauses rebalancing.
    Pause {},
    /// Resumes rebalancing.
    ResumeRebalance {},
    /// Raises the cluster version.
    Upgrade {
        /// The new cluster version.
        to: u32,
    },
    /// Checks that a node can restart without a shard losing its quorum, and records the restart.
    Restart {
        /// Node id.
        node: u64,
    },
    /// Adds a shard node.
    Join(JoiningNode),
    /// Sets a region policy that leads all auction shards from one region.
    LeaderRegion {
        /// The region.
        region: String,
        /// The largest failure that every shard must survive.
        #[serde(default)]
        survive: SurvivalGoal,
    },
    /// Sets a region policy that divides the auction shards equally among several regions.
    Markets {
        /// The regions.
        regions: Vec<String>,
        /// The largest failure that every shard must survive.
        #[serde(default)]
        survive: SurvivalGoal,
    },
    /// Removes the region policy, so that placement ignores regions.
    ClearRegions {},
}

/// A node that is added manually. A node with `cluster.join` set adds itself.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct JoiningNode {
    /// Node id.
    pub id: u64,
    /// Its failure domain.
    pub zone: String,
    /// Its region.
    pub region: String,
    /// Its relative share of the shards. The default is 1.
    #[serde(default = "default_weight")]
    pub weight: u32,
    /// Its `host:port` for other nodes.
    pub grpc: String,
    /// Its base URL for clients.
    pub http: String,
    /// The `host:port` of its media trunk.
    #[serde(default)]
    pub trunk: String,
    /// The highest cluster version that the node supports.
    #[serde(rename = "newest", default)]
    pub max_cluster_version: u32,
}

fn default_weight() -> u32 {
    1
}

/// A change to the cluster map, with its options.
#[derive(Clone, PartialEq, Eq, Debug, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct MapChangeRequest {
    /// The change.
    pub change: MapChange,
    /// Plans the change without applying it.
    #[serde(default)]
    pub dry_run: bool,
    /// Applies the change only if the map has this version.
    pub version: Option<u64>,
    /// The reason for overriding safety checks, for the audit log.
    pub force: Option<String>,
}

/// A leadership transfer.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct LeaderTransfer {
    /// The new leader. By default, any reachable replica.
    pub to: Option<u64>,
    /// The reason for transferring although an auction is about to close.
    pub force: Option<String>,
    /// Runs the checks only.
    #[serde(default)]
    pub dry_run: bool,
}

/// Options of an unsafe recovery.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct ShardRecovery {
    /// Runs the checks only.
    #[serde(default)]
    pub dry_run: bool,
    /// The reason for discarding the other replicas.
    pub force: Option<String>,
    /// Accepts the loss of closed auctions whose records are unreadable.
    #[serde(default)]
    pub drop_unreadable: bool,
}
