//! The operator workload: node joins, replica moves, drains and leadership transfers, concurrent with bids and faults.
//!
//! Random changes that are rejected or time out are not retried. When the workload ends, the operator resumes all nodes
//! and rebalancing, and `run` waits for the moves to finish.
//!
//! It never forces a change, because no guarantee holds once a safety check is overridden.

use super::clients::SimClient;
use crate::world::{
    messages::{Request, Response},
    node,
};
use placement::{MapChange, NodeId, NodeState, ShardId};
use raft_store::Host;
use std::{collections::BTreeSet, sync::atomic::Ordering, time::Duration};

/// Request timeout. Longer than a host's own retries.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(12);

/// Whether the cluster has converged: nothing is moving or paused, and every node is active and matches the newest map.
pub(crate) fn has_converged(hosts: &[Host]) -> bool {
    let maps = hosts.iter().map(|host| host.map().borrow().clone());
    let Some(map) = maps.max_by_key(|map| map.rebalance.version) else {
        return false;
    };
    let rebalance = &map.rebalance;
    let quiet = rebalance.target.is_empty() && rebalance.moves.is_empty() && !rebalance.paused;
    quiet
        && hosts.iter().all(|host| {
            let hosted: BTreeSet<ShardId> = host.status().iter().map(|group| group.shard).collect();
            let assigned: BTreeSet<ShardId> = map.assigned_replicas(host.node()).map(|replica| replica.0).collect();
            hosted == assigned && *host.map().borrow() == map && map.node_state(host.node()) == NodeState::Active
        })
}

impl SimClient {
    /// Issues random changes until the workload ends. The cluster has `initial_members` initial members, and `joining` nodes
    /// join.
    pub(crate) async fn operate(mut self, initial_members: u64, joining: u64) {
        self.workload.pending.fetch_add(1, Ordering::Relaxed);
        let (all, shards) = (initial_members + joining, u64::from(self.workload.shards));
        let mut waiting: Vec<u64> = (initial_members + 1..=all).collect();
        let mut drained: BTreeSet<u64> = BTreeSet::new();
        let mut paused = false;
        while self.think(400, 2_500).await {
            if let Some(node) = waiting.last().copied() {
                // The node boots once a join is committed, even if the response is lost.
                let has_booted = self.workload.nodes.load(Ordering::Relaxed) >= node;
                if has_booted || self.request_change(MapChange::Join(node::map_entry(node))).await {
                    waiting.pop();
                }
                continue;
            }
            let (from, to) = (self.rng.between(1, all), self.rng.between(1, all));
            let shard = ShardId(self.rng.between(0, shards) as u32);
            match self.rng.below(20) {
                0..10 => {
                    let owner = "operator".into();
                    let (from, to) = (NodeId(from), NodeId(to));
                    self.request_change(MapChange::Move { shard, from, to, owner }).await;
                }
                10..12 if drained.is_empty() => {
                    self.request_change(MapChange::Drain(NodeId(from))).await;
                    drained.insert(from);
                }
                10..14 => {
                    if let Some(node) = drained.first().copied()
                        && self.request_change(MapChange::Resume(NodeId(node))).await
                    {
                        drained.remove(&node);
                    }
                }
                14 => drop(self.request_change(MapChange::Rebalance).await),
                15 => drop(self.request_change(MapChange::Cancel(None)).await),
                16 => {
                    paused = !paused;
                    self.request_change(if paused {
                        MapChange::PauseRebalance
                    } else {
                        MapChange::ResumeRebalance
                    })
                    .await;
                }
                _ => drop(self.send_admin(Request::TransferLeader(shard, to)).await),
            }
        }
        self.resume_all(all).await;
        self.workload.pending.fetch_sub(1, Ordering::Relaxed);
    }

    /// Resumes every node, and rebalancing.
    async fn resume_all(&mut self, all: u64) {
        let nodes = (1..=all).map(|node| MapChange::Resume(NodeId(node)));
        for change in nodes.chain([MapChange::ResumeRebalance]) {
            // A rejection (nothing to resume) looks the same as a timeout here, so the retries are bounded.
            for _ in 0..3 {
                if self.request_change(change.clone()).await {
                    break;
                }
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }

    async fn request_change(&mut self, change: MapChange) -> bool {
        self.send_admin(Request::ChangeMap(Box::new(change))).await
    }

    async fn send_admin(&mut self, request: Request) -> bool {
        let node = self.workload.any_node(&mut self.rng);
        matches!(
            self.edge.call(node, request, REQUEST_TIMEOUT).await,
            Some(Response::Done(true))
        )
    }
}
