//! Safety checks for restarting a node and for transferring leadership.
//!
//! Without the node, each of its shards must keep a majority of voters that are running and caught up. A follower that
//! is still catching up does not count, even if it is reachable. Stopping a node also transfers its leaderships, which
//! delays bids by some milliseconds, so it is rejected if one of those shards has a live auction that closes soon.
//!
//! An operator can force either check by giving a reason. The checks do not wait: the caller retries.

use crate::{ClusterMap, Facts, GroupFacts, NodeId, Refusal, ReplicaId, ShardId, mover::Limits};

/// Checks that every shard on `node` stays available without it.
///
/// # Errors
/// The first shard that fails a check, and why.
pub fn may_stop(map: &ClusterMap, facts: &Facts, limits: &Limits, node: NodeId) -> Result<(), Refusal> {
    for (shard, _) in map.shards_on(node) {
        let Some(group) = facts.groups.get(&shard) else {
            return Err(Refusal::NotWhole(shard, "it has no reachable leader".into()));
        };
        if group.is_changing() {
            return Err(Refusal::NotWhole(shard, "a membership change is in progress".into()));
        }
        let voters = group.voting();
        let goes = map.replica_on(shard, node);
        let stays = |voter: &&ReplicaId| Some(**voter) != goes && is_whole(facts, limits, shard, group, **voter);
        let left = voters.iter().filter(stays).count();
        if left * 2 <= voters.len() {
            let why = format!(
                "without node {} only {left} of its {} replicas are running and caught up",
                node.0,
                voters.len()
            );
            return Err(Refusal::NotWhole(shard, why));
        }
    }
    // Checked last, because a rolling restart responds to `ClosesSoon` by transferring leadership.
    let mut led = facts.groups.iter().filter(|(_, group)| group.leader == node);
    led.try_for_each(|(shard, group)| may_hand_over(*shard, group, limits))
}

/// Checks that a shard's leadership can be transferred now.
///
/// # Errors
/// If a live auction closes soon.
pub fn may_hand_over(shard: ShardId, group: &GroupFacts, limits: &Limits) -> Result<(), Refusal> {
    match group.closes_in_ms.filter(|in_ms| *in_ms <= limits.hot_ms) {
        Some(in_ms) => Err(Refusal::ClosesSoon { shard, in_ms }),
        None => Ok(()),
    }
}

/// Whether the voter is running on a reachable node and is caught up.
fn is_whole(facts: &Facts, limits: &Limits, shard: ShardId, group: &GroupFacts, voter: ReplicaId) -> bool {
    let mut homes = facts
        .seats
        .iter()
        .filter(|(_, seats)| seats.get(&shard) == Some(&voter));
    let Some((home, _)) = homes.next() else {
        return false;
    };
    *home == group.leader || group.lag.get(&voter).is_some_and(|lag| *lag <= limits.lag_max)
}

#[cfg(test)]
mod tests {
    #![allow(clippy::unwrap_used)]
    use super::*;
    use crate::{Node, Rules, place};
    use std::collections::{BTreeMap, BTreeSet};

    /// Three nodes with one shard, all replicas running, and node 1 as the leader.
    fn world() -> (ClusterMap, Facts) {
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
        let map = place(&map, Rules::default());
        let replicas: BTreeMap<NodeId, ReplicaId> = map.replicas_of(ShardId(1)).iter().copied().collect();
        let group = GroupFacts {
            leader: NodeId(1),
            voters: vec![replicas.values().copied().collect()],
            lag: replicas.values().map(|replica| (*replica, 0)).collect(),
            ..GroupFacts::default()
        };
        let seat = |(node, replica): (&NodeId, &ReplicaId)| (*node, BTreeMap::from([(ShardId(1), *replica)]));
        let facts = Facts {
            seats: replicas.iter().map(seat).collect(),
            groups: BTreeMap::from([(ShardId(1), group)]),
            ..Facts::default()
        };
        (map, facts)
    }

    /// Columns: name | fault | rejection code for stopping node 1 (the leader) | for stopping node 2.
    #[test]
    fn a_node_stops_only_where_nobody_misses_it() {
        type Wrong = fn(&mut Facts, ReplicaId);
        let rows: [(&str, Wrong, &str, &str); 8] = [
            ("nothing", |_, _| {}, "", ""),
            (
                "node 3 is unreachable",
                |facts, _| drop(facts.seats.remove(&NodeId(3))),
                "not_whole",
                "not_whole",
            ),
            (
                "node 3 is reachable, but its replica is not open",
                |facts, _| facts.seats.get_mut(&NodeId(3)).unwrap().clear(),
                "not_whole",
                "not_whole",
            ),
            (
                "node 3 is catching up",
                |facts, third| {
                    group(facts).lag.insert(third, 65);
                },
                "not_whole",
                "not_whole",
            ),
            (
                "node 3 lags within the limit",
                |facts, third| {
                    group(facts).lag.insert(third, 64);
                },
                "",
                "",
            ),
            (
                "nobody leads",
                |facts, _| facts.groups.clear(),
                "not_whole",
                "not_whole",
            ),
            (
                "a change is half done",
                |facts, _| group(facts).voters.push(BTreeSet::new()),
                "not_whole",
                "not_whole",
            ),
            (
                "an auction closes in 30 s",
                |facts, _| group(facts).closes_in_ms = Some(30_000),
                "closes_soon",
                "",
            ),
        ];
        for (what, wrong, first, second) in rows {
            let (map, mut facts) = world();
            let third = map.replica_on(ShardId(1), NodeId(3)).unwrap();
            wrong(&mut facts, third);
            for (node, expected) in [(1, first), (2, second)] {
                let may = may_stop(&map, &facts, &Limits::default(), NodeId(node));
                let code = may.as_ref().map_or_else(Refusal::code, |()| "");
                assert_eq!(code, expected, "{what}, node {node}");
                assert!(may.is_ok() || may.unwrap_err().may_be_forced(), "{what}, node {node}");
            }
        }
    }

    fn group(facts: &mut Facts) -> &mut GroupFacts {
        facts.groups.get_mut(&ShardId(1)).unwrap()
    }

    #[test]
    fn a_leadership_stays_where_an_auction_closes_soon() {
        for (closes_in_ms, goes) in [
            (None, true),
            (Some(30_001), true),
            (Some(30_000), false),
            (Some(0), false),
        ] {
            let group = GroupFacts {
                closes_in_ms,
                ..GroupFacts::default()
            };
            let may = may_hand_over(ShardId(1), &group, &Limits::default());
            assert_eq!(may.is_ok(), goes, "{closes_in_ms:?}");
        }
    }
}
