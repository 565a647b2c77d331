//! The cluster's recent traffic.

use serde::{Deserialize, Serialize};

/// The cluster's recent traffic. Rates are averages over 10 s.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ClusterActivity {
    /// One sample per second, oldest first.
    pub samples: Vec<ActivitySample>,
    /// The nodes that responded.
    pub nodes: Vec<NodeActivity>,
    /// The active shards, busiest first.
    pub shards: Vec<ShardActivity>,
    /// The 100 most watched streams, most watched first.
    pub streams: Vec<StreamActivity>,
}

/// One second of the whole cluster.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ActivitySample {
    /// The end of the second, in Unix milliseconds.
    pub at_ms: u64,
    /// The longest clock stall of any shard.
    pub stall_ms: u64,
    /// Accepted bids.
    pub accepted: u64,
    /// Rejected bids.
    pub rejected: u64,
    /// Bids that got no verdict.
    pub failed: u64,
    /// The median bid latency. `null` without bids.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub p50_ms: Option<f64>,
    /// The 99th percentile of bid latency. `null` without bids.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub p99_ms: Option<f64>,
    /// Open WebSockets.
    pub sockets: u64,
    /// Video viewers.
    pub viewers: u64,
}

/// One node's traffic.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct NodeActivity {
    /// Node id.
    pub id: u64,
    /// The rate of bids that its edge handled.
    pub bids_per_s: f64,
    /// How long a runnable task waits for a thread. Admission control limits the node's work above 20 ms.
    #[serde(default)]
    pub scheduler_lag_ms: f64,
    /// The rate of refusals, for each priority class that had any: `command`, `bid`, `order`, `read`, `join` or `listing`.
    #[serde(default)]
    pub refused_per_s: std::collections::BTreeMap<String, f64>,
}

/// One shard's traffic.
#[derive(Clone, PartialEq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct ShardActivity {
    /// Shard id.
    pub id: u32,
    /// The rate of bids.
    pub bids_per_s: f64,
    /// The total clock stall in the last 10 s.
    pub stall_ms: u64,
    /// The number of live auctions.
    pub auctions_live: u64,
}

/// A video stream and its relay tree.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StreamActivity {
    /// Auction id.
    pub id: String,
    /// Viewers on all SFUs.
    pub viewers: u64,
    /// The SFUs that carry it.
    pub nodes: Vec<StreamRelay>,
}

/// One SFU in a stream's relay tree.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StreamRelay {
    /// Node id.
    pub id: u64,
    /// Whether the publisher is connected to this SFU.
    pub origin: bool,
    /// The node from which it receives the stream.
    #[cfg_attr(feature = "openapi", schema(required = true))]
    pub parent: Option<u64>,
    /// Viewers on this SFU.
    pub viewers: u64,
    /// Packets of the current stream, over all tracks.
    pub packets: u64,
    /// Packets lost between the parent and this node, after all retransmissions.
    pub lost: u64,
    /// Video layers that this SFU does not get, because a trunk on the way to it is congested.
    #[serde(default)]
    pub withheld_layers: u32,
}
