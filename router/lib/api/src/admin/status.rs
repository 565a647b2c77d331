//! The cluster's status and the nodes' versions.

use super::{RegionPolicy, RosterEntry};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// One node's view of the nodes, shards and streams.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterStatus {
    /// The responding node.
    pub me: u64,
    /// Whether this is a demo cluster, whose nodes can be stopped through the API.
    pub demo: bool,
    /// The epoch of the cluster map.
    pub epoch: u64,
    /// The shard nodes.
    pub nodes: Vec<NodeSummary>,
    /// All shards, starting with the meta shard (0).
    pub shards: Vec<ShardStatus>,
    /// One entry for each stream on each SFU that responded.
    pub streams: Vec<StreamStatus>,
    /// The clock of each shard node that responded.
    pub clocks: Vec<ClockStatus>,
    /// All nodes, including the stateless ones.
    #[serde(default)]
    pub roster: Vec<RosterEntry>,
    /// The region policy, if there is one.
    pub region_policy: Option<RegionPolicy>,
}

/// A shard node and its liveness.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeSummary {
    /// Node id.
    pub id: u64,
    /// Its failure domain.
    pub zone: String,
    /// Its region.
    pub region: String,
    /// Its base URL for clients.
    pub http: String,
    /// Whether the responding node's failure detector considers it alive.
    pub alive: bool,
    /// Its relative share of the shards.
    pub weight: u32,
}

/// A shard's Raft group and clock.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ShardStatus {
    /// Shard id.
    pub id: u32,
    /// The leader. `null` unless the shard can commit.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub leader: Option<u64>,
    /// The nodes whose replica is unreachable, closed or unconfirmed.
    pub offline: Vec<u64>,
    /// The Raft term, if a replica reported it.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub term: Option<u64>,
    /// The nodes that hold a replica.
    pub replicas: Vec<u64>,
    /// The region that leads it under the region policy.
    pub home_region: Option<String>,
    /// The number of live auctions.
    pub auctions_live: u32,
    /// The current shard time, if it is known.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub now: Option<u64>,
    /// The total time for which the shard's clock has stalled.
    #[serde(rename = "held_total_ms")]
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub stalled_total_ms: Option<u64>,
    /// The Raft role of the responding node's replica, if it has one.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub role: Option<String>,
    /// The applied log index of the responding node's replica, if it has one.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub applied: Option<u64>,
    /// Up to 64 auctions whose command queue lagged at a recent leader change, as the responding node's replica saw.
    pub backlog: Vec<EpochBacklog>,
    /// Deprecated: use `backlog`. A stateless node of release 0.6.0 requires it.
    #[cfg_attr(feature = "openapi", schema(deprecated))]
    pub behind: Vec<EpochBacklog>,
}

/// An auction whose watermark was behind the shard's clock when a leader epoch began.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct EpochBacklog {
    /// The Raft term of the new epoch.
    pub term: u64,
    /// The number of earlier epochs in that term.
    #[serde(rename = "turn")]
    pub sub_epoch: u32,
    /// The shard time throughout the epoch's grace period.
    pub base: u64,
    /// Auction id.
    pub auction: String,
    /// The auction's watermark, in shard time.
    #[serde(rename = "stamp")]
    pub watermark: u64,
    /// The auction's version when the epoch began.
    pub seq: u64,
}

/// A video stream on one SFU.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StreamStatus {
    /// Auction id.
    pub auction: String,
    /// The SFU's node.
    pub node: u64,
    /// Viewers on this SFU.
    pub viewers: u32,
    /// Whether the publisher is connected to this SFU.
    pub origin: bool,
}

/// A node's estimate of wall time, and its health.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClockStatus {
    /// Node id.
    pub node: u64,
    /// The median of the nodes' wall clocks, in Unix milliseconds.
    pub wall_ms: u64,
    /// The error bound that contains a majority of those clocks.
    pub wall_error_ms: u64,
    /// This node's wall clock minus the median.
    #[serde(rename = "wall_off_ms")]
    pub wall_offset_ms: i64,
    /// The number of clocks in the median.
    #[serde(rename = "voices")]
    pub sources: u32,
    /// How much faster each peer's monotonic clock runs than this node's, by node id.
    pub rates_ppm: BTreeMap<String, i64>,
    /// Why this node should not lead, by code, such as `clock_rate` or `disk_full`.
    #[serde(rename = "unfit")]
    pub health_problems: BTreeMap<String, String>,
    /// Peers to which this node does not transfer leadership.
    #[serde(rename = "shunned")]
    pub faulty_peers: Vec<u64>,
}

/// The cluster version and the nodes' builds.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterVersions {
    /// The version of the formats and features that the cluster uses.
    pub cluster_version: u32,
    /// The shard nodes.
    pub nodes: Vec<NodeVersion>,
}

/// One node's build.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeVersion {
    /// Node id.
    pub id: u64,
    /// Whether the node responded.
    #[serde(rename = "answers")]
    pub reachable: bool,
    /// Its build. Empty if it did not respond.
    pub build: String,
    /// The highest cluster version that it supports. 0 if it did not respond.
    #[serde(rename = "knows_up_to")]
    pub max_cluster_version: u32,
}
