//! What `rushroom demo` reports to its console.

use serde::{Deserialize, Serialize};

/// The state of a demo.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DemoStatus {
    /// The values of `login_hint` with which `/auth/oidc` signs in to one of the demo's own accounts.
    pub login_hints: Vec<String>,
    /// The latest rush or kill.
    pub experiment: Option<DemoExperiment>,
}

/// A rush of bids on one auction, with or without a node kill. It is running until it has a result or an error.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DemoExperiment {
    /// The node to kill.
    pub node: Option<u64>,
    /// The measurements.
    pub result: Option<DemoResult>,
    /// Why nothing could be measured.
    pub error: Option<String>,
}

/// What the bots of an experiment measured.
#[derive(Clone, PartialEq, Eq, Debug, Default, Serialize, Deserialize)]
#[cfg_attr(feature = "openapi", derive(utoipa::ToSchema))]
pub struct DemoResult {
    /// The auction in which they bid.
    pub auction: String,
    /// Bids sent.
    pub bids: u64,
    /// Bids that were acknowledged as accepted.
    pub accepted: u64,
    /// Accepted bids that the auction's history does not hold exactly as they were acknowledged.
    pub missing: u64,
    /// After a kill, the auction shards that the node led and another node now leads.
    pub leaders_moved: Option<u64>,
    /// The time from a kill until the first bid sent after it was accepted.
    pub pause_ms: Option<u64>,
}
