//! The results of map changes and leadership transfers, and the explanation of a shard's placement.

use super::{NodeState, PlacementOverride};
use serde::{Deserialize, Serialize};

/// The effects of a change to the cluster map.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ChangePlan {
    /// The map version against which the change was planned. Send it with the change to apply exactly this plan.
    pub version: u64,
    /// Whether the change was applied. False in a dry run.
    #[serde(rename = "stored")]
    pub committed: bool,
    /// The replica moves that follow from it.
    pub moves: Vec<PlannedMove>,
    /// The leadership transfers that follow from it.
    pub leaders: Vec<PlannedLeader>,
    /// Risks that do not prevent the change.
    pub warnings: Vec<String>,
    /// What a decommissioning node copies to another node before it leaves.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub handover: Option<PlannedHandover>,
}

/// The data that only a decommissioning node has.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PlannedHandover {
    /// The number of photos and videos.
    pub item_media: u64,
    /// The number of recordings.
    pub recordings: u64,
    /// The size of the photos, videos and recordings.
    pub file_bytes: u64,
    /// The number of archived chat messages, senders' copies of them, moderation actions and audit entries.
    pub chat_records: u64,
    /// Why the counts are only lower bounds. Absent if they are exact.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incomplete: Option<String>,
}

/// A replica move in a plan.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PlannedMove {
    /// Shard id.
    pub shard: u32,
    /// The node that loses a replica. `null` if the move only adds one.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub from: Option<u64>,
    /// The node that gets a replica. `null` if the move only removes one.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub to: Option<u64>,
    /// Why the replica moves.
    pub reason: String,
}

/// A leadership transfer in a plan.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PlannedLeader {
    /// Shard id.
    pub shard: u32,
    /// The leader before the change.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub from: Option<u64>,
    /// The leader after the change.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub to: Option<u64>,
}

/// The result of a leadership transfer.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct LeaderTransferResult {
    /// Shard id.
    pub shard: u32,
    /// The new leader or, in a dry run, the likely one.
    pub leader: u64,
    /// False in a dry run.
    pub done: bool,
}

/// Why a shard is placed where it is.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PlacementExplanation {
    /// Shard id.
    pub shard: u32,
    /// All nodes, best first. Those that accept no shards come last.
    pub candidates: Vec<PlacementCandidate>,
    /// The shard's overrides, including ignored ones.
    pub overrides: Vec<PlacementOverride>,
    /// The ignored overrides with their reasons, and other notes.
    pub notes: Vec<String>,
    /// Deprecated: use `notes`. A stateless node of release 0.6.0 requires it.
    #[cfg_attr(feature = "openapi", schema(deprecated))]
    pub void: Vec<String>,
    /// The region that leads the shard under the region policy.
    pub home_region: Option<String>,
    /// The target nodes, until the shard has reached them.
    #[serde(rename = "goal")]
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub target: Option<Vec<u64>>,
}

/// A node's suitability for one shard.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct PlacementCandidate {
    /// Node id.
    pub node: u64,
    /// Its failure domain.
    pub zone: String,
    /// Its region.
    pub region: String,
    /// Its membership state.
    #[serde(rename = "standing")]
    pub state: NodeState,
    /// Its relative share of the shards.
    pub weight: u32,
    /// Its rendezvous hashing score; higher is better. `null` if it accepts no shards.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub score: Option<f64>,
    /// Its position by score, from 1. `null` if it accepts no shards.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub rank: Option<u64>,
    /// The number of auction shard replicas that it holds.
    #[serde(rename = "held")]
    pub replica_count: u64,
    /// The maximum number that it may hold.
    #[serde(rename = "bound")]
    pub load_bound: u64,
    /// Whether it has a replica of this shard.
    #[serde(rename = "has")]
    pub has_replica: bool,
    /// Whether it would have one after a rebalance.
    #[serde(rename = "wanted")]
    pub in_target: bool,
}
