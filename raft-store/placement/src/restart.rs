//! Safety checks for restarting a node and for transferring leadership.
//!
//! Without the node, each of its shards must keep a majority of voters that are running and caught up. A follower that
//! is still catching up does not count, even if it is reachable. Stopping a node also transfers its leaderships, which
//! delays bids by some milliseconds, so it is rejected if one of those shards has a live auction that closes soon.
//!
//! An operator can force either check by giving a reason. The checks do not wait: the caller retries.

use crate::{
    ChangeRejection, ClusterMap, NodeId, ObservedCluster, ObservedGroup, ReplicaId, ShardId, quorum::is_quorum,
    reconciler::MoveLimits,
};

/// Checks that every shard on `node` stays available without it.
///
/// # Errors
/// The first shard that fails a check, and why.
pub fn check_safe_to_stop(
    map: &ClusterMap,
    observed: &ObservedCluster,
    limits: &MoveLimits,
    node: NodeId,
) -> Result<(), ChangeRejection> {
    for (shard, _) in map.shards_on(node) {
        let Some(group) = observed.groups.get(&shard) else {
            return Err(ChangeRejection::WouldLoseQuorum(
                shard,
                "it has no reachable leader".into(),
            ));
        };
        if group.is_changing() {
            return Err(ChangeRejection::WouldLoseQuorum(
                shard,
                "a membership change is in progress".into(),
            ));
        }
        let voters = group.all_voters();
        let leaving = map.replica_on(shard, node);
        let stays = |voter: ReplicaId| Some(voter) != leaving && is_caught_up(observed, limits, shard, group, voter);
        if !is_quorum(&group.voters, stays) {
            let left = voters.iter().filter(|voter| stays(**voter)).count();
            let reason = format!(
                "without node {} only {left} of its {} replicas are running and caught up",
                node.0,
                voters.len()
            );
            return Err(ChangeRejection::WouldLoseQuorum(shard, reason));
        }
    }
    // Checked last, because a rolling restart responds to `ClosesSoon` by transferring leadership.
    let mut led = observed.groups.iter().filter(|(_, group)| group.leader == node);
    led.try_for_each(|(shard, group)| check_safe_to_transfer(*shard, group, limits))
}

/// Checks that a shard's leadership can be transferred now.
///
/// # Errors
/// If a live auction closes soon.
pub fn check_safe_to_transfer(
    shard: ShardId,
    group: &ObservedGroup,
    limits: &MoveLimits,
) -> Result<(), ChangeRejection> {
    match group.closes_in_ms.filter(|in_ms| *in_ms <= limits.close_guard_ms) {
        Some(in_ms) => Err(ChangeRejection::ClosesSoon { shard, in_ms }),
        None => Ok(()),
    }
}

/// Whether the voter is open, confirmed and caught up.
fn is_caught_up(
    observed: &ObservedCluster,
    limits: &MoveLimits,
    shard: ShardId,
    group: &ObservedGroup,
    voter: ReplicaId,
) -> bool {
    let has_log = group.lag.get(&voter).is_some_and(|lag| *lag <= limits.lag_max);
    let node = observed.voting_node(shard, voter);
    node.is_some_and(|node| node == group.leader || has_log)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{Node, PlacementRules, place};
    use std::collections::{BTreeMap, BTreeSet};

    /// Three nodes with one shard, all replicas running, and node 1 as the leader.
    fn healthy_cluster() -> (ClusterMap, ObservedCluster) {
        let node = |id: u64| Node {
            id: NodeId(id),
            zone: format!("zone-{id}"),
            region: String::new(),
            weight: 1,
            grpc: String::new(),
            http: String::new(),
            trunk: String::new(),
        };
        let map = ClusterMap {
            shards: 1,
            nodes: (1..=3).map(|id| (NodeId(id), node(id))).collect(),
            ..ClusterMap::default()
        };
        let map = place(&map, PlacementRules::default());
        let replicas: BTreeMap<NodeId, ReplicaId> = map.replicas_of(ShardId(1)).iter().copied().collect();
        let group = ObservedGroup {
            leader: NodeId(1),
            voters: vec![replicas.values().copied().collect()],
            lag: replicas.values().map(|replica| (*replica, 0)).collect(),
            ..ObservedGroup::default()
        };
        let open_replica = |(node, replica): (&NodeId, &ReplicaId)| (*node, BTreeMap::from([(ShardId(1), *replica)]));
        let observed = ObservedCluster {
            open_replicas: replicas.iter().map(open_replica).collect(),
            groups: BTreeMap::from([(ShardId(1), group)]),
            ..ObservedCluster::default()
        };
        (map, observed)
    }

    /// Columns: name | fault | rejection code for stopping node 1 (the leader) | for stopping node 2.
    #[test]
    fn node_may_stop_only_if_every_quorum_survives() {
        type Fault = fn(&mut ObservedCluster, ReplicaId);
        let rows: [(&str, Fault, &str, &str); 8] = [
            ("nothing", |_, _| {}, "", ""),
            (
                "node 3 is unreachable",
                |observed, _| drop(observed.open_replicas.remove(&NodeId(3))),
                "not_whole",
                "not_whole",
            ),
            (
                "node 3 is reachable, but its replica is not open",
                |observed, _| observed.open_replicas.get_mut(&NodeId(3)).unwrap().clear(),
                "not_whole",
                "not_whole",
            ),
            (
                "node 3 is catching up",
                |observed, third| {
                    group(observed).lag.insert(third, 65);
                },
                "not_whole",
                "not_whole",
            ),
            (
                "node 3 lags within the limit",
                |observed, third| {
                    group(observed).lag.insert(third, 64);
                },
                "",
                "",
            ),
            (
                "no leader",
                |observed, _| observed.groups.clear(),
                "not_whole",
                "not_whole",
            ),
            (
                "a change is half done",
                |observed, _| group(observed).voters.push(BTreeSet::new()),
                "not_whole",
                "not_whole",
            ),
            (
                "an auction closes in 30 s",
                |observed, _| group(observed).closes_in_ms = Some(30_000),
                "closes_soon",
                "",
            ),
        ];
        for (what, fault, first, second) in rows {
            let (map, mut observed) = healthy_cluster();
            let third = map.replica_on(ShardId(1), NodeId(3)).unwrap();
            fault(&mut observed, third);
            for (node, expected) in [(1, first), (2, second)] {
                let result = check_safe_to_stop(&map, &observed, &MoveLimits::default(), NodeId(node));
                let code = result.as_ref().map_or_else(ChangeRejection::code, |()| "");
                assert_eq!(code, expected, "{what}, node {node}");
                assert!(
                    result.is_ok() || result.unwrap_err().may_be_forced(),
                    "{what}, node {node}"
                );
            }
        }
    }

    #[test]
    fn an_unconfirmed_voter_does_not_keep_the_quorum() {
        let (map, mut observed) = healthy_cluster();
        observed.unconfirmed.extend(map.replica_on(ShardId(1), NodeId(3)));
        let result = check_safe_to_stop(&map, &observed, &MoveLimits::default(), NodeId(2));
        assert_eq!(result.unwrap_err().code(), "not_whole");
    }

    fn group(observed: &mut ObservedCluster) -> &mut ObservedGroup {
        observed.groups.get_mut(&ShardId(1)).unwrap()
    }

    #[test]
    fn transfer_is_rejected_before_an_imminent_close() {
        for (closes_in_ms, allowed) in [
            (None, true),
            (Some(30_001), true),
            (Some(30_000), false),
            (Some(0), false),
        ] {
            let group = ObservedGroup {
                closes_in_ms,
                ..ObservedGroup::default()
            };
            let result = check_safe_to_transfer(ShardId(1), &group, &MoveLimits::default());
            assert_eq!(result.is_ok(), allowed, "{closes_in_ms:?}");
        }
    }
}
