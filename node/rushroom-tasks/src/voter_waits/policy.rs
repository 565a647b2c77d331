//! Decides which waits an operator is told about, and which ones `cluster.stop_waiting_after_ms` ends.

use placement::{NodeId, ShardId};
use raft_store::VoterWait;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// A shorter wait is part of every start.
const REPORT_AFTER: Duration = Duration::from_secs(2);

/// The text has no durations, so that it changes only when the waits do.
pub(super) fn describe(waits: &[VoterWait]) -> Option<String> {
    let mut shards_by_node: BTreeMap<u64, Vec<String>> = BTreeMap::new();
    for wait in waits.iter().filter(|wait| wait.waited >= REPORT_AFTER) {
        for node in &wait.missing {
            shards_by_node.entry(node.0).or_default().push(wait.shard.0.to_string());
        }
    }
    if shards_by_node.is_empty() {
        return None;
    }
    let ids: Vec<String> = shards_by_node.keys().map(u64::to_string).collect();
    let missing: Vec<String> = shards_by_node
        .iter()
        .map(|(node, shards)| format!("node {node} (shards {})", shards.join(", ")))
        .collect();
    Some(format!(
        "restarted replicas are waiting for {} to confirm that they have lost no writes; start the missing nodes or, \
         if this node's disk was not rolled back, run `rushroom admin node stop-waiting {} --force REASON`",
        missing.join(" and "),
        ids.join(" ")
    ))
}

/// The nodes for which a replica has waited at least `stop_after`. `voters` gives the size of a shard's group.
///
/// A replica that misses half of its group or more keeps waiting. It could not form a quorum anyway, and would give up
/// the confirmation of the first peer that returns. An override applies to all local replicas, so the nodes that such a
/// replica misses are not overdue for any other.
pub(super) fn overdue_nodes(
    waits: &[VoterWait],
    stop_after: Duration,
    voters: impl Fn(ShardId) -> usize,
) -> BTreeSet<NodeId> {
    let needed: BTreeSet<NodeId> = waits
        .iter()
        .filter(|wait| wait.missing.len() * 2 >= voters(wait.shard))
        .flat_map(|wait| wait.missing.iter().copied())
        .collect();
    waits
        .iter()
        .filter(|wait| !stop_after.is_zero() && wait.waited >= stop_after)
        .flat_map(|wait| wait.missing.iter().copied())
        .filter(|node| !needed.contains(node))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn wait(shard: u32, missing: &[u64], waited_s: u64) -> VoterWait {
        VoterWait {
            shard: ShardId(shard),
            missing: missing.iter().copied().map(NodeId).collect(),
            waited: Duration::from_secs(waited_s),
        }
    }

    #[test]
    fn a_lasting_wait_names_its_shards_its_nodes_and_the_command() {
        assert_eq!(describe(&[wait(0, &[3], 1)]), None);
        let text = describe(&[wait(0, &[3, 4], 9), wait(2, &[3], 9), wait(5, &[1], 0)]).unwrap();
        assert!(
            text.contains("for node 3 (shards 0, 2) and node 4 (shards 0) to"),
            "{text}"
        );
        assert!(text.contains("stop-waiting 3 4 --force"), "{text}");
    }

    #[test]
    fn the_setting_ends_only_an_overdue_wait_for_a_minority() {
        let waits = [wait(1, &[3], 60), wait(2, &[4], 59), wait(3, &[5, 6], 600)];
        let overdue = |after_s: u64, voters: usize| -> Vec<u64> {
            let nodes = overdue_nodes(&waits, Duration::from_secs(after_s), |_| voters);
            nodes.iter().map(|node| node.0).collect()
        };
        assert!(overdue(0, 3).is_empty());
        assert_eq!(overdue(60, 3), [3]);
        assert_eq!(overdue(60, 5), [3, 5, 6]);
    }

    #[test]
    fn one_shard_does_not_end_the_wait_of_another_that_misses_its_majority() {
        let waits = [wait(1, &[3], 60), wait(2, &[3, 4], 60), wait(3, &[5], 60)];
        let overdue = overdue_nodes(&waits, Duration::from_secs(60), |_| 3);
        assert_eq!(overdue, BTreeSet::from([NodeId(5)]));
    }
}
