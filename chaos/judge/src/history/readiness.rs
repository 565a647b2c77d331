//! Records of what nodes report as their readiness, and of when they were cut off.

use super::Nanos;
use serde::{Deserialize, Serialize};

/// One response of a node's `/readyz`.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct ReadinessProbe {
    /// Time just before the request is sent.
    pub t: Nanos,
    /// Time just after the response was read.
    pub until: Nanos,
    /// The probed node.
    pub node: u64,
    /// Whether the status was 200.
    pub ok: bool,
    /// The node's reasons for not being ready.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub why: Vec<String>,
}

/// An interval in which all packets between a node and every other node were certainly dropped.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)]
pub struct Isolation {
    /// Time just after the last packet filter was installed.
    pub t: Nanos,
    /// Time just before the first one is removed.
    pub until: Nanos,
    /// The isolated node.
    pub node: u64,
}
