//! The Raft logs of a node stay within one memory budget, however many shards share the load.

use crate::common::{TestCluster, command, definition, id};
use auction::Action;
use futures_util::{StreamExt, stream};
use raft_store::{RaftOptions, ReadConsistency};
use std::time::Duration;

const SHARDS: u32 = 8;
const AUCTIONS: usize = 120;
const DESCRIPTION_BYTES: usize = 3_500;
/// Less than half of the descriptions. No log comes near the per-shard snapshot threshold.
const BUDGET_BYTES: u64 = 192 * 1024;

async fn finish_auction(cluster: &TestCluster, n: usize) {
    let auction = id(&format!("lot-{n}"));
    let shard = placement::shard_of(auction.as_str(), SHARDS);
    let mut definition = definition(3_600_000);
    definition.description = "x".repeat(DESCRIPTION_BYTES);
    for (key, action) in [
        ("create", Action::Create(Box::new(definition))),
        ("start", Action::Start { schedule_version: None }),
        ("cancel", Action::Cancel { reason: "done".into() }),
    ] {
        let verdict = cluster.submit(shard, command(&auction, "seller", key, action)).await;
        assert_eq!(verdict.outcome, Ok(()), "{key} {auction}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn log_entries_of_finished_auctions_leave_memory() {
    let raft = RaftOptions {
        cold_after: Duration::from_millis(50),
        log_memory_bytes: BUDGET_BYTES,
        ..RaftOptions::default()
    };
    let mut cluster = TestCluster::new(SHARDS, raft);
    cluster.start_all().await;
    let auctions = stream::iter(0..AUCTIONS).map(|n| finish_auction(&cluster, n));
    auctions.buffer_unordered(16).collect::<()>().await;

    // Each finished auction logged three entries, some of them shared with other auctions.
    let purged_most_entries = |cluster: &TestCluster| {
        cluster.statuses().iter().all(|(_, groups)| {
            let logged: u64 = groups.iter().map(|group| group.last_log).sum();
            let purged: u64 = groups.iter().map(|group| group.purged).sum();
            let cold: u64 = groups.iter().map(|group| group.cold).sum();
            cold == AUCTIONS as u64 && logged - purged < logged / 2
        })
    };
    cluster.wait_until("most entries are purged", purged_most_entries).await;

    cluster.stop(1).await;
    cluster.start(1).await;
    let recovered = |cluster: &TestCluster| {
        let groups = cluster.running[&1].host.status();
        groups.iter().map(|group| group.cold).sum::<u64>() == AUCTIONS as u64
    };
    cluster.wait_until("node 1 has all auctions again", recovered).await;
    for n in 0..AUCTIONS {
        let auction = id(&format!("lot-{n}"));
        let shard = placement::shard_of(auction.as_str(), SHARDS);
        let view = cluster.running[&1]
            .host
            .read(shard, &auction, ReadConsistency::AtLeast(2))
            .await;
        assert_eq!(view.unwrap().definition.description.len(), DESCRIPTION_BYTES);
    }
}
