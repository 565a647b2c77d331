//! Decides which waits `cluster.stop_waiting_after_ms` ends.

use placement::{NodeId, ShardId, VoterWait};
use std::collections::BTreeSet;
use std::time::Duration;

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
            node: NodeId(1),
            missing: missing.iter().copied().map(NodeId).collect(),
            waited: Duration::from_secs(waited_s),
        }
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
