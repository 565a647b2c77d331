//! Makes one node the leader of its shards, and checks that it replicates bids to every follower.
//!
//! During a rolling upgrade, this decides which build leads and which follows. A restart alone leaves the leaders on
//! the other nodes.

use super::Effect;
use crate::run::{
    schedule::Step,
    testbed::{Testbed, retry},
    workload::SharedAuctions,
};
use anyhow::{Result, ensure};
use client::wire::ClusterShard;
use std::{collections::BTreeMap, time::Duration};

const CATCH_UP_TIMEOUT: Duration = Duration::from_secs(15);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Fails unless `leader` commits bids during the step, and all of its followers apply them.
pub(super) async fn transfer(testbed: &Testbed, auctions: &SharedAuctions, step: &Step, leader: u64) -> Result<Effect> {
    for (shard, nodes) in testbed.wait_until_healthy().await? {
        if nodes.contains(&leader) {
            let command = format!("shard transfer-leader {shard} --to {leader} --force chaos");
            testbed.submit(&command).await?;
        }
    }
    let led_before = led_shards(testbed, leader).await?;
    // Responses of the previous leaders may still be in flight, so only the second half of the step counts.
    tokio::time::sleep(step.length / 2).await;
    let with_min_bid = |auction: String| (auction.clone(), auctions.min_bid(&auction));
    let mut raised: BTreeMap<_, _> = auctions.ids().into_iter().map(with_min_bid).collect();
    tokio::time::sleep(step.length / 2).await;
    raised.retain(|auction, min_bid| auctions.min_bid(auction) > *min_bid);

    let mut shards = led_shards(testbed, leader).await?;
    shards.retain(|shard| {
        led_before
            .iter()
            .any(|old| old.id == shard.id && old.term == shard.term)
    });
    shards.retain(|shard| raised.keys().any(|auction| auctions.shard(auction) == shard.id));
    ensure!(!shards.is_empty(), "node {leader} committed no bid as a leader");
    for id in testbed.member_ids() {
        retry(CATCH_UP_TIMEOUT, POLL_INTERVAL, || check_applied(testbed, id, &shards)).await?;
    }
    Ok(Effect::Observed(format!(
        "node {leader} committed bids in {} shards, and every follower applied them",
        shards.len()
    )))
}

async fn led_shards(testbed: &Testbed, id: u64) -> Result<Vec<ClusterShard>> {
    let mut view = retry(CATCH_UP_TIMEOUT, POLL_INTERVAL, || testbed.cluster_view(id)).await?;
    view.shards.retain(|shard| shard.role.as_deref() == Some("leader"));
    Ok(view.shards)
}

/// Checks that the replicas on node `id` have applied as much as their leader had.
async fn check_applied(testbed: &Testbed, id: u64, at_leader: &[ClusterShard]) -> Result<()> {
    let view = testbed.cluster_view(id).await?;
    for shard in at_leader.iter().filter(|shard| shard.replicas.contains(&id)) {
        let replica = view.shards.iter().find(|replica| replica.id == shard.id);
        let applied = replica.and_then(|replica| replica.applied);
        ensure!(
            applied.is_some() && applied >= shard.applied,
            "node {id} has applied shard {} up to {applied:?}, and its leader up to {:?}",
            shard.id,
            shard.applied
        );
    }
    Ok(())
}
