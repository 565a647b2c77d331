//! The TOML plan of a chaos run: its workload, faults and limits. A plan's first comment says what it tests.

use crate::harness::cluster::FIRST_STATELESS_ID;
use serde::Deserialize;

/// One plan file.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Plan {
    pub(crate) name: String,
    pub(crate) profile: String,
    pub(crate) seed: Option<u64>,
    /// Duration of the workload.
    pub(crate) seconds: u64,
    /// Timeout for the last auction to close.
    pub(crate) close_seconds: u64,
    pub(crate) rto_max_ms: Option<u64>,
    pub(crate) neighbour_max_ms: Option<u64>,
    pub(crate) shards: u32,
    /// Whether nodes use mutual TLS.
    #[serde(default)]
    pub(crate) tls: bool,
    /// The cluster version that an `upgrade` fault raises to.
    pub(crate) upgrade_to: Option<u32>,
    /// Number of missed events that a resuming viewer must be able to replay.
    #[serde(default = "window")]
    pub(crate) window: u64,
    /// Nodes without replicas. If there are any, clients use only their edges, and shard nodes run no SFU.
    #[serde(default)]
    pub(crate) stateless: Vec<StatelessNode>,
    pub(crate) rule: Rule,
    pub(crate) people: WorkloadSpec,
    /// Without it the run has no video.
    pub(crate) video: Option<Video>,
    #[serde(default, rename = "fault")]
    pub(crate) faults: Vec<Fault>,
}

impl Plan {
    pub(crate) fn has_rolling_restart(&self) -> bool {
        self.faults.iter().any(|fault| fault.f == FaultKind::Roll)
    }

    /// The stateless nodes with their ids.
    pub(crate) fn stateless_nodes(&self) -> impl Iterator<Item = (u64, &StatelessNode)> {
        (FIRST_STATELESS_ID..).zip(&self.stateless)
    }

    /// The number of nodes that clients connect to.
    pub(crate) fn client_nodes(&self) -> u64 {
        match self.stateless.iter().filter(|node| node.role == "edge").count() {
            0 => 3,
            edges => edges as u64,
        }
    }
}

/// An edge-only or SFU-only node.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct StatelessNode {
    /// `edge` or `sfu`.
    pub(crate) role: String,
    pub(crate) region: String,
}

/// The edge's default `viewer_lag_max`. A viewer that lags further gets a snapshot.
fn window() -> u64 {
    256
}

/// The terms of all auctions, and the clock tolerance.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Rule {
    pub(crate) start_price: u64,
    pub(crate) min_inc: u64,
    pub(crate) k_ppm: u64,
    pub(crate) cap_ppm: u64,
    pub(crate) floor_ms: u64,
    pub(crate) eps_ms: u64,
}

/// The auctions and clients of the workload.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct WorkloadSpec {
    pub(crate) auctions: u64,
    pub(crate) duration_ms: u64,
    /// Share of operations that go to the first auction.
    pub(crate) hot_percent: u64,
    pub(crate) bidders: u64,
    pub(crate) readers: u64,
    /// Per auction.
    pub(crate) viewers: u64,
    pub(crate) chatters: u64,
    /// Minimum and maximum think time between a client's operations.
    pub(crate) think_ms: [u64; 2],
    /// Minimum and maximum time between a viewer's reconnects.
    pub(crate) reconnect_ms: [u64; 2],
}

/// The video workload. It uses a separate auction without bids, so that it lasts for the whole run however early the
/// other auctions close.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Video {
    /// Viewers that start at each node. They fail over when their node dies.
    pub(crate) viewers_per_node: u64,
    /// Longest allowed freeze while a relay dies and another node is up.
    pub(crate) frozen_max_ms: u64,
    /// Time allowed for the seller to publish to another node after the origin dies.
    pub(crate) republish_max_ms: u64,
}

/// A scheduled fault.
#[derive(Clone, Debug, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Fault {
    /// Start time, from the start of the workload.
    pub(crate) at_ms: u64,
    pub(crate) f: FaultKind,
    /// Duration.
    pub(crate) for_ms: u64,
}

#[derive(Clone, Copy, PartialEq, Eq, Debug, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum FaultKind {
    /// SIGKILL the leader of the hot auction's shard, then restart it.
    KillLeader,
    /// SIGSTOP that leader, then SIGCONT.
    PauseLeader,
    /// SIGKILL a follower of that shard.
    KillFollower,
    /// SIGKILL all three nodes at once.
    KillAll,
    /// SIGKILL the node that receives the seller's stream.
    KillOrigin,
    /// SIGKILL a relay, in a different region than the origin if there is one.
    KillRelay,
    /// SIGKILL an edge-only node.
    KillEdge,
    /// SIGTERM an edge-only node, which must exit cleanly.
    DrainEdge,
    /// SIGTERM each node in turn and restart it with `RUSHROOM_NEXT_BIN`, waiting `for_ms` after each.
    Roll,
    /// Raise the cluster version to the plan's `upgrade_to`. All nodes must report it after `for_ms`.
    Upgrade,
}

impl FaultKind {
    /// The fault's name in a history.
    pub(crate) fn as_str(self) -> &'static str {
        match self {
            FaultKind::KillLeader => "kill-leader",
            FaultKind::PauseLeader => "pause-leader",
            FaultKind::KillFollower => "kill-follower",
            FaultKind::KillAll => "kill-all",
            FaultKind::KillOrigin => "kill-origin",
            FaultKind::KillRelay => "kill-relay",
            FaultKind::KillEdge => "kill-edge",
            FaultKind::DrainEdge => "drain-edge",
            FaultKind::Roll => "roll",
            FaultKind::Upgrade => "upgrade",
        }
    }
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;

    #[test]
    fn the_checked_in_plans_are_valid() {
        let dir = std::path::Path::new(env!("CARGO_MANIFEST_DIR")).join("plans");
        let mut names = Vec::new();
        for entry in std::fs::read_dir(dir).unwrap() {
            let path = entry.unwrap().path();
            let plan: Plan = toml::from_str(&std::fs::read_to_string(&path).unwrap()).unwrap();
            assert_eq!(path.file_stem().unwrap().to_str().unwrap(), plan.name);
            let last = plan
                .faults
                .iter()
                .map(|fault| fault.at_ms + fault.for_ms)
                .max()
                .unwrap_or(0);
            assert!(
                last < plan.seconds * 1000,
                "{}: a fault outlasts the workload",
                plan.name
            );
            let of_video = |f: &Fault| matches!(f.f, FaultKind::KillOrigin | FaultKind::KillRelay);
            assert!(
                plan.video.is_some() || !plan.faults.iter().any(of_video),
                "{}: a video fault in a plan without video",
                plan.name
            );
            let upgrades = plan.faults.iter().any(|fault| fault.f == FaultKind::Upgrade);
            assert_eq!(
                upgrades,
                plan.upgrade_to.is_some(),
                "{}: `upgrade` and `upgrade_to` must be used together",
                plan.name
            );
            names.push(plan.name);
        }
        assert!(names.contains(&"smoke".to_owned()));
    }

    #[test]
    fn a_misspelt_key_is_an_error() {
        let error = toml::from_str::<Fault>("at_ms = 1\nf = \"kill-leader\"\nfor_m = 2")
            .unwrap_err()
            .to_string();
        assert!(error.contains("for_m"), "{error}");
    }
}
