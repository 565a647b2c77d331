//! Reports the round trips that the running nodes have measured, and checks this node's timeouts and the cluster's
//! placement against them.

use super::Finding;
use placement::{NodeId, roster::Member, rtt::LAN_MAX_MS};
use rushroom_config::Config;

/// The longest supported round trip to a shard node.
pub(super) const ROUND_TRIP_MAX_MS: u32 = 300;
pub(super) const TOO_FAR_FIX: &str =
    "use a faster route or a nearer region: round trips above 300 ms are not supported";
/// Linux waits this long, beyond the round trip, before it retransmits a TCP segment.
const MIN_RTO_MS: u64 = 200;

/// `members` are the cluster's nodes, without the decommissioned ones.
pub(super) fn check(config: &Config, members: &[Member], has_region_policy: bool) -> Vec<Finding> {
    let mut findings: Vec<Finding> = members
        .iter()
        .filter_map(|from| report_round_trips(from, members))
        .collect();
    if findings.is_empty() && members.len() > 1 {
        let message = format!("no node has measured more than {LAN_MAX_MS} ms to a shard node");
        findings.push(Finding::ok("round trips", message));
    }
    let own = members.iter().find(|member| member.id == NodeId(config.node_id));
    if let Some(farthest_ms) = own.and_then(|own| distant_peers(own, members).map(|(_, ms)| ms).max()) {
        findings.extend(check_timeouts(config, farthest_ms.into()));
    }
    if !has_region_policy {
        findings.extend(check_missing_policy(members));
    }
    findings
}

/// The shard nodes beyond the LAN of `from`, with their round trips in ms.
fn distant_peers<'a>(from: &'a Member, members: &'a [Member]) -> impl Iterator<Item = (&'a Member, u32)> {
    members
        .iter()
        .filter_map(|to| Some((to, *from.round_trips.get(&to.id)?)))
}

fn report_round_trips(from: &Member, members: &[Member]) -> Option<Finding> {
    let farthest_ms = distant_peers(from, members).map(|(_, ms)| ms).max()?;
    let describe = |(to, ms): (&Member, u32)| format!("{ms} ms to node {} ({})", to.id.0, to.region);
    let peers: Vec<String> = distant_peers(from, members).map(describe).collect();
    let message = format!("node {} ({}): {}", from.id.0, from.region, peers.join(", "));
    Some(Finding::ok("round trips", message).warn_if(farthest_ms > ROUND_TRIP_MAX_MS, TOO_FAR_FIX))
}

/// A key that the operator has set does not follow the round trip. Below its minimum, it expires without any fault.
fn check_timeouts(config: &Config, round_trip_ms: u64) -> Vec<Finding> {
    let with_retransmission_ms = 2 * round_trip_ms + MIN_RTO_MS;
    let mut timeouts = vec![("grpc.deadline_ms", config.grpc_deadline_ms, with_retransmission_ms)];
    if config.node_roles.shard {
        let lease_min_ms = with_retransmission_ms.saturating_add(config.raft_heartbeat_ms);
        let lead_min_ms = round_trip_ms.saturating_add(config.clock_tick_ms);
        timeouts.extend([
            // Candidates campaign half of this apart, and a vote takes a round trip.
            ("raft.election_min_ms", config.raft_election_min_ms, 2 * round_trip_ms),
            ("raft.election_max_ms", config.raft_election_max_ms, lease_min_ms),
            ("clock.max_lead_ms", config.clock_max_lead_ms, lead_min_ms),
            ("clock.grace_ms", config.clock_grace_ms, round_trip_ms),
        ]);
    }
    timeouts.retain(|(key, value_ms, min_ms)| config.is_set(key) && value_ms < min_ms);
    let warn = |(key, value_ms, min_ms): (&str, u64, u64)| {
        let message = format!("{key} = {value_ms} is too short for a shard node {round_trip_ms} ms away");
        Finding::warning(
            "timeouts",
            message,
            format!("unset {key}, or raise it to at least {min_ms}"),
        )
    };
    timeouts.into_iter().map(warn).collect()
}

fn check_missing_policy(members: &[Member]) -> Option<Finding> {
    let shard_nodes = members.iter().filter(|member| member.roles.shard);
    let links =
        shard_nodes.flat_map(|from| distant_peers(from, members).map(move |(to, ms)| (ms, &from.region, &to.region)));
    let (ms, from, to) = links.filter(|(_, from, to)| from != to).max()?;
    Some(Finding::warning(
        "regions",
        format!("shard nodes in {to} and {from} are {ms} ms apart, and no region policy says where shards are led"),
        "choose a leader region or markets with `rushroom admin regions set`; see docs/operations/regions.md",
    ))
}

#[cfg(test)]
mod tests {
    use super::super::Status;
    use super::*;
    use rushroom_config::{Flags, read};

    fn member(id: u64, region: &str, roles: &str, round_trips: &[(u64, u32)]) -> Member {
        Member {
            id: NodeId(id),
            region: region.into(),
            roles: roles.parse().unwrap(),
            round_trips: round_trips.iter().map(|(node, ms)| (NodeId(*node), *ms)).collect(),
            ..Member::default()
        }
    }

    /// Two shard nodes, `ms` apart. Node 1 also reports a node that has been decommissioned.
    fn apart(ms: u32) -> [Member; 2] {
        [
            member(1, "eu", "shard", &[(2, ms), (9, 900)]),
            member(2, "us", "shard", &[(1, ms)]),
        ]
    }

    /// The findings of node 1 with these settings.
    fn findings(settings: &[&str], members: &[Member], has_region_policy: bool) -> Vec<Finding> {
        let flags = Flags::parse(&settings.iter().map(ToString::to_string).collect::<Vec<_>>());
        check(&read(&[&flags]).unwrap(), members, has_region_policy)
    }

    fn warnings(settings: &[&str], members: &[Member], has_region_policy: bool) -> Vec<String> {
        let all = findings(settings, members, has_region_policy).into_iter();
        all.filter(|f| f.status == Status::Warning && f.fix.is_some())
            .map(|f| f.message)
            .collect()
    }

    #[test]
    fn a_lan_needs_no_policy_and_allows_short_timeouts() {
        let members = [member(1, "eu", "shard", &[]), member(2, "us", "shard", &[])];
        let found = findings(&["clock.grace_ms=1"], &members, false);
        assert_eq!(found.iter().map(|f| f.status).collect::<Vec<_>>(), [Status::Ok]);
    }

    #[test]
    fn round_trips_are_shown_and_only_unsupported_ones_are_warnings() {
        assert_eq!(
            findings(&[], &apart(300), true)[0].message,
            "node 1 (eu): 300 ms to node 2 (us)"
        );
        assert!(warnings(&[], &apart(300), true).is_empty());
        assert_eq!(warnings(&[], &apart(305), true).len(), 2);
    }

    #[test]
    fn only_a_timeout_that_is_set_can_be_too_short() {
        let settings = ["raft.election_max_ms=300", "clock.max_lead_ms=340"];
        let expected = "raft.election_max_ms = 300 is too short for a shard node 240 ms away";
        assert_eq!(warnings(&settings, &apart(240), true), [expected]);
        assert_eq!(warnings(&settings, &apart(245), true).len(), 2);
    }

    #[test]
    fn distant_shard_nodes_need_a_policy_and_a_distant_edge_does_not() {
        let expected = "shard nodes in eu and us are 130 ms apart, and no region policy says where shards are led";
        assert_eq!(warnings(&[], &apart(130), false), [expected]);
        let members = [member(1, "eu", "shard", &[]), member(2, "us", "edge", &[(1, 130)])];
        assert!(warnings(&[], &members, false).is_empty());
    }
}
