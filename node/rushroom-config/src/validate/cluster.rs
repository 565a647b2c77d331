//! The validation rules of cluster membership, Raft and the shard clock.

use super::{Rule, split_list};
use placement::MAX_SHARDS;

fn is_seed(text: &str) -> bool {
    hex::decode(text).is_ok_and(|bytes| bytes.len() == 32)
}

pub(super) const RULES: &[Rule] = &[
    Rule {
        keys: &["node.id"],
        is_valid: |c| c.node_id > 0,
        message: "must be at least 1",
    },
    Rule {
        keys: &["cluster.stop_waiting_after_ms"],
        is_valid: |c| !(1..1_000).contains(&c.cluster_stop_waiting_after_ms),
        message: "must be 0 (never) or at least 1000",
    },
    Rule {
        keys: &["cluster.shards"],
        is_valid: |c| (1..=MAX_SHARDS).contains(&c.cluster_shards),
        message: "must be between 1 and 4096",
    },
    Rule {
        keys: &["raft.election_min_ms", "raft.heartbeat_ms"],
        is_valid: |c| c.raft_heartbeat_ms > 0 && c.raft_heartbeat_ms.saturating_mul(2) <= c.raft_election_min_ms,
        message: "must be at least twice raft.heartbeat_ms (itself at least 1), or one late heartbeat causes an election",
    },
    Rule {
        keys: &["raft.election_max_ms", "raft.election_min_ms"],
        is_valid: |c| c.raft_election_min_ms < c.raft_election_max_ms,
        message: "must be greater than raft.election_min_ms, or elections end in split votes",
    },
    Rule {
        keys: &["raft.snapshot_chunk_bytes"],
        is_valid: |c| (4096..=1 << 20).contains(&c.raft_snapshot_chunk_bytes),
        message: "must be between 4096 and 1048576, because nodes reject larger chunks",
    },
    Rule {
        keys: &["clock.step_ms", "clock.max_lead_ms"],
        is_valid: |c| c.clock_step_ms < c.clock_max_lead_ms,
        message: "must be less than clock.max_lead_ms",
    },
    Rule {
        keys: &["proposer.max_linger_ms"],
        is_valid: |c| c.proposer_max_linger_ms <= 50,
        message: "must be at most 50",
    },
    Rule {
        keys: &["proposer.saturated_linger_ms"],
        is_valid: |c| c.proposer_saturated_linger_ms <= 50,
        message: "must be at most 50",
    },
    Rule {
        keys: &["clock.tick_ms", "clock.max_lead_ms"],
        is_valid: |c| c.clock_tick_ms > 0 && c.clock_tick_ms < c.clock_max_lead_ms,
        message: "must be at least 1 and less than clock.max_lead_ms, or the clock stalls between tick entries",
    },
    Rule {
        keys: &[
            "proposer.max_in_flight",
            "proposer.max_batch",
            "proposer.pipeline_depth",
        ],
        is_valid: |c| c.proposer_max_in_flight > 0 && c.proposer_max_batch > 0 && c.proposer_pipeline_depth > 0,
        message: "each of these must be at least 1, or no command is ever proposed",
    },
    Rule {
        keys: &["log.erase_within_hours"],
        is_valid: |c| c.log_erase_within_hours <= 8_760,
        message: "must be at most 8760",
    },
    Rule {
        keys: &["cluster.initial_members", "node.id"],
        is_valid: |c| {
            c.cluster_initial_members.0.is_empty() || c.cluster_initial_members.0.iter().any(|n| n.id.0 == c.node_id)
        },
        message: "must include this node (node.id)",
    },
    Rule {
        keys: &["cluster.secret"],
        is_valid: |c| c.cluster_secret.is_empty() || is_seed(&c.cluster_secret),
        message: "must be 64 hex digits",
    },
    Rule {
        keys: &["cluster.secrets_old"],
        is_valid: |c| split_list(&c.cluster_secrets_old).all(is_seed),
        message: "must be a comma-separated list of secrets, each 64 hex digits",
    },
    Rule {
        keys: &["cluster.secret", "cluster.initial_members"],
        is_valid: |c| !c.cluster_secret.is_empty() || c.cluster_initial_members.0.len() < 2,
        message: "must be set when there is more than one node, so that nodes accept each other's tokens",
    },
    Rule {
        keys: &["cluster.join", "cluster.initial_members"],
        is_valid: |c| c.cluster_join.is_empty() || c.cluster_initial_members.0.is_empty(),
        message: "cannot be combined with cluster.initial_members: a node either bootstraps a cluster or joins one",
    },
    Rule {
        keys: &["cluster.join", "node.roles"],
        is_valid: |c| c.node_roles.shard || split_list(&c.cluster_join).next().is_some(),
        message: "must name a shard node, because a node without the shard role cannot form a cluster",
    },
    Rule {
        keys: &["cluster.secret", "cluster.join"],
        is_valid: |c| !c.cluster_secret.is_empty() || c.cluster_join.is_empty(),
        message: "must be the secret of the cluster that the node joins",
    },
];
