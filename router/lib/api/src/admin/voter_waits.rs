//! Restarted replicas that wait for missing voters, and the request that ends their wait.

use serde::{Deserialize, Serialize};

/// A request to stop waiting for nodes that are down.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
#[serde(deny_unknown_fields)]
pub struct StopWaitingRequest {
    /// The missing nodes. Without `force` it may be empty, which lists every wait.
    #[serde(default)]
    pub nodes: Vec<u64>,
    /// The reason, for the audit log. Without one, nothing changes.
    pub force: Option<String>,
}

/// A restarted replica that does not vote until other voters have responded.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct WaitingReplica {
    /// Shard id.
    pub shard: u32,
    /// The node that holds the replica.
    pub node: u64,
    /// The nodes that have not responded to it.
    pub missing: Vec<u64>,
    /// How long it has waited.
    pub waited_ms: u64,
}

/// The result of a request to stop waiting.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct StopWaitingResult {
    /// The replicas that were waiting for any of the nodes when the request arrived.
    pub replicas: Vec<WaitingReplica>,
    /// Shard nodes that did not respond, apart from those in the request. Their replicas may still wait.
    pub unreachable: Vec<u64>,
    /// False without `force`.
    pub done: bool,
}
