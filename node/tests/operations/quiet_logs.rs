//! A healthy cluster logs no warnings or errors, so that operators can alert on those levels.

use crate::common::{Cluster, NO_ELECTIONS, auction, create_users};
use local_cluster::Signal;
use serde_json::Value;

/// Parallel tests share the disk, and an fsync that they delay would rightly be reported as a stall.
const TOLERATE_SLOW_DISK: &str = "stall_ms = 10000";

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_first_start_and_a_graceful_restart_log_no_warnings() {
    let mut cluster = Cluster::start(&format!("{TOLERATE_SLOW_DISK}\n{NO_ELECTIONS}")).await;
    // The balancer does not return a shard twice in five minutes, so follow one that it has not had to move.
    let is_preferred = |shard: &Value| shard["leader"] == shard["replicas"][0];
    let shards = cluster.auction_shards();
    let shard = shards.iter().find(|shard| is_preferred(shard) && shard["leader"] != 1);
    let shard = shard.unwrap_or_else(|| panic!("node 2 or 3 must start as a preferred leader: {shards:?}"));
    let restarted = usize::try_from(shard["leader"].as_u64().unwrap() - 1).unwrap();

    let (seller, bidders) = create_users(&cluster.api(0), 1).await;
    let api = cluster.api(0).with_token(&seller.token);
    api.create(&auction("lamp", 600_000)).await.unwrap();
    api.start("lamp").await.unwrap();
    let bidder = cluster.api(0).with_token(&bidders[0].token);
    assert!(bidder.bid("lamp", 1_000, "first").await.unwrap().ok);

    cluster.nodes[restarted].signal(Signal::TERM).unwrap();
    let (status, log) = cluster.wait_for_exit(restarted).await;
    assert!(status.success(), "{status}\n{log}");
    // A shard with a live auction would return to the restarted node only after a minute.
    api.cancel("lamp", "sold elsewhere").await.unwrap();
    cluster.start_all().await;
    cluster
        .wait_for_preferred_leaders_of(|other| other["id"] == shard["id"])
        .await;

    for node in &cluster.nodes {
        let log = node.read_log();
        let levels = || log.lines().map(|line| (line.split_whitespace().nth(1), line));
        assert!(
            levels().any(|(level, _)| level == Some("INFO")),
            "unknown log format: {log}"
        );
        let loud: Vec<_> = levels()
            .filter(|(level, _)| matches!(level, Some("WARN" | "ERROR")))
            .collect();
        assert!(loud.is_empty(), "node {}: {loud:#?}", node.id);
    }
}
