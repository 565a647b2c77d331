//! A bridge partition or a loss of nodes strikes an idle shard while a move gives it a fourth voter.

use super::moves::wait_for_rebalance;
use crate::common::{TestCluster, bid, open_auction};
use crate::replication::clock_skew::transfer_leadership;
use placement::{MapChange, MoveStep, NodeId, ShardId};
use raft_store::{RaftOptions, RecoveryError, RestoreSource, Role};
use std::time::Duration;

const SHARD: ShardId = ShardId(1);
/// Many passes of the reconciler, within which it has requested its next step.
const PASSES: Duration = Duration::from_secs(1);

/// Five nodes, and a move of the shard that is held at one step.
struct HeldMove {
    cluster: TestCluster,
    leader: u64,
    follower: u64,
    from: u64,
    to: u64,
    /// Leads shard 0, and has no replica of the moving shard.
    mover: u64,
}

impl HeldMove {
    async fn at(step: MoveStep) -> HeldMove {
        let mut cluster = TestCluster::with_nodes(5, 1, RaftOptions::default());
        cluster.raft.leader_return_after = Duration::from_secs(3_600);
        cluster.partition.track_connections();
        cluster.start_all().await;
        wait_for_rebalance(&cluster).await;
        let map = cluster.map();
        let holders: Vec<u64> = map.replicas_of(SHARD).iter().map(|(node, _)| node.0).collect();
        let others: Vec<u64> = (1..=5).filter(|id| !holders.contains(id)).collect();
        let [leader, follower, from] = holders[..].try_into().unwrap();
        let [to, mover] = others[..].try_into().unwrap();
        transfer_leadership(&cluster, SHARD, leader).await;
        transfer_leadership(&cluster, ShardId::META, mover).await;
        cluster.move_breakpoint.set(SHARD, step);
        let change = MapChange::Move {
            shard: SHARD,
            from: NodeId(from),
            to: NodeId(to),
            owner: "test".into(),
        };
        cluster.change_map(change).await;
        let is_held =
            |cluster: &TestCluster| cluster.map().rebalance.moves.get(&SHARD).map(|one| one.step) == Some(step);
        cluster.wait_until("the move is held", is_held).await;
        transfer_leadership(&cluster, SHARD, leader).await;
        HeldMove {
            cluster,
            leader,
            follower,
            from,
            to,
            mover,
        }
    }

    /// Cuts `near` off from the two nodes of the move, and waits until the shard's leader has noticed.
    async fn split(&self, near: &[u64]) {
        let far = [self.from, self.to];
        self.cluster.partition.split(near, &far);
        let has_noticed = |cluster: &TestCluster| {
            let is_alive = |at: u64, peer: u64| cluster.running[&at].host.is_peer_alive(NodeId(peer));
            far.iter()
                .all(|peer| !is_alive(self.leader, *peer) && is_alive(self.mover, *peer))
        };
        self.cluster
            .wait_until("the leader has lost two peers", has_noticed)
            .await;
    }

    /// Creates, starts and bids on an auction during the partition. The move must finish after it.
    async fn assert_available(&self) {
        let (shard, lot) = open_auction(&self.cluster, "lot", 3_600_000).await;
        assert_eq!(bid(&self.cluster, shard, &lot, 0).await.outcome, Ok(()));
        self.cluster.partition.reunite();
        self.cluster.move_breakpoint.clear();
        wait_for_rebalance(&self.cluster).await;
        assert!(self.cluster.map().replica_on(SHARD, NodeId(self.to)).is_some());
    }
}

/// The leader has two of four votes. Its follower hears it, and so refuses to vote for the other two.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_without_a_quorum_yields_to_the_voter_that_reaches_both_sides() {
    let held = HeldMove::at(MoveStep::Promoted).await;
    held.split(&[held.leader]).await;
    held.assert_available().await;
}

/// The learner of an idle shard stays caught up, and the mover reaches it. Its vote would split the shard in halves.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_leader_adds_no_voter_that_would_cost_it_the_quorum() {
    let held = HeldMove::at(MoveStep::CaughtUp).await;
    held.split(&[held.leader, held.follower]).await;
    held.cluster.move_breakpoint.clear();
    tokio::time::sleep(PASSES).await;
    let groups = held.cluster.running[&held.to].host.status();
    assert!(
        groups
            .iter()
            .any(|group| group.shard == SHARD && group.role == Role::Learner)
    );
    let is_explained = |cluster: &TestCluster| {
        let blockers = cluster.running[&held.mover].host.move_blockers();
        blockers.get(&SHARD).is_some_and(|why| why.contains("new voters"))
    };
    held.cluster
        .wait_until("the plan says why it waits", is_explained)
        .await;
    held.assert_available().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unsafe_recovery_counts_the_voter_that_a_move_has_added() {
    let mut held = HeldMove::at(MoveStep::Promoted).await;
    let (_, lot) = open_auction(&held.cluster, "lot", 3_600_000).await;
    let recover_on = async |cluster: &TestCluster, node: u64| {
        let host = &cluster.running[&node].host;
        let recovery = host.recover_shard(SHARD, RestoreSource::Survivor, "test", Some("x"));
        recovery.await
    };
    // Three of the four voters commit a bid.
    held.cluster.partition.split(&[held.leader], &[held.from]);
    let first = bid(&held.cluster, SHARD, &lot, 0).await;
    assert_eq!(first.outcome, Ok(()));
    let refused = recover_on(&held.cluster, held.leader).await;
    assert!(
        matches!(refused, Err(RecoveryError::QuorumAvailable { .. })),
        "{refused:?}"
    );

    // Of the survivors, only the new voter has the bid.
    held.cluster.crash(held.follower).await;
    held.cluster.crash(held.leader).await;
    let refused = recover_on(&held.cluster, held.from).await;
    assert!(
        matches!(refused, Err(RecoveryError::ShorterLog { node, .. }) if node.0 == held.to),
        "{refused:?}"
    );
    recover_on(&held.cluster, held.to).await.unwrap();
    let next = bid(&held.cluster, SHARD, &lot, 1).await;
    assert_eq!(next.outcome, Ok(()));
    assert!(next.seq > first.seq, "{next:?}");
}
