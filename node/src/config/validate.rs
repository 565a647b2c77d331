//! Validation rules on the parsed configuration: value ranges and constraints between keys.
//!
//! A rule is skipped if one of its keys failed to parse, to avoid follow-on errors. A violation lists the origin of
//! each key involved, because any of them may be the one to fix.

use super::{Config, ConfigError};
use crate::storage::location;
use std::collections::BTreeSet;

/// The most auction shards that a cluster can have.
pub(crate) const MAX_SHARDS: u32 = 4096;

/// Parses a comma-separated list of account ids. Returns `None` if one is invalid.
pub(crate) fn parse_operators(list: &str) -> Option<Vec<auction::Id>> {
    split_list(list).map(auction::Id::parse).collect()
}

/// The trimmed, non-empty items of a comma-separated list.
pub(crate) fn split_list(text: &str) -> impl Iterator<Item = &str> {
    text.split(',').map(str::trim).filter(|part| !part.is_empty())
}

fn is_base_url(url: &str) -> bool {
    let host = url.strip_prefix("https://").or_else(|| url.strip_prefix("http://"));
    let plain = |host: &str| host.bytes().all(|b| b.is_ascii_alphanumeric() || b".-:[]".contains(&b));
    host.is_some_and(|host| !host.is_empty() && plain(host))
}

/// Whether the URL is safe from eavesdropping: HTTPS, or HTTP on loopback.
fn is_safe(url: &str) -> bool {
    let loopback = ["http://127.0.0.1", "http://[::1]", "http://localhost"];
    let begins = |start: &&str| {
        url.strip_prefix(*start)
            .is_some_and(|rest| rest.is_empty() || rest.starts_with([':', '/']))
    };
    url.starts_with("https://") || loopback.iter().any(begins)
}

/// One validation rule.
struct Rule {
    /// The keys that the rule reads. The error is reported under the first.
    keys: &'static [&'static str],
    /// The condition that a valid configuration meets.
    holds: fn(&Config) -> bool,
    /// The error message.
    what: &'static str,
}

const RULES: &[Rule] = &[
    Rule {
        keys: &["node.id"],
        holds: |c| c.node_id > 0,
        what: "ids begin at 1",
    },
    Rule {
        keys: &["cluster.shards"],
        holds: |c| (1..=MAX_SHARDS).contains(&c.cluster_shards),
        what: "must be 1..=4096",
    },
    Rule {
        keys: &["raft.election_min_ms", "raft.heartbeat_ms"],
        holds: |c| c.raft_heartbeat_ms > 0 && c.raft_heartbeat_ms.saturating_mul(2) <= c.raft_election_min_ms,
        what: "must be at least twice raft.heartbeat_ms, or one late heartbeat unseats a leader",
    },
    Rule {
        keys: &["raft.election_max_ms", "raft.election_min_ms"],
        holds: |c| c.raft_election_min_ms < c.raft_election_max_ms,
        what: "must be above raft.election_min_ms, or candidates collide",
    },
    Rule {
        keys: &["raft.snapshot_piece_bytes"],
        holds: |c| (4096..=1 << 20).contains(&c.raft_snapshot_piece_bytes),
        what: "from 4096 to 1048576: no node takes a longer one",
    },
    Rule {
        keys: &["clock.step_ms", "clock.hold_ms"],
        holds: |c| c.clock_step_ms < c.clock_hold_ms,
        what: "must be below clock.hold_ms",
    },
    Rule {
        keys: &["clock.beat_ms", "clock.hold_ms"],
        holds: |c| c.clock_beat_ms > 0 && c.clock_beat_ms < c.clock_hold_ms,
        what: "must be 1 or more and below clock.hold_ms, or the clock holds between two beats",
    },
    Rule {
        keys: &["lanes.window", "lanes.entry_max", "lanes.pipeline"],
        holds: |c| c.lanes_window > 0 && c.lanes_entry_max > 0 && c.lanes_pipeline > 0,
        what: "must be 1 or more, each, or nothing is ever logged",
    },
    Rule {
        keys: &["auth.url"],
        holds: |c| c.auth_url.is_empty() || is_base_url(&c.auth_url),
        what: "is no base URL, as in https://auction.example.com",
    },
    Rule {
        keys: &["auth.oidc_issuer", "auth.oidc"],
        holds: |c| c.auth_oidc_issuer.is_empty() == c.auth_oidc.is_empty(),
        what: "goes with auth.oidc: both or neither",
    },
    Rule {
        keys: &["auth.oidc_issuer"],
        holds: |c| c.auth_oidc_issuer.is_empty() || is_safe(&c.auth_oidc_issuer),
        what: "must be https: whoever reads along could be anybody (http only on loopback)",
    },
    Rule {
        keys: &["auth.token_s", "auth.session_days"],
        holds: |c| (30..=86_400).contains(&c.auth_token_s) && (1..=3_650).contains(&c.auth_session_days),
        what: "from 30 to 86400 s, and auth.session_days from 1 to 3650",
    },
    Rule {
        keys: &["auth.operators"],
        holds: |c| parse_operators(&c.auth_operators).is_some(),
        what: "names accounts by id, with commas between them",
    },
    Rule {
        keys: &["media.lanes"],
        holds: |c| c.media_lanes <= 64,
        what: "at most 64",
    },
    Rule {
        keys: &["media.record_to"],
        holds: |c| c.media_record_to.is_empty() || location::validate_url(&c.media_record_to).is_ok(),
        what: "is neither s3://BUCKET/PREFIX nor file:///FOLDER",
    },
    Rule {
        keys: &["media.ip", "media.announce"],
        holds: |c| !c.media_ip.is_unspecified() || c.media_announce.is_some(),
        what: "is every address of this machine: media.announce must say which one browsers are to come to",
    },
    Rule {
        keys: &["media.ip_also", "media.ip"],
        holds: |c| {
            c.media_ip_also
                .is_none_or(|also| also.is_ipv4() != c.media_ip.is_ipv4())
        },
        what: "must be of the other family than media.ip",
    },
    Rule {
        keys: &["media.ip_also"],
        holds: |c| c.media_ip_also.is_none_or(|also| !also.is_unspecified()),
        what: "must be one address, which browsers can be told",
    },
    Rule {
        keys: &["media.announce"],
        holds: |c| c.media_announce.is_none_or(|announce| !announce.is_unspecified()),
        what: "must be one address, which browsers can be told",
    },
    Rule {
        keys: &["media.publisher_port"],
        holds: |c| c.media_publisher_port <= 65_472,
        what: "at most 65472: 64 ports follow",
    },
    Rule {
        keys: &["turn.secret", "turn.urls"],
        holds: |c| c.turn_urls.has_relays() != c.turn_secret.is_empty(),
        what: "goes with a turn: or turns: URL in turn.urls: both or neither",
    },
    Rule {
        keys: &["turn.ttl_s"],
        holds: |c| (60..=604_800).contains(&c.turn_ttl_s),
        what: "must be 60..=604800",
    },
    Rule {
        keys: &["limits.bids_per_s", "limits.frames_per_s", "limits.address_sockets"],
        holds: |c| c.limits_bids_per_s > 0 && c.limits_frames_per_s > 0 && c.limits_address_sockets > 0,
        what: "must be 1 or more, each, or nobody can bid",
    },
    Rule {
        keys: &["limits.reads_per_s"],
        holds: |c| c.limits_reads_per_s > 0,
        what: "must be 1 or more, or nobody can search without an account",
    },
    Rule {
        keys: &["telemetry.sample_ppm"],
        holds: |c| c.telemetry_sample_ppm <= 1_000_000,
        what: "at most 1000000",
    },
    Rule {
        keys: &["grpc.listen", "http.listen"],
        holds: |c| c.http_listen != c.grpc_listen || c.http_listen.port() == 0,
        what: "is http.listen too",
    },
    Rule {
        keys: &["listen.backlog"],
        holds: |c| (1..=1_000_000).contains(&c.listen_backlog),
        what: "from 1 to 1000000",
    },
    Rule {
        keys: &["demo.enabled", "http.listen"],
        holds: |c| !c.demo_enabled || c.http_listen.ip().is_loopback(),
        what: "lets everyone stop nodes: only with http.listen on loopback",
    },
    Rule {
        keys: &["grpc.listen", "tls.cert", "grpc.allow_plaintext"],
        holds: |c| c.grpc_allow_plaintext || c.grpc_listen.ip().is_loopback() || !c.tls_cert.is_empty(),
        what: "beyond loopback nodes would talk without TLS; set tls.* (or see grpc.allow_plaintext)",
    },
    Rule {
        keys: &["tls.cert", "tls.ca", "tls.key"],
        holds: |c| c.tls_cert.is_empty() == c.tls_ca.is_empty() && c.tls_cert.is_empty() == c.tls_key.is_empty(),
        what: "tls.ca, tls.cert and tls.key go together: all three or none",
    },
    Rule {
        keys: &["tls.look_ms"],
        holds: |c| (100..=3_600_000).contains(&c.tls_look_ms),
        what: "must be 100..=3600000",
    },
    Rule {
        keys: &["cluster.founders", "node.id"],
        holds: |c| c.cluster_founders.0.is_empty() || c.cluster_founders.0.iter().any(|n| n.id.0 == c.node_id),
        what: "this node (node.id) is not among them",
    },
    Rule {
        keys: &["cluster.secret"],
        holds: |c| c.cluster_secret.is_empty() || is_seed(&c.cluster_secret),
        what: "must be 64 hex digits",
    },
    Rule {
        keys: &["cluster.secrets_old"],
        holds: |c| split_list(&c.cluster_secrets_old).all(is_seed),
        what: "64 hex digits each, with commas between them",
    },
    Rule {
        keys: &["cluster.secret", "cluster.founders"],
        holds: |c| !c.cluster_secret.is_empty() || c.cluster_founders.0.len() < 2,
        what: "must be set when there is more than one node: each must verify the others' tokens",
    },
    Rule {
        keys: &["cluster.join", "cluster.founders"],
        holds: |c| c.cluster_join.is_empty() || c.cluster_founders.0.is_empty(),
        what: "a node founds a cluster or joins one, not both",
    },
    Rule {
        keys: &["cluster.secret", "cluster.join"],
        holds: |c| !c.cluster_secret.is_empty() || c.cluster_join.is_empty(),
        what: "must be the secret of the cluster that the node joins",
    },
    Rule {
        keys: &["grpc.deadline_ms"],
        holds: |c| (100..=60_000).contains(&c.grpc_deadline_ms),
        what: "must be 100..=60000",
    },
    Rule {
        keys: &["grpc.in_flight"],
        holds: |c| c.grpc_in_flight > 0,
        what: "must be at least 1",
    },
];

fn is_seed(text: &str) -> bool {
    hex::decode(text).is_ok_and(|bytes| bytes.len() == 32)
}

/// Appends an error to `faults` for each violated rule.
pub(super) fn check(config: &Config, faults: &mut Vec<ConfigError>) {
    let unread: BTreeSet<String> = faults.iter().map(|f| f.key.clone()).collect();
    for rule in RULES.iter().filter(|r| !(r.holds)(config)) {
        if rule.keys.iter().any(|key| unread.contains(*key)) {
            continue;
        }
        let at = |key: &&'static str| config.places.get(key).map_or("default", String::as_str);
        let place = match rule.keys {
            [key] => at(key).to_string(),
            keys => {
                let each: Vec<String> = keys.iter().map(|key| format!("{key}: {}", at(key))).collect();
                each.join(", ")
            }
        };
        faults.push(ConfigError {
            key: rule.keys[0].into(),
            origin: place,
            message: rule.what.into(),
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::KEYS;

    #[test]
    fn rules_speak_of_keys_that_exist() {
        for key in RULES.iter().flat_map(|r| r.keys) {
            assert!(KEYS.iter().any(|k| k.name == *key), "{key}");
        }
    }
}
